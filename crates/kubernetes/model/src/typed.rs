//! Converts objects to their built-in kind as Go does. Unknown fields are dropped and reported, fields that
//! are always written are added, and values are brought into their canonical form.

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Map, Value};

use crate::{
    clock::Moment,
    quantity,
    types::{Field, Instead, Kind, TYPES, TypeId},
};

/// The paths of unknown fields.
pub type Unknown = Vec<String>;
/// Maximum number of unknown fields that are reported.
pub const UNKNOWN_MAX: usize = 100;

/// Maximum number of structures in one object. Each takes about a kilobyte of memory, even if it is written as
/// `{}`. Objects that fit into the store have fewer.
pub const STRUCTURES_MAX: usize = 250_000;

/// Converts an object to a type.
///
/// # Errors
/// When a value has the wrong type, with the text of Go, or when there are too many structures.
pub fn read(id: TypeId, object: Value, unknown: &mut Unknown) -> Result<Value, String> {
    let owner = TYPES.get(id).short_name();
    let mut reader = Reader { path: Vec::new(), owner, unknown, left: STRUCTURES_MAX };
    match object {
        Value::Object(map) => reader.structure(id, map).map(Value::Object),
        other => Err(reader.mismatch(&other, &Kind::Struct(id))),
    }
}

struct Reader<'a> {
    path: Vec<String>,
    /// The type that contains the current field, for errors.
    owner: &'static str,
    unknown: &'a mut Unknown,
    /// How many more structures the object may have.
    left: usize,
}

