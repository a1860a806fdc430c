//! `--experimental-leasing-prefix`: answers linearizable reads without a request to etcd.
//!
//! A proxy that owns a key answers reads of that key from memory. It owns the key while the *ownership key*, `PREFIX` +
//! key, exists and is attached to the proxy's lease. Another proxy that wants to write the key first sets the ownership
//! key to `REVOKE`, and waits until the owner has deleted it. etcd's own proxies use the same keys, so both kinds can
//! serve one cluster.
//!
//! Calls with a token are always forwarded, since only etcd can check their permissions.

mod owner;
mod requests;
mod state;
mod writer;

use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;
use client::prefix_end;
use os::IgnorePoison;
use prost::Message;
use proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse, TxnRequest, request_op::Request};
use serve::Status;
use tokio::time::Instant;

use self::{
    requests::{created_before, get, held_by, op, pairs},
    state::{State, view},
};
use super::{store::Store, upstream::Caller};

/// The value that a proxy puts into an ownership key when it wants to write the owned key.
const REVOKE: &[u8] = b"REVOKE";

/// The owned keys. See the module's documentation.
pub(crate) struct Leasing {
    prefix: Bytes,
    state: Mutex<State>,
}

impl Leasing {
    pub(crate) fn new(prefix: &str) -> Leasing {
        Leasing { prefix: Bytes::copy_from_slice(prefix.as_bytes()), state: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().ignore_poison()
    }

    /// Drops the cached values. Callers may have other permissions now, so every key has to be read from etcd
    /// again.
    pub(crate) fn forget(&self) {
        let all = Bytes::from_static(b"\0");
        self.state().forget_copies(&[(all.clone(), all)]);
    }

    /// The ownership key of a key.
    fn claim_key(&self, key: &[u8]) -> Bytes {
        [&self.prefix, key].concat().into()
    }

    /// The ownership keys of a range.
    fn claim_range(&self, key: &Bytes, end: &Bytes) -> (Bytes, Bytes) {
        let end = match &end[..] {
            [] => Bytes::new(),
            [0] => prefix_end(&self.prefix).into(),
            end => self.claim_key(end),
        };
        (self.claim_key(key), end)
    }

    /// Answers a range. If this proxy owns the key, the reply comes from memory. Otherwise the proxy tries to take
    /// ownership of the key.
    pub(crate) async fn range(
        &self,
        store: &Store,
        caller: &Caller,
        request: &RangeRequest,
        message: Bytes,
    ) -> Result<Bytes, Status> {
        let one_key = request.range_end.is_empty() && request.revision == 0 && !request.key.is_empty();
        if !one_key || caller.token().is_some() {
            return store.range(caller, message).await;
        }
        let now = Instant::now();
        let (known, may_take) = {
            let state = self.state();
            (state.answer(request, now), state.may_take(&request.key, now))
        };
        match known {
            Some(reply) => Ok(reply.encode_to_vec().into()),
            None if request.serializable || !may_take => store.range(caller, message).await,
            None => Ok(self.take(store, caller, request).await?.encode_to_vec().into()),
        }
    }

    /// Reads a key and takes ownership in the same transaction, unless another proxy owns it.
    async fn take(
        &self,
        store: &Store,
        caller: &Caller,
        request: &RangeRequest,
    ) -> Result<RangeResponse, Status> {
        let (ticket, lease) = {
            let state = self.state();
            (state.writes.ticket(), state.lease_for_more(Instant::now()).unwrap_or_default())
        };
        let key = request.key.clone();
        let claim = self.claim_key(&request.key);
        let is_free = created_before(claim.clone(), Bytes::new(), 1);
        // Keys with a lease are never owned: the owning proxy would not be notified when the lease deletes the key.
        let stays = held_by(key.clone(), Bytes::new(), 0);
        let put = PutRequest { key: claim.clone(), lease, ..PutRequest::default() };
        let txn = TxnRequest {
            // Not sent if `lease` is 0 (see below), because the ownership key would never expire.
            compare: vec![is_free, stays],
            success: vec![get(key.clone(), Bytes::new()), op(Request::RequestPut(put))],
            failure: vec![get(key.clone(), Bytes::new()), get(claim, Bytes::new())],
        };
        if lease == 0 {
            return store.read(caller, request).await;
        }
        let reply = store.commit(caller, &txn).await?;
        let header = reply.header.unwrap_or_default();
        let mut pairs = pairs(&reply);
        let claim = pairs.pop().unwrap_or_default().pop();
        let pair = pairs.pop().unwrap_or_default().pop();
        let since = match claim {
            _ if reply.succeeded => Some(header.revision),
            Some(claim) if claim.lease == lease && claim.value != REVOKE => Some(claim.create_revision),
            _ => None,
        };
        if pair.as_ref().is_some_and(|pair| pair.lease != 0) {
            self.state().leave_alone(&key, Instant::now());
        } else if let Some(since) = since {
            self.state().keep(ticket, lease, &key, since, header, pair.clone());
        }
        Ok(view(request, header, pair))
    }
}
