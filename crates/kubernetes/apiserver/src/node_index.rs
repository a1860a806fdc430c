//! Keeps the node authorizer up to date with the cache.

use std::{cell::LazyCell, collections::BTreeMap, sync::Mutex};

use kube_access::authorization::Nodes;
use kube_model::codec::Projection;
use kube_storage::raw;
use os::IgnorePoison;

use crate::{
    cluster::{ClusterView, read_parts},
    followed::Followed,
};

/// The objects that the authorizer knows, by the name of their resource.
#[derive(Debug, Default)]
pub(crate) struct NodeIndex(Mutex<BTreeMap<&'static str, Followed>>);

impl NodeIndex {
    /// Updates the authorizer with the changes since the last call. An unreadable object gives no node access to
    /// anything.
    pub(crate) fn update(&self, cluster: &ClusterView, nodes: &Nodes) {
        let mut indexed = self.0.lock().ignore_poison();
        let catalog = cluster.registry.catalog();
        let recoveries = cluster.registry.plugins.recoveries();
        for (group, plural) in Nodes::sources() {
            let Some(resource) = catalog.resource(group, "v1", plural) else { continue };
            let parts = LazyCell::new(|| Projection::new(resource, Nodes::parts(plural)));
            indexed.entry(plural).or_default().update(cluster.objects(resource), recoveries, |old, new| {
                // Most updates of a pod change only its status.
                if old.zip(new).is_some_and(|(old, new)| parts.is_unchanged(raw(old), raw(new))) {
                    return Ok(());
                }
                // The old object has been read before, and keys are never forgotten.
                let old = old.and_then(|old| read_parts(&parts, old).ok());
                let new = new.map(|new| read_parts(&parts, new)).transpose();
                nodes.update(group, plural, old.as_ref(), new.as_ref().ok().and_then(Option::as_ref));
                new.map(drop)
            });
        }
    }
}
