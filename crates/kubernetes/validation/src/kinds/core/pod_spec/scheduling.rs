//! The fields that determine a pod's node: affinities, topology spread constraints and scheduling gates.

use std::collections::{BTreeMap, BTreeSet};

use kube_model::api::{
    core_v1::{Affinity, PodAffinity, PodAffinityTerm, PodSpec},
    meta_v1::LabelSelector,
};

use crate::{kinds::core::node_selector, prelude::*};

pub(super) fn affinity(affinity: Affinity<'_>, e: &mut Errors) {
    let nodes = affinity.node_affinity();
    if let Some(required) = nodes.required_during_scheduling_ignored_during_execution().given() {
        node_selector::validate(required, e);
    }
    for preferred in nodes.preferred_during_scheduling_ignored_during_execution() {
        weight(preferred.weight(), e);
        // A preference that no label can meet is harmless, and only gets a warning.
        node_selector::term(preferred.preference(), Format::Any, e);
    }
    for pods in of_pods(affinity) {
        for required in pods.required_during_scheduling_ignored_during_execution() {
            term(required, e);
        }
        for preferred in pods.preferred_during_scheduling_ignored_during_execution() {
            weight(preferred.weight(), e);
            term(preferred.pod_affinity_term(), e);
        }
    }
}

/// The affinity and the anti-affinity to other pods, which have the same fields.
pub(super) fn of_pods<'a>(affinity: Affinity<'a>) -> [PodAffinity<'a>; 2] {
    [affinity.pod_affinity(), affinity.pod_anti_affinity().cast()]
}

fn weight(weight: Int<'_>, e: &mut Errors) {
    e.check(weight).that((1..=100).contains(&weight.get()), "must be in the range 1-100");
}

fn term(term: PodAffinityTerm<'_>, e: &mut Errors) {
    let matched = term.match_label_keys();
    let mismatched = term.mismatch_label_keys();
    e.label_selector(term.label_selector());
    e.label_selector(term.namespace_selector());
    for namespace in term.namespaces() {
        e.check(namespace.at(&term.field_path().child("namespace"))).format(Format::DnsLabel);
    }
    label_keys(matched, term.label_selector(), e);
    label_keys(mismatched, term.label_selector(), e);
    selected_once(term.node(), matched, term.label_selector(), e);
    let mismatched: BTreeSet<&str> = mismatched.texts().collect();
    for key in matched.iter().filter(|key| mismatched.contains(key.get())) {
        e.invalid(key, "exists in both matchLabelKeys and mismatchLabelKeys");
    }
    e.check(term.topology_key()).required_because("can not be empty");
    e.check(term.topology_key()).format(Format::QualifiedName);
}

/// Validates label keys. The pod's own labels with these keys are added to the selector.
fn label_keys(keys: List<'_, Text<'_>>, selector: LabelSelector<'_>, e: &mut Errors) {
    if !selector.is_set() {
        e.check(keys).forbidden("must not be specified when labelSelector is not set");
        return;
    }
    for key in keys {
        e.check(key).format(Format::QualifiedName);
    }
}

/// A key may occur once in the selector, because the pod's own label has already been added there. A second occurrence
/// is an error.
fn selected_once(holder: Node<'_>, keys: List<'_, Text<'_>>, selector: LabelSelector<'_>, e: &mut Errors) {
    let indexes: BTreeMap<&str, usize> = keys.texts().enumerate().map(|(index, key)| (key, index)).collect();
    let mut selected: BTreeSet<&str> = selector.match_labels().keys().collect();
    for key in selector.match_expressions().iter().map(|expression| expression.key().get()) {
        if let (false, Some(index)) = (selected.insert(key), indexes.get(key)) {
            e.invalid_value(
                holder.field_path().index(*index),
                key,
                "exists in both matchLabelKeys and labelSelector",
            );
        }
    }
}

pub(super) fn spread(spec: PodSpec<'_>, e: &mut Errors) {
    let constraints = spec.topology_spread_constraints();
    let mut left: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for constraint in constraints {
        *left.entry((constraint.topology_key().get(), constraint.when_unsatisfiable().get())).or_default() +=
            1;
    }
    for constraint in constraints {
        let key = constraint.topology_key();
        let action = constraint.when_unsatisfiable();
        e.check(constraint.max_skew()).positive();
        e.check(key).required_because("can not be empty");
        e.check(action).one_of(&["DoNotSchedule", "ScheduleAnyway"]);
        // Among duplicate constraints, all but the last are reported.
        let equal = left.entry((key.get(), action.get())).or_default();
        *equal -= 1;
        if *equal > 0 {
            let at = constraint.field_path().child("{topologyKey, whenUnsatisfiable}");
            e.duplicate_value(at, format!("{{{key}, {action}}}"));
        }
        let why = format!("can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {action}");
        e.check(constraint.min_domains()).positive().that(action == "DoNotSchedule", &why);
        e.check(constraint.node_affinity_policy()).one_of(&["Honor", "Ignore"]);
        e.check(constraint.node_taints_policy()).one_of(&["Honor", "Ignore"]);
        label_keys(constraint.match_label_keys(), constraint.label_selector(), e);
        selected_once(constraint.node(), constraint.match_label_keys(), constraint.label_selector(), e);
        e.label_selector(constraint.label_selector());
    }
}

pub(super) fn gates(spec: PodSpec<'_>, e: &mut Errors) {
    let mut names = BTreeSet::new();
    for gate in spec.scheduling_gates() {
        let path = gate.field_path();
        let name = gate.name().at(&path);
        e.check(name).format(Format::QualifiedName);
        if !names.insert(gate.name().get()) {
            e.duplicate(name);
        }
    }
}
