//! Converts objects to their built-in kind as Go does. Unknown fields are dropped and reported, fields that
//! are always written are added, and values are brought into their canonical form.

mod errors;

use base64::{
    Engine, alphabet,
    engine::{GeneralPurpose, GeneralPurposeConfig},
};
use kube_json::{Map, Value};

use self::errors::{Step, path_of};
use crate::{
    clock::Moment,
    json, quantity,
    types::{Kind, ShortForm, TYPES, TypeId},
};

/// The paths of unknown fields.
pub type Unknown = Vec<String>;
/// Maximum number of unknown fields that are reported.
pub const UNKNOWN_MAX: usize = 100;

/// Maximum number of structures in one object. Each takes about a kilobyte of memory, even if it is written as
/// `{}`. Objects that fit into the store have fewer.
pub const STRUCTURES_MAX: usize = 250_000;

/// Go ignores the unused bits of the last character.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true),
);

/// Where an object comes from. Kubernetes has a separate decoder for each source, with its own error messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// A text in JSON.
    Text,
    /// The result of a strategic merge patch or of an apply. `1.0` is an integer here.
    Tree,
}

/// Converts an object to a type.
///
/// # Errors
/// When a value has the wrong type, with Go's error message, or when there are too many structures.
pub fn read(id: TypeId, object: Value, unknown: &mut Unknown) -> Result<Value, String> {
    read_from(Source::Text, id, object, unknown)
}

/// Like [`read`], for any source.
///
/// # Errors
/// As for [`read`].
pub fn read_from(source: Source, id: TypeId, object: Value, unknown: &mut Unknown) -> Result<Value, String> {
    Reader { source, path: Vec::new(), unknown, left: STRUCTURES_MAX }.value(&Kind::Struct(id), object)
}

struct Reader<'a> {
    source: Source,
    path: Vec<Step>,
    unknown: &'a mut Unknown,
    /// How many more structures the object may have.
    left: usize,
}

impl Reader<'_> {
    fn structure(&mut self, id: TypeId, mut map: Map) -> Result<Map, String> {
        let ty = TYPES.get(id);
        let too_many = || format!("the object has more than {STRUCTURES_MAX} parts");
        self.left = self.left.checked_sub(1).ok_or_else(too_many)?;
        let mut outcome = Ok(true);
        map.retain(|name, value| {
            if outcome.is_ok() {
                outcome = self.member(id, name, value);
            }
            outcome == Ok(true)
        });
        outcome?;
        for (name, zero) in &ty.zero {
            map.get_or_insert_with(name.clone(), || zero.clone());
        }
        Ok(map)
    }

    /// Converts a member of a structure in place. Returns whether the structure keeps it.
    fn member(&mut self, id: TypeId, name: &str, value: &mut Value) -> Result<bool, String> {
        let Some(field) = TYPES.get(id).flat.get(name) else {
            if self.unknown.len() < UNKNOWN_MAX {
                self.unknown.push(path_of(&self.path, name));
            }
            return Ok(false);
        };
        match (&field.kind, &*value) {
            (_, Value::Null) => return Ok(false),
            // Most members are strings, which need no conversion.
            (Kind::Text, Value::String(_)) => {}
            (kind, _) => *value = self.within(Step::Field(id, field.name), kind, value.take())?,
        }
        if value.is_null() && field.keeps_zero_time(id) {
            *value = time_text(Moment::ZERO, field.kind == Kind::MicroTime);
        }
        Ok(!field.is_left_out(value) || field.keeps_empty(id))
    }

    fn within(&mut self, step: Step, kind: &Kind, value: Value) -> Result<Value, String> {
        self.path.push(step);
        let value = if value.is_null() { self.zero(kind) } else { self.value(kind, value) };
        self.path.pop();
        value
    }

    fn value(&mut self, kind: &Kind, mut value: Value) -> Result<Value, String> {
        if self.source == Source::Tree && value.is_f64() {
            json::normalize_numbers(&mut value);
        }
        let is_int32 = value.as_i64().is_some_and(|number| i32::try_from(number).is_ok());
        match (kind, value) {
            (Kind::Struct(id), Value::Object(map)) => self.structure(*id, map).map(Value::Object),
            (Kind::List(element), Value::Array(list)) => list
                .into_iter()
                .enumerate()
                .map(|(at, value)| self.within(Step::Index(at), element, value))
                .collect(),
            (Kind::Map(element), Value::Object(mut map)) => {
                for (name, value) in &mut map {
                    *value = self.within(Step::Key(name.clone()), element, value.take())?;
                }
                Ok(Value::Object(map))
            }
            (Kind::Text | Kind::IntOrString, value @ Value::String(_))
            | (Kind::Bool, value @ Value::Bool(_)) => Ok(value),
            (Kind::Float, mut value @ Value::Number(_)) | (Kind::Embedded, mut value) => {
                json::normalize_numbers(&mut value);
                Ok(value)
            }
            (Kind::Int32 | Kind::IntOrString, value) if is_int32 => Ok(value),
            (Kind::Int64, value) if value.is_i64() => Ok(value),
            (Kind::Bytes, Value::String(text)) => match BASE64.decode(text.replace(['\n', '\r'], "")) {
                Ok(bytes) => Ok(BASE64.encode(bytes).into()),
                Err(_) => Err(errors::base64(self.source, &text)),
            },
            (Kind::Bytes, Value::Array(list)) => {
                let byte = |value: &Value| u8::try_from(value.as_u64()?).ok();
                let bytes: Option<Vec<u8>> = list.iter().map(byte).collect();
                bytes
                    .map(|bytes| BASE64.encode(bytes).into())
                    .ok_or_else(|| self.mismatch(&list.into(), kind))
            }
            (Kind::Quantity, value) => {
                let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                quantity::canonical(&text).map(Value::from).ok_or_else(|| errors::quantity(&text).to_owned())
            }
            (Kind::Time | Kind::MicroTime, Value::String(text)) => time(&text, *kind == Kind::MicroTime),
            (Kind::SchemaOr(form), value) => self.schema_or(*form, value),
            (kind, value) => Err(self.mismatch(&value, kind)),
        }
    }

    fn schema_or(&mut self, form: ShortForm, value: Value) -> Result<Value, String> {
        let schema =
            TYPES.named("apiextensions.v1.JSONSchemaProps").map(Kind::Struct).unwrap_or(Kind::Embedded);
        let known_before = self.unknown.len();
        let read = match (form, value) {
            (_, value @ Value::Object(_)) => self.value(&schema, value),
            (ShortForm::Bool, value @ Value::Bool(_)) => Ok(value),
            (ShortForm::Schemas, value @ Value::Array(_)) => self.value(&Kind::List(Box::new(schema)), value),
            (ShortForm::Texts, value @ Value::Array(_)) => {
                self.value(&Kind::List(Box::new(Kind::Text)), value)
            }
            (_, value) => Err(self.mismatch(&value, &schema)),
        };
        // Kubernetes drops unknown fields in these places silently, even if it is told to be strict.
        self.unknown.truncate(known_before);
        read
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
        errors::mismatch(self.source, &self.path, value, kind)
    }
}

