//! The container statuses that a kubelet reports.

use std::collections::{BTreeMap, BTreeSet};

use kube_model::api::core_v1::{Container, ContainerStatus, LinuxContainerUser, Pod, ResourceStatus};

use crate::{
    kinds::core::pod_spec::{is_windows, regular_and_init},
    prelude::*,
};

const MESSAGE_BYTES_MAX: usize = 1024;

type Statuses<'a> = List<'a, ContainerStatus<'a>>;

/// A terminated container stays terminated, unless its policy restarts it.
pub(super) fn restarts(pod: Pod<'_>, old: Pod<'_>, e: &mut Errors) {
    let spec = old.spec();
    let now = pod.status();
    let before = old.status();
    let restarts_all = regular_and_init(spec).any(|container| {
        container.restart_policy_rules().iter().any(|rule| rule.action() == "RestartAllContainers")
    });
    for (containers, now, before) in [
        (spec.containers(), now.container_statuses(), before.container_statuses()),
        (spec.init_containers(), now.init_container_statuses(), before.init_container_statuses()),
    ] {
        let containers: BTreeMap<_, _> =
            containers.iter().map(|container| (container.name().get(), container)).collect();
        let may_restart = |name: &str, code: i64| {
            restarts_all
                || containers
                    .get(name)
                    .is_some_and(|own| restarts_after(*own, code, spec.restart_policy().get()))
        };
        stay_ended(now, before, &may_restart, e);
    }
    stay_ended(now.ephemeral_container_statuses(), before.ephemeral_container_statuses(), &|_, _| false, e);
}

fn restarts_after(container: Container<'_>, exit_code: i64, policy_of_pod: &str) -> bool {
    let is_by_rule =
        container.restart_policy_rules().iter().map(|rule| rule.exit_codes()).any(|codes| {
            codes.values().iter().any(|code| code.get() == exit_code) == (codes.operator() == "In")
        });
    match container.restart_policy().opt().unwrap_or(policy_of_pod) {
        "Never" => is_by_rule,
        "OnFailure" => is_by_rule || exit_code != 0,
        _ => true,
    }
}

fn stay_ended(
    now: Statuses<'_>,
    before: Statuses<'_>,
    may_restart: &dyn Fn(&str, i64) -> bool,
    e: &mut Errors,
) {
    let ends: BTreeMap<&str, i64> = before
        .iter()
        .filter_map(|status| {
            Some((status.name().get(), status.state().terminated().given()?.exit_code().get()))
        })
        .collect();
    let ended: BTreeSet<&str> =
        ends.into_iter().filter(|(name, code)| !may_restart(name, *code)).map(|(name, _)| name).collect();
    for status in now
        .iter()
        .filter(|status| ended.contains(status.name().get()) && !status.state().terminated().is_set())
    {
        e.forbidden(status.state(), "may not be transitioned to non-terminated state");
    }
}

pub(super) fn validate(pod: Pod<'_>, e: &mut Errors) {
    let spec = pod.spec();
    let status = pod.status();
    let lists = [
        status.container_statuses(),
        status.init_container_statuses(),
        status.ephemeral_container_statuses(),
    ];
    for user in lists.into_iter().flatten().filter_map(|container| container.user().linux().given()) {
        if is_windows(spec) {
            e.forbidden(user, "cannot be set for a windows pod");
        } else {
            linux_user(user, e);
        }
    }
    let extended = status.extended_resource_claim_status();
    let extended_requests: BTreeSet<(&str, String)> = extended
        .request_mappings()
        .iter()
        .map(|mapping| {
            (
                mapping.container_name().get(),
                format!("{}/{}", extended.resource_claim_name(), mapping.request_name()),
            )
        })
        .collect();
    for (containers, statuses) in [(spec.containers(), lists[0]), (spec.init_containers(), lists[1])] {
        let containers: BTreeMap<_, _> = containers
            .iter()
            .map(|container| (container.name().get(), (container, claims_of(container))))
            .collect();
        for reported in statuses {
            let name = reported.name().get();
            for resource in reported.allocated_resources_status() {
                if let Some((container, claims)) = containers.get(name) {
                    let has_claim = |claim: &str| {
                        claims.contains(claim) || extended_requests.contains(&(name, claim.to_owned()))
                    };
                    is_allocated(resource.name(), *container, &has_claim, e);
                }
                health(resource, e);
            }
        }
    }
    for container in status.ephemeral_container_statuses() {
        e.check(container.allocated_resources_status())
            .forbidden("must not be specified in container status");
    }
}

fn linux_user(user: LinuxContainerUser<'_>, e: &mut Errors) {
    e.check(user.uid()).between(0, i64::from(u32::MAX));
    for group in [user.gid()].into_iter().chain(user.supplemental_groups()) {
        e.check(group).between(0, i64::from(i32::MAX));
    }
}

/// The claims of a container, as `CLAIM` or `CLAIM/REQUEST`.
fn claims_of(container: Container<'_>) -> BTreeSet<String> {
    let claims = container.resources().claims().iter();
    claims
        .map(|claim| {
            claim
                .request()
                .opt()
                .map_or(claim.name().to_string(), |request| format!("{}/{request}", claim.name()))
        })
        .collect()
}

fn is_allocated(name: Text<'_>, container: Container<'_>, has_claim: &dyn Fn(&str) -> bool, e: &mut Errors) {
    let (is_known, why) = match name.get().strip_prefix("claim:") {
        Some(claim) => (
            has_claim(claim),
            "must match one of the container's resource claims as 'claim:<claimName>/<requestName>' when container.resources.claims[*].request is set or 'claim:<claimName>' when it is empty",
        ),
        None => (
            container.resources().requests().contains(name.get()),
            "must match one of the container's resource requests",
        ),
    };
    e.check(name).that(is_known, why);
}

fn health(resource: ResourceStatus<'_>, e: &mut Errors) {
    let mut ids = BTreeSet::new();
    for device in resource.resources() {
        e.check(device.health()).one_of(&["Healthy", "Unhealthy", "Unknown"]);
        if device.message().opt() == Some("") {
            e.required(device.message(), "must be non-empty if specified");
        }
        e.check(device.message()).max_bytes(MESSAGE_BYTES_MAX);
        if !ids.insert(device.resource_id().get()) {
            e.duplicate(device.resource_id());
        }
    }
}
