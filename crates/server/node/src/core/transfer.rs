//! Transfers leadership when a client asks for it, or before the leader stops.

use consensus::Status;
use proto::etcdserverpb::MoveLeaderResponse;
use telemetry::log;
use types::{MemberId, Moment};

use super::{
    Raft, contact::Contact, local::Local, observations, outbox::Outbox, raft::leads, ranking::Ranks,
};
use crate::api::{
    Error,
    call::Reply,
    events::{Cause, Observation},
    port::ReplyTo,
};
use crate::standing::Standing;

/// How long the old leader stays after a transfer, in heartbeat intervals. A member that does not know the
/// new leader yet still sends its proposals here, and they would be lost.
const LINGER_TICKS: u32 = 2;

/// Transfers that clients wait for, and the transfer that precedes this member's shutdown.
#[derive(Debug, Default)]
pub(super) struct Transfers {
    waiting: Vec<PendingTransfer>,
    /// This member stops once another member leads, or at this deadline.
    stop_at: Option<Moment>,
    /// Set once another member is the leader: the time at which this member stops. By then, the others know
    /// the new leader.
    handed_over: Option<Moment>,
}

#[derive(Debug)]
struct PendingTransfer {
    reply_to: ReplyTo,
    target: MemberId,
    begun: Moment,
    deadline: Moment,
}

/// Asks raft to transfer leadership to `target`.
pub(super) fn begin_transfer(target: MemberId, cause: Cause, raft: &mut Raft, local: &Local) {
    observations::observe(Observation::LeaderEnds(cause), local);
    let member = local.member_id.to_string();
    log!(Info, "leadership transfer starting",
        "local-member-id" => member.clone(), "current-leader-member-id" => member,
        "transferee-member-id" => target.to_string());
    raft.transfer_leader(target.0);
}

/// Of the other voters that respond and could lead, the one with the longest durable log, and the last index of that log.
pub(super) fn longest_log(status: &Status, contact: Contact<'_>) -> Option<(MemberId, u64)> {
    let voters = status.config.voters.ids();
    let others = status
        .progress
        .iter()
        .filter(|(id, progress)| **id != status.basic.id && progress.recent_active && voters.contains(id))
        .filter(|(id, _)| contact.is_fit(MemberId(**id)));
    let (id, progress) = others.max_by_key(|(_, progress)| progress.matched)?;
    Some((MemberId(*id), progress.matched))
}

impl Transfers {
    /// Removes and returns all waiting clients.
    pub(super) fn drain(&mut self) -> Vec<ReplyTo> {
        self.waiting.drain(..).map(|waiting| waiting.reply_to).collect()
    }

