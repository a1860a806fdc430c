//! Writes: the calls that become entries of the log. The network thread encodes the entry, so that the core
//! only decides whether it is proposed.

use bytes::{Bytes, BytesMut};
use proto::{
    EncodedPut, Operation,
    etcdserverpb::{self as pb, RequestOp, TxnRequest, request_op::Request as Op},
};
use state::{Subject, is_read_only};
use types::KeyRange;

use super::{
    Answered, Caller, Error, Port, StreamedReply,
    call::{Reply, Request},
    port::Call,
};
use crate::api::input::Input;

/// Overhead of a key-value pair, and size of a lease (contract/semantics.md 9.1).
const PAIR_COST: usize = 256;
const LEASE_COST: usize = 64;
/// Room for a header without a user: its tag, its length and an id.
const HEADER_BYTES: usize = 14;
/// Entries up to this length share buffers.
const SHARED_MAX: usize = 2 << 10;
/// Size of a buffer that entries share.
const BUFFER_BYTES: usize = 16 << 10;
/// Further room for the name and the auth revision of a user. With a longer name, the core copies the entry.
const USER_BYTES: usize = 50;

/// An encoded entry without its header, with the metadata that the core needs.
#[derive(Debug)]
pub(crate) struct Draft {
    entry: BytesMut,
    /// Estimated number of bytes that it adds to the database; 0 for operations that are allowed on a full
    /// disk.
    pub(crate) cost: u64,
    /// Whether it is a compaction, which frees space, or an alarm, which may report the lack of space.
    pub(crate) helps: bool,
    /// `None` for most writes.
    pub(crate) risks: Option<Box<Risks>>,
}

/// The operations of a write, in any branch, that may need far more memory than their request has.
#[derive(Debug, Default)]
pub(crate) struct Risks {
    /// The keys whose values a transaction keeps with `ignore_value`.
    pub(crate) kept_keys: Vec<Bytes>,
    /// The deleted ranges, without single keys.
    pub(crate) deleted: Vec<KeyRange>,
    /// The puts with a lease: its id, and the key.
    pub(crate) leased: Vec<(i64, Bytes)>,
}

fn note_lease(lease: i64, key: &[u8], risks: &mut Option<Box<Risks>>) {
    if lease != 0 {
        risks.get_or_insert_default().leased.push((lease, Bytes::copy_from_slice(key)));
    }
}

fn note_deletion(delete: &pb::DeleteRangeRequest, risks: &mut Option<Box<Risks>>) {
    if !delete.range_end.is_empty() {
        risks
            .get_or_insert_default()
            .deleted
            .push(KeyRange::new(delete.key.clone(), delete.range_end.clone()));
    }
}

impl Draft {
    pub(crate) fn new(operation: impl Into<Operation>) -> Draft {
        let operation = operation.into();
        let len = operation.encoded_len();
        let entry = write_alone(len, HEADER_BYTES, |entry| encode(&operation, len, entry));
        Draft::of(&operation, entry)
    }

    fn of(operation: &Operation, entry: BytesMut) -> Draft {
        let helps = matches!(operation, Operation::Compaction(_) | Operation::Alarm(_));
        let mut risks = None;
        let cost = cost(operation, &mut risks);
        Draft { entry, cost: cost as u64, helps, risks }
    }

    /// The entry without its header.
    pub(crate) fn entry(&self) -> &[u8] {
        &self.entry
    }

    /// Completes the entry with the id of its proposal and its user.
    pub(crate) fn sign(mut self, id: u64, subject: &Subject) -> Bytes {
        proto::push_header(&mut self.entry, id, &subject.user, subject.revision);
        self.entry.freeze()
    }
}

/// Buffers for entries. The client's data is copied into them once, and all later steps share them.
///
/// Short entries created around the same time share a buffer, and the core releases them at about the same time.
/// Allocating each entry here and freeing it on the core thread would take longer than encoding it.
#[derive(Debug, Default)]
pub(super) struct Buffers {
    common: BytesMut,
}

impl Buffers {
    /// Writes an entry of `len` bytes, followed by `room` spare bytes.
    fn write(&mut self, len: usize, room: usize, encode: impl FnOnce(&mut BytesMut)) -> BytesMut {
        if len + room > SHARED_MAX {
            return write_alone(len, room, encode);
        }
        if self.common.capacity() < len + room {
            self.common = BytesMut::with_capacity(BUFFER_BYTES);
        }
        encode(&mut self.common);
        let rest = self.common.split_off(len + room);
        std::mem::replace(&mut self.common, rest)
    }
}

