//! Removes unneeded fields from a message before it is decoded.

use super::{
    decode::field_of,
    wire::{Fields, Wire, put_bytes},
};
use crate::types::{Kind, TYPES, Type, TypeId};

/// Field numbers: `metadata` in every kind, and `managedFields` in it.
const METADATA: u32 = 1;
const OWNERS: u32 = 17;

/// Returns a message with only the given fields, such as `spec.nodeName`, or with all fields if `names` is empty.
/// `managedFields` are always removed, because they are often larger than the rest.
pub fn part(id: TypeId, message: &[u8], names: &[&str]) -> Result<Vec<u8>, String> {
    let ty = TYPES.get(id);
    filtered(message, |number, value, out| match value {
        Wire::Bytes(metadata) if number == METADATA => {
            let metadata = filtered(metadata, |number, _, _| Ok(number != OWNERS))?;
            put_bytes(out, METADATA, &metadata);
            Ok(false)
        }
        _ => Ok(names.is_empty() || is_whole(ty, (number, value), names, out)?),
    })
}

/// Whether all of a field is needed. If only parts of it are, they are written.
fn is_whole(
    ty: &'static Type,
    (number, value): (u32, Wire<'_>),
    names: &[&str],
    out: &mut Vec<u8>,
) -> Result<bool, String> {
    let Some(field) = field_of(ty, number) else { return Ok(false) };
    if field.inline || names.contains(&field.name) {
        return Ok(true);
    }
    let below: Vec<&str> =
        names.iter().filter_map(|name| name.strip_prefix(field.name)?.strip_prefix('.')).collect();
    match (&field.kind, value) {
        _ if below.is_empty() => Ok(false),
        (Kind::Struct(id), Wire::Bytes(message)) => {
            let kept = filtered(message, |number, value, out| {
                is_whole(TYPES.get(*id), (number, value), &below, out)
            })?;
            put_bytes(out, number, &kept);
            Ok(false)
        }
        _ => Ok(true),
    }
}

/// Copies the fields of a message for which `keep` returns true.
fn filtered(
    message: &[u8],
    mut keep: impl FnMut(u32, Wire<'_>, &mut Vec<u8>) -> Result<bool, String>,
) -> Result<Vec<u8>, String> {
    let mut out = Vec::with_capacity(message.len());
    let mut fields = Fields(message);
    loop {
        let before = fields.0;
        let Some(field) = fields.next() else { return Ok(out) };
        let (number, value) = field?;
        if keep(number, value, &mut out)? {
            out.extend_from_slice(&before[..before.len() - fields.0.len()]);
        }
    }
}
