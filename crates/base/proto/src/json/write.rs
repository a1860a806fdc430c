//! Converts an encoded message, which may arrive in pieces, to JSON.

use base64::{Engine, engine::general_purpose::STANDARD};

use crate::{
    Malformed,
    decode::{Key, value_start, varint},
    schema::{self, DELIMITED, Field, Kind, MESSAGES, Schema, VARINT},
};

use super::Type;

/// The format of strings and numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Like Go's protobuf library, for replies that consist of one message.
    Message,
    /// Like `encoding/json`, which escapes HTML, for messages within other JSON.
    Within,
    /// Like `encoding/json` with the generated Go struct: numbers without quotes, and enums as numbers.
    Struct,
}

/// Writes a message. Its fields must be sorted by number, as encoders write them.
#[derive(Debug)]
pub struct Writer {
    style: Style,
    /// The beginning of an incomplete field.
    partial: Vec<u8>,
    /// The innermost message that has begun.
    inner: Level,
    /// The messages that contain it.
    outer: Vec<Level>,
}

/// A nested message longer than this, such as a range in a transaction, is converted while it arrives.
const WHOLE_BYTES_MAX: usize = 64 << 10;

/// An incomplete message.
#[derive(Debug)]
struct Level {
    schema: &'static Schema,
    object: Object,
    /// Number of the message's bytes that are not converted yet. Starts at `usize::MAX` for the outermost message.
    left: usize,
}

/// An incomplete object.
#[derive(Debug, Default)]
struct Object {
    /// Whether it already contains a field.
    begun: bool,
    /// The number of the field whose array is open.
    array: Option<u32>,
}

impl Writer {
    /// Starts a message of this type.
    pub fn new(kind: Type, style: Style) -> Writer {
        let inner = Level { schema: kind.0, object: Object::default(), left: usize::MAX };
        Writer { style, partial: Vec::new(), inner, outer: Vec::new() }
    }

    /// Adds the next piece of the message, and appends the resulting JSON.
    ///
    /// # Errors
    /// Fails if the message is invalid.
    pub fn push(&mut self, piece: &[u8], out: &mut Vec<u8>) -> Result<(), Malformed> {
        if self.partial.is_empty() {
            let taken = self.fields(piece, out)?;
            self.partial.extend_from_slice(&piece[taken..]);
            return Ok(());
        }
        self.partial.extend_from_slice(piece);
        let partial = std::mem::take(&mut self.partial);
        let taken = self.fields(&partial, out)?;
        self.partial = partial;
        self.partial.drain(..taken);
        Ok(())
    }

    /// Number of bytes of an incomplete field.
    pub fn held(&self) -> usize {
        self.partial.len()
    }

    /// Ends the message.
    ///
    /// # Errors
    /// Fails if a field is incomplete.
    pub fn finish(self, out: &mut Vec<u8>) -> Result<(), Malformed> {
        if !self.partial.is_empty() || !self.outer.is_empty() {
            return Err(Malformed::Wire);
        }
        self.inner.object.end(out);
        Ok(())
    }

