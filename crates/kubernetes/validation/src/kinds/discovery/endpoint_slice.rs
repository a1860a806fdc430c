//! Endpoint slices.

use kube_model::api::discovery_v1::{Endpoint, EndpointHints, EndpointPort, EndpointSlice, EndpointSliceMut};

use crate::{kinds::core::addresses, prelude::*};

const ENDPOINTS_MAX: usize = 1000;
const ADDRESSES_MAX: usize = 100;
const PORTS_MAX: usize = 20_000;
const HINTS_MAX: usize = 8;

const MANAGED_BY: &str = "endpointslice.kubernetes.io/managed-by";
const CONTROLLERS: [&str; 2] =
    ["endpointslice-controller.k8s.io", "endpointslicemirroring-controller.k8s.io"];

pub(super) struct EndpointSlices;

impl Strategy for EndpointSlices {
    type Object<'a> = EndpointSlice<'a>;
    type Mut<'a> = EndpointSliceMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain).standard_finalizers().generation(&[
        "metadata.labels",
        "endpoints",
        "ports",
        "addressType",
    ]);

    fn prepare_create(slice: EndpointSliceMut<'_>, _: &Context<'_>) {
        drop_topology(slice);
    }

    fn prepare_update(mut slice: EndpointSliceMut<'_>, old: EndpointSlice<'_>, _: &Context<'_>) {
        if !slice.read().endpoints().same(old.endpoints()) {
            // The generation is incremented even if the changed field is then dropped.
            slice.metadata().generation().set(old.metadata().generation().get().saturating_add(1));
            drop_topology(slice);
        }
    }

    fn validate_create(slice: EndpointSlice<'_>, _: &Context<'_>, e: &mut Errors) {
        validate(slice, true, e);
    }

    fn validate_update(slice: EndpointSlice<'_>, old: EndpointSlice<'_>, _: &Context<'_>, e: &mut Errors) {
        validate(slice, !slice.endpoints().same(old.endpoints()), e);
        e.check(slice.address_type()).unchanged(old.address_type());
    }

    fn warnings(slice: EndpointSlice<'_>, old: Option<EndpointSlice<'_>>, _: &Context<'_>, w: &mut Warnings) {
        if slice.address_type() == "FQDN" {
            if old.is_none() {
                w.add("spec.addressType: FQDN endpoints are deprecated");
            }
        } else if !slice.metadata().labels().get(MANAGED_BY).is_any(&CONTROLLERS) {
            slice
                .endpoints()
                .iter()
                .flat_map(Endpoint::addresses)
                .for_each(|address| addresses::warn_ip(address, w));
        }
    }
}

fn validate(slice: EndpointSlice<'_>, has_new_endpoints: bool, e: &mut Errors) {
    e.check(slice.address_type()).required().one_of(&["FQDN", "IPv4", "IPv6"]);
    let is_short = e.check(slice.endpoints()).max_items(ENDPOINTS_MAX).ok();
    for one in slice.endpoints() {
        e.check(one.addresses()).required().max_items(ADDRESSES_MAX);
        if is_short && has_new_endpoints {
            endpoint(one, slice.address_type().get(), e);
        }
    }
    if e.check(slice.ports()).max_items(PORTS_MAX).ok() {
        for port in slice.ports() {
            if !port.name().is_empty() {
                e.check(port.name()).format(Format::DnsLabel);
            }
            e.check(port.protocol()).one_of(&["SCTP", "TCP", "UDP"]);
            e.check(port.app_protocol()).format(Format::QualifiedName);
        }
        e.unique(slice.ports().iter().map(EndpointPort::name));
    }
}

/// The field is read-only in this API version.
fn drop_topology(mut slice: EndpointSliceMut<'_>) {
    slice.endpoints().into_iter().for_each(|mut endpoint| endpoint.deprecated_topology().clear());
}

fn endpoint(endpoint: Endpoint<'_>, kind: &str, e: &mut Errors) {
    for address in endpoint.addresses() {
        let format = match kind {
            "IPv4" => Format::LegacyIp,
            "IPv6" => Format::Ip,
            "FQDN" => {
                e.fully_qualified_domain(address);
                continue;
            }
            _ => break,
        };
        if e.check(address).format(format).ok() {
            if parse_ip(address.get()).is_some_and(|parsed| parsed.is_ipv4() != (kind == "IPv4")) {
                e.invalid_value(endpoint.addresses(), address, format!("must be an {kind} address"));
            }
            addresses::routable(address, e);
        }
    }
    e.check(endpoint.node_name()).format(Format::DnsSubdomain);
    e.check(endpoint.hostname()).format(Format::DnsLabel);
    hints(endpoint.hints(), e);
}

fn hints(hints: EndpointHints<'_>, e: &mut Errors) {
    let zones: Vec<Text<'_>> = hints.for_zones().iter().map(|zone| zone.name()).collect();
    let nodes: Vec<Text<'_>> = hints.for_nodes().iter().map(|node| node.name()).collect();
    let lists = [
        (hints.for_zones().node(), zones, Format::LabelValue),
        (hints.for_nodes().node(), nodes, Format::DnsSubdomain),
    ];
    for (list, names, format) in lists {
        if names.len() > HINTS_MAX {
            return e.too_many(list, names.len(), HINTS_MAX);
        }
        e.unique(names.iter().copied());
        for name in names {
            e.check(name).format(format);
        }
    }
}
