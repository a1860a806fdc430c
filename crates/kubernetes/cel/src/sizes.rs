//! Estimates the maximum size of values from their schema, with the same results as Kubernetes. No value can be larger than a
//! request.

use std::collections::BTreeSet;

use kube_json::Value;

use kube_model::{
    api::apiextensions_v1::JSONSchemaProps,
    view::{Int, View},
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

fn words(schema: &Value) -> JSONSchemaProps<'_> {
    View::of(schema)
}

fn limit(word: Int<'_>) -> Option<u64> {
    word.opt().map(|limit| u64::try_from(limit).unwrap_or_default())
}

fn is_either(schema: &Value) -> bool {
    words(schema).x_kubernetes_int_or_string().get()
}

fn values(schema: &Value) -> Option<&Value> {
    words(schema).value_schema().map(|values| values.json())
}

/// The type that expressions see; `None` if the schema allows several types.
pub fn kind(schema: &Value) -> Option<&'static str> {
    Some(match (words(schema).r#type().get(), words(schema).format().get()) {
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
pub fn max(schema: &Value) -> u64 {
    let length = limit(words(schema).max_length());
    match words(schema).r#type().get() {
        _ if is_either(schema) => length.map_or(REQUEST - 2, |length| length.saturating_mul(LETTER)),
        "array" => limit(words(schema).max_items()).unwrap_or_else(|| {
            let item = words(schema).item_schema().map_or(0, |items| min(items.json()));
            (REQUEST - 2) / (item + 1)
        }),
        "object" => values(schema).map_or(0, |values| {
            // Each entry counts six bytes besides its value, for the quoted key, a colon and a comma.
            limit(words(schema).max_properties()).unwrap_or_else(|| (REQUEST - 2) / (min(values) + 6))
        }),
        "string" => match (words(schema).format().get(), length) {
            ("duration", _) => SPAN,
            ("date", _) => DAY,
            ("date-time", _) => MOMENT,
            ("byte", length) => length.unwrap_or(REQUEST - 2),
            (_, Some(length)) => length.saturating_mul(LETTER),
            (_, None) => {
                let longest = words(schema)
                    .r#enum()
                    .iter()
                    .filter_map(|value| value.json().as_str())
                    .map(str::len)
                    .max();
                longest.map_or(REQUEST - 2, |longest| longest as u64)
            }
        },
        _ => 0,
    }
}

/// The minimum size of a value in JSON, in bytes.
fn min(schema: &Value) -> u64 {
    match (words(schema).r#type().get(), words(schema).format().get()) {
        _ if is_either(schema) => 1,
        ("boolean", _) => 4,
        ("integer" | "number", _) => 1,
        ("string", "duration") => SPAN_MIN,
        ("string", "date") => DAY,
        ("string", "date-time") => MOMENT_MIN,
        ("object", _) if values(schema).is_none() => {
            let required: BTreeSet<&str> = words(schema).required().texts().collect();
            let fields = words(schema).properties().iter();
            let fields = fields.filter(|(name, field)| required.contains(name) && !field.default().is_set());
            2 + fields.map(|(name, field)| name.len() as u64 + min(field.json()) + 4).sum::<u64>()
        }
        _ => 2,
    }
}

/// How many times a value can occur in an object, if the lists and maps around it have no limits.
pub fn often(schema: &Value) -> u64 {
    REQUEST / (min(schema) + 1)
}

/// The maximum number of direct parts of a value with this schema; `None` for no limit.
pub fn children(schema: &Value) -> Option<u64> {
    match words(schema).r#type().get() {
        "array" => limit(words(schema).max_items()),
        "object" if words(schema).additional_properties().is_set() => limit(words(schema).max_properties()),
        _ => Some(1),
    }
}