/// Writes an entry of `len` bytes into its own buffer, followed by `room` spare bytes.
fn write_alone(len: usize, room: usize, encode: impl FnOnce(&mut BytesMut)) -> BytesMut {
    let mut entry = BytesMut::with_capacity(len + room);
    encode(&mut entry);
    // Splitting the buffer creates its reference count, which the core would otherwise allocate.
    drop(entry.split_off(entry.capacity()));
    entry
}

/// Appends an operation of `len` bytes.
fn encode(operation: &Operation, len: usize, entry: &mut BytesMut) {
    // Encode into a slice: prost then writes each byte of a varint with a plain store. With a `BytesMut`, each byte
    // would cost a function call.
    let begin = entry.len();
    entry.resize(begin + len, 0);
    operation.encode(&mut &mut entry[begin..]);
}

/// Estimates how many bytes an operation adds to the file. Also collects its risks.
fn cost(operation: &Operation, risks: &mut Option<Box<Risks>>) -> usize {
    match operation {
        Operation::Put(put) => PAIR_COST + put.key.len() + put.value.len(),
        Operation::Txn(txn) => txn_cost(txn, risks),
        Operation::LeaseGrant(_) => LEASE_COST,
        Operation::DeleteRange(delete) => {
            note_deletion(delete, risks);
            0
        }
        _ => 0,
    }
}

/// The cost of the more expensive branch, including nested transactions.
fn txn_cost(txn: &TxnRequest, risks: &mut Option<Box<Risks>>) -> usize {
    let mut branch = |ops: &[RequestOp]| -> usize {
        ops.iter()
            .map(|op| match &op.request {
                Some(Op::RequestPut(put)) => {
                    if put.ignore_value {
                        risks.get_or_insert_default().kept_keys.push(put.key.clone());
                    }
                    note_lease(put.lease, &put.key, risks);
                    PAIR_COST + put.key.len() + put.value.len()
                }
                Some(Op::RequestDeleteRange(delete)) => {
                    note_deletion(delete, risks);
                    0
                }
                Some(Op::RequestTxn(inner)) => txn_cost(inner, risks),
                _ => 0,
            })
            .sum()
    };
    branch(&txn.success).max(branch(&txn.failure))
}

