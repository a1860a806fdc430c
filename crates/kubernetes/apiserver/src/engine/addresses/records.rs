//! The objects of kind `IPAddress`, by which API servers reserve cluster IPs.

use std::net::IpAddr;

use kube_json::json;
use kube_model::{
    api::networking_v1::IPAddressMut,
    catalog::{Catalog, Resource},
    codec::Body,
    query::Query,
    request::{Target, Verb},
    status::{Result, Status},
    user::User,
    view::ViewMut,
};
use kube_storage::Value as Bytes;
use kube_validation::kinds::service::family_of;

use crate::engine::{Call, Engine, create::prepared};

/// The label of the records that API servers maintain, and its value.
pub(super) const MANAGED_BY: &str = "ipaddress.kubernetes.io/managed-by";
pub(super) const ALLOCATOR: &str = "ipallocator.k8s.io";

pub(super) fn resource(catalog: &Catalog) -> Result<&Resource> {
    let found = catalog.resource("networking.k8s.io", "v1", "ipaddresses");
    found.map(AsRef::as_ref).ok_or_else(Status::unknown_path)
}

/// The key and the value of the record of a service's address.
pub(super) fn record(
    engine: &Engine,
    address: IpAddr,
    namespace: &str,
    service: &str,
) -> Result<(String, Bytes)> {
    let catalog = engine.registry.catalog();
    let records = resource(&catalog)?;
    let mut object = json!({"kind": records.kind, "apiVersion": records.api_version()});
    let mut record = IPAddressMut::of(&mut object);
    record.metadata().name().set(&address.to_string());
    record.metadata().labels().insert("ipaddress.kubernetes.io/ip-family", family_of(address));
    record.metadata().labels().insert(MANAGED_BY, ALLOCATOR);
    record.spec().parent_ref().resource().set("services");
    record.spec().parent_ref().namespace().set(namespace);
    record.spec().parent_ref().name().set(service);
    let target = Target { verb: Verb::Create, ..Target::default() };
    let query = Query::default();
    let user = User::default();
    let call = Call::new(engine, records, &target, &query, &user, "kube-apiserver")?;
    let (key, value) = prepared(&call, Body::from(object))?;
    Ok((key, value.into()))
}
