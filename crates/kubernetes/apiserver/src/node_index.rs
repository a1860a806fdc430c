//! Keeps the node authorizer up to date with the cache.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use kube_access::authorization::Nodes;
use kube_storage::Objects;

use crate::cluster::{ClusterView, readable_parts};

/// The objects that the authorizer knows, by the name of their resource.
#[derive(Debug, Default)]
pub(crate) struct NodeIndex(Mutex<BTreeMap<&'static str, Objects>>);

impl NodeIndex {
    /// Gives the authorizer what has changed since the last call.
    pub(crate) fn update(&self, cluster: &ClusterView, nodes: &Nodes) {
        let mut indexed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let catalog = cluster.registry.catalog();
        for (group, plural) in Nodes::sources() {
            let Some(resource) = catalog.resource(group, "v1", plural) else { continue };
            let (known, now) = (indexed.entry(plural).or_default(), cluster.objects(resource));
            now.changes_since(known, |old, new| {
                let [old, new] = [old, new]
                    .map(|object| object.and_then(|object| readable_parts(resource, object, &Nodes::PARTS)));
                nodes.update((group, plural), old.as_ref(), new.as_ref());
            });
            *known = now;
        }
    }
}
