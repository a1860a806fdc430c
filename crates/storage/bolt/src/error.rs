//! Errors, grouped by how the caller must react.

use std::{io, path::PathBuf};

use cipher::{KeyError, Unauthentic};

use crate::format::PageId;

pub(crate) const UNAUTHENTIC: &str = "its authentication tag is invalid";

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum BoltError {
    /// Another process has the file open: etcd, or another member with the same directory. This process must not
    /// start.
    #[error("{path}: another process holds the lock on this file")]
    Locked {
        /// The database file.
        path: PathBuf,
    },
    /// An operation of the disk has failed. After a failed write or sync, the [`Db`](crate::Db) is poisoned.
    #[error("{action}: {source}")]
    Io {
        /// The operation.
        action: &'static str,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file is not a bbolt file of version 2, or both meta pages are invalid.
    #[error("not a readable bolt file: {what}")]
    Invalid {
        /// The failed check.
        what: &'static str,
    },
    /// A page violates the file format. There is no checksum that shows whether it was damaged or written
    /// that way.
    #[error("page {page}: {what}")]
    Corrupt {
        /// The number of the page.
        page: PageId,
        /// The violated rule.
        what: &'static str,
    },
    /// The disk returned different data from what was written: a checksum is wrong, or the file is older than the last
    /// durable state. The data must not be used. It can be repaired from another member.
    #[error("page {page}: damaged on disk: {what}")]
    Damaged {
        /// The number of the page.
        page: PageId,
        /// How the damage was found.
        what: &'static str,
    },
    /// The file was encrypted with keys other than those attached to the `Disk`, or the file is encrypted and
    /// the `Disk` has no keys, or vice versa. This is not damage.
    #[error(transparent)]
    Keys(#[from] KeyError),
    /// An earlier write or sync of this process has failed. Nothing more is written, and a sync is never
    /// retried.
    #[error("an earlier write to the database failed; it accepts no more changes")]
    Poisoned,
    /// The database is open for reading only.
    #[error("the database is open for reading only")]
    ReadOnly,
    /// The key is empty, or longer than bbolt's limit of 32,768 bytes.
    #[error("key of {len} bytes; 1 to 32768 are allowed")]
    KeyLength {
        /// Its length in bytes.
        len: usize,
    },
    /// The value is longer than bbolt's limit of 2^31 - 2 bytes.
    #[error("value of {len} bytes; at most 2147483646 are allowed")]
    ValueLength {
        /// Its length in bytes.
        len: usize,
    },
    /// The name of a key was used for a bucket, or the name of a nested bucket for a key.
    #[error("{name:?} has the wrong type: a bucket instead of a key, or a key instead of a bucket")]
    Incompatible {
        /// The key or bucket name.
        name: String,
    },
}

impl BoltError {
    /// Adds the operation to an error of the operating system, and converts the errors of an encrypted file.
    pub(crate) fn io(action: &'static str) -> impl FnOnce(io::Error) -> BoltError {
        move |source| match Unauthentic::of(&source) {
            Some(Unauthentic::Header) => BoltError::Damaged { page: 0, what: "the file has no valid header" },
            Some(Unauthentic::Block(page)) => BoltError::Damaged { page, what: UNAUTHENTIC },
            None => source.downcast().map_or_else(|source| BoltError::Io { action, source }, BoltError::Keys),
        }
    }

    pub(crate) fn corrupt(page: PageId, what: &'static str) -> BoltError {
        BoltError::Corrupt { page, what }
    }
}
