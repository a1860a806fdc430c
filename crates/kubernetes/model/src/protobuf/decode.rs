//! Decodes objects from protobuf.

use std::cell::Cell;

use base64::{Engine, engine::general_purpose::STANDARD};
use kube_json::{Key, Map, Packed, Text, Value};

use super::wire::{Fields, Wire};
use crate::{
    clock::Moment,
    object::STORED_DEPTH_MAX,
    types::{Field, Kind, ShortForm, TYPES, Type, TypeId},
};

/// Maximum nesting depth of messages. Only schemas nest deeply, and each of them is two levels of an object.
pub(crate) const DEPTH_MAX: usize = 250;

/// Remaining limits for a message.
#[derive(Clone, Copy)]
pub(super) struct Room<'r> {
    /// Remaining nesting depth.
    depth: usize,
    /// Remaining number of structures; `None` for no limit.
    structures: Option<&'r Cell<usize>>,
}

impl From<usize> for Room<'_> {
    fn from(depth: usize) -> Self {
        Room { depth, structures: None }
    }
}

/// Decodes an object. The result has the same form as the result of [`crate::typed::read`]. Unknown fields are skipped.
///
/// # Errors
/// When the bytes are not a valid message of this type.
pub fn decode(id: TypeId, bytes: &[u8]) -> Result<Value, String> {
    object(id, bytes, DEPTH_MAX.into())
}

/// Like [`decode`], for a message that a client has sent. The limit is needed because two bytes of input can decode to
/// a structure that takes about a kilobyte of memory.
///
/// # Errors
/// Also when there are more than `max` structures.
pub fn decode_up_to(max: usize, id: TypeId, bytes: &[u8]) -> Result<Value, String> {
    let left = Cell::new(max);
    object(id, bytes, Room { depth: DEPTH_MAX, structures: Some(&left) })
}

fn object(id: TypeId, bytes: &[u8], room: Room<'_>) -> Result<Value, String> {
    if let Some(left) = room.structures {
        left.set(left.get().checked_sub(1).ok_or("the object has too many parts")?);
    }
    let mut map = TYPES.get(id).zero.clone();
    structure(id, bytes, &mut map, room)?;
    Ok(Value::Object(map))
}

fn structure(id: TypeId, bytes: &[u8], map: &mut Map, room: Room<'_>) -> Result<(), String> {
    let depth = room.depth.checked_sub(1).ok_or("the protobuf message is nested too deeply")?;
    let room = Room { depth, ..room };
    let ty = TYPES.get(id);
    for part in Fields(bytes) {
        let (number, value) = part?;
        let Some(field) = field_of(ty, number) else { continue };
        match (&field.kind, value) {
            (Kind::Struct(inner), Wire::Bytes(bytes)) if field.inline => {
                structure(*inner, bytes, map, room)?;
            }
            // A message that occurs again is merged into the earlier one.
            (Kind::Struct(inner), Wire::Bytes(bytes))
                if map.get(field.name).is_some_and(Value::is_object) =>
            {
                if let Some(Value::Object(earlier)) = map.get_mut(field.name) {
                    structure(*inner, bytes, earlier, room).map_err(|why| within(field, why))?;
                }
            }
            (Kind::List(element), Wire::Bytes(packed)) if matches!(**element, Kind::Int32 | Kind::Int64) => {
                let mut numbers = Fields(packed);
                while !numbers.0.is_empty() {
                    let number = Wire::Number(numbers.varint().ok_or("unexpected EOF")?);
                    append(map, field, read(element, number, room)?);
                }
            }
            (Kind::List(element), value) => {
                append(map, field, read(element, value, room).map_err(|why| within(field, why))?);
            }
            (Kind::Map(element), Wire::Bytes(bytes)) => {
                let (key, value) = entry(element, bytes, room).map_err(|why| within(field, why))?;
                match map.entry(field.name).or_insert(Value::Null) {
                    Value::Object(entries) => drop(entries.insert(key, value)),
                    other => *other = Value::Object(Map::from_iter([(key, value)])),
                }
            }
            (kind, value) => {
                let value = read(kind, value, room).map_err(|why| within(field, why))?;
                if !field.is_left_out(&value) {
                    map.insert(field.name, value);
                }
            }
        }
    }
    Ok(())
}

fn append(map: &mut Map, field: &Field, value: Value) {
    match map.entry(field.name).or_insert(Value::Null) {
        Value::Array(list) => list.push(value),
        other => *other = Value::Array(vec![value]),
    }
}

