//! Puts, which make up most writes. Their bytes are copied from the request into the log unchanged.

use std::ops::Range;

use bytes::{BufMut, Bytes, BytesMut};
use prost::{Message, encoding::encoded_len_varint};

use crate::{
    Malformed, ShortBytes,
    decode::decode,
    entry::{Field, PUT},
    etcdserverpb::PutRequest,
    schema::DELIMITED,
};

/// A `PutRequest` that is still encoded.
#[derive(Clone, Debug, PartialEq)]
pub struct EncodedPut {
    /// Exactly the bytes that `prost` writes.
    message: Bytes,
    fields: Fields,
}

/// The fields that the message contains. Fields of type `bytes` are stored as positions in the message.
#[derive(Clone, Debug, Default, PartialEq)]
struct Fields {
    key: Range<usize>,
    value: Range<usize>,
    lease: i64,
    ignore_value: bool,
    ignore_lease: bool,
}

impl Fields {
    /// Finds the fields of a message. `None` if `prost` would write it differently: with other fields, in
    /// another order, or in fewer bytes.
    fn of(message: &[u8]) -> Option<Fields> {
        let mut fields = Fields::default();
        let mut rest = message;
        let mut last = 0;
        let mut len = 0;
        while !rest.is_empty() {
            let field = Field::take(&mut rest)?;
            let number = match field {
                Field::Number(number, _) | Field::Bytes(number, _) if number > last => number,
                _ => return None,
            };
            let end = message.len() - rest.len();
            len += 1 + match field {
                Field::Bytes(1 | 2, bytes) if !bytes.is_empty() => {
                    let span = if number == 1 { &mut fields.key } else { &mut fields.value };
                    *span = end - bytes.len()..end;
                    encoded_len_varint(bytes.len() as u64) + bytes.len()
                }
                Field::Number(3, lease) if lease != 0 => {
                    fields.lease = lease as i64;
                    encoded_len_varint(lease)
                }
                Field::Number(4..=6, 1) => {
                    fields.ignore_value |= number == 5;
                    fields.ignore_lease |= number == 6;
                    1
                }
                _ => return None,
            };
            last = number;
        }
        (len == message.len()).then_some(fields)
    }
}

impl EncodedPut {
    /// Checks a message like [`decode`](crate::decode()).
    ///
    /// # Errors
    /// Fails if `message` is not a valid `PutRequest`.
    pub fn new(message: Bytes) -> Result<EncodedPut, Malformed> {
        match Fields::of(&message) {
            Some(fields) => Ok(EncodedPut { message, fields }),
            None => Ok(decode::<PutRequest>(message)?.into()),
        }
    }

    /// `PutRequest.key`.
    pub fn key(&self) -> &[u8] {
        &self.message[self.fields.key.clone()]
    }

    /// `PutRequest.value`.
    pub fn value(&self) -> &[u8] {
        &self.message[self.fields.value.clone()]
    }

    /// `PutRequest.lease`.
    pub fn lease(&self) -> i64 {
        self.fields.lease
    }

    /// `PutRequest.ignore_value`.
    pub fn ignore_value(&self) -> bool {
        self.fields.ignore_value
    }

    /// `PutRequest.ignore_lease`.
    pub fn ignore_lease(&self) -> bool {
        self.fields.ignore_lease
    }

    /// The message.
    pub fn into_message(self) -> Bytes {
        self.message
    }

    /// The length of an entry with this put and without a header.
    pub fn entry_len(&self) -> usize {
        1 + encoded_len_varint(self.message.len() as u64) + self.message.len()
    }

    /// Writes an entry with this put. The header is omitted, and may be appended later.
    pub fn write_entry(&self, entry: &mut BytesMut) {
        let mut start = ShortBytes::new([]);
        start.push_varint(u64::from(PUT) << 3 | u64::from(DELIMITED));
        start.push_varint(self.message.len() as u64);
        entry.put_slice(&start);
        entry.put_slice(&self.message);
    }
}

impl From<PutRequest> for EncodedPut {
    fn from(put: PutRequest) -> EncodedPut {
        let message = Bytes::from(put.encode_to_vec());
        let fields = Fields::of(&message).expect("prost writes each field once and in order");
        EncodedPut { message, fields }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::Operation;

    /// Fields as clients may write them: known, unknown or empty, and numbers with more bytes than necessary.
    const PARTS: [&[u8]; 14] = [
        b"\x0a\x01k",
        b"\x0a\x00",
        b"\x0a\x81\x00k",
        b"\x12\x02vv",
        b"\x12\x05v",
        b"\x18\x07",
        b"\x18\x00",
        b"\x18\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
        b"\x20\x01",
        b"\x28\x01",
        b"\x30\x01",
        b"\x30\x02",
        b"\x3a\x01x",
        b"\x0d1234",
    ];

    proptest! {
            /// However a client encodes a put, the log entry is the same as for the decoded message.
            #[test]
            fn entries_are_those_of_the_decoded_message(mut parts in prop::collection::vec(0..PARTS.len(), 0..7), sorted in any::<bool>()) {
                if sorted {
                    parts.sort_unstable();
                    parts.dedup();
                }
                let message = Bytes::from(parts.iter().map(|part| PARTS[*part]).collect::<Vec<_>>().concat());
    let put = EncodedPut::new(message.clone());
    let decoded = decode::<PutRequest>(message);
                prop_assert_eq!(put.as_ref().err(), decoded.as_ref().err());
                if let (Ok(put), Ok(decoded)) = (put, decoded) {
                    prop_assert_eq!((put.key(), put.value(), put.lease()), (&decoded.key[..], &decoded.value[..], decoded.lease));
                    prop_assert_eq!((put.ignore_value(), put.ignore_lease()), (decoded.ignore_value, decoded.ignore_lease));
    let mut entry = BytesMut::new();
    let mut expected = BytesMut::new();
                    put.write_entry(&mut entry);
                    Operation::from(decoded).encode(&mut expected);
                    prop_assert_eq!((&entry, entry.len()), (&expected, put.entry_len()));
                }
            }
        }
}