impl Port {
    /// Writes one pair.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn put(
        &self,
        caller: Caller,
        put: impl Into<EncodedPut>,
    ) -> impl Future<Output = Result<pb::PutResponse, Error>> {
        self.put_encoded(caller, &put.into())
    }

    /// Like [`Port::put`]. The returned future does not borrow the request.
    pub fn put_encoded(
        &self,
        caller: Caller,
        put: &EncodedPut,
    ) -> impl Future<Output = Result<pb::PutResponse, Error>> + use<> {
        let call = self.write_put(caller, put);
        call.map(|reply| match reply {
            Reply::Put(reply) => reply,
            other => unreachable!("the core answered a put with {other:?}"),
        })
    }

    /// Deletes a range. The whole reply is in memory.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn delete_range(
        &self,
        caller: Caller,
        request: pb::DeleteRangeRequest,
    ) -> impl Future<Output = Result<pb::DeleteRangeResponse, Error>> {
        let answer = self.delete_range_streamed(caller, request);
        async move { answer.await?.collect().await }
    }

    /// Like [`Port::delete_range`], but a large reply is read while it is sent.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn delete_range_streamed(
        &self,
        caller: Caller,
        request: pb::DeleteRangeRequest,
    ) -> impl Future<Output = Result<Answered<pb::DeleteRangeResponse>, Error>> {
        self.write(caller, request).map(|reply| match reply {
            Reply::DeleteRange(reply) => Answered::Whole(reply),
            Reply::Outline(outline) => Answered::Streamed(StreamedReply::new(self, *outline)),
            other => unreachable!("the core answered a deletion with {other:?}"),
        })
    }

    /// Runs a transaction. The whole reply is in memory.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn txn(
        &self,
        caller: Caller,
        request: TxnRequest,
    ) -> impl Future<Output = Result<pb::TxnResponse, Error>> {
        let answer = self.txn_streamed(caller, request);
        async move { answer.await?.collect().await }
    }

    /// Like [`Port::txn`], but a large reply is read while it is sent.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn txn_streamed(
        &self,
        caller: Caller,
        request: TxnRequest,
    ) -> impl Future<Output = Result<Answered<pb::TxnResponse>, Error>> {
        let call = if is_read_only(&request) {
            self.call(caller, Request::ReadOnlyTxn(request))
        } else {
            self.write(caller, request)
        };
        call.map(|reply| match reply {
            Reply::Txn(reply) => Answered::Whole(reply),
            Reply::Outline(outline) => Answered::Streamed(StreamedReply::new(self, *outline)),
            other => unreachable!("the core answered a transaction with {other:?}"),
        })
    }

    fn write_put(&self, caller: Caller, put: &EncodedPut) -> Call {
        let cost = (PAIR_COST + put.key().len() + put.value().len()) as u64;
        let mut risks = None;
        note_lease(put.lease(), put.key(), &mut risks);
        let draft = |entry| Draft { entry, cost, helps: false, risks };
        self.propose(caller, put.entry_len(), |entry| put.write_entry(entry), draft)
    }

    fn write(&self, caller: Caller, operation: impl Into<Operation>) -> Call {
        let operation = operation.into();
        let len = operation.encoded_len();
        let draft = |entry| Draft::of(&operation, entry);
        self.propose(caller, len, |entry| encode(&operation, len, entry), draft)
    }

    /// Sends an entry of `len` bytes to the core.
    fn propose(
        &self,
        caller: Caller,
        len: usize,
        encode: impl FnOnce(&mut BytesMut),
        draft: impl FnOnce(BytesMut) -> Draft,
    ) -> Call {
        let caller = caller.pack();
        let room = if caller.is_some() { HEADER_BYTES + USER_BYTES } else { HEADER_BYTES };
        let draft = draft(self.shared.buffers.borrow_mut().write(len, room, encode));
        self.ask(|reply_to| Input::Write { reply_to, caller, draft })
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto::etcdserverpb::{InternalRaftRequest, RequestHeader};

    use super::*;

    #[test]
    fn a_signed_draft_is_the_entry_that_etcd_writes() {
        let put = pb::PutRequest { key: "k".into(), value: "value".into(), ..pb::PutRequest::default() };
        for (id, user) in [(1, ""), (u64::MAX, ""), (u64::MAX, &*"u".repeat(300))] {
            let subject = Subject { user: user.into(), revision: user.len() as u64 };
            let header = RequestHeader { id, username: user.into(), auth_revision: subject.revision };
            let whole = InternalRaftRequest {
                header: Some(header),
                put: Some(put.clone()),
                ..InternalRaftRequest::default()
            };
            assert_eq!(Draft::new(put.clone()).sign(id, &subject), whole.encode_to_vec());
        }
    }

    #[test]
    fn entries_share_buffers() {
        let mut buffers = Buffers::default();
        for len in [1, 300, SHARED_MAX, 5, 2 * BUFFER_BYTES, BUFFER_BYTES / 9].repeat(20) {
            let put =
                EncodedPut::from(pb::PutRequest { value: vec![7; len].into(), ..pb::PutRequest::default() });
            let entry = buffers.write(put.entry_len(), HEADER_BYTES, |entry| put.write_entry(entry));
            assert!(entry.capacity() >= entry.len() + HEADER_BYTES, "no room for a header");
            let before = entry.as_ptr();
            let draft = Draft { entry, cost: 0, helps: false, risks: None };
            let signed = draft.sign(u64::MAX, &Subject { user: String::new(), revision: 0 });
            assert_eq!(signed.as_ptr(), before, "the header is added without a copy");
            let content = proto::EntryContent::decode(&signed).unwrap();
            let whole = proto::decode::<pb::PutRequest>(put.clone().into_message()).unwrap();
            assert_eq!(content.operation, Some(proto::EntryOperation::Put((&whole).into())));
        }
    }

    #[test]
    fn the_more_expensive_branch_counts() {
        let put = |value: &'static str| {
            let put = pb::PutRequest { key: "k".into(), value: value.into(), ..pb::PutRequest::default() };
            RequestOp { request: Some(Op::RequestPut(put)) }
        };
        let txn =
            TxnRequest { success: vec![put("")], failure: vec![put("v"), put("")], ..TxnRequest::default() };
        assert_eq!(Draft::new(txn).cost, 2 * PAIR_COST as u64 + 3);
        assert_eq!(Draft::new(pb::DeleteRangeRequest::default()).cost, 0);
        assert!(Draft::new(pb::CompactionRequest::default()).helps);
    }
}
