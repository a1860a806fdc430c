//! `DenyServiceExternalIPs`: a service with an external IP receives the cluster's traffic to that address, whoever owns it.

use std::collections::BTreeSet;

use kube_json::Value;
use kube_model::{api::core_v1::Service, status::Result, view::View};

use crate::admission::attributes::Attributes;

pub(in crate::admission) const NAME: &str = "DenyServiceExternalIPs";

/// An update may keep or remove the addresses that a service has.
pub(super) fn check(attributes: &Attributes<'_>, service: &Value, old: Option<&Value>) -> Result<()> {
    let known: BTreeSet<&str> =
        Service::of(old.unwrap_or(&Value::Null)).spec().external_ips().texts().collect();
    let adds_none = Service::of(service).spec().external_ips().texts().all(|address| known.contains(address));
    attributes.demand(adds_none, || "Use of external IPs is denied by admission control".to_owned())
}
