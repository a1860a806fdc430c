//! The parts that the operations on resources use. Each of them is a module that does not know the engine.

use std::sync::Arc;

use kube_access::Access;
use kube_storage::Store;
use tokio::runtime::Handle;

use super::addresses::Addresses;
use crate::{
    cluster::ClusterView, metrics::Metrics, quota::Quotas, readiness::Readiness, registry::Registry,
    roles::Indexed, settings::Settings, workers::Workers,
};

/// Requests and controllers both read and write through it.
pub(crate) struct Engine {
    pub(crate) settings: Settings,
    /// `host:port` of this server.
    pub(crate) address: String,
    pub(crate) store: Store,
    pub(crate) registry: Arc<Registry>,
    pub(crate) access: Access,
    /// What `access` and conversions see of the store.
    pub(crate) cluster: ClusterView,
    pub(crate) quotas: Quotas,
    pub(crate) addresses: Addresses,
    pub(crate) readiness: Readiness,
    pub(crate) workers: Workers,
    roles: Indexed,
}

impl Engine {
    /// The workers belong to the current runtime.
    pub(crate) fn new(
        settings: Settings,
        store: Store,
        registry: Registry,
        access: Access,
        metrics: Arc<Metrics>,
        address: String,
    ) -> Engine {
        let (registry, outbound) = (Arc::new(registry), Arc::clone(&access.outbound));
        let cluster =
            ClusterView { store: store.clone(), registry: Arc::clone(&registry), outbound, metrics };
        Engine {
            settings,
            address,
            store,
            registry,
            access,
            quotas: Quotas::new(cluster.clone()),
            cluster,
            addresses: Addresses::default(),
            readiness: Readiness::default(),
            workers: Workers::new(Handle::current()),
            roles: Indexed::default(),
        }
    }

    /// Makes the roles and bindings of the cache take effect.
    pub(crate) fn index_roles(&self) {
        self.roles.update(&self.cluster, &self.access.authorizers);
    }
}
