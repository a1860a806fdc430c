//! The envelope of objects in protobuf: it names their version and kind.

use std::borrow::Cow;

use golang::quote;
use kube_json::Value;

use crate::{
    catalog::split_api_version,
    footprint,
    object::set,
    protobuf::{self, Fields, Wire, put_bytes, put_varint},
    types::{TYPES, TypeId},
};

/// The prefix of objects in protobuf.
pub(super) const MAGIC: &[u8] = b"k8s\0";

/// Wraps a protobuf message in the envelope that names its kind and version (`runtime.Unknown`).
pub(super) fn envelope(kind: &str, version: &str, message: &[u8]) -> Vec<u8> {
    let mut out = envelope_head(kind, version);
    out.reserve_exact(PREFIX_BYTES_MAX + message.len() + ENVELOPE_TAIL.len());
    put_varint(&mut out, message.len() as u64);
    out.extend_from_slice(message);
    out.extend_from_slice(ENVELOPE_TAIL);
    out
}

/// The part of an envelope before the length of the message.
pub fn envelope_head(kind: &str, version: &str) -> Vec<u8> {
    let mut meta = Vec::with_capacity(version.len() + kind.len() + 2 * PREFIX_BYTES_MAX);
    put_bytes(&mut meta, 1, version.as_bytes());
    put_bytes(&mut meta, 2, kind.as_bytes());
    let mut out = Vec::with_capacity(MAGIC.len() + meta.len() + 2 * PREFIX_BYTES_MAX);
    out.extend_from_slice(MAGIC);
    put_bytes(&mut out, 1, &meta);
    // The tag of the second field, which is length-delimited.
    out.push(0x12);
    out
}

/// The tag and the length before a field of an envelope.
const PREFIX_BYTES_MAX: usize = 6;

/// The part of an envelope after the message: two empty strings that describe its encoding.
pub const ENVELOPE_TAIL: &[u8] = b"\x1a\0\x22\0";

/// The content of an envelope: version, kind, message.
pub(super) type Parts<'a> = (Option<Cow<'a, str>>, Option<Cow<'a, str>>, &'a [u8]);

pub(super) fn parts_of(bytes: &[u8]) -> Result<Parts<'_>, String> {
    let bytes = bytes.strip_prefix(MAGIC).ok_or("it does not begin with k8s and a zero byte")?;
    let mut message = &[][..];
    let mut version = None;
    let mut kind = None;
    for field in Fields(bytes) {
        match field? {
            (1, Wire::Bytes(meta)) => {
                for field in Fields(meta) {
                    match field? {
                        (1, Wire::Bytes(name)) if !name.is_empty() => {
                            version = Some(String::from_utf8_lossy(name));
                        }
                        (2, Wire::Bytes(name)) if !name.is_empty() => {
                            kind = Some(String::from_utf8_lossy(name));
                        }
                        _ => {}
                    }
                }
            }
            (2, Wire::Bytes(bytes)) => message = bytes,
            _ => {}
        }
    }
    Ok((version, kind, message))
}

/// Maps an old version to its successor, which has the same fields. Clients still send evictions in the old version.
pub(super) fn successor<'a>(version: &'a str, kind: &str) -> &'a str {
    if (version, kind) == ("policy/v1beta1", "Eviction") { "policy/v1" } else { version }
}

/// The type of the message in an envelope.
fn type_of(kind: &str, version: &str) -> Option<TypeId> {
    let (group, number) = split_api_version(successor(version, kind));
    TYPES.of_kind(group, number, kind).or_else(|| TYPES.named(&format!("meta.v1.{kind}")))
}

/// Like [`type_of`], and also knows the versions that occur only in stores.
pub(super) fn stored_type_of(kind: &str, version: &str) -> Option<TypeId> {
    TYPES.of_older_kind(version, kind).or_else(|| type_of(kind, version))
}

/// Estimates the memory that [`open_envelope`] needs.
pub(super) fn envelope_footprint(bytes: &[u8], kind: &str, version: &str) -> usize {
    let Ok((named_version, named_kind, message)) = parts_of(bytes) else { return 0 };
    let id =
        stored_type_of(named_kind.as_deref().unwrap_or(kind), named_version.as_deref().unwrap_or(version));
    id.map_or(0, |id| footprint::of_message(id, message))
}

/// Decodes an object with at most `max` structures.
pub(super) fn open_envelope(bytes: &[u8], kind: &str, version: &str, max: usize) -> Result<Value, String> {
    open(bytes, kind, version, max, type_of)
}

/// Decodes a stored object, in its stored version.
pub(super) fn open_stored(bytes: &[u8], kind: &str, version: &str) -> Result<Value, String> {
    open(bytes, kind, version, usize::MAX, stored_type_of)
}

fn open(
    bytes: &[u8],
    kind: &str,
    version: &str,
    max: usize,
    type_of: fn(&str, &str) -> Option<TypeId>,
) -> Result<Value, String> {
    let (named_version, named_kind, message) = parts_of(bytes)?;
    let version = named_version.unwrap_or(version.into());
    let kind = named_kind.unwrap_or(kind.into());
    let version = successor(&version, &kind);
    let id = type_of(&kind, version)
        .ok_or_else(|| format!("no kind {} is registered for version {}", quote(&kind), quote(version)))?;
    let mut object = protobuf::decode_up_to(max, id, message)?;
    set(&mut object, "apiVersion", version);
    set(&mut object, "kind", &*kind);
    Ok(object)
}
