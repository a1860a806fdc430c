//! A resource outside of Kubernetes: host names, which sites allocate and must release.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
};

/// Each name has at most one owner, identified by its uid.
#[derive(Debug, Default)]
pub struct Registry(Mutex<Names>);

#[derive(Clone, Debug, Default)]
pub struct Names {
    pub owners: BTreeMap<String, String>,
    /// The uids of all owners that have released their names.
    pub released: BTreeSet<String>,
}

#[derive(Debug, thiserror::Error)]
#[error("{name} belongs to {owner}")]
pub struct Taken {
    name: String,
    owner: String,
}

impl Registry {
    fn names(&self) -> MutexGuard<'_, Names> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Allocates a name. Idempotent for the same owner.
    pub fn take(&self, name: &str, uid: &str) -> Result<(), Taken> {
        let mut names = self.names();
        let owner = names.owners.entry(name.to_owned()).or_insert_with(|| uid.to_owned());
        if owner == uid { Ok(()) } else { Err(Taken { name: name.to_owned(), owner: owner.clone() }) }
    }

    /// Releases the name of an owner. Idempotent.
    pub fn release(&self, uid: &str) {
        let mut names = self.names();
        names.owners.retain(|_, owner| owner != uid);
        names.released.insert(uid.to_owned());
    }

    pub fn now(&self) -> Names {
        self.names().clone()
    }
}
