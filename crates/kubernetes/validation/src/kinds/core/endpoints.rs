//! Endpoints: the addresses behind a service, in the older form that predates endpoint slices.

use kube_model::api::core_v1::{EndpointAddress, EndpointSubset, Endpoints, EndpointsMut};

use super::addresses;
use crate::prelude::*;

const MANAGED_BY: &str = "endpoints.kubernetes.io/managed-by";

pub(super) struct AllEndpoints;

impl Strategy for AllEndpoints {
    type Object<'a> = Endpoints<'a>;
    type Mut<'a> = EndpointsMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain)
        .standard_finalizers()
        .upsert()
        .deprecated("v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice");

    fn validate_create(endpoints: Endpoints<'_>, _: &Context<'_>, e: &mut Errors) {
        endpoints.subsets().iter().for_each(|one| subset(one, e));
    }

    fn validate_update(endpoints: Endpoints<'_>, _: Endpoints<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(endpoints, cx, e);
    }

    fn warnings(endpoints: Endpoints<'_>, _: Option<Endpoints<'_>>, _: &Context<'_>, w: &mut Warnings) {
        if endpoints.metadata().labels().get(MANAGED_BY) != "endpoint-controller" {
            let all = endpoints.subsets().iter().flat_map(all_addresses);
            all.for_each(|address| addresses::warn_ip(address.ip(), w));
        }
    }
}

fn all_addresses(subset: EndpointSubset<'_>) -> impl Iterator<Item = EndpointAddress<'_>> {
    subset.addresses().iter().chain(subset.not_ready_addresses())
}

fn subset(subset: EndpointSubset<'_>, e: &mut Errors) {
    if all_addresses(subset).next().is_none() {
        e.required(subset, "must specify `addresses` or `notReadyAddresses`");
    }
    for address in all_addresses(subset) {
        let ip = address.ip();
        e.check(ip).format(Format::LegacyIp);
        e.check(address.hostname()).optional().format(Format::DnsLabel);
        e.check(address.node_name()).format(Format::DnsSubdomain);
        e.check(ip).that(parse_ip(ip.get()).is_some(), "must be a valid IP address");
        addresses::routable(ip, e);
    }
    for port in subset.ports() {
        if port.name().is_set() || subset.ports().len() > 1 {
            e.check(port.name()).required().format(Format::DnsLabel);
        }
        e.check(port.port()).port();
        e.check(port.protocol()).required().one_of(&["SCTP", "TCP", "UDP"]);
        e.check(port.app_protocol()).format(Format::QualifiedName);
    }
}
