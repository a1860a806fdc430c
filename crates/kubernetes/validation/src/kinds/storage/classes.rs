//! Storage classes and classes of volume attributes.

use std::collections::{BTreeMap, BTreeSet};

use kube_model::api::{
    core_v1::TopologySelectorTerm,
    storage_v1::{StorageClass, StorageClassMut, VolumeAttributesClass, VolumeAttributesClassMut},
};

use crate::{
    kinds::core::{internal, node_labels},
    prelude::*,
};

const PARAMETERS_MAX: usize = 512;
pub(super) const MAP_BYTES_MAX: usize = 256 * 1024;
const RULES: Rules = Rules::named(Format::DnsSubdomain).returned().standard_finalizers();

pub(super) struct StorageClasses;

impl Strategy for StorageClasses {
    type Object<'a> = StorageClass<'a>;
    type Mut<'a> = StorageClassMut<'a>;
    const RULES: Rules = RULES;

    fn validate_create(class: StorageClass<'_>, _: &Context<'_>, e: &mut Errors) {
        parameters(class.parameters(), e);
        if !class.reclaim_policy().is_empty() {
            e.check(class.reclaim_policy()).one_of(&["Delete", "Retain"]);
        }
        e.check(class.volume_binding_mode()).one_of(&["Immediate", "WaitForFirstConsumer"]);
        let mut seen = BTreeSet::new();
        for term in class.allowed_topologies() {
            let labels = topology(term, e);
            if labels.is_empty() || !seen.insert(labels) {
                e.duplicate_value(term.match_label_expressions(), "");
            }
        }
        provisioner(class.provisioner(), e);
    }

    fn validate_update(class: StorageClass<'_>, old: StorageClass<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(class, cx, e);
        internal::immutable_unshown(e, class.provisioner(), old.provisioner());
        internal::immutable_unshown(e, class.parameters(), old.parameters());
        internal::immutable_unshown(e, class.reclaim_policy(), old.reclaim_policy());
        internal::immutable_unshown(e, class.volume_binding_mode(), old.volume_binding_mode());
    }

    fn warnings(class: StorageClass<'_>, _: Option<StorageClass<'_>>, _: &Context<'_>, w: &mut Warnings) {
        for expression in class.allowed_topologies().iter().flat_map(|term| term.match_label_expressions()) {
            if let Some(advice) = node_labels::deprecation(expression.key().get()) {
                w.at(expression.key(), advice);
            }
        }
    }
}

/// Validates a term, and returns the values that it allows for each label.
fn topology<'a>(term: TopologySelectorTerm<'a>, e: &mut Errors) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
    let mut labels = BTreeMap::new();
    for expression in term.match_label_expressions() {
        e.check(expression.values()).required();
        e.unique(expression.values().iter());
        e.check(expression.key()).format(Format::QualifiedName);
        if labels.insert(expression.key().get(), expression.values().texts().collect()).is_some() {
            e.duplicate(expression.key());
        }
    }
    labels
}

fn provisioner(name: Text<'_>, e: &mut Errors) {
    if e.check(name).required().ok() {
        let lower = name.get().to_lowercase();
        for problem in Format::QualifiedName.problems(&lower) {
            e.invalid_value(name, &lower, problem);
        }
    }
}

pub(super) fn bytes_of(map: Map<'_, Text<'_>>) -> usize {
    map.iter().map(|(key, value)| key.len() + value.get().len()).sum()
}

fn parameters(parameters: Map<'_, Text<'_>>, e: &mut Errors) {
    if parameters.len() > PARAMETERS_MAX {
        return e.too_long(parameters, PARAMETERS_MAX);
    }
    if parameters.contains("") {
        e.invalid_value(parameters, "", "field can not be empty.");
    }
    if bytes_of(parameters) > MAP_BYTES_MAX {
        e.too_long(parameters, MAP_BYTES_MAX);
    }
}

pub(super) struct VolumeAttributesClasses;

impl Strategy for VolumeAttributesClasses {
    type Object<'a> = VolumeAttributesClass<'a>;
    type Mut<'a> = VolumeAttributesClassMut<'a>;
    const RULES: Rules = RULES;

    fn validate_create(class: VolumeAttributesClass<'_>, _: &Context<'_>, e: &mut Errors) {
        provisioner(class.driver_name(), e);
        e.check(class.parameters()).required_because("must contain at least one key/value pair");
        parameters(class.parameters(), e);
    }

    fn validate_update(
        class: VolumeAttributesClass<'_>,
        old: VolumeAttributesClass<'_>,
        cx: &Context<'_>,
        e: &mut Errors,
    ) {
        for (now, before) in [
            (class.driver_name().node(), old.driver_name().node()),
            (class.parameters().node(), old.parameters().node()),
        ] {
            if !now.same(before) {
                e.forbidden(now, format!("updates to {} are forbidden.", now.field_name()));
            }
        }
        Self::validate_create(class, cx, e);
    }
}
