//! The current and earlier states of the cache, limited by age and size. This module uses no sockets and no
//! clock: callers pass `now` as the time since any fixed moment.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

use std::{collections::VecDeque, sync::Arc, time::Duration};

use mainstay_client::{Changes, Entry, Error, Event, Revision};

use crate::{
    Snapshot,
    snapshot::{Map, alone},
};

/// Estimated size of an event in addition to its keys and values, including its entry in the map.
const EVENT_BYTES: usize = 384;
/// Estimated size of a map node. Each new state copies the nodes on the path to each changed key.
const NODE_BYTES: usize = 48;

/// Limits of the history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) age_max: Duration,
    pub(crate) bytes_max: usize,
}

#[derive(Debug)]
pub(crate) struct History {
    bounds: Bounds,
    /// The oldest state that can be read.
    oldest: Snapshot,
    /// The later changes, oldest first.
    steps: VecDeque<Step>,
    /// All changes up to this revision have been received.
    seen: Revision,
    /// Total size of all steps.
    bytes: usize,
}

#[derive(Debug)]
struct Step {
    changes: Arc<Changes>,
    after: Map,
    /// Set if the store had compacted some revisions before this step. The previous state is only known to be
    /// valid up to this revision.
    gap_since: Option<Revision>,
    bytes: usize,
    at: Duration,
}

impl History {
    pub(crate) fn new(first: Snapshot, bounds: Bounds) -> History {
        History { bounds, seen: first.revision, oldest: first, steps: VecDeque::new(), bytes: 0 }
    }

    /// The last revision up to which all changes have been received.
    pub(crate) fn seen(&self) -> Revision {
        self.seen
    }

    /// How often the history has been [restarted](History::restart).
    pub(crate) fn restores(&self) -> u64 {
        self.oldest.restores
    }

    /// Starts again from a list of a restored store. All earlier states are dropped, because the store uses their
    /// revisions again.
    pub(crate) fn restart(&mut self, list: Snapshot) {
        *self = History::new(Snapshot { restores: self.restores() + 1, ..list }, self.bounds);
    }

    /// The current state.
    pub(crate) fn newest(&self) -> Snapshot {
        Snapshot { revision: self.seen, restores: self.restores(), map: self.map().clone() }
    }

    fn map(&self) -> &Map {
        self.steps.back().map_or(&self.oldest.map, |step| &step.after)
    }

    /// The state at `revision`, which must not be later than [`History::seen`].
    ///
    /// # Errors
    /// `Compacted` if the state is no longer known.
    pub(crate) fn at(&self, revision: Revision) -> Result<Snapshot, Error> {
        assert!(revision <= self.seen, "the caller must wait until the cache has reached this revision");
        let next = self.steps.partition_point(|step| step.changes.revision <= revision);
        let behind = self.steps.get(next).filter(|step| step.gap_since.is_some_and(|since| revision > since));
        if let Some(step) = behind {
            return Err(Error::Compacted { oldest: step.changes.revision });
        }
        let map = match next.checked_sub(1) {
            Some(at) => &self.steps[at].after,
            None if revision < self.oldest.revision => {
                return Err(Error::Compacted { oldest: self.oldest.revision });
            }
            None => &self.oldest.map,
        };
        Ok(Snapshot { revision, restores: self.restores(), map: map.clone() })
    }

    /// The first changes after a revision; `None` if there are none yet.
    ///
    /// # Errors
    /// `Compacted` if they are no longer known.
    pub(crate) fn after(&self, revision: Revision) -> Result<Option<Arc<Changes>>, Error> {
        if revision < self.oldest.revision {
            return Err(Error::Compacted { oldest: self.oldest.revision });
        }
        let next = self.steps.partition_point(|step| step.changes.revision <= revision);
        Ok(self.steps.get(next).map(|step| Arc::clone(&step.changes)))
    }

