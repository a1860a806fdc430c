//! The encryption status that a member reports to commands and to other members. Like the metrics, it contains nothing
//! confidential: error details are only in the member's log.

use serde::{Deserialize, Serialize};

/// The report of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// `None` if its directory is unencrypted.
    pub key: Option<KeyReport>,
    /// Whether the member writes an unencrypted backup, without having been told to.
    pub backup_in_clear: bool,
}

impl Report {
    /// The path that serves the report, at a member's client URL.
    pub const PATH: &str = "/mainstay/encryption";
    /// The path that root posts to in order to start a rotation. The response is the report.
    pub const ROTATE_PATH: &str = "/mainstay/encryption/rotate";
}

/// The keys of an encrypted directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeyReport {
    /// The id of the key that encrypts the data keys.
    pub key_id: String,
    /// `file`, `command` or `kms`; empty for a directory that is not in use.
    pub source: String,
    /// The number of the data key that encrypts new data, from 1.
    pub data_key: u32,
    /// When that data key was created, in seconds since 1970.
    pub since: u64,
    /// Percentage re-encrypted so far, from 0 to 99; `None` if nothing needs an older data key.
    pub rotation_percent: Option<u8>,
    /// When the schedule starts the next rotation, in seconds since 1970.
    pub next_rotation: Option<u64>,
    /// The problem that the last check of the key source found, if any.
    pub problem: Option<Problem>,
}

impl From<cipher::Status> for KeyReport {
    fn from(status: cipher::Status) -> KeyReport {
        let unfinished = (status.old_data_keys > 0).then_some(0);
        KeyReport {
            rotation_percent: status.rotation.map(|rotation| rotation.percent).or(unfinished),
            key_id: status.key_id,
            data_key: status.data_key,
            since: status.since,
            ..KeyReport::default()
        }
    }
}

/// A problem with the source of a member's key. The member keeps serving with the data keys in its memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Problem {
    /// The source does not answer, or fails. A restart would wait for it.
    Unavailable,
    /// The source does not have the key. A restart would fail.
    WrongKey,
    /// The source has the key, but a rotation or the change to a new key has failed.
    RotationFailed,
}
