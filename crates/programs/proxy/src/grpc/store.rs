//! The cluster's keys as clients of this proxy see them: within the namespace, and, if ordering is enabled,
//! never older than in an earlier reply.

use std::sync::{
    Arc,
    atomic::{AtomicI64, Ordering::Relaxed},
};

use bytes::Bytes;
use prost::{Message, Name};
use proto::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp, ResponseHeader, TxnRequest,
    TxnResponse, request_op::Request,
};
use serve::{Code, Status};

use super::{
    kv::writes_of,
    namespace::Namespace,
    upstream::{Caller, Upstream},
};

pub(crate) const RANGE: &str = "/etcdserverpb.KV/Range";
pub(crate) const PUT: &str = "/etcdserverpb.KV/Put";
pub(crate) const DELETE: &str = "/etcdserverpb.KV/DeleteRange";
pub(crate) const TXN: &str = "/etcdserverpb.KV/Txn";

/// Maximum attempts per member to get a reply that is recent enough.
const TRIES: usize = 5;

/// See the module's documentation.
pub(crate) struct Store {
    pub(crate) upstream: Arc<Upstream>,
    pub(crate) namespace: Namespace,
    /// The newest revision in any reply (`--experimental-serializable-ordering`).
    newest: Option<AtomicI64>,
}

impl Store {
    pub(crate) fn new(upstream: Arc<Upstream>, namespace: Namespace, ordered: bool) -> Store {
        Store { upstream, namespace, newest: ordered.then(AtomicI64::default) }
    }

    pub(crate) async fn range(&self, caller: &Caller, message: Bytes) -> Result<Bytes, Status> {
        let there = |ns: &Namespace, request: &mut RangeRequest| {
            require(&request.key)?;
            ns.range(request);
            Ok(())
        };
        self.translated(caller, RANGE, true, message, there, Namespace::ranged).await
    }

    pub(crate) async fn put(&self, caller: &Caller, message: Bytes) -> Result<Bytes, Status> {
        let there = |ns: &Namespace, request: &mut PutRequest| {
            require(&request.key)?;
            ns.put(request);
            Ok(())
        };
        self.translated(caller, PUT, false, message, there, Namespace::was_put).await
    }

    pub(crate) async fn delete(&self, caller: &Caller, message: Bytes) -> Result<Bytes, Status> {
        let there = |ns: &Namespace, request: &mut DeleteRangeRequest| {
            require(&request.key)?;
            ns.delete(request);
            Ok(())
        };
        self.translated(caller, DELETE, false, message, there, Namespace::deleted).await
    }

    /// Sends a transaction. `reads` is true if the transaction is read-only.
    pub(crate) async fn txn(&self, caller: &Caller, message: Bytes, reads: bool) -> Result<Bytes, Status> {
        let there = |ns: &Namespace, request: &mut TxnRequest| {
            require_all(request)?;
            ns.txn(request);
            Ok(())
        };
        self.translated(caller, TXN, reads, message, there, Namespace::committed).await
    }

    /// Like [`Store::range`], for the proxy's own requests.
    pub(crate) async fn read(
        &self,
        caller: &Caller,
        request: &RangeRequest,
    ) -> Result<RangeResponse, Status> {
        decode_reply(self.range(caller, request.encode_to_vec().into()).await?)
    }

    /// Like [`Store::txn`], for the proxy's own requests.
    pub(crate) async fn commit(&self, caller: &Caller, request: &TxnRequest) -> Result<TxnResponse, Status> {
        let mut written = Vec::new();
        writes_of(request, &mut written);
        decode_reply(self.txn(caller, request.encode_to_vec().into(), written.is_empty()).await?)
    }

    /// Forwards a request. Without a namespace, it is unchanged.
    async fn translated<Q: Message + Name + Default, A: Message + Name + Default>(
        &self,
        caller: &Caller,
        path: &'static str,
        repeatable: bool,
        message: Bytes,
        there: impl FnOnce(&Namespace, &mut Q) -> Result<(), Status>,
        back: impl FnOnce(&Namespace, &mut A),
    ) -> Result<Bytes, Status> {
        if self.namespace.is_empty() {
            return self.ordered(caller, path, repeatable, message).await;
        }
        let mut request: Q = decode(message)?;
        there(&self.namespace, &mut request)?;
        let reply = self.ordered(caller, path, repeatable, request.encode_to_vec().into()).await?;
        let mut reply: A = decode_reply(reply)?;
        back(&self.namespace, &mut reply);
        Ok(reply.encode_to_vec().into())
    }

