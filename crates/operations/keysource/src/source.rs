//! The key source selected by the flags.

use std::{
    collections::VecDeque,
    fmt,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use cipher::{KeyBytes, KeyWrapper, WrapError, WrappedKey};
use crypto::digest::{Digest, SHA256, digest};
use os::IgnorePoison;
use zeroize::Zeroizing;

use crate::{kms::Kms, local::Local, parse};

/// Prefix of the ids of keys from files and commands.
const LOCAL: &str = "local:";
/// Maximum number of keys for which a sample is kept.
const SAMPLES_MAX: usize = 16;
/// The pauses before a plugin is asked again for a key that is not its current one. A wrong key ends a start, and makes
/// a running member advise a rotation, so a short outage must not look like one.
const RETRY_PAUSES: [Duration; 3] =
    [Duration::from_millis(500), Duration::from_millis(1500), Duration::from_secs(3)];

/// Where the key comes from. At least one source is set.
#[derive(Clone)]
pub struct Settings {
    /// The file with keys.
    pub key_file: Option<std::path::PathBuf>,
    /// The command for `/bin/sh` that prints keys. It may contain a password.
    pub key_command: Option<String>,
    /// The address of a KMS plugin.
    pub kms_socket: Option<String>,
    /// Time limit for the command, and for each call of the plugin.
    pub timeout: Duration,
}

/// A plugin, local keys, or both. With both, the plugin encrypts, and the local keys only decrypt what they
/// encrypted earlier. This is how a directory is migrated to a plugin.
pub struct Source {
    kms: Option<Kms>,
    local: Option<Local>,
    /// For each recently used key: a data key encrypted with that key, and the digest of the data key. The most
    /// recently used key comes last.
    samples: Mutex<VecDeque<(WrappedKey, Digest)>>,
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())
    }
}

impl Source {
    /// Checks the settings. Reads no key yet.
    ///
    /// # Errors
    /// Says which flag is wrong.
    pub fn new(settings: &Settings) -> Result<Source, String> {
        let timeout = settings.timeout;
        if timeout.is_zero() {
            return Err("--encryption-key-timeout must be more than 0".to_owned());
        }
        let local = match (&settings.key_file, &settings.key_command) {
            (Some(_), Some(_)) => {
                return Err(
                    "--encryption-key-file and --encryption-key-command cannot be given together".to_owned()
                );
            }
            // Rejects a key that was passed as the path, because later error messages would print it.
            (Some(path), None) if !path.exists() && is_key(path.as_os_str().as_encoded_bytes()) => {
                return Err(
                    "--encryption-key-file was given the key itself: write it to a file, and give its name"
                        .to_owned(),
                );
            }
            (Some(path), None) => Some(Local::File(path.clone())),
            (None, Some(line)) => Some(Local::Command { line: line.clone(), timeout }),
            (None, None) => None,
        };
        let kms = settings.kms_socket.as_deref().map(|address| Kms::new(address, timeout)).transpose()?;
        Ok(Source { kms, local, samples: Mutex::default() })
    }

    /// The kind of source used for encryption: `kms`, `command` or `file`.
    pub fn kind(&self) -> &'static str {
        match (&self.kms, &self.local) {
            (Some(_), _) => "kms",
            (None, Some(Local::Command { .. })) => "command",
            (None, Some(Local::File(_)) | None) => "file",
        }
    }

    /// The id of the key with which the source would encrypt now.
    ///
    /// # Errors
    /// Says why the source has no key.
    pub fn current_id(&self) -> Result<String, WrapError> {
        match &self.kms {
            Some(kms) => kms.current_id(),
            None => self.local()?.current_id(),
        }
    }

    /// Checks that the source can still decrypt data that the key `key_id` encrypted, in this process or earlier.
    /// This is all that a restart needs.
    ///
    /// # Errors
    /// Says why it cannot.
    pub fn check(&self, key_id: &str) -> Result<(), WrapError> {
        let sample = self.samples().iter().find(|(wrapped, _)| wrapped.key_id == key_id).cloned();
        let (wrapped, expected) =
            sample.ok_or_else(|| WrapError::WrongKey(format!("the key {key_id:?} has not been used")))?;
        let found = digest(&SHA256, &Zeroizing::new(self.decrypt(&wrapped)?)[..]);
        if found.as_ref() == expected.as_ref() {
            self.remember(wrapped, expected);
        } else {
            return Err(WrapError::WrongKey(format!("the id {key_id:?} now belongs to a different key")));
        }
        Ok(())
    }

    fn local(&self) -> Result<&Local, WrapError> {
        let what =
            "this key came from a file or a command: add --encryption-key-file or --encryption-key-command";
        self.local.as_ref().ok_or_else(|| WrapError::WrongKey(what.to_owned()))
    }

    fn decrypt(&self, wrapped: &WrappedKey) -> Result<KeyBytes, WrapError> {
        // The prefix alone is not enough, because a plugin's ids may start with it too.
        let is_local = wrapped
            .key_id
            .strip_prefix(LOCAL)
            .is_some_and(|rest| rest.len() == 16 && rest.bytes().all(|digit| digit.is_ascii_hexdigit()));
        match &self.kms {
            _ if is_local => self.local()?.unwrap(wrapped),
            Some(kms) => kms.unwrap_retrying(wrapped, &RETRY_PAUSES),
            None => Err(WrapError::WrongKey(format!(
                "the key {:?} is in a KMS: give --encryption-kms-socket",
                wrapped.key_id
            ))),
        }
    }

    fn samples(&self) -> MutexGuard<'_, VecDeque<(WrappedKey, Digest)>> {
        self.samples.lock().ignore_poison()
    }

    fn remember(&self, wrapped: WrappedKey, data_key: Digest) {
        let mut samples = self.samples();
        samples.retain(|(other, _)| other.key_id != wrapped.key_id);
        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back((wrapped, data_key));
    }
}

