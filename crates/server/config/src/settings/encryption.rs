//! The settings of encryption at rest.

use std::{path::PathBuf, time::Duration};

use super::Problem;
use crate::values::Values;

/// The flags that name a key.
const SOURCES: [&str; 3] = ["encryption-key-file", "encryption-key-command", "encryption-kms-socket"];
/// Minimum interval between key rotations.
const ROTATE_EVERY_MIN: Duration = Duration::from_secs(1);

/// Where the key comes from, and when data keys are rotated. At least one source is set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Encryption {
    /// The file with keys.
    pub key_file: Option<PathBuf>,
    /// The command for `/bin/sh` that prints keys. It may contain a password.
    pub key_command: Option<String>,
    /// The address of a KMS plugin.
    pub kms_socket: Option<String>,
    /// Time limit for the command, and for each call of the plugin.
    pub timeout: Duration,
    /// The age at which a data key is replaced; `None` for never.
    pub rotate_every: Option<Duration>,
}

impl Encryption {
    /// `None` if no flag names a key.
    pub(super) fn build(values: &Values) -> Result<Option<Encryption>, Problem> {
        let broken = |text: &str| Err(Problem::Flags(text.to_owned()));
        let [key_file, key_command, kms_socket] =
            SOURCES.map(|name| Some(values.text(name)).filter(|text| !text.is_empty()));
        let every = values.nanos("encryption-rotate-every");
        if key_file.is_none() && key_command.is_none() && kms_socket.is_none() {
            return match every {
                0 => Ok(None),
                _ => broken(
                    "--encryption-rotate-every needs --encryption-key-file, --encryption-key-command or --encryption-kms-socket",
                ),
            };
        }
        let rotate_every = (every != 0).then(|| values.wait("encryption-rotate-every"));
        if rotate_every.is_some_and(|every| every < ROTATE_EVERY_MIN) {
            return broken("--encryption-rotate-every must be 0, or at least 1s");
        }
        let timeout = values.wait("encryption-key-timeout");
        Ok(Some(Encryption {
            key_file: key_file.map(Into::into),
            key_command,
            kms_socket,
            timeout,
            rotate_every,
        }))
    }
}
