//! Writes to keys that other proxies may own. The owner has to release a key before it is written.

use std::collections::HashSet;

use bytes::Bytes;
use prost::Message;
use proto::{
    etcdserverpb::{
        Compare, PutRequest, RequestOp, TxnRequest, WatchCreateRequest, WatchRequest, WatchResponse,
        compare::CompareResult, request_op::Request, watch_request::RequestUnion,
    },
    mvccpb::{KeyValue, event::EventType},
};
use serve::{Code, Status};
use tokio::time::Instant;
use tokio_stream::{StreamExt, once, pending};

use super::{
    Leasing, REVOKE,
    requests::{Range, around, created_before, get, held_by, op, operations, operations_max, pairs, unwrap},
};
use crate::grpc::{
    store::{DELETE, PUT, Store, decode, decode_reply},
    upstream::Caller,
    watching::WATCH,
    writes::{is_certain, overlap},
};

/// Maximum number of operations in a transaction that etcd accepts by default (`--max-txn-ops`).
const OPERATIONS_MAX: usize = 128;

/// A write in progress. Dropping it records that the write has ended, even if the client disconnects.
struct Writing<'a> {
    leasing: &'a Leasing,
    number: u64,
    answered: bool,
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        self.leasing.state().end(self.number, self.answered, Instant::now());
    }
}

/// A write, prepared for a transaction that also contains its guards.
struct Guarded {
    success: Vec<RequestOp>,
    /// Whether the write is a transaction without conditions. Its operations are then part of the outer
    /// transaction.
    is_flat: bool,
    /// Ranges in which no other proxy may own keys.
    ranges: Vec<Range>,
}

impl Guarded {
    /// If the guards do not fit into the transaction, a single range replaces them. The owners of other keys
    /// in this range then have to release them as well.
    fn new(request: Request, written: &[Range]) -> Guarded {
        let (success, is_flat, operations) = match request {
            Request::RequestTxn(txn) if txn.compare.is_empty() && txn.failure.is_empty() => {
                let operations = operations_max(txn.success.iter());
                (txn.success, true, operations)
            }
            request => {
                let operations = operations(&request);
                (vec![op(request)], false, operations)
            }
        };
        let mut ranges = written.to_vec();
        ranges.sort_unstable();
        ranges.dedup();
        if ranges.len() + operations > OPERATIONS_MAX {
            ranges = vec![around(&ranges)];
        }
        Guarded { success, is_flat, ranges }
    }
}

impl Leasing {
    /// Forwards a write, after asking any other proxy that owns the written keys to release them.
    pub(crate) async fn write(
        &self,
        store: &Store,
        caller: &Caller,
        path: &'static str,
        message: Bytes,
        written: &[Range],
    ) -> Result<Bytes, Status> {
        let request = match path {
            PUT => Request::RequestPut(decode(message)?),
            DELETE => Request::RequestDeleteRange(decode(message)?),
            _ => Request::RequestTxn(decode(message)?),
        };
        if written.is_empty() {
            // The transaction only reads.
            let Request::RequestTxn(txn) = &request else {
                return Err(Status::new(Code::Internal, "the write request has no keys"));
            };
            return Ok(store.commit(caller, txn).await?.encode_to_vec().into());
        }
        let Guarded { success, is_flat, ranges } = Guarded::new(request, written);
        let claims: Vec<_> = ranges.iter().map(|(key, end)| self.claim_range(key, end)).collect();
        let failure: Vec<_> = claims.iter().map(|(claim, end)| get(claim.clone(), end.clone())).collect();
        loop {
            let compare = self.guards(&ranges, &claims);
            let txn = TxnRequest { compare, success: success.clone(), failure: failure.clone() };
            let number = self.state().begin(written);
            let mut writing = Writing { leasing: self, number, answered: false };
            let reply = store.commit(caller, &txn).await;
            writing.answered = is_certain(&reply);
            drop(writing);
            let reply = reply?;
            if reply.succeeded {
                return if is_flat { Ok(reply.encode_to_vec().into()) } else { unwrap(reply) };
            }
            let there: Vec<_> = pairs(&reply).into_iter().flatten().collect();
            self.forget_missing(&ranges, &there);
            for claim in there {
                if !self.is_known(&claim) {
                    self.revoke(store, caller, &claim).await?;
                }
            }
        }
    }

