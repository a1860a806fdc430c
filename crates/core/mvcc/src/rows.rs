//! Rows that can be read on another thread.

use std::{borrow::Cow, ops::Range, sync::Arc};

use bolt::{Cursor, GROUP_KEYS_MAX, Group, Snapshot};
use bytes::Bytes;
use smallvec::SmallVec;
use types::{Revision, bucket};

use crate::{
    Lender, Loan, MvccError, RowRef, Store, Walk,
    error::Corruption,
    row::framed_len,
    stored::{check_len, fetch_stored, stored_at_hand},
};

/// A list of rows that can be read without the store, on any thread.
pub struct Rows {
    view: View,
    /// Stored inline for a single row, because most reads are of one key.
    sources: SmallVec<Source, 1>,
    /// See [`Rows::framed_bytes`].
    framed_bytes: u64,
    /// The position after the row that [`Rows::fetch_next_to`] read last, and the revision of that row.
    cursor: Option<Box<(Cursor, Revision)>>,
}

enum View {
    Own(Arc<Snapshot>),
    Lent(Loan<Snapshot>),
}

impl View {
    #[inline]
    fn snapshot(&self) -> Result<Cow<'_, Arc<Snapshot>>, MvccError> {
        match self {
            View::Own(snapshot) => Ok(Cow::Borrowed(snapshot)),
            View::Lent(loan) => loan.get().map(Cow::Owned).ok_or(MvccError::Recalled),
        }
    }
}

enum Source {
    Pending(Bytes),
    Stored(Revision, u32),
}

impl Source {
    fn row_len(&self) -> u32 {
        match self {
            Source::Pending(row) => row.len() as u32,
            Source::Stored(_, row_len) => *row_len,
        }
    }

    fn framed_len(&self) -> u64 {
        framed_len(self.row_len())
    }
}

impl Rows {
    /// Lets the caller recall the snapshot of these rows, after which reads fail with `Recalled`. Also returns its
    /// [`Snapshot::txid`]. `None` if it is lent already.
    pub fn lend(&mut self) -> Option<(Lender, u64)> {
        let View::Own(snapshot) = &self.view else { return None };
        let loan = Loan::new(Arc::clone(snapshot));
        let lent = (loan.lender(), snapshot.txid());
        self.view = View::Lent(loan);
        self.cursor = None;
        Some(lent)
    }

    /// A cursor would keep a recalled snapshot.
    #[inline]
    fn end_read(&mut self) {
        if let View::Lent(loan) = &self.view {
            self.cursor = None;
            // Counts as a use even if all rows were in memory.
            loan.get();
        }
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.sources.len()
    }

    /// The memory of the list, and of the rows that the snapshot lacks.
    pub fn memory(&self) -> usize {
        let pending = |source: &Source| if let Source::Pending(row) = source { row.len() } else { 0 };
        self.sources.capacity() * size_of::<Source>() + self.sources.iter().map(pending).sum::<usize>()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }

    /// Length of row `i` in bytes, which is known without reading it.
    ///
    /// # Panics
    /// When `i` is not below [`len`](Rows::len).
    pub fn row_len(&self, i: usize) -> u32 {
        self.sources[i].row_len()
    }

    /// Length of all rows as elements of a repeated field ([`framed_len`]), which is known without reading
    /// them.
    pub fn framed_bytes(&self) -> u64 {
        self.framed_bytes
    }

    /// Length of all rows together, which is known without reading them.
    pub fn total_len(&self) -> u64 {
        (0..self.len()).map(|i| u64::from(self.row_len(i))).sum()
    }

    /// Row `i`: exactly [`row_len`](Rows::row_len) bytes.
    ///
    /// # Errors
    /// `Corrupt` when the row is missing or has the wrong length, `Backend`.
    ///
    /// # Panics
    /// When `i` is not below [`len`](Rows::len).
    pub fn fetch(&self, i: usize) -> Result<Bytes, MvccError> {
        match &self.sources[i] {
            Source::Pending(bytes) => Ok(bytes.clone()),
            Source::Stored(rev, len) => fetch_stored(&*self.view.snapshot()?, *rev, *len),
        }
    }
}

impl Rows {
    /// Loads the rows that are in memory now, so that they need not be read from the disk later. Returns
    /// whether that covers all rows.
    ///
    /// # Errors
    /// Like [`fetch`](Rows::fetch), but never because of the disk.
    pub fn take_at_hand(&mut self) -> Result<bool, MvccError> {
        let mut all = true;
        for source in &mut self.sources {
            if let Source::Stored(rev, row_len) = *source {
                match stored_at_hand(&*self.view.snapshot()?, rev, row_len)? {
                    Some(row) => *source = Source::Pending(row),
                    None => all = false,
                }
            }
        }
        Ok(all)
    }

