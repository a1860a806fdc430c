//! The allocators of services: cluster IPs and node ports.
//!
//! Among API servers, an address is reserved by its `IPAddress`, and a port by its bit in a common key. kube-apiserver
//! writes these before admission, and the service afterwards. This server holds its choice in memory during admission, and
//! writes the reservations in one transaction with the service, so a refused or interrupted request leaves none behind.

mod bitmap;
mod cluster_ips;
mod node_ports;
mod records;
mod repair;
mod usage;

use std::{collections::BTreeSet, net::IpAddr};

use kube_json::{Value, json};
use kube_model::{
    api::core_v1::{Service, ServiceMut, ServiceSpec},
    object::name,
    random,
    status::{Cause, Result, Status},
    view::{View, ViewMut},
};
use kube_storage::{Error, Outcome, Revision, Value as Bytes, Write};
use kube_validation::kinds::service;
use os::IgnorePoison;
use telemetry::log;
use tokio::sync::{Mutex, MutexGuard};

use self::{
    bitmap::Bitmap,
    node_ports::NodePorts,
    usage::{Held, Usage},
};
pub(crate) use self::{
    bitmap::stored_port_range,
    repair::{Repair, shared_addresses},
};
use super::{Call, Engine};
use crate::engine::admission;

#[derive(Debug, Default)]
pub(crate) struct Addresses {
    /// The lock is never held during admission.
    usage: Mutex<Usage>,
    /// What requests of this server have chosen, and not stored yet.
    pending: std::sync::Mutex<BTreeSet<Held>>,
}

/// The choice of one request. No other request of this server gets the same until this is dropped.
pub(super) struct Allocation<'a> {
    addresses: &'a Addresses,
    chosen: Vec<Held>,
    /// The keys and values of the new addresses' records.
    records: Vec<(String, Bytes)>,
}

/// What a request chooses from.
struct Choice<'a> {
    usage: &'a Usage,
    bitmap: &'a Bitmap,
    pending: BTreeSet<Held>,
    /// Where searches begin. Without it, servers would choose the same values while their webhooks run.
    random: Option<u32>,
}

impl Choice<'_> {
    fn is_taken(&self, value: Held) -> bool {
        self.pending.contains(&value) || self.usage.is_taken(value, self.bitmap)
    }
}

/// Why nothing was allocated.
enum Refusal {
    Invalid(Cause),
    Other(Status),
}

impl Addresses {
    /// Chooses the cluster IPs and node ports that a service needs. The caller holds the result until the service is stored.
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

        let name = Service::of(object).metadata().name().get().to_owned();
        let invalid = |causes| Status::invalid(call.resource.named_kind(), &name, causes);
        service::complete(object, old, &settings.addresses.families()).map_err(invalid)?;
        let old = old.map(|old| Service::of(old).spec());
        // Most updates allocate nothing. They do not have to wait for the lock or the store.
        if !needs_something(Service::of(object).spec(), old) {
            return Ok(None);
        }

        let mut usage = self.usage.lock().await;
        // This comes before the state, so that a value that is stored in between is in one of the two.
        let pending = self.pending.lock().ignore_poison().clone();
        let (state, bitmap) = usage.refresh(call.engine).await?;
        let networks = cluster_ips::networks(call.engine, &state)?;
        let random = admission::may_take_long(call.engine).then(random::jitter);
        let choice = Choice { usage: &usage, bitmap: &bitmap, pending, random };
        let mut ports = NodePorts::new(settings.node_ports, &choice, call.dry_run);
        let named: Vec<IpAddr> = usage::held_by(object).into_iter().filter_map(Held::address).collect();
        let mut tree = ServiceMut::of(object);
        let allocated = cluster_ips::allocate(tree.spec(), old, &networks, &choice, call.dry_run)
            .and_then(|addresses| ports.allocate(tree.spec(), old).map(|()| addresses));
        let addresses = allocated.map_err(|refusal| match refusal {
            Refusal::Invalid(cause) => invalid(vec![cause]),
            Refusal::Other(status) => status,
        })?;
        if call.dry_run {
            return Ok(None);
        }

