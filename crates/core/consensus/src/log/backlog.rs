//! The entries that one follower lacks, and that the leader's store no longer has. The driver reads them from elsewhere, a
//! part at a time, and the leader sends them in place of another snapshot.

use std::collections::VecDeque;

use types::raft::Entry;

use super::{LogStore, RaftLog, size::encoded_len};
use crate::EntryId;

/// See the module. It is valid for one term of a leader, whose log only grows.
#[derive(Debug)]
pub(crate) struct Backlog {
    /// The entry that the backlog follows, and the first one of each later term.
    terms: Vec<EntryId>,
    /// The entries at hand. They have no gaps, and end at `last`.
    entries: VecDeque<Entry>,
    last: u64,
    bytes: u64,
}

/// The state of a follower with a backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BacklogStatus {
    /// The follower needs no entry up to this index.
    pub held: u64,
    /// The index after which the next entries should be read; `None` while the store has them.
    pub lacks_after: Option<u64>,
    /// The memory of the entries that were read, and are not acknowledged.
    pub bytes: u64,
    /// Whether the follower has responded since the last check of the quorum.
    pub is_active: bool,
}

impl Backlog {
    /// Begins after the entry `after`, or where the log begins.
    pub(crate) fn new<S: LogStore>(log: &RaftLog<S>, after: u64) -> Backlog {
        let last = after.clamp(log.first_index() - 1, log.last().index);
        let mut terms: Vec<EntryId> = Vec::new();
        for index in last..=log.last().index {
            let term = log.term_or_zero(index);
            if terms.last().is_none_or(|first| first.term != term) {
                terms.push(EntryId { term, index });
            }
        }
        Backlog { terms, entries: VecDeque::new(), last, bytes: 0 }
    }

    /// The term of an entry of the leader's log; `None` before the backlog.
    pub(crate) fn term(&self, index: u64) -> Option<u64> {
        self.terms.iter().rfind(|first| first.index <= index).map(|first| first.term)
    }

    /// Drops the entries that the follower has acknowledged.
    pub(crate) fn release(&mut self, matched: u64, first_index: u64, is_active: bool) -> BacklogStatus {
        while let Some(entry) = self.entries.pop_front_if(|entry| entry.index <= matched) {
            self.bytes -= memory(&entry);
        }
        self.last = self.last.max(matched);
        let held = self.last - self.entries.len() as u64;
        let lacks_after = (held == matched && self.last + 1 < first_index).then_some(self.last);
        BacklogStatus { held, lacks_after, bytes: self.bytes, is_active }
    }

    /// Adds those entries that continue the backlog. An entry with the right index and term is the leader's own; any other
    /// was replaced.
    pub(crate) fn extend(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            if entry.index == self.last + 1 && self.term(entry.index) == Some(entry.term) {
                self.last = entry.index;
                self.bytes += memory(&entry);
                self.entries.push_back(entry);
            }
        }
    }

    /// The entries from `next` on for one message; none if they are not at hand.
    pub(crate) fn entries_from(&self, next: u64, bytes_max: u64) -> Vec<Entry> {
        let skipped = self.entries.front().and_then(|first| next.checked_sub(first.index));
        let from = skipped.map_or(usize::MAX, |skipped| skipped as usize).min(self.entries.len());
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            let before = bytes;
            bytes += encoded_len(entry);
            before == 0 || bytes <= bytes_max
        };
        self.entries.range(from..).take_while(fits).cloned().collect()
    }
}

fn memory(entry: &Entry) -> u64 {
    (size_of::<Entry>() + entry.data.len()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_entries_of_the_leader_are_taken_in_order() {
        let terms = vec![EntryId { term: 1, index: 10 }, EntryId { term: 3, index: 12 }];
        let mut backlog = Backlog { terms, entries: VecDeque::new(), last: 10, bytes: 0 };
        let entries = |ids: &[(u64, u64)]| -> Vec<Entry> {
            ids.iter().map(|&(index, term)| Entry { index, term, ..Entry::default() }).collect()
        };
        backlog.extend(entries(&[(10, 1), (11, 1), (12, 1), (13, 1), (12, 2), (12, 3), (13, 3), (15, 3)]));
        assert_eq!(backlog.entries_from(11, u64::MAX), entries(&[(11, 1), (12, 3), (13, 3)]));
        assert_eq!(backlog.entries_from(12, 0), entries(&[(12, 3)]));
        assert_eq!([10, 14, 99].map(|next| backlog.entries_from(next, u64::MAX).len()), [0; 3]);
        assert_eq!([9, 11, 99].map(|index| backlog.term(index)), [None, Some(1), Some(3)]);
        // A follower that has not acknowledged the snapshot needs nothing yet.
        let lacks = [(5, 30), (12, 30), (20, 30), (29, 30)]
            .map(|(matched, first_index)| backlog.release(matched, first_index, true).lacks_after);
        assert_eq!((lacks, backlog.bytes), ([None, Some(13), Some(20), None], 0));
    }
}
