//! Encodes an OpenAPI 2 document as the message `Document` of gnostic's `OpenAPIv2.proto`, which client-go reads.

use kube_json::Value;

use crate::protobuf::{put_bytes, put_fixed, put_number};

/// The two large parts of a document.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Path,
    Definition,
}

#[derive(Default)]
pub(super) struct Document {
    paths: Vec<u8>,
    definitions: Vec<u8>,
}

impl Document {
    pub(super) fn push(&mut self, part: Part, name: &str, value: &Value) {
        match part {
            Part::Path => put_named(&mut self.paths, 2, name, &path_item(value)),
            Part::Definition => put_named(&mut self.definitions, 1, name, &schema(value)),
        }
    }

    pub(super) fn finish(self, head: &Value) -> Vec<u8> {
        let mut out = scalars(head, &[("swagger", 1)]);
        put_bytes(&mut out, 2, &scalars(&head["info"], &[("title", 1), ("version", 2)]));
        put_bytes(&mut out, 8, &self.paths);
        put_bytes(&mut out, 9, &self.definitions);
        let mut required = Vec::new();
        let mut defined = Vec::new();
        for (name, scheme) in members(&head["securityDefinitions"]) {
            put_named(&mut required, 1, name, &[]);
            put_named(
                &mut defined,
                1,
                name,
                &wrapped(2, &scalars(scheme, &[("type", 1), ("name", 2), ("in", 3)])),
            );
        }
        put_bytes(&mut out, 12, &required);
        put_bytes(&mut out, 13, &defined);
        out
    }
}

fn path_item(item: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    for (number, method) in (2..).zip(["get", "put", "post", "delete", "options", "head", "patch"]) {
        if let Some(own) = item.get(method) {
            put_bytes(&mut out, number, &operation(own));
        }
    }
    put_parameters(&mut out, 9, item);
    out
}

fn operation(operation: &Value) -> Vec<u8> {
    let numbers = [("tags", 1), ("operationId", 5), ("produces", 6), ("consumes", 7), ("schemes", 10)];
    let mut out = scalars(operation, &numbers);
    put_parameters(&mut out, 8, operation);
    let mut responses = Vec::new();
    for (code, given) in members(&operation["responses"]) {
        let mut response = scalars(given, &[("description", 1)]);
        if let Some(reply) = given.get("schema") {
            put_bytes(&mut response, 2, &wrapped(1, &schema(reply)));
        }
        put_named(&mut responses, 1, code, &wrapped(1, &response));
    }
    put_bytes(&mut out, 9, &responses);
    put_extensions(&mut out, 13, operation);
    out
}

fn put_parameters(out: &mut Vec<u8>, number: u32, owner: &Value) {
    for given in elements(&owner["parameters"]) {
        let parameter = match given["in"].as_str() {
            Some("body") => {
                let mut body = scalars(given, &[("name", 2), ("in", 3), ("required", 4)]);
                put_bytes(&mut body, 5, &schema(&given["schema"]));
                wrapped(1, &body)
            }
            Some("path") => {
                let numbers = [("required", 1), ("in", 2), ("name", 4), ("type", 5), ("uniqueItems", 19)];
                wrapped(2, &wrapped(4, &scalars(given, &numbers)))
            }
            _ => wrapped(
                2,
                &wrapped(3, &scalars(given, &[("in", 2), ("name", 4), ("type", 6), ("uniqueItems", 20)])),
            ),
        };
        put_bytes(out, number, &wrapped(1, &parameter));
    }
}

const SCHEMA_SCALARS: [(&str, u32); 15] = [
    ("$ref", 1),
    ("format", 2),
    ("title", 3),
    ("description", 4),
    ("exclusiveMaximum", 8),
    ("exclusiveMinimum", 10),
    ("maxLength", 11),
    ("minLength", 12),
    ("pattern", 13),
    ("maxItems", 14),
    ("minItems", 15),
    ("uniqueItems", 16),
    ("maxProperties", 17),
    ("minProperties", 18),
    ("required", 19),
];

fn schema(given: &Value) -> Vec<u8> {
    let mut out = scalars(given, &SCHEMA_SCALARS);
    for (keyword, value) in members(given) {
        let double = value.as_f64().unwrap_or_default().to_bits();
        match (keyword.as_str(), value) {
            ("multipleOf", _) => put_fixed(&mut out, 6, double),
            ("maximum", _) => put_fixed(&mut out, 7, double),
            ("minimum", _) => put_fixed(&mut out, 9, double),
            ("enum", _) => elements(value).iter().for_each(|choice| put_bytes(&mut out, 20, &any(choice))),
            ("additionalProperties", Value::Bool(_)) => {
                put_bytes(&mut out, 21, &scalars(given, &[(keyword, 2)]));
            }
            ("additionalProperties", _) => put_bytes(&mut out, 21, &wrapped(1, &schema(value))),
            ("type", _) => put_bytes(&mut out, 22, &scalars(given, &[(keyword, 1)])),
            ("items", _) => put_bytes(&mut out, 23, &wrapped(1, &schema(value))),
            ("properties", _) => {
                let mut properties = Vec::new();
                members(value)
                    .for_each(|(name, property)| put_named(&mut properties, 1, name, &schema(property)));
                put_bytes(&mut out, 25, &properties);
            }
            ("externalDocs", _) => {
                put_bytes(&mut out, 29, &scalars(value, &[("description", 1), ("url", 2)]));
            }
            ("example", _) => put_bytes(&mut out, 30, &any(value)),
            _ => {}
        }
    }
    put_extensions(&mut out, 31, given);
    out
}

/// Encodes the object's strings, string lists, booleans and integers as a message.
fn scalars(object: &Value, numbers: &[(&str, u32)]) -> Vec<u8> {
    let mut out = Vec::new();
    for (name, number) in numbers {
        let value = &object[name];
        for value in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
            match value {
                Value::String(text) => put_bytes(&mut out, *number, text.as_bytes()),
                Value::Bool(flag) => put_number(&mut out, *number, u64::from(*flag)),
                Value::Number(count) => {
                    put_number(&mut out, *number, count.as_i64().unwrap_or_default().cast_unsigned());
                }
                _ => {}
            }
        }
    }
    out
}

fn put_extensions(out: &mut Vec<u8>, number: u32, owner: &Value) {
    for (name, value) in members(owner).filter(|(name, _)| name.starts_with("x-")) {
        put_named(out, number, name, &any(value));
    }
}

/// The message `Any` holds YAML. JSON is YAML, except for the characters that YAML allows only as escapes.
fn any(value: &Value) -> Vec<u8> {
    let mut yaml = String::new();
    for letter in value.to_string().chars() {
        match letter {
            '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => {
                yaml += &format!("\\u{:04x}", u32::from(letter));
            }
            _ => yaml.push(letter),
        }
    }
    wrapped(2, yaml.as_bytes())
}

/// Maps are lists of messages with a name and a value.
fn put_named(out: &mut Vec<u8>, number: u32, name: &str, value: &[u8]) {
    let mut entry = wrapped(1, name.as_bytes());
    put_bytes(&mut entry, 2, value);
    put_bytes(out, number, &entry);
}

/// A message with one field.
fn wrapped(number: u32, value: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_bytes(&mut out, number, value);
    out
}

fn members(object: &Value) -> impl Iterator<Item = (&kube_json::Key, &Value)> {
    object.as_object().into_iter().flatten()
}

fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
