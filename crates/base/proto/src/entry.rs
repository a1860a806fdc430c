//! Reads entries of the raft log, and writes their headers.
//!
//! Nearly all entries consist of one operation and a header. For such entries, only these two fields are decoded.
//! Creating and searching the thirty fields of an `InternalRaftRequest` takes longer than decoding a put.

use std::borrow::Cow;

use bytes::{Bytes, BytesMut};

use crate::{
    Malformed, Operation, ShortBytes,
    decode::{DEPTH_MAX, decode, may_exceed},
    etcdserverpb::{InternalRaftRequest, PutRequest},
    schema::{DELIMITED, VARINT},
};

/// Field numbers of `InternalRaftRequest`.
const ID: u32 = 1;
pub(crate) const PUT: u32 = 4;
const DELETE_RANGE: u32 = 5;
const TXN: u32 = 6;
const HEADER: u32 = 100;

/// The content of an entry.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct EntryContent<'a> {
    /// Identifies the proposal. Old versions store it outside of the header.
    pub request_id: u64,
    /// The user in whose name it was proposed; empty without credentials.
    pub user: Cow<'a, str>,
    /// The auth revision at which the user's credentials were checked.
    pub auth_revision: u64,
    /// `None` if etcd 3.7 does not know the operation.
    pub operation: Option<EntryOperation<'a>>,
}

/// The operation of an entry.
#[derive(Clone, Debug, PartialEq)]
pub enum EntryOperation<'a> {
    /// A put. Most entries are puts, and borrowing avoids updating reference counts.
    Put(Put<'a>),
    /// Another operation, or a put in an unusual encoding. Boxed to keep the enum small: a put is copied
    /// several times, and would otherwise take as much space as the largest operation.
    Other(Box<Operation>),
}

impl EntryOperation<'_> {
    /// As [`Operation::name`].
    pub fn name(&self) -> &'static str {
        match self {
            EntryOperation::Put(_) => "Put",
            EntryOperation::Other(operation) => operation.name(),
        }
    }
}

#[cfg(test)]
impl From<EntryOperation<'_>> for Operation {
    fn from(operation: EntryOperation<'_>) -> Operation {
        match operation {
            EntryOperation::Put(Put { key, value, lease, prev_kv, ignore_value, ignore_lease }) => {
                let key = Bytes::copy_from_slice(key);
                let value = Bytes::copy_from_slice(value);
                PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease }.into()
            }
            EntryOperation::Other(operation) => *operation,
        }
    }
}

/// A `PutRequest` whose key and value are borrowed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are those of `PutRequest`")]
pub struct Put<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
    pub lease: i64,
    pub prev_kv: bool,
    pub ignore_value: bool,
    pub ignore_lease: bool,
}

impl<'a> From<&'a PutRequest> for Put<'a> {
    fn from(put: &'a PutRequest) -> Put<'a> {
        let PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease } = put;
        Put {
            key,
            value,
            lease: *lease,
            prev_kv: *prev_kv,
            ignore_value: *ignore_value,
            ignore_lease: *ignore_lease,
        }
    }
}

