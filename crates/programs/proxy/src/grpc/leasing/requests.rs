//! Builds the parts of leasing transactions.

use bytes::Bytes;
use prost::Message;
use proto::{
    etcdserverpb::{
        Compare, RangeRequest, RequestOp, TxnResponse,
        compare::{CompareResult, CompareTarget, TargetUnion},
        request_op::Request,
        response_op::Response,
    },
    mvccpb::KeyValue,
};
use serve::{Code, Status};

/// A key or a range, in the form that requests use.
pub(super) type Range = (Bytes, Bytes);

pub(super) fn op(request: Request) -> RequestOp {
    RequestOp { request: Some(request) }
}

pub(super) fn get(key: Bytes, range_end: Bytes) -> RequestOp {
    op(Request::RequestRange(RangeRequest { key, range_end, ..RangeRequest::default() }))
}

/// A comparison that holds if all keys of a range are attached to `lease`. A missing key has lease 0.
pub(super) fn held_by(key: Bytes, range_end: Bytes, lease: i64) -> Compare {
    Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Lease.into(),
        key,
        range_end,
        target_union: Some(TargetUnion::Lease(lease)),
    }
}

/// A comparison that holds if all keys of a range were created before `revision`. With revision 1, this means that no
/// key exists.
pub(super) fn created_before(key: Bytes, range_end: Bytes, revision: i64) -> Compare {
    Compare {
        result: CompareResult::Less.into(),
        target: CompareTarget::Create.into(),
        key,
        range_end,
        target_union: Some(TargetUnion::CreateRevision(revision)),
    }
}

/// Number of operations that etcd counts against `--max-txn-ops` for a request inside a transaction.
pub(super) fn operations(request: &Request) -> usize {
    let Request::RequestTxn(txn) = request else { return 0 };
    let own = txn.compare.len().max(txn.success.len()).max(txn.failure.len());
    own + operations_max(txn.success.iter().chain(&txn.failure))
}

/// The highest operation count among `requests`.
pub(super) fn operations_max<'a>(requests: impl Iterator<Item = &'a RequestOp>) -> usize {
    requests.filter_map(|op| op.request.as_ref()).map(operations).max().unwrap_or(0)
}

/// The smallest range that contains all `ranges`.
pub(super) fn around(ranges: &[Range]) -> Range {
    let from = ranges.iter().map(|(key, _)| key).min().cloned().unwrap_or_default();
    let end_of = |(key, end): &Range| {
        if end.is_empty() {
            // The next possible key.
            Bytes::from([&key[..], &[0]].concat())
        } else {
            end.clone()
        }
    };
    let to_the_last = Bytes::from_static(&[0]);
    let ends = || ranges.iter().map(end_of);
    let end =
        if ends().any(|end| end == to_the_last) { to_the_last } else { ends().max().unwrap_or_default() };
    (from, end)
}

/// The pairs that each range of a transaction has returned. Empty for writes.
pub(super) fn pairs(reply: &TxnResponse) -> Vec<Vec<KeyValue>> {
    let of = |response: &Option<Response>| match response {
        Some(Response::ResponseRange(range)) => range.kvs.clone(),
        _ => Vec::new(),
    };
    reply.responses.iter().map(|response| of(&response.response)).collect()
}

/// Returns the reply to a transaction's only request, with the transaction's header.
pub(super) fn unwrap(reply: TxnResponse) -> Result<Bytes, Status> {
    let header = reply.header;
    let first = reply.responses.into_iter().next().and_then(|response| response.response);
    Ok(match first {
        Some(Response::ResponsePut(mut put)) => {
            put.header = header;
            put.encode_to_vec()
        }
        Some(Response::ResponseDeleteRange(mut delete)) => {
            delete.header = header;
            delete.encode_to_vec()
        }
        Some(Response::ResponseTxn(mut txn)) => {
            txn.header = header;
            txn.encode_to_vec()
        }
        _ => return Err(Status::new(Code::Internal, "a member's reply is for another request")),
    }
    .into())
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::{PutResponse, ResponseHeader, ResponseOp, TxnRequest};

    use super::*;
    use crate::grpc::store::decode_reply;

    #[test]
    fn replies_are_unwrapped() {
        let header = Some(ResponseHeader { revision: 9, ..Default::default() });
        let prev_kv = Some(KeyValue { key: "k".into(), ..Default::default() });
        let put = PutResponse { prev_kv: prev_kv.clone(), ..Default::default() };
        let response = ResponseOp { response: Some(Response::ResponsePut(put)) };
        let reply =
            unwrap(TxnResponse { header, responses: vec![response], ..Default::default() }).expect("a reply");
        let reply: PutResponse = decode_reply(reply).expect("a reply");
        assert_eq!((reply.header, reply.prev_kv), (header, prev_kv));
        assert!(unwrap(TxnResponse::default()).is_err());
    }

    #[test]
    fn operations_are_counted_as_etcd_does() {
        let txn = |success| Request::RequestTxn(TxnRequest { success, ..TxnRequest::default() });
        let read = || get("k".into(), Bytes::new());
        assert_eq!(operations(&txn(vec![])), 0);
        assert_eq!(operations(&txn(vec![read(), read()])), 2);
        let nested = vec![op(txn(vec![read(); 3])), op(txn(vec![read()]))];
        assert_eq!(operations(&txn(nested)), 5);
    }

    #[test]
    fn the_surrounding_range_contains_all() {
        let range = |from: &'static str, to: &'static str| (Bytes::from(from), Bytes::from(to));
        assert_eq!(around(&[range("b", ""), range("a", ""), range("ba", "")]), range("a", "ba\0"));
        assert_eq!(around(&[range("b", ""), range("a", "c")]), range("a", "c"));
        assert_eq!(around(&[range("b", ""), range("a", "\0")]), range("a", "\0"));
    }
}