    /// Whether no client waits for a transfer, and this member is not stopping.
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.stop_at.is_none()
    }

    /// When [`Transfers::stop_due`] may change. It needs its own timer, because housekeeping runs too rarely.
    pub(super) fn next(&self) -> Option<Moment> {
        self.handed_over.or(self.stop_at)
    }

    /// Transfers leadership to a voter. The client gets its answer when that member has become the leader.
    pub(super) fn move_leader(
        &mut self,
        reply_to: ReplyTo,
        target: MemberId,
        raft: &mut Raft,
        contact: Contact<'_>,
        outbox: &mut Outbox,
    ) {
        if !leads(raft) {
            return outbox.reply(reply_to, Err(Error::NotLeader));
        }
        if !contact.cluster.voters().any(|member| member.id == target) {
            return outbox.reply(reply_to, Err(Error::BadLeaderTransferee));
        }
        let local = contact.local;
        begin_transfer(target, Cause::Asked, raft, local);
        self.waiting.push(PendingTransfer { reply_to, target, begun: local.now, deadline: local.deadline() });
        self.leader_is(MemberId(raft.leader()), local, outbox);
    }

    /// `leader` has become leader: answers the clients that waited for that.
    pub(super) fn leader_is(&mut self, leader: MemberId, local: &Local, outbox: &mut Outbox) {
        for waiting in self.waiting.extract_if(.., |waiting| waiting.target == leader) {
            log!(Info, "leadership transfer finished",
                "local-member-id" => local.member_id.to_string(),
                "new-leader-member-id" => leader.to_string(),
                "took" => log::duration(local.now.since(waiting.begun)));
            let reply = MoveLeaderResponse { header: None };
            outbox.reply(waiting.reply_to, Ok(Reply::MoveLeader(reply)));
        }
        if self.stop_at.is_some() && leader != MemberId(0) && leader != local.member_id {
            self.handed_over.get_or_insert(local.now + LINGER_TICKS * local.config.tick);
        }
    }

    /// Whether this member, which was asked to stop, may stop now: it has transferred leadership, or waited
    /// long enough.
    pub(super) fn stop_due(&self, local: &Local) -> bool {
        let handed_over = self.handed_over.is_some_and(|at| at <= local.now);
        let given_up = !handed_over && self.stop_at.is_some_and(|at| at <= local.now);
        if given_up {
            log_failure(local, &Error::TimeoutLeaderTransfer);
        }
        handed_over || given_up
    }

    /// Refuses the clients that have waited too long. Returns `true` when this member must stop without a
    /// transfer.
    pub(super) fn expire(&mut self, raft: &Raft, local: &Local, outbox: &mut Outbox) -> bool {
        for waiting in self.waiting.extract_if(.., |waiting| waiting.deadline <= local.now) {
            outbox.reply(waiting.reply_to, Err(Error::TimeoutLeaderTransfer));
        }
        // Raft aborts a transfer after an election timeout.
        let given_up = self.stop_at.is_some() && leads(raft) && raft.basic_status().transferee == 0;
        if given_up {
            log_failure(local, &Error::TimeoutLeaderTransfer);
        }
        given_up
    }

    /// Handles a request to stop. A leader first transfers leadership, so that no election is needed. Returns
    /// `true` when the member can stop immediately. `is_ready` tells whether a follower could take over at once.
    pub(super) fn stop_asked(
        &mut self,
        raft: &mut Raft,
        is_ready: impl Fn(MemberId) -> bool,
        contact: Contact<'_>,
    ) -> bool {
        if self.stop_at.is_some() {
            return false;
        }
        let local = contact.local;
        let member = local.member_id.to_string();
        let leader = MemberId(raft.leader()).to_string();
        if !leads(raft) {
            log!(Info, "skipped leadership transfer; local server is not leader",
                "local-member-id" => member, "current-leader-member-id" => leader);
            return true;
        }
        let voters: Vec<MemberId> = contact.cluster.voters().map(|member| member.id).collect();
        if voters.len() < 2 {
            log!(Info, "skipped leadership transfer for single voting member cluster",
                "local-member-id" => member, "current-leader-member-id" => leader);
            return true;
        }
        let others: Vec<MemberId> =
            voters.into_iter().filter(|id| *id != local.member_id && contact.is_connected(*id)).collect();
        let ranks = Ranks::among(&others, contact);
        // A member that has just started has not measured its distance yet, and may be nearer than one that is known to be far.
        let is_far = |id: MemberId| contact.peers.standing(id).is_some_and(Standing::is_far);
        // Among equals, the member that has been connected longest is chosen, as in etcd.
        let order = |id: &MemberId| {
            (!is_ready(*id), ranks.of(*id), is_far(*id), contact.peers.active_since(*id), *id)
        };
        let Some(target) = others.into_iter().min_by_key(order) else {
            log_failure(local, &Error::Unhealthy);
            return true;
        };
        begin_transfer(target, Cause::Stopping, raft, local);
        self.stop_at = Some(local.deadline());
        false
    }
}

fn log_failure(local: &Local, error: &Error) {
    log!(Warn, "leadership transfer failed", "local-member-id" => local.member_id.to_string(),
        "error" => format!("etcdserver: {error}"));
}
