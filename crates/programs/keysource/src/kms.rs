//! The client of a plugin for Kubernetes' KMS protocol, version 2 (proto/kms.proto). The plugin encrypts and
//! decrypts data keys, and its own key never reaches this process.

mod call;
#[rustfmt::skip]
#[allow(unreachable_pub, reason = "generated")]
mod v2;

use std::{path::PathBuf, time::Duration};

use cipher::{KeyBytes, WrapError, WrappedKey};
use prost::Message;
use zeroize::Zeroizing;

use self::call::CallError;
use crate::foreign;

/// The protocol's size limits: the first for a key id or a ciphertext, the second for all annotations together.
const FIELD_BYTES_MAX: usize = 1 << 10;
const ANNOTATIONS_BYTES_MAX: usize = 32 << 10;

/// A KMS plugin. Calls block for at most its timeout.
#[derive(Debug)]
pub struct Kms {
    /// The address as the user wrote it.
    address: String,
    socket: PathBuf,
    timeout: Duration,
}

impl Kms {
    /// `address` is `PATH`, `unix://PATH`, or `unix:///@NAME` for an abstract socket.
    ///
    /// # Errors
    /// For any other kind of address.
    pub fn new(address: &str, timeout: Duration) -> Result<Kms, String> {
        let path = match address.split_once("://") {
            None => address,
            Some(("unix", path)) if !path.is_empty() => path,
            Some(_) => return Err("--encryption-kms-socket must be a Unix socket: unix:///PATH".to_owned()),
        };
        let socket = path.strip_prefix("/@").map_or_else(|| path.to_owned(), |name| format!("\0{name}"));
        Ok(Kms { address: address.to_owned(), socket: socket.into(), timeout })
    }

    fn says(&self, what: &str) -> String {
        format!("the KMS plugin at {} {what}", self.address)
    }

    fn call<R: Message + Default>(&self, method: &str, request: &impl Message) -> Result<R, CallError> {
        call::call(&self.socket, method, request, self.timeout)
    }

    fn unavailable(&self, (CallError::Unreachable(what) | CallError::Refused(what)): CallError) -> WrapError {
        WrapError::Unavailable(self.says(&what))
    }

    /// The id of the key with which a healthy plugin encrypts.
    ///
    /// # Errors
    /// `Unavailable`.
    pub fn current_id(&self) -> Result<String, WrapError> {
        let status: v2::StatusResponse =
            self.call("Status", &v2::StatusRequest {}).map_err(|error| self.unavailable(error))?;
        let problem = if !["v2", "v2beta1"].contains(&status.version.as_str()) {
            format!("has the protocol version {:?}, not v2", foreign::text(&status.version))
        } else if status.healthz != "ok" {
            format!("is not healthy: {}", foreign::text(&status.healthz))
        } else if !is_field(status.key_id.as_bytes()) {
            "reports no valid key id".to_owned()
        } else {
            return Ok(status.key_id);
        };
        Err(WrapError::Unavailable(self.says(&problem)))
    }

    /// Encrypts a data key. The result is only returned if the plugin can decrypt it.
    ///
    /// # Errors
    /// See [`WrapError`].
    pub fn wrap(&self, data_key: &KeyBytes) -> Result<WrappedKey, WrapError> {
        let current = self.current_id()?;
        let mut request = v2::EncryptRequest { plaintext: data_key.to_vec(), uid: uid() };
        let reply = self.call("Encrypt", &request);
        drop(Zeroizing::new(std::mem::take(&mut request.plaintext)));
        let v2::EncryptResponse { ciphertext, key_id, annotations } =
            reply.map_err(|error| self.unavailable(error))?;
        let annotated: usize = annotations.iter().map(|(name, value)| name.len() + value.len()).sum();
        let failed = |what: &str| Err(WrapError::Unavailable(self.says(what)));
        if !is_field(&ciphertext) || !is_field(key_id.as_bytes()) || annotated > ANNOTATIONS_BYTES_MAX {
            return failed("has sent a reply to Encrypt that is empty or exceeds the limits of the protocol");
        }
        if key_id != current {
            return failed(&format!("reports the key {current:?}, but has encrypted with {key_id:?}"));
        }
        let wrapped = WrappedKey { key_id, ciphertext, annotations };
        match *Zeroizing::new(self.unwrap(&wrapped)?) == *data_key {
            true => Ok(wrapped),
            false => Err(WrapError::WrongKey(self.says("does not decrypt what it has just encrypted"))),
        }
    }

