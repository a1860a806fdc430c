//! Reads: checks of revisions, listings, counts, and walks in slices.

use std::ops::ControlFlow;

use bytes::Bytes;
use types::KeyRange;

use crate::{
    At, MvccError, Pin, RowRef, Store, Totals,
    error::Corruption,
    index::{Changes, Key, Record},
    store::everything,
    stored::{fetch_stored, stored_at_hand, stored_cached},
};

/// Whether a listing includes the keys. Keys are not needed if the rows will be read, because each row contains its
/// key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    /// [`RowRef::key`] is the key.
    Include,
    /// [`RowRef::key`] is empty, which saves a copy.
    Skip,
}

/// The result of listing a range.
#[derive(Clone, Debug)]
pub struct Listing {
    /// In key order, at most as many as the limit.
    pub rows: Vec<RowRef>,
    /// Number of keys in the range, regardless of the limit.
    pub count: u64,
    /// The revision of the result.
    pub revision: i64,
}

/// A range that is read in slices, all at the same revision, regardless of later writes and compactions.
///
/// It holds a [`Pin`] until it is dropped.
#[derive(Clone, Debug)]
pub struct Walk {
    /// The remaining part of the range; `None` at the end.
    rest: Option<KeyRange>,
    at: At,
    pin: Pin,
}

impl Walk {
    /// A walk over `range` at a state that `pin` protects.
    ///
    /// # Panics
    /// Panics if the pin is for a later revision.
    pub fn new(range: KeyRange, at: At, pin: Pin) -> Walk {
        assert!(pin.revision() <= at.whole, "the walk reads a revision that is older than its pin");
        Walk { rest: (!range.is_empty()).then_some(range), at, pin }
    }

    /// The revision of all slices.
    pub fn revision(&self) -> i64 {
        self.at.whole
    }

    /// The revision of its pin.
    pub fn pinned(&self) -> i64 {
        self.pin.revision()
    }

    /// Whether the whole range was read.
    pub fn is_done(&self) -> bool {
        self.rest.is_none()
    }
}

impl Store {
    /// The revision at which a read for `at` takes place (contract/semantics.md 2.3): 0 and negative numbers
    /// stand for the newest.
    ///
    /// # Errors
    /// `FutureRevision` above the newest, `Compacted` below the compacted one.
    pub fn check_read(&self, at: i64) -> Result<i64, MvccError> {
        let at = if at <= 0 { self.revision } else { at };
        if at > self.revision {
            return Err(MvccError::FutureRevision { current: self.revision });
        }
        if at < self.compacted {
            return Err(MvccError::Compacted { compacted: self.compacted });
        }
        Ok(at)
    }

    /// Checks the revision of a range inside a transaction, before the transaction changes anything
    /// (contract/semantics.md 2.4). Only 0 stands for the newest revision; negative revisions count as
    /// compacted ones.
    ///
    /// # Errors
    /// Like [`check_read`](Store::check_read).
    pub fn check_txn_read(&self, at: i64) -> Result<(), MvccError> {
        if at == 0 {
            Ok(())
        } else if at > self.revision {
            Err(MvccError::FutureRevision { current: self.revision })
        } else if at < self.compacted {
            Err(MvccError::Compacted { compacted: self.compacted })
        } else {
            Ok(())
        }
    }

    /// The first `limit` keys (0: all) of a range at a revision (`at <= 0`: the newest).
    ///
    /// The time is proportional to the number of rows. For ranges of unknown size without a limit, use
    /// [`Store::walk`].
    ///
    /// # Errors
    /// As [`check_read`](Store::check_read).
    pub fn range(&self, range: &KeyRange, at: i64, limit: usize, keys: Keys) -> Result<Listing, MvccError> {
        let Listing { rows, revision, .. } = self.first_rows(range, at, limit, keys)?;
        let cut = limit > 0 && rows.len() == limit && !range.is_single();
        let count = if cut { self.index.totals(range, revision).count } else { rows.len() as u64 };
        Ok(Listing { rows, count, revision })
    }

