//! Follows the objects of a resource for an index, and remembers which of them cannot be read.

use std::collections::BTreeMap;

use kube_access::{Lookup, Unreadable};
use kube_storage::{Entry, Objects};
use telemetry::log;

use crate::encryption::Recoveries;

/// The objects that an index has seen.
#[derive(Debug, Default)]
pub(crate) struct Followed {
    known: Objects,
    /// The objects in `known` that are missing from the index, by key.
    unreadable: BTreeMap<Vec<u8>, Unreadable>,
    recoveries: Recoveries,
}

impl Followed {
    /// Calls `index` with the old and the new object of each key that has changed since the last call. `index` fails
    /// if it cannot read the new object. Such an object is never passed as an old one, and is passed as a new one again
    /// after a recovery.
    pub(crate) fn update(
        &mut self,
        now: Objects,
        recoveries: Recoveries,
        mut index: impl FnMut(Option<&Entry>, Option<&Entry>) -> Lookup<()>,
    ) {
        let has_recovered = std::mem::replace(&mut self.recoveries, recoveries) != recoveries;
        now.changes_since(&self.known, |old, new| {
            let old = old.filter(|old| self.unreadable.remove(&old.key[..]).is_none());
            if let Err(unreadable) = index(old.map(|old| &**old), new.map(|new| &**new))
                && let Some(new) = new
            {
                report(&unreadable);
                self.unreadable.insert(new.key.to_vec(), unreadable);
            }
        });
        if has_recovered {
            self.unreadable.retain(|key, _| now.get(key).is_some_and(|new| index(None, Some(new)).is_err()));
        }
        self.known = now;
    }

    /// # Errors
    /// The first object that is missing from the index.
    pub(crate) fn check(&self) -> Lookup<()> {
        self.unreadable.values().next().cloned().map_or(Ok(()), Err)
    }
}

/// Logs an object that has become unreadable.
pub(crate) fn report(unreadable: &Unreadable) {
    log!(Warn, "an object cannot be read", "key" => unreadable.key.as_str(), "error" => unreadable.why.as_str());
}
