//! Read access to this server's objects, for authentication and admission.

pub(crate) mod converters;

use std::{sync::Arc, time::Duration};

use kube_access::{Cluster, Pending, Step, outbound::Outbound};
use kube_model::{
    catalog::{Catalog, Resource},
    codec::{self, Projection},
};
use kube_storage::{Entry, Objects, Store, raw};
use serde_json::Value;
use telemetry::log;

use crate::{metrics::Metrics, registry::Registry};

/// Reads objects, and converts them between versions. It cannot write. Clones share everything.
#[derive(Clone)]
pub(crate) struct ClusterView {
    pub(crate) store: Store,
    pub(crate) registry: Arc<Registry>,
    /// Calls conversion webhooks.
    pub(crate) outbound: Arc<Outbound>,
    pub(crate) metrics: Arc<Metrics>,
}

/// Decodes an object without its `managedFields`. An unreadable object is logged and treated as absent.
pub(crate) fn readable(resource: &Resource, entry: &Entry) -> Option<Value> {
    readable_parts(&Projection::new(resource, &[]), entry)
}

pub(crate) fn readable_parts(parts: &Projection<'_>, entry: &Entry) -> Option<Value> {
    let object = parts.read(raw(entry)).inspect_err(|status| {
        log!(Warn, "skipping an object that cannot be read", "key" => entry.key.to_string(), "error" => status.message.as_str());
    });
    object.ok()
}

impl ClusterView {
    /// All objects of a resource, from the cache.
    pub(crate) fn objects(&self, resource: &Resource) -> Objects {
        let prefix = self.store.prefix_of(&resource.storage, "");
        self.store.cached(&prefix).objects(prefix)
    }

    /// The key of an object. Names in references are not validated, and a slash would resolve to another object's key.
    fn key_of(&self, resource: &Resource, namespace: &str, name: &str) -> Option<String> {
        let is_valid = !name.is_empty() && !name.contains('/') && !namespace.contains('/');
        is_valid.then(|| self.store.key(&resource.storage, namespace, name))
    }
}

impl Cluster for ClusterView {
    fn catalog(&self) -> Arc<Catalog> {
        self.registry.catalog()
    }

    fn cached_parts(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        parts: &[&str],
    ) -> Option<Value> {
        let key = self.key_of(resource, namespace, name)?;
        readable_parts(&Projection::new(resource, parts), self.store.cached(&key).get(&key)?)
    }

    fn cached_list(&self, resource: &Resource, namespace: &str, limit: usize) -> Vec<Value> {
        let prefix = self.store.prefix_of(&resource.storage, namespace);
        let state = self.store.cached(&prefix);
        state.prefix(&prefix).filter_map(|entry| readable(resource, entry)).take(limit).collect()
    }

    fn versions(&self, resource: &Resource, namespace: &str) -> Vec<(String, i64)> {
        let prefix = self.store.prefix_of(&resource.storage, namespace);
        let state = self.store.cached(&prefix);
        let name = |entry: &Entry| String::from_utf8_lossy(&entry.key[prefix.len()..]).into_owned();
        state.prefix(&prefix).map(|entry| (name(entry), entry.mod_revision.0)).collect()
    }

    fn last_change(&self, resource: &Resource) -> i64 {
        self.objects(resource).last_change().0
    }

    fn current<'a>(
        &'a self,
        resource: &'a Resource,
        namespace: &'a str,
        name: &'a str,
        parts: &'a [&'a str],
    ) -> Pending<'a, Option<Value>> {
        Box::pin(async move {
            let Some(key) = self.key_of(resource, namespace, name) else { return Ok(None) };
            let entry = self.store.get(key).await?;
            entry.map(|entry| codec::glance(resource, raw(&entry), parts)).transpose()
        })
    }

    fn convert<'a>(&'a self, resource: &'a Resource, object: &'a mut Value) -> Pending<'a, ()> {
        Box::pin(converters::convert_all(self, resource, std::slice::from_mut(object)))
    }

    fn observe(&self, step: Step<'_>, time: Duration) {
        self.metrics.admission.observe(step, time);
    }
}
