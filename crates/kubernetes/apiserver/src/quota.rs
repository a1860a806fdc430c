//! Charges writes to the quotas of their namespace.
//!
//! The usage is computed again for each write that increases it. The quota is written with its new usage in the same transaction,
//! so if two servers write at the same time, one of them fails and computes the usage again.

use kube_access::{
    Cluster,
    quota::{self, Usage, hard},
};
use kube_model::{
    api::core_v1::ResourceQuotaMut,
    catalog::Resource,
    codec,
    object::name,
    request::Target,
    status::{Result, Status},
    view::ViewMut,
};
use kube_storage::{At, Entry, Revision, Value as Bytes};
use serde_json::Value;
use tokio::sync::{Mutex, MutexGuard};

use crate::shared::Shared;

const TURNS: usize = 32;
/// Locks for charged writes. Each namespace uses one of them, and several namespaces can share one.
pub(crate) type Turns = [Mutex<()>; TURNS];

/// The quotas that a write is charged to. They must be written with the object, in a transaction that fails if they have changed.
pub(crate) struct Charge<'a> {
    /// The keys of the quotas with the revisions that they had, and their new values.
    pub(crate) quotas: Vec<(String, Revision, Bytes)>,
    /// Held until the write is done: charged writes of this server would fail each other's transactions.
    _turn: MutexGuard<'a, ()>,
}

/// Checks a write against the quotas. Other writes that have to be charged wait until the result is dropped.
pub(crate) async fn charge<'s>(
    shared: &'s Shared,
    resource: &Resource,
    target: &Target,
    object: &Value,
    old: Option<&Value>,
) -> Result<Option<Charge<'s>>> {
    if !quota::is_charged(resource, &target.subresource) || !shared.access.admission.is_on(quota::PLUGIN) {
        return Ok(None);
    }
    let (catalog, namespace) = (shared.catalog(), target.namespace.as_str());
    let quotas = catalog.resource("", "v1", "resourcequotas").ok_or_else(Status::unknown_path)?;
    let refusal = |why: String| Status::forbidden(resource.named(), name(object), &why);
    let mut concerned = Vec::new();
    for known in shared.cached_list(quotas, namespace, usize::MAX) {
        let requested = quota::requested(&known, resource, object, old).map_err(refusal)?;
        if !requested.is_empty() {
            concerned.push((shared.store.key(&quotas.storage, namespace, name(&known)), requested));
        }
    }
    // The lock is only taken if a quota limits what the write adds. Otherwise other writes would wait unnecessarily, perhaps
    // while a webhook converts this object.
    if concerned.is_empty() {
        return Ok(None);
    }
    let place = namespace.bytes().fold(0_usize, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
    let turn = shared.quotas[place % TURNS].lock().await;
    let state = shared.store.state(At::Latest).await?;
    let prefix = shared.store.prefix_of(&resource.storage, namespace);
    // These parts are enough to compute the usage. The contents of secrets and configuration maps are not decoded.
    let glance = |entry: &Entry| {
        codec::glance(resource, &entry.value, entry.mod_revision.0, &["metadata", "spec", "status"])
    };
    let others: Vec<Value> = state.prefix(&prefix).map(glance).collect::<Result<_>>()?;
    let mut charged = Vec::new();
    for (key, requested) in concerned {
        // Reads the current value. The quota may have been deleted.
        let Some(entry) = state.get(&key) else { continue };
        let mut current = codec::load(quotas, &entry.value, entry.mod_revision.0)?;
        let used = total(&current, resource, &others);
        quota::check(&current, &used, &requested).map_err(refusal)?;
        for (name, more) in &requested {
            let amount = quota::shown(name, used.get(name).copied().unwrap_or_default() + more);
            ResourceQuotaMut::of(&mut current).status().used().entry(name).set(&amount);
        }
        charged.push((key, entry.mod_revision, codec::store(quotas, &current)?.into()));
    }
    Ok(Some(Charge { quotas: charged, _turn: turn }))
}

/// The total usage of objects that a quota applies to.
fn total(quota: &Value, resource: &Resource, objects: &[Value]) -> Usage {
    let mut total = Usage::new();
    for object in objects.iter().filter(|object| quota::covers(quota, resource, object)) {
        quota::usage(resource, object)
            .into_iter()
            .for_each(|(name, amount)| *total.entry(name).or_default() += amount);
    }
    total
}

/// The total usage for the status of a quota.
pub(crate) fn used(shared: &Shared, quota: &Value, namespace: &str) -> Vec<(String, String)> {
    let (catalog, mut all) = (shared.catalog(), Usage::new());
    for resource in catalog.preferred().filter(|resource| resource.namespaced) {
        if hard(quota).any(|(name, _)| quota::counts(name, resource)) {
            let objects = shared.cached_list(resource, namespace, usize::MAX);
            total(quota, resource, &objects)
                .into_iter()
                .for_each(|(name, amount)| *all.entry(name).or_default() += amount);
        }
    }
    hard(quota)
        .map(|(name, _)| (name.to_owned(), quota::shown(name, all.get(name).copied().unwrap_or_default())))
        .collect()
}
