//! Keeps the node authorizer up to date with the cache.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use kube_access::authorization::Nodes;
use kube_model::codec::Projection;
use kube_storage::{Objects, raw};

use crate::cluster::{ClusterView, readable_parts};

/// The objects that the authorizer knows, by the name of their resource.
#[derive(Debug, Default)]
pub(crate) struct NodeIndex(Mutex<BTreeMap<&'static str, Objects>>);

impl NodeIndex {
    /// Updates the authorizer with the changes since the last call.
    pub(crate) fn update(&self, cluster: &ClusterView, nodes: &Nodes) {
        let mut indexed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let catalog = cluster.registry.catalog();
        for (group, plural) in Nodes::sources() {
            let Some(resource) = catalog.resource(group, "v1", plural) else { continue };
            let (known, now) = (indexed.entry(plural).or_default(), cluster.objects(resource));
            if now.is_same(known) {
                continue;
            }
            let parts = Projection::new(resource, Nodes::parts(plural));
            now.changes_since(known, |old, new| {
                // Most updates of a pod change only its status.
                if old.zip(new).is_some_and(|(old, new)| parts.is_unchanged(raw(old), raw(new))) {
                    return;
                }
                let [old, new] = [old, new].map(|object| readable_parts(&parts, object?));
                nodes.update((group, plural), old.as_ref(), new.as_ref());
            });
            *known = now;
        }
    }
}
