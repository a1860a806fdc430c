//! Rows: the encoded `mvccpb.KeyValue` for each revision.
//!
//! All members must write the same bytes, because `HashKV` hashes them (contract/semantics.md 1.12). Fields
//! are in the order of their numbers, and zero or empty fields are omitted. The row of a tombstone only
//! contains the key.

use bytes::{Bytes, BytesMut};

use crate::varint;

const TAG_KEY: u8 = 1 << 3 | WIRE_BYTES;
const TAG_CREATE_REVISION: u8 = 2 << 3;
const TAG_MOD_REVISION: u8 = 3 << 3;
const TAG_VERSION: u8 = 4 << 3;
const TAG_VALUE: u8 = 5 << 3 | WIRE_BYTES;
const TAG_LEASE: u8 = 6 << 3;

const WIRE_VARINT: u8 = 0;
const WIRE_FIXED64: u8 = 1;
const WIRE_BYTES: u8 = 2;
const WIRE_FIXED32: u8 = 5;

/// The fields of a row, borrowed from its bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyValue<'a> {
    /// The key; empty only in the row that `etcdutl snapshot restore --bump-revision` adds.
    pub key: &'a [u8],
    /// Revision of the put that created the key; 0 in a tombstone.
    pub create_revision: i64,
    /// Revision of this change; 0 in a tombstone.
    pub mod_revision: i64,
    /// Number of puts since the key was created, including this one; 0 in a tombstone.
    pub version: i64,
    /// The value.
    pub value: &'a [u8],
    /// The lease to which the key is attached; 0 for none.
    pub lease: i64,
}

impl<'a> KeyValue<'a> {
    /// Decodes a row. As in protobuf, unknown fields are skipped, and the last occurrence of a field wins.
    /// `None` when the bytes are not a valid message, or a known field has the wrong type.
    pub fn decode(mut row: &'a [u8]) -> Option<KeyValue<'a>> {
        let mut fields = KeyValue::default();
        while !row.is_empty() {
            let tag = varint::take(&mut row)?;
            match u8::try_from(tag).unwrap_or(0) {
                TAG_KEY => fields.key = take_bytes(&mut row)?,
                TAG_CREATE_REVISION => fields.create_revision = varint::take(&mut row)? as i64,
                TAG_MOD_REVISION => fields.mod_revision = varint::take(&mut row)? as i64,
                TAG_VERSION => fields.version = varint::take(&mut row)? as i64,
                TAG_VALUE => fields.value = take_bytes(&mut row)?,
                TAG_LEASE => fields.lease = varint::take(&mut row)? as i64,
                _ => skip_unknown(tag, &mut row)?,
            }
        }
        Some(fields)
    }

    /// Length of the encoded row in bytes.
    pub fn encoded_len(&self) -> usize {
        bytes_field_len(self.key)
            + number_field_len(self.create_revision)
            + number_field_len(self.mod_revision)
            + number_field_len(self.version)
            + bytes_field_len(self.value)
            + number_field_len(self.lease)
    }

    /// Appends the encoded row.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let start = out.len();
        out.resize(start + self.encoded_len(), 0);
        self.write(&mut out[start..]);
    }

    /// Fills `out`, which must have [`encoded_len`](KeyValue::encoded_len) bytes.
    fn write(&self, out: &mut [u8]) {
        let mut rest = out;
        write_bytes(&mut rest, TAG_KEY, self.key);
        write_number(&mut rest, TAG_CREATE_REVISION, self.create_revision);
        write_number(&mut rest, TAG_MOD_REVISION, self.mod_revision);
        write_number(&mut rest, TAG_VERSION, self.version);
        write_bytes(&mut rest, TAG_VALUE, self.value);
        write_number(&mut rest, TAG_LEASE, self.lease);
    }
}

/// Memory for the next rows. The rows of consecutive changes share a buffer, because a buffer and its reference count
/// would otherwise be allocated for each change. These rows are all released at about the same time.
#[derive(Default)]
pub(crate) struct RowBuffer {
    /// The unused part of the current buffer, all zeros.
    free: BytesMut,
}

