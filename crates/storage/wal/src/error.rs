//! Errors, grouped by how the caller must react.
//!
//! Where etcd also fails, our message includes etcd's text, because scripts and runbooks look for it
//! (contract/errors.tsv).

use std::{
    fmt, io,
    path::{Path, PathBuf},
};

/// An error of the write-ahead log.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WalError {
    /// The disk failed. After a failed write or sync, the `Wal` is poisoned, and the process must stop.
    #[error("WAL: {doing} {}: {source}", path.display())]
    Io {
        /// The operation, as a verb.
        doing: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the disk.
        source: io::Error,
    },
    /// Another process (etcd, or a second Mainstay) has the log open.
    #[error("fileutil: file already locked: another process has the WAL segment {} open; stop it first", path.display())]
    Locked {
        /// The locked segment.
        path: PathBuf,
    },
    /// There is no log in the directory.
    #[error("wal: file not found: there is no segment in {}", dir.display())]
    NotFound {
        /// The directory.
        dir: PathBuf,
    },
    /// The directory for a new log is not empty.
    #[error("WAL: {} exists already", dir.display())]
    Exists {
        /// The directory.
        dir: PathBuf,
    },
    /// Synced records are unreadable or missing. Nothing was changed on disk.
    ///
    /// The log must never be shortened here, because the lost records may have been acknowledged.
    #[error("{}", describe_damage(segment, *offset, cause, *first_lost_index, lost))]
    Damaged {
        /// The damaged (or missing) segment.
        segment: PathBuf,
        /// Position of the first invalid frame in the segment, in bytes.
        offset: u64,
        /// How the damage was found.
        cause: DamageCause,
        /// The lowest index that is lost; without a side file, the lowest that may be affected.
        first_lost_index: u64,
        /// The lost records, according to the side file, in the order of the log; at most 65536. Empty
        /// without a side file.
        lost: Vec<LostRecord>,
    },
    /// The log is readable, but raft cannot start from it. etcd refuses too.
    #[error("{reason}. Nothing was changed; restore the directory from a backup, or replace the member. WAL: {}", dir.display())]
    Unusable {
        /// The directory.
        dir: PathBuf,
        /// The reason: etcd's text, and an explanation.
        reason: String,
    },
    /// The log is encrypted with keys other than the disk's, or one of the two has keys and the other has
    /// none. This is not damage.
    #[error(transparent)]
    Keys(#[from] cipher::KeyError),
    /// The caller's batch does not continue the log. Nothing was written.
    #[error("WAL: entry {got} does not continue a log that ends at {last}")]
    OutOfOrder {
        /// The index of the last entry in the log.
        last: u64,
        /// The first index of the batch.
        got: u64,
    },
    /// A record is too long. Nothing was written.
    #[error("WAL: a record of {bytes} bytes is longer than the limit")]
    TooLong {
        /// Its length.
        bytes: u64,
    },
    /// An earlier write or sync has failed. The state on disk is unknown, so nothing may be written until a
    /// restart.
    #[error("WAL: an earlier write or sync failed, nothing more is written: {0}")]
    Poisoned(String),
}

/// How damage was found.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DamageCause {
    /// A length word, record header or checksum is invalid, and there is no sign of an interrupted write.
    BadFrame(String),
    /// A frame is invalid, but later records prove that it was synced.
    SyncedLater(String),
    /// The side file lists a record that is missing or different.
    SideFile(String),
    /// A segment is missing, or does not continue the previous one.
    Chain(String),
}

impl fmt::Display for DamageCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DamageCause::BadFrame(what) => {
                write!(f, "{what}, and nothing suggests a write interrupted by a power loss")
            }
            DamageCause::SyncedLater(what) => {
                write!(f, "{what}, but later records prove that it had been synced")
            }
            DamageCause::SideFile(what) => write!(f, "{what}, according to the checksums in the side file"),
            DamageCause::Chain(what) => write!(f, "{what}"),
        }
    }
}

/// A record that the side file lists but the log lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostRecord {
    /// Sequence number of its segment.
    pub sequence: u64,
    /// Where its frame starts in the segment, in bytes.
    pub offset: u64,
    /// Length of the frame, in bytes.
    pub length: u32,
    /// Type of the record (contract/semantics.md 14.9); 2 is an entry.
    pub kind: u8,
    /// Index of an entry or snapshot record, commit of a hard state; else 0.
    pub index: u64,
    /// Term of an entry, hard state or snapshot record; else 0.
    pub term: u64,
    /// CRC32C of the whole frame.
    pub crc: u32,
}

fn describe_damage(
    segment: &Path,
    offset: u64,
    cause: &DamageCause,
    first_lost_index: u64,
    lost: &[LostRecord],
) -> String {
    let named = match lost.len() {
        0 => String::new(),
        n => format!(" The side file lists {n} lost records."),
    };
    let copy = if matches!(cause, DamageCause::SideFile(_)) {
        " If this is a copy that was made while the member ran, its side files may only be newer than its log: without \
         member/mainstay/wal, it starts with what the log had when it was copied."
    } else {
        ""
    };
    format!(
        "WAL damaged: {} at byte {offset}: {cause}. Entries from index {first_lost_index} on are lost or in doubt, \
         and some of them may have been acknowledged, so nothing was truncated.{named} If other members are \
         healthy, remove this member from the cluster and add it again with an empty data directory. Do not delete \
         the damaged files before that.{copy}",
        segment.display()
    )
}

/// Adds the operation and the path to an I/O error.
pub(crate) trait Context<T> {
    fn doing(self, doing: &'static str, path: &Path) -> Result<T, WalError>;
}

impl<T> Context<T> for io::Result<T> {
    fn doing(self, doing: &'static str, path: &Path) -> Result<T, WalError> {
        self.map_err(|source| WalError::Io { doing, path: path.to_owned(), source })
    }
}