    /// Builds the comparisons which ensure that no other proxy owns a written key: the ownership key must be absent, or
    /// belong to this proxy.
    fn guards(&self, written: &[Range], claims: &[Range]) -> Vec<Compare> {
        let state = self.state();
        let mut guards = Vec::new();
        for ((key, end), (claim, claim_end)) in written.iter().zip(claims) {
            let within = |other: &Bytes| overlap((other, &Bytes::new()), (key, end));
            let guard = match state.lease {
                // Compares leases, not revisions: other proxies may have acquired keys in the range before this proxy
                // did.
                Some((lease, _)) if !end.is_empty() && state.owned.keys().any(within) => {
                    held_by(claim.clone(), claim_end.clone(), lease)
                }
                _ => {
                    let since =
                        state.owned.get(key).filter(|_| end.is_empty()).map_or(0, |owned| owned.since);
                    created_before(claim.clone(), claim_end.clone(), since + 1)
                }
            };
            if !guards.contains(&guard) {
                guards.push(guard);
            }
        }
        guards
    }

    /// Removes owned keys in the written ranges if their ownership keys no longer exist.
    fn forget_missing(&self, written: &[Range], there: &[KeyValue]) {
        let there: HashSet<&[u8]> = there.iter().map(|claim| &claim.key[self.prefix.len()..]).collect();
        let one = Bytes::new();
        let in_range =
            |key: &Bytes| written.iter().any(|(from, to)| !to.is_empty() && overlap((key, &one), (from, to)));
        self.state().owned.retain(|key, _| there.contains(&key[..]) || !in_range(key));
    }

    /// Whether this proxy owns the key that an ownership key refers to.
    fn is_known(&self, claim: &KeyValue) -> bool {
        let key = claim.key.slice(self.prefix.len()..);
        self.state().owned.get(&key).is_some_and(|owned| owned.since == claim.create_revision)
    }

    /// Asks the owner of a key to release it, and waits until that has happened.
    async fn revoke(&self, store: &Store, caller: &Caller, claim: &KeyValue) -> Result<(), Status> {
        let still_there = Compare {
            result: CompareResult::Equal.into(),
            ..created_before(claim.key.clone(), Bytes::new(), claim.create_revision)
        };
        let put = PutRequest {
            key: claim.key.clone(),
            value: REVOKE.into(),
            ignore_lease: true,
            ..PutRequest::default()
        };
        let txn = TxnRequest {
            compare: vec![still_there],
            success: vec![op(Request::RequestPut(put))],
            failure: Vec::new(),
        };
        let reply = store.commit(caller, &txn).await?;
        if !reply.succeeded {
            return Ok(());
        }
        let create = WatchCreateRequest {
            key: store.namespace.key(&claim.key),
            start_revision: reply.header.map_or(0, |header| header.revision) + 1,
            ..WatchCreateRequest::default()
        };
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let create = Bytes::from(create.encode_to_vec());
        // The request stream stays open, because closing it could end the watch.
        let requests = || once(create.clone()).chain(pending());
        // Watches as the caller, because the proxy itself may not have permission to read the key.
        let mut replies = store.upstream.stream(caller, WATCH, requests).await?;
        while let Some(reply) = replies.next().await? {
            let reply: WatchResponse = decode_reply(reply)?;
            if reply.canceled {
                return Err(Status::new(
                    Code::Unknown,
                    client::Error::WatchCanceled(reply.cancel_reason).to_string(),
                ));
            }
            if reply.events.iter().any(|event| event.r#type == i32::from(EventType::Delete)) {
                break;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: String) -> RequestOp {
        op(Request::RequestPut(PutRequest { key: key.into(), ..PutRequest::default() }))
    }

    /// A transaction that puts this many keys, and the ranges it writes.
    fn txn(keys: usize, compare: Vec<Compare>) -> (Request, Vec<Range>) {
        let names = || (0..keys).map(|key| format!("k{key:03}"));
        let txn = TxnRequest { compare, success: names().map(put).collect(), failure: Vec::new() };
        (Request::RequestTxn(txn), names().map(|name| (name.into(), Bytes::new())).collect())
    }

    #[test]
    fn large_transactions_fit_with_their_guards() {
        for (keys, conditions, ranges) in [(1, 1, 1), (64, 1, 64), (65, 1, 1), (127, 1, 1), (128, 0, 128)] {
            let compare = vec![created_before("k".into(), Bytes::new(), 1); conditions];
            let (request, written) = txn(keys, compare);
            let guarded = Guarded::new(request, &written);
            assert_eq!(guarded.ranges.len(), ranges, "{keys} keys");
            let own = guarded.success.len().max(ranges);
            assert!(own + operations_max(guarded.success.iter()) <= OPERATIONS_MAX, "{keys} keys");
        }
        let (request, written) = txn(100, vec![created_before("k".into(), Bytes::new(), 1)]);
        assert_eq!(Guarded::new(request, &written).ranges, [("k000".into(), "k099\0".into())]);
    }
}
