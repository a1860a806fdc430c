//! Replaces a lost leader without waiting for raft's random timeouts.
//!
//! A follower gives up on its leader when the leader refuses connections, was removed, or has been silent for a
//! little more than an election timeout. The other voters then take turns to ask for pre-votes: by rank ([`Ranks`]), and
//! then in id order, starting after the leader's id. A member backs off if it learns of a rival with a better log, or with
//! an equal log and an earlier turn, so votes are rarely split.
//!
//! All this only decides when pre-votes are requested. Members that still hear the leader ignore them, so a false
//! alarm costs an election only if it affects a majority. If the turns elect no leader, raft's timeouts take over.

use std::time::Duration;

use consensus::{Message, RoleKind};
use telemetry::log;
use types::{
    MemberId, Moment,
    mutant::{self, Mutant},
};

use super::{
    Raft, contact::Contact, local::Local, observations, raft::leads, ranking::Ranks, silence::Silence,
};
use crate::api::events::{Cause, Observation};

/// Number of turns per tick.
const CAMPAIGNS_PER_TICK: u32 = 4;
/// Ticks until a member asks again, whether after its own attempt or after backing off.
const REPEAT_TICKS: u32 = 2;
/// How long members take turns, in election timeouts.
const TIMEOUTS_MAX: u32 = 2;

/// Why a follower gave up on its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    Refused,
    Removed,
    Silent,
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Succession {
    vacancy: Option<Vacancy>,
    /// Recent requests for pre-votes that came while this member still had a leader. Their senders may simply have
    /// noticed the loss of the leader a moment earlier.
    early: Vec<(Moment, Message)>,
    /// The leader, if it follows the rules of fast failover. Any other leader relies on its followers to wait for
    /// an election timeout, and renews leases meanwhile.
    replaceable: Option<MemberId>,
}

/// The state between the loss of a leader and the next election.
#[derive(Debug)]
struct Vacancy {
    lost: MemberId,
    /// Fixed when the leader is lost, and dropped at this member's second turn. Members can disagree on the ranks, as just
    /// after a restart. Two that each claim the first turn would split the votes again and again.
    ranks: Ranks,
    has_had_turn: bool,
    /// The turns only apply to the election that follows this term. Once that election has begun, another campaign
    /// would disturb it.
    term: u64,
    /// This member's next turn.
    campaign_at: Option<Moment>,
    until: Moment,
}

impl Vacancy {
    /// The position of a member in the order of turns.
    fn position(&self, id: MemberId) -> (usize, u64) {
        (self.ranks.of(id), id.0.wrapping_sub(self.lost.0))
    }

    /// How long this member waits for the members with earlier turns. `beaten` is skipped, because it cannot win.
    fn delay(&self, contact: Contact<'_>, beaten: Option<MemberId>) -> Duration {
        let own = self.position(contact.local.member_id);
        let comes_first = |id: &MemberId| *id != self.lost && self.position(*id) < own && Some(*id) != beaten;
        let voters = contact.cluster.voters().map(|voter| voter.id);
        let first = voters.filter(comes_first).filter(|id| contact.is_connected(*id)).count();
        contact.local.config.tick / CAMPAIGNS_PER_TICK * first as u32
    }

    fn postpone(&mut self, contact: Contact<'_>) {
        let local = contact.local;
        self.campaign_at = Some(local.now + local.config.tick * REPEAT_TICKS + self.delay(contact, None));
    }
}

/// The leader, if this member follows one and may use pre-votes.
fn followed(raft: &Raft, local: &Local) -> Option<MemberId> {
    (local.config.pre_vote && raft.leader() != 0 && !leads(raft)).then(|| MemberId(raft.leader()))
}

impl Succession {
    /// When [`Succession::look`] must be called next.
    pub(super) fn next(&self, raft: &Raft, silence: &Silence, local: &Local) -> Option<Moment> {
        match followed(raft, local) {
            Some(_) => silence.limit(local),
            None => self.vacancy.as_ref()?.campaign_at,
        }
    }

    /// Must be called for each tick, before raft gets it.
    pub(super) fn tick(&mut self, raft: &mut Raft, contact: Contact<'_>) {
        let Some(leader) = followed(raft, contact.local) else { return };
        // Raft's own timeout would start a campaign out of turn.
        raft.set_election_timeout(contact.local.config.election_ticks.saturating_mul(TIMEOUTS_MAX));
        if !contact.cluster.is_removed(leader) {
            self.replaceable = contact.peers.fails_over(leader).then_some(leader);
        } else if self.replaceable == Some(leader) {
            observations::observe(Observation::LeaderEnds(Cause::Removed), contact.local);
            self.give_up(leader, Loss::Removed, raft, contact);
        }
    }

