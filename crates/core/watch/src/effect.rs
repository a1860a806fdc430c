//! The work that the hub requests from its caller.

use mvcc::{History, HistoryRow, MvccError, RowRef, Store};
use types::Revision;

use crate::{
    frame::{FanOut, Frame},
    limits::{REST_BYTES, REST_ROWS},
    request::StreamId,
    slice::{HistoryChunk, HistoryError},
};

/// Identifies a read that the hub has requested. The result must carry the same number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobId(pub u64);

/// Work for the caller.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Send a reply. The frames of a stream must be sent in the order of their effects. Frames for a closed
    /// stream are dropped.
    Send {
        /// The receiver.
        stream: StreamId,
        /// The reply.
        frame: Frame,
    },
    /// Like [`Effect::Send`], for each frame of the `FanOut`.
    FanOut(FanOut),
    /// Call [`HistoryQuery::view`] immediately, pass the result to [`HistoryQuery::read`] on another thread, and call
    /// [`crate::Hub::history_read`]. At most one `ReadHistory` or `ReadRows` runs at a time.
    ReadHistory(HistoryQuery),
    /// Pass these rows to [`mvcc::Store::detach`] immediately, fetch them on another thread, and call
    /// [`crate::Hub::rows_read`].
    ReadRows {
        /// Identifies the result.
        job: JobId,
        /// The rows.
        rows: Vec<RowRef>,
    },
}

/// A part of the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryQuery {
    /// Identifies the result.
    pub job: JobId,
    /// The first main revision.
    pub from: i64,
    /// The last main revision.
    pub to: i64,
    /// Maximum size of the rows, in bytes.
    pub bytes_max: usize,
    /// Maximum number of rows.
    pub rows_max: usize,
    /// Where the read begins and ends.
    pub extent: Extent,
}

/// Whether a read of history returns complete revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// The read ends after the first complete revision that reaches one of the limits, or before a large revision.
    Revisions {
        /// A revision with more rows is large.
        large_rows: usize,
        /// A revision whose rows exceed this size is also large.
        large_bytes: usize,
    },
    /// The read returns a part of a single revision, and ends at one of the limits.
    Part {
        /// The first sub revision.
        from_sub: i64,
    },
}

impl HistoryQuery {
    /// The history for [`HistoryQuery::read`].
    ///
    /// # Errors
    /// `Compacted`.
    pub fn view(&self, store: &Store) -> Result<History, MvccError> {
        let (sub, rows_max) = match self.extent {
            Extent::Revisions { large_rows, .. } => (0, large_rows.saturating_add(1)),
            Extent::Part { from_sub } => (from_sub, self.rows_max),
        };
        store.history_from(Revision::new(self.from, sub), self.to, rows_max)
    }

    /// Reads the result. Can run on any thread.
    ///
    /// # Errors
    /// Fails if the file is damaged or unreadable.
    pub fn read(&self, mut history: History) -> Result<HistoryChunk, HistoryError> {
        let Extent::Revisions { large_rows, large_bytes } = self.extent else {
            return HistoryChunk::new(self, &history.next_rows(self.rows_max, self.bytes_max)?, self.to);
        };
        let mut rows: Vec<HistoryRow> = Vec::new();
        // The size of all rows, and the position and size of the last revision's rows.
        let (mut bytes, mut last_start, mut last_bytes) = (0, 0, 0);
        loop {
            let more = match (self.rows_max.saturating_sub(rows.len()), self.bytes_max.saturating_sub(bytes))
            {
                (0, _) | (_, 0) => history.next_rows(REST_ROWS, REST_BYTES)?,
                (rows_max, bytes_max) => history.next_rows(rows_max, bytes_max)?,
            };
            if more.is_empty() {
                return HistoryChunk::new(self, &rows, history.to());
            }
            for row in more {
                let main = row.revision.main;
                if let Some(last) = rows.last().map(|row| row.revision.main).filter(|last| *last < main) {
                    if rows.len() >= self.rows_max || bytes >= self.bytes_max {
                        return HistoryChunk::new(self, &rows, last);
                    }
                    (last_start, last_bytes) = (rows.len(), 0);
                }
                bytes += row.row.len();
                last_bytes += row.row.len();
                rows.push(row);
                if rows.len() - last_start > large_rows || last_bytes > large_bytes {
                    return match main == self.from {
                        true => Ok(HistoryChunk::large(self)),
                        false => HistoryChunk::new(self, &rows[..last_start], main - 1),
                    };
                }
            }
        }
    }
}
