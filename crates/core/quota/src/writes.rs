//! Reads the keys that an encoded entry writes, without copying it. Decoding the entry would cost ten times as much.
//!
//! The entry was encoded by this member, so each field occurs once and in order, and a put has a key.

use prost::encoding::decode_varint;

/// Field numbers of `InternalRaftRequest`.
const ENTRY_PUT: u64 = 4;
const ENTRY_DELETE: u64 = 5;
const ENTRY_TXN: u64 = 6;
const ENTRY_LEASE_GRANT: u64 = 8;
/// Field numbers of `TxnRequest`.
const SUCCESS: u64 = 2;
const FAILURE: u64 = 3;
/// Field numbers of `RequestOp`.
const OP_PUT: u64 = 2;
const OP_DELETE: u64 = 3;
const OP_TXN: u64 = 4;
/// Field numbers of `PutRequest` and `DeleteRangeRequest`.
const KEY: u64 = 1;
const RANGE_END: u64 = 2;
const IGNORE_VALUE: u64 = 5;
/// The wire type of strings and messages. All other fields of these messages are varints.
const DELIMITED: u64 = 2;
/// The first byte of `PutRequest.value`, which is field 2.
const VALUE_TAG: u8 = 2 << 3 | DELIMITED as u8;

/// An operation, as far as limits are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Write<'a> {
    Put(Put<'a>),
    Delete { key: &'a [u8], end: &'a [u8] },
    Txn(Txn<'a>),
    LeaseGrant,
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Put<'a> {
    pub(crate) key: &'a [u8],
    /// At least the length of its value.
    pub(crate) value_len: usize,
    /// Whether it writes the key's present value again.
    pub(crate) keeps_value: bool,
}

/// An encoded transaction. `proto::decode` has limited its depth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Txn<'a>(&'a [u8]);

impl<'a> Write<'a> {
    /// The operation of an entry that has no header yet.
    #[inline]
    pub(crate) fn of_entry(entry: &'a [u8]) -> Write<'a> {
        match Fields(entry).next() {
            Some((ENTRY_PUT, put)) => Write::put(put),
            Some((ENTRY_DELETE, delete)) => Write::delete(delete),
            Some((ENTRY_TXN, txn)) => Write::Txn(Txn(txn)),
            Some((ENTRY_LEASE_GRANT, _)) => Write::LeaseGrant,
            _ => Write::Other,
        }
    }

    fn of_op(op: &'a [u8]) -> Write<'a> {
        match Fields(op).next() {
            Some((OP_PUT, put)) => Write::put(put),
            Some((OP_DELETE, delete)) => Write::delete(delete),
            Some((OP_TXN, txn)) => Write::Txn(Txn(txn)),
            _ => Write::Other,
        }
    }

    #[inline]
    fn put(message: &'a [u8]) -> Write<'a> {
        let mut fields = Fields(message);
        let Some((KEY, key)) = fields.next() else { return Write::Other };
        // A put with a value cannot keep the old one, so the fields after the key need not be read.
        let has_value = fields.0.first() == Some(&VALUE_TAG);
        let value_len = fields.0.len();
        let keeps_value = !has_value && fields.any(|(number, _)| number == IGNORE_VALUE);
        Write::Put(Put { key, value_len, keeps_value })
    }

    fn delete(message: &'a [u8]) -> Write<'a> {
        let field = |wanted| Fields(message).find(|(number, _)| *number == wanted).unwrap_or_default().1;
        Write::Delete { key: field(KEY), end: field(RANGE_END) }
    }
}

impl<'a> Txn<'a> {
    /// The operations of its two branches.
    pub(crate) fn branches(self) -> [impl Iterator<Item = Write<'a>>; 2] {
        [SUCCESS, FAILURE].map(move |branch| {
            Fields(self.0).filter(move |(number, _)| *number == branch).map(|(_, op)| Write::of_op(op))
        })
    }

    /// Calls `each` for the operations of all branches at every depth, except the transactions themselves.
    pub(crate) fn visit(self, each: &mut impl FnMut(Write<'a>)) {
        for (_, op) in Fields(self.0).filter(|(number, _)| matches!(*number, SUCCESS | FAILURE)) {
            match Write::of_op(op) {
                Write::Txn(inner) => inner.visit(each),
                write => each(write),
            }
        }
    }
}

/// The numbers of a message's fields, with the content of those that are delimited.
struct Fields<'a>(&'a [u8]);

impl Fields<'_> {
    #[inline]
    fn varint(&mut self) -> Option<u64> {
        match *self.0 {
            [] => None,
            [low @ ..0x80, ..] => {
                self.0 = &self.0[1..];
                Some(low.into())
            }
            [low, high @ ..0x80, ..] => {
                self.0 = &self.0[2..];
                Some(u64::from(low & 0x7f) | u64::from(high) << 7)
            }
            _ => decode_varint(&mut self.0).ok(),
        }
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = (u64, &'a [u8]);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let tag = self.varint()?;
        let number_or_len = self.varint()?;
        let len = if tag & 7 == DELIMITED { usize::try_from(number_or_len).ok()? } else { 0 };
        let (content, rest) = self.0.split_at_checked(len)?;
        self.0 = rest;
        Some((tag >> 3, content))
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto::etcdserverpb::{self as pb, InternalRaftRequest as Entry, request_op::Request as Op};

    use super::*;

    #[test]
    fn the_field_numbers_are_those_of_the_messages() {
        for value_len in [0, 100, 200, 20_000] {
            let key = "k".into();
            let value = vec![0; value_len].into();
            let put =
                pb::PutRequest { key, value, lease: -1, ignore_value: value_len == 0, ..Default::default() };
            let delete = pb::DeleteRangeRequest { key: "a".into(), range_end: "b".into(), prev_kv: true };
            let read_put =
                Write::Put(Put { key: b"k", value_len: put.encoded_len() - 3, keeps_value: value_len == 0 });
            let read_delete = Write::Delete { key: b"a", end: b"b" };
            for (entry, expected) in [
                (Entry { put: Some(put.clone()), ..Entry::default() }, read_put),
                (Entry { delete_range: Some(delete.clone()), ..Entry::default() }, read_delete),
                (Entry { lease_grant: Some(Default::default()), ..Entry::default() }, Write::LeaseGrant),
                (Entry { lease_revoke: Some(Default::default()), ..Entry::default() }, Write::Other),
            ] {
                assert_eq!(Write::of_entry(&entry.encode_to_vec()), expected);
            }

            let ops = |request| vec![pb::RequestOp { request: Some(request) }];
            let inner = pb::TxnRequest { failure: ops(Op::RequestPut(put)), ..Default::default() };
            let txn = pb::TxnRequest {
                compare: vec![pb::Compare { key: "c".into(), ..Default::default() }],
                success: ops(Op::RequestDeleteRange(delete)),
                failure: ops(Op::RequestTxn(inner)),
            };
            let entry = Entry { txn: Some(txn), ..Entry::default() }.encode_to_vec();
            let Write::Txn(txn) = Write::of_entry(&entry) else { panic!("not a transaction") };
            let mut all = Vec::new();
            txn.visit(&mut |write| all.push(write));
            assert_eq!(all, [read_delete, read_put]);
            let [success, _] = txn.branches();
            assert_eq!(success.collect::<Vec<_>>(), [read_delete]);
        }
    }
}
