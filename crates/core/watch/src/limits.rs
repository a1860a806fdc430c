//! All limits of the crate.

use std::time::Duration;

use mvcc::RowRef;

/// Limits for the hub's memory and for the size of replies, in bytes except where noted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Replies of at least this size are split if the watcher has requested it: `--max-request-bytes` plus
    /// 512 KiB (contract/semantics.md 5.11).
    pub fragment_bytes: usize,
    /// A stream with this much in its queue receives no more events until half of it is sent.
    pub stream_bytes_max: usize,
    /// Queue size that a stream is allowed even when `queued_bytes_max` is reached. An idle stream always accepts one
    /// reply, so that fast readers never wait for slow readers.
    pub stream_bytes_floor: usize,
    /// Maximum for all streams together. Each stream can exceed it by `stream_bytes_floor` plus one reply. Shared bytes
    /// are counted for every stream that shares them.
    pub queued_bytes_max: usize,
    /// Size of the newest revisions that stay in memory for watchers that are slightly behind.
    pub recent_bytes_max: usize,
    /// Number of revisions that stay in memory for such watchers.
    pub recent_revisions_max: usize,
    /// Size of one read of history. A single revision may be larger.
    pub slice_bytes_max: usize,
    /// Number of rows in one read of history.
    pub slice_rows_max: usize,
    /// Number of previous rows that are read immediately for one revision, or for the revisions in memory. If
    /// more are needed, another thread reads them while the watchers wait.
    pub prev_rows_inline_max: usize,
    /// Size of the previous rows that are read for a slice, for one revision, or for the revisions in memory. When
    /// another thread reads them, a single revision may exceed this limit.
    pub prev_bytes_max: usize,
    /// Size of one reply to a watcher that is behind. A single revision may be larger.
    pub reply_bytes_max: usize,
    /// Number of revisions in one reply to a watcher that is behind (contract/semantics.md 5.7).
    pub reply_revisions_max: usize,
    /// A revision with more changes than this is *large*. Its replies are made in parts of this many changes.
    pub large_rows: usize,
    /// A revision is also large if its rows, or the previous rows that watchers need, exceed this size.
    pub large_bytes: usize,
    /// Total size of the replies for large revisions that are being built or sent. A shared reply counts once.
    pub large_replies_bytes_max: usize,
}

/// How many revisions before the next watcher's position a history read may start, to serve other watchers too.
pub(crate) const LOOK_BACK_REVISIONS: i64 = 1000;
/// Up to this number of ranges, each change of a slice is compared with all of them. With more, the index of
/// all ranges is used.
pub(crate) const COMPARED_RANGES_MAX: usize = 16;
/// Maximum number of watched ranges whose replies for a large revision are built together. Each change may fall into
/// all of these ranges.
pub(crate) const LARGE_RANGES_MAX: usize = 64;
/// Longest time for which a stream can gather events.
pub(crate) const GATHERED_MAX: Duration = Duration::from_secs(10);
/// Capacity of the list of matched events that is retained between revisions.
pub(crate) const HITS_KEPT: usize = 4096;
/// Row and byte limits for each extra read that completes a revision after the query's limits are reached.
pub(crate) const REST_ROWS: usize = 256;
pub(crate) const REST_BYTES: usize = 1 << 20;

/// Default of `--max-request-bytes`.
const REQUEST_BYTES_DEFAULT: usize = 1_572_864;
/// The size that etcd adds for the rest of the message.
const GRPC_OVERHEAD_BYTES: usize = 512 * 1024;

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            fragment_bytes: REQUEST_BYTES_DEFAULT + GRPC_OVERHEAD_BYTES,
            stream_bytes_max: 4 << 20,
            stream_bytes_floor: 16 << 10,
            queued_bytes_max: 128 << 20,
            recent_bytes_max: 4 << 20,
            recent_revisions_max: 4096,
            slice_bytes_max: 1 << 20,
            slice_rows_max: 4096,
            prev_rows_inline_max: 128,
            prev_bytes_max: 4 << 20,
            reply_bytes_max: 256 << 10,
            reply_revisions_max: 1000,
            large_rows: 4096,
            large_bytes: 16 << 20,
            large_replies_bytes_max: 256 << 20,
        }
    }
}

impl Limits {
    /// The default limits for this `--max-request-bytes`.
    pub fn for_request_bytes(max_request_bytes: usize) -> Limits {
        Limits { fragment_bytes: max_request_bytes.saturating_add(GRPC_OVERHEAD_BYTES), ..Limits::default() }
    }

    /// Lowers the memory for large revisions to `bytes`. The event of one put always fits, with its previous pair.
    #[must_use]
    pub fn with_large_replies(self, bytes: usize) -> Limits {
        let large_replies_bytes_max = bytes.max(self.fragment_bytes.saturating_mul(2));
        // Below this size, a revision is in memory as rows, and again in each reply.
        let large_bytes = self.large_bytes.min(large_replies_bytes_max / 4);
        Limits { large_replies_bytes_max, large_bytes, ..self }
    }

    /// Whether these previous rows can be read immediately.
    pub(crate) fn are_few<'a>(&self, rows: impl Iterator<Item = &'a RowRef>) -> bool {
        let mut count = 0;
        let mut bytes = 0;
        for row in rows {
            count += 1;
            bytes += row.row_len as usize;
        }
        count <= self.prev_rows_inline_max && bytes <= self.prev_bytes_max
    }
}
