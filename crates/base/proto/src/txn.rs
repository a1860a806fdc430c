//! [`TxnRequest`] is the only message that can contain itself. It is written by hand.
//!
//! `prost` refuses more than 100 levels of nested messages, which means 50 nested transactions. etcd accepts
//! as many as `--max-txn-ops` allows. This implementation resets the recursion count at each transaction, so `prost` no
//! longer limits their depth. [`crate::decode`] enforces the limit instead, and must therefore be used for every
//! message that can contain a transaction; a lint test ensures this. For all other messages, the limit of `prost` still
//! applies.
//!
//! Most transactions only compare, put, delete and read keys, like those of kube-apiserver. They are decoded in less
//! time than `prost` needs.

use bytes::{Buf, BufMut, Bytes};
use prost::{
    DecodeError, Message, Name,
    encoding::{DecodeContext, WireType, message, skip_field},
};

use crate::{
    entry::{Field, Put, usual_put},
    etcdserverpb::{
        Compare, DeleteRangeRequest, PutRequest, RequestOp, compare::TargetUnion, request_op::Request,
    },
    range,
};

const COMPARE: u32 = 1;
const SUCCESS: u32 = 2;
const FAILURE: u32 = 3;

/// Operations that depend on compares.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TxnRequest {
    /// The compares. They succeed if all of them are true, or if there are none.
    pub compare: Vec<Compare>,
    /// The operations to execute if the compares succeed.
    pub success: Vec<RequestOp>,
    /// The operations to execute if they fail.
    pub failure: Vec<RequestOp>,
}

impl Message for TxnRequest {
    fn decode(mut buf: impl Buf) -> Result<TxnRequest, DecodeError> {
        let buffer = buf.copy_to_bytes(buf.remaining());
        if let Some(txn) = usual(&buffer) {
            return Ok(txn);
        }
        let mut txn = TxnRequest::default();
        txn.merge(buffer).map(|()| txn)
    }

    fn encode_raw(&self, buf: &mut impl BufMut) {
        message::encode_repeated(COMPARE, &self.compare, buf);
        message::encode_repeated(SUCCESS, &self.success, buf);
        message::encode_repeated(FAILURE, &self.failure, buf);
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        _counted: DecodeContext,
    ) -> Result<(), DecodeError> {
        let from_here = DecodeContext::default();
        match tag {
            COMPARE => message::merge_repeated(wire_type, &mut self.compare, buf, from_here),
            SUCCESS => message::merge_repeated(wire_type, &mut self.success, buf, from_here),
            FAILURE => message::merge_repeated(wire_type, &mut self.failure, buf, from_here),
            _ => skip_field(wire_type, tag, buf, from_here),
        }
    }

    fn encoded_len(&self) -> usize {
        message::encoded_len_repeated(COMPARE, &self.compare)
            + message::encoded_len_repeated(SUCCESS, &self.success)
            + message::encoded_len_repeated(FAILURE, &self.failure)
    }

    fn clear(&mut self) {
        *self = TxnRequest::default();
    }
}

impl Name for TxnRequest {
    const NAME: &'static str = "TxnRequest";
    const PACKAGE: &'static str = "etcdserverpb";

    fn full_name() -> String {
        "etcdserverpb.TxnRequest".into()
    }
}

/// The transaction in a message; `None` if the message is not valid, or contains anything other than comparisons, puts,
/// deletions and ranges.
fn usual(buffer: &Bytes) -> Option<TxnRequest> {
    let mut txn = TxnRequest::default();
    let mut rest = &buffer[..];
    while !rest.is_empty() {
        match Field::take(&mut rest)? {
            Field::Bytes(COMPARE, compare) => txn.compare.push(usual_compare(buffer, compare)?),
            Field::Bytes(SUCCESS, op) => txn.success.push(usual_op(buffer, op)?),
            Field::Bytes(FAILURE, op) => txn.failure.push(usual_op(buffer, op)?),
            _ => return None,
        }
    }
    Some(txn)
}

