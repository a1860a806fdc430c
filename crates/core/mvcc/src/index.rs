//! The key index: contains every key with its newest change in a packed leaf, and its older changes
//! separately.
//!
//! It exists only in memory; [`crate::Store::open`] rebuilds it from the rows, and a checkpoint shortens that. A key
//! remains until its tombstone is compacted.

mod batch;
mod older;
mod packed;
mod record;
mod tree;
mod usage;

use std::ops::{Add, ControlFlow};

use smallvec::SmallVec;
use types::{
    KeyRange, Revision,
    mutant::{self, Mutant},
};

pub use self::usage::Usage;
pub(crate) use self::{batch::Batch, older::Changes, packed::common_len, record::Record};
use self::{
    older::OlderSlots,
    record::Head,
    tree::{Entry, Tree},
};
use crate::{
    limits::EXPECTED_KEYS_MAX,
    row::{framed_len, stored_len},
};

/// The index of all keys.
#[derive(Default)]
pub(crate) struct KeyIndex {
    tree: Tree,
    older: OlderSlots,
}

/// A point in the store's history: after a revision, or in the middle of the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct At {
    /// The last main revision of which all changes are visible.
    pub(crate) whole: i64,
    /// Number of visible changes of the next revision.
    pub(crate) part: i64,
}

impl At {
    /// The last main revision of which all changes are visible.
    pub fn revision(self) -> i64 {
        self.whole
    }
}

impl From<i64> for At {
    fn from(revision: i64) -> At {
        At { whole: revision, part: 0 }
    }
}

/// The number of keys in a range at some revision, and the size of their rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// The number of keys.
    pub count: u64,
    /// The length of all rows as elements of a repeated field ([`framed_len`](crate::framed_len)). This is
    /// the length of a `RangeResponse` with all rows, without its header and count.
    pub framed_bytes: u64,
}

impl Totals {
    /// Adds a whole subtree if it has not changed since `at`. Returns whether it was added.
    #[inline]
    fn take(&mut self, stats: &tree::Stats, at: i64) -> bool {
        let unchanged = stats.newest <= at;
        if unchanged {
            self.count += stats.live;
            self.framed_bytes += stats.framed;
        }
        unchanged
    }

    /// Adds a key with `record` as its newest change, if it exists.
    #[inline]
    fn add_key(&mut self, record: Option<Record>) {
        if let Some(record) = record.filter(|record| !record.tombstone) {
            self.count += 1;
            self.framed_bytes += framed_len(record.row_len);
        }
    }
}

impl Add for Totals {
    type Output = Totals;

    fn add(self, other: Totals) -> Totals {
        Totals { count: self.count + other.count, framed_bytes: self.framed_bytes + other.framed_bytes }
    }
}

/// The changes that [`KeyIndex::sweep`] removes from one key.
struct Trim {
    key: Vec<u8>,
    /// One flag for each covered older change, oldest first; see `Older::retain`.
    keep: Vec<bool>,
    /// Bytes ([`stored_len`]) of the older changes that are removed.
    freed_bytes: u64,
    /// The newest change is a tombstone below the target, so the key is removed.
    drop_head: bool,
}

/// The result of one slice of [`KeyIndex::sweep`].
pub(crate) struct Swept {
    /// Rows that can no longer be read, in no particular order: their revisions, and whether each is a
    /// tombstone.
    pub(crate) victims: Vec<(Revision, bool)>,
    /// Whether some key has a tombstone at the compacted revision itself.
    pub(crate) tombstone_at_target: bool,
    /// The key to continue with, inclusive; `None` at the end of the index.
    pub(crate) next: Option<Vec<u8>>,
}

impl KeyIndex {
    /// Keys that exist at the newest revision.
    pub(crate) fn live(&self) -> u64 {
        self.tree.total().live
    }

    /// Memory on the heap in bytes, without the allocator's overhead.
    pub(crate) fn heap_bytes(&self) -> usize {
        self.tree.heap_bytes() + self.older.heap_bytes()
    }

    /// The newest change of `key` with main `<= at`, tombstones included.
    pub(crate) fn at(&self, key: &[u8], at: i64) -> Option<Record> {
        self.tree.find(key).and_then(|head| self.newest_up_to(&head, at.into()))
    }

    /// Whether the index still contains the change of `key` at `rev`.
    pub(crate) fn knows(&self, key: &[u8], rev: Revision) -> bool {
        self.tree
            .find(key)
            .is_some_and(|head| self.changes(&head).of_revision(rev.main).any(|record| record.rev == rev))
    }

