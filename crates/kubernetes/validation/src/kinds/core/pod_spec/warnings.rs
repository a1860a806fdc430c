//! Warnings about a pod spec that is valid, but deprecated or probably a mistake.

use std::collections::{BTreeMap, BTreeSet};

use golang::quote;
use kube_model::api::{
    core_v1::{Container, ContainerPort, PodSpec},
    meta_v1::LabelSelector,
};

use super::{
    all_containers,
    annotations::{self, APP_ARMOR, Annotations, CONTAINER_SECCOMP, POD_SECCOMP},
    is_windows, scheduling,
};
use crate::{
    kinds::core::{addresses, node_labels, resources, volumes},
    prelude::*,
};

/// Maximum number of earlier definitions of the same port that a definition is compared with.
const SAME_PORTS_MAX: usize = 16;
/// Annotations that no longer have an effect, the release that removed the effect, and the fields that replace them.
const REPLACED: [(&str, &str, &str); 3] = [
    ("scheduler.alpha.kubernetes.io/critical-pod", "v1.16", "priorityClassName"),
    ("security.alpha.kubernetes.io/sysctls", "v1.11", "sysctls"),
    ("security.alpha.kubernetes.io/unsafe-sysctls", "v1.11", "sysctls"),
];
const USE_SECCOMP_FIELD: &str = r#"non-functional in v1.27+; use the "seccompProfile" field instead"#;

