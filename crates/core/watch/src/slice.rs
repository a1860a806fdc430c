//! Parts of the history in memory: the newest revisions, and those that were read for watchers that are
//! further behind.

use std::collections::VecDeque;

use mvcc::{History, HistoryRow, MvccError, Store};
use smallvec::SmallVec;
use types::Revision;

use crate::{
    event::{Event, Prev},
    limits::{Limits, REST_BYTES, REST_ROWS},
};

/// All changes of one revision, in order.
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    pub(crate) main: i64,
    /// Never empty. Most revisions have one change, which needs no allocation.
    pub(crate) events: SmallVec<Event, 1>,
}

impl Batch {
    fn footprint(&self) -> usize {
        // A batch stores one event inline, which must not be counted twice.
        size_of::<Batch>() - size_of::<Event>() + self.events.iter().map(Event::footprint).sum::<usize>()
    }

    /// Discards previous rows, which can be read again.
    fn forget_prev_rows(&mut self) {
        for event in &mut self.events {
            event.prev.forget();
        }
    }
}

/// All changes between two revisions.
#[derive(Clone, Debug)]
pub(crate) struct Slice {
    /// The first revision.
    pub(crate) from: i64,
    /// The last revision; `from - 1` if the slice is empty.
    pub(crate) to: i64,
    /// Ascending batches within `from..=to`. Revisions without a batch have no remaining changes.
    pub(crate) batches: VecDeque<Batch>,
}

impl Slice {
    /// Creates an empty slice that continues with the revision `from`.
    pub(crate) fn empty(from: i64) -> Slice {
        Slice { from, to: from - 1, batches: VecDeque::new() }
    }

    /// The position of the first batch at or after a revision.
    pub(crate) fn position(&self, main: i64) -> usize {
        self.batches.partition_point(|batch| batch.main < main)
    }

    /// The previous pair of an existing event.
    pub(crate) fn prev_mut(&mut self, main: i64, event: usize) -> &mut Prev {
        let batch = self.position(main);
        &mut self.batches[batch].events[event].prev
    }

    /// Copies the part that starts at a revision. The rows are shared.
    pub(crate) fn tail(&self, from: i64) -> Slice {
        let batches = self.batches.range(self.position(from)..).cloned().collect();
        Slice { from: from.max(self.from), to: self.to, batches }
    }

    /// Removes everything after a revision.
    pub(crate) fn truncate(&mut self, to: i64) {
        self.batches.truncate(self.position(to + 1));
        self.to = self.to.min(to);
    }
}

/// The result of a [`crate::HistoryQuery`].
#[derive(Clone, Debug)]
pub struct HistoryChunk {
    pub(crate) slice: Slice,
    /// The sub revision of the last change.
    pub(crate) last_sub: Option<i64>,
    /// Whether the first revision is large, so that nothing was read.
    pub(crate) is_large: bool,
}

impl HistoryChunk {
    /// The result of a query whose first revision is large.
    pub(crate) fn large(query: &HistoryQuery) -> HistoryChunk {
        HistoryChunk { slice: Slice::empty(query.from), last_sub: None, is_large: true }
    }

    /// Groups `rows` by revision. Checks as far as possible that they are the complete rows from the query's
    /// `from` to `covered_to`, which is the query's `to` unless a limit was reached.
    ///
    /// # Errors
    /// Fails if a valid store cannot contain these rows.
    pub fn new(
        query: &HistoryQuery,
        rows: &[HistoryRow],
        covered_to: i64,
    ) -> Result<HistoryChunk, HistoryError> {
        let from = query.from;
        let to = covered_to;
        if !(from..=query.to).contains(&to) {
            return Err(HistoryError::Reach { covered_to, from, to: query.to });
        }
        let mut slice = Slice { from, to, batches: VecDeque::new() };
        let mut last = Revision::new(from, -1);
        for row in rows {
            let revision = row.revision;
            if revision <= last || revision.main > to {
                return Err(HistoryError::Order { revision, from, to });
            }
            last = revision;
            let event = Event::from_history(row).ok_or(HistoryError::Row(revision))?;
            match slice.batches.back_mut() {
                Some(batch) if batch.main == revision.main => batch.events.push(event),
                _ => slice.batches.push_back(Batch { main: revision.main, events: [event].into() }),
            }
        }
        Ok(HistoryChunk { slice, last_sub: rows.last().map(|row| row.revision.sub), is_large: false })
    }
}

/// The reason why the history is unreadable. The store can then no longer be trusted.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// The store has failed.
    #[error(transparent)]
    Store(#[from] MvccError),
    /// A row is not a valid key-value pair.
    #[error("the row at revision {0} is not a key-value pair")]
    Row(Revision),
    /// Rows are in the wrong order, or outside of the requested range.
    #[error("row at revision {revision} does not belong between {from} and {to}")]
    Order {
        /// The revision of the wrong row.
        revision: Revision,
        /// The first revision of the slice.
        from: i64,
        /// The last revision of the slice.
        to: i64,
    },
    /// The slice is empty, or larger than requested.
    #[error("history read ended at revision {covered_to}, outside the range {from} to {to}")]
    Reach {
        /// The last revision according to the result.
        covered_to: i64,
        /// The first requested revision.
        from: i64,
        /// The last requested revision.
        to: i64,
    },
}

/// The newest revisions up to the head, limited in size. Most watchers that are behind need only these.
#[derive(Debug)]
pub(crate) struct Recent {
    /// `to` is the hub's head. Contains no previous rows between calls, because previous rows can be much larger than
    /// the changes themselves.
    pub(crate) slice: Slice,
    /// Total size of the batches.
    bytes: usize,
}

impl Recent {
    /// Creates an empty history at this head.
    pub(crate) fn new(head: i64) -> Recent {
        Recent { slice: Slice::empty(head + 1), bytes: 0 }
    }

    /// Skips ahead to `head`, dropping all revisions up to it.
    pub(crate) fn skip_to(&mut self, head: i64) {
        if self.slice.batches.capacity() > 0 {
            self.slice.batches = VecDeque::new();
            self.bytes = 0;
        }
        (self.slice.from, self.slice.to) = (head + 1, head);
    }

    /// Adds the newest revision, and removes the oldest ones that exceed the limits.
    pub(crate) fn push(&mut self, mut batch: Batch, limits: &Limits) {
        batch.forget_prev_rows();
        self.bytes += batch.footprint();
        self.slice.to = batch.main;
        self.slice.batches.push_back(batch);
        while (self.bytes > limits.recent_bytes_max || self.slice.batches.len() > limits.recent_revisions_max)
            && let Some(oldest) = self.slice.batches.pop_front()
        {
            self.slice.from = oldest.main + 1;
            self.bytes -= oldest.footprint();
        }
    }
}

/// Identifies a read that the hub has requested. The result must carry the same number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobId(pub u64);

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
        let mut bytes = 0;
        let mut last_start = 0;
        let mut last_bytes = 0;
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
                    return if main == self.from {
                        Ok(HistoryChunk::large(self))
                    } else {
                        HistoryChunk::new(self, &rows[..last_start], main - 1)
                    };
                }
            }
        }
    }
}
