//! Regular, init and ephemeral containers.

use std::collections::{BTreeMap, BTreeSet};

use golang::quote;
use kube_model::api::core_v1::{Container, EphemeralContainer, ResourceRequirements};

use super::{Scope, environment, is_sidecar, mounts, network, probes, regular_and_init, security};
use crate::{kinds::core::resources, prelude::*};

const RESTART_RULES_MAX: usize = 20;
const EXIT_CODES_MAX: usize = 255;
/// Maximum number of the pod's claims that an error lists.
const CLAIMS_LISTED_MAX: usize = 64;

pub(super) fn validate(scope: &Scope<'_>, e: &mut Errors) {
    let spec = scope.spec;
    let mut names = BTreeSet::new();
    e.check(spec.containers()).required();
    for container in spec.containers() {
        common(container, scope, e);
        if !names.insert(container.name().get()) {
            e.duplicate(container.name());
        }
        probes::validate(container, spec, e);
        restart_policy(container, e);
        restart_rules(container, e);
    }
    network::host_ports(spec.containers().iter(), e);
    for container in spec.init_containers() {
        common(container, scope, e);
        restart_policy(container, e);
        if is_sidecar(container) && !release::is_on("RestartAllContainersOnContainerExits") {
            let why = "restartPolicyRules are not allowed for init containers with restart policy Always";
            e.check(container.restart_policy_rules()).forbidden(why);
        } else if container.restart_policy().is_set() {
            restart_rules(container, e);
        }
        if names.contains(container.name().get()) {
            e.duplicate(container.name());
        }
        names.extend(container.name().opt());
        // Init containers run one after the other, so their ports cannot collide.
        network::host_ports([container].into_iter(), e);
        if is_sidecar(container) {
            probes::validate(container, spec, e);
        } else {
            runs_once(container, e);
        }
    }
    let targets: BTreeSet<&str> = regular_and_init(spec).map(|container| container.name().get()).collect();
    for container in spec.ephemeral_containers() {
        common(container.cast(), scope, e);
        if !names.insert(container.name().get()) {
            e.duplicate(container.name());
        }
        let target = container.target_container_name();
        if target.is_set() && !targets.contains(target.get()) {
            e.not_found(target);
        }
        ephemeral(container, e);
    }
}

fn common(container: Container<'_>, scope: &Scope<'_>, e: &mut Errors) {
    e.check(container.name()).required().format(Format::DnsLabel);
    e.check(container.image()).required();
    e.check(container.termination_message_policy()).required().one_of(&["File", "FallbackToLogsOnError"]);
    network::ports(container, e);
    environment::validate(container, e);
    mounts::validate(container, scope, e);
    e.check(container.image_pull_policy()).required().one_of(&["Always", "IfNotPresent", "Never"]);
    resources::requirements(container.resources(), resources::container_name, e);
    claims(container.resources(), scope, e);
    resize_policy(container, scope, e);
    security::of_container(container.security_context(), scope, e);
}

fn runs_once(init: Container<'_>, e: &mut Errors) {
    for part in [
        init.lifecycle().node(),
        init.liveness_probe().node(),
        init.readiness_probe().node(),
        init.startup_probe().node(),
    ] {
        e.check(part).forbidden("may not be set for init containers without restartPolicy=Always");
    }
    for policy in init.resize_policy().iter().filter(|_| release::binary_is_at_least(36)) {
        let why = "must not be set to 'RestartContainer' for non-sidecar initContainers";
        e.check(policy.restart_policy()).that(policy.restart_policy() != "RestartContainer", why);
    }
}

fn ephemeral(container: EphemeralContainer<'_>, e: &mut Errors) {
    const WHY: &str = "cannot be set for an Ephemeral Container";
    for part in [
        container.ports().node(),
        container.resources().node(),
        container.resize_policy().node(),
        container.restart_policy().node(),
        container.restart_policy_rules().node(),
        container.liveness_probe().node(),
        container.readiness_probe().node(),
        container.startup_probe().node(),
        container.lifecycle().node(),
    ] {
        e.check(part).forbidden(WHY);
    }
    for mount in container.volume_mounts() {
        e.check(mount.sub_path()).forbidden(WHY);
        e.check(mount.sub_path_expr()).forbidden(WHY);
    }
}

fn restart_policy(container: Container<'_>, e: &mut Errors) {
    let policy = container.restart_policy();
    let rules = container.restart_policy_rules();
    if !policy.is_set() && rules.is_set() {
        e.required(policy, "must specify restartPolicy when restart rules are used");
    }
    e.check(policy).one_of(&["Always", "Never", "OnFailure"]);
}

fn restart_rules(container: Container<'_>, e: &mut Errors) {
    let rules = container.restart_policy_rules();
    e.check(rules).max_items(RESTART_RULES_MAX);
    for rule in rules {
        if release::is_on("RestartAllContainersOnContainerExits") {
            e.check(rule.action()).one_of(&["Restart", "RestartAllContainers"]);
        } else {
            e.check(rule.action()).one_of(&["Restart"]);
        }
        if e.check(rule.exit_codes()).required_because("must be specified").ok() {
            e.check(rule.exit_codes().operator()).one_of(&["In", "NotIn"]);
            e.check(rule.exit_codes().values()).max_items(EXIT_CODES_MAX);
        }
    }
}

fn resize_policy(container: Container<'_>, scope: &Scope<'_>, e: &mut Errors) {
    let mut names = BTreeSet::new();
    for policy in container.resize_policy() {
        let list = container.resize_policy().field_path();
        let name = policy.resource_name().at(&list);
        let restart = policy.restart_policy().at(&list);
        if !names.insert(policy.resource_name().get()) {
            e.duplicate_value(policy, name);
        }
        e.check(name).required().one_of(&resources::CPU_AND_MEMORY);
        e.check(restart).required().one_of(&["NotRequired", "RestartContainer"]);
        e.check(restart).that(
            restart == "NotRequired" || scope.spec.restart_policy() != "Never",
            "must be 'NotRequired' when pod `restartPolicy` is 'Never'",
        );
    }
}

/// Validates the uses of the pod's claims. A container may refer either to a whole claim or to individual requests in
/// it, and to each at most once.
pub(super) fn claims(resources: ResourceRequirements<'_>, scope: &Scope<'_>, e: &mut Errors) {
    let mut used: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for claim in resources.claims() {
        let name = claim.name().get();
        let request = claim.request().get();
        if name.is_empty() {
            e.required(claim, "");
            continue;
        }
        let requests = used.entry(name).or_default();
        if requests.contains("") || (request.is_empty() && !requests.is_empty()) {
            e.duplicate_value(claim, name);
        } else {
            e.check(claim.request()).optional().format(Format::DnsLabel);
            if requests.contains(request) {
                e.duplicate_value(claim, format!("{name}/{request}"));
            }
        }
        requests.insert(request);
        if !scope.claims.contains(name) {
            let known: Vec<&str> = scope.claims.iter().copied().take(CLAIMS_LISTED_MAX).collect();
            let known = if known.is_empty() {
                " which is empty".to_owned()
            } else {
                format!(": {}", known.join(", "))
            };
            e.push(Cause {
                reason: "FieldValueNotFound",
                field: claim.field_path().to_string(),
                message: format!(
                    "Not found: {}: must be one of the names in pod.spec.resourceClaims{known}",
                    quote(name)
                ),
            });
        }
    }
}