impl Reader<'_> {
    fn structure(&mut self, id: TypeId, map: Map<String, Value>) -> Result<Map<String, Value>, String> {
        let ty = TYPES.get(id);
        let too_many = || format!("the object has more than {STRUCTURES_MAX} parts");
        self.left = self.left.checked_sub(1).ok_or_else(too_many)?;
        let mut result = ty.zero.clone();
        let outer = std::mem::replace(&mut self.owner, ty.short_name());
        for (name, value) in map {
            let Some(field) = ty.flat.get(name.as_str()) else {
                if self.unknown.len() < UNKNOWN_MAX {
                    self.unknown.push(joined(&self.path, &name));
                }
                continue;
            };
            if let Some(value) = self.field(field, value)? {
                result.insert(name, value);
            } else if field.omit {
                result.remove(&name);
            }
        }
        self.owner = outer;
        Ok(result)
    }

    /// Returns `None` for null and for values that are omitted.
    fn field(&mut self, field: &Field, value: Value) -> Result<Option<Value>, String> {
        if value.is_null() {
            return Ok(None);
        }
        self.path.push(field.name.to_owned());
        let value = self.value(&field.kind, value)?;
        self.path.pop();
        Ok((!field.is_left_out(&value)).then_some(value))
    }

    fn value(&mut self, kind: &Kind, value: Value) -> Result<Value, String> {
        match (kind, value) {
            (Kind::Struct(id), Value::Object(map)) => self.structure(*id, map).map(Value::Object),
            (Kind::List(element), Value::Array(list)) => {
                let one = |(at, value): (usize, Value)| {
                    self.path.push(format!("[{at}]"));
                    let value = if value.is_null() { self.zero(element) } else { self.value(element, value) };
                    self.path.pop();
                    value
                };
                list.into_iter().enumerate().map(one).collect::<Result<Vec<_>, _>>().map(Value::Array)
            }
            (Kind::Map(element), Value::Object(map)) => {
                let mut result = Map::new();
                for (name, value) in map {
                    self.path.push(name.clone());
                    let value = if value.is_null() { self.zero(element) } else { self.value(element, value) };
                    self.path.pop();
                    result.insert(name, value?);
                }
                Ok(Value::Object(result))
            }
            (Kind::Text, value @ Value::String(_)) | (Kind::Bool, value @ Value::Bool(_)) => Ok(value),
            (Kind::Float, value @ Value::Number(_)) | (Kind::Embedded, value) => Ok(value),
            (Kind::Int32, value @ Value::Number(_)) => {
                match value.as_i64().and_then(|number| i32::try_from(number).ok()) {
                    Some(number) => Ok(number.into()),
                    None => Err(self.mismatch(&value, kind)),
                }
            }
            (Kind::Int64, value @ Value::Number(_)) => match value.as_i64() {
                Some(number) => Ok(number.into()),
                None => Err(self.mismatch(&value, kind)),
            },
            (Kind::Bytes, Value::String(text)) => match STANDARD.decode(text.replace(['\n', '\r'], "")) {
                Ok(bytes) => Ok(STANDARD.encode(bytes).into()),
                Err(error) => Err(format!("illegal base64 data in {}: {error}", joined(&self.path, ""))),
            },
            (Kind::IntOrString, value @ (Value::String(_) | Value::Number(_))) => Ok(value),
            (Kind::Quantity, value @ (Value::String(_) | Value::Number(_))) => {
                let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                let canonical = quantity::canonical(&text);
                canonical.map(Value::String).ok_or_else(|| {
                    "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'".to_owned()
                })
            }
            (Kind::Time | Kind::MicroTime, Value::String(text)) => {
                let moment = Moment::parse(&text).ok_or_else(|| {
                    format!("parsing time {text:?} as \"2006-01-02T15:04:05Z07:00\": cannot parse {text:?} as \"2006\"")
                })?;
                Ok(if *kind == Kind::Time { moment.text() } else { moment.micro_text() }.into())
            }
            (Kind::SchemaOr(instead), value) => self.schema_or(*instead, value),
            (kind, value) => Err(self.mismatch(&value, kind)),
        }
    }

    fn schema_or(&mut self, instead: Instead, value: Value) -> Result<Value, String> {
        let schema =
            TYPES.named("apiextensions.v1.JSONSchemaProps").map(Kind::Struct).unwrap_or(Kind::Embedded);
        match (instead, value) {
            (_, value @ Value::Object(_)) => self.value(&schema, value),
            (Instead::Bool, value @ Value::Bool(_)) => Ok(value),
            (Instead::Schemas, value @ Value::Array(_)) => self.value(&Kind::List(Box::new(schema)), value),
            (Instead::Texts, value @ Value::Array(_)) => self.value(&Kind::List(Box::new(Kind::Text)), value),
            (_, value) => Err(self.mismatch(&value, &schema)),
        }
    }

    /// The value of a null element in a list or map.
    fn zero(&mut self, kind: &Kind) -> Result<Value, String> {
        Ok(match kind {
            Kind::Text | Kind::Bytes => "".into(),
            Kind::Int32 | Kind::Int64 | Kind::Float | Kind::IntOrString => 0.into(),
            Kind::Bool => false.into(),
            Kind::Quantity => "0".into(),
            Kind::Struct(id) => Value::Object(self.structure(*id, Map::new())?),
            _ => Value::Null,
        })
    }

    fn mismatch(&self, value: &Value, kind: &Kind) -> String {
        let found = match value {
            Value::Null => "null".to_owned(),
            Value::Bool(_) => "bool".to_owned(),
            Value::Number(number) if matches!(kind, Kind::Int32 | Kind::Int64) => format!("number {number}"),
            Value::Number(_) => "number".to_owned(),
            Value::String(_) => "string".to_owned(),
            Value::Array(_) => "array".to_owned(),
            Value::Object(_) => "object".to_owned(),
        };
        let path: Vec<&str> =
            self.path.iter().map(String::as_str).filter(|part| !part.starts_with('[')).collect();
        let place = match path.is_empty() {
            true => "Go value".to_owned(),
            false => format!("Go struct field {}.{}", self.owner, path.join(".")),
        };
        format!("json: cannot unmarshal {found} into {place} of type {}", go_name(kind))
    }
}

/// Joins a path, such as `spec.containers[0].name`.
fn joined(path: &[String], name: &str) -> String {
    let mut text = String::new();
    for part in path.iter().map(String::as_str).chain(Some(name).filter(|name| !name.is_empty())) {
        if !text.is_empty() && !part.starts_with('[') {
            text.push('.');
        }
        text.push_str(part);
    }
    text
}

