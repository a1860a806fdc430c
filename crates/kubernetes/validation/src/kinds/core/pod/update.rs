//! The changes that an update may make to a pod's spec.

use std::collections::BTreeSet;

use kube_model::api::core_v1::{NodeSelectorRequirement, PodSpec, PodSpecMut};

use crate::{
    kinds::core::{internal, tolerations},
    prelude::*,
};

const IMMUTABLE: &str = "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)";

pub(super) fn validate(spec: PodSpec<'_>, old: PodSpec<'_>, e: &mut Errors) {
    for (now, before) in
        [(spec.containers(), old.containers()), (spec.init_containers(), old.init_containers())]
    {
        if now.len() != before.len() {
            return e.forbidden(now, "pod updates may not add or remove containers");
        }
    }
    let deadline = spec.active_deadline_seconds();
    let before = old.active_deadline_seconds();
    if !e.check(deadline).between(0, i64::from(i32::MAX)).ok() {
        return;
    }
    match (deadline.opt(), before.opt()) {
        (Some(now), Some(before)) if now > before => {
            return e.invalid(deadline, "must be less than or equal to previous value");
        }
        (None, Some(_)) => e.invalid(deadline, "must not update from a positive integer to nil value"),
        _ => {}
    }
    let kept: BTreeSet<[&str; 4]> = spec.tolerations().iter().map(tolerations::identity).collect();
    if !old.tolerations().iter().all(|toleration| kept.contains(&tolerations::identity(toleration))) {
        e.forbidden(
            spec.tolerations(),
            "existing toleration can not be modified except its tolerationSeconds",
        );
    }
    let gates: BTreeSet<&str> = old.scheduling_gates().iter().map(|gate| gate.name().get()).collect();
    for name in
        spec.scheduling_gates().iter().map(|gate| gate.name()).filter(|name| !gates.contains(name.get()))
    {
        e.forbidden(name, format!("only deletion is allowed, but found new scheduling gate '{name}'"));
    }
    if old.scheduling_gates().is_set() {
        fewer_nodes(spec, old, e);
    }
    if spec.json() != old.json() {
        the_rest(spec, old, e);
    }
}

/// Undoes the allowed changes, and refuses any remaining difference.
fn the_rest(spec: PodSpec<'_>, old: PodSpec<'_>, e: &mut Errors) {
    let mut tree = spec.json().clone();
    let mut rest = PodSpecMut::of(&mut tree);
    for (mut now, before) in rest.containers().into_iter().zip(old.containers()) {
        now.image().copy_from(before.image());
    }
    for (mut now, before) in rest.init_containers().into_iter().zip(old.init_containers()) {
        now.image().copy_from(before.image());
    }
    rest.active_deadline_seconds().copy_from(old.active_deadline_seconds());
    rest.tolerations().copy_from(old.tolerations());
    rest.scheduling_gates().copy_from(old.scheduling_gates());
    if old.scheduling_gates().is_set() {
        rest.node_selector().copy_from(old.node_selector());
        restore_node_affinity(rest.reborrow(), old);
    }
    if !rest.read().same(old) {
        e.forbidden(spec, format!("{IMMUTABLE}\n{}", internal::diff(old, rest.read())));
    }
}

/// Restores the node affinity. An `affinity` that contained nothing else is removed too.
pub(crate) fn restore_node_affinity(mut spec: PodSpecMut<'_>, old: PodSpec<'_>) {
    let had_node_affinity = spec.affinity().node_affinity().is_set();
    spec.affinity().node_affinity().copy_from(old.affinity().node_affinity());
    if had_node_affinity && !old.affinity().is_set() && spec.read().affinity().members().next().is_none() {
        spec.affinity().clear();
    }
}

/// While a pod has scheduling gates, its choice of nodes can be narrowed.
fn fewer_nodes(spec: PodSpec<'_>, old: PodSpec<'_>, e: &mut Errors) {
    let labels = spec.node_selector();
    let is_kept = old.node_selector().iter().all(|(key, value)| labels.get(key).opt() == Some(value.get()));
    e.check(labels)
        .that(is_kept, "only additions to spec.nodeSelector are allowed (no mutations or deletions)");

    let terms = spec
        .affinity()
        .node_affinity()
        .required_during_scheduling_ignored_during_execution()
        .node_selector_terms();
    let before = old
        .affinity()
        .node_affinity()
        .required_during_scheduling_ignored_during_execution()
        .node_selector_terms();
    if before.is_set() && terms.len() != before.len() {
        return internal::invalid(
            e,
            terms,
            "no additions/deletions to non-empty NodeSelectorTerms list are allowed",
        );
    }
    for (term, before) in terms.iter().zip(before) {
        // An empty term selects no node, so any addition to it would select more.
        let was_empty = before.members().next().is_none();
        let is_narrower = starts_with(term.match_expressions(), before.match_expressions())
            && starts_with(term.match_fields(), before.match_fields());
        if !is_narrower || (was_empty && !term.same(before)) {
            internal::invalid(e, term, "only additions are allowed (no mutations or deletions)");
        }
    }
}

fn starts_with(
    list: List<'_, NodeSelectorRequirement<'_>>,
    start: List<'_, NodeSelectorRequirement<'_>>,
) -> bool {
    list.len() >= start.len() && list.iter().zip(start).all(|(now, before)| now.same(before))
}
