//! Converts a message directly to JSON. Decoding the objects first would take most of the time for a long list.

use std::iter::Peekable;

use serde::de::IgnoredAny;

use super::{
    decode::{DEPTH_MAX, entry, field_of, read},
    wire::{Fields, Wire},
};
use crate::types::{Field, Kind, TYPES, Type, TypeId};

/// The message is damaged, or has a form that encoders do not write. [`super::decode`] handles such forms, and reports
/// a detailed error for a damaged message.
#[derive(Debug)]
pub struct Unusual;

type Written = Result<(), Unusual>;

/// Appends an object as JSON, with the same fields that [`super::decode`] returns. `begin` contains additional fields
/// in JSON, which come first. `revision` becomes the resource version, which stored objects do not have.
pub fn write_json(id: TypeId, message: &[u8], begin: &str, revision: i64, out: &mut Vec<u8>) -> Written {
    let mut writer = Writer { out, version: Some(format!("\"resourceVersion\":\"{revision}\"")) };
    writer.object(TYPES.get(id), message, begin, DEPTH_MAX)?;
    // Without metadata, the resource version was not written.
    if writer.version.is_none() { Ok(()) } else { Err(Unusual) }
}

struct Writer<'o> {
    out: &'o mut Vec<u8>,
    /// The resource version. `None` once it is written.
    version: Option<String>,
}

/// An object that is being written.
struct Open {
    ty: &'static Type,
    is_first: bool,
    /// One bit for each field in `zero`. A bit is set once its field is written.
    written: u64,
}

