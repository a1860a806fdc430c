//! The schemas of custom resources: removes unknown fields, and sets default values.

use std::fmt;

use serde_json::{Map, Value};

use crate::{
    object::{MAP_BYTES, memory_of},
    status::Cause,
    typed::UNKNOWN_MAX,
};

/// The schema of one version of a custom resource.
#[derive(Debug)]
pub struct Schema {
    /// `openAPIV3Schema`.
    pub root: Value,
    /// Its patterns and rules, compiled.
    pub validator: Box<dyn Validator>,
}

/// Validates custom resources. The crate that compiles schemas implements it.
pub trait Validator: fmt::Debug + Send + Sync {
    /// The faults of an object with the schema `root`. `old` is the object that it replaces.
    fn validate(&self, root: &Value, object: &Value, old: Option<&Value>) -> Vec<Cause>;
}

/// Fields that every object has, independent of its schema.
const OF_OBJECTS: [&str; 3] = ["apiVersion", "kind", "metadata"];

/// Maximum memory for the default values of one object. Without it, a short text could contain a million
/// empty objects that are filled with defaults.
pub const DEFAULTS_MAX: usize = 64 << 20;

/// Removes fields that are not in the schema, and adds their paths to `dropped`.
pub fn prune(schema: &Value, value: &mut Value, outermost: bool, path: &str, dropped: &mut Vec<String>) {
    prune_at(schema, value, outermost, &mut path.to_owned(), dropped);
}

fn prune_at(
    schema: &Value,
    value: &mut Value,
    outermost: bool,
    path: &mut String,
    dropped: &mut Vec<String>,
) {
    match value {
        Value::Object(map) => {
            let is_object = outermost || flag(schema, "x-kubernetes-embedded-resource");
            let keeps = flag(schema, "x-kubernetes-preserve-unknown-fields");
            let properties = schema.get("properties").and_then(Value::as_object);
            let others = schema.get("additionalProperties");
            map.retain(|name, value| {
                if is_object && OF_OBJECTS.contains(&name.as_str()) {
                    return true;
                }
                let child = properties.and_then(|properties| properties.get(name));
                let child = child.or(others.filter(|others| others.is_object()));
                if child.is_none() && (keeps || others == Some(&Value::Bool(true))) {
                    return true;
                }
                within_field(path, name, |path| match child {
                    Some(child) => prune_at(child, value, false, path, dropped),
                    None if dropped.len() < UNKNOWN_MAX => dropped.push(path.clone()),
                    None => {}
                });
                child.is_some()
            });
        }
        Value::Array(list) => {
            if let Some(items) = schema.get("items") {
                for (at, value) in list.iter_mut().enumerate() {
                    within(path, format_args!("[{at}]"), |path| prune_at(items, value, false, path, dropped));
                }
            }
        }
        _ => {}
    }
}

/// Sets default values, and removes null where it is not allowed. Returns whether the defaults fit into
/// `DEFAULTS_MAX`. If they do not, the rest of the object stays unchanged.
pub fn fill_in(schema: &Value, value: &mut Value, outermost: bool) -> bool {
    let mut left = DEFAULTS_MAX;
    fill(schema, value, outermost, &mut left).is_some()
}

/// `left` is the remaining memory for defaults, in bytes. Returns `None` when it is used up.
fn fill(schema: &Value, value: &mut Value, outermost: bool, left: &mut usize) -> Option<()> {
    match value {
        Value::Object(map) => {
            if let Some(properties) = schema.get("properties").and_then(Value::as_object) {
                for (name, child) in properties.iter().filter(|(name, _)| !outermost || *name != "metadata") {
                    fill_property(map, name, child, left)?;
                }
            }
            if let Some(others) = schema.get("additionalProperties").filter(|others| others.is_object()) {
                map.values_mut().try_for_each(|value| fill(others, value, false, left))?;
            }
        }
        Value::Array(list) => {
            if let Some(items) = schema.get("items") {
                list.iter_mut().try_for_each(|value| fill(items, value, false, left))?;
            }
        }
        _ => {}
    }
    Some(())
}

fn fill_property(map: &mut Map<String, Value>, name: &str, schema: &Value, left: &mut usize) -> Option<()> {
    let is_absent = map.get(name).is_none_or(|value| value.is_null() && !flag(schema, "nullable"));
    if is_absent {
        match schema.get("default") {
            Some(default) => {
                let first = if map.is_empty() { MAP_BYTES } else { 0 };
                *left = left.checked_sub(first + name.len() + memory_of(default))?;
                map.insert(name.to_owned(), default.clone());
            }
            None => drop(map.remove(name)),
        }
    }
    map.get_mut(name).map_or(Some(()), |value| fill(schema, value, false, left))
}

/// Whether a schema has a switch set.
pub fn flag(schema: &Value, name: &str) -> bool {
    schema.get(name).and_then(Value::as_bool).unwrap_or_default()
}

/// Calls `work` with the path extended by `part`. The same string is reused: a new one for each element of a
/// long list would take seconds if the path is long.
pub fn within<T>(path: &mut String, part: fmt::Arguments<'_>, work: impl FnOnce(&mut String) -> T) -> T {
    let len = path.len();
    // Writing to a `String` does not fail.
    let _ = fmt::write(path, part);
    let done = work(path);
    path.truncate(len);
    done
}

/// Like [`within`], for a field.
pub fn within_field<T>(path: &mut String, name: &str, work: impl FnOnce(&mut String) -> T) -> T {
    let dot = if path.is_empty() { "" } else { "." };
    within(path, format_args!("{dot}{name}"), work)
}
