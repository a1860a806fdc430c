//! Requests that another member answers.

use std::sync::{Arc, atomic::Ordering::SeqCst};

use node::{Caller, Error};
use proto::etcdserverpb::{LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, Member};
use types::MemberId;

use super::{
    client::TIMEOUT,
    denied,
    fake::{self, Knobs},
};
use crate::{
    errors::Reason,
    forward::{AskLeader, Asked, Forward},
    member::MemberClient,
};

/// A leader that knows one key of each lease.
struct Leader;

impl AskLeader for Leader {
    fn renew(&self, _: MemberId, _: i64) -> Asked<i64> {
        Box::pin(async { None })
    }

    fn time_to_live(&self, _: MemberId, _: LeaseTimeToLiveRequest) -> Asked<LeaseTimeToLiveResponse> {
        let reply = LeaseTimeToLiveResponse { keys: vec!["k".into()], ..Default::default() };
        Box::pin(async { Some(Ok(reply)) })
    }

    fn promote(&self, _: MemberId, _: u64, _: Option<String>) -> Asked<Vec<Member>> {
        Box::pin(async { None })
    }
}

/// A member that lags behind may not know at first that a lease has keys which the caller may not read.
#[tokio::test]
async fn the_leaders_keys_need_permission_too() {
    let knobs = Arc::new(Knobs::default());
    knobs.auth.store(true, SeqCst);
    let forward = Forward { ask: Arc::new(Leader), timeout: TIMEOUT, member_id: MemberId(1) };
    let member = MemberClient { forward: Some(forward), ..fake::member(&knobs) };
    let request = LeaseTimeToLiveRequest { id: 5, keys: true };
    *knobs.lease_errors.lock().unwrap() = vec![denied(), Error::NotPrimary];
    let refused = member.lease_time_to_live(Caller::default(), request).await;
    assert_eq!(refused.unwrap_err(), Reason::PermissionDenied);
    *knobs.lease_errors.lock().unwrap() = vec![Error::NotPrimary, Error::NotPrimary];
    let reply = member.lease_time_to_live(Caller::default(), request).await.unwrap();
    assert_eq!(reply.keys, ["k"]);
}
