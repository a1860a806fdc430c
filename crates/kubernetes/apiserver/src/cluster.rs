//! Read access to this server's objects, for authentication and admission.

mod conversions;
pub(crate) mod converters;
mod namespaces;

use std::{sync::Arc, time::Duration};

use kube_access::{Cluster, Lookup, Pending, Step, StepKind, Unreadable, outbound::Outbound};
use kube_json::Value;
use kube_model::{
    catalog::{Catalog, Resource},
    codec::{self, Projection},
    status::Result,
};
use kube_storage::{Entry, Objects, Store, raw};

pub(crate) use self::conversions::Conversions;
use self::namespaces::Namespaces;
use crate::{findings::FailingWebhooks, metrics::Metrics, registry::Registry};

/// Reads objects, and converts them between versions. It cannot write. Clones share everything.
#[derive(Clone)]
pub(crate) struct ClusterView {
    pub(crate) store: Store,
    pub(crate) registry: Arc<Registry>,
    /// Calls conversion webhooks; `None` in a server that shows the past.
    pub(crate) outbound: Option<Arc<Outbound>>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) namespaces: Arc<Namespaces>,
    pub(crate) conversions: Arc<Conversions>,
    pub(crate) failing_webhooks: Arc<FailingWebhooks>,
}

/// Decodes an object without its `managedFields`.
pub(crate) fn read(resource: &Resource, entry: &Entry) -> Lookup<Value> {
    read_parts(&Projection::new(resource, &[]), entry)
}

pub(crate) fn read_parts(parts: &Projection<'_>, entry: &Entry) -> Lookup<Value> {
    parts.read(raw(entry)).map_err(|status| unreadable(entry, &status.message))
}

/// `message` is that of the decoder's error.
pub(crate) fn unreadable(entry: &Entry, message: &str) -> Unreadable {
    let why = message.trim_start_matches("Internal error occurred: ").to_owned();
    Unreadable { key: entry.key.to_string(), why }
}

impl ClusterView {
    /// All objects of a resource, from the cache.
    pub(crate) fn objects(&self, resource: &Resource) -> Objects {
        let prefix = self.store.prefix_of(&resource.storage, "");
        self.store.cached(&prefix).objects(prefix)
    }

    /// Checks that the catalog has the resources of all objects in a namespace, or in the cluster if `namespace` is
    /// empty.
    ///
    /// # Errors
    /// When there are objects whose CRD cannot be read.
    pub(crate) fn check_catalog(&self, namespace: &str) -> Result<()> {
        for (name, unreadable) in &self.registry.unreadable()?.definitions {
            let (plural, group) = name.split_once('.').unwrap_or_default();
            let slash = if namespace.is_empty() { "" } else { "/" };
            let prefix = self.store.own_key(&format!("{group}/{plural}/{namespace}{slash}"));
            if self.store.cached(&prefix).prefix(&prefix).next().is_some() {
                return Err(unreadable.clone().into());
            }
        }
        Ok(())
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

    fn cached_parts(&self, resource: &Resource, namespace: &str, name: &str, parts: &[&str]) -> Lookup {
        let Some(key) = self.key_of(resource, namespace, name) else { return Ok(None) };
        let state = self.store.cached(&key);
        let Some(entry) = state.get(&key) else { return Ok(None) };
        if resource.group.is_empty() && resource.plural == "namespaces" && parts.is_empty() {
            let decoded = self.namespaces.decode(resource, entry);
            return Ok(Some(Arc::unwrap_or_clone(decoded.map_err(|why| unreadable(entry, &why.message))?)));
        }
        read_parts(&Projection::new(resource, parts), entry).map(Some)
    }

    fn cached_list(&self, resource: &Resource, namespace: &str, limit: usize) -> Vec<Lookup<Value>> {
        let prefix = self.store.prefix_of(&resource.storage, namespace);
        let state = self.store.cached(&prefix);
        state.prefix(&prefix).take(limit).map(|entry| read(resource, entry)).collect()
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

    fn set_defaults(&self, resource: &Resource, subresource: &str, object: &mut Value) {
        if let Some(write) = kube_validation::Write::of(resource, subresource) {
            write.default(object);
        }
    }

    fn observe(&self, step: Step<'_>, time: Duration) {
        if let StepKind::Webhook { name, failure, .. } = step.kind {
            self.failing_webhooks.observe(name, failure);
        }
        self.metrics.admission.observe(step, time);
    }
}