pub(crate) fn field_of(ty: &'static Type, number: u32) -> Option<&'static Field> {
    // Most types number their fields from 1 without gaps.
    if let Some(field) = ty.fields.get((number as usize).wrapping_sub(1))
        && field.number == number
    {
        return Some(field);
    }
    let at = ty.fields.partition_point(|field| field.number < number);
    ty.fields.get(at).filter(|field| field.number == number)
}

fn within(field: &Field, why: String) -> String {
    format!("{}: {why}", field.name)
}

pub(super) fn entry(element: &Kind, bytes: &[u8], room: Room<'_>) -> Result<(Key, Value), String> {
    let mut key = Key::default();
    let mut value = None;
    for part in Fields(bytes) {
        match part? {
            (1, Wire::Bytes(bytes)) => key = text(bytes),
            (2, Wire::Bytes(bytes)) if matches!(element, Kind::List(_)) => {
                let Kind::List(inner) = element else { continue };
                let parts = Fields(bytes).map(|part| read(inner, part?.1, room));
                value = Some(Value::Array(parts.collect::<Result<_, _>>()?));
            }
            (2, bytes) => value = Some(read(element, bytes, room)?),
            _ => {}
        }
    }
    let empty = || match element {
        Kind::Text | Kind::Bytes => "".into(),
        Kind::Struct(id) => Value::Object(TYPES.get(*id).zero.clone()),
        _ => Value::Null,
    };
    Ok((key, value.unwrap_or_else(empty)))
}

/// Go strings can hold any bytes. In JSON, Go writes invalid UTF-8 as U+FFFD.
fn text(bytes: &[u8]) -> Text {
    // The strict check is several times faster.
    Text::from_utf8(bytes).unwrap_or_else(|_| Text::from_utf8_lossy(bytes))
}

pub(super) fn read(kind: &Kind, value: Wire<'_>, room: Room<'_>) -> Result<Value, String> {
    Ok(match (kind, value) {
        (Kind::Text, Wire::Bytes(bytes)) => text(bytes).into(),
        (Kind::Int32, Wire::Number(number)) => (number as i32).into(),
        (Kind::Int64, Wire::Number(number)) => number.cast_signed().into(),
        (Kind::Bool, Wire::Number(number)) => (number != 0).into(),
        (Kind::Float, Wire::Fixed(bits)) => f64::from_bits(bits).into(),
        (Kind::Bytes, Wire::Bytes(bytes)) => STANDARD.encode(bytes).into(),
        (Kind::Struct(id), Wire::Bytes(bytes)) => object(*id, bytes, room)?,
        (Kind::Quantity, Wire::Bytes(bytes)) => match parts(bytes)?[1] {
            Some(Wire::Bytes(amount)) => text(amount).into(),
            _ => "0".into(),
        },
        (Kind::IntOrString, Wire::Bytes(bytes)) => {
            let parts = parts(bytes)?;
            match (parts[1], parts[2], parts[3]) {
                (Some(Wire::Number(1)), _, Some(Wire::Bytes(bytes))) => text(bytes).into(),
                (Some(Wire::Number(1)), ..) => "".into(),
                (_, Some(Wire::Number(number)), _) => (number as i32).into(),
                _ => 0.into(),
            }
        }
        (Kind::Time | Kind::MicroTime, Wire::Bytes(bytes)) => {
            if bytes.is_empty() {
                return Ok(Value::Null);
            }
            let parts = parts(bytes)?;
            let number = |at: usize| match parts[at] {
                Some(Wire::Number(number)) => number.cast_signed(),
                _ => 0,
            };
            let nanos =
                u32::try_from(number(2)).ok().filter(|nanos| *nanos < 1_000_000_000).unwrap_or_default();
            // RFC 3339 can only express the years 0 to 9999.
            let moment = Moment { seconds: number(1).clamp(-62_167_219_200, 253_402_300_799), nanos };
            if *kind == Kind::Time { moment.text() } else { moment.micro_text() }.into()
        }
        (Kind::Embedded, Wire::Bytes(bytes)) => match parts(bytes)?[1] {
            Some(Wire::Bytes(json)) if let Some(packed) = Packed::new(json) => Map::from(packed).into(),
            Some(Wire::Bytes(json)) if !json.is_empty() => crate::json::value(json, STORED_DEPTH_MAX)
                .map_err(|error| format!("embedded JSON: {error}"))?,
            _ => Value::Null,
        },
        (Kind::SchemaOr(form), Wire::Bytes(bytes)) => schema_or(*form, bytes, room)?,
        _ => return Err("a field has the wrong wire type".to_owned()),
    })
}

/// The fields of a small message, by their numbers. If a field is repeated, the last value is used.
fn parts(bytes: &[u8]) -> Result<[Option<Wire<'_>>; 4], String> {
    let mut parts = [None; 4];
    for part in Fields(bytes) {
        let (number, value) = part?;
        if let Some(slot) = parts.get_mut(number as usize) {
            *slot = Some(value);
        }
    }
    Ok(parts)
}

fn schema_or(form: ShortForm, bytes: &[u8], room: Room<'_>) -> Result<Value, String> {
    let schema = TYPES
        .named("apiextensions.v1.JSONSchemaProps")
        .map(Kind::Struct)
        .ok_or("the JSONSchemaProps type is not registered")?;
    let mut list = Vec::new();
    let mut value = Value::Null;
    for part in Fields(bytes) {
        match (form, part?) {
            (ShortForm::Bool, (1, Wire::Number(allows))) if value.is_null() => value = (allows != 0).into(),
            (ShortForm::Bool, (2, bytes)) | (ShortForm::Schemas | ShortForm::Texts, (1, bytes)) => {
                value = read(&schema, bytes, room)?;
            }
            (ShortForm::Schemas, (2, bytes)) => list.push(read(&schema, bytes, room)?),
            (ShortForm::Texts, (2, Wire::Bytes(bytes))) => list.push(text(bytes).into()),
            _ => {}
        }
    }
    Ok(if value.is_null() { Value::Array(list) } else { value })
}
