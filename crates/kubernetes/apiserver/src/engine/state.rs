//! The components that resource operations use. None of these components depends on the engine.

use std::{sync::Arc, time::Instant};

use kube_access::{Access, Lookup};
use kube_storage::Store;
use tokio::{runtime::Handle, sync::Notify};

use super::addresses::Addresses;
use crate::{
    aggregated::Aggregated,
    backend_tls::BackendTls,
    cluster::{ClusterView, Conversions},
    findings::Findings,
    flow_control::FlowControl,
    memory::{Limits, Memory},
    metrics::Metrics,
    node_index::NodeIndex,
    openapi_cache::OpenApiCache,
    quota::Quotas,
    readiness::Readiness,
    registry::Registry,
    roles::Indexed,
    settings::Settings,
    survey::Survey,
    workers::Workers,
};

/// The state that both requests and controllers read and write through.
pub(crate) struct Engine {
    pub(crate) settings: Settings,
    /// `host:port` of this server.
    pub(crate) address: String,
    pub(crate) started: Instant,
    pub(crate) store: Store,
    pub(crate) registry: Arc<Registry>,
    pub(crate) access: Access,
    /// The view of the store that `access` and conversions use.
    pub(crate) cluster: ClusterView,
    pub(crate) quotas: Quotas,
    pub(crate) addresses: Addresses,
    pub(crate) readiness: Readiness,
    pub(crate) findings: Findings,
    pub(crate) survey: Survey,
    pub(crate) workers: Workers,
    pub(crate) memory: Memory,
    pub(crate) backends: BackendTls,
    pub(crate) aggregated: Aggregated,
    pub(crate) documents: crate::documents::Documents,
    pub(crate) openapi: OpenApiCache,
    pub(crate) flow_control: Option<FlowControl>,
    /// Notified when flow schemas or priority levels have changed.
    pub(crate) flows_changed: Notify,
    roles: Indexed,
    nodes: NodeIndex,
}

impl Engine {
    /// The workers run on the current runtime.
    pub(crate) fn new(
        settings: Settings,
        store: Store,
        registry: Registry,
        access: Access,
        backends: BackendTls,
        metrics: Arc<Metrics>,
        address: String,
    ) -> Engine {
        let registry = Arc::new(registry);
        let outbound = settings.past.is_none().then(|| Arc::clone(&access.outbound));
        let memory = Memory::new(Limits::within(settings.memory_limit));
        let flow_control = FlowControl::new(&settings, &metrics);
        let cluster = ClusterView {
            store: store.clone(),
            registry: Arc::clone(&registry),
            outbound,
            metrics,
            namespaces: Arc::default(),
            conversions: Arc::new(Conversions::new(memory.limits.conversions)),
            failing_webhooks: Arc::default(),
        };
        Engine {
            settings,
            address,
            started: Instant::now(),
            store,
            registry,
            access,
            quotas: Quotas::new(cluster.clone()),
            cluster,
            addresses: Addresses::default(),
            readiness: Readiness::default(),
            findings: Findings::default(),
            survey: Survey::default(),
            workers: Workers::new(Handle::current(), &memory),
            openapi: OpenApiCache::new(memory.limits.openapi),
            memory,
            backends,
            aggregated: Aggregated::default(),
            documents: Default::default(),
            flow_control,
            flows_changed: Notify::new(),
            roles: Indexed::default(),
            nodes: NodeIndex::default(),
        }
    }

    /// `host:port` at which clients reach this server.
    pub(crate) fn external_address(&self) -> String {
        let advertised = self
            .settings
            .advertise_address
            .map(|own| if own.is_ipv6() { format!("[{own}]") } else { own.to_string() });
        let (own, port) = self.address.rsplit_once(':').unwrap_or_default();
        match self.settings.external_host.clone().or(advertised) {
            Some(host) if host.contains(':') && !host.ends_with(']') => host,
            host => format!("{}:{port}", host.as_deref().unwrap_or(own)),
        }
    }

    /// Updates the node authorizer, if there is one, with the cached pods and volumes.
    pub(crate) fn index_nodes(&self) {
        self.access.authorizers.nodes.iter().for_each(|nodes| self.nodes.update(&self.cluster, nodes));
    }

    /// Puts the cached roles and bindings into effect.
    ///
    /// # Errors
    /// When one of them cannot be read. The others are in effect.
    pub(crate) fn index_roles(&self) -> Lookup<()> {
        self.roles.update(&self.cluster, &self.access.authorizers)
    }
}
