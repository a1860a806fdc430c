//! Removes the fields that a manager no longer applies.
//!
//! A declared field counts as owned if anything below it is owned. So a struct disappears with its last owned field,
//! and takes its default values with it. Elements of lists and entries of maps count only if they are owned themselves.

use kube_json::Value;

use super::{
    node::Node,
    set::{Set, field},
};

/// Removes the fields in `applied` that are not in `kept`. Returns whether there were any.
pub(super) fn prune(node: Node<'_>, value: &mut Value, applied: &Set, kept: Option<&Set>) -> bool {
    let mut is_pruned = false;
    retain(node, value, |name, node, is_declared, value| {
        let Some(applied) = applied.below.get(name) else { return true };
        let kept = kept.and_then(|kept| kept.below.get(name));
        let counts = |set: &Set| set.member || is_declared;
        let stays = !counts(applied) || kept.is_some_and(counts);
        is_pruned |= !stays || (!applied.below.is_empty() && prune(node, value, applied, kept));
        stays
    });
    let is_empty =
        value.as_object().is_some_and(|map| map.is_empty()) || value.as_array().is_some_and(Vec::is_empty);
    if is_pruned && is_empty {
        *value = Value::Null;
    }
    is_pruned
}

/// Removes all fields that are not in a set.
pub(super) fn extract(node: Node<'_>, value: &mut Value, set: &Set) {
    retain(node, value, |name, node, _, value| {
        set.below.get(name).inspect(|below| extract(node, value, below)).is_some()
    });
}

/// Keeps the fields or elements for which `keeps` is true. `keeps` receives the part's name in a field set, its node,
/// whether the part is a declared field, and the value. Atomic values stay as they are.
fn retain(
    node: Node<'_>,
    value: &mut Value,
    mut keeps: impl FnMut(&str, Node<'_>, bool, &mut Value) -> bool,
) {
    match value {
        Value::Object(map) if node.form().has_fields() => {
            map.retain(|name, value| {
                keeps(&field(name), node.field(name), node.declared(name).is_some(), value)
            });
        }
        Value::Array(list) if node.form().has_elements() => {
            let keys = node.keys();
            list.retain_mut(|element| keeps(&keys.name_of(element), node.element(), false, element));
        }
        _ => {}
    }
}
