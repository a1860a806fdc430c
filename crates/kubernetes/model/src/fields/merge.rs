//! Merges a configuration into an object.

use std::collections::BTreeMap;

use kube_json::Value;

use super::node::Node;

/// Merges a configuration into an object. A null in the configuration replaces a value only if the value has no
/// separately owned parts.
pub(super) fn merge(node: Node<'_>, object: Value, config: &Value) -> Value {
    let form = node.form();
    match (object, config) {
        (Value::Object(mut map), Value::Object(wanted)) if form.has_fields() => {
            for (name, value) in wanted {
                let before = map.entry(name.clone()).or_insert(Value::Null);
                *before = merge(node.field(name), before.take(), value);
            }
            Value::Object(map)
        }
        (Value::Array(list), Value::Array(wanted)) if form.has_elements() => {
            Value::Array(merge_lists(node, list, wanted))
        }
        (Value::Object(map), Value::Null) if form.has_fields() && !map.is_empty() => Value::Object(map),
        (Value::Array(list), Value::Null) if form.has_elements() && !list.is_empty() => Value::Array(list),
        _ => config.clone(),
    }
}

/// The elements of the configuration keep their order. The object's other elements are placed as early as possible, but
/// after the shared element that they followed.
fn merge_lists(node: Node<'_>, list: Vec<Value>, wanted: &[Value]) -> Vec<Value> {
    let keys = node.keys();
    let names: Vec<_> = wanted.iter().map(|element| keys.name_of(element)).collect();
    let indexes: BTreeMap<&str, usize> =
        names.iter().enumerate().map(|(at, name)| (name.as_str(), at)).collect();
    // For each element of the configuration: the object's elements that have the same name, with their indexes.
    let mut shared: Vec<Vec<(usize, Value)>> = vec![Vec::new(); wanted.len()];
    let mut others = Vec::new();
    for (at, element) in list.into_iter().enumerate() {
        match indexes.get(keys.name_of(&element).as_str()) {
            Some(index) => shared[*index].push((at, element)),
            None => others.push((at, element)),
        }
    }
    let mut merged = Vec::with_capacity(others.len() + wanted.len());
    let mut others = others.into_iter().peekable();
    let mut position = 0;
    let mut copied = 0;
    for (index, mut before) in shared.into_iter().enumerate().filter(|(_, before)| !before.is_empty()) {
        // If the configuration reverses two elements, the rest of the object's list comes first.
        position = before.iter().map(|(at, _)| *at).find(|at| *at >= position).unwrap_or(usize::MAX);
        merged
            .extend(std::iter::from_fn(|| others.next_if(|(at, _)| *at < position)).map(|(_, other)| other));
        merged.extend_from_slice(&wanted[copied..index]);
        // If several stored elements have this name, the configuration replaces them all.
        let only = before.pop().filter(|_| before.is_empty()).map(|(_, element)| element);
        merged.push(merge(node.element(), only.unwrap_or_default(), &wanted[index]));
        copied = index + 1;
    }
    merged.extend(others.map(|(_, other)| other));
    merged.extend_from_slice(&wanted[copied..]);
    merged
}
