//! The identity of an entry.

use types::raft::Entry;

/// The position of an entry. Two entries of a cluster with the same position are equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EntryId {
    /// The term of the leader that proposed it.
    pub term: u64,
    /// The index in the log.
    pub index: u64,
}

impl EntryId {
    pub(crate) fn of(entry: &Entry) -> EntryId {
        EntryId { term: entry.term, index: entry.index }
    }
}
