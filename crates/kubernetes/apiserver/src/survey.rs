//! Reads each object that others have stored once, to find the resources that cannot be listed. A client whose informer
//! never fills does nothing, and says little.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use kube_access::Unreadable;
use kube_model::{
    catalog::{Encoding, Resource},
    codec,
};
use kube_storage::{Revision, raw};
use os::IgnorePoison;

use crate::cluster::{ClusterView, unreadable};

/// Maximum number of this server's writes that are remembered for a resource. Further ones are read like any other.
const OWN_WRITES_MAX: usize = 50_000;

#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// For each path in the store: all objects up to this revision are readable.
    readable: Mutex<BTreeMap<String, Revision>>,
    /// For each path: the revisions that this server has written since the last round.
    own_writes: Mutex<BTreeMap<String, BTreeSet<Revision>>>,
    is_outdated: AtomicBool,
}

/// A resource that cannot be listed.
#[derive(Debug)]
pub(crate) struct Unlistable {
    pub(crate) is_built_in: bool,
    pub(crate) first: Unreadable,
}

impl Survey {
    /// Has everything read again, because the keys for encryption have changed.
    pub(crate) fn forget(&self) {
        self.is_outdated.store(true, Relaxed);
    }

    /// Notes an object that this server has encoded. It is readable, unless that depends on a key or a CRD.
    pub(crate) fn note_own_write(&self, resource: &Resource, revision: Revision) {
        if resource.definition.is_none() && resource.storage.cipher.is_none() {
            let mut own_writes = self.own_writes.lock().ignore_poison();
            let revisions = own_writes.entry(resource.storage.path.clone()).or_default();
            revisions.extend((revisions.len() < OWN_WRITES_MAX).then_some(revision));
        }
    }

    /// Reads what has changed in these resources since the last call. The first call takes as long as a list of everything.
    pub(crate) fn update<'r>(
        &self,
        cluster: &ClusterView,
        resources: impl Iterator<Item = &'r Resource>,
    ) -> Vec<Unlistable> {
        let mut readable = self.readable.lock().ignore_poison();
        let mut before = std::mem::take(&mut *readable);
        if self.is_outdated.swap(false, Relaxed) {
            before.clear();
        }
        let mut own_writes = std::mem::take(&mut *self.own_writes.lock().ignore_poison());
        let mut found = Vec::new();
        for resource in resources.filter(|own| own.storage.encoding != Encoding::Nowhere) {
            let path = &resource.storage.path;
            if !readable.contains_key(path) {
                let known = before.get(path).copied().unwrap_or_default();
                let (revision, first) =
                    read_since(cluster, resource, known, own_writes.remove(path).unwrap_or_default());
                readable.insert(path.clone(), revision);
                found.extend(
                    first.map(|first| Unlistable { is_built_in: resource.definition.is_none(), first }),
                );
            }
        }
        found
    }
}

/// Returns the revision up to which all objects are readable, and the oldest one that is not.
fn read_since(
    cluster: &ClusterView,
    resource: &Resource,
    mut known: Revision,
    mut own_writes: BTreeSet<Revision>,
) -> (Revision, Option<Unreadable>) {
    let objects = cluster.objects(resource);
    if objects.last_change() == known {
        return (known, None);
    }
    // A restored store uses its revisions again.
    if objects.last_change() < known {
        known = Revision(0);
        own_writes.clear();
    }
    let is_unknown = |revision| revision > known && !own_writes.contains(&revision);
    let mut changed: Vec<_> = objects.range(&[], &[]).filter(|own| is_unknown(own.mod_revision)).collect();
    changed.sort_by_key(|own| own.mod_revision);
    let mut text = Vec::new();
    for object in changed {
        text.clear();
        if let Err(status) = codec::put_whole_json(resource, raw(object), &mut text) {
            return (Revision(object.mod_revision.0 - 1), Some(unreadable(object, &status.message)));
        }
    }
    (objects.last_change(), None)
}
