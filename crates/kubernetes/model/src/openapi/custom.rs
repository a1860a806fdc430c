//! The schemas of custom resources, as they are published.

use kube_json::{Map, Value, json};

use super::{Dialect, KIND, built_in::BuiltIn, descriptions, kind};
use crate::catalog::{Resource, Schema};

const PRESERVES: &str = "x-kubernetes-preserve-unknown-fields";

/// The public name of a resource's kind or list, such as `com.example.v1.Book`.
pub(super) fn public_name(resource: &Resource, kind: &str) -> String {
    let group: Vec<&str> = resource.group.split('.').rev().collect();
    format!("{}.{}.{kind}", group.join("."), resource.version)
}

/// The schemas of a custom resource's kind and list, with their names; none for a built-in resource.
pub(super) fn schemas(resource: &Resource, types: &mut BuiltIn) -> Vec<(String, Value)> {
    let Schema::Custom(schema) = &resource.schema else { return Vec::new() };
    let mut object = json!({"type": "object"});
    // An OpenAPI v2 client rejects every field that a schema with properties does not name.
    let root = schema.root.to_tree();
    if types.dialect == Dialect::V3 || !is_set(&root, PRESERVES) {
        object = root;
        publish(&mut object, types);
        if let Value::Object(object) = &mut object {
            add_metadata(object, "meta.v1.ObjectMeta", types);
        }
    }
    let item = types.dialect.reference(&public_name(resource, &resource.kind));
    let mut list = json!({"type": "object", "required": ["items"], "properties": {"items": {"type": "array", "items": item}}});
    if let Value::Object(list) = &mut list {
        add_metadata(list, "meta.v1.ListMeta", types);
    }
    let selectable: Vec<Value> = resource.selectable.iter().map(|path| json!({"fieldPath": path})).collect();
    let named = |(name, mut schema): (&String, Value)| {
        if let Value::Object(schema) = &mut schema {
            schema.insert(KIND.to_owned(), json!([kind(&resource.group, &resource.version, name)]));
            if !selectable.is_empty() {
                schema.insert("x-kubernetes-selectable-fields".to_owned(), selectable.clone().into());
            }
        }
        (public_name(resource, name), schema)
    };
    [(&resource.kind, object), (&resource.list_kind, list)].map(named).into()
}

fn publish(schema: &mut Value, types: &mut BuiltIn) {
    let is_open = is_set(schema, PRESERVES) || is_set(schema, "nullable");
    let is_embedded = is_set(schema, "x-kubernetes-embedded-resource");
    let is_either = is_set(schema, "x-kubernetes-int-or-string");
    let Value::Object(schema) = schema else { return };
    if types.dialect == Dialect::V2 {
        reduce(schema, is_open);
    } else if is_either {
        allow_both_types(schema);
    }
    for (key, child) in schema.iter_mut() {
        match (key.as_str(), child) {
            ("properties", Value::Object(all)) => all.values_mut().for_each(|child| publish(child, types)),
            ("items" | "additionalProperties", child) => publish(child, types),
            _ => {}
        }
    }
    if is_embedded && !(is_open && types.dialect == Dialect::V2) {
        add_metadata(schema, "meta.v1.ObjectMeta", types);
        if let Value::Array(required) = schema.entry("required").or_insert_with(|| json!([])) {
            required.retain(|name| name != "kind" && name != "apiVersion");
            required.extend(["kind".into(), "apiVersion".into()]);
        }
    }
}

/// Removes what version 2 cannot express, without making a client reject any valid object.
fn reduce(schema: &mut Map, is_open: bool) {
    let others = schema.get("additionalProperties").is_some_and(|others| is_set(others, "nullable"));
    if let Some(Value::Array(mut required)) = schema.remove("required") {
        let properties = schema.get("properties").unwrap_or(&Value::Null);
        required
            .retain(|name| !others && !is_set(&properties[name.as_str().unwrap_or_default()], "nullable"));
        if !required.is_empty() {
            schema.insert("required".to_owned(), required.into());
        }
    }
    for keyword in ["allOf", "anyOf", "oneOf", "not", "nullable", "default"] {
        schema.remove(keyword);
    }
    if is_open {
        for keyword in ["type", "items", "properties"] {
            schema.remove(keyword);
        }
    }
}

/// Expands `x-kubernetes-int-or-string` into both types, for clients that do not know the extension.
fn allow_both_types(schema: &mut Map) {
    let both = json!([{"type": "integer"}, {"type": "string"}]);
    match schema.get("anyOf") {
        None => drop(schema.insert("anyOf".to_owned(), both)),
        Some(given) if *given == both => {}
        Some(_) => {
            if let Value::Array(all) = schema.entry("allOf").or_insert_with(|| json!([])) {
                let first = json!({"anyOf": both});
                if all.first() != Some(&first) {
                    all.insert(0, first);
                }
            }
        }
    }
}

/// Adds the properties that every object has.
fn add_metadata(schema: &mut Map, metadata: &'static str, types: &mut BuiltIn) {
    if let Value::Object(properties) = schema.entry("properties").or_insert_with(|| json!({})) {
        properties.insert(
            "apiVersion".to_owned(),
            json!({"type": "string", "description": descriptions::API_VERSION}),
        );
        properties.insert("kind".to_owned(), json!({"type": "string", "description": descriptions::KIND}));
        let mut property = types.dialect.property(types.reference(metadata));
        if metadata == "meta.v1.ObjectMeta" {
            property["description"] = descriptions::METADATA.into();
        }
        properties.insert("metadata".to_owned(), property);
    }
}

fn is_set(schema: &Value, flag: &str) -> bool {
    schema[flag] == true
}
