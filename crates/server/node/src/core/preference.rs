//! Moves the leadership to a better member: one with a higher priority, or one that is nearer to a quorum.
//!
//! Votes never depend on this. Any voter may win an election, because it may be the only one with the newest entry. It
//! then hands over with raft's ordinary transfer.
//!
//! A hand-over interrupts writes and extends all leases, so the better member must have been up to date for a while, and
//! that time doubles with each hand-over to it. The exception is a member that was there when this leader was elected,
//! and only lacked entries: it gets the leadership as soon as it has caught up, unless the last hand-over to it has failed.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use consensus::{Message, Status};
use state::State;
use types::{
    MemberId, Moment,
    mutant::{self, Mutant},
};

use super::{
    Raft, contact::Contact, local::Local, observations, raft::leads, ranking::Ranks, silence::Silence,
};
use crate::api::events::Cause;

/// A follower is up to date if it has responded within this many ticks, and has all that was committed before them.
const LAG_TICKS_MAX: u32 = 3;
/// How long a better member must be up to date before the first hand-over to it, in election timeouts.
const STEADY_TIMEOUTS: u32 = 10;
/// How often that time doubles.
const DOUBLINGS_MAX: u32 = 5;
/// Hand-overs to a member are forgotten after this many election timeouts without another one.
const FORGET_TIMEOUTS: u32 = 1800;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Preference {
    /// The last leader that was known at a tick.
    last_leader: Option<MemberId>,
    /// The last term that this member was offered because it is the better member.
    preferred_in: Option<u64>,
    /// The targets of hand-overs that have not been seen to lead since.
    unconfirmed: BTreeSet<MemberId>,
    hold: Option<Hold>,
    /// `None` on a follower.
    tenure: Option<Tenure>,
    backoffs: BTreeMap<MemberId, Backoff>,
}

/// An operator wants this member to stay the leader.
#[derive(Clone, Copy, Debug)]
struct Hold {
    term: u64,
    until: Moment,
}

/// The recent hand-overs of this member to another one, whether they succeeded or not.
#[derive(Clone, Copy, Debug)]
struct Backoff {
    attempts: u32,
    last_at: Moment,
}

/// The state of a leader in one term.
#[derive(Debug)]
struct Tenure {
    term: u64,
    since: Moment,
    predecessor: Option<MemberId>,
    /// Whether the exception for members that were there at the election still applies.
    may_hurry: bool,
    /// The commit index at the last ticks, the oldest first. Empty until an entry of this term is committed.
    commits: VecDeque<u64>,
    /// Since when each better member has been up to date.
    steady_since: BTreeMap<MemberId, Moment>,
}

impl Preference {
    /// The leader asks this member to take over. Must be called before raft gets `offer`.
    pub(super) fn offered(&mut self, offer: &Message, raft: &Raft, contact: Contact<'_>) {
        if offer.term != raft.current_term() || leads(raft) {
            return;
        }
        let term = offer.term.saturating_add(1);
        let is_asked = match observations::hand_over_cause(offer) {
            Cause::Asked => true,
            Cause::Preferred => {
                self.preferred_in = Some(term);
                false
            }
            // etcd gives no reason, so an operator may have asked.
            Cause::HandedOver => contact.peers.standing(MemberId(offer.from)).is_none(),
            _ => false,
        };
        let local = contact.local;
        self.hold = is_asked.then(|| Hold { term, until: local.now + local.config.leader_hold });
    }

    /// Keeps the leadership here for `duration`, in place of any earlier hold. Has no effect on a follower.
    pub(super) fn hold(&mut self, duration: Duration, raft: &Raft, local: &Local) {
        if leads(raft) {
            self.hold = Some(Hold { term: raft.current_term(), until: local.now + duration });
            local.summary.set_leadership_held(duration);
        }
    }

    /// Must be called for each tick, before [`Preference::successor`].
    pub(super) fn tick(&mut self, raft: &Raft, local: &Local) {
        local.summary.set_leadership_held(self.held_for(raft, local.now));
        let memory = local.config.election_timeout() * FORGET_TIMEOUTS;
        self.backoffs.retain(|_, backoff| local.now.since(backoff.last_at) < memory);
        let term = raft.current_term();
        let predecessor = self.last_leader;
        if raft.leader() != 0 {
            self.last_leader = Some(MemberId(raft.leader()));
            self.unconfirmed.remove(&MemberId(raft.leader()));
        }
        self.tenure.take_if(|tenure| !leads(raft) || tenure.term != term);
        if !leads(raft) {
            return;
        }
        let tenure = self.tenure.get_or_insert_with(|| Tenure {
            term,
            since: local.now,
            predecessor,
            // Otherwise members with outdated standings could pass the leadership around in a circle.
            may_hurry: self.preferred_in != Some(term),
            commits: VecDeque::new(),
            steady_since: BTreeMap::new(),
        });
        let commit = raft.basic_status().hard_state.commit;
        if raft.term(commit) == Ok(term) {
            tenure.commits.push_back(commit);
        }
        if tenure.commits.len() > LAG_TICKS_MAX as usize + 1 {
            tenure.commits.pop_front();
        }
    }

