//! The replicated log of a node: the durable entries in the store, the remaining entries in memory, and the indexes up
//! to which entries are committed and applied.

mod backlog;
mod mem_log;
mod size;
mod store;
#[cfg(test)]
mod tests;
mod unstable;

use std::fmt;

use size::encoded_len_sum;
use types::raft::{Entry, EntryKind, Snapshot};
use unstable::Unstable;

use crate::{
    Divergence, EntryId, StoreError,
    journal::{Journal, note},
};

pub(crate) use backlog::Backlog;
pub use backlog::BacklogStatus;
pub use mem_log::MemLog;
pub use store::LogStore;

/// The log of one node.
///
/// Invariants: `applied <= applying <= committed <= last.index`.
#[derive(Debug)]
pub(crate) struct RaftLog<S> {
    pub(crate) store: S,
    unstable: Unstable,
    /// The last entry, or the snapshot that replaces it. Cached for fast access.
    last: EntryId,
    /// The highest index that is durable on a quorum.
    committed: u64,
    /// The highest index that was handed out for applying.
    applying: u64,
    /// The highest index that was reported as applied.
    applied: u64,
    /// Limit for `applying_bytes`. A single larger entry is still handed out.
    applying_bytes_max: u64,
    /// Encoded size of the entries that were handed out but not reported as applied.
    applying_bytes: u64,
    /// Whether handing out entries is paused until some are reported as applied, because the next entry would exceed
    /// the limit.
    applying_paused: bool,
    /// Consecutive entries after `applying` that have become durable; possibly empty. They are handed out directly,
    /// because cloning them from the store would touch each entry's reference count.
    durable: Vec<Entry>,
}

impl<S: LogStore> RaftLog<S> {
    /// Creates the log of a store. All entries before the store's first index count as committed and applied.
    pub(crate) fn new(store: S, applying_bytes_max: u64) -> Result<RaftLog<S>, StoreError> {
        let compacted = store.first_index() - 1;
        let index = store.last_index();
        let last = EntryId { term: store.term(index)?, index };
        Ok(RaftLog {
            store,
            unstable: Unstable::new(index + 1),
            last,
            committed: compacted,
            applying: compacted,
            applied: compacted,
            applying_bytes_max,
            applying_bytes: 0,
            applying_paused: false,
            durable: Vec::new(),
        })
    }

    /// The last entry, durable or not.
    pub(crate) fn last(&self) -> EntryId {
        self.last
    }

    pub(crate) fn committed(&self) -> u64 {
        self.committed
    }

    pub(crate) fn applied(&self) -> u64 {
        self.applied
    }

    /// The first readable index.
    pub(crate) fn first_index(&self) -> u64 {
        match self.unstable.snapshot() {
            Some(snapshot) => snapshot.meta.index + 1,
            None => self.store.first_index(),
        }
    }

    /// The term of an entry. Also known for the entry immediately before `first_index`.
    pub(crate) fn term(&self, index: u64) -> Result<u64, StoreError> {
        if index == self.last.index {
            return Ok(self.last.term);
        }
        if let Some(term) = self.unstable.term(index) {
            return Ok(term);
        }
        if index > self.last.index {
            return Err(StoreError::Unavailable);
        }
        if index + 1 < self.first_index() {
            return Err(StoreError::Compacted);
        }
        self.store.term(index)
    }

    /// The term of an entry, or 0 if it is unknown.
    pub(crate) fn term_or_zero(&self, index: u64) -> u64 {
        self.term(index).unwrap_or(0)
    }

    /// Whether the log contains exactly this entry.
    pub(crate) fn matches(&self, id: EntryId) -> bool {
        self.term(id.index) == Ok(id.term)
    }

    /// Whether a log that ends with `their` is at least as up-to-date as this one.
    pub(crate) fn is_up_to_date(&self, their: EntryId) -> bool {
        (their.term, their.index) >= (self.last.term, self.last.index)
    }

    /// The last entry up to `index` whose term is at most `term`. A log whose terms do not exceed `term` cannot match
    /// this log after that entry. The returned term is 0 if it is unknown.
    pub(crate) fn find_conflict_by_term(&self, index: u64, term: u64) -> EntryId {
        let mut index = index;
        while index > 0 {
            match self.term(index) {
                Ok(here) if here > term => index -= 1,
                Ok(here) => return EntryId { term: here, index },
                Err(_) => return EntryId { term: 0, index },
            }
        }
        EntryId::default()
    }