fn usual_compare(buffer: &Bytes, mut rest: &[u8]) -> Option<Compare> {
    let mut compare = Compare::default();
    while !rest.is_empty() {
        match Field::take(&mut rest)? {
            Field::Number(1, result) => compare.result = result as i32,
            Field::Number(2, target) => compare.target = target as i32,
            Field::Bytes(3, key) => compare.key = buffer.slice_ref(key),
            Field::Number(4, version) => compare.target_union = Some(TargetUnion::Version(version as i64)),
            Field::Number(5, revision) => {
                compare.target_union = Some(TargetUnion::CreateRevision(revision as i64));
            }
            Field::Number(6, revision) => {
                compare.target_union = Some(TargetUnion::ModRevision(revision as i64));
            }
            _ => return None,
        }
    }
    Some(compare)
}

fn usual_op(buffer: &Bytes, mut op: &[u8]) -> Option<RequestOp> {
    let request = match Field::take(&mut op)? {
        Field::Bytes(1, range) => Request::RequestRange(range::usual(buffer, range)?),
        Field::Bytes(2, put) => {
            let Put { key, value, lease, prev_kv, ignore_value, ignore_lease } = usual_put(put)?;
            let key = buffer.slice_ref(key);
            let value = buffer.slice_ref(value);
            Request::RequestPut(PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease })
        }
        Field::Bytes(3, deletion) => Request::RequestDeleteRange(usual_deletion(buffer, deletion)?),
        _ => return None,
    };
    // An operation with more than one field is left to `prost`, which merges the fields.
    op.is_empty().then_some(RequestOp { request: Some(request) })
}

fn usual_deletion(buffer: &Bytes, mut rest: &[u8]) -> Option<DeleteRangeRequest> {
    let mut deletion = DeleteRangeRequest::default();
    while !rest.is_empty() {
        match Field::take(&mut rest)? {
            Field::Bytes(1, key) => deletion.key = buffer.slice_ref(key),
            Field::Bytes(2, range_end) => deletion.range_end = buffer.slice_ref(range_end),
            Field::Number(3, prev_kv) => deletion.prev_kv = prev_kv != 0,
            _ => return None,
        }
    }
    Some(deletion)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Fields as clients may write them: usual and unusual comparisons and operations, and an unknown one.
    const PARTS: [&[u8]; 16] = [
        b"\x0a\x07\x10\x02\x1a\x01k\x30\x07",
        b"\x0a\x07\x08\x03\x1a\x01k\x28\x00",
        b"\x0a\x04\x20\x01\x30\x02",
        b"\x0a\x04\x20\x01\x40\x02",
        b"\x0a\x07\x3a\x01v\x82\x04\x01z",
        b"\x0a\x00",
        b"\x12\x08\x12\x06\x0a\x01k\x12\x01v",
        b"\x12\x0a\x12\x03\x0a\x01k\x12\x03\x12\x01v",
        b"\x12\x05\x1a\x03\x0a\x01k",
        b"\x12\x0a\x1a\x08\x0a\x01k\x12\x01l\x18\x01",
        b"\x12\x02\x12\x00",
        b"\x12\x02\x22\x00",
        b"\x12\x00",
        b"\x1a\x05\x0a\x03\x0a\x01k",
        b"\x20\x01",
        b"\x1a\x05k",
    ];

    proptest! {
        #[test]
        fn transactions_equal_those_of_prost(parts in prop::collection::vec(0..PARTS.len(), 0..5)) {
            let message = Bytes::from(parts.iter().map(|part| PARTS[*part]).collect::<Vec<_>>().concat());
            let mut merged = TxnRequest::default();
            let merged = merged.merge(message.clone()).map(|()| merged);
            prop_assert_eq!(crate::txn_weight(&message), crate::weight(&TxnRequest::full_name(), &message));
            prop_assert_eq!(TxnRequest::decode(message).ok(), merged.ok());
        }
    }

    #[test]
    fn updates_of_kubernetes_are_usual() {
        let update = [PARTS[0], PARTS[6], PARTS[13]].concat();
        let deletion = [PARTS[0], PARTS[8], PARTS[13]].concat();
        assert!(usual(&Bytes::from(update)).is_some() && usual(&Bytes::from(deletion)).is_some());
    }
}