    /// Decrypts a data key.
    ///
    /// # Errors
    /// See [`WrapError`].
    pub fn unwrap(&self, wrapped: &WrappedKey) -> Result<KeyBytes, WrapError> {
        let WrappedKey { key_id, ciphertext, annotations } = wrapped.clone();
        match self.call("Decrypt", &v2::DecryptRequest { ciphertext, uid: uid(), key_id, annotations }) {
            Ok(v2::DecryptResponse { plaintext }) => KeyBytes::try_from(&Zeroizing::new(plaintext)[..])
                .map_err(|_| {
                    WrapError::WrongKey(self.says("has decrypted something that is not a data key"))
                }),
            // The protocol has no error for an unknown key. So a refusal counts as a wrong key, unless the plugin's
            // status shows that it cannot reach its KMS.
            Err(CallError::Refused(what)) => {
                let (current, wanted) = (self.current_id()?, &wrapped.key_id);
                let ids =
                    format!("It has the key {current:?}, and the data keys are encrypted with {wanted:?}");
                Err(WrapError::WrongKey(format!("{}. {ids}", self.says(&what))))
            }
            Err(error) => Err(self.unavailable(error)),
        }
    }
}

fn is_field(bytes: &[u8]) -> bool {
    (1..=FIELD_BYTES_MAX).contains(&bytes.len())
}

/// An id for one call, which plugins log.
fn uid() -> String {
    let mut bytes = [0; 16];
    // The call works even if the id is not unique.
    let _ = cipher::system_randomness().fill(&mut bytes);
    format!("mainstay-{:032x}", u128::from_be_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::net::UnixListener, path::Path};

    use super::*;

    /// `UPDATE_PROTO=1` regenerates the code.
    #[test]
    fn generated_code_is_current() {
        let (root, written) = (Path::new(env!("CARGO_MANIFEST_DIR")), tempfile::tempdir().unwrap());
        let descriptors = protox::compile(["kms.proto"], [root.join("proto")]).unwrap();
        prost_build::Config::new().btree_map(["."]).out_dir(written.path()).compile_fds(descriptors).unwrap();
        let (new, place) =
            (fs::read_to_string(written.path().join("v2.rs")).unwrap(), root.join("src/kms/v2.rs"));
        if std::env::var_os("UPDATE_PROTO").is_some() {
            fs::write(&place, &new).unwrap();
        }
        assert!(fs::read_to_string(place).unwrap() == new, "v2.rs is not of kms.proto: set UPDATE_PROTO=1");
    }

    #[test]
    fn addresses_are_those_of_kubernetes() {
        let socket = |address| Kms::new(address, Duration::ZERO).map(|kms| kms.socket);
        assert_eq!(socket("unix:///run/kms.sock"), socket("/run/kms.sock"));
        assert_eq!(socket("unix:///@kms"), Ok("\0kms".into()));
        assert!(socket("https://kms.example").is_err() && socket("unix://").is_err());
    }

    #[test]
    fn a_plugin_that_is_gone_or_silent_is_unavailable() {
        let dir = tempfile::tempdir().unwrap();
        let _silent = UnixListener::bind(dir.path().join("silent")).unwrap();
        for (name, reason) in
            [("gone", "cannot be reached: No such file"), ("silent", "has not answered within")]
        {
            let time = Duration::from_millis(if name == "gone" { 60_000 } else { 50 });
            let kms = Kms::new(dir.path().join(name).to_str().unwrap(), time).unwrap();
            let error = kms.wrap(&[1; 32]).unwrap_err();
            assert!(matches!(&error, WrapError::Unavailable(text) if text.contains(reason)), "{error:?}");
        }
    }
}
