//! Lease calls that only the leader can answer. Other members forward them.

use std::pin::pin;

use futures_util::{
    FutureExt,
    stream::{FuturesOrdered, StreamExt},
};
use proto::etcdserverpb::LeaseKeepAliveRequest;

use crate::{
    body::{Charged, LeaseKeys},
    call::Call,
};
use serve::exchange::End;

/// Maximum number of unanswered renewals on one stream. A client with many leases sends many requests
/// together.
const AT_ONCE: usize = 64;
/// Memory of an unanswered renewal besides the copies of the token, in bytes.
const RENEWAL_BYTES: usize = 2 << 10;
/// A renewal that is forwarded to the leader has this many copies of the token.
const TOKEN_COPIES: usize = 3;
/// A reply with more keys is encoded while it is sent.
const KEYS_AT_ONCE: usize = 4096;

/// Sends one reply for each request, in order, until the client closes its side.
pub(super) async fn keep_alive(call: &mut Call) -> Result<(), End> {
    call.begin_stream()?;
    let member = call.thread.member.clone();
    let caller = call.take_caller();
    let renewal_bytes = RENEWAL_BYTES + TOKEN_COPIES * caller.token.as_ref().map_or(0, String::len);
    let mut under_way = FuturesOrdered::new();
    // The reason why no more requests are read. It is returned after all earlier requests have been answered.
    let mut end = None;
    loop {
        while end.is_none() && under_way.len() < AT_ONCE {
            let next = if under_way.is_empty() {
                call.next_request::<LeaseKeepAliveRequest>().await
            } else if call.hold_bytes(under_way.len() * renewal_bytes).is_err() {
                // Without memory, leases are renewed one after the other. A refusal would let them expire.
                break;
            } else {
                match call.next_request().now_or_never() {
                    Some(next) => next,
                    None => {
                        // Requests are read again after the next answer.
                        call.receiving = false;
                        break;
                    }
                }
            };
            match next {
                Ok(Some(request)) => {
                    if let Some(record) = call.record() {
                        record.renewal(request.id);
                    }
                    under_way.push_back(member.lease_keep_alive(caller.clone(), request));
                }
                Ok(None) => end = Some(Ok(())),
                Err(why) => end = Some(Err(why)),
            }
        }
        match call.exchange.wait(pin!(under_way.next())).await? {
            Some(reply) => call.send(&reply?).await?,
            None => return end.unwrap_or(Ok(())),
        }
    }
}

pub(super) async fn time_to_live(call: &mut Call) -> Result<(), End> {
    let request = call.unary_request().await?;
    call.admit(false)?;
    let member = call.thread.member.clone();
    let caller = call.take_caller();
    let reply = call.exchange.wait(pin!(member.lease_time_to_live(caller, request))).await??;
    if reply.keys.len() > KEYS_AT_ONCE {
        return Box::pin(call.send_body(Charged::new(LeaseKeys::new(reply), call.rows_charge())?)).await;
    }
    Box::pin(call.send(&reply)).await
}
