//! The results of reads and transactions: row references and changes.

use bytes::Bytes;
use types::Revision;

use crate::{index::Record, row};

/// A key-value pair at some revision, as the index knows it. This is enough to filter, to sort, and to answer
/// `keys_only`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowRef {
    /// The key; empty if the caller passed `Keys::Skip`.
    pub key: Bytes,
    /// The revision of its row. `rev.main` is the pair's `mod_revision`.
    pub rev: Revision,
    /// Revision of the put that created the key.
    pub create_revision: i64,
    /// Number of puts since then, including that one.
    pub version: i64,
    /// Length of the encoded `mvccpb.KeyValue`, in bytes.
    pub row_len: u32,
}

impl RowRef {
    pub(crate) fn new(key: Bytes, record: &Record) -> RowRef {
        RowRef {
            key,
            rev: record.rev,
            create_revision: record.create_revision,
            version: record.version,
            row_len: record.row_len,
        }
    }
}

/// The type of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// It was written.
    Put,
    /// It was deleted.
    Delete,
}

/// One change, as reported to watches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Its revision. The sub revisions of a transaction count up from 0.
    pub revision: Revision,
    /// Its type.
    pub kind: ChangeKind,
    /// The encoded `mvccpb.KeyValue`, shared with the operation that writes it. For a delete, it only
    /// contains the key.
    pub row: Bytes,
    /// Whether a put created the key.
    pub create: bool,
    /// The pair that this change replaced or deleted, possibly written by the same transaction. Its key is omitted,
    /// because it equals this change's key.
    pub prev: Option<RowRef>,
}

impl Change {
    /// The changed key.
    #[inline]
    pub fn key(&self) -> &[u8] {
        row::key(&self.row)
    }
}
