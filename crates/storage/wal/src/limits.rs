//! All limits of this crate.

/// Size of a segment in bytes. A new one begins after the batch that makes the current one exceed this size
/// (contract/semantics.md 14.10).
pub const SEGMENT_BYTES: u64 = 64_000_000;

/// Maximum length of a record that is written or accepted, in bytes. etcd has no limit except the length of
/// the file. Requests are limited to far less.
pub const RECORD_BYTES_MAX: u64 = 1 << 30;

/// Size of each read from a segment, in bytes. On most CPUs, this much data stays in cache until it is verified.
pub(crate) const READ_BYTES: usize = 256 << 10;

/// Size of the pieces in which a segment is copied or rewritten, in bytes.
pub(crate) const PIECE_BYTES: usize = 1 << 20;

/// Number of zero bytes written at a time ahead of small batches. Writing them makes one sync out of several
/// hundred a little slower.
pub(crate) const ZEROS_AHEAD_BYTES: u64 = 256 << 10;

/// Size of each write of zeros, in bytes. Linux tracks and writes back the pages of one write together. With
/// writes of 1 MiB, each small append was as expensive as a 1 MiB write.
pub(crate) const ZEROS_WRITE_BYTES: u64 = 16 << 10;

/// Zeros are written ahead only if the mean batch size is at most this many bytes. The zeros cost as much as
/// the batches themselves, and save one or two blocks of metadata with each sync.
pub(crate) const ZEROS_FOR_BATCHES_MAX: u64 = 8 << 10;

/// Batches of at least this many bytes may bypass the page cache. That takes one more trip to the disk,
/// but only a twentieth of the CPU time, and leaves the cache to the database.
pub(crate) const UNCACHED_BYTES_MIN: u64 = 256 << 10;

/// Space that is allocated ahead of large batches at once, in bytes.
pub(crate) const ALLOCATED_AHEAD_BYTES: u64 = 1 << 20;

/// The next segment is created once `1 / PREPARED_AT_PART` of the current one is used. The rest takes seconds to
/// fill, even at the highest write rate.
pub(crate) const PREPARED_AT_PART: u64 = 16;

/// Maximum size of the encode buffer that is retained long-term, in bytes.
pub(crate) const BUFFER_KEPT_BYTES: usize = 2 << 20;
/// Maximum size of the encode buffer that is retained between consecutive batches. Under a load of large values, a
/// new buffer for each batch would cost a fifth of the writer's time in page faults.
pub(crate) const BUSY_BUFFER_KEPT_BYTES: usize = 16 << 20;

/// Maximum number of rows in a block of the side file.
pub(crate) const SIDE_BLOCK_ROWS_MAX: usize = 4096;

/// Maximum size of a side file, in bytes. Larger ones are ignored. This is far more than the rows of a
/// segment need.
pub(crate) const SIDE_FILE_BYTES_MAX: u64 = 1 << 30;

/// The search for records after an invalid frame reads at most this many times the available bytes, so that
/// malicious contents cannot make it quadratic.
pub(crate) const SEARCH_FACTOR_MAX: u64 = 16;

/// Cost of each possible frame in that search, in bytes.
pub(crate) const SEARCH_CANDIDATE_BYTES: u64 = 64 << 10;

/// Maximum number of lost records in an error.
pub(crate) const LOST_RECORDS_MAX: usize = 1 << 16;

/// Maximum size of a `.snap` file, in bytes. Longer ones are not read. They only contain the membership as
/// JSON.
pub const SNAP_FILE_BYTES_MAX: u64 = 1 << 30;