impl Writer<'_> {
    fn object(&mut self, ty: &'static Type, bytes: &[u8], begin: &str, depth: usize) -> Written {
        let depth = depth.checked_sub(1).ok_or(Unusual)?;
        if ty.zero.len() > 64 {
            return Err(Unusual);
        }
        self.out.push(b'{');
        self.out.extend_from_slice(begin.as_bytes());
        let mut open = Open { ty, is_first: begin.is_empty(), written: 0 };
        self.fields(ty, bytes, &mut open, depth)?;
        for (at, (name, value)) in ty.zero.iter().enumerate() {
            if open.written & 1 << at == 0 {
                self.name(name, &mut open);
                value.write(self.out);
            }
        }
        self.out.push(b'}');
        Ok(())
    }

    fn name(&mut self, name: &str, open: &mut Open) {
        if !std::mem::take(&mut open.is_first) {
            self.out.push(b',');
        }
        if let Some(at) = open.ty.zero.keys().position(|zero| zero == name) {
            open.written |= 1 << at;
        }
        self.out.push(b'"');
        self.out.extend_from_slice(name.as_bytes());
        self.out.extend_from_slice(b"\":");
    }

    fn text(&mut self, bytes: &[u8]) -> Written {
        kube_json::write_string(str::from_utf8(bytes).map_err(|_| Unusual)?, self.out);
        Ok(())
    }

    fn fields(&mut self, ty: &'static Type, bytes: &[u8], open: &mut Open, depth: usize) -> Written {
        let mut fields = Fields(bytes).peekable();
        let mut last = 0;
        while let Some(part) = fields.next() {
            let (number, value) = part.map_err(|_| Unusual)?;
            // Encoders write fields in order, with the elements of a list next to each other.
            if number <= last {
                return Err(Unusual);
            }
            last = number;
            let Some(field) = field_of(ty, number) else { continue };
            match (&field.kind, value) {
                (Kind::Struct(inner), Wire::Bytes(bytes)) if field.inline => {
                    self.fields(TYPES.get(*inner), bytes, open, depth)?;
                }
                (Kind::Struct(inner), Wire::Bytes(bytes)) => {
                    let is_metadata = depth + 1 == DEPTH_MAX && field.name == "metadata";
                    let version = if is_metadata { self.version.take() } else { None };
                    self.name(field.name, open);
                    self.object(TYPES.get(*inner), bytes, version.as_deref().unwrap_or_default(), depth)?;
                }
                (Kind::List(element), value) => {
                    self.name(field.name, open);
                    self.out.push(b'[');
                    self.value(element, value, depth)?;
                    while let Some(value) = following(&mut fields, number) {
                        self.out.push(b',');
                        self.value(element, value, depth)?;
                    }
                    self.out.push(b']');
                }
                (Kind::Map(element), value) => {
                    self.name(field.name, open);
                    self.out.push(b'{');
                    self.entry(element, value, depth)?;
                    while let Some(value) = following(&mut fields, number) {
                        self.out.push(b',');
                        self.entry(element, value, depth)?;
                    }
                    self.out.push(b'}');
                }
                (_, value) => self.single(field, value, open, depth)?,
            }
        }
        Ok(())
    }

    fn single(&mut self, field: &Field, value: Wire<'_>, open: &mut Open, depth: usize) -> Written {
        if let (Kind::Embedded, Wire::Bytes(bytes)) = (&field.kind, value)
            && let Some(json) = embedded(bytes)
        {
            self.name(field.name, open);
            self.out.extend_from_slice(json);
            return Ok(());
        }
        let is_empty = match (&field.kind, value) {
            (Kind::Text | Kind::Bytes, Wire::Bytes(bytes)) => bytes.is_empty(),
            (Kind::Int32 | Kind::Int64 | Kind::Bool, Wire::Number(number)) => number == 0,
            (Kind::Float, Wire::Fixed(bits)) => f64::from_bits(bits) == 0.0,
            (kind, value) => {
                let value = read(kind, value, depth.into()).map_err(|_| Unusual)?;
                if !field.is_left_out(&value) {
                    self.name(field.name, open);
                    value.write(self.out);
                }
                return Ok(());
            }
        };
        if is_empty && field.omit && !field.pointer {
            return Ok(());
        }
        // The object was stored with a resource version, so the output would contain that field twice.
        if field.name == "resourceVersion" && open.ty.name == "meta.v1.ObjectMeta" {
            return Err(Unusual);
        }
        self.name(field.name, open);
        self.value(&field.kind, value, depth)
    }

    fn value(&mut self, kind: &Kind, value: Wire<'_>, depth: usize) -> Written {
        match (kind, value) {
            (Kind::Text, Wire::Bytes(bytes)) => self.text(bytes),
            (Kind::Struct(id), Wire::Bytes(bytes)) => self.object(TYPES.get(*id), bytes, "", depth),
            (kind, value) => {
                read(kind, value, depth.into()).map(|value| value.write(self.out)).map_err(|_| Unusual)
            }
        }
    }

    fn entry(&mut self, element: &Kind, value: Wire<'_>, depth: usize) -> Written {
        let Wire::Bytes(bytes) = value else { return Err(Unusual) };
        let (key, value) = entry(element, bytes, depth.into()).map_err(|_| Unusual)?;
        kube_json::write_string(&key, self.out);
        self.out.push(b':');
        value.write(self.out);
        Ok(())
    }
}

/// Returns the JSON embedded in a message, if it can be copied unchanged. The JSON must not contain line breaks, which
/// would end a watch event.
fn embedded(bytes: &[u8]) -> Option<&[u8]> {
    let mut fields = Fields(bytes);
    let Some(Ok((1, Wire::Bytes(json)))) = fields.next() else { return None };
    let is_plain = fields.next().is_none() && json != b"null" && !json.contains(&b'\n');
    (is_plain && serde_json::from_slice::<IgnoredAny>(json).is_ok()).then_some(json)
}

/// The next field, if it has the same number.
fn following<'a>(fields: &mut Peekable<Fields<'a>>, number: u32) -> Option<Wire<'a>> {
    let next = fields.next_if(|next| matches!(next, Ok((other, _)) if *other == number));
    next.and_then(Result::ok).map(|(_, value)| value)
}
