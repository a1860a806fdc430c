//! Gives a service an address of each of its IP families.

use std::{net::IpAddr, ops::Range};

use kube_model::{
    api::{
        core_v1::{ServiceSpec, ServiceSpecMut},
        networking_v1::ServiceCIDR,
    },
    codec,
    net::{Cidr, parse_ip},
    status::{Cause, Result, Status},
    view::View,
};
use kube_storage::{Snapshot, raw};
use kube_validation::kinds::service::{is_external_name, is_headless};

use super::{Choice, Held, Refusal};
use crate::{engine::Engine, ranges::AddressRange};

/// The indexes in `ipFamilies` for which the write allocates an address. Validation refuses changes at any other index.
pub(super) fn missing(spec: ServiceSpec<'_>, old: Option<ServiceSpec<'_>>) -> Range<usize> {
    if is_external_name(spec) || is_headless(spec) || old.is_some_and(is_headless) {
        return 0..0;
    }
    old.map_or(0, |old| old.cluster_ips().len())..spec.ip_families().len()
}

/// The networks from `--service-cluster-ip-range`, followed by the service CIDRs that accept new services.
pub(super) fn networks(engine: &Engine, state: &Snapshot) -> Result<Vec<AddressRange>> {
    let mut networks = engine.settings.addresses.networks().to_vec();
    let catalog = engine.registry.catalog();
    let Some(resource) = catalog.resource("networking.k8s.io", "v1", "servicecidrs") else {
        return Ok(networks);
    };
    for entry in state.prefix(&engine.store.prefix_of(&resource.storage, "")) {
        let object = codec::glance(resource, raw(entry), &["metadata", "spec", "status"])?;
        let range = ServiceCIDR::of(&object);
        let is_closed = range.metadata().deletion_timestamp().is_set()
            || range
                .status()
                .conditions()
                .iter()
                .any(|one| one.r#type() == "Ready" && one.status() != "True");
        if !is_closed {
            networks.extend(range.spec().cidrs().texts().filter_map(Cidr::parse).map(AddressRange::new));
        }
    }
    Ok(networks)
}

/// Fills in `clusterIPs` and `clusterIP`, and returns the addresses that are new.
pub(super) fn allocate(
    mut spec: ServiceSpecMut<'_>,
    old: Option<ServiceSpec<'_>>,
    networks: &[AddressRange],
    choice: &Choice<'_>,
    dry_run: bool,
) -> std::result::Result<Vec<IpAddr>, Refusal> {
    let mut allocated = Vec::new();
    for index in missing(spec.read(), old) {
        let list = spec.read().cluster_ips();
        let family = spec.read().ip_families().get(index);
        let is_ipv6 = family == "IPv6";
        let mut networks = networks.iter().filter(|network| network.is_ipv6() == is_ipv6);
        if let Some(wanted) = parse_ip(list.get(index).get()) {
            let first = networks.clone().next().map(ToString::to_string).unwrap_or_default();
            // In a dry run, kube-apiserver does not check the addresses in use, and its message differs.
            let why = match (networks.any(|network| network.contains(wanted)), dry_run) {
                (false, true) => format!(
                    "the provided IP ({wanted}) is not in the valid range. The range of valid IPs is {first}"
                ),
                (false, false) => "the provided network does not match the current range".to_owned(),
                (true, false) if choice.is_taken(Held::Address(wanted)) => {
                    "provided IP is already allocated".to_owned()
                }
                (true, _) => {
                    allocated.push(wanted);
                    continue;
                }
            };
            let why = format!("failed to allocate IP {wanted}: {why}");
            return Err(Refusal::Invalid(Cause::invalid("spec.clusterIPs", list.json(), &why)));
        }
        let free = networks.find_map(|network| {
            let after = choice.random.map(|number| network.pick(number)).or(choice.usage.latest(is_ipv6));
            network.free(after, |address| choice.is_taken(Held::Address(address)))
        });
        let free = free.ok_or_else(|| {
            Refusal::Other(Status::internal("failed to allocate a serviceIP: range is full"))
        })?;
        spec.cluster_ips().push_text(&free.to_string());
        spec.cluster_ip().set_default(&free.to_string());
        allocated.push(free);
    }
    Ok(allocated)
}