    fn push(&mut self, source: Source) {
        self.framed_bytes += source.framed_len();
        self.sources.push(source);
    }
}

/// Maximum number of rows that a cursor skips by stepping forward. A search from the root costs about as much as this
/// many steps.
const SKIPPED_ROWS_MAX: usize = 8;

impl Rows {
    /// Like [`fetch`](Rows::fetch), but cheaper if row `i` comes soon after the one read before. This is true
    /// for keys that were written one after the other. The row is a copy, which keeps no page in memory.
    ///
    /// # Errors
    /// As [`fetch`](Rows::fetch).
    ///
    /// # Panics
    /// As [`fetch`](Rows::fetch).
    pub fn fetch_next_to(&mut self, i: usize) -> Result<Bytes, MvccError> {
        if let Source::Pending(row) = &self.sources[i] {
            return Ok(row.clone());
        }
        let mut row = Vec::with_capacity(self.row_len(i) as usize);
        self.append_next_to(i, &mut row)?;
        self.end_read();
        Ok(row.into())
    }

    /// Appends the rows at `positions` to `out`, each preceded by the header that `begin` writes for its length. This
    /// is the cheapest way to send many rows.
    ///
    /// # Errors
    /// As [`fetch`](Rows::fetch). Some rows may already have been appended.
    ///
    /// # Panics
    /// As [`fetch`](Rows::fetch).
    pub fn append_all(
        &mut self,
        positions: Range<usize>,
        out: &mut Vec<u8>,
        begin: impl Fn(usize, &mut Vec<u8>),
    ) -> Result<(), MvccError> {
        for first in positions.clone().step_by(GROUP_KEYS_MAX) {
            let some = first..positions.end.min(first + GROUP_KEYS_MAX);
            let group = self.group(some.clone())?;
            for i in some {
                begin(self.row_len(i) as usize, out);
                if let Some(group) = &group
                    && let Source::Stored(rev, row_len) = self.sources[i]
                    && let Some(row) = group.value(i - first, &rev.encode())
                {
                    out.extend_from_slice(check_len(rev, row_len, row)?);
                } else {
                    self.append_next_to(i, out)?;
                }
            }
        }
        self.end_read();
        Ok(())
    }

    /// Prepares reads of some rows. `None` for a single row and for consecutive ones, which a cursor reads faster.
    #[inline]
    fn group(&self, positions: Range<usize>) -> Result<Option<Box<Group>>, MvccError> {
        let sources = &self.sources[positions];
        let revisions = sources.iter().map(|source| match source {
            Source::Pending(_) => None,
            Source::Stored(rev, _) => Some(*rev),
        });
        let follows = |last: &Revision, next: &Revision| last < next && next.main - last.main <= 1;
        if revisions.clone().flatten().is_sorted_by(follows) {
            return Ok(None);
        }
        let keys = revisions.map(|rev| rev.map(|rev| rev.encode()));
        Ok(Some(Box::new(self.view.snapshot()?.group(bucket::KEY, keys)?)))
    }

    /// Appends row `i` to `out`; see [`fetch_next_to`](Rows::fetch_next_to).
    fn append_next_to(&mut self, i: usize, out: &mut Vec<u8>) -> Result<(), MvccError> {
        let (rev, row_len) = match &self.sources[i] {
            Source::Pending(row) => {
                out.extend_from_slice(row);
                return Ok(());
            }
            Source::Stored(rev, row_len) => (*rev, *row_len),
        };
        if self.sources.len() == 1 {
            // A cursor is not worth its cost for a single row.
            let append = |row: &[u8]| check_len(rev, row_len, row).map(|row| out.extend_from_slice(row));
            self.view
                .snapshot()?
                .read(bucket::KEY, &rev.encode(), append)?
                .ok_or(Corruption::Missing(rev))??;
        } else if !self.append_near(rev, row_len, out)?
            && !self.append_ahead(rev, row_len, out)?
            && !self.append_sought(rev, row_len, out)?
        {
            return Err(Corruption::Missing(rev).into());
        }
        Ok(())
    }

    /// Appends the row at `rev` if it is on the same page as the last row read. Returns whether it was appended.
    fn append_near(&mut self, rev: Revision, row_len: u32, out: &mut Vec<u8>) -> Result<bool, MvccError> {
        let Some((cursor, last)) = self.cursor.as_deref_mut() else { return Ok(false) };
        // There is usually one row per revision.
        let Some(row) = cursor.value_near(rev.main.wrapping_sub(last.main), &rev.encode()) else {
            return Ok(false);
        };
        *last = rev;
        out.extend_from_slice(check_len(rev, row_len, row)?);
        Ok(true)
    }

