//! Proposals that are not applied in time.

use types::{MemberId, Moment};

use super::{Doubt, Origin, Proposals};
use crate::{
    api::Error,
    core::{Raft, contact::Contact, outbox::Outbox},
};

/// Capacity to keep when no client is waiting.
const WAITERS_KEPT: usize = 4096;

impl Proposals {
    /// Answers all waiting clients, because the member is stopping.
    pub(in crate::core) fn stop(&mut self, outbox: &mut Outbox) {
        self.waiting = 0;
        for waiter in self.waiters.drain(..).flatten() {
            waiter.doubt(Doubt::Stopped, outbox);
        }
    }

    /// Raft has learned of a new leader.
    pub(in crate::core) fn leader_found(&mut self, now: Moment) {
        self.leader_known_since = now;
    }

    /// Refuses the proposals that have timed out.
    pub(in crate::core) fn expire(&mut self, raft: &Raft, contact: Contact<'_>, outbox: &mut Outbox) {
        let timeout = contact.local.config.request_timeout();
        let now = contact.local.now;
        let waiting = self.waiting;
        // All timeouts are equal, so the first client is the one that waits longest.
        while let Some(Some(first)) = self.waiters.front()
            && first.since + timeout <= now
        {
            let id = self.first_id;
            let Some(waiter) = self.take_waiter(id) else { break };
            let doubt = self.why_late(waiter.since, raft, contact);
            let refusal = if waiter.change.is_none() { Error::Unproposed } else { doubt.into() };
            waiter.fail(refusal, doubt, outbox);
        }
        if self.waiting < waiting {
            self.drop_abandoned();
        }
        if self.waiters.is_empty() {
            // The queue grows when one client keeps waiting while many later clients are answered.
            self.waiters.shrink_to(WAITERS_KEPT);
        }
        self.forwarded.expire(now, timeout);
        self.changes.expire(now, timeout);
    }

    /// Drops the queued proposals whose clients have given up.
    pub(super) fn drop_abandoned(&mut self) {
        let mut gathered = std::mem::take(&mut self.gathered);
        gathered.retain(|proposal| proposal.origin != Origin::Client || self.is_awaited(proposal.id));
        self.gathered_bytes = gathered.iter().map(|proposal| proposal.data.len() as u64).sum();
        self.gathered = gathered;
    }

    /// Why a proposal made at `since` was not applied in time (contract/errors.tsv, ErrGRPCTimeout*).
    fn why_late(&self, since: Moment, raft: &Raft, contact: Contact<'_>) -> Doubt {
        let leader = MemberId(raft.leader());
        let known = self.leader_known_since;
        if since < known && known < since + 2 * contact.local.config.election_timeout() {
            Doubt::LeaderFailure
        } else if leader == MemberId(0) || contact.is_kept_with(leader, since) {
            Doubt::Timeout
        } else {
            Doubt::ConnectionLost
        }
    }
}
