//! A cache's history without a connection or a clock, for the cluster simulator. Not part of the public API: it can
//! change without notice.

use std::{sync::Arc, time::Duration};

use mainstay_client::{Changes, Entry, Error, Revision};

use crate::{
    Snapshot,
    history::{Bounds, History},
    snapshot::Map,
};

/// The history of a cache, without its watch.
#[derive(Debug)]
pub struct Remembered(History);

fn snapshot(revision: Revision, entries: Vec<Entry>) -> Snapshot {
    let mut map = Map::new_sync();
    for entry in entries {
        map.insert_mut(entry.key.clone(), Arc::new(entry));
    }
    Snapshot { revision, restores: 0, map }
}

impl Remembered {
    /// Starts with a list. Changes are kept up to this age and size.
    #[must_use]
    pub fn new(revision: Revision, entries: Vec<Entry>, age_max: Duration, bytes_max: usize) -> Remembered {
        Remembered(History::new(snapshot(revision, entries), Bounds { age_max, bytes_max }))
    }

    /// Applies a message from the watch.
    pub fn apply(&mut self, changes: Changes, now: Duration) {
        self.0.apply(changes, now);
    }

    /// Replaces the state with a new list, after the store has compacted the next revisions.
    pub fn replace(&mut self, revision: Revision, entries: Vec<Entry>, now: Duration) {
        self.0.replace(snapshot(revision, entries), now);
    }

    /// All changes up to this revision have been received.
    #[must_use]
    pub fn seen(&self) -> Revision {
        self.0.seen()
    }

    /// The current state.
    #[must_use]
    pub fn newest(&self) -> Snapshot {
        self.0.newest()
    }

    /// The state at `revision`, which must not be later than [`Remembered::seen`].
    ///
    /// # Errors
    /// `Compacted` if the state is no longer known.
    pub fn at(&self, revision: Revision) -> Result<Snapshot, Error> {
        self.0.at(revision)
    }
}