/// `is_pod` is false for a template.
pub(crate) fn warn(annotations: Annotations<'_>, spec: PodSpec<'_>, is_pod: bool, w: &mut Warnings) {
    nodes(spec, w);
    if annotations.is_set() {
        replaced_annotations(annotations, spec, is_pod, w);
    }
    for volume in spec.volumes() {
        volumes::warnings::warn(volume, w);
    }
    repeated(spec.host_aliases().iter().map(|alias| alias.ip()), w);
    repeated(spec.image_pull_secrets().iter().map(|secret| secret.name()), w);
    for secret in spec.image_pull_secrets().iter().filter(|secret| secret.name().is_empty()) {
        w.at(secret.name(), r#"invalid empty name """#);
    }
    fractions(&[spec.overhead()], w);
    for container in all_containers(spec) {
        fractions(&[container.resources().limits(), container.resources().requests()], w);
        hidden_variables(container, w);
    }
    ports(spec, w);
    let grace = spec.termination_grace_period_seconds();
    if grace.get() < 0 {
        w.at(grace, "must be >= 0; negative values are invalid and will be treated as 1");
    }
    for pods in scheduling::of_pods(spec.affinity()) {
        let preferred = pods.preferred_during_scheduling_ignored_during_execution().iter();
        let required = pods.required_during_scheduling_ignored_during_execution().iter();
        for term in required.chain(preferred.map(|preferred| preferred.pod_affinity_term())) {
            null_selector(term.label_selector(), w);
        }
    }
    for ip in spec.dns_config().nameservers().iter().chain(spec.host_aliases().iter().map(|alias| alias.ip()))
    {
        addresses::warn_ip(ip, w);
    }
}

fn nodes(spec: PodSpec<'_>, w: &mut Warnings) {
    for (key, value) in spec.node_selector() {
        if let Some(advice) = node_labels::deprecation(key) {
            w.at(value, advice);
        }
    }
    let affinity = spec.affinity().node_affinity();
    let required =
        affinity.required_during_scheduling_ignored_during_execution().node_selector_terms().iter();
    let preferred = affinity.preferred_during_scheduling_ignored_during_execution().iter();
    for term in required.chain(preferred.map(|preferred| preferred.preference())) {
        node_labels::warn_of_term(term, w);
    }
    for constraint in spec.topology_spread_constraints() {
        node_labels::warn_of_key(constraint.topology_key(), w);
        null_selector(constraint.label_selector(), w);
    }
}

fn null_selector(selector: LabelSelector<'_>, w: &mut Warnings) {
    if !selector.is_set() {
        w.at(selector, "a null labelSelector results in matching no pod");
    }
}

fn replaced_annotations(annotations: Annotations<'_>, spec: PodSpec<'_>, is_pod: bool, w: &mut Warnings) {
    let mut warn = |key: &str, advice: &str| {
        if let Some(annotation) = annotations.get(key).given() {
            w.at(annotation, advice);
        }
    };
    let pod = spec.security_context();
    for container in all_containers(spec).filter(|_| !is_windows(spec)) {
        let key = format!("{APP_ARMOR}{}", container.name());
        // In a pod, unlike in a template, the profiles from the annotations have already been copied to the containers.
        let has_field = !is_pod && container.security_context().app_armor_profile().is_set();
        if !has_field && !annotations::is_same_profile(annotations.get(&key).get(), pod.app_armor_profile()) {
            warn(&key, r#"deprecated since v1.30; use the "appArmorProfile" field instead"#);
        }
    }
    for (key, release, field) in REPLACED {
        warn(key, &format!("non-functional in {release}+; use the {field:?} field instead"));
    }
    if !pod.seccomp_profile().is_set() {
        warn(POD_SECCOMP, USE_SECCOMP_FIELD);
    }
    for container in
        all_containers(spec).filter(|container| !container.security_context().seccomp_profile().is_set())
    {
        warn(&format!("{CONTAINER_SECCOMP}{}", container.name()), USE_SECCOMP_FIELD);
    }
}

fn repeated<'a>(fields: impl Iterator<Item = Text<'a>>, w: &mut Warnings) {
    let mut seen = BTreeSet::new();
    for field in fields.filter(|field| !seen.insert(field.get())) {
        w.at(field, format!("duplicate {} {}", field.field_name(), quote(field.get())));
    }
}

fn fractions(lists: &[resources::ResourceList<'_>], w: &mut Warnings) {
    for name in ["memory", "ephemeral-storage"] {
        for list in lists {
            resources::warn_of_fraction(list.get(name), w);
        }
    }
}

fn hidden_variables(container: Container<'_>, w: &mut Warnings) {
    let mut names = BTreeSet::new();
    for variable in container.env().iter().filter(|variable| !names.insert(variable.name().get())) {
        // A value such as `$(PATH):/opt` builds on the earlier definition on purpose.
        let name = variable.name().get();
        let value = variable.value().get();
        let earlier = format!("$({name})");
        if value == earlier || !value.contains(&earlier) {
            w.at(
                variable,
                format!(
                    "hides previous definition of {}, which may be dropped when using apply",
                    quote(name)
                ),
            );
        }
    }
}

fn ports(spec: PodSpec<'_>, w: &mut Warnings) {
    let mut by_number: BTreeMap<(&str, i64), Vec<ContainerPort<'_>>> = BTreeMap::new();
    let mut by_name: BTreeMap<&str, ContainerPort<'_>> = BTreeMap::new();
    for port in all_containers(spec).flat_map(|container| container.ports()) {
        let name = port.name();
        let number = port.container_port().get();
        let protocol = port.protocol();
        let ip = port.host_ip();
        if ip.is_set() && !port.host_port().is_set() {
            let shown =
                format!("{{Name:{name} HostPort:0 ContainerPort:{number} Protocol:{protocol} HostIP:{ip}}}");
            w.at(port, format!("hostIP set without hostPort: {shown}"));
        }
        let earlier = by_number.entry((protocol.get(), number)).or_default();
        for other in earlier.iter().take(SAME_PORTS_MAX) {
            if let Some(conflict) = conflict(port, *other) {
                w.at(port, format!("{conflict} port definition with {}", other.field_path()));
            }
        }
        earlier.push(port);
        if let Some(first) = by_name.get(name.get()).map(|first| first.field_path()) {
            let effect = "services and probes that select ports by name will use";
            w.at(port, format!("duplicate port name {} with {first}, {effect} {first}", quote(name.get())));
        } else if name.is_set() {
            by_name.insert(name.get(), port);
        }
    }
}

/// How two definitions of the same container port conflict.
fn conflict(a: ContainerPort<'_>, b: ContainerPort<'_>) -> Option<&'static str> {
    let is_same_port = a.host_port().get() == b.host_port().get();
    if is_same_port && a.host_ip().get() == b.host_ip().get() {
        Some("duplicate")
    } else if !a.host_port().is_set() || !b.host_port().is_set() {
        Some("overlapping")
    } else {
        (is_same_port && a.host_ip().is_set() != b.host_ip().is_set()).then_some("dangerously ambiguous")
    }
}