/// Size of a shared buffer. A single long-lived row keeps this much memory alive.
const BUFFER_BYTES: usize = 16 << 10;
/// Larger rows have a buffer of their own.
const SHARED_ROW_MAX: usize = BUFFER_BYTES / 8;

impl RowBuffer {
    /// Lets `write` fill `len` bytes, and returns them.
    fn take(&mut self, len: usize, write: impl FnOnce(&mut [u8])) -> Bytes {
        if len > SHARED_ROW_MAX {
            let mut own = vec![0; len];
            write(&mut own);
            return own.into();
        }
        if self.free.len() < len {
            self.free = BytesMut::zeroed(BUFFER_BYTES);
        }
        let mut shared = self.free.split_to(len);
        write(&mut shared);
        shared.freeze()
    }
}

/// A storage key and its row in one buffer, so that a change takes one copy of the data.
pub(crate) struct StoredRow {
    /// The encoded revision.
    pub(crate) storage_key: Bytes,
    /// The encoded [`KeyValue`].
    pub(crate) row: Bytes,
}

impl StoredRow {
    /// Encodes both into `buffer`. `row_len` is the length of the row.
    pub(crate) fn new(
        buffer: &mut RowBuffer,
        storage_key: &[u8],
        fields: &KeyValue<'_>,
        row_len: usize,
    ) -> StoredRow {
        let mut row = buffer.take(storage_key.len() + row_len, |mut bytes| {
            split(&mut bytes, storage_key.len()).copy_from_slice(storage_key);
            fields.write(bytes);
        });
        let storage_key = row.split_to(storage_key.len());
        StoredRow { storage_key, row }
    }
}

/// The key of an encoded row.
pub(crate) fn key(row: &[u8]) -> &[u8] {
    // It is the first field, unless it is empty.
    match row.split_first() {
        Some((&TAG_KEY, mut rest)) => take_bytes(&mut rest).unwrap_or_default(),
        _ => &[],
    }
}

/// The length that a row of `row_len` bytes has as an element of a repeated field with a one-byte tag, such
/// as `RangeResponse.kvs`.
pub fn framed_len(row_len: u32) -> u64 {
    1 + varint::len(u64::from(row_len)) as u64 + u64::from(row_len)
}

/// The bytes that the file needs for a row beyond its [`framed_len`]: 17 for its revision and 16 for its header in a
/// page, less the three of a typical frame.
pub(crate) const ROW_OVERHEAD: u64 = 30;

/// The space that a row of `row_len` bytes occupies in the file, without the unused parts of pages.
pub fn stored_len(row_len: u32) -> u64 {
    framed_len(row_len) + ROW_OVERHEAD
}

fn bytes_field_len(bytes: &[u8]) -> usize {
    if bytes.is_empty() { 0 } else { 1 + varint::len(bytes.len() as u64) + bytes.len() }
}

fn number_field_len(number: i64) -> usize {
    if number == 0 { 0 } else { 1 + varint::len(number as u64) }
}

/// Returns the first `len` bytes, and removes them from `rest`.
fn split<'a>(rest: &mut &'a mut [u8], len: usize) -> &'a mut [u8] {
    let (first, others) = std::mem::take(rest).split_at_mut(len);
    *rest = others;
    first
}

fn write_tagged(rest: &mut &mut [u8], tag: u8, number: u64) {
    let out = std::mem::take(rest);
    out[0] = tag;
    let written = varint::write(&mut out[1..], number);
    *rest = &mut out[1 + written..];
}

fn write_bytes(rest: &mut &mut [u8], tag: u8, bytes: &[u8]) {
    if !bytes.is_empty() {
        write_tagged(rest, tag, bytes.len() as u64);
        split(rest, bytes.len()).copy_from_slice(bytes);
    }
}

fn write_number(rest: &mut &mut [u8], tag: u8, number: i64) {
    if number != 0 {
        write_tagged(rest, tag, number as u64);
    }
}