    /// Like [`Store::range`], but does not count keys beyond the limit: `count` is the number of `rows`.
    ///
    /// # Errors
    /// As [`check_read`](Store::check_read).
    pub fn first_rows(
        &self,
        range: &KeyRange,
        at: i64,
        limit: usize,
        keys: Keys,
    ) -> Result<Listing, MvccError> {
        let revision = self.check_read(at)?;
        let rows: Vec<RowRef> = if range.is_single() {
            self.row_at(&range.key, revision, keys).into_iter().collect()
        } else {
            self.slice(range, revision, if limit == 0 { usize::MAX } else { limit }, usize::MAX, keys).0
        };
        Ok(Listing { count: rows.len() as u64, rows, revision })
    }

    /// Like [`Store::range`], but returns `None` if more than `max_looks` entries would have to be visited.
    ///
    /// # Errors
    /// As [`check_read`](Store::check_read).
    pub fn range_in_part(
        &self,
        range: &KeyRange,
        at: i64,
        max_rows: usize,
        keys: Keys,
        max_looks: usize,
    ) -> Result<Option<Listing>, MvccError> {
        let revision = self.check_read(at)?;
        let (rows, next) = self.slice(range, revision, max_rows, max_looks, keys);
        let count = match next {
            None => rows.len() as u64,
            Some(_) if rows.len() < max_rows => return Ok(None),
            Some(_) => match self.index.totals_in_part(range, revision, max_looks) {
                (totals, None) => totals.count,
                (_, Some(_)) => return Ok(None),
            },
        };
        Ok(Some(Listing { rows, count, revision }))
    }

    /// The key-value pair for `key` at a revision (`at <= 0`: the newest). The result omits the key.
    ///
    /// # Errors
    /// As [`check_read`](Store::check_read).
    pub fn get(&self, key: &[u8], at: i64) -> Result<Option<RowRef>, MvccError> {
        Ok(self.row_at(key, self.check_read(at)?, Keys::Skip))
    }

    /// The current key-value pair for `key`.
    pub fn current(&self, key: &[u8]) -> Option<RowRef> {
        self.row_at(key, self.revision, Keys::Include)
    }

    /// The key-value pair for `key` just before revision `before_main`, which is the `prev_kv` of an event at that
    /// revision (contract/semantics.md 5.10). `None` when there was none, or the previous revision is compacted.
    pub fn prev(&self, key: &[u8], before_main: i64) -> Option<RowRef> {
        let at = before_main - 1;
        if at < self.compacted { None } else { self.row_at(key, at, Keys::Include) }
    }

    /// Counts the keys of a range at a revision (`at <= 0`: the newest), and adds up the size of their rows.
    ///
    /// Takes O(log n) at the newest revision. At an older one, the parts of the index that have changed since
    /// must be walked.
    ///
    /// # Errors
    /// As [`check_read`](Store::check_read).
    pub fn totals(&self, range: &KeyRange, at: i64) -> Result<Totals, MvccError> {
        let at = self.check_read(at)?;
        Ok(self.index.totals(range, at))
    }

    /// The number of keys in a range at a revision; see [`totals`](Store::totals).
    ///
    /// # Errors
    /// As [`check_read`](Store::check_read).
    pub fn count(&self, range: &KeyRange, at: i64) -> Result<u64, MvccError> {
        Ok(self.totals(range, at)?.count)
    }

    /// Begins to read a range in slices at a revision (`at <= 0`: the newest), which is pinned.
    ///
    /// # Errors
    /// As [`check_read`](Store::check_read), and `TooManyPins`.
    pub fn walk(&mut self, range: KeyRange, at: i64) -> Result<Walk, MvccError> {
        let pin = self.pin(at)?;
        Ok(Walk::new(range, pin.revision().into(), pin))
    }

