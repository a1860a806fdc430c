//! Merges a configuration into an object, and removes fields.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{
    node::{Form, Node},
    set::Set,
};

/// Merges a configuration into an object.
pub(crate) fn merge(node: Node<'_>, object: Value, config: &Value) -> Value {
    let form = node.form(config);
    match (&form, object, config) {
        (Form::Fields(_), Value::Object(mut map), Value::Object(wanted)) => {
            for (name, value) in wanted {
                let merged = match map.remove(name) {
                    Some(before) => merge(node.field(name), before, value),
                    None => value.clone(),
                };
                map.insert(name.clone(), merged);
            }
            Value::Object(map)
        }
        (Form::Keyed(_) | Form::Set, Value::Array(list), Value::Array(wanted)) => {
            Value::Array(merge_lists(node, &form, list, wanted))
        }
        (_, _, config) => config.clone(),
    }
}

/// Merges two lists. The elements of the configuration keep their order. Elements that are only in the object
/// stay before the element that followed them.
fn merge_lists(node: Node<'_>, form: &Form<'_>, list: Vec<Value>, wanted: &[Value]) -> Vec<Value> {
    let names: Vec<String> = wanted.iter().map(|element| node.name_of(form, element)).collect();
    let known: BTreeSet<&String> = names.iter().collect();
    let of_old: Vec<String> = list.iter().map(|element| node.name_of(form, element)).collect();
    // If several elements have the same name, the first one is used.
    let places: BTreeMap<&String, usize> =
        of_old.iter().enumerate().rev().map(|(at, name)| (name, at)).collect();
    // Merged elements are taken out of this list, and leave `None`.
    let mut old: Vec<Option<Value>> = list.into_iter().map(Some).collect();
    let (mut merged, mut next) = (Vec::with_capacity(old.len().max(wanted.len())), 0);
    for (name, value) in names.iter().zip(wanted) {
        while next < old.len() && (old[next].is_none() || !known.contains(&of_old[next])) {
            merged.extend(old[next].take());
            next += 1;
        }
        let before = places.get(name).and_then(|at| old[*at].take());
        merged.push(match before {
            Some(before) if *form != Form::Set => merge(node.element(), before, value),
            _ => value.clone(),
        });
    }
    merged.extend(old.into_iter().flatten());
    merged
}

/// Removes the fields in a set, with everything below them.
pub(crate) fn remove(node: Node<'_>, value: &mut Value, gone: &Set) {
    if gone.is_empty() {
        return;
    }
    let form = node.form(value);
    match value {
        Value::Object(map) if matches!(form, Form::Fields(_)) => map.retain(|name, value| {
            let part = gone.0.get(&format!("f:{name}"));
            part.is_none_or(|part| {
                remove(node.field(name), value, &part.below);
                !part.member
            })
        }),
        Value::Array(list) if form != Form::Whole => list.retain_mut(|element| {
            let part = gone.0.get(&node.name_of(&form, element));
            part.is_none_or(|part| {
                remove(node.element(), element, &part.below);
                !part.member
            })
        }),
        _ => {}
    }
}
