//! Copies the metadata out of a stored message. The garbage collector lists and watches all objects in this form.

use super::stored::{Raw, current, opened};
use crate::{
    catalog::Resource,
    protobuf::{Fields, Wire, put_bytes},
};

/// Field numbers: `metadata` in every kind, and `resourceVersion` in it.
const METADATA: u32 = 1;
const RESOURCE_VERSION: u32 = 6;

/// A stored object as the message of a `PartialObjectMetadata`. `None` if it has to be decoded, which also reports damage.
pub fn metadata_message(resource: &Resource, raw: Raw<'_>) -> Option<Vec<u8>> {
    let plain = opened(resource, raw).ok()?;
    let (_, metadata, _) = split(current(resource, &plain).ok()??, METADATA)?;
    // Encoders write the empty resource version of a stored object, too.
    let (before, _, after) = split(metadata, RESOURCE_VERSION)?;
    let mut version = Vec::new();
    put_bytes(&mut version, RESOURCE_VERSION, raw.revision.to_string().as_bytes());
    let mut message = Vec::new();
    put_bytes(&mut message, METADATA, &[before, &version, after].concat());
    Some(message)
}

/// The fields before a field, its content, and the fields after it. `None` unless it occurs exactly once.
fn split(message: &[u8], number: u32) -> Option<(&[u8], &[u8], &[u8])> {
    let mut fields = Fields(message);
    loop {
        let before = &message[..message.len() - fields.0.len()];
        if let (own, Wire::Bytes(content)) = fields.next()?.ok()?
            && own == number
        {
            let after = fields.0;
            let is_last = fields.all(|field| field.is_ok_and(|(other, _)| other != number));
            return is_last.then_some((before, content, after));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_field_of_an_intact_message_is_split_off() {
        assert_eq!(
            split(b"\x08\x01\x12\x01a\x18\x02", 2),
            Some((&b"\x08\x01"[..], &b"a"[..], &b"\x18\x02"[..]))
        );
        for other in [&b"\x08\x01"[..], b"\x12\x01a\x12\x01b", b"\x12\x01a\x1a\x05", b"\x12\x05a"] {
            assert_eq!(split(other, 2), None, "{other:?}");
        }
    }
}