    fn held_for(&self, raft: &Raft, now: Moment) -> Duration {
        let hold =
            self.hold.filter(|hold| leads(raft) && hold.term == raft.current_term() && now < hold.until);
        hold.map_or(Duration::ZERO, |hold| hold.until.since(now))
    }

    /// Whether a follower of this leader is up to date.
    pub(super) fn is_up_to_date(
        &self,
        id: MemberId,
        status: &Status,
        silence: &Silence,
        local: &Local,
    ) -> bool {
        let needed = self.tenure.as_ref().and_then(|tenure| tenure.commits.front());
        let progress = status.progress.get(&id.0);
        let is_recent = |at: Moment| local.now.since(at) <= local.config.tick * LAG_TICKS_MAX;
        progress.zip(needed).is_some_and(|(progress, needed)| progress.matched >= *needed)
            && silence.answered_at(id).is_some_and(is_recent)
    }

    /// The member to which this leader should hand over now. The hand-over counts as attempted.
    pub(super) fn successor(
        &mut self,
        raft: &Raft,
        state: &State,
        silence: &Silence,
        contact: Contact<'_>,
    ) -> Option<MemberId> {
        self.tenure.as_ref()?;
        let local = contact.local;
        let own = contact.peers.standing(local.member_id)?;
        let is_better = |id: &MemberId| contact.peers.standing(*id).is_some_and(|other| other.displaces(own));
        let mut better: Vec<MemberId> =
            contact.cluster.voters().map(|voter| voter.id).filter(is_better).collect();
        if !better.is_empty() {
            let status = raft.status();
            better.retain(|id| self.is_up_to_date(*id, &status, silence, local));
        }
        let is_held = !self.held_for(raft, local.now).is_zero();
        let tenure = self.tenure.as_mut()?;
        tenure.steady_since.retain(|id, _| better.contains(id));
        for id in &better {
            tenure.steady_since.entry(*id).or_insert(local.now);
        }
        // A change of membership that is lost with its leader is not proposed again, so it would fail.
        let status = raft.basic_status();
        if is_held || status.transferee != 0 || status.pending_conf_index > state.applied() {
            return None;
        }
        let has_failed = |id| self.unconfirmed.contains(&id) && !mutant::is_on(Mutant::HandOverToCutOff);
        let is_due_at_once = |id| tenure.is_due_at_once(id, contact) && !has_failed(id);
        better.retain(|id| is_due_at_once(*id) || tenure.is_steady(*id, self.backoffs.get(id), local));
        let ranks = Ranks::among(&better, contact);
        let target = better.into_iter().min_by_key(|id| ranks.of(*id))?;
        if !is_due_at_once(target) {
            let attempts = self.backoffs.get(&target).map_or(0, |backoff| backoff.attempts);
            self.backoffs
                .insert(target, Backoff { attempts: attempts.saturating_add(1), last_at: local.now });
        }
        self.unconfirmed.insert(target);
        tenure.may_hurry = false;
        tenure.steady_since.clear();
        Some(target)
    }
}

impl Tenure {
    /// Whether the member was there at the election, and is not the leader that had to be replaced.
    fn is_due_at_once(&self, id: MemberId, contact: Contact<'_>) -> bool {
        let priority = contact.local.config.leader_priority;
        let has_reason = match self.predecessor {
            Some(predecessor) => predecessor != id,
            // Round trips that were measured while the members started may be far too long.
            None => contact.peers.standing(id).is_some_and(|other| other.priority > priority),
        };
        // Writes that were lost with the previous leader finish first, so that none waits through both changes.
        let has_served = self.commits.len() > LAG_TICKS_MAX as usize;
        self.may_hurry && has_served && has_reason && contact.is_connected_since(id, self.since)
    }

    fn is_steady(&self, id: MemberId, backoff: Option<&Backoff>, local: &Local) -> bool {
        let doublings = backoff.map_or(0, |backoff| backoff.attempts.min(DOUBLINGS_MAX));
        let needed = local.config.election_timeout() * (STEADY_TIMEOUTS << doublings);
        self.steady_since.get(&id).is_some_and(|since| local.now.since(*since) >= needed)
    }
}
