//! Enforces who may call a route ([`Access`]), before its handler runs.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, StatusCode, request::Parts};
use node::Caller;
use proto::etcdserverpb::{AuthUserListRequest, RangeRequest};
use routes::{Access, Route};
use serve::{Answer, Peer};

use crate::{config::Extent, gateway, thread::Thread};

/// How long a page that anyone may call waits for the core to tell whether the caller may see all of it.
const EXTENT_TIMEOUT: Duration = Duration::from_secs(2);

/// Decides whether the handler of `route` may run.
///
/// # Errors
/// The refusal.
pub(super) async fn admit(
    thread: &Thread,
    peer: &Peer,
    route: Route,
    request: &Parts,
) -> Result<Extent, Answer> {
    let caller = || caller_of(thread, peer, &request.headers);
    let has_users = thread.member.summary.auth_enabled();
    match route.access() {
        // These pages must also answer while the core is stuck.
        Access::AnyoneInPart if has_users => {
            let caller = caller();
            let reads_all = caller != Caller::default()
                && matches!(
                    tokio::time::timeout(EXTENT_TIMEOUT, check_reads_all(thread, caller)).await,
                    Ok(Ok(()))
                );
            if !reads_all {
                return Ok(Extent::Public);
            }
        }
        Access::Anyone | Access::AnyoneInPart | Access::AsTheCall => {}
        Access::TokenHolder => return Err(Answer::error(StatusCode::NOT_FOUND, "404 page not found")),
        Access::ReaderOfAll => check_reads_all(thread, caller()).await.map_err(refused)?,
        // Listing users serves as the check for root: only root may do it, which is verified at apply time.
        Access::Root => {
            let users = node::AuthCall::UserList(AuthUserListRequest {});
            thread.member.port.auth(caller(), users).await.map_err(refused)?;
        }
        Access::NotAUser | Access::Member | Access::MemberAlways => match &thread.common.peer_guard {
            Some(guard) => guard.admit(route, peer, request).await?,
            None if has_users || route.access() == Access::MemberAlways => {
                return Err(Answer::error(StatusCode::UNAUTHORIZED, "this member has no peers"));
            }
            None => {}
        },
    }
    Ok(Extent::Whole)
}

/// The identity with which a page calls the core.
pub(super) fn caller_of(thread: &Thread, peer: &Peer, headers: &HeaderMap) -> Caller {
    let token = gateway::token_of(headers);
    Caller { is_member: peer.is_member, ..thread.common.caller(token, peer.common_name.clone()) }
}

pub(super) fn refused(error: node::Error) -> Answer {
    gateway::refused(error.into()).into()
}

/// Fails unless the caller may read every key. The core checks this permission as for any read.
async fn check_reads_all(thread: &Thread, caller: Caller) -> Result<(), node::Error> {
    let everything = RangeRequest {
        key: Bytes::from_static(&[0]),
        range_end: Bytes::from_static(&[0]),
        limit: 1,
        keys_only: true,
        serializable: true,
        ..RangeRequest::default()
    };
    thread.member.port.range(caller, everything).await.map(drop)
}
