//! The memory that the objects in a cache take, and whose they are.

use std::collections::BTreeMap;

use mainstay_client::Entry;

use crate::keys::{resource_prefix, split};

/// The memory of a cached object, besides its key and its value.
const OBJECT_BYTES: usize = 300;

/// Estimates the memory of an entry in a cache.
pub fn cached_bytes(entry: &Entry) -> usize {
    OBJECT_BYTES + entry.key.len() + entry.value.len()
}

#[derive(Debug, Default)]
pub(super) struct Sizes {
    pub(super) total: usize,
    by_tenant: BTreeMap<Vec<u8>, usize>,
}

/// The namespace of a key, or the prefix of its resource if it is in none.
fn tenant(root: usize, key: &[u8]) -> &[u8] {
    let prefix = resource_prefix(root, key);
    Some(split(&key[prefix.len()..]).0).filter(|namespace| !namespace.is_empty()).unwrap_or(prefix)
}

impl Sizes {
    pub(super) fn replace(&mut self, root: usize, key: &[u8], old: Option<&Entry>, new: Option<&Entry>) {
        let [old, new] = [old, new].map(|entry| entry.map_or(0, cached_bytes));
        self.total = self.total + new - old;
        let tenant = tenant(root, key);
        match self.by_tenant.get_mut(tenant) {
            Some(bytes) if *bytes + new > old => *bytes = *bytes + new - old,
            Some(_) => drop(self.by_tenant.remove(tenant)),
            None => drop(self.by_tenant.insert(tenant.to_vec(), new)),
        }
    }

    pub(super) fn of_tenant(&self, root: usize, key: &[u8]) -> usize {
        self.by_tenant.get(tenant(root, key)).copied().unwrap_or_default()
    }
}