    /// Writes the complete fields at the start of `bytes`. Returns their length.
    fn fields(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Result<usize, Malformed> {
        let mut at = 0;
        loop {
            let Level { schema, object, left } = &mut self.inner;
            let rest = &bytes[at..][..(bytes.len() - at).min(*left)];
            if is_whole(rest) {
                let len = field(schema, object, self.style, rest, out)?;
                (at, *left) = (at + len, *left - len);
            } else if *left == 0
                && let Some(outer) = self.outer.pop()
            {
                std::mem::replace(&mut self.inner, outer).object.end(out);
            } else if let Some((field, head_len, inner)) = long_message(schema, rest) {
                *left = (*left - head_len).checked_sub(inner.left).ok_or(Malformed::Wire)?;
                at += head_len;
                object.key(field, out);
                self.outer.push(std::mem::replace(&mut self.inner, inner));
            } else if rest.len() == *left {
                return Err(Malformed::Wire);
            } else {
                return Ok(at);
            }
        }
    }
}

/// If `bytes` starts with a long message, returns its field, the size of its key and length prefix, and a new `Level`
/// for that message.
fn long_message(schema: &'static Schema, bytes: &[u8]) -> Option<(&'static Field, usize, Level)> {
    let mut at = 0;
    let key = Key::read(bytes, &mut at).ok().filter(|key| key.wire == DELIMITED)?;
    let left = usize::try_from(varint(bytes, &mut at).ok()?).ok().filter(|len| *len > WHOLE_BYTES_MAX)?;
    let field = schema.field(key.number)?;
    let Kind::Message(inner) = field.kind else { return None };
    Some((field, at, Level { schema: &MESSAGES[usize::from(inner)], object: Object::default(), left }))
}

/// Whether `bytes` starts with a complete field. Invalid bytes count as complete.
fn is_whole(bytes: &[u8]) -> bool {
    const VARINT_BYTES_MAX: usize = 10;
    let mut at = 0;
    let faulty_or_cut = |left: usize| left >= 2 * VARINT_BYTES_MAX;
    let Ok(key) = Key::read(bytes, &mut at) else { return faulty_or_cut(bytes.len()) };
    if key.wire != DELIMITED {
        return value_start(bytes, &mut at, &key).is_ok() || faulty_or_cut(bytes.len());
    }
    match varint(bytes, &mut at) {
        Ok(len) => len <= (bytes.len() - at) as u64,
        Err(_) => faulty_or_cut(bytes.len()),
    }
}

/// Writes a complete message.
fn message(schema: &'static Schema, style: Style, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), Malformed> {
    let mut object = Object::default();
    let mut at = 0;
    while at < bytes.len() {
        at += field(schema, &mut object, style, &bytes[at..], out)?;
    }
    object.end(out);
    Ok(())
}

/// Writes the field at the start of `bytes`. Returns its length.
fn field(
    schema: &'static Schema,
    object: &mut Object,
    style: Style,
    bytes: &[u8],
    out: &mut Vec<u8>,
) -> Result<usize, Malformed> {
    let mut at = 0;
    let key = Key::read(bytes, &mut at)?;
    let start = value_start(bytes, &mut at, &key)?;
    let value = &bytes[start..at];
    // Unknown fields and those with wrong types are ignored.
    let Some(field) = schema.field(key.number).filter(|field| field.takes(key.wire)) else { return Ok(at) };
    if key.wire != field.wire() {
        // Several packed values.
        let mut end = 0;
        while end < value.len() {
            let begin = end;
            varint(value, &mut end)?;
            object.key(field, out);
            scalar_or_message(field, style, &value[begin..end], out)?;
        }
    } else if field.repeated || field.oneof.is_some() || !is_zero(field, value)? {
        object.key(field, out);
        scalar_or_message(field, style, value, out)?;
    }
    Ok(at)
}

/// Whether the value is the default, which is omitted.
fn is_zero(field: &Field, value: &[u8]) -> Result<bool, Malformed> {
    Ok(match field.kind {
        Kind::Message(_) => false,
        _ if field.wire() == VARINT => varint(value, &mut 0)? == 0,
        _ => value.is_empty(),
    })
}

impl Object {
    /// Writes everything before a value of the field.
    fn key(&mut self, field: &Field, out: &mut Vec<u8>) {
        if self.array == Some(field.number) {
            out.push(b',');
            return;
        }
        self.end_array(out);
        out.push(if self.begun { b',' } else { b'{' });
        self.begun = true;
        out.push(b'"');
        out.extend_from_slice(field.name.as_bytes());
        out.extend_from_slice(b"\":");
        if field.repeated {
            out.push(b'[');
            self.array = Some(field.number);
        }
    }

    fn end_array(&mut self, out: &mut Vec<u8>) {
        if self.array.take().is_some() {
            out.push(b']');
        }
    }

    fn end(mut self, out: &mut Vec<u8>) {
        self.end_array(out);
        out.extend_from_slice(if self.begun { b"}" } else { b"{}" });
    }
}

fn scalar_or_message(field: &Field, style: Style, value: &[u8], out: &mut Vec<u8>) -> Result<(), Malformed> {
    let number = || varint(value, &mut 0);
    match field.kind {
        Kind::Message(inner) => return message(&MESSAGES[usize::from(inner)], style, value, out),
        Kind::Bool => append(out, format_args!("{}", number()? != 0)),
        Kind::Uint32 => append(out, format_args!("{}", number()? as u32)),
        Kind::Int64 if style == Style::Struct => append(out, format_args!("{}", number()? as i64)),
        Kind::Uint64 if style == Style::Struct => append(out, format_args!("{}", number()?)),
        Kind::Enum(_) if style == Style::Struct => append(out, format_args!("{}", number()? as i32)),
        Kind::Int64 => append(out, format_args!("\"{}\"", number()? as i64)),
        Kind::Uint64 => append(out, format_args!("\"{}\"", number()?)),
        Kind::Enum(index) => {
            let number = number()? as i32;
            match schema::values(index).iter().find(|(_, value)| *value == number) {
                Some((name, _)) => append(out, format_args!("\"{name}\"")),
                None => append(out, format_args!("{number}")),
            }
        }
        Kind::Text => quote(std::str::from_utf8(value).map_err(|_| Malformed::Text)?, style, out),
        Kind::Bytes => {
            out.push(b'"');
            let start = out.len();
            out.resize(start + value.len().div_ceil(3) * 4, 0);
            STANDARD.encode_slice(value, &mut out[start..]).expect("there is room for it");
            out.push(b'"');
        }
    }
    Ok(())
}

fn append(out: &mut Vec<u8>, text: std::fmt::Arguments<'_>) {
    std::io::Write::write_fmt(out, text).expect("writing to memory");
}

/// Appends a JSON string.
pub(super) fn quote(text: &str, style: Style, out: &mut Vec<u8>) {
    out.push(b'"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend_from_slice(&[b'\\', c as u8]),
            '\u{8}' => out.extend_from_slice(b"\\b"),
            '\u{c}' => out.extend_from_slice(b"\\f"),
            '\n' => out.extend_from_slice(b"\\n"),
            '\r' => out.extend_from_slice(b"\\r"),
            '\t' => out.extend_from_slice(b"\\t"),
            '\0'..' ' => append(out, format_args!("\\u{:04x}", c as u32)),
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' if style != Style::Message => {
                append(out, format_args!("\\u{:04x}", c as u32));
            }
            _ => out.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    out.push(b'"');
}