    /// Appends the row at `rev` if it comes soon after the cursor. Returns whether it was appended.
    fn append_ahead(&mut self, rev: Revision, row_len: u32, out: &mut Vec<u8>) -> Result<bool, MvccError> {
        // Without compactions, there is a row for each revision in between, so skipping to a distant one is
        // not worth it. Keys written by many concurrent requests are in no particular order.
        let is_near = |last: Revision| last < rev && rev.main - last.main <= SKIPPED_ROWS_MAX as i64;
        let Some((cursor, last)) = self.cursor.as_deref_mut().filter(|(_, last)| is_near(*last)) else {
            return Ok(false);
        };
        let wanted = rev.encode();
        for _ in 0..SKIPPED_ROWS_MAX {
            match cursor.next_ref()? {
                Some((key, row)) if *key == wanted => {
                    *last = rev;
                    out.extend_from_slice(check_len(rev, row_len, row)?);
                    return Ok(true);
                }
                Some((key, _)) if *key < wanted[..] => {}
                Some(_) | None => break,
            }
        }
        Ok(false)
    }

    /// Searches for the row at `rev` from the root, appends it, and leaves the cursor just after it. Returns whether
    /// the row exists.
    fn append_sought(&mut self, rev: Revision, row_len: u32, out: &mut Vec<u8>) -> Result<bool, MvccError> {
        let mut position = match self.cursor.take() {
            Some(position) => position,
            None => Box::new((self.view.snapshot()?.cursor(bucket::KEY)?, rev)),
        };
        let (cursor, last) = &mut *position;
        let wanted = rev.encode();
        cursor.seek(&wanted)?;
        *last = rev;
        let found = cursor.next_ref()?.filter(|(key, _)| **key == wanted);
        if let Some((_, row)) = found {
            out.extend_from_slice(check_len(rev, row_len, row)?);
        }
        let exists = found.is_some();
        self.cursor = Some(position);
        Ok(exists)
    }
}

impl Store {
    fn lend(&self) -> Arc<Snapshot> {
        Arc::clone(self.lent.get_or_init(|| Arc::new(self.snapshot.clone())))
    }

    /// Switches to a new snapshot handle for rows that are detached from now on, so that threads do not contend on one
    /// reference count. Call this before each group of reads.
    pub fn begin_reads(&mut self) {
        self.lent.take();
    }

    /// Makes rows readable on another thread for any length of time. Later compactions do not affect them.
    ///
    /// The rows must come from this store, at revisions that are still readable or pinned.
    pub fn detach(&self, rows: &[RowRef]) -> Rows {
        if let [row] = rows {
            // Most reads are of a single row, and need no growable list.
            let source = self.source(row.rev, row.row_len);
            let framed_bytes = source.framed_len();
            let sources = SmallVec::from([source]);
            return Rows { view: View::Own(self.lend()), sources, framed_bytes, cursor: None };
        }
        let mut detached = self.no_rows();
        self.add_rows(&mut detached, rows);
        detached
    }

    fn no_rows(&self) -> Rows {
        Rows { view: View::Own(self.lend()), sources: SmallVec::new(), framed_bytes: 0, cursor: None }
    }

    /// The next rows of a walk, like [`Store::walk_on`] followed by [`Store::detach`], but cheaper.
    ///
    /// # Errors
    /// As [`walk_on`](Store::walk_on).
    pub fn walk_rows(&self, walk: &mut Walk, max_rows: usize, max_looks: usize) -> Result<Rows, MvccError> {
        let mut rows = self.no_rows();
        self.advance(walk, |rest, at| {
            rows.sources.reserve(max_rows.min(max_looks));
            self.visit_rows(rest, at, max_rows.max(1), max_looks.max(1), |_, record| {
                rows.push(self.source(record.rev, record.row_len));
            })
        })?;
        Ok(rows)
    }

    fn source(&self, rev: Revision, row_len: u32) -> Source {
        match self.outbox.row(rev) {
            Some(row) => Source::Pending(row.clone()),
            None => Source::Stored(rev, row_len),
        }
    }

    fn add_rows(&self, detached: &mut Rows, rows: &[RowRef]) {
        detached.sources.reserve(rows.len());
        rows.iter().for_each(|row| detached.push(self.source(row.rev, row.row_len)));
    }
}
