//! Encodes objects in protobuf.

use base64::{Engine, engine::general_purpose::STANDARD};
use kube_json::{Map, Value};

use super::wire::{nested, put_bytes, put_fixed, put_number};
use crate::{
    clock::Moment,
    lookup::Present,
    types::{Field, Kind, ShortForm, TYPES, TypeId},
};

/// Encodes an object that [`crate::typed::read`] has returned. Fields that its type does not have are left
/// out.
pub fn encode(id: TypeId, object: &Value) -> Vec<u8> {
    let mut out = Vec::with_capacity(2048);
    if let Value::Object(map) = object {
        structure(id, map, &mut out);
    }
    out
}

/// Like [`encode`], as if the object had no resource version. Copies only its metadata.
pub fn encode_without_version(id: TypeId, object: &Value) -> Vec<u8> {
    if object["metadata"].get("resourceVersion").is_none() && object.is_object() {
        return encode(id, object);
    }
    let mut metadata = object["metadata"].clone();
    metadata.as_object_mut().and_then(|metadata| metadata.remove("resourceVersion"));
    let mut out = Vec::with_capacity(2048);
    let member =
        |field: &Field| if field.name == "metadata" { Some(&metadata) } else { object.get(field.name) };
    fields(id, &member, &mut out);
    out
}

fn structure(id: TypeId, map: &Map, out: &mut Vec<u8>) {
    let present = Present::of(map);
    fields(id, &|field| present.get(field.name, field.mark), out);
}

fn fields<'v>(id: TypeId, member: &impl Fn(&Field) -> Option<&'v Value>, out: &mut Vec<u8>) {
    for field in TYPES.get(id).fields.iter().filter(|field| field.number > 0) {
        match &field.kind {
            Kind::Struct(inner) if field.inline => {
                nested(out, field.number, |out| fields(*inner, member, out));
            }
            kind => match member(field) {
                Some(Value::Null) | None => absent(field, out),
                Some(value) => put(field.number, kind, value, out),
            },
        }
    }
}

/// Writes the zero value of a missing field, as Kubernetes does for fields that are not pointers.
fn absent(field: &Field, out: &mut Vec<u8>) {
    if field.pointer {
        return;
    }
    match &field.kind {
        Kind::Text => put_bytes(out, field.number, b""),
        Kind::Int32 | Kind::Int64 | Kind::Bool => put_number(out, field.number, 0),
        Kind::Float => put_fixed(out, field.number, 0),
        Kind::Struct(id) => nested(out, field.number, |out| structure(*id, &Map::new(), out)),
        Kind::Time | Kind::MicroTime => put_bytes(out, field.number, b""),
        Kind::Quantity | Kind::IntOrString | Kind::Bytes | Kind::Embedded => {}
        Kind::SchemaOr(_) | Kind::List(_) | Kind::Map(_) => {}
    }
}

fn put(number: u32, kind: &Kind, value: &Value, out: &mut Vec<u8>) {
    match (kind, value) {
        (Kind::Text, Value::String(text)) => put_bytes(out, number, text.as_bytes()),
        (Kind::Int32 | Kind::Int64, value) => {
            put_number(out, number, value.as_i64().unwrap_or_default().cast_unsigned());
        }
        (Kind::Bool, value) => put_number(out, number, u64::from(value.as_bool().unwrap_or_default())),
        (Kind::Float, value) => put_fixed(out, number, value.as_f64().unwrap_or_default().to_bits()),
        (Kind::Bytes, Value::String(text)) => {
            put_bytes(out, number, &STANDARD.decode(text).unwrap_or_default());
        }
        (Kind::Struct(id), Value::Object(map)) => nested(out, number, |out| structure(*id, map, out)),
        (Kind::List(element), Value::Array(list)) => {
            list.iter().for_each(|value| put(number, element, value, out));
        }
        (Kind::Map(element), Value::Object(map)) => {
            for (key, value) in map {
                nested(out, number, |out| {
                    put_bytes(out, 1, key.as_bytes());
                    match &**element {
                        // A list in a map is encoded as a separate message.
                        list @ Kind::List(_) => nested(out, 2, |out| put(1, list, value, out)),
                        element => put(2, element, value, out),
                    }
                });
            }
        }
        (Kind::Quantity, Value::String(text)) => {
            nested(out, number, |out| put_bytes(out, 1, text.as_bytes()));
        }
        (Kind::IntOrString, value) => nested(out, number, |out| {
            let text = value.as_str();
            put_number(out, 1, u64::from(text.is_some()));
            put_number(out, 2, value.as_i64().unwrap_or_default().cast_unsigned());
            put_bytes(out, 3, text.unwrap_or_default().as_bytes());
        }),
        (Kind::Time | Kind::MicroTime, Value::String(text)) => nested(out, number, |out| {
            if let Some(moment) = Moment::parse(text) {
                let nanos = if *kind == Kind::Time { 0 } else { moment.nanos / 1000 * 1000 };
                put_number(out, 1, moment.seconds.cast_unsigned());
                put_number(out, 2, nanos.into());
            }
        }),
        (Kind::Embedded, value) => nested(out, number, |out| {
            nested(out, 1, |out| value.write(out));
        }),
        (Kind::SchemaOr(form), value) => nested(out, number, |out| schema_or(*form, value, out)),
        // `typed::read` does not return other combinations.
        _ => {}
    }
}

fn schema_or(form: ShortForm, value: &Value, out: &mut Vec<u8>) {
    let Some(schema) = TYPES.named("apiextensions.v1.JSONSchemaProps").map(Kind::Struct) else { return };
    match (form, value) {
        (ShortForm::Bool, Value::Bool(allows)) => put_number(out, 1, u64::from(*allows)),
        (ShortForm::Bool, value) => {
            put_number(out, 1, 1);
            put(2, &schema, value, out);
        }
        (ShortForm::Schemas, Value::Array(list)) => list.iter().for_each(|value| put(2, &schema, value, out)),
        (ShortForm::Texts, Value::Array(list)) => {
            list.iter().for_each(|value| put(2, &Kind::Text, value, out));
        }
        (_, value) => put(1, &schema, value, out),
    }
}
