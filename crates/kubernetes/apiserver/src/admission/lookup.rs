//! Reads objects that a write depends on: its namespace, and objects that it refers to.

use serde_json::Value;
use telemetry::log;

use super::Asked;
use crate::{
    codec, defaults,
    shared::Shared,
    status::{Named, Result, Status},
};

/// An object of a built-in resource, from the cache. An object that cannot be decoded is logged and counts as
/// absent.
pub(crate) fn one(shared: &Shared, group: &str, plural: &str, namespace: &str, name: &str) -> Option<Value> {
    let catalog = shared.catalog();
    let resource = catalog.resource(group, "v1", plural)?;
    let key = shared.store.key(&resource.storage, namespace, name);
    let entry = shared.store.cache.any().get(&key).cloned()?;
    let object = codec::glance(resource, &entry.value, entry.mod_revision.0, &[]);
    let object = object.inspect_err(|status| {
        log!(Warn, "skipping an object that cannot be read", "key" => key, "error" => status.message.as_str());
    });
    object.ok()
}

impl Asked<'_> {
    /// The namespace of the write. It comes from the cache, or from the store if it is new. It is read at
    /// most once for each write.
    ///
    /// # Errors
    /// `NotFound` when the namespace does not exist.
    pub(super) async fn namespace_object(&self) -> Result<&Value> {
        self.namespace_object.get_or_try_init(|| read(self.call.shared, self.namespace)).await
    }
}

async fn read(shared: &Shared, name: &str) -> Result<Value> {
    let catalog = shared.catalog();
    let resource = catalog.resource("", "v1", "namespaces").ok_or_else(Status::unknown_path)?;
    let key = shared.store.key(&resource.storage, "", name);
    let known = shared.store.cache.any().get(&key).cloned();
    let entry = match known {
        Some(entry) => Some(entry),
        None => shared.store.get(key).await?,
    };
    let entry = entry.ok_or_else(|| Status::not_found(Named { group: "", kind: "namespaces" }, name))?;
    let mut namespace = codec::glance(resource, &entry.value, entry.mod_revision.0, &[])?;
    // An earlier release could store another name in the label.
    defaults::label_namespace(&mut namespace);
    Ok(namespace)
}
