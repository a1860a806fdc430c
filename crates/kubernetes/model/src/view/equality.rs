//! Compares values by what they mean, and not by how they are written.

use kube_json::Value;

use super::node::NULL;
use crate::{
    quantity::Exact,
    types::{Kind, TYPES},
};

/// Whether two values of a type are equal apart from the fields at `ignored`. Null is the zero value.
pub(super) fn same(kind: &Kind, a: &Value, b: &Value, ignored: &[&str]) -> bool {
    if a == b {
        return true;
    }
    match kind {
        Kind::Struct(id) => TYPES.get(*id).flat.values().all(|field| {
            let a = a.get(field.name).unwrap_or(&NULL);
            let b = b.get(field.name).unwrap_or(&NULL);
            let below: Vec<&str> =
                ignored.iter().filter_map(|path| path.strip_prefix(field.name)?.strip_prefix('.')).collect();
            ignored.contains(&field.name)
                || ((!field.pointer || a.is_null() == b.is_null()) && same(&field.kind, a, b, &below))
        }),
        Kind::List(element) => {
            let [a, b] = [a, b].map(|list| list.as_array().map_or(&[][..], Vec::as_slice));
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same(element, a, b, ignored))
        }
        Kind::Map(element) => {
            let len = |map: &Value| map.as_object().map_or(0, kube_json::Map::len);
            let mut entries = a.as_object().into_iter().flatten();
            len(a) == len(b)
                && entries.all(|(key, a)| b.get(key).is_some_and(|b| same(element, a, b, ignored)))
        }
        Kind::Quantity => {
            let amount = |value: &Value| Exact::parse(value.as_str().unwrap_or("0").trim());
            amount(a).zip(amount(b)).is_some_and(|(a, b)| a.order(&b).is_eq())
        }
        _ => [a, b].iter().all(|value| value.is_null() || **value == TYPES.zero_value(kind)),
    }
}

/// Whether a type has a field at a path. The path may pass through lists and maps.
pub(super) fn has_path(kind: &Kind, path: &str) -> bool {
    match kind {
        Kind::List(element) | Kind::Map(element) => has_path(element, path),
        Kind::Struct(id) => {
            let (name, rest) = path.split_once('.').unwrap_or((path, ""));
            TYPES.get(*id).flat.get(name).is_some_and(|field| rest.is_empty() || has_path(&field.kind, rest))
        }
        _ => false,
    }
}