    /// Appends a leader's entries after `prev`, and commits them up to `committed`. Returns the last index
    /// that now matches the leader's log, or `None` if the log does not contain `prev`.
    ///
    /// The entries must follow `prev` without a gap, and `prev.index` must not be below the commit index.
    pub(crate) fn try_append(
        &mut self,
        prev: EntryId,
        mut entries: Vec<Entry>,
        committed: u64,
        journal: &mut Journal,
    ) -> Result<Option<u64>, Divergence> {
        if !self.matches(prev) {
            return Ok(None);
        }
        let last_new = prev.index + entries.len() as u64;
        if let Some(known) = self.count_known(&entries, journal) {
            let index = prev.index + known as u64 + 1;
            if index <= self.committed {
                return Err(Divergence::CommittedEntry { index, committed: self.committed });
            }
            entries.drain(..known);
            self.append(entries, journal);
        }
        self.commit_to(committed.min(last_new))?;
        Ok(Some(last_new))
    }

    /// Counts the leading `entries` that the log already contains; `None` if it contains all of them.
    fn count_known(&self, entries: &[Entry], journal: &mut Journal) -> Option<usize> {
        let known = entries.iter().position(|entry| !self.matches(EntryId::of(entry)))?;
        let EntryId { term, index } = EntryId::of(&entries[known]);
        if index <= self.last.index {
            note!(
                journal,
                Info,
                "found conflict at index {index} [existing term: {}, conflicting term: {term}]",
                self.term_or_zero(index)
            );
        }
        Some(known)
    }

