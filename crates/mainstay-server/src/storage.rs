//! Opens the disk of a member. Startup, repairs, snapshots from peers, joins and replacements all write through the
//! same `Disk`, which holds the encryption keys if the directory is encrypted. Code that only checks whether files
//! exist, or writes marker files without user data, may use the unencrypted `Disk`.

pub(crate) mod encryption;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Result;
use cipher::KeySource;
use config::Settings;
use keysource::Source;
use node::BootError;
use telemetry::log;
use vfs::{Disk, RealDisk};

use self::encryption::Encryption;

/// The initial and the maximum backoff between attempts to get a key.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Time after which the wait is logged again.
const AGAIN: Duration = Duration::from_secs(30);
/// Maximum number of files in plaintext that are named in the log.
const NAMED_MAX: usize = 20;

/// The disk of a member. It stays valid across a restart in this process, so the restart needs no key source.
#[derive(Clone)]
pub(crate) struct Storage {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) encryption: Option<Encryption>,
    /// Whether the member keeps a backup that is not encrypted.
    pub(crate) backup_in_clear: bool,
}

impl Storage {
    /// The disk for an unencrypted directory. With this disk, a start refuses an encrypted directory.
    pub(crate) fn clear() -> Storage {
        Storage { disk: Arc::new(RealDisk), encryption: None, backup_in_clear: false }
    }

    /// Gets the keys of the directory, or makes keys for a new one. Writes nothing. Waits while the key source does not
    /// answer or fails, because a plugin may start after the member. Returns `None` if `pause` requests a stop.
    ///
    /// # Errors
    /// Fails if the key is wrong, missing for an encrypted directory, or given for an unencrypted directory.
    pub(crate) fn open(
        config: &node::Config,
        settings: &Settings,
        pause: impl Fn(Duration) -> bool,
    ) -> Result<Option<Storage>> {
        let source = settings.encryption.as_ref().map(|given| {
            Source::new(&keysource::Settings {
                key_file: given.key_file.clone(),
                key_command: given.key_command.clone(),
                kms_socket: given.kms_socket.clone(),
                timeout: given.timeout,
            })
        });
        let source = source.transpose().map_err(anyhow::Error::msg)?.map(Arc::new);
        let mut wait = PAUSE_MIN;
        let mut logged = None::<Instant>;
        let disk = loop {
            let wrapper = source.clone().map(|source| KeySource::new(source));
            match node::open_disk(config, Arc::new(RealDisk), wrapper, encryption::now()) {
                Err(BootError::Keys(error)) if error.is_unavailable() => {
                    if logged.is_none_or(|at| at.elapsed() >= AGAIN) {
                        log!(Warn, "waiting for the encryption key", "error" => error.to_string());
                        logged = Some(Instant::now());
                    }
                }
                opened => break opened?,
            }
            if pause(wait) {
                return Ok(None);
            }
            wait = PAUSE_MAX.min(2 * wait);
        };
        let rotate_every = settings.encryption.as_ref().and_then(|wanted| wanted.rotate_every);
        let encryption = source.zip(cipher::keys_of(&*disk)).map(|(source, keys)| Encryption {
            source,
            keys,
            rotate_every,
        });
        let backup_in_clear = settings.backup.as_ref().is_some_and(|backup| backup.encrypt_to.is_empty());
        if encryption.is_some() {
            warn_of_plaintext(config);
        }
        Ok(Some(Storage { disk, encryption, backup_in_clear }))
    }
}

fn warn_of_plaintext(config: &node::Config) {
    let files = node::plaintext_files(config);
    if files.is_empty() {
        return;
    }
    let named: Vec<String> = files.iter().take(NAMED_MAX).map(|path| path.display().to_string()).collect();
    log!(Warn, "the data directory is encrypted, but other files in it may have data in plaintext: remove them if you can",
        "paths" => named.join(", "), "count" => files.len());
}
