//! The KV service. Ranges come from the cache if the client allows it. Writes remove the entries that they
//! change.

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, RangeStreamResponse, RequestOp,
    TxnRequest, request_op::Request,
};
use serve::{Call, Code, End, Status};
use telemetry::metrics;
use tokio::time::Instant;

use super::{
    Proxy,
    store::{DELETE, PUT, RANGE, TXN, decode, decode_reply, revision},
    upstream::Caller,
    writes::is_certain,
};

const COMPACT: &str = "/etcdserverpb.KV/Compact";
const RANGE_STREAM: &str = "/etcdserverpb.KV/RangeStream";
const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";

/// A write in progress. Dropping it records that the write has ended, even if the client disconnects.
struct Writing<'a> {
    proxy: &'a Proxy,
    written: &'a [(Bytes, Bytes)],
    answered: bool,
}

impl<'a> Writing<'a> {
    fn new(proxy: &'a Proxy, written: &'a [(Bytes, Bytes)]) -> Writing<'a> {
        let writing = Writing { proxy, written, answered: false };
        writing.forget();
        writing
    }

    fn forget(&self) {
        let mut cache = self.proxy.cache();
        self.written.iter().for_each(|(key, end)| cache.invalidate(key, end));
    }
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        self.forget();
        if !self.answered {
            let mut cache = self.proxy.cache();
            let now = Instant::now();
            self.written.iter().for_each(|(key, end)| cache.doubt(key, end, now));
        }
    }
}

impl Proxy {
    /// Answers a method of the KV service that has one reply.
    pub(crate) async fn kv(
        &self,
        caller: &Caller,
        path: &'static str,
        message: Bytes,
    ) -> Result<Bytes, Status> {
        let reply = match path {
            RANGE => return self.range(caller, message).await,
            PUT => {
                let put: PutRequest = decode(message.clone())?;
                self.write(caller, path, message, vec![(put.key, Bytes::new())]).await?
            }
            DELETE => {
                let delete: DeleteRangeRequest = decode(message.clone())?;
                self.write(caller, path, message, vec![(delete.key, delete.range_end)]).await?
            }
            TXN => {
                let txn: TxnRequest = decode(message.clone())?;
                let mut written = Vec::new();
                writes_of(&txn, &mut written);
                self.write(caller, path, message, written).await?
            }
            _ => self.compact(caller, message).await?,
        };
        self.count_cached();
        Ok(reply)
    }

    async fn range(&self, caller: &Caller, message: Bytes) -> Result<Bytes, Status> {
        let request: RangeRequest = decode(message.clone())?;
        let token = caller.token();
        if request.serializable {
            let found = self.cache().get(token, &request, Instant::now());
            let hits = &metrics().grpc_proxy_cache_hits_total;
            match found {
                Ok(Some(reply)) => {
                    hits.add(1);
                    return Ok(reply);
                }
                Ok(None) => metrics().grpc_proxy_cache_misses_total.add(1),
                Err(_) => {
                    hits.add(1);
                    return Err(Status::new(Code::OutOfRange, COMPACTED));
                }
            }
        }
        let ticket = self.cache().ticket();
        let reached = self.cache().reached();
        let reply = match &self.leasing {
            Some(leasing) => leasing.range(&self.store, caller, &request, message).await?,
            None => self.store.range(caller, message).await?,
        };
        // With leasing, a linearizable reply can be an old one.
        if !request.serializable && self.leasing.is_none() {
            self.cache().confirm(reached, revision(&reply));
        }
        self.cache().add(ticket, token, &request, &reply, Instant::now());
        self.count_cached();
        Ok(reply)
    }

    /// Forwards a write. Changed entries are removed before and after it, because the proxy does not know
    /// when exactly the write happens.
    async fn write(
        &self,
        caller: &Caller,
        path: &'static str,
        message: Bytes,
        written: Vec<(Bytes, Bytes)>,
    ) -> Result<Bytes, Status> {
        let mut writing = Writing::new(self, &written);
        let reached = self.cache().reached();
        let reply = match (&self.leasing, path) {
            (Some(leasing), _) => leasing.write(&self.store, caller, path, message, &written).await,
            (None, PUT) => self.store.put(caller, message).await,
            (None, DELETE) => self.store.delete(caller, message).await,
            (None, _) => self.store.txn(caller, message, written.is_empty()).await,
        };
        writing.answered = is_certain(&reply);
        if let Ok(reply) = &reply {
            let mut cache = self.cache();
            // A transaction that only reads may be serializable.
            if !written.is_empty() {
                cache.confirm(reached, revision(reply));
            }
            cache.wrote(revision(reply));
        }
        reply
    }

    async fn compact(&self, caller: &Caller, message: Bytes) -> Result<Bytes, Status> {
        let request: CompactionRequest = decode(message.clone())?;
        let reply = self.store.upstream.unary(caller, COMPACT, false, message).await?;
        self.cache().compact(request.revision, Instant::now());
        Ok(reply)
    }

    fn count_cached(&self) {
        metrics().grpc_proxy_cache_keys_total.set(self.cache().len() as i64);
    }

    /// Serves a range in chunks. etcd's own proxy does not support this.
    pub(crate) async fn range_stream(
        &self,
        caller: &Caller,
        call: &mut Call,
        message: Bytes,
    ) -> Result<(), End> {
        let namespace = &self.store.namespace;
        let mut message = message;
        if !namespace.is_empty() {
            let mut request: RangeRequest = decode(message)?;
            if request.key.is_empty() {
                return Err(Status::new(Code::InvalidArgument, "etcdserver: key is not provided").into());
            }
            namespace.range(&mut request);
            message = request.encode_to_vec().into();
        }
        let mut replies = self.store.upstream.replies(caller, RANGE_STREAM, message).await?;
        while let Some(mut reply) = replies.next().await? {
            if !namespace.is_empty() {
                let mut chunk: RangeStreamResponse = decode_reply(reply)?;
                chunk.range_response.iter_mut().for_each(|range| namespace.ranged(range));
                reply = chunk.encode_to_vec().into();
            }
            call.replies.send(reply).await?;
        }
        Ok(())
    }
}

/// Returns the keys and ranges that a transaction may write.
pub(super) fn writes_of(txn: &TxnRequest, written: &mut Vec<(Bytes, Bytes)>) {
    for RequestOp { request } in txn.success.iter().chain(&txn.failure) {
        match request {
            Some(Request::RequestPut(put)) => written.push((put.key.clone(), Bytes::new())),
            Some(Request::RequestDeleteRange(delete)) => {
                written.push((delete.key.clone(), delete.range_end.clone()));
            }
            Some(Request::RequestTxn(txn)) => writes_of(txn, written),
            Some(Request::RequestRange(_)) | None => {}
        }
    }
}