    /// Adds a change that `make` derives from the key's newest change. Returns both changes.
    ///
    /// The new revision must be greater than all others of this key.
    pub(crate) fn push(
        &mut self,
        key: &[u8],
        make: impl FnOnce(Option<&Record>) -> Record,
    ) -> (Option<Record>, Record) {
        let mut pushed = None;
        let older = &mut self.older;
        self.tree.upsert(key, |head| {
            let record = make(head.as_ref().map(|head| &head.record));
            pushed = Some((head.map(|head| head.record), record));
            follow(head, record, older)
        });
        pushed.expect("`upsert` calls back once")
    }

    /// Prefetches the data needed to change `keys` into the CPU cache.
    pub(crate) fn prefetch(&self, keys: &[&[u8]]) {
        let mut slots: SmallVec<u32, EXPECTED_KEYS_MAX> = SmallVec::new();
        self.tree.prefetch(keys, |head| slots.extend(head.older.inspect(|slot| self.older.prefetch(*slot))));
        slots.into_iter().for_each(|slot| self.older.prefetch_end(slot));
    }

    /// Calls `each` for the keys of `range` that exist at `at`, in key order, until `each` returns `Break` or `max`
    /// entries were visited. In the latter case, returns the key to continue with.
    ///
    /// At an older revision, a visited key may not exist. That is why `max` counts visited entries rather than returned
    /// keys.
    pub(crate) fn visit(
        &self,
        range: &KeyRange,
        at: impl Into<At>,
        max: usize,
        each: &mut impl FnMut(&Key<'_>, &Record) -> ControlFlow<()>,
    ) -> Option<Vec<u8>> {
        let at = at.into();
        let mut looked_at = 0;
        let mut next = None;
        // A subtree with no live keys may still have had some at `at`, if it has changed since then.
        let dead = &mut |stats: &tree::Stats| stats.live == 0 && stats.newest <= at.whole;
        let _ = self.walk(range, dead, &mut |entry| {
            let key = Key { index: self, entry: &entry };
            if looked_at == max {
                next = Some(key.to_vec());
                return ControlFlow::Break(());
            }
            looked_at += 1;
            match self.newest_up_to(&entry.head, at) {
                Some(record) if !record.tombstone => each(&key, &record),
                _ => ControlFlow::Continue(()),
            }
        });
        next
    }

    /// Counts the keys of `range` that exist at `at`, and adds up the size of their rows.
    ///
    /// Takes O(log n) when `at` is the newest revision. Otherwise, subtrees that have changed since must be
    /// walked.
    pub(crate) fn totals(&self, range: &KeyRange, at: impl Into<At>) -> Totals {
        let at = at.into();
        let mut whole = Totals::default();
        let mut single = Totals::default();
        let _ = self.walk(range, &mut |stats| whole.take(stats, at.whole), &mut |entry| {
            single.add_key(self.newest_up_to(&entry.head, at));
            ControlFlow::Continue(())
        });
        whole + single
    }

    /// Like [`KeyIndex::totals`], but visits at most `max` entries. Returns the key to continue with, if that
    /// did not cover the whole range.
    pub(crate) fn totals_in_part(
        &self,
        range: &KeyRange,
        at: impl Into<At>,
        max: usize,
    ) -> (Totals, Option<Vec<u8>>) {
        let at = at.into();
        let mut whole = Totals::default();
        let mut single = Totals::default();
        let mut looked_at = 0;
        let mut next = None;
        let _ = self.walk(range, &mut |stats| whole.take(stats, at.whole), &mut |entry| {
            if looked_at == max {
                next = Some(Key { index: self, entry: &entry }.to_vec());
                return ControlFlow::Break(());
            }
            looked_at += 1;
            single.add_key(self.newest_up_to(&entry.head, at));
            ControlFlow::Continue(())
        });
        (whole + single, next)
    }

    /// One slice of a compaction to `target`: removes superseded changes. Starts at the key `from`, skips keys without
    /// superseded changes, and visits up to `max` changes.
    ///
    /// Of the changes with main revision `<= target`, the newest remains, and so do tombstones exactly at `target`. If
    /// the newest is a tombstone below `target`, it is removed too, and so is the key if it has no other changes
    /// (contract/semantics.md 4.3).
    pub(crate) fn sweep(&mut self, target: i64, from: &[u8], max: usize) -> Swept {
        let mut swept = Swept { victims: Vec::new(), tombstone_at_target: false, next: None };
        let mut trims = Vec::new();
        let mut budget = max;
        let _ = self.walk_aged(from, &mut |entry| {
            if budget > 0 {
                let (trim, all) = self.trim(&entry, target, &mut budget, &mut swept);
                trims.extend(trim);
                if all {
                    return ControlFlow::Continue(());
                }
            }
            swept.next = Some(Key { index: self, entry: &entry }.to_vec());
            ControlFlow::Break(())
        });
        for trim in trims {
            self.apply(&trim);
        }
        swept
    }

    /// One slice of the search for rows that `HashKV` leaves out: calls `each` for up to `max` keys from
    /// `from` on that have older changes or a tombstone. Returns the key to continue with.
    pub(crate) fn visit_aged(
        &self,
        from: &[u8],
        max: usize,
        each: &mut impl FnMut(&Changes<'_>),
    ) -> Option<Vec<u8>> {
        let mut looked_at = 0;
        let mut next = None;
        let _ = self.walk_aged(from, &mut |entry| {
            if looked_at == max {
                next = Some(Key { index: self, entry: &entry }.to_vec());
                return ControlFlow::Break(());
            }
            looked_at += 1;
            each(&self.changes(&entry.head));
            ControlFlow::Continue(())
        });
        next
    }

    /// Calls `each` for the keys from `from` on, in order, until it returns `Break`. Skips subtrees that have not changed
    /// after the main revision `since`, and tells `each` whether its key has.
    pub(crate) fn visit_changed<T>(
        &self,
        from: &[u8],
        since: i64,
        mut each: impl FnMut(&Key<'_>, bool) -> ControlFlow<T>,
    ) -> Option<T> {
        let mut stopped = None;
        let _ = self.tree.walk(Some(from), None, &mut |stats| stats.newest <= since, &mut |entry| {
            let is_changed = entry.head.record.rev.main > since;
            each(&Key { index: self, entry: &entry }, is_changed).map_break(|value| stopped = Some(value))
        });
        stopped
    }

    /// The newest change that is visible at `at`.
    #[inline]
    fn newest_up_to(&self, head: &Head, at: At) -> Option<Record> {
        // Most reads are at the newest revision.
        if head.record.rev.main <= at.whole { Some(head.record) } else { self.older_at(head, at) }
    }

    fn older_at(&self, head: &Head, at: At) -> Option<Record> {
        let changes = self.changes(head);
        let is_visible = |record: &Record| record.rev.sub < at.part;
        let partial = (at.part > 0).then(|| changes.of_revision(at.whole + 1).take_while(is_visible).last());
        partial.flatten().or_else(|| changes.newest_up_to(at.whole))
    }

    fn changes(&self, head: &Head) -> Changes<'_> {
        Changes::new(head.older.map(|slot| self.older.older(slot)), head.record)
    }

    fn walk(
        &self,
        range: &KeyRange,
        whole: &mut impl FnMut(&tree::Stats) -> bool,
        each: &mut impl FnMut(Entry<'_>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if range.is_empty() {
            return ControlFlow::Continue(());
        }
        // A single-key range ends at the key's successor in byte order. `high` is `None` when the range has no upper
        // limit.
        let after_key = range.is_single().then(|| [&range.key[..], &[0]].concat());
        let high = match &after_key {
            Some(after_key) => Some(&after_key[..]),
            None if range.is_open() => None,
            None => Some(&range.end[..]),
        };
        let low = (!range.key.is_empty()).then_some(&range.key[..]);
        self.tree.walk(low, high, whole, each)
    }

    fn walk_aged(&self, from: &[u8], each: &mut impl FnMut(Entry<'_>) -> ControlFlow<()>) -> ControlFlow<()> {
        self.tree.walk(Some(from), None, &mut |stats| stats.aged == 0, &mut |entry| {
            if entry.head.older.is_none() && !entry.head.record.tombstone {
                return ControlFlow::Continue(());
            }
            each(entry)
        })
    }

    /// Decides what compaction removes from one key (`None`: nothing). Visits at most `budget` changes, and
    /// reduces `budget` accordingly. Returns `false` when the budget was too small, so that the key must be
    /// visited again.
    fn trim(
        &self,
        entry: &Entry<'_>,
        target: i64,
        budget: &mut usize,
        swept: &mut Swept,
    ) -> (Option<Trim>, bool) {
        let changes = self.changes(&entry.head);
        let covered = changes.count_up_to(target);
        // In a long history, one slice only removes changes below `target`, all of which are superseded. This
        // guarantees that each slice makes progress.
        let cut = covered > *budget && changes.count_up_to(target - 1) >= *budget;
        let looks = if cut { *budget } else { covered };
        *budget = budget.saturating_sub(looks.max(1));
        let mut freed_bytes = 0;
        let mut keep: Vec<bool> = (0..looks)
            .map(|position| {
                let record = changes.record(position);
                let at_target = record.tombstone && record.rev.main == target;
                swept.tombstone_at_target |= at_target;
                // Tests can inject a bug here, to check that it is detected.
                let gone = mutant::is_on(Mutant::TombstoneGone) || mutant::is_on(Mutant::RevisionFromRows);
                let stays = at_target && !gone;
                let kept = stays || (position + 1 == covered && !record.tombstone);
                if !kept {
                    swept.victims.push((record.rev, record.tombstone));
                }
                if !kept && position < changes.older_len() {
                    freed_bytes += stored_len(record.row_len);
                }
                kept
            })
            .collect();
        let all = looks == covered;
        if keep.iter().all(|kept| *kept) {
            return (None, all);
        }
        let drop_head = keep.len() > changes.older_len() && keep.pop() == Some(false);
        (Some(Trim { key: Key { index: self, entry }.to_vec(), keep, freed_bytes, drop_head }), all)
    }

    fn apply(&mut self, trim: &Trim) {
        let mut older_left = None;
        let older = &mut self.older;
        self.tree.upsert(&trim.key, |head| {
            let head = head.expect("`trim` just saw the key");
            older_left = head.older.and_then(|slot| older.retain(slot, &trim.keep));
            Head { older: older_left, older_bytes: head.older_bytes - trim.freed_bytes, ..head }
        });
        if trim.drop_head {
            assert!(older_left.is_none(), "the newest change is removed only after all older ones");
            self.tree.remove(&trim.key);
        }
    }
}

/// The entry of a key after the change `record`. The previous newest change moves to `older`.
#[inline]
fn follow(head: Option<Head>, record: Record, older: &mut OlderSlots) -> Head {
    let Some(head) = head else { return Head::only(record) };
    assert!(record.rev > head.record.rev, "revision {} after {}", record.rev, head.record.rev);
    let slot = older.push(head.older, &head.record);
    Head { record, older: Some(slot), older_bytes: head.older_bytes + stored_len(head.record.row_len) }
}

/// A key visited by [`KeyIndex::visit`], whose bytes have not been copied out of the leaf yet.
pub(crate) struct Key<'a> {
    index: &'a KeyIndex,
    entry: &'a Entry<'a>,
}

impl Key<'_> {
    /// Writes the key into `key`.
    pub(crate) fn read(&self, key: &mut Vec<u8>) {
        self.entry.read_key(key);
    }

    pub(crate) fn to_vec(&self) -> Vec<u8> {
        let mut key = Vec::new();
        self.read(&mut key);
        key
    }

    /// All changes of the key.
    pub(crate) fn changes(&self) -> Changes<'_> {
        self.index.changes(&self.entry.head)
    }
}

#[cfg(test)]
impl KeyIndex {
    /// Checks all invariants of the structure.
    pub(crate) fn check(&self) {
        self.tree.check();
        let _ = self.tree.walk(None, None, &mut |_| false, &mut |entry| {
            let changes = self.changes(&entry.head);
            let older = (0..changes.older_len()).map(|position| stored_len(changes.record(position).row_len));
            assert_eq!(entry.head.older_bytes, older.sum::<u64>());
            ControlFlow::Continue(())
        });
    }

    /// Every key with all its changes, oldest first.
    pub(crate) fn contents(&self) -> Vec<(Vec<u8>, Vec<Record>)> {
        let mut contents = Vec::new();
        let _ = self.tree.walk(None, None, &mut |_| false, &mut |entry| {
            let changes = self.changes(&entry.head);
            let records = (0..=changes.older_len()).map(|position| changes.record(position)).collect();
            contents.push((Key { index: self, entry: &entry }.to_vec(), records));
            ControlFlow::Continue(())
        });
        contents
    }
}

#[cfg(test)]
mod tests;
