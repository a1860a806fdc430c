//! Allocates cluster IPs and node ports.
//!
//! The stored services show which ones are in use. Every allocation also writes one common key. If two
//! servers allocate at the same time, only one of their transactions succeeds.

use std::{collections::BTreeSet, net::Ipv4Addr};

use base64::{Engine, engine::general_purpose::STANDARD};

use kube_storage::{At, Revision, Seen, Value as Bytes};
use serde_json::{Value, json};
use telemetry::log;
use tokio::sync::{Mutex, MutexGuard};

use super::{Call, create::prepared};
use crate::{
    admission,
    catalog::{Catalog, Resource},
    codec::{self, Body},
    media::Media,
    object::{at, list, name, number, set, text},
    query::Query,
    request::Target,
    status::{Cause, Result, Status},
};

/// The key in which kube-apiserver stores the allocated node ports.
const PORTS_KEY: &str = "ranges/servicenodeports";

/// Serializes the allocations of this server. Concurrent ones would make each other's transactions fail.
#[derive(Debug, Default)]
pub(crate) struct Addresses(Mutex<()>);

/// An allocation. It is valid only if the service is written while `seen` is unchanged.
pub(super) struct Gift<'a> {
    pub(super) seen: Seen,
    /// Keys and values to write in the same transaction as the service: the common key, and the record of a new address.
    pub(super) also: Vec<(String, Bytes)>,
    _turn: Option<MutexGuard<'a, ()>>,
}

/// Cluster IPs and node ports of the other services.
#[derive(Default)]
struct Taken {
    addresses: BTreeSet<String>,
    ports: BTreeSet<i64>,
}

impl Addresses {
    /// Allocates the cluster IP and node ports that a service needs. The caller writes the returned key in
    /// the same transaction as the service, and keeps the allocation until then.
    pub(super) async fn give(
        &self,
        call: &Call<'_>,
        object: &mut Value,
        old: Option<&Value>,
    ) -> Result<Option<Gift<'_>>> {
        if !is_of_services(call) || !call.target.subresource.is_empty() {
            return Ok(None);
        }
        let kind = match text(object, "spec.type") {
            "" => "ClusterIP".to_owned(),
            kind => kind.to_owned(),
        };
        if kind == "ExternalName" {
            return Ok(None);
        }
        let had = old.map(|old| text(old, "spec.clusterIP")).unwrap_or_default();
        let wants_address = text(object, "spec.clusterIP").is_empty() && had.is_empty();
        let wants_ports = matches!(kind.as_str(), "NodePort" | "LoadBalancer");
        let parts = [
            "spec.type",
            "spec.clusterIP",
            "spec.clusterIPs",
            "spec.ports",
            "spec.allocateLoadBalancerNodePorts",
        ];
        let is_same = |path: &&str| old.is_some_and(|old| at(object, path) == at(old, path));
        // Most updates allocate nothing. They do not have to read all services.
        if !wants_address && parts.iter().all(is_same) {
            return Ok(None);
        }
        if !wants_address && !wants_ports && text(object, "spec.clusterIP") == had {
            return Ok(None);
        }
        let turn = self.0.lock().await;
        let state = call.shared.store.state(At::Latest).await?;
        let prefix = call.shared.store.prefix_of(&call.resource.storage, "");
        let own = old.map(|old| text(old, "metadata.uid"));
        let mut taken = Taken::default();
        for entry in state.prefix(&prefix) {
            let service = codec::glance(call.resource, &entry.value, entry.mod_revision.0, &["spec"])?;
            if own != Some(text(&service, "metadata.uid")) {
                taken.addresses.insert(text(&service, "spec.clusterIP").to_owned());
                let ports = list(&service, "spec.ports").iter();
                taken.ports.extend(ports.filter_map(|port| number(port, "nodePort")));
            }
        }
        let catalog = call.shared.catalog();
        let records = records(&catalog)?;
        let prefix = call.shared.store.prefix_of(&records.storage, "");
        for entry in state.prefix(&prefix) {
            let key = entry.key.to_string();
            if key.strip_prefix(&prefix).is_some_and(|address| taken.addresses.contains(address)) {
                continue;
            }
            let record = codec::glance(records, &entry.value, entry.mod_revision.0, &["spec"])?;
            // Records of services are ignored, because the services themselves were counted. Others are addresses that users
            // have reserved.
            if text(&record, "spec.parentRef.resource") != "services" {
                taken.addresses.insert(name(&record).to_owned());
            }
        }
        if wants_address {
            let range = call.shared.settings.addresses;
            let free = range.free(|address| taken.addresses.contains(&address.to_string()));
            let free =
                free.ok_or_else(|| Status::internal("failed to allocate a serviceIP: range is full"))?;
            set(object, "spec.clusterIP", free.to_string());
        } else {
            check(call, object, had, &taken)?;
        }
        let address = text(object, "spec.clusterIP").to_owned();
        if !address.is_empty() {
            set(object, "spec.clusterIPs", json!([address]));
        }
        let is_new = !matches!(address.as_str(), "" | "None") && address != had;
        let has_new_port = wants_ports && give_ports(call, object, old, &mut taken)?;
        if !is_new && !has_new_port {
            return Ok(None);
        }
        let key = call.shared.store.own_key(PORTS_KEY);
        let revision = state.get(&key).map(|entry| entry.mod_revision).unwrap_or_default();
        let ports = call.shared.settings.node_ports;
        let bits = STANDARD.encode(ports.bits(taken.ports.iter().copied()));
        let range = json!({"kind": "RangeAllocation", "apiVersion": "v1", "metadata": {}, "range": ports.to_string(), "data": bits});
        let mut also = vec![(key.clone(), codec::write(Media::Protobuf, &range, false)?.into())];
        if is_new {
            also.push(record(call, records, &address, object)?);
        }
        // Webhooks can take long, and can write services themselves, so the lock is released. Two requests can then allocate the
        // same values; one of them fails its transaction and tries again.
        let turn = (!admission::may_take_long(call.shared)).then_some(turn);
        Ok(Some(Gift { seen: (key, revision), also, _turn: turn }))
    }
}

