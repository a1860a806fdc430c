//! The members whose removal has no time, so that all certificates of their names count.

use std::{
    collections::BTreeSet,
    sync::{Arc, RwLock},
};

use os::IgnorePoison;

/// The common names of member certificates that no longer count as such. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct RemovedMembers(Arc<RwLock<BTreeSet<String>>>);

impl RemovedMembers {
    /// Replaces the names.
    pub fn set(&self, names: BTreeSet<String>) {
        *self.0.write().ignore_poison() = names;
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.read().ignore_poison().contains(name)
    }
}
