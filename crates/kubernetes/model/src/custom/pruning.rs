//! Removes the fields of a custom resource that its schema does not have.

use kube_json::{Map, Value};

use super::{within, within_field};
use crate::{
    api::{apiextensions_v1::JSONSchemaProps, meta_v1::ObjectMeta},
    status::Cause,
    typed::{self, UNKNOWN_MAX},
    types::TYPES,
    view::View,
};

/// Fields that every object has, independent of its schema.
const OF_OBJECTS: [&str; 3] = ["apiVersion", "kind", "metadata"];
/// Maximum number of faults that are collected.
pub(super) const FAULTS_MAX: usize = 100;

/// Prunes a stored object. Keeps the fields that earlier releases kept: everything below `additionalProperties: true`,
/// and all metadata of embedded objects.
pub fn prune(schema: &Value, object: &mut Value) {
    let mut pruning = Pruning { is_sent: false, dropped: &mut Vec::new(), faults: Vec::new() };
    pruning.value(View::of(schema), object, true, false, &mut String::new());
}

/// Prunes a value that a client has sent, and adds the paths of the unknown fields to `dropped`.
///
/// # Errors
/// When an embedded object has a metadata field of the wrong type.
pub fn prune_sent(
    schema: &Value,
    value: &mut Value,
    is_root: bool,
    dropped: &mut Vec<String>,
) -> Result<(), String> {
    malformed(schema, value, is_root, dropped).into_iter().next().map_or(Ok(()), Err)
}

/// Like [`prune_sent`], but returns the first `FAULTS_MAX` faults.
pub(super) fn malformed(
    schema: &Value,
    value: &mut Value,
    is_root: bool,
    dropped: &mut Vec<String>,
) -> Vec<String> {
    let mut pruning = Pruning { is_sent: true, dropped, faults: Vec::new() };
    pruning.value(View::of(schema), value, is_root, false, &mut String::new());
    pruning.faults
}

struct Pruning<'a> {
    is_sent: bool,
    dropped: &'a mut Vec<String>,
    faults: Vec<String>,
}

impl Pruning<'_> {
    /// If a list preserves unknown fields, so do its elements, which are visited with `keeps` set.
    fn value(
        &mut self,
        schema: JSONSchemaProps<'_>,
        value: &mut Value,
        is_root: bool,
        keeps: bool,
        path: &mut String,
    ) {
        let keeps = || keeps || schema.x_kubernetes_preserve_unknown_fields().get();
        match value {
            Value::Object(map) => self.object(schema, map, is_root, keeps(), path),
            Value::Array(list) if self.is_sent || schema.item_schema().is_some() => {
                let items = schema.items().cast();
                let keeps = keeps();
                for (at, value) in list.iter_mut().enumerate().filter(|(_, value)| has_parts(value)) {
                    within(path, format_args!("[{at}]"), |path| self.value(items, value, false, keeps, path));
                }
            }
            _ => {}
        }
    }

    fn object(
        &mut self,
        schema: JSONSchemaProps<'_>,
        map: &mut Map,
        is_root: bool,
        keeps: bool,
        path: &mut String,
    ) {
        let is_object = is_root || schema.x_kubernetes_embedded_resource().get();
        if is_object && !is_root && self.is_sent {
            self.embedded(map, path);
        }
        let has_any_keys = schema.additional_properties().json().is_boolean();
        map.retain(|name, value| {
            let child = match schema.field_schema(name) {
                _ if is_object && OF_OBJECTS.contains(&name.as_str()) => return true,
                None if keeps || (has_any_keys && !self.is_sent) => return true,
                // The key stays, and its value has no known fields. If the schema allows no keys, validation refuses it.
                None if has_any_keys => View::of(&Value::Null),
                None => {
                    within_field(path, name, |path| self.drop(path));
                    return false;
                }
                Some(child) => child,
            };
            if has_parts(value) {
                within_field(path, name, |path| self.value(child, value, false, false, path));
            }
            true
        });
    }

    fn drop(&mut self, path: &str) {
        if self.is_sent && self.dropped.len() < UNKNOWN_MAX {
            self.dropped.push(path.to_owned());
        }
    }

    /// Normalizes the metadata of an embedded object.
    fn embedded(&mut self, object: &mut Map, path: &mut String) {
        for name in OF_OBJECTS {
            let Some(value) = object.get_mut(name) else { continue };
            within_field(path, name, |path| {
                let read = match name {
                    "metadata" => self.metadata(value, path),
                    _ if value.is_string() => Ok(()),
                    _ => Err("must be a string".to_owned()),
                };
                if let (Err(why), true) = (read, self.faults.len() < FAULTS_MAX) {
                    self.faults.push(format!("{path}: {}", Cause::invalid("", value, &why).message));
                }
            });
        }
    }

    fn metadata(&mut self, metadata: &mut Value, path: &str) -> Result<(), String> {
        let id = TYPES.named(ObjectMeta::TYPE).ok_or("the ObjectMeta type is not registered")?;
        let given = if metadata.is_null() { Map::new().into() } else { metadata.clone() };
        let mut unknown = Vec::new();
        *metadata = typed::read(id, given, &mut unknown)?;
        unknown.iter().for_each(|name| self.drop(&format!("{path}.{name}")));
        Ok(())
    }
}

fn has_parts(value: &Value) -> bool {
    value.is_object() || value.is_array()
}
