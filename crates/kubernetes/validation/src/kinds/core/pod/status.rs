//! The status of a pod, which the scheduler and the kubelet write.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kube_model::api::core_v1::{ContainerStatusMut, Pod, PodIP, PodMut, PodStatusMut};

use super::container_status;
use crate::{
    kinds::core::{
        addresses, internal,
        pod_spec::{annotations, regular_and_init},
        resources,
    },
    prelude::*,
};

pub(crate) struct Status;

impl Subresource for Status {
    type Object<'a> = Pod<'a>;
    type Mut<'a> = PodMut<'a>;
    const RESETS: &'static [&'static str] =
        &["spec", "metadata.deletionTimestamp", "metadata.ownerReferences"];

    /// A client that predates a field must not erase it.
    fn prepare(mut pod: PodMut<'_>, old: Pod<'_>, _: &Context<'_>) {
        let mut status = pod.status();
        let old = old.status();
        status.qos_class().set_default(old.qos_class().get());
        status.observed_generation().set_default(old.observed_generation().get());
        if status.resource_claim_statuses().json().is_null() {
            status.resource_claim_statuses().copy_from(old.resource_claim_statuses());
        }
        if !status.extended_resource_claim_status().is_set() {
            status.extended_resource_claim_status().copy_from(old.extended_resource_claim_status());
        }
        let mut generations: BTreeMap<&str, VecDeque<i64>> = BTreeMap::new();
        for condition in old.conditions() {
            generations
                .entry(condition.r#type().get())
                .or_default()
                .push_back(condition.observed_generation().get());
        }
        for mut condition in status.conditions() {
            let known = generations.get_mut(condition.read().r#type().get()).and_then(VecDeque::pop_front);
            condition.observed_generation().set_default(known.unwrap_or_default());
        }
        status.volume_health().clear();
        status.node_allocatable_resource_claim_statuses().clear();
        each_container(status, |mut container| {
            container.volume_mounts().into_iter().for_each(|mut mount| mount.volume_status().clear());
        });
    }

    fn validate(pod: Pod<'_>, old: Pod<'_>, _: &Context<'_>, e: &mut Errors) {
        const NEGATIVE: &str = "must be a non-negative integer";
        let status = pod.status();
        annotations::unchanged(pod.metadata().annotations(), old.metadata().annotations(), e);
        annotations::validate(pod.metadata().annotations(), pod.spec(), e);
        for condition in status.conditions() {
            let generation = condition.observed_generation();
            e.check(generation).that(generation.get() >= 0, NEGATIVE);
            e.check(condition.r#type().at(&condition.field_path().child("Type")))
                .format(Format::QualifiedName);
        }
        let nominated = status.nominated_node_name();
        if nominated.is_set() && !nominated.same(old.status().nominated_node_name()) {
            e.check(nominated).format(Format::DnsSubdomain);
            if old.spec().node_name().is_set() && release::is_on("ClearingNominatedNodeNameAfterBinding") {
                e.forbidden(nominated, "may not be set on pods that are already bound to a node");
            }
        }
        e.check(status.observed_generation()).that(status.observed_generation().get() >= 0, NEGATIVE);
        e.check(status.qos_class()).immutable(old.status().qos_class());
        container_status::restarts(pod, old, e);
        claims(pod, e);
        extended_claim(pod, e);
        ips(status.pod_ips(), e);
        if status.pod_ips().is_set() && !status.pod_ip().is_set() {
            internal::invalid(
                e,
                status.pod_ips(),
                "podIP and podIPs must either both be set or both be unset",
            );
        }
        if let Some(first) = status.host_ips().first().given().map(|first| first.ip()) {
            e.check(first).that(first.get() == status.host_ip().get(), "must be equal to `hostIP`");
        }
        ips(status.host_ips().cast(), e);
        container_status::validate(pod, e);
    }

    fn warnings(pod: Pod<'_>, _: Pod<'_>, _: &Context<'_>, w: &mut Warnings) {
        pod.status().pod_ips().iter().for_each(|address| addresses::warn_ip(address.ip(), w));
        pod.status().host_ips().iter().for_each(|address| addresses::warn_ip(address.ip(), w));
    }
}

fn each_container(mut status: PodStatusMut<'_>, mut change: impl FnMut(ContainerStatusMut<'_>)) {
    status.init_container_statuses().into_iter().for_each(&mut change);
    status.container_statuses().into_iter().for_each(&mut change);
    status.ephemeral_container_statuses().into_iter().for_each(change);
}

pub(super) fn defaults(mut status: PodStatusMut<'_>) {
    // `podIP` is the older field, and takes precedence: the client that wrote it may not know `podIPs`.
    let single = status.read().pod_ip().get().to_owned();
    let first = status.read().pod_ips().first().ip().get().to_owned();
    if single.is_empty() {
        status.pod_ip().set_default(&first);
    } else if single != first {
        status.pod_ips().clear();
        status.pod_ips().push().ip().set(&single);
    }
    resources::round_up(status.allocated_resources());
    resources::round_up_requirements(status.resources());
    each_container(status, |mut container| {
        resources::round_up(container.allocated_resources());
        resources::round_up_requirements(container.resources());
    });
}

fn ips(list: List<'_, PodIP<'_>>, e: &mut Errors) {
    for address in list {
        e.check(address.ip().at(&address.field_path())).format(Format::LegacyIp);
    }
    if list.len() < 2 {
        return;
    }
    let families: Vec<Option<bool>> =
        list.iter().map(|address| Some(parse_ip(address.ip().get())?.is_ipv4())).collect();
    if let Some(index) = families.iter().position(Option::is_none) {
        e.internal(
            list,
            format!(
                "failed to check for dual stack with error:invalid IP[{index}]: {}",
                list.get(index).ip()
            ),
        );
    }
    if !matches!(families[..], [Some(first), Some(second)] if first != second) {
        internal::invalid(e, list, "may specify no more than one IP for each IP family");
    }
}

fn claims(pod: Pod<'_>, e: &mut Errors) {
    let known: BTreeSet<&str> = pod.spec().resource_claims().iter().map(|claim| claim.name().get()).collect();
    let mut names = BTreeSet::new();
    for claim in pod.status().resource_claim_statuses() {
        let name = claim.name();
        e.check(name)
            .that(known.contains(name.get()), "must match the name of an entry in `spec.resourceClaims`");
        if !names.insert(name.get()) {
            e.duplicate(name);
        }
        e.check(claim.resource_claim_name()).format(Format::DnsSubdomain);
    }
}

/// Validates the claim that the scheduler made for extended resources.
fn extended_claim(pod: Pod<'_>, e: &mut Errors) {
    let Some(claim) = pod.status().extended_resource_claim_status().given() else { return };
    let containers: BTreeMap<_, _> =
        regular_and_init(pod.spec()).map(|container| (container.name().get(), container)).collect();
    let mut seen = BTreeSet::new();
    e.check(claim.request_mappings()).required_because("at least one request mapping is required");
    for mapping in claim.request_mappings() {
        let parts = [mapping.container_name(), mapping.resource_name(), mapping.request_name()];
        let [container, resource, request] = parts;
        match containers.get(container.get()) {
            None => e.invalid(container, "must match the name of an entry in spec.initContainers.name or spec.containers.name"),
            Some(container) if container.resources().requests().contains(resource.get()) => {}
            Some(_) => e.invalid(
                resource,
                "must match the extended resource name of an entry in spec.initContainers.resources.requests or spec.containers.resources.requests",
            ),
        }
        e.check(request.at(&claim.field_path().child("requestName"))).format(Format::DnsLabel);
        if !seen.insert(parts.map(|part| part.get())) {
            parts.into_iter().for_each(|part| e.duplicate(part));
        }
    }
    e.check(claim.resource_claim_name()).required().format(Format::DnsSubdomain);
}