impl<'a> EntryContent<'a> {
    /// Decodes an entry like [`decode`](crate::decode()). Its `bytes` fields share the memory of `entry`.
    ///
    /// # Errors
    /// Fails if `entry` is not a valid `InternalRaftRequest`.
    pub fn decode(entry: &'a Bytes) -> Result<EntryContent<'a>, Malformed> {
        if let Some(content) = usual(entry) {
            return Ok(content);
        }
        let mut entry: InternalRaftRequest = decode(entry.clone())?;
        let header = entry.header.take().unwrap_or_default();
        Ok(EntryContent {
            request_id: if header.id == 0 { entry.id } else { header.id },
            user: header.username.into(),
            auth_revision: header.auth_revision,
            operation: Operation::of(entry).map(|operation| EntryOperation::Other(Box::new(operation))),
        })
    }
}

/// A key that an entry is likely to change, found without decoding the whole entry: the key of a put or a
/// deletion, or the first key that a transaction compares.
pub fn likely_key(entry: &[u8]) -> Option<&[u8]> {
    // The header has the highest number, and comes last.
    match Field::take(&mut { entry })? {
        Field::Bytes(PUT | DELETE_RANGE, request) => bytes_field(request, 1),
        Field::Bytes(TXN, txn) => bytes_field(bytes_field(txn, 1)?, 3),
        _ => None,
    }
}

/// The first field of a message with this number.
fn bytes_field(mut message: &[u8], number: u32) -> Option<&[u8]> {
    loop {
        match Field::take(&mut message)? {
            Field::Bytes(found, bytes) if found == number => return Some(bytes),
            _ => {}
        }
    }
}

/// Decodes an entry whose fields are all known, valid and not repeated. Returns `None` for any other entry, and for a
/// transaction that is long enough to be nested too deeply.
fn usual(entry: &Bytes) -> Option<EntryContent<'_>> {
    let mut content = EntryContent::default();
    let mut old_id = 0;
    let mut has_header = false;
    let mut rest = &entry[..];
    while !rest.is_empty() {
        match Field::take(&mut rest)? {
            Field::Number(ID, id) if old_id == 0 => old_id = id,
            Field::Bytes(HEADER, header) if !has_header => {
                content.take_header(header)?;
                has_header = true;
            }
            Field::Bytes(_, _) if content.operation.is_some() => return None,
            Field::Bytes(PUT, put) => content.operation = Some(EntryOperation::Put(usual_put(put)?)),
            Field::Bytes(TXN, _) if may_exceed(entry, DEPTH_MAX) => return None,
            Field::Bytes(number, value) => {
                let operation = Operation::decode_field(number, entry.slice_ref(value))?;
                content.operation = Some(EntryOperation::Other(Box::new(operation)));
            }
            Field::Number(..) => return None,
        }
    }
    if content.request_id == 0 {
        content.request_id = old_id;
    }
    Some(content)
}

impl<'a> EntryContent<'a> {
    /// Reads the fields of a header in the usual encoding. Returns `None` for any other encoding.
    fn take_header(&mut self, mut rest: &'a [u8]) -> Option<()> {
        while !rest.is_empty() {
            match Field::take(&mut rest)? {
                Field::Number(1, id) => self.request_id = id,
                Field::Bytes(2, name) => self.user = std::str::from_utf8(name).ok()?.into(),
                Field::Number(3, revision) => self.auth_revision = revision,
                _ => return None,
            }
        }
        Some(())
    }
}

/// The put in a message; `None` if the message is not valid or has unknown fields.
pub(crate) fn usual_put(mut rest: &[u8]) -> Option<Put<'_>> {
    let mut put = Put::default();
    while !rest.is_empty() {
        match Field::take(&mut rest)? {
            Field::Bytes(1, key) => put.key = key,
            Field::Bytes(2, value) => put.value = value,
            Field::Number(3, lease) => put.lease = lease as i64,
            Field::Number(4, prev_kv) => put.prev_kv = prev_kv != 0,
            Field::Number(5, ignore_value) => put.ignore_value = ignore_value != 0,
            Field::Number(6, ignore_lease) => put.ignore_lease = ignore_lease != 0,
            _ => return None,
        }
    }
    Some(put)
}

/// A field with its number. Any other wire type counts as unusual.
pub(crate) enum Field<'a> {
    Number(u32, u64),
    Bytes(u32, &'a [u8]),
}

impl<'a> Field<'a> {
    /// Removes the next field from `rest`; `None` if it is not valid or not usual.
    #[inline]
    pub(crate) fn take(rest: &mut &'a [u8]) -> Option<Field<'a>> {
        let key = take_varint(rest)?;
        let number = u32::try_from(key >> 3).ok()?;
        let wire = (key & 7) as u8;
        let value = take_varint(rest)?;
        match wire {
            VARINT => Some(Field::Number(number, value)),
            DELIMITED => {
                let (bytes, after) = rest.split_at_checked(usize::try_from(value).ok()?)?;
                *rest = after;
                Some(Field::Bytes(number, bytes))
            }
            _ => None,
        }
    }
}

/// Removes a varint from `rest`; `None` if it is truncated or does not fit into 64 bits.
#[inline]
fn take_varint(rest: &mut &[u8]) -> Option<u64> {
    match *rest {
        // The common case: nearly all numbers except ids.
        [byte, after @ ..] if *byte < 0x80 => {
            *rest = after;
            Some(u64::from(*byte))
        }
        [low, high, after @ ..] if *high < 0x80 => {
            *rest = after;
            Some(u64::from(low & 0x7f) | u64::from(*high) << 7)
        }
        _ => take_long_varint(rest),
    }
}

fn take_long_varint(rest: &mut &[u8]) -> Option<u64> {
    if let Some((first, after)) = rest.split_first_chunk()
        && u64::from_le_bytes(*first) & CONTINUED == CONTINUED
    {
        // A fast path for nine or ten bytes: every entry has a proposal id, which is usually that long.
        let (last, after) = match after {
            [ninth, after @ ..] if *ninth < 0x80 => (u64::from(*ninth), after),
            // The tenth byte has room for a single bit.
            [ninth, tenth, after @ ..] if *tenth <= 1 => {
                (u64::from(ninth & 0x7f) | u64::from(*tenth) << 7, after)
            }
            _ => return None,
        };
        *rest = after;
        return Some(join_sevens(*first) | last << 56);
    }
    let mut value = 0;
    let mut shift = 0;
    for (index, &byte) in rest.iter().enumerate() {
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            *rest = &rest[index + 1..];
            return Some(value);
        }
        shift += 7;
    }
    None
}

