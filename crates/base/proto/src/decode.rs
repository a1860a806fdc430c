//! Decodes messages like Go's protobuf library: a known field with the wrong wire type is treated as an
//! unknown field. `prost` refuses such messages.
//!
//! Messages that `prost` accepts have no additional cost. If `prost` refuses a message, the message is compared with
//! the table of all fields, which `tests/generated` creates. Each field with a wrong type gets an unused number, so
//! that `prost` ignores it. Lengths do not change, so one pass over a copy is enough. Groups, which etcd's messages
//! never contain, are also replaced, because `prost` would parse them recursively.
//!
//! Transactions may be nested as deeply as in Go's library. If a message is long enough to exceed that limit, its depth
//! is checked before `prost` decodes it.

use bytes::Bytes;
use prost::{Message, Name};

use crate::schema::{
    DELIMITED, FIXED32, FIXED64, Field, GROUP, GROUP_END, Kind, MESSAGES, Schema, VARINT, schema,
};

/// Maximum nesting depth of messages, including the outermost one, as in Go's library. A log entry can
/// therefore contain 4,999 nested transactions.
pub const DEPTH_MAX: usize = 10_000;
/// Stack size of threads that handle messages. It is sufficient for decoding, checking, executing, encoding
/// and dropping a message nested [`DEPTH_MAX`] levels deep in a debug build, which needs the most. Unused parts take no
/// memory.
pub const STACK_BYTES: usize = 64 << 20;
/// Maximum nesting depth of groups, as in Go's library.
const GROUPS_MAX: usize = 10_002;
/// Minimum size of a nested message or group.
const LEVEL_BYTES_MIN: usize = 2;
/// Maximum field number.
const NUMBER_MAX: u64 = (1 << 29) - 1;

/// The reason why bytes are not a valid message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The bytes are not valid protobuf.
    #[error("proto: cannot parse invalid wire-format data")]
    Wire,
    /// A text is not valid UTF-8.
    #[error("string field contains invalid UTF-8")]
    Text,
    /// The message is nested too deeply.
    #[error("proto: exceeded maximum recursion depth")]
    Depth,
}

/// Decodes a message. Its `bytes` fields share the memory of `bytes`. Fields with wrong types are ignored
/// like unknown ones.
///
/// # Errors
/// Fails if `bytes` is not a valid message.
pub fn decode<M: Message + Name + Default>(bytes: Bytes) -> Result<M, Malformed> {
    if may_exceed(&bytes, DEPTH_MAX) {
        measure(schema_of::<M>()?, &bytes, DEPTH_MAX)?;
    }
    M::decode(bytes.clone()).or_else(|_| decode_mended(&bytes))
}

#[cold]
fn decode_mended<M: Message + Name + Default>(bytes: &[u8]) -> Result<M, Malformed> {
    let mut mended = bytes.to_vec();
    mend(schema_of::<M>()?, &mut mended, DEPTH_MAX)?;
    M::decode(Bytes::from(mended)).map_err(|_| Malformed::Wire)
}

fn schema_of<M: Name>() -> Result<&'static Schema, Malformed> {
    schema(&M::full_name()).ok_or(Malformed::Wire)
}

/// Whether a message of this size could be nested more deeply than `depth`.
pub(crate) fn may_exceed(bytes: &[u8], depth: usize) -> bool {
    bytes.len() / LEVEL_BYTES_MIN >= depth
}

/// Refuses a message that is nested more deeply than `depth`. Reads each byte at most once.
fn measure(schema: &Schema, bytes: &[u8], depth: usize) -> Result<(), Malformed> {
    if !may_exceed(bytes, depth) {
        return Ok(());
    }
    let left = depth.checked_sub(1).ok_or(Malformed::Depth)?;
    let mut at = 0;
    while at < bytes.len() {
        let key = Key::read(bytes, &mut at)?;
        let start = value_start(bytes, &mut at, &key)?;
        if let Some(Field { kind: Kind::Message(inner), .. }) = schema.field(key.number)
            && key.wire == DELIMITED
        {
            measure(&MESSAGES[usize::from(*inner)], &bytes[start..at], left)?;
        }
    }
    Ok(())
}

