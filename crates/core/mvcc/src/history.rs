//! History: reads rows in revision order, independently of the store.

use std::collections::VecDeque;

use bolt::{LeafSum, Scan, Snapshot};
use bytes::Bytes;
use types::{Revision, bucket};

use crate::{MvccError, Store, error::Corruption, limits::HISTORY_PENDING_MAX, outbox::PendingRow};

/// One change, as it is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryRow {
    /// Its revision.
    pub revision: Revision,
    /// Whether the change deleted the key. Then `row` only contains the key.
    pub tombstone: bool,
    /// The encoded `mvccpb.KeyValue`. It is often part of a backend page, so it should be copied if it is
    /// kept for long.
    pub row: Bytes,
}

/// A cursor over the changes of a range of revisions, in order. It holds a backend snapshot and no reference to the
/// `Store`, so it can be kept and read on any thread, and later compactions do not affect it.
pub struct History {
    snapshot: Snapshot,
    /// The position in `snapshot`, just before `next`; `None` before the first slice and after an error.
    cursor: Option<Scan>,
    /// Rows that the snapshot may lack, in ascending order. They are read after the snapshot's rows.
    pending: VecDeque<PendingRow>,
    /// The next row has at least this revision.
    next: Revision,
    /// The last main revision, inclusive.
    to: i64,
    /// Whether the snapshot has no more rows up to `to`.
    snapshot_done: bool,
}

impl Store {
    /// The changes with `from <= main <= to`, in order. A `to` above the newest revision stands for the
    /// newest.
    ///
    /// The number of rows that are not in the backend yet is limited ([`HISTORY_PENDING_MAX`], but revisions
    /// are never split). So [`History::to`] may be lower than requested; another `History` can continue from
    /// there.
    ///
    /// If `from` is the compacted revision, changes that were superseded within that revision may be missing.
    ///
    /// # Errors
    /// `Compacted` when `from` is below the compacted revision.
    pub fn history(&self, from: i64, to: i64) -> Result<History, MvccError> {
        self.history_from(Revision::new(from, 0), to, usize::MAX)
    }

    /// Like [`Store::history`], but may begin within a revision. If a single revision exceeds the limit on pending
    /// rows, only its first `rows_max` changes are guaranteed to be included. The running time is thus independent of
    /// the size of revisions.
    ///
    /// # Errors
    /// As [`Store::history`].
    pub fn history_from(&self, from: Revision, to: i64, rows_max: usize) -> Result<History, MvccError> {
        if from.main < self.compacted {
            return Err(MvccError::Compacted { compacted: self.compacted });
        }
        let to = to.min(self.revision);
        let mut pending: VecDeque<_> =
            self.outbox.rows(from, to).take(HISTORY_PENDING_MAX + 1).cloned().collect();
        let mut last = to;
        if pending.len() > HISTORY_PENDING_MAX {
            last = whole_revisions(&mut pending, self.outbox.rows(from, to).take(rows_max));
        }
        Ok(self.history_with(pending, from, last))
    }

    /// All rows up to main revision `to`, including those below the compacted revision that still exist.
    pub(crate) fn history_of_everything(&self, to: i64) -> History {
        let first = Revision::new(0, 0);
        self.history_with(self.outbox.rows(first, to).cloned().collect(), first, to)
    }

    fn history_with(&self, pending: VecDeque<PendingRow>, from: Revision, to: i64) -> History {
        History {
            snapshot: self.snapshot.clone(),
            cursor: None,
            pending,
            next: from.max(Revision::new(0, 0)),
            to,
            snapshot_done: false,
        }
    }
}

/// Truncates a list of pending rows that is one row over the limit, so that it contains only whole revisions. Returns
/// the last revision kept. A single revision is kept even if it exceeds the limit.
fn whole_revisions<'a>(pending: &mut VecDeque<PendingRow>, all: impl Iterator<Item = &'a PendingRow>) -> i64 {
    let first = pending.front().map_or(0, |row| row.revision.main);
    let cut = pending.back().map_or(0, |row| row.revision.main);
    if first == cut {
        *pending = all.take_while(|row| row.revision.main == first).cloned().collect();
        return first;
    }
    while pending.back().is_some_and(|row| row.revision.main == cut) {
        pending.pop_back();
    }
    cut - 1
}

impl History {
    /// The last main revision that this cursor returns, inclusive.
    pub fn to(&self) -> i64 {
        self.to
    }

    /// The next rows: at most `max_rows`, and no more once `max_bytes` of rows are reached. The result is
    /// empty only at the end; `max_rows` 0 counts as 1.
    ///
    /// # Errors
    /// `Corrupt` when a storage key is not a revision, `Backend`.
    pub fn next_rows(&mut self, max_rows: usize, max_bytes: usize) -> Result<Vec<HistoryRow>, MvccError> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while let Some(row) = self.next_row()? {
            bytes += row.row.len();
            rows.push(row);
            if rows.len() >= max_rows || bytes >= max_bytes {
                break;
            }
        }
        Ok(rows)
    }

    pub(crate) fn next_row(&mut self) -> Result<Option<HistoryRow>, MvccError> {
        let stored = self.next_stored().inspect_err(|_| self.cursor = None)?;
        self.snapshot_done = stored.is_none();
        // The snapshot may be newer than the pending rows, and have some of them.
        let row = stored.or_else(|| {
            let PendingRow { revision, tombstone, row, .. } =
                std::iter::from_fn(|| self.pending.pop_front()).find(|row| row.revision >= self.next)?;
            Some(HistoryRow { revision, tombstone, row })
        });
        Ok(row.inspect(|row| self.next = after(row.revision)))
    }

    fn next_stored(&mut self) -> Result<Option<HistoryRow>, MvccError> {
        let scan = match &mut self.cursor {
            _ if self.snapshot_done => return Ok(None),
            Some(scan) => scan,
            None => {
                let mut cursor = self.snapshot.cursor(bucket::KEY)?;
                cursor.seek(&self.next.encode())?;
                self.cursor.insert(Scan::new(cursor))
            }
        };
        let Some((key, row)) = scan.next_entry()? else { return Ok(None) };
        let (revision, tombstone) = Revision::decode(&key).ok_or(Corruption::RowKey { after: self.next })?;
        Ok((revision.main <= self.to).then_some(HistoryRow { revision, tombstone, row }))
    }

    /// Passes the next rows at once, if they are a whole leaf of the backend; see [`Scan::sum_leaf`]. `wants` gets the
    /// first of their revisions, and one after the last.
    pub(crate) fn sum_leaf(
        &mut self,
        may_recall: bool,
        wants: impl FnOnce(Revision, Revision, Option<LeafSum>) -> bool,
    ) -> Result<Option<LeafSum>, MvccError> {
        let Some(scan) = self.cursor.as_mut().filter(|_| !self.snapshot_done) else { return Ok(None) };
        let mut next = self.next;
        let sum = scan.sum_leaf(may_recall, |first, end, known| {
            let Some(((first, _), (end, _))) = Revision::decode(first).zip(Revision::decode(end)) else {
                return false;
            };
            next = end;
            end.main <= self.to && wants(first, end, known)
        })?;
        Ok(sum.inspect(|_| self.next = next))
    }
}

fn after(revision: Revision) -> Revision {
    Revision { main: revision.main, sub: revision.sub.saturating_add(1) }
}
