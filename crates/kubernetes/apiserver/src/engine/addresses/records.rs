//! The objects of kind `IPAddress` that record the cluster IPs. If they were missing, kube-apiserver would have to repair them when
//! it takes over the store.

use std::net::IpAddr;

use kube_json::{Value, json};
use kube_model::{
    api::{core_v1::Service, networking_v1::IPAddressMut},
    catalog::{Catalog, Resource},
    net::parse_ip,
    query::Query,
    request::{Target, Verb},
    status::{Result, Status},
    view::{View, ViewMut},
};
use kube_storage::{Revision, Value as Bytes};
use kube_validation::kinds::service::family_of;
use telemetry::log;

use super::is_of_services;
use crate::engine::{Call, create::prepared};
use kube_model::codec::Body;

pub(super) fn resource(catalog: &Catalog) -> Result<&Resource> {
    let found = catalog.resource("networking.k8s.io", "v1", "ipaddresses");
    found.map(AsRef::as_ref).ok_or_else(Status::unknown_path)
}

/// The key and the value of the record of a service's address.
pub(super) fn record(call: &Call<'_>, address: IpAddr, service: &str) -> Result<(String, Bytes)> {
    let catalog = call.engine.registry.catalog();
    let records = resource(&catalog)?;
    let mut object = json!({"kind": records.kind, "apiVersion": records.api_version()});
    let mut record = IPAddressMut::of(&mut object);
    record.metadata().name().set(&address.to_string());
    record.metadata().labels().insert("ipaddress.kubernetes.io/ip-family", family_of(address));
    record.metadata().labels().insert("ipaddress.kubernetes.io/managed-by", "ipallocator.k8s.io");
    record.spec().parent_ref().resource().set("services");
    record.spec().parent_ref().namespace().set(call.namespace());
    record.spec().parent_ref().name().set(service);
    let target = Target { verb: Verb::Create, ..Target::default() };
    let query = Query::default();
    let call = Call::new(call.engine, records, &target, &query, call.user, "kube-apiserver")?;
    let (key, value) = prepared(&call, Body::from(object))?;
    Ok((key, value.into()))
}

/// Removes the records of the addresses that a service had until `revision`. `now` is the updated service, or `None` if
/// it was deleted.
pub(in crate::engine) async fn release(
    call: &Call<'_>,
    old: &Value,
    now: Option<&Value>,
    revision: Revision,
) {
    if !is_of_services(call) {
        return;
    }
    let catalog = call.engine.registry.catalog();
    let store = &call.engine.store;
    let Ok(records) = resource(&catalog) else { return };
    let kept = now.map(addresses).unwrap_or_default();
    for address in addresses(old).into_iter().filter(|address| !kept.contains(address)) {
        let key = store.key(&records.storage, "", &address.to_string());
        let written = store.cache.any().get(&key).map(|entry| entry.mod_revision);
        // A newer record belongs to another service that has since received this address. If the removal fails, the
        // next service with this address overwrites the record.
        if let Some(written) = written.filter(|written| *written < revision)
            && let Err(error) = store.delete_if(key, written).await
        {
            log!(Warn, "cannot remove the record of an address", "address" => address.to_string(), "error" => error.to_string());
        }
    }
}

/// The cluster IPs of a service.
pub(super) fn addresses(service: &Value) -> Vec<IpAddr> {
    Service::of(service).spec().cluster_ips().texts().filter_map(parse_ip).collect()
}
