//! Maps keys of the store to objects.

use std::{collections::BTreeMap, ops::Bound, sync::Arc};

use crate::engine::Engine;
use kube_model::catalog::{Catalog, Encoding, Resource};

/// The store paths that get most of the writes in a large cluster. Nodes are stored
/// under `minions`.
pub(super) const BUSY: [&str; 3] = ["leases", "minions", "pods"];
pub(super) const HEARTBEATS: [&str; 2] = ["leases", "minions"];

/// The store paths of the built-in resources that a task does not need. If it skips them, their changes do not wake its
/// thread.
pub(super) fn paths_but(catalog: &Catalog, is_needed: impl Fn(&Resource) -> bool) -> Vec<&str> {
    let built_in = catalog.preferred().filter(|resource| resource.definition.is_none());
    let (needed, others): (Vec<_>, Vec<_>) = built_in.partition(|resource| is_needed(resource));
    let paths = others.into_iter().map(|resource| resource.storage.path.as_str());
    // Several resources can share a path.
    paths.filter(|path| needed.iter().all(|resource| resource.storage.path != *path)).collect()
}

/// Resources by the prefixes of their keys.
#[derive(Debug, Default)]
pub(super) struct KeyResolver {
    catalog: Option<Arc<Catalog>>,
    resources: BTreeMap<String, Arc<Resource>>,
}

/// The resource, namespace and name of an object.
#[derive(Clone, Debug)]
pub(super) struct ObjectRef {
    pub(super) resource: Arc<Resource>,
    pub(super) namespace: String,
    pub(super) name: String,
}

impl KeyResolver {
    /// Updates the list of resources. Returns the key prefixes of new resources.
    pub(super) fn refresh(&mut self, engine: &Engine) -> Vec<String> {
        let catalog = engine.registry.catalog();
        if self.catalog.as_ref().is_some_and(|known| Arc::ptr_eq(known, &catalog)) {
            return Vec::new();
        }
        let before = std::mem::take(&mut self.resources);
        for resource in catalog.preferred().filter(|resource| resource.storage.encoding != Encoding::Nowhere)
        {
            let prefix = engine.store.prefix_of(&resource.storage, "");
            self.resources.entry(prefix).or_insert_with(|| Arc::clone(resource));
        }
        self.catalog = Some(catalog);
        self.resources.keys().filter(|prefix| !before.contains_key(*prefix)).cloned().collect()
    }

    /// Returns `None` for keys that do not belong to a served resource.
    pub(super) fn find(&self, key: &str) -> Option<ObjectRef> {
        // Only the closest preceding prefix can match, because no resource prefix is a prefix of another.
        let (prefix, resource) =
            self.resources.range::<str, _>((Bound::Unbounded, Bound::Included(key))).next_back()?;
        let rest = key.strip_prefix(prefix.as_str())?;
        let (namespace, name) = if resource.namespaced { rest.split_once('/')? } else { ("", rest) };
        Some(ObjectRef {
            resource: Arc::clone(resource),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        })
    }
}
