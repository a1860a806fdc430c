//! v3lockpb.Lock (contract/semantics.md 12.1, 12.2).

use bytes::Bytes;
use proto::{
    etcdserverpb::{RangeRequest, ResponseHeader, TxnRequest, range_request::SortOrder},
    v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse},
};

use super::{
    claim::Claim,
    inner::{self, Inner, Prefix},
};
use crate::{call::Call, errors::Reason};
use serve::exchange::End;

pub(super) async fn lock(call: &mut Call) -> Result<(), End> {
    inner::waiting(call, async |inner: Inner, request: LockRequest| {
        let lease = inner.lease(request.lease).await?;
        let prefix = Prefix::of(&request.name);
        let key = prefix.key(lease);
        let header = acquire(&inner, &prefix, key.clone(), lease).await?;
        Ok(LockResponse { header, key })
    })
    .await
}

/// Creates the key, or reuses the existing key of the same lease, and waits until it is the oldest key.
async fn acquire(
    inner: &Inner,
    prefix: &Prefix,
    key: Bytes,
    lease: i64,
) -> Result<Option<ResponseHeader>, Reason> {
    let own = RangeRequest { key: key.clone(), keys_only: true, ..Default::default() };
    let oldest = RangeRequest { keys_only: true, ..prefix.first(SortOrder::Ascend) };
    let request = TxnRequest {
        compare: vec![inner::created_at(key.clone(), 0)],
        success: vec![inner::put(key.clone(), Bytes::new(), lease), inner::get(oldest.clone())],
        failure: vec![inner::get(own), inner::get(oldest)],
    };
    let reply = inner.create_key(request, key.clone()).await?;
    let revision = inner::claimed_at(&reply)?;
    if inner::row_of(&reply, 1).is_some_and(|owner| owner.create_revision == revision) {
        return Ok(reply.header);
    }
    // It contains the holder's key, which may be long.
    drop(reply);
    let claim = Claim::new(inner, key.clone(), revision);
    match inner.wait_for_turn(prefix, key, revision).await {
        Ok(turn) => {
            claim.keep();
            turn.map(|read| read.header).ok_or(Reason::SessionExpired)
        }
        Err(reason) => {
            claim.give_up().await;
            Err(reason)
        }
    }
}

pub(super) async fn unlock(call: &mut Call) -> Result<(), End> {
    inner::unary(call, async |inner: Inner, request: UnlockRequest| {
        let header = inner.delete(request.key).await?.header;
        Ok(UnlockResponse { header })
    })
    .await
}
