//! Keeps the index of roles and bindings up to date with the cache.

use std::sync::{Mutex, PoisonError};

use kube_access::authorization::{Authorizers, RbacKind};
use kube_storage::Objects;

use crate::cluster::{ClusterView, readable};

/// The objects that the index has, in the order of [`RbacKind::ALL`].
#[derive(Debug, Default)]
pub(crate) struct Indexed(Mutex<[Objects; 4]>);

impl Indexed {
    /// Updates the index with the changes since the last call.
    pub(crate) fn update(&self, cluster: &ClusterView, authorizers: &Authorizers) {
        let mut indexed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (catalog, state) = (cluster.registry.catalog(), cluster.store.cache.any());
        for (kind, known) in RbacKind::ALL.into_iter().zip(indexed.iter_mut()) {
            let Some(resource) = catalog.resource(RbacKind::GROUP, "v1", kind.plural()) else { continue };
            let prefix = cluster.store.prefix_of(&resource.storage, "");
            let now = state.objects(&prefix);
            now.changes_since(known, |old, new| {
                let Some(either) = new.or(old) else { return };
                let path = String::from_utf8_lossy(&either.key[prefix.len()..]);
                let (namespace, name) =
                    path.split_once('/').filter(|_| resource.namespaced).unwrap_or(("", &path));
                let object = new.and_then(|new| readable(resource, new));
                authorizers.rbac.update(kind, namespace, name, object.as_ref());
            });
            *known = now;
        }
    }
}