/// Gives fields with wrong types an unused number, also in nested messages.
fn mend(schema: &Schema, bytes: &mut [u8], depth: usize) -> Result<(), Malformed> {
    let left = depth.checked_sub(1).ok_or(Malformed::Depth)?;
    let mut at = 0;
    while at < bytes.len() {
        let key = Key::read(bytes, &mut at)?;
        let start = value_start(bytes, &mut at, &key)?;
        if key.wire == GROUP {
            key.rewrite(bytes, schema.spare, DELIMITED);
            fill_with_delimited(&mut bytes[key.end..at]);
            continue;
        }
        let Some(field) = schema.field(key.number) else { continue };
        if !field.takes(key.wire) {
            key.rewrite(bytes, schema.spare, key.wire);
            continue;
        }
        let value = &mut bytes[start..at];
        match field.kind {
            Kind::Message(inner) => mend(&MESSAGES[usize::from(inner)], value, left)?,
            Kind::Text => drop(std::str::from_utf8(value).map_err(|_| Malformed::Text)?),
            _ => {}
        }
    }
    Ok(())
}

/// Overwrites the content of a former group with a length-delimited field, whose value does not matter.
fn fill_with_delimited(bytes: &mut [u8]) {
    // A varint of five bytes holds any length that occurs here, and varints may be padded.
    let (length, content) = bytes.split_at_mut(bytes.len().min(5));
    let mut left = content.len();
    let last = length.len() - 1;
    for (index, byte) in length.iter_mut().enumerate() {
        *byte = (left & 0x7f) as u8 | if index == last { 0 } else { 0x80 };
        left >>= 7;
    }
}

/// A field's tag: the field number and the wire type that precede a value.
#[derive(Debug)]
pub(crate) struct Key {
    pub(crate) number: u32,
    pub(crate) wire: u8,
    /// The position of the first byte.
    start: usize,
    /// The position after the last byte.
    end: usize,
}

impl Key {
    pub(crate) fn read(bytes: &[u8], at: &mut usize) -> Result<Key, Malformed> {
        let start = *at;
        let key = varint(bytes, at)?;
        match key >> 3 {
            number @ 1..=NUMBER_MAX => {
                Ok(Key { number: number as u32, wire: (key & 7) as u8, start, end: *at })
            }
            _ => Err(Malformed::Wire),
        }
    }

    /// Replaces the number and the wire type without changing the length.
    fn rewrite(&self, bytes: &mut [u8], number: u8, wire: u8) {
        let key = &mut bytes[self.start..self.end];
        let last = key.len() - 1;
        key.fill(0x80);
        key[last] = 0;
        key[0] |= number << 3 | wire;
    }
}

/// Moves to the end of a value. Returns the offset at which the value starts, after any length prefix.
pub(crate) fn value_start(bytes: &[u8], at: &mut usize, key: &Key) -> Result<usize, Malformed> {
    let mut start = *at;
    match key.wire {
        VARINT => drop(varint(bytes, at)?),
        FIXED64 => skip(bytes, at, 8)?,
        FIXED32 => skip(bytes, at, 4)?,
        DELIMITED => {
            let len = varint(bytes, at)?;
            start = *at;
            skip(bytes, at, len)?;
        }
        GROUP => skip_group(bytes, at, key.number)?,
        _ => return Err(Malformed::Wire),
    }
    Ok(start)
}

/// Moves to the end of a group. Not recursive, so that groups use no stack.
fn skip_group(bytes: &[u8], at: &mut usize, number: u32) -> Result<(), Malformed> {
    let mut open = vec![number];
    while let Some(innermost) = open.last() {
        let key = Key::read(bytes, at)?;
        match key.wire {
            GROUP if open.len() == GROUPS_MAX => return Err(Malformed::Wire),
            GROUP => open.push(key.number),
            GROUP_END if key.number == *innermost => drop(open.pop()),
            GROUP_END => return Err(Malformed::Wire),
            _ => drop(value_start(bytes, at, &key)?),
        }
    }
    Ok(())
}

fn skip(bytes: &[u8], at: &mut usize, len: u64) -> Result<(), Malformed> {
    if len > (bytes.len() - *at) as u64 {
        return Err(Malformed::Wire);
    }
    *at += len as usize;
    Ok(())
}

pub(crate) fn varint(bytes: &[u8], at: &mut usize) -> Result<u64, Malformed> {
    let mut rest = bytes.get(*at..).unwrap_or_default();
    let before = rest.len();
    let value = prost::encoding::decode_varint(&mut rest).map_err(|_| Malformed::Wire)?;
    *at += before - rest.len();
    Ok(value)
}

#[cfg(test)]
mod tests;
