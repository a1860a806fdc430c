//! Strategic merge patches. Unlike JSON merge patches, they can merge lists by the keys of their elements.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use crate::types::{Kind, Merging, TYPES, TypeId};

const PATCH: &str = "$patch";
const RETAIN: &str = "$retainKeys";
const ORDER: &str = "$setElementOrder/";
const DELETE: &str = "$deleteFromPrimitiveList/";
/// Maximum number of comparisons for one patch. Each element of a patch is compared with the whole list.
const COMPARED_MAX: usize = 20_000_000;
/// The comparisons that one element of a sorted list counts as.
const SORTED: usize = 32;

/// Applies a patch to an object.
///
/// # Errors
/// For invalid directives.
pub fn patch(id: TypeId, object: &mut Value, patch: &Value) -> Result<(), String> {
    let found = match patch {
        Value::Object(changes) => {
            return merge(&Kind::Struct(id), object, changes, &mut COMPARED_MAX.clone());
        }
        Value::Array(_) => "array",
        Value::String(_) => "string",
        Value::Number(_) => "number",
        _ => "bool",
    };
    Err(format!("json: cannot unmarshal {found} into Go value of type map[string]interface {{}}"))
}

/// `left` is the number of comparisons that the patch may still cause.
fn merge(
    kind: &Kind,
    object: &mut Value,
    changes: &Map<String, Value>,
    left: &mut usize,
) -> Result<(), String> {
    if !object.is_object() {
        *object = Value::Object(Map::new());
    }
    let Value::Object(map) = object else { return Ok(()) };
    match changes.get(PATCH).map(|word| word.as_str().unwrap_or_default()) {
        Some("replace") => {
            *map = changes
                .iter()
                .filter(|(name, _)| *name != PATCH)
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect();
            return Ok(());
        }
        Some("delete") => {
            map.clear();
            return Ok(());
        }
        Some("merge") | None => {}
        Some(other) => return Err(format!("Unknown patch type: {other}")),
    }
    if let Some(Value::Array(kept)) = changes.get(RETAIN) {
        let kept: BTreeSet<&str> = kept.iter().filter_map(Value::as_str).collect();
        map.retain(|name, _| kept.contains(name.as_str()));
    }
    for (name, gone) in changes.iter().filter_map(|(name, gone)| Some((name.strip_prefix(DELETE)?, gone))) {
        let (Some(Value::Array(list)), Value::Array(gone)) = (map.get_mut(name), gone) else { continue };
        charge(list, gone, left)?;
        list.retain(|value| !gone.contains(value));
    }
    for (name, change) in changes.iter().filter(|(name, _)| !name.starts_with('$')) {
        let (inner, merging) = field_of(kind, name);
        match change {
            Value::Null => drop(map.remove(name)),
            Value::Object(changes) => merge(inner, map.entry(name).or_insert(Value::Null), changes, left)?,
            Value::Array(changes) if merging.is_some_and(|merging| merging.strategy.contains("merge")) => {
                let key = merging.map_or("", |merging| merging.key);
                let element = if let Kind::List(element) = inner { element } else { inner };
                merge_list(element, key, map.entry(name).or_insert(Value::Null), changes, left)?;
            }
            change => drop(map.insert(name.clone(), change.clone())),
        }
    }
    for (name, order) in changes.iter().filter_map(|(name, order)| Some((name.strip_prefix(ORDER)?, order))) {
        let key = field_of(kind, name).1.map_or("", |merging| merging.key);
        if let (Some(Value::Array(list)), Value::Array(order)) = (map.get_mut(name), order) {
            spend(list.len().saturating_mul(SORTED), left)?;
            sort(list, order, key);
        }
    }
    Ok(())
}

/// The type of a field, and how it is merged. Fields of an unknown type are merged like plain JSON.
fn field_of<'a>(kind: &'a Kind, name: &str) -> (&'a Kind, Option<&'a Merging>) {
    match kind {
        Kind::Struct(id) => match TYPES.get(*id).flat.get(name) {
            Some(field) => (&field.kind, Some(&field.merging)),
            None => (&Kind::Embedded, None),
        },
        Kind::Map(element) => (element, None),
        _ => (&Kind::Embedded, None),
    }
}

/// # Errors
/// When the lists of the patch are too long to be merged.
fn charge(list: &[Value], others: &[Value], left: &mut usize) -> Result<(), String> {
    spend(others.len().saturating_mul(list.len() + others.len()), left)
}

fn spend(comparisons: usize, left: &mut usize) -> Result<(), String> {
    *left = left
        .checked_sub(comparisons)
        .ok_or("the lists of the patch are too long to be merged: replace them instead")?;
    Ok(())
}