fn take_bytes<'a>(row: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = usize::try_from(varint::take(row)?).ok()?;
    let (bytes, rest) = row.split_at_checked(len)?;
    *row = rest;
    Some(bytes)
}

/// Skips an unknown field. Fails for a known field (1 to 6) with the wrong type, for field number 0, and for the
/// deprecated groups, which are never written.
fn skip_unknown(tag: u64, row: &mut &[u8]) -> Option<()> {
    if tag >> 3 <= 6 || tag > u64::from(u32::MAX) {
        return None;
    }
    match (tag & 7) as u8 {
        WIRE_VARINT => varint::take(row).map(drop),
        WIRE_BYTES => take_bytes(row).map(drop),
        WIRE_FIXED64 => row.split_at_checked(8).map(|(_, rest)| *row = rest),
        WIRE_FIXED32 => row.split_at_checked(4).map(|(_, rest)| *row = rest),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message as _;

    use super::*;

    fn numbers() -> impl Strategy<Value = i64> {
        prop_oneof![Just(0), 1_i64..300, any::<i64>()]
    }

    fn blobs() -> impl Strategy<Value = Vec<u8>> {
        prop_oneof![Just(Vec::new()), proptest::collection::vec(any::<u8>(), 1..200)]
    }

    proptest! {
        #[test]
        fn bytes_are_those_of_protobuf(
            key in blobs(), value in blobs(),
            create_revision in numbers(), mod_revision in numbers(), version in numbers(), lease in numbers(),
        ) {
            let fields =
                KeyValue { key: &key, create_revision, mod_revision, version, value: &value, lease };
            let mut row = Vec::new();
            fields.encode(&mut row);
            prop_assert_eq!(row.len(), fields.encoded_len());
            prop_assert_eq!(KeyValue::decode(&row), Some(fields));
            let message = proto::mvccpb::KeyValue {
                key: key.clone().into(), create_revision, mod_revision, version, value: value.clone().into(), lease,
            };
            prop_assert_eq!(&row, &message.encode_to_vec());
            prop_assert_eq!(framed_len(row.len() as u32), prost::encoding::message::encoded_len(2, &message) as u64);
        }

        #[test]
        fn damage_never_panics(row in proptest::collection::vec(any::<u8>(), 0..64)) {
            let ours = KeyValue::decode(&row).is_some();
            // The reference decoder must accept everything that this one accepts.
            prop_assert!(!ours || proto::mvccpb::KeyValue::decode(&row[..]).is_ok());
        }
    }

    #[test]
    fn a_stored_row_is_one_buffer() {
        let fields = KeyValue { key: b"k", value: b"vv", ..KeyValue::default() };
        let stored = StoredRow::new(&mut RowBuffer::default(), b"revision", &fields, fields.encoded_len());
        assert_eq!(&stored.storage_key[..], b"revision");
        assert_eq!(&stored.row[..], [0x0a, 1, b'k', 0x2a, 2, b'v', b'v']);
        assert_eq!(key(&stored.row), b"k");
        let base = stored.storage_key.as_ptr() as usize;
        assert_eq!(stored.row.as_ptr() as usize, base + 8);
    }

    #[test]
    fn rows_of_any_size_follow_each_other() {
        let mut buffer = RowBuffer::default();
        let values = [0, 1, SHARED_ROW_MAX, 300, BUFFER_BYTES, 2_000, 2_000, 2_000, 2_000].repeat(3);
        let value = |number: usize, len: usize| vec![number as u8; len];
        let rows: Vec<StoredRow> = (0..)
            .zip(&values)
            .map(|(number, len)| {
                let value = value(number, *len);
                let fields = KeyValue { key: b"k", value: &value, ..KeyValue::default() };
                StoredRow::new(&mut buffer, b"revision", &fields, fields.encoded_len())
            })
            .collect();
        for (number, (row, len)) in rows.iter().zip(values).enumerate() {
            let fields = KeyValue::decode(&row.row).unwrap();
            assert_eq!((&row.storage_key[..], fields.key), (&b"revision"[..], &b"k"[..]));
            assert_eq!(fields.value, value(number, len));
        }
    }
}
