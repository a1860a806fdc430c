//! Charges writes to the quotas of their namespace.
//!
//! Usage is computed from the stored objects, not taken from the quota's status. The quota is written with its new
//! usage in the same transaction, so if two servers write at the same time, one of them fails and checks its write
//! again.
//!
//! If the object is in a different store than the quota, the quota is written first. The quota's status is then also
//! taken into account, as in Kubernetes: it includes writes that other servers have charged but not yet stored.

mod ledger;

use kube_access::{
    Cluster,
    quota::{self, Usage, hard},
};
use kube_json::Value;
use kube_model::{
    api::core_v1::{ResourceQuota, ResourceQuotaMut},
    catalog::Resource,
    codec,
    object::name,
    status::{Result, Status},
    view::{View, ViewMut},
};
use kube_storage::{At, Objects, Revision, Snapshot, Value as Bytes, raw};
use tokio::sync::{Mutex, MutexGuard};

use self::ledger::{Ledger, Question, Total};
use crate::cluster::ClusterView;

const LOCKS: usize = 32;

pub(crate) struct Quotas {
    cluster: ClusterView,
    ledger: Ledger,
    /// Locks for charged writes. Each namespace uses one of them, and several namespaces can share one.
    locks: [Mutex<()>; LOCKS],
}

/// The quotas that a write is charged to. They must be written with the object, in a transaction that fails if they have changed.
pub(crate) struct Charge<'a> {
    /// The keys of the quotas with the revisions that they had, and their new values.
    pub(crate) quotas: Vec<(String, Revision, Bytes)>,
    /// Held until the write is done. Otherwise concurrent charged writes on this server would fail each other's
    /// transactions.
    _guard: MutexGuard<'a, ()>,
}

impl Quotas {
    pub(crate) fn new(cluster: ClusterView) -> Quotas {
        Quotas { cluster, ledger: Ledger::default(), locks: Default::default() }
    }

    /// Checks a write against the quotas. Other writes that have to be charged wait until the result is dropped.
    pub(crate) async fn charge(
        &self,
        resource: &Resource,
        namespace: &str,
        object: &Value,
        old: Option<&Value>,
    ) -> Result<Option<Charge<'_>>> {
        let store = &self.cluster.store;
        let catalog = self.cluster.catalog();
        let quotas = catalog.resource("", "v1", "resourcequotas").ok_or_else(Status::unknown_path)?;
        let refusal = |why: String| Status::forbidden(resource.named(), name(object), &why);
        let mut concerned = Vec::new();
        for known in self.cluster.cached_list(quotas, namespace, usize::MAX) {
            let known = known?;
            let requested = quota::requested(&known, resource, object, old).map_err(refusal)?;
            if !requested.is_empty() {
                concerned.push((store.key(&quotas.storage, namespace, name(&known)), requested));
            }
        }
        // The lock is only taken if a quota limits what the write adds. Otherwise other writes would wait unnecessarily, perhaps
        // while a webhook converts this object.
        if concerned.is_empty() {
            return Ok(None);
        }
        let hash =
            namespace.bytes().fold(0_usize, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
        let lock = self.locks[hash % LOCKS].lock().await;
        let state = store.state(At::Latest).await?;
        let prefix = store.prefix_of(&resource.storage, "");
        let is_elsewhere = store.is_elsewhere(&prefix);
        let objects = if is_elsewhere {
            store.of(&prefix).state(At::Latest).await?.objects(&prefix)
        } else {
            state.objects(&prefix)
        };
        let mut charged = Vec::new();
        for (key, requested) in concerned {
            // The quota may have been deleted.
            let Some(entry) = state.get(&key) else { continue };
            let mut current = codec::load(quotas, raw(entry))?;
            let mut used = self.total(&state, resource, objects.clone(), namespace, &key, &current)?;
            for (name, charged) in ResourceQuota::of(&current).status().used().iter().filter(|_| is_elsewhere)
            {
                let amount = used.entry(name.to_owned()).or_default();
                *amount = charged.get().max(*amount);
            }
            quota::check(&current, &used, &requested).map_err(refusal)?;
            for (name, more) in &requested {
                let amount = quota::shown(name, used.get(name).copied().unwrap_or_default() + more);
                ResourceQuotaMut::of(&mut current).status().used().entry(name).set(&amount);
            }
            let value = codec::store(quotas, &key, &current)?.into();
            charged.push((key, entry.mod_revision, value));
        }
        Ok(Some(Charge { quotas: charged, _guard: lock }))
    }

    /// The usage for the status of a quota. `quotas` is the `ResourceQuota` resource.
    ///
    /// # Errors
    /// When an object that may count cannot be read.
    pub(crate) fn used(
        &self,
        quotas: &Resource,
        namespace: &str,
        quota: &Value,
    ) -> Result<Vec<(String, String)>> {
        let store = &self.cluster.store;
        let catalog = self.cluster.catalog();
        let mut all = Usage::new();
        let state = store.cache.any();
        let key = store.key(&quotas.storage, namespace, name(quota));
        for resource in catalog.preferred().filter(|resource| resource.namespaced) {
            if hard(quota).any(|(name, _)| quota::counts(name, resource)) {
                let usage =
                    self.total(&state, resource, self.cluster.objects(resource), namespace, &key, quota)?;
                usage.into_iter().for_each(|(name, amount)| *all.entry(name).or_default() += amount);
            }
        }
        let shown = |name: &str| quota::shown(name, all.get(name).copied().unwrap_or_default());
        Ok(hard(quota).map(|(name, _)| (name.to_owned(), shown(name))).collect())
    }

    fn total(
        &self,
        state: &Snapshot,
        resource: &Resource,
        objects: Objects,
        namespace: &str,
        key: &str,
        quota: &Value,
    ) -> Result<Usage> {
        let prefix = &self.cluster.store.prefix_of(&resource.storage, "");
        let quotas = state.objects(key);
        let Total { usage, unreadable } = self.ledger.total(Question {
            resource,
            prefix,
            objects,
            quotas,
            namespace,
            quota: (key.as_bytes(), quota),
        });
        if unreadable > 0 {
            return Err(Status::internal(format!(
                "quota {} cannot be checked: {unreadable} stored {} cannot be read",
                name(quota),
                resource.plural
            )));
        }
        Ok(usage)
    }

    /// Frees the cached totals that are no longer needed, along with the old objects that they reference. `quotas` is
    /// the key prefix of all quotas.
    pub(crate) fn tidy(&self, quotas: &str) {
        let store = &self.cluster.store;
        self.ledger.retain(|prefix| {
            [quotas, prefix].iter().all(|prefix| store.cached(prefix).prefix(prefix).next().is_some())
        });
    }
}
