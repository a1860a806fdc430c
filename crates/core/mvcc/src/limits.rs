//! All limits of this crate.

/// Maximum number of entries in a leaf of the key index. One more splits it.
pub(crate) const LEAF_ENTRIES_MAX: usize = 64;
/// Maximum size of a leaf with several entries, in bytes, so that an insert never moves more than this.
pub(crate) const LEAF_BYTES_MAX: usize = 16 * 1024;
/// Maximum number of children of an inner node. A million keys need two levels of inner nodes. Tests use a lower limit,
/// so that small trees have several levels too.
pub(crate) const INNER_CHILDREN_MAX: usize = if cfg!(test) { 32 } else { 256 };
/// A node with fewer entries or children is merged with a neighbour if both fit into one.
pub(crate) const NODE_ENTRIES_MIN: usize = 16;

/// Maximum number of keys in one call of [`Store::prefetch`](crate::Store::prefetch). A CPU can have about this many memory
/// loads in flight.
pub const EXPECTED_KEYS_MAX: usize = 16;
/// An index with at most this many keys stays in the CPU cache and needs no prefetching.
pub(crate) const CACHED_KEYS_MAX: u64 = 4096;

/// Maximum number of rows that are sorted before they are added to the index at startup. With a million keys in random
/// order, a batch then has about four keys per leaf. Tests (but not measurements) use a lower limit, so that small
/// stores need several batches too.
pub(crate) const BATCH_CHANGES_MAX: usize = if cfg!(all(test, debug_assertions)) { 50 } else { 1 << 16 };
/// Such a batch is also full when its keys and records take this much memory, in bytes.
pub(crate) const BATCH_BYTES: usize = 3 << 20;

/// Longest encoded row, in bytes: the longest value that the file format allows (bbolt's `MaxValueSize`).
pub const ROW_BYTES_MAX: usize = (1 << 31) - 2;

/// Maximum number of different revisions that are pinned. Each delays the deletion of compacted rows.
pub const PINNED_REVISIONS_MAX: usize = 4096;
/// Maximum number of rows in a [`History`](crate::History) that are not in the backend yet.
pub const HISTORY_PENDING_MAX: usize = 4096;
/// Number of compaction hashes that are kept, newest first (contract/semantics.md 9.7).
pub const COMPACTION_HASHES_MAX: usize = 10;
