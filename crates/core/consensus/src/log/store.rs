//! The interface to the durable part of the log.

use types::raft::{ConfState, Entry, HardState, Snapshot};

use crate::error::StoreError;

/// The durable part of a log: the entries from `first_index` to `last_index`, and a snapshot of the state
/// before them.
///
/// The node only reads the store. The driver appends the entries from `Ready`. Between calls to the node, the driver
/// may also compact the log and create snapshots, but only of applied entries.
pub trait LogStore {
    /// The state before the restart.
    ///
    /// # Errors
    /// Fails if it cannot be read.
    fn initial_state(&self) -> Result<(HardState, ConfState), StoreError>;

    /// Reads the first entries of `[low, high)`, with at most `bytes_max` of encoded data, but at least one.
    ///
    /// # Errors
    /// Returns `Compacted` or `Unavailable` if the log does not contain the range.
    fn entries(&self, low: u64, high: u64, bytes_max: u64) -> Result<Vec<Entry>, StoreError>;

    /// The term of an entry in `[first_index - 1, last_index]`.
    ///
    /// # Errors
    /// Returns `Compacted` or `Unavailable` for other indexes.
    fn term(&self, index: u64) -> Result<u64, StoreError>;

    /// The index of the first stored entry, or `last_index + 1` if there are none.
    fn first_index(&self) -> u64;

    /// The index of the last entry, or the snapshot's index if there are no entries.
    fn last_index(&self) -> u64;

    /// A snapshot for a follower that needs entries before `first_index`. Its index is at least `first_index
    /// - 1` and at most the applied index.
    ///
    /// # Errors
    /// Returns `SnapshotUnavailable` if it is not ready; the node then retries.
    fn snapshot(&self) -> Result<Snapshot, StoreError>;
}
