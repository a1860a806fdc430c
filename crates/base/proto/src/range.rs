//! Range requests, the most frequent reads.

use bytes::Bytes;

use crate::{Malformed, decode::decode, entry::Field, etcdserverpb::RangeRequest};

impl RangeRequest {
    /// Decodes a message like [`decode`](crate::decode()), in less time than prost needs for the key alone.
    ///
    /// # Errors
    /// Fails if `message` is not a valid `RangeRequest`.
    pub fn read(message: &Bytes) -> Result<RangeRequest, Malformed> {
        match usual(message, message) {
            Some(request) => Ok(request),
            None => decode(message.clone()),
        }
    }
}

/// Decodes the request in `rest`, which is a slice of `buffer`; `None` if the request is not valid or has unknown
/// fields.
pub(crate) fn usual(buffer: &Bytes, mut rest: &[u8]) -> Option<RangeRequest> {
    let mut request = RangeRequest::default();
    while !rest.is_empty() {
        match Field::take(&mut rest)? {
            Field::Bytes(1, key) => request.key = buffer.slice_ref(key),
            Field::Bytes(2, range_end) => request.range_end = buffer.slice_ref(range_end),
            Field::Number(3, limit) => request.limit = limit as i64,
            Field::Number(4, revision) => request.revision = revision as i64,
            Field::Number(5, order) => request.sort_order = order as i32,
            Field::Number(6, target) => request.sort_target = target as i32,
            Field::Number(7, serializable) => request.serializable = serializable != 0,
            Field::Number(8, keys_only) => request.keys_only = keys_only != 0,
            Field::Number(9, count_only) => request.count_only = count_only != 0,
            Field::Number(10, revision) => request.min_mod_revision = revision as i64,
            Field::Number(11, revision) => request.max_mod_revision = revision as i64,
            Field::Number(12, revision) => request.min_create_revision = revision as i64,
            Field::Number(13, revision) => request.max_create_revision = revision as i64,
            _ => return None,
        }
    }
    Some(request)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Fields as clients may write them: known, unknown or empty, and numbers with more bytes than necessary.
    const PARTS: [&[u8]; 18] = [
        b"\x0a\x01k",
        b"\x0a\x02kk",
        b"\x0a\x00",
        b"\x12\x01l",
        b"\x12\x05l",
        b"\x18\x07",
        b"\x20\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
        b"\x28\x01",
        b"\x30\xff\xff\xff\xff\x7f",
        b"\x38\x01",
        b"\x40\x02",
        b"\x48\x81\x00",
        b"\x50\x01",
        b"\x58\x02",
        b"\x60\x03",
        b"\x68\x04",
        b"\x72\x01x",
        b"\x0d1234",
    ];

    proptest! {
        #[test]
        fn requests_equal_those_of_prost(parts in prop::collection::vec(0..PARTS.len(), 0..7)) {
            let message = Bytes::from(parts.iter().map(|part| PARTS[*part]).collect::<Vec<_>>().concat());
            prop_assert_eq!(RangeRequest::read(&message), decode(message));
        }
    }
}
