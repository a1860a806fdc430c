//! Keeps the index of roles and bindings up to date with the cache.

use std::sync::{Mutex, PoisonError};

use kube_access::authorization::RbacKind;
use kube_storage::Objects;

use crate::{cluster::readable, shared::Shared};

/// The objects that the index has, in the order of [`RbacKind::ALL`].
#[derive(Debug, Default)]
pub(crate) struct Indexed(Mutex<[Objects; 4]>);

/// Gives the index what has changed since the last call.
pub(crate) fn index_roles(shared: &Shared) {
    let mut indexed = shared.indexed.0.lock().unwrap_or_else(PoisonError::into_inner);
    let (catalog, state) = (shared.catalog(), shared.store.cache.any());
    for (kind, known) in RbacKind::ALL.into_iter().zip(indexed.iter_mut()) {
        let Some(resource) = catalog.resource(RbacKind::GROUP, "v1", kind.plural()) else { continue };
        let prefix = shared.store.prefix_of(&resource.storage, "");
        let now = state.objects(&prefix);
        now.changes_since(known, |old, new| {
            let Some(either) = new.or(old) else { return };
            let path = String::from_utf8_lossy(&either.key[prefix.len()..]);
            let (namespace, name) =
                path.split_once('/').filter(|_| resource.namespaced).unwrap_or(("", &path));
            let object = new.and_then(|new| readable(resource, new));
            shared.access.authorizers.rbac.update(kind, namespace, name, object.as_ref());
        });
        *known = now;
    }
}