/// The continuation bit of each of eight varint bytes.
const CONTINUED: u64 = 0x8080_8080_8080_8080;

/// Packs the low seven bits of eight bytes into a 56-bit number, by merging neighbouring groups three times.
fn join_sevens(bytes: [u8; 8]) -> u64 {
    let by_7 = u64::from_le_bytes(bytes) & !CONTINUED;
    let by_14 = by_7 & 0x007f_007f_007f_007f | (by_7 & 0x7f00_7f00_7f00_7f00) >> 1;
    let by_28 = by_14 & 0x0000_3fff_0000_3fff | (by_14 & 0x3fff_0000_3fff_0000) >> 2;
    by_28 & 0x0fff_ffff | (by_28 & 0x0fff_ffff_0000_0000) >> 4
}

/// Appends the header to an entry that has none yet.
pub fn push_header(entry: &mut BytesMut, id: u64, user: &str, auth_revision: u64) {
    let mut numbers = ShortBytes::new([]);
    if user.is_empty() {
        // The common case. The length of a header with only two numbers fits in one byte.
        numbers.push_varint(u64::from(HEADER) << 3 | u64::from(DELIMITED));
        let index = numbers.len();
        numbers.push(0);
        numbers.push_field(1, id);
        numbers.push_field(3, auth_revision);
        let len = numbers.len() - index - 1;
        numbers[index] = len as u8;
        return append(entry, &[&numbers]);
    }
    numbers.push_field(1, id);
    numbers.push_varint(2 << 3 | u64::from(DELIMITED));
    numbers.push_varint(user.len() as u64);
    let mut last = ShortBytes::new([]);
    last.push_field(3, auth_revision);
    let mut start = ShortBytes::new([]);
    start.push_varint(u64::from(HEADER) << 3 | u64::from(DELIMITED));
    start.push_varint((numbers.len() + user.len() + last.len()) as u64);
    append(entry, &[&start, &numbers, user.as_bytes(), &last]);
}

