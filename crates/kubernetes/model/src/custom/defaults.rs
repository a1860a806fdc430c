//! Sets the default values of a custom resource.

use kube_json::{Map, Value};

use crate::{
    api::apiextensions_v1::JSONSchemaProps,
    object::{MAP_BYTES, memory_of},
    view::View,
};

/// Maximum memory for the default values of one object. Without this limit, a small request could contain a million
/// empty objects that are filled with defaults.
pub const DEFAULTS_MAX: usize = 64 << 20;

/// Sets default values, and removes null where it is not allowed. Returns whether the defaults fit into
/// `DEFAULTS_MAX`. If they do not, the rest of the object stays unchanged.
pub fn fill_in(schema: &Value, value: &mut Value, is_root: bool) -> bool {
    let mut left = DEFAULTS_MAX;
    fill(View::of(schema), value, is_root, &mut left).is_some()
}

/// `left` is the remaining memory for defaults, in bytes. Returns `None` when it is used up.
fn fill(schema: JSONSchemaProps<'_>, value: &mut Value, is_root: bool, left: &mut usize) -> Option<()> {
    match value {
        Value::Null if !schema.nullable().get() && schema.default().is_set() => {
            *left = left.checked_sub(memory_of(schema.default().json()))?;
            *value = schema.default().json().clone();
            fill(schema, value, false, left)
        }
        Value::Object(map) => fill_fields(schema, map, is_root, left),
        Value::Array(list) => match schema.item_schema() {
            Some(items) => list.iter_mut().try_for_each(|value| fill(items, value, false, left)),
            None => Some(()),
        },
        _ => Some(()),
    }
}

fn fill_fields(schema: JSONSchemaProps<'_>, map: &mut Map, is_root: bool, left: &mut usize) -> Option<()> {
    for (name, property) in schema.properties() {
        let default = property.default().json();
        let is_metadata = is_root && name == "metadata";
        if !default.is_null() && !map.contains_key(name) && !is_metadata {
            let first = if map.is_empty() { MAP_BYTES } else { 0 };
            *left = left.checked_sub(first + name.len() + memory_of(default))?;
            map.insert(name.to_owned(), default.clone());
        }
    }
    let mut fits = true;
    map.retain(|name, value| {
        let Some(child) = schema.field_schema(name).filter(|_| !(is_root && name == "metadata")) else {
            return true;
        };
        fits = fits && fill(child, value, false, left).is_some();
        !value.is_null() || child.nullable().get()
    });
    fits.then_some(())
}