fn time(text: &str, has_micros: bool) -> Result<Value, String> {
    errors::check_layout(text, has_micros)?;
    Ok(match Moment::parse(text).ok_or_else(|| errors::out_of_range(text))? {
        Moment::ZERO => Value::Null,
        moment => time_text(moment, has_micros),
    })
}

fn time_text(moment: Moment, has_micros: bool) -> Value {
    if has_micros { moment.micro_text() } else { moment.text() }.into()
}

#[cfg(test)]
mod tests {
    use kube_json::json;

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
                json!({"containers": [{"livenessProbe": {"httpGet": {"port": 1.5}}}]}),
                "json: cannot unmarshal number 1.5 into Go struct field HTTPGetAction.spec.containers.livenessProbe.ProbeHandler.httpGet.port of type int32",
            ),
            (
                json!({"nodeSelector": {"a": true}}),
                "json: cannot unmarshal bool into Go struct field PodSpec.spec.nodeSelector of type string",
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
    fn times_have_the_layout_of_their_type() {
        assert_eq!(time("2020-01-01T01:00:00.5+01:00", false).unwrap(), "2020-01-01T00:00:00Z");
        assert_eq!(time("2020-01-01T00:00:00.000001Z", true).unwrap(), "2020-01-01T00:00:00.000001Z");
        assert!(
            time("2020-01-01T00:00:00Z", true).unwrap_err().ends_with("cannot parse \"Z\" as \".000000\"")
        );
        assert!(time("2020-01-01", false).unwrap_err().ends_with("cannot parse \"\" as \"T\""));
        assert!(time("2020-13-01T00:00:00Z", false).unwrap_err().ends_with("month out of range"));
    }

    #[test]
    fn structures_are_counted() {
        let id = TYPES.of_kind("", "v1", "Pod").unwrap();
        let read = |left: usize| {
            let mut reader =
                Reader { source: Source::Text, path: Vec::new(), unknown: &mut Unknown::new(), left };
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
