//! Tracks the leases whose TTL the backup still lacks. Rows only name their lease, so the writer asks the cluster.

use std::collections::{BTreeSet, VecDeque};

/// Maximum number of leases whose TTL is read each time the cluster is queried. The others wait for the next query.
const ASKED_MAX: usize = 4096;
/// If this many wait after a query, the next one follows at once. Each query adds an entry to the log of the cluster.
const BURST: usize = 256;
/// Maximum number of leases that wait.
const WAITING_MAX: usize = 1_000_000;
/// Maximum number of leases that are remembered as recorded.
const LEASES_MAX: usize = 100_000;

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    /// Leases that wait, are being asked for, or are recorded.
    seen: BTreeSet<i64>,
    /// The oldest first. The first `asked` are in the running query.
    waiting: VecDeque<i64>,
    asked: usize,
    has_overflowed: bool,
}

impl Leases {
    pub(crate) fn add(&mut self, ids: impl IntoIterator<Item = i64>) {
        for id in ids {
            if self.waiting.len() >= WAITING_MAX {
                self.has_overflowed = true;
            } else if self.seen.insert(id) {
                self.waiting.push_back(id);
            }
        }
    }

    /// The leases for the next query. They are returned again until [`Leases::answered`] is called.
    pub(crate) fn ask(&mut self) -> Vec<i64> {
        if self.seen.len() > LEASES_MAX + self.waiting.len() {
            self.seen = self.waiting.iter().copied().collect();
        }
        self.asked = self.waiting.len().min(ASKED_MAX);
        self.waiting.iter().take(self.asked).copied().collect()
    }

    /// Whether the next query must not wait for the next tick.
    pub(crate) fn is_behind(&self) -> bool {
        self.waiting.len() >= BURST
    }

    /// Whether leases were dropped, so that only a full backup gets their TTLs. It is true once, when the burst is over.
    pub(crate) fn take_overflow(&mut self) -> bool {
        self.waiting.len() < WAITING_MAX / 2 && std::mem::take(&mut self.has_overflowed)
    }

    pub(crate) fn answered(&mut self) {
        self.waiting.drain(..std::mem::take(&mut self.asked));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_lease_is_asked_for_until_its_ttl_has_arrived() {
        let mut leases = Leases::default();
        leases.add((1..=5500).chain(1..=3));
        let first = leases.ask();
        assert_eq!(leases.ask(), first, "the query has failed");
        leases.answered();
        leases.add([1, 5501]);
        assert_eq!([first, leases.ask()].concat(), Vec::from_iter(1..=5501));
        leases.answered();
        assert!(leases.ask().is_empty());
    }
}
