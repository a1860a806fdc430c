//! Keeps the index of roles and bindings up to date with the cache.

use std::sync::Mutex;

use kube_access::{
    Lookup,
    authorization::{Authorizers, RbacKind},
};
use os::IgnorePoison;

use crate::{
    cluster::{ClusterView, read},
    followed::Followed,
};

/// The objects that the index has, in the order of [`RbacKind::ALL`].
#[derive(Debug, Default)]
pub(crate) struct Indexed(Mutex<[Followed; 4]>);

impl Indexed {
    /// Updates the index with the changes since the last call.
    ///
    /// # Errors
    /// When a role or a binding cannot be read. It grants nothing, and the other objects are in effect.
    pub(crate) fn update(&self, cluster: &ClusterView, authorizers: &Authorizers) -> Lookup<()> {
        let mut indexed = self.0.lock().ignore_poison();
        let recoveries = cluster.registry.plugins.recoveries();
        let catalog = cluster.registry.catalog();
        let state = cluster.store.cache.any();
        for (kind, known) in RbacKind::ALL.into_iter().zip(indexed.iter_mut()) {
            let Some(resource) = catalog.resource(RbacKind::GROUP, "v1", kind.plural()) else { continue };
            let prefix = cluster.store.prefix_of(&resource.storage, "");
            known.update(state.objects(&prefix), recoveries, |old, new| {
                let Some(either) = new.or(old) else { return Ok(()) };
                let path = String::from_utf8_lossy(&either.key[prefix.len()..]);
                let (namespace, name) =
                    path.split_once('/').filter(|_| resource.namespaced).unwrap_or(("", &path));
                let object = new.map(|new| read(resource, new)).transpose();
                authorizers.rbac.update(kind, namespace, name, object.as_ref().ok().and_then(Option::as_ref));
                object.map(drop)
            });
        }
        indexed.iter().try_for_each(Followed::check)
    }
}
