//! The allocators of services: cluster IPs and node ports.
//!
//! The stored services show which addresses and ports are in use. Every allocation also writes one common key. If two
//! servers allocate at the same time, only one of their transactions succeeds.

mod cluster_ips;
mod node_ports;
mod records;
mod usage;

use base64::{Engine, engine::general_purpose::STANDARD};
use kube_json::{Value, json};
use kube_model::{
    api::core_v1::{Service, ServiceMut, ServiceSpec},
    codec::{self, Media},
    status::{Cause, Result, Status},
    view::{View, ViewMut},
};
use kube_storage::{At, Seen, Value as Bytes};
use kube_validation::kinds::service;
use tokio::sync::{Mutex, MutexGuard};

pub(super) use self::records::release;
use self::{node_ports::NodePorts, usage::Usage};
use super::Call;
use crate::engine::admission;

/// The key in which kube-apiserver stores the allocated node ports.
const PORTS_KEY: &str = "ranges/servicenodeports";

/// The lock serializes this server's allocations. Concurrent allocations would fail each other's transactions.
#[derive(Debug, Default)]
pub(crate) struct Addresses(Mutex<Usage>);

/// An allocation. It is valid only if the service is written while `seen` is unchanged.
pub(super) struct Allocation<'a> {
    pub(super) seen: Seen,
    /// Keys and values to write in the same transaction as the service: the common key, and the records of new addresses.
    pub(super) also: Vec<(String, Bytes)>,
    _guard: Option<MutexGuard<'a, Usage>>,
}

/// Why nothing was allocated.
enum Refusal {
    Invalid(Cause),
    Other(Status),
}

impl Addresses {
    /// Allocates the cluster IPs and node ports that a service needs. The caller writes the returned keys in the same
    /// transaction as the service, and holds the `Allocation` until that transaction has finished.
    pub(super) async fn give(
        &self,
        call: &Call<'_>,
        object: &mut Value,
        old: Option<&Value>,
    ) -> Result<Option<Allocation<'_>>> {
        if !is_of_services(call) || !call.target.subresource.is_empty() {
            return Ok(None);
        }
        let settings = &call.engine.settings;
        let store = &call.engine.store;
        let name = Service::of(object).metadata().name().get().to_owned();
        let invalid = |causes| Status::invalid(call.resource.named_kind(), &name, causes);
        service::complete(object, old, &settings.addresses.families()).map_err(invalid)?;
        let old = old.map(|old| Service::of(old).spec());
        // Most updates allocate nothing. They do not have to wait for the lock or the store.
        if !needs_something(Service::of(object).spec(), old) {
            return Ok(None);
        }

        let mut usage = self.0.lock().await;
        let state = store.state(At::Latest).await?;
        usage.follow(call, &state)?;
        let networks = cluster_ips::networks(call, &state)?;
        let mut ports = NodePorts::new(settings.node_ports, &usage, call.dry_run);
        let named = records::addresses(object);
        let mut tree = ServiceMut::of(object);
        let allocated = cluster_ips::allocate(tree.spec(), old, &networks, &usage, call.dry_run)
            .and_then(|addresses| ports.allocate(tree.spec(), old).map(|()| addresses));
        let addresses = allocated.map_err(|refusal| match refusal {
            Refusal::Invalid(cause) => invalid(vec![cause]),
            Refusal::Other(status) => status,
        })?;
        if call.dry_run {
            return Ok(None);
        }

        let key = store.own_key(PORTS_KEY);
        let revision = state.get(&key).map(|entry| entry.mod_revision).unwrap_or_default();
        let range = settings.node_ports.to_string();
        let bits = STANDARD.encode(ports.bits());
        let range = json!({"kind": "RangeAllocation", "apiVersion": "v1", "metadata": {}, "range": range, "data": bits});
        let mut also = vec![(key.clone(), codec::write(Media::Protobuf, &range, false)?.into())];
        for address in addresses {
            // This fails if the service's name is not valid in the record's parent reference.
            also.push(records::record(call, address, &name).map_err(|status| {
                let why = format!("failed to allocate IP: {}", status.message);
                invalid(vec![Cause::invalid(
                    "spec.clusterIPs",
                    &json!([named.first().map(ToString::to_string).unwrap_or_default()]),
                    &why,
                )])
            })?);
            if !named.contains(&address) {
                usage.remember(address);
            }
        }
        // Webhooks can be slow, and can write services themselves, so the lock is released. Two requests can then
        // allocate the same values; one of them fails its transaction and retries.
        let lock = (!admission::may_take_long(call.engine)).then_some(usage);
        Ok(Some(Allocation { seen: (key, revision), also, _guard: lock }))
    }
}

fn is_of_services(call: &Call<'_>) -> bool {
    call.resource.group.is_empty() && call.resource.plural == "services"
}

fn needs_something(spec: ServiceSpec<'_>, old: Option<ServiceSpec<'_>>) -> bool {
    !cluster_ips::missing(spec, old).is_empty() || node_ports::are_missing(spec, old)
}
