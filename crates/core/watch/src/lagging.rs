//! The watchers that are behind, in the order in which they are served.

use std::collections::BTreeSet;

use crate::{
    slab::{Slab, Slot},
    watcher::{Lag, State, Watcher},
};

/// All watchers that are behind, in several orders. Each operation is O(log n).
#[derive(Debug, Default)]
pub(crate) struct Lagging {
    /// All of them, by the next revision that they need.
    by_revision: BTreeSet<(i64, Slot)>,
    /// The watchers that can be served, by turn and then by revision.
    rounds: BTreeSet<(u64, i64, Slot)>,
    /// The watchers that wait for previous rows.
    needy: BTreeSet<Slot>,
    /// Number of watchers that gather events.
    gathers: usize,
    /// The current turn. A watcher that was served waits for the next one, so that each receives a slice
    /// before any receives a second slice.
    round: u64,
}

impl Lagging {
    /// The number of watchers, except those that only gather events.
    pub(crate) fn len(&self) -> usize {
        self.by_revision.len() - self.gathers
    }

    /// Adds a watcher and marks it as lagging.
    pub(crate) fn insert(&mut self, slot: Slot, watcher: &mut Watcher, wait: Wait) {
        let lag = match wait {
            Wait::ThisRound => Lag::Round(self.round),
            Wait::NextRound => Lag::Round(self.round + 1),
            Wait::Stream => Lag::Stream,
            Wait::Release => Lag::Gathers,
            Wait::Rows => Lag::Rows,
        };
        self.by_revision.insert((watcher.next_rev, slot));
        match lag {
            Lag::Round(round) => _ = self.rounds.insert((round, watcher.next_rev, slot)),
            Lag::Rows => _ = self.needy.insert(slot),
            Lag::Gathers => self.gathers += 1,
            Lag::Stream => {}
        }
        watcher.state = State::Lagging(lag);
    }

    /// Removes a watcher. Must be called before its state or revision changes.
    pub(crate) fn remove(&mut self, slot: Slot, watcher: &Watcher) {
        let State::Lagging(lag) = watcher.state else {
            unreachable!("this set holds only lagging watchers");
        };
        let known = self.by_revision.remove(&(watcher.next_rev, slot));
        assert!(known, "a lagging watcher is listed under its revision");
        match lag {
            Lag::Round(round) => _ = self.rounds.remove(&(round, watcher.next_rev, slot)),
            Lag::Rows => _ = self.needy.remove(&slot),
            Lag::Gathers => self.gathers -= 1,
            Lag::Stream => {}
        }
    }

    /// The next watcher to serve.
    pub(crate) fn first(&mut self) -> Option<Slot> {
        let (round, _, slot) = *self.rounds.first()?;
        self.round = round;
        Some(slot)
    }

    /// The watcher that is furthest behind among those that can be served, regardless of their turns.
    pub(crate) fn furthest_ready(&self) -> Option<Slot> {
        let (round, next_rev, slot) = *self.rounds.first()?;
        // `rounds` holds at most two distinct turn numbers.
        let later = self.rounds.range((round + 1, i64::MIN, 0)..).next();
        Some(later.filter(|(_, later_rev, _)| *later_rev < next_rev).map_or(slot, |(_, _, slot)| *slot))
    }

    /// The watcher that is furthest behind.
    pub(crate) fn oldest(&self) -> Option<(i64, Slot)> {
        self.by_revision.first().copied()
    }

    /// All watchers with their next revisions, starting with the one that is furthest behind.
    pub(crate) fn by_revision(&self) -> impl Iterator<Item = (i64, Slot)> {
        self.by_revision.iter().copied()
    }

    /// The watchers whose next revision is between `from` and `to`, both inclusive, in ascending order.
    pub(crate) fn between(&self, from: i64, to: i64) -> impl Iterator<Item = (i64, Slot)> {
        self.by_revision.range((from, 0)..=(to.max(from), Slot::MAX)).copied()
    }

    /// Whether any watcher can be served.
    pub(crate) fn has_ready(&self) -> bool {
        !self.rounds.is_empty()
    }

    /// Wakes all watchers that are waiting for previous rows.
    pub(crate) fn wake_needy(&mut self, watchers: &mut Slab<Watcher>) {
        for slot in std::mem::take(&mut self.needy) {
            let watcher = &mut watchers[slot];
            self.rounds.insert((self.round, watcher.next_rev, slot));
            watcher.state = State::Lagging(Lag::Round(self.round));
        }
    }
}

/// The condition that a newly added watcher waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// Its turn, which is the current one.
    ThisRound,
    /// The next turn, because it was just served.
    NextRound,
    /// Room in its stream.
    Stream,
    /// The release of its stream.
    Release,
    /// Previous rows.
    Rows,
}