fn append(entry: &mut BytesMut, parts: &[&[u8]]) {
    let len: usize = parts.iter().map(|part| part.len()).sum();
    if entry.capacity() - entry.len() < len {
        // Automatic growth would double the buffer's size, and entries are kept for a long time.
        let mut larger = BytesMut::with_capacity(entry.len() + len);
        larger.extend_from_slice(entry);
        *entry = larger;
    }
    parts.iter().for_each(|part| entry.extend_from_slice(part));
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message;

    use super::*;
    use crate::etcdserverpb::{self as pb, RequestHeader};

    fn put(key: &'static str) -> pb::PutRequest {
        pb::PutRequest { key: key.into(), value: "v".into(), lease: 7, ..pb::PutRequest::default() }
    }

    fn encoded(entry: &InternalRaftRequest) -> Bytes {
        entry.encode_to_vec().into()
    }

    /// The decoded content of an entry: the id of its proposal, its user with the revision, and its operation.
    type Meaning = (u64, String, u64, Option<Operation>);

    fn meaning(content: EntryContent<'_>) -> Meaning {
        let EntryContent { request_id, user, auth_revision, operation } = content;
        (request_id, user.into_owned(), auth_revision, operation.map(Operation::from))
    }

    /// The result of decoding the whole message.
    fn expected(entry: Bytes) -> Result<Meaning, Malformed> {
        let mut entry: InternalRaftRequest = decode(entry)?;
        let RequestHeader { id, username, auth_revision } = entry.header.take().unwrap_or_default();
        let request_id = if id == 0 { entry.id } else { id };
        Ok((request_id, username, auth_revision, Operation::of(entry)))
    }

    #[test]
    fn usual_entries_need_no_whole_message() {
        let header = RequestHeader { id: 1 << 63, username: "u".into(), auth_revision: 3 };
        let entry = InternalRaftRequest {
            header: Some(header),
            put: Some(put("k")),
            ..InternalRaftRequest::default()
        };
        let entry = encoded(&entry);
        let content = usual(&entry).unwrap();
        assert_eq!(content.operation, Some(EntryOperation::Put((&put("k")).into())));
        assert_eq!(Ok(meaning(content)), expected(entry.clone()));
        let old = InternalRaftRequest { id: 5, put: Some(put("k")), ..InternalRaftRequest::default() };
        assert_eq!(usual(&encoded(&old)).map(|content| content.request_id), Some(5));
    }

    #[test]
    fn unusual_entries_are_decoded_as_a_whole() {
        let mut twice = BytesMut::new();
        Operation::from(put("a")).encode(&mut twice);
        Operation::from(pb::PutRequest { lease: 9, ..pb::PutRequest::default() }).encode(&mut twice);
        let both = InternalRaftRequest {
            put: Some(put("k")),
            range: Some(pb::RangeRequest::default()),
            ..InternalRaftRequest::default()
        };
        // An unknown field, a field with the wrong type, a text that is not valid UTF-8, and a truncated
        // value.
        let odd: [&[u8]; 4] = [b"\x12\x01x", b"\x20\x05", b"\xa2\x06\x03\x12\x01\xff", b"\x22\x7f\x0a"];
        let odd = odd.map(Bytes::copy_from_slice);
        for entry in [twice.freeze(), encoded(&both)].into_iter().chain(odd) {
            assert_eq!(usual(&entry), None, "{entry:?}");
            assert_eq!(EntryContent::decode(&entry).map(meaning), expected(entry.clone()));
        }
    }

    #[test]
    fn the_likely_key_is_that_of_the_operation() {
        let compare = pb::Compare { key: "compared".into(), target: 2, ..pb::Compare::default() };
        let cases: [(Operation, Option<&[u8]>); 5] = [
            (put("put").into(), Some(b"put")),
            (pb::DeleteRangeRequest { key: "deleted".into(), ..Default::default() }.into(), Some(b"deleted")),
            (pb::TxnRequest { compare: vec![compare], ..Default::default() }.into(), Some(b"compared")),
            (pb::TxnRequest::default().into(), None),
            (pb::LeaseGrantRequest { id: 1, ttl: 1 }.into(), None),
        ];
        for (operation, key) in cases {
            let mut entry = BytesMut::new();
            operation.encode(&mut entry);
            push_header(&mut entry, 7, "user", 1);
            assert_eq!(likely_key(&entry), key, "{operation:?}");
        }
    }

    #[test]
    fn headers_are_those_of_prost() {
        for (id, user, auth_revision) in
            [(0, "", 0), (1, "", 1), (u64::MAX, "root", u64::MAX), (7, &*"u".repeat(200), 0)]
        {
            let header = RequestHeader { id, username: user.into(), auth_revision };
            let mut entry = BytesMut::new();
            push_header(&mut entry, id, user, auth_revision);
            let whole = InternalRaftRequest { header: Some(header), ..InternalRaftRequest::default() };
            assert_eq!(entry, whole.encode_to_vec());
        }
    }

    proptest! {
        #[test]
        fn any_bytes_mean_the_same(
            key in proptest::collection::vec(any::<u8>(), 0..20), lease in any::<i64>(), id in any::<u64>(),
            cut in 0_usize..60, flip in 0_usize..60, bits in any::<u8>(), flags in any::<[bool; 3]>(),
        ) {
            let header = Some(RequestHeader { id, username: "someone".into(), auth_revision: 1 });
            let [prev_kv, ignore_value, ignore_lease] = flags;
            let put =
                pb::PutRequest { key: key.into(), value: "v".into(), lease, prev_kv, ignore_value, ignore_lease };
            let mut entry =
                InternalRaftRequest { header, put: Some(put), ..InternalRaftRequest::default() }.encode_to_vec();
            let index = flip % entry.len();
            entry[index] ^= bits;
            entry.truncate(entry.len().saturating_sub(cut / 4));
            let entry = Bytes::from(entry);
            prop_assert_eq!(EntryContent::decode(&entry).map(meaning), expected(entry.clone()));
        }
    }
}