fn merge_list(
    element: &Kind,
    key: &str,
    list: &mut Value,
    changes: &[Value],
    left: &mut usize,
) -> Result<(), String> {
    if !list.is_array() {
        *list = Value::Array(Vec::new());
    }
    let Value::Array(list) = list else { return Ok(()) };
    charge(list, changes, left)?;
    // An element with the directive `replace` means that the other elements replace the whole list.
    if changes.iter().any(|change| change.get(PATCH).is_some_and(|word| word == "replace")) {
        *list = changes.iter().filter(|change| change.get(PATCH).is_none()).cloned().collect();
        return Ok(());
    }
    for change in changes {
        let Value::Object(fields) = change else {
            if !list.contains(change) {
                list.push(change.clone());
            }
            continue;
        };
        let name = fields
            .get(key)
            .ok_or_else(|| format!("map: {change} does not contain declared merge key: {key}"))?;
        let at = list.iter().position(|old| old.get(key) == Some(name));
        match (at, fields.get(PATCH).and_then(Value::as_str)) {
            (Some(at), Some("delete")) => drop(list.remove(at)),
            (None, Some("delete")) => {}
            (Some(at), _) => merge(element, &mut list[at], fields, left)?,
            (None, _) => {
                let mut new = Value::Null;
                merge(element, &mut new, fields, left)?;
                list.push(new);
            }
        }
    }
    Ok(())
}

/// Sorts the elements that are in `order`. The others keep their positions.
fn sort(list: &mut [Value], order: &[Value], key: &str) {
    let name = |value: &Value| {
        if key.is_empty() { value.to_string() } else { value.get(key).unwrap_or(&Value::Null).to_string() }
    };
    let ranks: BTreeMap<String, usize> =
        order.iter().enumerate().rev().map(|(at, value)| (name(value), at)).collect();
    let rank = |value: &Value| ranks.get(&name(value)).copied();
    let places: Vec<usize> = (0..list.len()).filter(|at| rank(&list[*at]).is_some()).collect();
    let mut sorted: Vec<Value> = places.iter().map(|at| list[*at].take()).collect();
    sorted.sort_by_cached_key(rank);
    for (at, value) in places.into_iter().zip(sorted) {
        list[at] = value;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn patched(mut object: Value, change: Value) -> Value {
        patch(TYPES.of_kind("", "v1", "Pod").unwrap(), &mut object, &change).unwrap();
        object
    }

    #[test]
    fn lists_with_names_are_merged() {
        let pod = json!({"metadata": {"finalizers": ["a", "b"]}, "spec": {"containers": [{"name": "x", "image": "1", "args": ["a"]}, {"name": "y"}],
            "tolerations": [{"key": "k"}]}});
        let change = json!({"spec": {"containers": [{"name": "z"}, {"name": "x", "image": "2", "args": ["b"]}, {"name": "y", "$patch": "delete"}],
            "$setElementOrder/containers": [{"name": "z"}, {"name": "x"}], "tolerations": [{"key": "l"}]},
            "metadata": {"$deleteFromPrimitiveList/finalizers": ["a"], "finalizers": ["c"]}});
        assert_eq!(
            patched(pod, change),
            json!({"metadata": {"finalizers": ["b", "c"]}, "spec": {"containers": [{"name": "z"}, {"name": "x", "image": "2", "args": ["b"]}],
                "tolerations": [{"key": "l"}]}})
        );
    }

    #[test]
    fn instructions() {
        let pod = json!({"metadata": {"labels": {"a": "1", "b": "2"}}, "spec": {"securityContext": {"runAsUser": 1}}});
        let change = json!({"metadata": {"labels": {"$patch": "replace", "c": "3"}}, "spec": {"securityContext": {"$retainKeys": [], "fsGroup": 2}}});
        assert_eq!(
            patched(pod, change),
            json!({"metadata": {"labels": {"c": "3"}}, "spec": {"securityContext": {"fsGroup": 2}}})
        );
        let id = TYPES.of_kind("", "v1", "Pod").unwrap();
        assert!(
            patch(id, &mut json!({}), &json!({"spec": {"containers": [{"image": "1"}]}}))
                .unwrap_err()
                .contains("merge key: name")
        );
        assert!(patch(id, &mut json!({}), &json!([])).is_err());
    }

    #[test]
    fn all_lists_of_a_patch_share_one_budget() {
        let variables: Vec<Value> = (0..10).map(|at| json!({"name": at.to_string()})).collect();
        let within = |lists: usize| {
            let containers: Vec<Value> =
                (0..lists).map(|at| json!({"name": at.to_string(), "env": variables})).collect();
            let pod = Kind::Struct(TYPES.of_kind("", "v1", "Pod").unwrap());
            merge(
                &pod,
                &mut json!({}),
                json!({"spec": {"containers": containers}}).as_object().unwrap(),
                &mut 250,
            )
        };
        assert_eq!(within(2), Ok(()));
        assert!(within(3).unwrap_err().contains("too long to be merged"));
    }
}