        let mut chosen: Vec<Held> = ports.new.into_iter().map(Held::Port).collect();
        let mut records = Vec::new();
        for address in addresses {
            // This fails if the service's name is not valid in the record's parent reference.
            records.push(records::record(call.engine, address, call.namespace(), &name).map_err(
                |status| {
                    let why = format!("failed to allocate IP: {}", status.message);
                    invalid(vec![Cause::invalid(
                        "spec.clusterIPs",
                        &json!([named.first().map(ToString::to_string).unwrap_or_default()]),
                        &why,
                    )])
                },
            )?);
            chosen.push(Held::Address(address));
            if !named.contains(&address) {
                usage.remember(address);
            }
        }
        self.pending.lock().ignore_poison().extend(&chosen);
        Ok(Some(Allocation { addresses: self, chosen, records }))
    }

    /// Ends the reservations of values that a service has given up.
    async fn free(&self, engine: &Engine, values: &[Held], service: &str) -> Result<()> {
        let mut usage = self.usage.lock().await;
        loop {
            let (_, mut bitmap) = usage.refresh(engine).await?;
            let mut has_changed = false;
            for value in values.iter().filter(|value| !usage.holders.contains_key(value)) {
                match value {
                    Held::Port(port) => has_changed |= bitmap.ports.remove(port),
                    Held::Address(address) => {
                        let Some(record) = usage.records.get(address).filter(|own| own.service == service)
                        else {
                            continue;
                        };
                        match engine.store.delete_if(&record.seen.0, record.seen.1).await {
                            Ok(_) | Err(Error::Conflict { .. }) => {}
                            Err(error) => return Err(error.into()),
                        }
                    }
                }
            }
            if !has_changed {
                return Ok(());
            }
            if let Outcome::Written(_) =
                engine.store.commit(bitmap.write(engine.settings.node_ports)?).await?
            {
                return Ok(());
            }
        }
    }
}

impl Allocation<'_> {
    /// Adds the reservations to the write of the service. `None` if another server has taken one of the values. The caller
    /// holds the result during the transaction, since those of this server would otherwise fail each other.
    pub(super) async fn claim(
        &self,
        engine: &Engine,
        write: &mut Write,
    ) -> Result<Option<MutexGuard<'_, impl Sized + use<>>>> {
        let mut usage = self.addresses.usage.lock().await;
        let (_, mut bitmap) = usage.refresh(engine).await?;
        if self.chosen.iter().any(|value| usage.is_taken(*value, &bitmap)) {
            return Ok(None);
        }
        // The key is also written for an address alone, because Mainstay 1.0 compares nothing else.
        bitmap.ports.extend(usage.ports().chain(self.chosen.iter().copied().filter_map(Held::port)));
        let Write { seen, value, .. } = bitmap.write(engine.settings.node_ports)?;
        write.also.push((seen.0.clone(), value));
        write.others.push(seen);
        write.others.extend(self.records.iter().map(|(key, _)| (key.clone(), Revision(0))));
        write.also.extend_from_slice(&self.records);
        Ok(Some(usage))
    }
}

impl Drop for Allocation<'_> {
    fn drop(&mut self) {
        let mut pending = self.addresses.pending.lock().ignore_poison();
        for value in &self.chosen {
            pending.remove(value);
        }
    }
}

/// Frees what a service no longer has. `now` is the stored service, or `None` if it was deleted.
pub(super) async fn release(call: &Call<'_>, old: &Value, now: Option<&Value>) {
    if !is_of_services(call) {
        return;
    }
    let kept = now.map(usage::held_by).unwrap_or_default();
    let freed: Vec<Held> = usage::held_by(old).into_iter().filter(|value| !kept.contains(value)).collect();
    let service = format!("{}/{}", call.namespace(), name(old));
    if !freed.is_empty()
        && let Err(status) = Box::pin(call.engine.addresses.free(call.engine, &freed, &service)).await
    {
        log!(Warn, "the address and the ports of a service will be freed later", "service" => service, "error" => status.message);
    }
}

fn is_of_services(call: &Call<'_>) -> bool {
    call.resource.group.is_empty() && call.resource.plural == "services"
}

fn needs_something(spec: ServiceSpec<'_>, old: Option<ServiceSpec<'_>>) -> bool {
    !cluster_ips::missing(spec, old).is_empty() || node_ports::are_missing(spec, old)
}