    /// The next rows of a walk: at most `max_rows`. It visits at most `max_looks` index entries, so a slice
    /// may be short or even empty before the end. Only [`Walk::is_done`] marks the end.
    ///
    /// # Errors
    /// If the backend was replaced since the walk began: `Compacted` when the new store has compacted the
    /// walk's revision, and `FutureRevision` when it has not reached it.
    pub fn walk_on(
        &self,
        walk: &mut Walk,
        max_rows: usize,
        max_looks: usize,
        keys: Keys,
    ) -> Result<Vec<RowRef>, MvccError> {
        let mut rows = Vec::new();
        self.advance(walk, |rest, at| {
            let (slice, next) = self.slice(rest, at, max_rows.max(1), max_looks.max(1), keys);
            rows = slice;
            next
        })?;
        Ok(rows)
    }

    /// Unless the walk is done, lets `list` read from its remaining part, at the walk's revision. `list` returns the
    /// key to continue with.
    ///
    /// # Errors
    /// As [`walk_on`](Store::walk_on).
    pub(crate) fn advance(
        &self,
        walk: &mut Walk,
        list: impl FnOnce(&KeyRange, At) -> Option<Vec<u8>>,
    ) -> Result<(), MvccError> {
        if !self.pins.borrow().holds(&walk.pin) {
            self.check_read(walk.revision())?;
        }
        let Some(rest) = walk.rest.take() else { return Ok(()) };
        let next = list(&rest, walk.at);
        // A single key is finished after one visit.
        walk.rest = next.filter(|_| !rest.is_single()).map(|key| KeyRange::new(key, rest.end));
        Ok(())
    }

    /// Like [`Store::totals`], but visits at most `max_looks` entries. Returns the remaining part of the
    /// range.
    ///
    /// # Errors
    /// As [`check_read`](Store::check_read).
    pub fn totals_in_part(
        &self,
        range: &KeyRange,
        at: i64,
        max_looks: usize,
    ) -> Result<(Totals, Option<KeyRange>), MvccError> {
        let at = self.check_read(at)?;
        let (totals, next) = self.index.totals_in_part(range, at, max_looks.max(1));
        Ok((totals, next.map(|key| KeyRange::new(key, range.end.clone()))))
    }

    /// Counts the next keys of a walk instead of listing them. Visits at most `max_looks` entries.
    ///
    /// # Errors
    /// As [`walk_on`](Store::walk_on).
    pub fn count_on(&self, walk: &mut Walk, max_looks: usize) -> Result<Totals, MvccError> {
        let mut totals = Totals::default();
        self.advance(walk, |rest, at| {
            let (part, next) = self.index.totals_in_part(rest, at, max_looks.max(1));
            totals = part;
            next
        })?;
        Ok(totals)
    }

    /// The encoded `mvccpb.KeyValue` of a row. It is often part of a backend page, so it should be copied if
    /// it is kept for long.
    ///
    /// # Errors
    /// `Compacted` when the row may have been deleted since it was listed. `Corrupt` when a row that must exist is
    /// missing, or has the wrong length. `Backend`. A missing row that was listed without its key is always reported as
    /// `Corrupt`.
    pub fn fetch(&self, row: &RowRef) -> Result<Bytes, MvccError> {
        if let Some(bytes) = self.outbox.row(row.rev) {
            return Ok(bytes.clone());
        }
        match fetch_stored(&self.snapshot, row.rev, row.row_len) {
            Err(MvccError::Corrupt(Corruption::Missing(_))) if self.is_compacted(row) => {
                Err(MvccError::Compacted { compacted: self.compacted })
            }
            result => result,
        }
    }

    /// Like [`Store::fetch`], but `None` instead of waiting for the disk. An uncached row that a compaction is about to
    /// delete is reported as compacted.
    ///
    /// # Errors
    /// As [`Store::fetch`].
    pub fn fetch_cached(&self, row: &RowRef) -> Result<Option<Bytes>, MvccError> {
        if let Some(bytes) = self.outbox.row(row.rev) {
            return Ok(Some(bytes.clone()));
        }
        match stored_cached(&self.snapshot, row.rev, row.row_len)? {
            None if self.is_compacted(row) => Err(MvccError::Compacted { compacted: self.compacted }),
            found => Ok(found),
        }
    }