    /// If ordering is enabled, retries a read until the reply is at least as new as all earlier replies. Writes are
    /// never retried. If the cluster was restored from a backup, all its replies count as too old.
    async fn ordered(
        &self,
        caller: &Caller,
        path: &'static str,
        repeatable: bool,
        message: Bytes,
    ) -> Result<Bytes, Status> {
        let Some(newest) = &self.newest else {
            return self.upstream.unary(caller, path, repeatable, message).await;
        };
        let before = newest.load(Relaxed);
        // Each call goes to the next member.
        for _ in 0..TRIES * self.upstream.client(caller.thread).settings().endpoints.len().max(1) {
            let reply = self.upstream.unary(caller, path, repeatable, message.clone()).await?;
            let revision = revision(&reply);
            if revision >= before || !repeatable {
                newest.fetch_max(revision, Relaxed);
                return Ok(reply);
            }
        }
        Err(Status::new(
            Code::Unknown,
            "etcdclient: no cluster members have a revision higher than the previously received revision",
        ))
    }
}

/// The header of any reply.
#[derive(Clone, PartialEq, Message)]
struct HeaderOnly {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
}

/// The revision in the header of any reply; 0 without a header.
pub(crate) fn revision(reply: &Bytes) -> i64 {
    HeaderOnly::decode(reply.clone()).ok().and_then(|reply| reply.header).map_or(0, |header| header.revision)
}

/// Decodes a client's message.
///
/// # Errors
/// The status that etcd returns for a malformed message.
pub(crate) fn decode<Q: Message + Name + Default>(message: Bytes) -> Result<Q, Status> {
    proto::decode(message)
        .map_err(|why| Status::new(Code::Internal, format!("grpc: error unmarshalling request: {why}")))
}

/// Decodes a member's message.
pub(crate) fn decode_reply<A: Message + Name + Default>(message: Bytes) -> Result<A, Status> {
    proto::decode(message)
        .map_err(|why| Status::new(Code::Internal, format!("a member's reply cannot be read: {why}")))
}

/// Refuses a request without a key. With a namespace, etcd could not detect this, because the prefix is
/// added.
fn require(key: &Bytes) -> Result<(), Status> {
    if key.is_empty() {
        Err(Status::new(Code::InvalidArgument, "etcdserver: key is not provided"))
    } else {
        Ok(())
    }
}

fn require_all(txn: &TxnRequest) -> Result<(), Status> {
    txn.compare.iter().try_for_each(|compare| require(&compare.key))?;
    txn.success.iter().chain(&txn.failure).try_for_each(|RequestOp { request }| match request {
        Some(Request::RequestRange(range)) => require(&range.key),
        Some(Request::RequestPut(put)) => require(&put.key),
        Some(Request::RequestDeleteRange(delete)) => require(&delete.key),
        Some(Request::RequestTxn(txn)) => require_all(txn),
        None => Ok(()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_revision_of_any_reply_is_found() {
        let header = Some(ResponseHeader { revision: 7, ..Default::default() });
        let reply = RangeResponse { header, count: 3, ..Default::default() };
        assert_eq!(revision(&reply.encode_to_vec().into()), 7);
        assert_eq!(revision(&Bytes::new()), 0);
    }

    #[test]
    fn missing_keys_are_found_at_any_depth() {
        let put = |key: &'static str| RequestOp {
            request: Some(Request::RequestPut(PutRequest { key: key.into(), ..Default::default() })),
        };
        let txn = |success| TxnRequest { success, ..Default::default() };
        let within = |inner| txn(vec![RequestOp { request: Some(Request::RequestTxn(inner)) }]);
        assert!(require_all(&within(txn(vec![put("k")]))).is_ok());
        let error = require_all(&within(txn(vec![put("k"), put("")]))).expect_err("a key is missing");
        assert_eq!((error.code, &*error.message), (Code::InvalidArgument, "etcdserver: key is not provided"));
    }
}
