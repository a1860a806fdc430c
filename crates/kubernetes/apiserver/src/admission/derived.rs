//! A value that is computed from all objects of a resource, and computed again when they have changed.

use std::sync::{Arc, Mutex, PoisonError};

use kube_storage::Revision;
use serde_json::Value;

use crate::{background, shared::Shared};

#[derive(Debug)]
pub(crate) struct Derived<T> {
    group: &'static str,
    plural: &'static str,
    /// The value, with the revisions of the objects that it was computed from.
    made: Mutex<(Vec<Revision>, Arc<T>)>,
}

impl<T: Default> Derived<T> {
    /// `group` and `plural` name a built-in resource.
    pub(crate) fn new(group: &'static str, plural: &'static str) -> Derived<T> {
        Derived { group, plural, made: Mutex::default() }
    }

    /// Returns the current value. `make` computes it from the objects in the cache, which are sorted by name.
    pub(crate) fn get(&self, shared: &Shared, make: impl FnOnce(Vec<Value>) -> T) -> Arc<T> {
        let catalog = shared.catalog();
        let Some(resource) = catalog.resource(self.group, "v1", self.plural) else { return Arc::default() };
        let state = shared.store.cache.any();
        let prefix = shared.store.prefix_of(&resource.storage, "");
        let now: Vec<Revision> = state.prefix(&prefix).map(|entry| entry.mod_revision).collect();
        let mut made = self.made.lock().unwrap_or_else(PoisonError::into_inner);
        if made.0 != now {
            *made = (now, Arc::new(make(background::all(shared, resource, ""))));
        }
        Arc::clone(&made.1)
    }
}