fn is_of_services(call: &Call<'_>) -> bool {
    call.resource.group.is_empty() && call.resource.plural == "services"
}

/// The resource `ipaddresses`, whose objects record the use of addresses.
fn records(catalog: &Catalog) -> Result<&Resource> {
    let found = catalog.resource("networking.k8s.io", "v1", "ipaddresses");
    found.map(AsRef::as_ref).ok_or_else(Status::unknown_path)
}

/// The key and the value of an address's record. If they were missing, kube-apiserver would have to repair them when it takes
/// over the store.
fn record(call: &Call<'_>, records: &Resource, address: &str, service: &Value) -> Result<(String, Bytes)> {
    let object = json!({
        "kind": records.kind, "apiVersion": records.api_version(),
        "metadata": {"name": address, "labels": {"ipaddress.kubernetes.io/ip-family": "IPv4", "ipaddress.kubernetes.io/managed-by": "ipallocator.k8s.io"}},
        "spec": {"parentRef": {"resource": "services", "namespace": call.namespace(), "name": name(service)}},
    });
    let (target, query) = (Target { verb: "create".into(), ..Target::default() }, Query::default());
    let call = Call::new(call.shared, records, &target, &query, call.user, "kube-apiserver")?;
    let (key, value) = prepared(&call, Body::from(object))?;
    Ok((key, value.into()))
}

/// Removes the record of an address that a service had until `revision`. `now` is the changed service, or `None` if it was
/// deleted.
pub(super) async fn release(call: &Call<'_>, old: &Value, now: Option<&Value>, revision: Revision) {
    let address = text(old, "spec.clusterIP");
    let has_it = now.is_some_and(|now| text(now, "spec.clusterIP") == address);
    if !is_of_services(call) || matches!(address, "" | "None") || has_it {
        return;
    }
    let catalog = call.shared.catalog();
    let Ok(records) = records(&catalog) else { return };
    let store = &call.shared.store;
    let key = store.key(&records.storage, "", address);
    let written = store.cache.any().get(&key).map(|entry| entry.mod_revision);
    // A newer record belongs to the next service with this address. If the removal fails, that service replaces the record.
    if let Some(written) = written.filter(|written| *written < revision)
        && let Err(error) = store.delete_if(key, written).await
    {
        log!(Warn, "cannot remove the record of an address", "address" => address, "error" => error.to_string());
    }
}

