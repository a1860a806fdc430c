//! The cluster IPs of a service, their IP families, and the IP family policy.

use std::net::IpAddr;

use kube_json::Value;
use kube_model::api::core_v1::{Service, ServiceMut, ServiceSpec, ServiceSpecMut};

use super::{
    SET_ONCE, ports,
    types::{is_external_name, is_headless},
};
use crate::prelude::*;

const FAMILIES: [&str; 2] = ["IPv4", "IPv6"];
const SINGLE: &str = "SingleStack";
const PREFER_DUAL: &str = "PreferDualStack";
const REQUIRE_DUAL: &str = "RequireDualStack";

/// The name of an address's family.
pub fn family_of(address: IpAddr) -> &'static str {
    FAMILIES[usize::from(address.is_ipv6())]
}

/// Fills in all address and port fields that need no allocation: fields that an update has omitted, `clusterIPs`, the
/// policy and the families. `configured` are the families of the cluster, the primary one first.
///
/// # Errors
/// If these fields contradict each other or the cluster. Nothing can be allocated then.
pub fn complete(service: &mut Value, old: Option<&Value>, configured: &[&str]) -> Result<(), Vec<Cause>> {
    let old = old.map(|old| Service::of(old).spec());
    let mut tree = ServiceMut::of(service);
    let mut spec = tree.spec();
    if let Some(old) = old {
        ports::keep_allocated(spec.reborrow(), old);
    }
    list_addresses(spec.reborrow(), old);
    if is_external_name(spec.read()) {
        return Ok(());
    }
    let old = old.filter(|old| !is_external_name(*old));
    // An unchanged service does not gain a family when the cluster does, and is not refused when the cluster loses a
    // family.
    if old.is_some_and(|old| asks_for_the_same(spec.read(), old)) {
        return Ok(());
    }
    refuse(service, validate)?;
    choose_policy(ServiceMut::of(service).spec(), old);
    refuse(service, |spec, e| {
        agree_with_policy(spec, old, e);
        addresses_are_configured(spec, configured, e);
    })?;
    if !stands_alone(Service::of(service).spec()) {
        refuse(service, |spec, e| families_are_configured(spec, configured, e))?;
    }
    choose_families(ServiceMut::of(service).spec(), configured);
    Ok(())
}

