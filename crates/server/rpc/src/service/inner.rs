//! Calls that the lock and election services make on behalf of their client. They match the calls of etcd's own client
//! library, and run with the caller's permissions (upstream: client/v3/concurrency, server/etcdserver/api/v3client).
//!
//! The keys have the form `name "/" lease`, with the lease in lower-case hexadecimal. Among the keys with the prefix
//! `name "/"`, the key with the smallest create revision holds the lock or is the leader. Every other key waits for its
//! predecessor to be deleted.

use std::{cell::Cell, pin::pin, rc::Rc};

use bytes::{BufMut, Bytes, BytesMut};
use node::Caller;
use prost::{Message, Name};
use proto::{
    etcdserverpb::{
        self as pb, Compare, RangeRequest, RequestOp, TxnRequest,
        compare::{CompareResult, CompareTarget, TargetUnion},
        range_request::{SortOrder, SortTarget},
        request_op::Request,
        response_op::Response,
    },
    mvccpb::KeyValue,
};

use super::{
    effects::Effects,
    follow::{News, Watching},
};
use crate::{
    call::{Call, Failure, Unproposed},
    errors::Reason,
    thread::Thread,
    validate,
};
use serve::{budget::Hold, exchange::End};

/// TTL of the lease that is granted when a request has none, in seconds. It is never renewed.
const LEASE_TTL_SECS: i64 = 60;
/// Memory of a waiting call besides its request, in bytes: its state and its watcher.
const WAITING_BYTES: usize = 2 << 10;
/// Number of copies of the request's bytes: in the key, in the requests about it, and in the watcher of the
/// preceding key.
pub(super) const REQUEST_COPIES: usize = 3;
/// Size of the pieces in which a reply is read.
const PIECE: usize = 64 << 10;

/// Handles a unary method that makes further calls: reads and admits the request, runs it, and answers.
/// Dropping `run` cancels the call.
///
/// # Errors
/// Returns the status of a failed call.
pub(super) async fn unary<Q: Message + Name + Default, P: Message>(
    call: &mut Call,
    run: impl AsyncFnOnce(Inner, Q) -> Result<P, Reason>,
) -> Result<(), End> {
    let result: Result<(), Failure> = async {
        let unproposed = Unproposed::new();
        let request: Q = call.unary_request().await.map_err(|end| unproposed.refuse(end))?;
        call.admit(false).map_err(|reason| unproposed.refuse(reason))?;
        call.hold_bytes(waiting_bytes(&request)).map_err(|status| unproposed.refuse(status))?;
        let inner = Inner::of(call);
        let effects = Rc::clone(&inner.effects);
        let proposed = unproposed.propose();
        let answer = call.exchange.wait(pin!(run(inner, request))).await?;
        let reply =
            answer.map_err(|reason| proposed.verdict(effects.get().error(reason).through_client()))?;
        Ok(call.send(&reply).await?)
    }
    .await;
    result.map_err(|failure| call.end_of(failure))
}

/// The memory of a call that waits with a watcher.
pub(super) fn waiting_bytes(request: &impl Message) -> usize {
    WAITING_BYTES + REQUEST_COPIES * request.encoded_len()
}

/// Like [`unary`], for a method that may wait indefinitely. A stopping server does not wait for it.
pub(super) async fn waiting<Q: Message + Name + Default, P: Message>(
    call: &mut Call,
    run: impl AsyncFnOnce(Inner, Q) -> Result<P, Reason>,
) -> Result<(), End> {
    call.exchange.set_cut(call.thread.stream_cut(false, false));
    unary(call, run).await
}

/// Calls the member on behalf of one caller.
#[derive(Clone)]
pub(super) struct Inner {
    pub(super) thread: Rc<Thread>,
    caller: Caller,
    /// What the call has written so far. Each method that writes raises it.
    pub(super) effects: Rc<Cell<Effects>>,
}

impl Inner {
    pub(super) fn of(call: &mut Call) -> Inner {
        Inner { thread: Rc::clone(&call.thread), caller: call.take_caller(), effects: Rc::default() }
    }

    /// The same caller, identified by the user name instead of the token, which may expire. Must only be used
    /// if the token was valid at the beginning of the call.
    pub(super) fn by_name(&self) -> Inner {
        let Caller { token, claims, .. } = &self.caller;
        let user = match (claims, token) {
            (Some(claims), _) => Some(claims.subject.user.clone()),
            (None, Some(token)) => self.thread.member.summary.user_of_token(token),
            (None, None) => None,
        };
        let caller = match user {
            Some(user) => Caller { common_name: Some(user), ..Caller::default() },
            None => self.caller.clone(),
        };
        Inner { thread: Rc::clone(&self.thread), caller, effects: Rc::clone(&self.effects) }
    }