fn go_name(kind: &Kind) -> String {
    match kind {
        Kind::Text | Kind::Quantity => "string".to_owned(),
        Kind::Int32 => "int32".to_owned(),
        Kind::Int64 => "int64".to_owned(),
        Kind::Bool => "bool".to_owned(),
        Kind::Float => "float64".to_owned(),
        Kind::Bytes => "[]uint8".to_owned(),
        Kind::IntOrString => "intstr.IntOrString".to_owned(),
        Kind::Time | Kind::MicroTime => "v1.Time".to_owned(),
        Kind::Embedded => "runtime.RawExtension".to_owned(),
        Kind::SchemaOr(_) => "v1.JSONSchemaProps".to_owned(),
        Kind::List(element) => format!("[]{}", go_name(element)),
        Kind::Map(element) => format!("map[string]{}", go_name(element)),
        Kind::Struct(id) => {
            let mut parts = TYPES.get(*id).name.rsplit('.');
            let (name, version) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
            format!("{version}.{name}")
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(object: Value) -> (Result<Value, String>, Unknown) {
        let mut unknown = Unknown::new();
        let read = read(TYPES.of_kind("", "v1", "Pod").unwrap(), object, &mut unknown);
        (read, unknown)
    }

    #[test]
    fn objects_are_normalized() {
        let (read, unknown) = pod(json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": "a", "labels": {}, "creationTimestamp": null, "other": 1},
            "spec": {"containers": [{"name": "c", "resources": {"limits": {"cpu": "1000m", "memory": 1024}}, "ports": null, "x": {}}],
                "hostNetwork": false, "terminationGracePeriodSeconds": 0},
        }));
        assert_eq!(
            read.unwrap(),
            json!({
                "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"},
                "spec": {"containers": [{"name": "c", "resources": {"limits": {"cpu": "1", "memory": "1024"}}}],
                    "terminationGracePeriodSeconds": 0},
                "status": {},
            })
        );
        assert_eq!(unknown, ["metadata.other", "spec.containers[0].x"]);
    }

    #[test]
    fn wrong_types_are_reported_as_by_go() {
        for (spec, text) in [
            (
                json!({"nodeName": 5}),
                "json: cannot unmarshal number into Go struct field PodSpec.spec.nodeName of type string",
            ),
            (
                json!({"containers": {}}),
                "json: cannot unmarshal object into Go struct field PodSpec.spec.containers of type []v1.Container",
            ),
            (
                json!({"priority": 1.5}),
                "json: cannot unmarshal number 1.5 into Go struct field PodSpec.spec.priority of type int32",
            ),
            (
                json!({"containers": [{"name": []}]}),
                "json: cannot unmarshal array into Go struct field Container.spec.containers.name of type string",
            ),
        ] {
            assert_eq!(pod(json!({"spec": spec})).0.unwrap_err(), text);
        }
        assert!(pod(json!([])).0.unwrap_err().contains("array"));
        assert!(
            pod(json!({"metadata": {"creationTimestamp": "now"}})).0.unwrap_err().starts_with("parsing time")
        );
    }

    #[test]
    fn structures_are_counted() {
        let id = TYPES.of_kind("", "v1", "Pod").unwrap();
        let read = |left: usize| {
            let mut reader = Reader { path: Vec::new(), owner: "", unknown: &mut Unknown::new(), left };
            let pod = Map::from_iter([("spec".to_owned(), json!({"containers": [{}, null]}))]);
            reader.structure(id, pod).map(drop)
        };
        assert!(read(4).is_ok() && read(3).unwrap_err().contains("more than"));
    }

    #[test]
    fn schemas_may_contain_booleans_and_single_schemas() {
        let id = TYPES.named("apiextensions.v1.JSONSchemaProps").unwrap();
        let schema =
            json!({"additionalProperties": false, "items": {"type": "string"}, "default": {"any": [1]}});
        assert_eq!(read(id, schema.clone(), &mut Unknown::new()).unwrap(), schema);
    }
}
