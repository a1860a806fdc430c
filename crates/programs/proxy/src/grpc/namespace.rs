//! `--namespace`: clients see only the keys below a prefix, with the prefix removed.

use bytes::{Bytes, BytesMut};
use proto::{
    etcdserverpb::{
        DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest, RangeResponse,
        RequestOp, ResponseOp, TxnRequest, TxnResponse, WatchCreateRequest, request_op::Request,
        response_op::Response,
    },
    mvccpb::{Event, KeyValue},
};

/// The `range_end` of a range without an upper bound.
const ALL_BEHIND: &[u8] = b"\0";

/// The prefix of all keys; empty for no namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Namespace(Bytes);

impl Namespace {
    pub(crate) fn new(prefix: &str) -> Namespace {
        Namespace(Bytes::copy_from_slice(prefix.as_bytes()))
    }

    /// Whether keys stay unchanged.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn key(&self, key: &[u8]) -> Bytes {
        let mut whole = BytesMut::with_capacity(self.0.len() + key.len());
        whole.extend_from_slice(&self.0);
        whole.extend_from_slice(key);
        whole.freeze()
    }

    /// Translates a `range_end`. A range without an upper bound ends where the namespace ends.
    fn end(&self, end: &Bytes) -> Bytes {
        match &end[..] {
            [] => Bytes::new(),
            ALL_BEHIND => client::prefix_end(&self.0).into(),
            end => self.key(end),
        }
    }

    fn interval(&self, key: &mut Bytes, end: &mut Bytes) {
        *key = self.key(key);
        *end = self.end(end);
    }

    pub(crate) fn range(&self, request: &mut RangeRequest) {
        self.interval(&mut request.key, &mut request.range_end);
    }

    pub(crate) fn put(&self, request: &mut PutRequest) {
        request.key = self.key(&request.key);
    }

    pub(crate) fn delete(&self, request: &mut DeleteRangeRequest) {
        self.interval(&mut request.key, &mut request.range_end);
    }

    pub(crate) fn txn(&self, request: &mut TxnRequest) {
        for compare in &mut request.compare {
            self.interval(&mut compare.key, &mut compare.range_end);
        }
        for RequestOp { request } in request.success.iter_mut().chain(&mut request.failure) {
            match request {
                Some(Request::RequestRange(range)) => self.range(range),
                Some(Request::RequestPut(put)) => self.put(put),
                Some(Request::RequestDeleteRange(delete)) => self.delete(delete),
                Some(Request::RequestTxn(txn)) => self.txn(txn),
                None => {}
            }
        }
    }

    /// An empty key means the first possible key, as in etcd.
    pub(crate) fn watch(&self, request: &mut WatchCreateRequest) {
        if request.key.is_empty() {
            request.key = Bytes::from_static(ALL_BEHIND);
        }
        self.interval(&mut request.key, &mut request.range_end);
    }

    /// Removes the prefix from a key.
    pub(crate) fn strip(&self, key: &mut Bytes) {
        if key.starts_with(&self.0) {
            *key = key.slice(self.0.len()..);
        }
    }

    fn strip_pairs<'a>(&self, pairs: impl IntoIterator<Item = &'a mut KeyValue>) {
        pairs.into_iter().for_each(|pair| self.strip(&mut pair.key));
    }

    pub(crate) fn ranged(&self, response: &mut RangeResponse) {
        self.strip_pairs(&mut response.kvs);
    }

    pub(crate) fn was_put(&self, response: &mut PutResponse) {
        self.strip_pairs(&mut response.prev_kv);
    }

    pub(crate) fn deleted(&self, response: &mut DeleteRangeResponse) {
        self.strip_pairs(&mut response.prev_kvs);
    }

    pub(crate) fn committed(&self, response: &mut TxnResponse) {
        for ResponseOp { response } in &mut response.responses {
            match response {
                Some(Response::ResponseRange(range)) => self.ranged(range),
                Some(Response::ResponsePut(put)) => self.was_put(put),
                Some(Response::ResponseDeleteRange(delete)) => self.deleted(delete),
                Some(Response::ResponseTxn(txn)) => self.committed(txn),
                None => {}
            }
        }
    }

    pub(crate) fn happened(&self, event: &mut Event) {
        self.strip_pairs(&mut event.kv);
        self.strip_pairs(&mut event.prev_kv);
    }

    /// Translates the keys of a lease, and leaves out those outside the namespace.
    pub(crate) fn attached(&self, keys: &mut Vec<Bytes>) {
        keys.retain(|key| key.starts_with(&self.0));
        keys.iter_mut().for_each(|key| self.strip(key));
    }
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::Compare;

    use super::*;

    fn bytes(text: &str) -> Bytes {
        Bytes::copy_from_slice(text.as_bytes())
    }

    #[test]
    fn ranges_stay_inside_the_namespace() {
        let ns = Namespace::new("a/");
        for (key, end, expected) in [
            ("k", "", ("a/k", "")),
            ("k", "l", ("a/k", "a/l")),
            ("k", "\0", ("a/k", "a0")),
            ("\0", "\0", ("a/\0", "a0")),
        ] {
            let mut range = RangeRequest { key: bytes(key), range_end: bytes(end), ..Default::default() };
            ns.range(&mut range);
            assert_eq!(
                (range.key, range.range_end),
                (bytes(expected.0), bytes(expected.1)),
                "{key:?} {end:?}"
            );
        }
        // No key sorts after this namespace.
        let last = Namespace(Bytes::from_static(b"\xff\xff"));
        assert_eq!(last.end(&bytes("\0")), bytes("\0"));
    }

    #[test]
    fn a_watch_of_an_empty_key_stays_inside_the_namespace() {
        let ns = Namespace::new("a/");
        let mut watch = WatchCreateRequest { range_end: bytes("\0"), ..Default::default() };
        ns.watch(&mut watch);
        assert_eq!((watch.key, watch.range_end), (bytes("a/\0"), bytes("a0")));
    }

    #[test]
    fn transactions_are_translated_to_their_depth() {
        let ns = Namespace::new("a/");
        let op = |request| RequestOp { request: Some(request) };
        let inner = TxnRequest {
            compare: vec![Compare { key: bytes("c"), range_end: bytes("\0"), ..Default::default() }],
            success: vec![op(Request::RequestPut(PutRequest { key: bytes("p"), ..Default::default() }))],
            failure: vec![op(Request::RequestDeleteRange(DeleteRangeRequest {
                key: bytes("d"),
                ..Default::default()
            }))],
        };
        let mut txn = TxnRequest { success: vec![op(Request::RequestTxn(inner))], ..Default::default() };
        ns.txn(&mut txn);
        let Some(Request::RequestTxn(inner)) = &txn.success[0].request else { panic!("{txn:?}") };
        assert_eq!((&inner.compare[0].key, &inner.compare[0].range_end), (&bytes("a/c"), &bytes("a0")));
        assert!(matches!(&inner.success[0].request, Some(Request::RequestPut(put)) if put.key == "a/p"));
        assert!(
            matches!(&inner.failure[0].request, Some(Request::RequestDeleteRange(delete)) if delete.key == "a/d")
        );
    }

    #[test]
    fn replies_are_translated_back() {
        let ns = Namespace::new("a/");
        let pair = |key: &str| KeyValue { key: bytes(key), ..Default::default() };
        let op = |response| ResponseOp { response: Some(response) };
        let range = RangeResponse { kvs: vec![pair("a/r")], ..Default::default() };
        let inner = TxnResponse { responses: vec![op(Response::ResponseRange(range))], ..Default::default() };
        let put = PutResponse { prev_kv: Some(pair("a/p")), ..Default::default() };
        let mut txn = TxnResponse {
            responses: vec![op(Response::ResponseTxn(inner)), op(Response::ResponsePut(put))],
            ..Default::default()
        };
        ns.committed(&mut txn);
        let Some(Response::ResponseTxn(inner)) = &txn.responses[0].response else { panic!("{txn:?}") };
        assert!(
            matches!(&inner.responses[0].response, Some(Response::ResponseRange(r)) if r.kvs[0].key == "r")
        );
        let Some(Response::ResponsePut(put)) = &txn.responses[1].response else { panic!("{txn:?}") };
        assert_eq!(put.prev_kv.as_ref().map(|pair| &pair.key[..]), Some(&b"p"[..]));
        let mut keys = vec![bytes("a/k"), bytes("b/k"), bytes("a")];
        ns.attached(&mut keys);
        assert_eq!(keys, [bytes("k")]);
    }
}