    /// Appends entries, replacing all existing entries from the first new index on. The replaced entries must not be
    /// committed.
    pub(crate) fn append(&mut self, entries: Vec<Entry>, journal: &mut Journal) {
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return };
        assert!(first.index > self.committed, "append would replace the committed entry {}", first.index);
        if first.index < self.unstable.offset() {
            self.durable.clear();
        }
        self.last = EntryId::of(last);
        self.unstable.append(entries, journal);
    }

    /// Commits entries up to `index`, which must exist. The commit index never decreases.
    pub(crate) fn commit_to(&mut self, index: u64) -> Result<(), Divergence> {
        if index > self.committed {
            if index > self.last.index {
                return Err(Divergence::CommitBeyondLog { commit: index, last: self.last.index });
            }
            self.committed = index;
        }
        Ok(())
    }

    /// Commits up to this entry if the log contains it. Returns whether the commit index has increased.
    pub(crate) fn maybe_commit(&mut self, id: EntryId) -> bool {
        if id.term == 0 || id.index <= self.committed || !self.matches(id) {
            return false;
        }
        self.committed = id.index;
        true
    }

    /// Replaces the whole log with a snapshot whose index is above the commit index.
    pub(crate) fn restore(&mut self, snapshot: Snapshot, journal: &mut Journal) {
        let term = snapshot.meta.term;
        let index = snapshot.meta.index;
        note!(journal, Info, "log [{self}] starts to restore snapshot [index: {index}, term: {term}]");
        self.committed = index;
        self.last = EntryId { term, index };
        self.durable.clear();
        self.unstable.restore(snapshot);
    }

    /// Reads entries from `low` to the end of the log, up to `bytes_max` in total, but at least one entry.
    pub(crate) fn entries_from(&self, low: u64, bytes_max: u64) -> Result<Vec<Entry>, StoreError> {
        if low > self.last.index {
            return Ok(Vec::new());
        }
        self.slice(low, self.last.index + 1, bytes_max)
    }

    /// Reads the first entries of `[low, high)`, up to `bytes_max` in total, but at least one entry.
    fn slice(&self, low: u64, high: u64, bytes_max: u64) -> Result<Vec<Entry>, StoreError> {
        if low < self.first_index() {
            return Err(StoreError::Compacted);
        }
        let offset = self.unstable.offset();
        if low >= offset {
            let entries = self.unstable.slice(low, high);
            return Ok(entries[..size::count_within(entries.iter(), bytes_max)].to_vec());
        }
        let stable_end = high.min(offset);
        let mut entries = self.store.entries(low, stable_end, bytes_max)?;
        if high <= offset || (entries.len() as u64) < stable_end - low {
            return Ok(entries);
        }
        let bytes = encoded_len_sum(&entries);
        if bytes >= bytes_max {
            return Ok(entries);
        }
        let rest = self.unstable.slice(offset, high);
        let count = size::count_within(rest.iter(), bytes_max - bytes);
        if count == 1 && size::encoded_len(&rest[0]) > bytes_max - bytes {
            return Ok(entries);
        }
        entries.extend_from_slice(&rest[..count]);
        Ok(entries)
    }

    /// Whether a committed conf change is not applied yet. Reads the entries in steps of limited size.
    pub(crate) fn has_unapplied_conf_change(&self) -> Result<bool, StoreError> {
        let mut low = self.applied + 1;
        while low <= self.committed {
            let entries = self.slice(low, self.committed + 1, self.applying_bytes_max)?;
            if entries.is_empty() {
                return Err(StoreError::Unavailable);
            }
            if entries.iter().any(|entry| entry.kind != EntryKind::Normal) {
                return Ok(true);
            }
            low += entries.len() as u64;
        }
        Ok(false)
    }

    /// A snapshot for a follower: the one that is being written, or the store's.
    pub(crate) fn snapshot(&self) -> Result<Snapshot, StoreError> {
        match self.unstable.snapshot() {
            Some(snapshot) => Ok(snapshot.clone()),
            None => self.store.snapshot(),
        }
    }

    /// Entries to write that were not handed out yet.
    pub(crate) fn next_unstable(&self) -> &[Entry] {
        self.unstable.next_entries()
    }

    /// Whether there are entries that were not reported as durable.
    pub(crate) fn has_unstable(&self) -> bool {
        self.unstable.len() > 0
    }

    /// The snapshot to write, unless it was handed out.
    pub(crate) fn next_snapshot(&self) -> Option<&Snapshot> {
        self.unstable.next_snapshot()
    }

    /// Whether there is a snapshot that was not reported as durable.
    pub(crate) fn has_pending_snapshot(&self) -> bool {
        self.unstable.snapshot().is_some()
    }

    /// Marks all entries and the snapshot as handed out.
    pub(crate) fn accept_unstable(&mut self) {
        self.unstable.accept();
    }

    pub(crate) fn stable_to(&mut self, id: EntryId, journal: &mut Journal) {
        let entries = self.unstable.stable_to(id, journal);
        let next = self.durable.last().map_or(self.applying, |last| last.index) + 1;
        // While applying is paused, any number of entries may pile up. They are read from the store later, in batches.
        if self.applying_paused || entries.first().is_none_or(|first| first.index != next) {
            return;
        }
        if self.durable.is_empty() {
            self.durable = entries;
        } else {
            self.durable.extend(entries);
        }
    }

    pub(crate) fn stable_snapshot_to(&mut self, index: u64) {
        self.unstable.stable_snapshot_to(index);
    }

    /// The highest index that may be applied: committed, and also durable here unless `allow_unstable`.
    fn appliable(&self, allow_unstable: bool) -> u64 {
        if allow_unstable { self.committed } else { self.committed.min(self.unstable.offset() - 1) }
    }

    /// Encoded size of the entries that were handed out but not reported as applied.
    pub(crate) fn applying_bytes(&self) -> u64 {
        self.applying_bytes
    }

    /// Whether there are entries to hand out for applying.
    pub(crate) fn has_next_committed(&self, allow_unstable: bool) -> bool {
        !self.applying_paused
            && !self.has_pending_snapshot()
            && self.applying < self.appliable(allow_unstable)
    }

    /// Hands out entries for applying, up to the size limit.
    pub(crate) fn take_next_committed(&mut self, allow_unstable: bool) -> Result<Vec<Entry>, StoreError> {
        if !self.has_next_committed(allow_unstable) {
            return Ok(Vec::new());
        }
        let end = self.appliable(allow_unstable);
        let room = self.applying_bytes_max.saturating_sub(self.applying_bytes);
        let entries = match self.take_durable(end, room) {
            Some(entries) => entries,
            None => {
                self.durable.clear();
                self.slice(self.applying + 1, end + 1, room)?
            }
        };
        let Some(last) = entries.last() else { return Err(StoreError::Unavailable) };
        self.applying = last.index;
        self.applying_bytes = self.applying_bytes.saturating_add(encoded_len_sum(&entries));
        self.applying_paused = self.applying_bytes >= self.applying_bytes_max || self.applying < end;
        Ok(entries)
    }

    /// Takes the next entries up to `end` out of `durable`, up to `bytes_max` in total, but at least one entry. `None`
    /// if `durable` lacks some of them.
    fn take_durable(&mut self, end: u64, bytes_max: u64) -> Option<Vec<Entry>> {
        let first = self.durable.first()?.index;
        let last = self.durable.last()?.index;
        if first != self.applying + 1 || last < end {
            return None;
        }
        let committed = (end + 1 - first) as usize;
        let count = size::count_within(self.durable[..committed].iter(), bytes_max);
        let later = self.durable.split_off(count);
        Some(std::mem::replace(&mut self.durable, later))
    }

    /// Records that entries up to `index`, with a total size of `bytes`, are applied.
    pub(crate) fn applied_to(&mut self, index: u64, bytes: u64) {
        assert!(
            self.applied <= index && index <= self.committed,
            "applied({index}) is out of range [{self}]"
        );
        self.applied = index;
        self.applying = self.applying.max(index);
        self.applying_bytes = self.applying_bytes.saturating_sub(bytes);
        self.applying_paused = self.applying_bytes >= self.applying_bytes_max;
    }
}

impl<S> fmt::Display for RaftLog<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "committed={}, applied={}, applying={}, unstable.offset={}, unstable.offsetInProgress={}, \
             len(unstable.Entries)={}",
            self.committed,
            self.applied,
            self.applying,
            self.unstable.offset(),
            self.unstable.in_progress_end(),
            self.unstable.len()
        )
    }
}
