//! Pod-level resources: their defaults, and the quality-of-service class that follows from them.

use std::collections::BTreeMap;

use kube_model::api::core_v1::{Container, PodSpec, PodSpecMut, ResourceRequirements};

use super::{
    pod_spec::{is_sidecar, regular_and_init},
    resources::{self, CPU_AND_MEMORY, ResourceList, is_huge_pages},
};
use crate::prelude::*;

/// Quantities in billionths, by the name of their resource.
type Amounts = BTreeMap<String, i128>;

/// Chooses the requests or the limits.
type Part = for<'a> fn(ResourceRequirements<'a>) -> ResourceList<'a>;
const REQUESTS: Part = |resources| resources.requests();
const LIMITS: Part = |resources| resources.limits();

/// Negative quantities, which an earlier release could store, count as zero.
fn amounts(list: ResourceList<'_>) -> impl Iterator<Item = (String, i128)> {
    list.iter().map(|(name, amount)| (name.to_owned(), amount.get().max(0)))
}

fn add(total: &mut Amounts, name: String, amount: i128) {
    let sum = total.entry(name).or_default();
    *sum = sum.saturating_add(amount);
}

fn is_for_pods(name: &str) -> bool {
    CPU_AND_MEMORY.contains(&name) || is_huge_pages(name)
}

/// Whether a pod has pod-level resources.
fn has_own_resources(spec: PodSpec<'_>) -> bool {
    spec.resources().requests().keys().chain(spec.resources().limits().keys()).any(is_for_pods)
}

/// The most that the containers of a pod need at one time.
fn of_containers(spec: PodSpec<'_>, part: Part) -> Amounts {
    let of = |container: Container<'_>| amounts(part(container.resources())).collect::<Vec<_>>();
    // Init containers run one at a time, beside the sidecars that have already started.
    let mut running = Amounts::new();
    let mut peak = Amounts::new();
    for container in spec.init_containers() {
        for (name, amount) in of(container) {
            if is_sidecar(container) {
                add(&mut running, name, amount);
            } else {
                let together = amount.saturating_add(running.get(&name).copied().unwrap_or_default());
                let max = peak.entry(name).or_default();
                *max = together.max(*max);
            }
        }
    }
    for (name, amount) in spec.containers().iter().flat_map(of) {
        add(&mut running, name, amount);
    }
    for (name, amount) in peak {
        let max = running.entry(name).or_default();
        *max = amount.max(*max);
    }
    running
}

/// The quality-of-service class of a pod.
pub(super) fn quality(spec: PodSpec<'_>) -> &'static str {
    let counts_empty = !release::is_on("PodLevelResourcesFixKubeletQOSClass");
    let holders = if has_own_resources(spec) || (counts_empty && !spec.resources().is_nil()) {
        vec![spec.resources()]
    } else {
        regular_and_init(spec).map(|container| container.resources()).collect()
    };
    let mut any = false;
    let mut all = true;
    for resources in holders {
        for name in CPU_AND_MEMORY {
            let limit = resources.limits().get(name).get();
            let request = resources.requests().get(name).get();
            any |= limit != 0 || request != 0;
            all &= limit > 0 && limit == request;
        }
    }
    match (any, all) {
        (false, _) => "BestEffort",
        (true, true) => "Guaranteed",
        (true, false) => "Burstable",
    }
}

/// Formats a total with the same unit style that the containers use for the resource.
fn written(spec: PodSpec<'_>, part: Part, name: &str, total: i128) -> String {
    // The containers' style is looked up only for CPU and memory, so that the running time stays linear when there are
    // many huge page sizes.
    if is_huge_pages(name) {
        return quantity::written(total, "1Mi");
    }
    let first = regular_and_init(spec).find_map(|container| part(container.resources()).get(name).given());
    quantity::written(total, first.map_or("0", |amount| amount.text()))
}

/// If any pod-level resources are set, derives the missing ones from them and from the containers.
pub(super) fn complete(mut spec: PodSpecMut<'_>) {
    let read = spec.read();
    let own = read.resources();
    if own.requests().is_empty() && own.limits().is_empty() {
        return;
    }
    let texts = |list: ResourceList<'_>| -> BTreeMap<String, String> {
        list.iter().map(|(name, amount)| (name.to_owned(), amount.text().to_owned())).collect()
    };
    let mut requests = texts(own.requests());
    let mut limits = texts(own.limits());
    let allowed = of_containers(read, LIMITS);
    for (name, total) in
        allowed.iter().filter(|(name, _)| is_huge_pages(name) && !requests.contains_key(*name))
    {
        limits.entry(name.clone()).or_insert_with(|| written(read, LIMITS, name, *total));
    }
    for (name, total) in of_containers(read, REQUESTS) {
        if CPU_AND_MEMORY.contains(&name.as_str()) {
            let total = written(read, REQUESTS, &name, total);
            requests.entry(name).or_insert(total);
        }
    }
    for (name, limit) in limits.iter().filter(|(name, _)| is_for_pods(name)) {
        requests.entry(name.clone()).or_insert_with(|| limit.clone());
    }
    // A pod gets a default limit only if all its containers have one.
    for name in CPU_AND_MEMORY {
        if let (Some(request), Some(total)) = (requests.get(name), allowed.get(name))
            && release::is_on("PodLevelResourcesFixDefaulting")
            && regular_and_init(read).all(|container| container.resources().limits().contains(name))
        {
            let is_more = quantity::billionths(request).is_some_and(|request| request > *total);
            let limit = if is_more { request.clone() } else { written(read, LIMITS, name, *total) };
            limits.entry(name.to_owned()).or_insert(limit);
        }
    }
    for (name, amount) in requests {
        spec.resources().requests().entry(&name).set(&amount);
    }
    for (name, amount) in limits {
        spec.resources().limits().entry(&name).set(&amount);
    }
}

fn name_for_pods(at: &Path, name: &str, e: &mut Errors) {
    let before = e.len();
    resources::name(at, name, e);
    if e.len() == before && !is_for_pods(name) {
        e.unsupported_value(at, name, &["cpu", "hugepages-", "memory"]);
    }
}

/// Validates the pod's own requests and limits: they must be enough for its containers.
pub(super) fn validate(spec: PodSpec<'_>, e: &mut Errors) {
    let own = spec.resources();
    resources::requirements(own, name_for_pods, e);
    for (part, word) in [(REQUESTS, "requests"), (LIMITS, "limits")] {
        for (name, total) in of_containers(spec, part) {
            // Limits may be overcommitted, except for huge pages.
            let given = part(own).get(&name).given().filter(|_| word == "requests" || is_huge_pages(&name));
            if let Some(given) = given.filter(|given| given.get() < total && total > 0) {
                let total = written(spec, part, &name, total);
                e.invalid(
                    given,
                    format!("must be greater than or equal to aggregate container {word} of {total}"),
                );
            }
        }
    }
    for (index, container) in spec.containers().iter().enumerate() {
        for (name, limit) in container.resources().limits() {
            if let Some(max) = own.limits().get(name).given().filter(|max| limit.get() > max.get()) {
                let at = own.field_path().child("containers").index(index).key(name).child("limits");
                e.invalid_value(
                    at,
                    limit,
                    format!("must be less than or equal to pod limits of {}", max.text()),
                );
            }
        }
    }
}