/// Allocates node ports: the requested port, the previous one, or a free one. Returns whether any port is
/// new.
fn give_ports(call: &Call<'_>, object: &mut Value, old: Option<&Value>, taken: &mut Taken) -> Result<bool> {
    let mut is_new = false;
    let range = call.shared.settings.node_ports;
    let before = old.map(|old| list(old, "spec.ports").to_vec()).unwrap_or_default();
    // Some load balancers need no node ports. A port that the client has chosen is still allocated.
    let needs_none = text(object, "spec.type") == "LoadBalancer"
        && at(object, "spec.allocateLoadBalancerNodePorts") == Some(&Value::Bool(false));
    // A service can use the same node port for several protocols, as DNS does.
    let (others, mut own) = (taken.ports.clone(), BTreeSet::new());
    for (index, port) in object["spec"]["ports"].as_array_mut().into_iter().flatten().enumerate() {
        let protocol = match text(port, "protocol") {
            "" => "TCP".to_owned(),
            protocol => protocol.to_owned(),
        };
        let same = |old: &&Value| old["port"] == port["port"] && text(old, "protocol") == protocol;
        let had = before.iter().find(same).and_then(|old| number(old, "nodePort"));
        let wanted = number(port, "nodePort").filter(|port| *port > 0);
        if wanted.is_none() && needs_none {
            continue;
        }
        if let Some(wanted) = wanted.filter(|wanted| had != Some(*wanted)) {
            let is_taken = others.contains(&wanted) || own.contains(&(wanted, protocol.clone()));
            let why = match is_taken {
                true => "provided port is already allocated".to_owned(),
                false if range.contains(wanted) => String::new(),
                false => {
                    format!("provided port is not in the valid range. The range of valid ports is {range}")
                }
            };
            if !why.is_empty() {
                let cause = Cause::invalid(format!("spec.ports[{index}].nodePort"), &wanted.into(), &why);
                return Err(Status::invalid(call.resource.named_kind(), &call.target.name, vec![cause]));
            }
        }
        let port_number = wanted.or(had).or_else(|| range.free(|port| taken.ports.contains(&port)));
        let port_number =
            port_number.ok_or_else(|| Status::internal("failed to allocate a nodePort: range is full"))?;
        set(port, "nodePort", port_number);
        is_new |= had != Some(port_number);
        taken.ports.insert(port_number);
        own.insert((port_number, protocol));
    }
    Ok(is_new)
}

/// Checks a cluster IP that the client has chosen.
fn check(call: &Call<'_>, object: &Value, had: &str, taken: &Taken) -> Result<()> {
    let wanted = text(object, "spec.clusterIP");
    if matches!(wanted, "" | "None") || wanted == had {
        return Ok(());
    }
    let range = call.shared.settings.addresses;
    let why = match wanted.parse::<Ipv4Addr>() {
        Err(_) => "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)".to_owned(),
        Ok(_) if taken.addresses.contains(wanted) => {
            format!("failed to allocate IP {wanted}: provided IP is already allocated")
        }
        Ok(address) if !range.contains(address) => format!(
            "failed to allocate IP {wanted}: the provided IP ({wanted}) is not in the valid range. The range of valid IPs is {range}"
        ),
        Ok(_) => return Ok(()),
    };
    let value = at(object, "spec.clusterIP").cloned().unwrap_or_default();
    let cause = Cause::invalid("spec.clusterIPs", &json!([value]), &why);
    Err(Status::invalid(call.resource.named_kind(), text(object, "metadata.name"), vec![cause]))
}
