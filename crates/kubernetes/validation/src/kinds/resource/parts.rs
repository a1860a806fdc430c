//! Parts that classes, claims, slices and taint rules share.

use std::{collections::BTreeSet, sync::LazyLock};

use kube_cel::{CALL_COST_MAX, Form, Program, Type};
use kube_json::{Value, json};
use kube_model::api::resource_v1::{
    DeviceSelector, DeviceTaint, DeviceToleration, OpaqueDeviceConfiguration,
};

use super::names;
use crate::prelude::*;

/// Maximum length of the lists of selectors, requests, constraints and configurations.
pub(super) const ENTRIES_MAX: usize = 32;
const TEXT_BYTES_MAX: usize = 10 << 10;
const BINDING_CONDITIONS_MAX: usize = 4;
const CONDITIONS_MAX: usize = 8;
const EFFECTS: &[&str] = &["NoExecute", "NoSchedule", "None"];

/// The `device` variable of selectors. It has the same limits as slices; the cost estimate assumes four bytes per
/// character.
static DEVICE: LazyLock<Value> = LazyLock::new(|| {
    let map = |values: Value| json!({"type": "object", "maxProperties": ENTRIES_MAX, "additionalProperties": values});
    json!({"type": "object", "properties": {
        "driver": {"type": "string", "maxLength": 16},
        "allowMultipleAllocations": {"type": "boolean"},
        "attributes": map(map(json!({"x-kubernetes-int-or-string": true, "maxLength": 16}))),
        "capacity": map(map(json!({"id": "kubernetes.Quantity"}))),
    }})
});

/// The entries of a list. A list that is too long gets a single error, and its entries are skipped.
pub(super) fn bounded<'a, T: View<'a>>(
    list: List<'a, T>,
    max: usize,
    e: &mut Errors,
) -> impl Iterator<Item = T> + Clone + use<'a, T> {
    let entries: Vec<T> = if e.check(list).max_items(max).ok() { list.iter().collect() } else { Vec::new() };
    entries.into_iter()
}

/// Refuses each entry with a duplicate key, and shows the whole entry.
pub(super) fn distinct<'a, T: View<'a>, K: Ord>(
    entries: impl Iterator<Item = T>,
    key: fn(T) -> K,
    e: &mut Errors,
) {
    let mut seen = BTreeSet::new();
    entries
        .filter(|entry| !seen.insert(key(*entry)))
        .for_each(|entry| e.duplicate_shown(entry, &in_order(entry), ""));
}

pub(super) fn selectors<'a>(list: List<'a, DeviceSelector<'a>>, e: &mut Errors) {
    for selector in bounded(list, ENTRIES_MAX, e) {
        let source = selector.cel().expression();
        if !e.check(selector.cel()).required().ok() || !e.check(source).max_bytes(TEXT_BYTES_MAX).ok() {
            continue;
        }
        let names = [("device", Form::Schema(&DEVICE)), kube_cel::BINDINGS];
        match Program::typed(source.get(), &names) {
            Err(why) => e.invalid(source, why),
            // A `dyn` result is accepted if it comes from a device attribute, but not if the expression calls `dyn()`.
            Ok((program, found @ (Type::Simple("bool") | Type::Dyn)))
                if !matches!(found, Type::Dyn) || !program.calls("dyn") =>
            {
                if program.cost_max(&names, &DEVICE) > CALL_COST_MAX {
                    e.forbidden(source, "too complex, exceeds cost limit");
                }
            }
            Ok((_, other)) => {
                e.invalid(source, format!("must evaluate to bool or the unknown type, not {other}"));
            }
        }
    }
}

pub(super) fn configuration(opaque: OpaqueDeviceConfiguration<'_>, e: &mut Errors) {
    if e.check(opaque).required().ok() {
        if opaque.parameters().is_nil() {
            e.required(opaque.parameters(), "");
        }
        driver_data(opaque.parameters(), e);
        names::configured_driver(opaque.driver(), e);
    }
}

/// A small JSON object that only its driver understands.
pub(super) fn driver_data(data: Node<'_>, e: &mut Errors) {
    if data.json().to_string().len() > TEXT_BYTES_MAX {
        e.too_long(data, TEXT_BYTES_MAX);
    } else if !data.is_nil() && !data.json().is_object() {
        e.invalid_value(data, "<value omitted>", "must be a valid JSON object");
    }
}

pub(super) fn taint(taint: DeviceTaint<'_>, e: &mut Errors) {
    e.check(taint.key()).format(Format::QualifiedName);
    e.check(taint.value()).format(Format::LabelValue);
    e.check(taint.effect()).required().one_of(EFFECTS);
}

pub(super) fn toleration(toleration: DeviceToleration<'_>, e: &mut Errors) {
    let operator = toleration.operator();
    let value = toleration.value();
    if operator == "Exists" {
        e.check(value).that(!value.is_set(), "must be empty for operator `Exists`");
    } else if operator == "Equal" {
        e.check(value).format(Format::LabelValue);
    }
    e.check(toleration.key()).optional().format(Format::QualifiedName);
    e.check(operator).required().one_of(&["Equal", "Exists"]);
    e.check(toleration.effect()).optional().one_of(EFFECTS);
}

/// The condition types that mark a device as ready for a pod, or as permanently failed.
pub(super) fn binding_conditions<'a>(ready: List<'a, Text<'a>>, failed: List<'a, Text<'a>>, e: &mut Errors) {
    for (list, other) in [(ready, failed), (failed, ready)] {
        if list.is_empty() && other.is_set() {
            e.invalid(list, format!("{} are required to use {}", list.field_name(), other.field_name()));
        }
        for kind in bounded(list, BINDING_CONDITIONS_MAX, e) {
            e.check(kind).format(Format::QualifiedName);
        }
        e.unique(list.iter());
    }
    let awaited: BTreeSet<&str> = ready.texts().collect();
    for kind in failed.iter().filter(|kind| awaited.contains(kind.get())) {
        e.invalid(kind, "bindingFailureConditions must not overlap with bindingConditions");
    }
}

pub(super) fn conditions<'a>(list: List<'a, kube_model::api::meta_v1::Condition<'a>>, e: &mut Errors) {
    e.check(list).max_items(CONDITIONS_MAX);
    e.conditions(list);
}