    /// Like [`History::after`], for a reader that needs each revision separately.
    ///
    /// # Errors
    /// Also returns `Compacted` if the next changes are the combined differences from a relist.
    pub(crate) fn right_after(&self, revision: Revision) -> Result<Option<Arc<Changes>>, Error> {
        let next = self.steps.partition_point(|step| step.changes.revision <= revision);
        match self.steps.get(next).filter(|step| step.gap_since.is_some()) {
            Some(step) => Err(Error::Compacted { oldest: step.changes.revision }),
            None => self.after(revision),
        }
    }

    /// The number of known steps after a revision.
    pub(crate) fn waiting(&self, revision: Revision) -> usize {
        self.steps.len() - self.steps.partition_point(|step| step.changes.revision <= revision)
    }

    /// Applies a message from the watch: the changes of the next revision, or progress without changes.
    pub(crate) fn apply(&mut self, mut changes: Changes, now: Duration) {
        if changes.events.is_empty() {
            self.seen = self.seen.max(changes.revision);
            self.forget(now);
            return;
        }
        // This does not compare with `seen`: if a server reports progress too early, its later changes must
        // still be applied.
        let last = self.steps.back().map_or(self.oldest.revision, |step| step.changes.revision);
        if changes.revision <= last {
            return;
        }
        let mut map = self.map().clone();
        for event in &mut changes.events {
            match event {
                Event::Put { entry, previous } => {
                    *entry = alone(entry);
                    *previous = map.get(&entry.key).map(|entry| Entry::clone(entry));
                    map.insert_mut(entry.key.clone(), Arc::new(entry.clone()));
                }
                Event::Delete { key, previous } => {
                    *previous = map.get(key).map(|entry| Entry::clone(entry));
                    map.remove_mut(key);
                }
            }
        }
        self.push(changes, map, None, now);
    }

    /// Replaces the state with a new list, after the store has compacted the revisions after
    /// [`History::seen`]. Readers get the differences as one change.
    pub(crate) fn replace(&mut self, list: Snapshot, now: Duration) {
        let since = self.seen;
        if list.revision <= since {
            return;
        }
        let old = self.map();
        let gone = old.iter().filter(|(key, _)| !list.map.contains_key(*key));
        let gone =
            gone.map(|(key, entry)| Event::Delete { key: key.clone(), previous: Some(Entry::clone(entry)) });
        let put = list.map.iter().filter_map(|(key, entry)| {
            let previous = old.get(key);
            let same = previous == Some(entry);
            let previous = previous.map(|entry| Entry::clone(entry));
            (!same).then(|| Event::Put { entry: Entry::clone(entry), previous })
        });
        let events = gone.chain(put).collect();
        self.push(Changes { revision: list.revision, events }, list.map, Some(since), now);
    }

    fn push(&mut self, changes: Changes, after: Map, gap_since: Option<Revision>, now: Duration) {
        let depth = (usize::BITS - after.size().leading_zeros()) as usize;
        let bytes = changes.events.iter().map(|event| size(event) + depth * NODE_BYTES).sum();
        self.seen = self.seen.max(changes.revision);
        self.bytes += bytes;
        self.steps.push_back(Step { changes: Arc::new(changes), after, gap_since, bytes, at: now });
        self.forget(now);
    }

    /// Removes the oldest steps beyond the limits. The last step always stays, because readers are waiting
    /// for it.
    fn forget(&mut self, now: Duration) {
        while self.steps.len() > 1
            && let Some(first) = self.steps.front()
            && (self.bytes > self.bounds.bytes_max || now.saturating_sub(first.at) > self.bounds.age_max)
            && let Some(first) = self.steps.pop_front()
        {
            self.bytes -= first.bytes;
            self.oldest =
                Snapshot { revision: first.changes.revision, restores: self.restores(), map: first.after };
        }
    }
}

fn size(event: &Event) -> usize {
    let of = |entry: &Entry| entry.key.len() + entry.value.len();
    let (now, before) = match event {
        Event::Put { entry, previous } => (of(entry), previous),
        Event::Delete { key, previous } => (key.len(), previous),
    };
    EVENT_BYTES + now + before.as_ref().map_or(0, of)
}

#[cfg(test)]
mod tests;