    /// The lease in the request, or a new one.
    pub(super) async fn lease(&self, brought: i64) -> Result<i64, Reason> {
        if brought != 0 {
            return Ok(brought);
        }
        let request = pb::LeaseGrantRequest { ttl: LEASE_TTL_SECS, id: 0 };
        let granted = self.thread.member.port.lease_grant(self.caller.clone(), request).await?;
        self.effects.set(Effects::Harmless);
        Ok(granted.id)
    }

    /// Runs a transaction that writes only if its compares succeed.
    pub(super) async fn txn(&self, request: TxnRequest) -> Result<pb::TxnResponse, Reason> {
        validate::txn(&request, self.thread.common.limits.txn_ops_max)?;
        let reply = self.thread.member.port.txn(self.caller.clone(), request).await?;
        if reply.succeeded {
            self.effects.set(Effects::Key);
        }
        Ok(reply)
    }

    pub(super) async fn delete(&self, key: Bytes) -> Result<pb::DeleteRangeResponse, Reason> {
        let request = pb::DeleteRangeRequest { key, ..Default::default() };
        validate::delete_range(&request)?;
        Ok(self.thread.member.port.delete_range(self.caller.clone(), request).await?)
    }

    /// Reads a small range as a whole.
    pub(super) async fn range(&self, request: RangeRequest) -> Result<pb::RangeResponse, Reason> {
        let _permit = self.thread.key_reads.acquire().await;
        let mut body = self.thread.member.port.range(self.caller.clone(), request).await?;
        let _hold = self.hold_stored(body.encoded_len())?;
        let mut bytes = BytesMut::with_capacity(body.encoded_len());
        while let Some(piece) = body.next_piece(PIECE).await? {
            bytes.put(piece);
        }
        proto::decode(bytes.freeze()).map_err(|why| Reason::Other(format!("a reply cannot be read: {why}")))
    }

    /// Reserves memory for stored keys or values, which may be much longer than the request.
    fn hold_stored(&self, bytes: usize) -> Result<Option<Hold>, Reason> {
        if bytes <= WAITING_BYTES {
            return Ok(None);
        }
        self.thread.net.share.hold(bytes).map(Some).ok_or(Reason::TooManyRequests)
    }

    /// Watches with the caller's permissions.
    pub(super) fn watch(&self, request: pb::WatchCreateRequest) -> Watching {
        Watching::start(&self.thread.member.port, self.caller.clone(), request)
    }

    /// Waits until `key`, which was created at `revision`, is the oldest with this prefix. Returns the read that shows
    /// it, or `None` if the key was deleted meanwhile.
    pub(super) async fn wait_for_turn(
        &self,
        prefix: &Prefix,
        key: Bytes,
        revision: i64,
    ) -> Result<Option<pb::RangeResponse>, Reason> {
        self.wait_for_older(prefix, revision).await?;
        let now = self.range(RangeRequest { key, keys_only: true, ..Default::default() }).await?;
        // A new key with the same name is not the oldest.
        if now.kvs.first().is_some_and(|row| row.create_revision == revision) {
            return Ok(Some(now));
        }
        self.effects.set(Effects::Harmless);
        Ok(None)
    }

    /// Waits until all keys with this prefix that were created before `revision` are gone. Repeatedly waits
    /// for the deletion of the newest such key.
    async fn wait_for_older(&self, prefix: &Prefix, revision: i64) -> Result<(), Reason> {
        loop {
            let youngest = RangeRequest {
                max_create_revision: revision - 1,
                keys_only: true,
                ..prefix.first(SortOrder::Descend)
            };
            let older = self.range(youngest).await?;
            let Some(row) = older.kvs.first() else { return Ok(()) };
            // The key is kept in the reply and in the watcher.
            let _hold = self.hold_stored(2 * row.key.len())?;
            let seen_at = older.header.as_ref().map_or(0, |header| header.revision);
            let mut watching = self.watch(pb::WatchCreateRequest {
                key: row.key.clone(),
                start_revision: seen_at + 1,
                filters: vec![pb::watch_create_request::FilterType::Noput.into()],
                ..Default::default()
            });
            match watching.next().await? {
                // The next range request shows the current keys, also after a compaction.
                News::Events(_) | News::Compacted => {}
            }
        }
    }