fn refuse(service: &Value, rule: impl FnOnce(ServiceSpec<'_>, &mut Errors)) -> Result<(), Vec<Cause>> {
    let mut e = Errors::default();
    rule(Service::of(service).spec(), &mut e);
    if e.is_empty() { Ok(()) } else { Err(e.into_causes()) }
}

/// Whether the service is independent of the cluster's networks: it is headless, and has no selector.
fn stands_alone(spec: ServiceSpec<'_>) -> bool {
    is_headless(spec) && spec.selector().is_empty()
}

fn asks_for_the_same(spec: ServiceSpec<'_>, old: ServiceSpec<'_>) -> bool {
    old.ip_families().is_set()
        && spec.ip_families().same(old.ip_families())
        && spec.ip_family_policy().same(old.ip_family_policy())
        && spec.cluster_ips().same(old.cluster_ips())
}

/// Makes `clusterIPs` follow `clusterIP`, for clients that know only the latter.
fn list_addresses(mut spec: ServiceSpecMut<'_>, old: Option<ServiceSpec<'_>>) {
    let mut follows = spec.read().cluster_ips().is_empty();
    if let Some(old) = old {
        if !is_external_name(old) && !is_external_name(spec.read()) {
            spec.cluster_ip().set_default(old.cluster_ip().get());
        }
        if follows {
            spec.cluster_ips().copy_from(old.cluster_ips());
        }
        follows = spec.read().cluster_ips().same(old.cluster_ips())
            && !spec.read().cluster_ip().same(old.cluster_ips().first());
    }
    if follows {
        let first = spec.read().cluster_ip().opt().map(str::to_owned);
        spec.cluster_ips().set(first.as_deref());
    }
}

/// Sets the policy if there is none. A service that goes back to single-stack loses its second address and family.
fn choose_policy(mut spec: ServiceSpecMut<'_>, old: Option<ServiceSpec<'_>>) {
    let usual = if stands_alone(spec.read()) { REQUIRE_DUAL } else { SINGLE };
    spec.ip_family_policy().set_default(old.and_then(|old| old.ip_family_policy().opt()).unwrap_or(usual));
    let Some(old) = old.filter(|_| spec.read().ip_family_policy() == SINGLE) else { return };
    if spec.read().cluster_ips().same(old.cluster_ips()) {
        spec.cluster_ips().set(old.cluster_ips().texts().take(1));
    }
    if spec.read().ip_families().same(old.ip_families()) {
        spec.ip_families().set(old.ip_families().texts().take(1));
    }
}

fn agree_with_policy(spec: ServiceSpec<'_>, old: Option<ServiceSpec<'_>>, e: &mut Errors) {
    let policy = spec.ip_family_policy();
    let lists = [
        (spec.cluster_ips(), old.map(ServiceSpec::cluster_ips), "cluster IP", "cluster IPs"),
        (spec.ip_families(), old.map(ServiceSpec::ip_families), "IP family", "IP families"),
    ];
    for (list, before, one, several) in lists {
        if policy == SINGLE && list.len() > 1 {
            e.invalid(
                policy,
                format!("must be '{REQUIRE_DUAL}' or '{PREFER_DUAL}' when multiple {several} are specified"),
            );
        }
        if policy != SINGLE && list.len() == 1 && before.is_some_and(|before| before.len() > 1) {
            e.invalid(policy, format!("must be '{SINGLE}' to release the secondary {one}"));
        }
    }
}

/// Checks the addresses that have no entry in `ipFamilies`.
fn addresses_are_configured(spec: ServiceSpec<'_>, configured: &[&str], e: &mut Errors) {
    for address in spec.cluster_ips().iter().skip(spec.ip_families().len()) {
        if let Some(family) =
            parse_ip(address.get()).map(family_of).filter(|family| !configured.contains(family))
        {
            e.invalid_value(
                address,
                spec.cluster_ips(),
                format!("{family} is not configured on this cluster"),
            );
        }
    }
}

fn families_are_configured(spec: ServiceSpec<'_>, configured: &[&str], e: &mut Errors) {
    if spec.ip_family_policy() == REQUIRE_DUAL && configured.len() < 2 {
        e.invalid(spec.ip_family_policy(), "this cluster is not configured for dual-stack services");
    }
    for family in spec.ip_families() {
        e.check(family).that(family.is_any(configured), "not configured on this cluster");
    }
}

/// Takes the families from `ipFamilies` first, then from the service's addresses, and then from the cluster's
/// configuration.
fn choose_families(mut spec: ServiceSpecMut<'_>, configured: &[&str]) {
    let read = spec.read();
    let mut families: Vec<String> = read.ip_families().texts().map(str::to_owned).collect();
    let mut candidates: Vec<&str> = read.cluster_ips().texts().filter_map(parse_ip).map(family_of).collect();
    candidates.extend(configured);
    if stands_alone(read) {
        candidates.extend(FAMILIES);
    }
    for family in candidates {
        if !families.iter().any(|known| known == family) {
            families.push(family.to_owned());
        }
    }
    families.truncate(if read.ip_family_policy() == SINGLE { 1 } else { 2 });
    spec.ip_families().set(families);
}

pub(super) fn validate(spec: ServiceSpec<'_>, e: &mut Errors) {
    if is_external_name(spec) {
        return;
    }
    let addresses = spec.cluster_ips();
    let families = spec.ip_families();
    match spec.cluster_ip().opt() {
        Some(first) => e
            .check(addresses)
            .required()
            .that(addresses.first() == first, "first value must match `clusterIP`"),
        None => {
            e.check(addresses).that(addresses.is_empty(), "must be empty when `clusterIP` is not specified")
        }
    };
    for family in families {
        e.check(family).one_of(&FAMILIES);
    }
    e.unique(families.iter());
    e.check(spec.ip_family_policy()).one_of(&[PREFER_DUAL, REQUIRE_DUAL, SINGLE]);

    let errors_before = e.len();
    let begins_with_none = addresses.first() == "None";
    e.check(addresses)
        .that(!begins_with_none || addresses.len() == 1, "'None' must be the first and only value");
    for address in addresses.iter().filter(|address| !begins_with_none || *address != "None") {
        e.check(address).format(Format::LegacyIp);
    }
    let are_addresses = e.len() == errors_before;
    e.check(addresses).that(addresses.len() <= 2, "may only hold up to 2 values");
    if !are_addresses {
        return;
    }
    let found: Vec<&str> = addresses.texts().filter_map(parse_ip).map(family_of).collect();
    let is_dual = FAMILIES.iter().all(|family| found.contains(family));
    e.check(addresses).that(found.len() < 2 || is_dual, "may specify no more than one IP for each IP family");
    for (index, (found, wanted)) in found.iter().zip(families).enumerate() {
        if wanted.is_any(&FAMILIES) && wanted != *found {
            e.invalid(
                addresses.get(index),
                format!("expected an {wanted} value as indicated by `ipFamilies[{index}]`"),
            );
        }
    }
}

/// An update can add or release the second address, but cannot replace an address.
pub(super) fn validate_change(spec: ServiceSpec<'_>, old: ServiceSpec<'_>, e: &mut Errors) {
    keep_common_part(spec.cluster_ips(), old.cluster_ips(), e);
    if !is_headless(spec) && !is_headless(old) {
        keep_common_part(spec.ip_families(), old.ip_families(), e);
    }
}

fn keep_common_part(list: List<'_, Text<'_>>, old: List<'_, Text<'_>>, e: &mut Errors) {
    for (now, _) in list.iter().zip(old).filter(|(now, before)| now.get() != before.get()) {
        e.invalid_value(now, list, SET_ONCE);
    }
}