    fn is_compacted(&self, row: &RowRef) -> bool {
        !row.key.is_empty() && row.rev.main <= self.compacted && !self.index.knows(&row.key, row.rev)
    }

    /// Like [`Store::fetch`] for the row of an existing key, but `None` if it would have to be read from the disk.
    ///
    /// # Errors
    /// `Corrupt` when the row has the wrong length, `Backend`.
    pub fn fetch_at_hand(&self, row: &RowRef) -> Result<Option<Bytes>, MvccError> {
        match self.outbox.row(row.rev) {
            Some(bytes) => Ok(Some(bytes.clone())),
            None => stored_at_hand(&self.snapshot, row.rev, row.row_len),
        }
    }

    /// Scans up to `max_looks` entries, starting at `from`, for a key that exists at `at` and satisfies `accept`.
    pub(crate) fn first_key_at(
        &self,
        at: i64,
        from: Vec<u8>,
        max_looks: usize,
        accept: impl Fn(&Changes<'_>) -> bool,
    ) -> Search {
        let mut found = false;
        let rest = KeyRange::new(from, everything().end);
        let next = self.index.visit(&rest, at, max_looks, &mut |key, _| {
            found = accept(&key.changes());
            if found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        match next {
            _ if found => Search::Found,
            Some(next) => Search::GoOn(next),
            None => Search::Nothing,
        }
    }

    fn row_at(&self, key: &[u8], at: i64, keys: Keys) -> Option<RowRef> {
        let record = self.index.at(key, at).filter(|record| !record.tombstone)?;
        let key = match keys {
            // Copied, because the caller's key may be part of a large network buffer.
            Keys::Include => Bytes::copy_from_slice(key),
            Keys::Skip => Bytes::new(),
        };
        Some(RowRef::new(key, &record))
    }

    /// The first rows of a range, and the key to continue with if a limit was reached. The keys share one
    /// buffer.
    pub(crate) fn slice(
        &self,
        range: &KeyRange,
        at: impl Into<At>,
        max_rows: usize,
        max_looks: usize,
        keys: Keys,
    ) -> (Vec<RowRef>, Option<Vec<u8>>) {
        let mut records = Vec::new();
        let mut key_ends = Vec::new();
        let mut key_bytes = Vec::new();
        let mut scratch = Vec::new();
        let next = self.visit_rows(range, at, max_rows, max_looks, |key, record| {
            records.push(*record);
            if keys == Keys::Include {
                key.read(&mut scratch);
                key_bytes.extend_from_slice(&scratch);
                key_ends.push(key_bytes.len());
            }
        });
        let key_bytes = Bytes::from(key_bytes);
        let mut start = 0;
        let mut key_ends = key_ends.into_iter();
        let rows = records.iter().map(|record| {
            let end = key_ends.next().unwrap_or(start);
            let key = key_bytes.slice(start..end);
            start = end;
            RowRef::new(key, record)
        });
        (rows.collect(), next)
    }

    /// Calls `each` for the first rows of a range. Returns the key to continue with if a limit was reached.
    pub(crate) fn visit_rows(
        &self,
        range: &KeyRange,
        at: impl Into<At>,
        max_rows: usize,
        max_looks: usize,
        mut each: impl FnMut(&Key<'_>, &Record),
    ) -> Option<Vec<u8>> {
        let mut count = 0;
        let mut after_last = None;
        let next = self.index.visit(range, at, max_looks, &mut |key, record| {
            if count == max_rows {
                after_last = Some(key.to_vec());
                return ControlFlow::Break(());
            }
            count += 1;
            each(key, record);
            ControlFlow::Continue(())
        });
        next.or(after_last)
    }
}

/// The result of [`Store::first_key_at`].
pub(crate) enum Search {
    /// A key was found.
    Found,
    /// No key was found yet. The search must continue with this key.
    GoOn(Vec<u8>),
    /// There is no such key.
    Nothing,
}