    /// Deletes a key if it exists and has this create revision.
    pub(super) async fn remove(&self, key: Bytes, revision: i64) -> Result<pb::TxnResponse, Reason> {
        let delete = pb::DeleteRangeRequest { key: key.clone(), ..Default::default() };
        let request = TxnRequest {
            compare: vec![created_at(key, revision)],
            success: vec![op(Request::RequestDeleteRange(delete))],
            failure: vec![],
        };
        self.txn(request).await
    }
}

/// The common prefix of the keys of one lock or election.
pub(super) struct Prefix(Bytes);

impl Prefix {
    pub(super) fn of(name: &[u8]) -> Prefix {
        Prefix([name, b"/"].concat().into())
    }

    /// The key for a lease. A negative lease id has a minus sign in hexadecimal, as in Go.
    pub(super) fn key(&self, lease: i64) -> Bytes {
        let sign = if lease < 0 { "-" } else { "" };
        let lease = format!("{sign}{:x}", lease.unsigned_abs());
        [&self.0, lease.as_bytes()].concat().into()
    }

    /// The end of the range of keys (exclusive).
    fn end(&self) -> Bytes {
        let mut end = self.0.to_vec();
        if let Some(last) = end.last_mut() {
            *last += 1;
        }
        end.into()
    }

    /// A request for one key by create revision: the oldest in ascending order, the newest in descending order.
    pub(super) fn first(&self, order: SortOrder) -> RangeRequest {
        RangeRequest {
            key: self.0.clone(),
            range_end: self.end(),
            limit: 1,
            sort_order: order.into(),
            sort_target: SortTarget::Create.into(),
            ..Default::default()
        }
    }

    /// Watches all keys for puts, starting at `revision`.
    pub(super) fn puts_from(&self, revision: i64) -> pb::WatchCreateRequest {
        pb::WatchCreateRequest {
            key: self.0.clone(),
            range_end: self.end(),
            start_revision: revision,
            filters: vec![pb::watch_create_request::FilterType::Nodelete.into()],
            fragment: true,
            ..Default::default()
        }
    }
}

/// Compares the create revision of a key with `revision`; 0 means that the key does not exist.
pub(super) fn created_at(key: Bytes, revision: i64) -> Compare {
    Compare {
        key,
        result: CompareResult::Equal.into(),
        target: CompareTarget::Create.into(),
        target_union: Some(TargetUnion::CreateRevision(revision)),
        ..Default::default()
    }
}

pub(super) fn put(key: Bytes, value: Bytes, lease: i64) -> RequestOp {
    op(Request::RequestPut(pb::PutRequest { key, value, lease, ..Default::default() }))
}

pub(super) fn get(request: RangeRequest) -> RequestOp {
    op(Request::RequestRange(request))
}

pub(super) fn op(request: Request) -> RequestOp {
    RequestOp { request: Some(request) }
}

/// The first row that operation number `index` has returned.
pub(super) fn row_of(reply: &pb::TxnResponse, index: usize) -> Option<&KeyValue> {
    match reply.responses.get(index)?.response.as_ref()? {
        Response::ResponseRange(range) => range.kvs.first(),
        _ => None,
    }
}

/// The create revision of a transaction's key. The transaction either created the key or, if it already
/// existed, read it in its first operation.
///
/// # Errors
/// Fails if the reply does not contain it.
pub(super) fn claimed_at(reply: &pb::TxnResponse) -> Result<i64, Reason> {
    let revision = if reply.succeeded {
        reply.header.as_ref().map(|header| header.revision)
    } else {
        row_of(reply, 0).map(|row| row.create_revision)
    };
    revision.ok_or_else(|| Reason::Other("the reply to a transaction lacks a requested row".into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_those_of_etcds_client() {
        let prefix = Prefix::of(b"a/b");
        for (lease, key) in [
            (0x1f, "a/b/1f"),
            (-5, "a/b/-5"),
            (i64::MAX, "a/b/7fffffffffffffff"),
            (i64::MIN, "a/b/-8000000000000000"),
        ] {
            assert_eq!(prefix.key(lease), key);
        }
        assert_eq!(prefix.first(SortOrder::Ascend).range_end, "a/b0");
        assert_eq!(Prefix::of(b"\xff").first(SortOrder::Ascend).range_end, &b"\xff0"[..]);
        assert_eq!(Prefix::of(b"").key(1), "/1");
    }
}