/// Whether the value of a flag is a key. A path such as `/etc/kubernetes/...` does not count, even if it is valid
/// base64.
fn is_key(value: &[u8]) -> bool {
    (value.len() != 43 || !value.contains(&b'/')) && value.is_ascii() && parse::keys(value).is_ok()
}

impl KeyWrapper for Source {
    fn wrap(&self, data_key: &KeyBytes) -> Result<WrappedKey, WrapError> {
        let wrapped = match &self.kms {
            Some(kms) => kms.wrap(data_key)?,
            None => self.local()?.wrap(data_key)?,
        };
        self.remember(wrapped.clone(), digest(&SHA256, data_key));
        Ok(wrapped)
    }

    fn unwrap(&self, wrapped: &WrappedKey) -> Result<KeyBytes, WrapError> {
        let data_key = self.decrypt(wrapped)?;
        self.remember(wrapped.clone(), digest(&SHA256, &data_key));
        Ok(data_key)
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;
    use crate::keyfile;

    fn new_key() -> (String, String) {
        let (key, id) = keyfile::random().unwrap();
        (String::from_utf8_lossy(&keyfile::line(&key)).trim().to_owned(), id)
    }

    fn settings() -> Settings {
        let timeout = Duration::from_secs(60);
        Settings { key_file: None, key_command: None, kms_socket: None, timeout }
    }

    fn of_file(path: &Path) -> Result<Source, String> {
        Source::new(&Settings { key_file: Some(path.to_owned()), ..settings() })
    }

    fn wrong<T: fmt::Debug>(result: Result<T, WrapError>) -> String {
        match result {
            Err(WrapError::WrongKey(text)) => text,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_key_changes_with_its_file_and_old_keys_decrypt_while_they_are_in_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        let [(old, old_id), (new, new_id)] = [(); 2].map(|()| new_key());
        let source = of_file(&path).unwrap();
        assert!(wrong(source.current_id()).contains("cannot be read: No such file"));
        fs::write(&path, &old).unwrap();
        let wrapped = source.wrap(&[7; 32]).unwrap();
        assert_eq!(wrapped.key_id, old_id);

        fs::write(&path, format!("{new}\n{old}\n")).unwrap();
        assert_eq!(source.current_id().unwrap(), new_id);
        assert_eq!(source.unwrap(&wrapped).unwrap(), [7; 32]);
        source.check(&old_id).unwrap();
        let key_command = Some(format!("cat {}", path.display()));
        let command = Source::new(&Settings { key_command, ..settings() }).unwrap();
        assert_eq!((command.unwrap(&wrapped).unwrap(), format!("{command:?}")), ([7; 32], "command".into()));

        fs::write(&path, &new).unwrap();
        assert!(wrong(source.check(&old_id)).ends_with(&format!("has only {new_id}")));
        assert!(wrong(source.check(&new_id)).contains("has not been used"));
    }

    #[test]
    fn a_command_has_the_wrong_key_only_if_it_prints_other_keys() {
        let of_command = |line| Source::new(&Settings { key_command: Some(line), ..settings() }).unwrap();
        let wrapped = of_command(format!("echo {}", new_key().0)).wrap(&[7; 32]).unwrap();
        for line in ["exit 1", "false | cat", "echo null", "echo '<h1>503 Service Unavailable</h1>'"] {
            let error = of_command(line.to_owned()).unwrap(&wrapped).unwrap_err();
            assert!(matches!(error, WrapError::Unavailable(_)), "{line}: {error}");
        }
        assert!(wrong(of_command(format!("echo {}", new_key().0)).unwrap(&wrapped)).contains("has only"));
    }

    #[test]
    fn mistakes_in_flags_are_named_without_the_key() {
        let (key, _) = new_key();
        let error = of_file(Path::new(&key)).unwrap_err();
        assert!(error.contains("the key itself") && !error.contains(&key), "{error}");
        assert!(of_file(Path::new("/etc/kubernetes/pki/etcd/encryption/member0")).is_ok());
        assert!(wrong(of_file(Path::new("/")).unwrap().current_id()).contains("not a regular file"));
        let command = Source::new(&Settings { key_command: Some(key.clone()), ..settings() });
        let error = format!("{:?}", command.unwrap().current_id().unwrap_err());
        assert!(error.contains("not found") && !error.contains(&key), "{error}");
    }
}