    /// Member `id` refuses connections.
    pub(super) fn refused(&mut self, id: MemberId, raft: &mut Raft, contact: Contact<'_>) {
        if followed(raft, contact.local) == Some(id)
            && contact.peers.fails_over(id)
            && !mutant::is_on(Mutant::EvidenceIgnored)
        {
            self.give_up(id, Loss::Refused, raft, contact);
        }
    }

    /// Gives up on a silent leader, and campaigns if it is this member's turn and it `may_lead`.
    pub(super) fn look(
        &mut self,
        raft: &mut Raft,
        silence: &mut Silence,
        may_lead: bool,
        contact: Contact<'_>,
    ) {
        let local = contact.local;
        if let Some(leader) = followed(raft, local)
            && silence.limit(local).is_some_and(|limit| limit <= local.now)
        {
            silence.limit_reached();
            self.give_up(leader, Loss::Silent, raft, contact);
        }
        self.vacancy.take_if(|vacancy| raft.leader() != 0 || vacancy.until <= local.now);
        let Some(vacancy) = &mut self.vacancy else { return };
        if vacancy.campaign_at.take_if(|at| *at <= local.now).is_none() || vacancy.term != raft.current_term()
        {
            return;
        }
        if vacancy.has_had_turn {
            vacancy.ranks = Ranks::default();
        }
        vacancy.has_had_turn = true;
        vacancy.postpone(contact);
        if may_lead && contact.cluster.voters().any(|voter| voter.id == local.member_id) {
            // If raft's store fails, the next call to raft returns the error too.
            let _ = raft.campaign();
        }
    }

    fn give_up(&mut self, lost: MemberId, why: Loss, raft: &mut Raft, contact: Contact<'_>) {
        let local = contact.local;
        log!(Warn, "lost the leader",
        "local-member-id" => local.member_id.to_string(), "leader-member-id" => lost.to_string(),
        "reason" => match why {
            Loss::Refused => "it refuses connections",
            Loss::Removed => "it was removed from the cluster",
            Loss::Silent => "it is silent",
        });
        raft.stand_back();
        let until = local.now + local.config.election_timeout() * TIMEOUTS_MAX;
        let ranks = Ranks::of_successors(lost, contact);
        let mut vacancy =
            Vacancy { lost, ranks, has_had_turn: false, term: raft.current_term(), campaign_at: None, until };
        vacancy.campaign_at = Some(local.now + vacancy.delay(contact, None));
        self.vacancy = Some(vacancy);
        for (at, request) in std::mem::take(&mut self.early) {
            if local.now.since(at) < local.config.tick {
                self.pre_vote(&request, raft, contact);
                // Errors are ignored, because raft has already accepted this request once.
                let _ = raft.step(request);
            }
        }
    }

    /// Another member asks for a pre-vote. Raft gets the request afterwards.
    pub(super) fn pre_vote(&mut self, request: &Message, raft: &mut Raft, contact: Contact<'_>) {
        let local = contact.local;
        let rival = MemberId(request.from);
        if !contact.cluster.voters().any(|voter| voter.id == rival) {
            return;
        }
        if followed(raft, local).is_some() {
            self.early.retain(|(at, kept)| kept.from != rival.0 && local.now.since(*at) < local.config.tick);
            return self.early.push((local.now, request.clone()));
        }
        let is_open =
            |vacancy: &&mut Vacancy| vacancy.term == raft.current_term() && request.term > vacancy.term;
        let Some(vacancy) = self.vacancy.as_mut().filter(is_open) else { return };
        let last = raft.last_entry();
        let own = (last.term, last.index);
        let theirs = (request.log_term, request.index);
        let campaigns = raft.basic_status().soft_state.role == RoleKind::PreCandidate;
        if own > theirs {
            let campaign_at = local.now + vacancy.delay(contact, Some(rival));
            vacancy.campaign_at = Some(vacancy.campaign_at.map_or(campaign_at, |at| at.min(campaign_at)));
        } else if !campaigns {
            vacancy.postpone(contact);
        } else if own < theirs || vacancy.position(rival) < vacancy.position(local.member_id) {
            raft.stand_back();
            vacancy.postpone(contact);
        }
    }

    /// Another member asks for a vote. If this member is a candidate in the same term, the votes may be split, so
    /// both take another turn soon.
    pub(super) fn vote(&mut self, request: &Message, raft: &Raft, contact: Contact<'_>) {
        if let Some(vacancy) = &mut self.vacancy
            && request.term == raft.current_term()
            && raft.basic_status().soft_state.role == RoleKind::Candidate
        {
            vacancy.term = request.term;
            vacancy.postpone(contact);
        }
    }
}
