//! The interface through which the calls of one network thread reach the running member.

use std::{sync::Arc, time::Duration};

use node::{Caller, Error, NodeHandle};
use proto::etcdserverpb as pb;

use crate::{
    errors::Reason,
    forward::{AskLeader, Forward, Repeat},
    port::{Port, Summary, connect},
};

/// A client of the running member, for one network thread. Futures may be dropped at any time. That discards
/// the answer, and a write that is not proposed by then never will be.
#[derive(Clone)]
pub struct MemberClient {
    pub(crate) port: Port,
    pub(crate) summary: Summary,
    /// `None` when this member must answer by itself.
    pub(crate) forward: Option<Forward>,
}

impl MemberClient {
    /// A client for the calling thread. If this member is not the leader, requests that only the leader can answer are
    /// refused.
    pub fn new(handle: &NodeHandle) -> MemberClient {
        let (port, summary) = connect(handle);
        MemberClient::of(port, summary)
    }

    /// Like [`MemberClient::new`], but forwards leader-only requests to the leader, with the timeout `timeout`.
    pub fn forwarding(handle: &NodeHandle, ask: Arc<dyn AskLeader>, timeout: Duration) -> MemberClient {
        let member_id = handle.summary().member_id;
        MemberClient { forward: Some(Forward { ask, timeout, member_id }), ..MemberClient::new(handle) }
    }

    pub(crate) fn of(port: Port, summary: Summary) -> MemberClient {
        MemberClient { port, summary, forward: None }
    }

    /// This member's response header, for a reply whose content comes from another member.
    async fn header(&self) -> Result<pb::ResponseHeader, Error> {
        let status = self.port.status(Caller::internal(), pb::StatusRequest {}).await?;
        Ok(status.header.unwrap_or_default())
    }

    /// Renews a lease once. The returned TTL is 0 if the lease no longer exists.
    ///
    /// # Errors
    /// Returns why the request failed.
    pub(crate) async fn lease_keep_alive(
        &self,
        caller: Caller,
        request: pb::LeaseKeepAliveRequest,
    ) -> Result<pb::LeaseKeepAliveResponse, Reason> {
        let id = request.id;
        let own = async || self.port.lease_keep_alive(caller.clone(), pb::LeaseKeepAliveRequest { id }).await;
        let forward = match (own().await, &self.forward) {
            (Err(Error::NotPrimary), Some(forward)) => forward,
            (answer, _) => return Ok(answer?),
        };
        // Created before the renewal, because the revision in the reply must not be later than the revision
        // at which the lease was found to be gone.
        let header = Some(self.header().await?);
        let own = async || Ok(own().await?.ttl);
        let ttl =
            forward.run(&self.summary, Repeat::Harmless, own, |ask, leader| ask.renew(leader, id)).await?;
        Ok(pb::LeaseKeepAliveResponse { header, id, ttl })
    }

    /// The remaining time of a lease.
    ///
    /// # Errors
    /// Returns why the request failed.
    pub(crate) async fn lease_time_to_live(
        &self,
        caller: Caller,
        request: pb::LeaseTimeToLiveRequest,
    ) -> Result<pb::LeaseTimeToLiveResponse, Reason> {
        let pb::LeaseTimeToLiveRequest { id, keys } = request;
        let asked = || pb::LeaseTimeToLiveRequest { id, keys };
        let own = async || self.port.lease_time_to_live(caller.clone(), asked()).await;
        let forward = match (own().await, &self.forward) {
            (Err(Error::NotPrimary), Some(forward)) => forward,
            (answer, _) => return Ok(answer?),
        };
        let ask = |ask: &dyn AskLeader, leader| ask.time_to_live(leader, asked());
        let reply = forward.run(&self.summary, Repeat::Harmless, own, ask).await?;
        if keys && self.summary.auth_enabled() {
            // The leader answers without checking permissions. This member checked them above, but may not have known
            // all keys of the lease yet. After a linearizable read it knows every key in the reply, and checks again.
            let barrier = pb::MemberListRequest { linearizable: true };
            self.port.member_list(Caller::internal(), barrier).await?;
            match self.port.lease_time_to_live(caller, request).await {
                Ok(_) | Err(Error::NotPrimary) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(pb::LeaseTimeToLiveResponse { header: Some(self.header().await?), ..reply })
    }

    /// Makes a learner a voter.
    ///
    /// # Errors
    /// Returns why the request failed.
    pub(crate) async fn member_promote(
        &self,
        caller: Caller,
        request: pb::MemberPromoteRequest,
    ) -> Result<pb::MemberPromoteResponse, Reason> {
        let id = request.id;
        let own = async || self.port.member_promote(caller.clone(), pb::MemberPromoteRequest { id }).await;
        let forward = match (own().await, &self.forward) {
            (Err(Error::NotLeader), Some(forward)) => forward,
            (answer, _) => return Ok(answer?),
        };
        let own = async || Ok(own().await?.members);
        let ask = |ask: &dyn AskLeader, leader| ask.promote(leader, id, caller.token.clone());
        let members = forward.run(&self.summary, Repeat::Harmful, own, ask).await?;
        // Replies about membership have no revision (contract/semantics.md 8.8).
        let header = Some(pb::ResponseHeader { revision: 0, ..self.header().await? });
        Ok(pb::MemberPromoteResponse { header, members })
    }
}
