//! Estimates the maximum size of values from their schema, with the same results as Kubernetes. No value can be larger than a
//! request.

use serde_json::Value;

use kube_model::{
    custom::flag,
    object::{list, text},
};

/// Maximum size of a request, in bytes.
const REQUEST: u64 = 3 << 20;
/// Maximum sizes of strings that contain durations, dates, and times.
const SPAN: u64 = 32;
const DAY: u64 = 12;
const MOMENT: u64 = 32;
/// Minimum sizes of times and durations in JSON, in bytes.
const MOMENT_MIN: u64 = 21;
const SPAN_MIN: u64 = 3;
/// Maximum size of a character in bytes.
const LETTER: u64 = 4;

fn limit(schema: &Value, name: &str) -> Option<u64> {
    schema.get(name).and_then(Value::as_i64).map(|limit| u64::try_from(limit).unwrap_or_default())
}

fn is_either(schema: &Value) -> bool {
    flag(schema, "x-kubernetes-int-or-string")
}

fn values(schema: &Value) -> Option<&Value> {
    schema.get("additionalProperties").filter(|values| values.is_object())
}

/// The type that expressions see; `None` for those of several types.
pub fn kind(schema: &Value) -> Option<&'static str> {
    Some(match (text(schema, "type"), text(schema, "format")) {
        _ if is_either(schema) => return None,
        ("object", _) => "map",
        ("array", _) => "list",
        ("integer", _) => "int",
        ("number", _) => "double",
        ("boolean", _) => "bool",
        ("string", "byte") => "bytes",
        ("string", "date" | "date-time") => "google.protobuf.Timestamp",
        ("string", "duration") => "google.protobuf.Duration",
        ("string", _) => "string",
        _ => return None,
    })
}

/// The maximum number of characters in a string, or of elements in a list or a map. Zero for other types.
pub fn most(schema: &Value) -> u64 {
    let length = limit(schema, "maxLength");
    match text(schema, "type") {
        _ if is_either(schema) => length.map_or(REQUEST - 2, |length| length.saturating_mul(LETTER)),
        "array" => limit(schema, "maxItems").unwrap_or_else(|| {
            let item = schema.get("items").map_or(0, least);
            (REQUEST - 2) / (item + 1)
        }),
        "object" => values(schema).map_or(0, |values| {
            // A key has at least its quotation marks, a colon and a comma.
            limit(schema, "maxProperties").unwrap_or_else(|| (REQUEST - 2) / (least(values) + 6))
        }),
        "string" => match (text(schema, "format"), length) {
            ("duration", _) => SPAN,
            ("date", _) => DAY,
            ("date-time", _) => MOMENT,
            ("byte", length) => length.unwrap_or(REQUEST - 2),
            (_, Some(length)) => length.saturating_mul(LETTER),
            (_, None) => {
                let longest = list(schema, "enum").iter().filter_map(Value::as_str).map(str::len).max();
                longest.map_or(REQUEST - 2, |longest| longest as u64)
            }
        },
        _ => 0,
    }
}

/// The minimum size of a value in JSON, in bytes.
fn least(schema: &Value) -> u64 {
    match (text(schema, "type"), text(schema, "format")) {
        _ if is_either(schema) => 1,
        ("boolean", _) => 4,
        ("integer" | "number", _) => 1,
        ("string", "duration") => SPAN_MIN,
        ("string", "date") => DAY,
        ("string", "date-time") => MOMENT_MIN,
        ("object", _) if values(schema).is_none() => {
            let fields = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
            let required = list(schema, "required");
            let fields = fields.filter(|(name, field)| {
                required.iter().any(|required| required == *name) && field.get("default").is_none()
            });
            2 + fields.map(|(name, field)| name.len() as u64 + least(field) + 4).sum::<u64>()
        }
        _ => 2,
    }
}

/// How often a value can occur in an object, if the lists and maps around it have no limits.
pub fn often(schema: &Value) -> u64 {
    REQUEST / (least(schema) + 1)
}

/// The maximum number of direct parts of a value with this schema; `None` for no limit.
pub fn children(schema: &Value) -> Option<u64> {
    match text(schema, "type") {
        "array" => limit(schema, "maxItems"),
        "object" if schema.get("additionalProperties").is_some() => limit(schema, "maxProperties"),
        _ => Some(1),
    }
}
