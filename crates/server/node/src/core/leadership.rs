//! This member's part in leader elections: raft's ticks, the first election, lost leaders, stalled disks,
//! transfers, better members.

use consensus::{Message, MessageKind};
use state::State;
use types::{MemberId, Moment};

use super::{
    Raft,
    contact::Contact,
    database_stall::DatabaseStall,
    first_election::FirstElection,
    local::Local,
    observations::Hearing,
    preference::Preference,
    silence::Silence,
    stall::{self, Stall},
    succession::Succession,
    timers::Timers,
    transfer::{Transfers, begin_transfer},
};
use crate::{
    api::{Outage, events::Cause},
    config::Config,
    log_thread::Journal,
};

/// See the module.
pub(super) struct Leadership {
    pub(super) timers: Timers,
    first_election: FirstElection,
    pub(super) silence: Silence,
    pub(super) hearing: Hearing,
    succession: Succession,
    stall: Stall,
    pub(super) database_stall: DatabaseStall,
    pub(super) transfers: Transfers,
    pub(super) preference: Preference,
    /// Until then, the lack of a leader is taken to be part of a hand-over.
    hand_over_ends: Option<Moment>,
    /// Why this member cannot serve.
    pub(super) outage: Option<Outage>,
}

impl Leadership {
    pub(super) fn new(config: &Config, now: Moment) -> Leadership {
        Leadership {
            timers: Timers::new(now, config),
            first_election: FirstElection::new(now, config),
            silence: Silence::default(),
            hearing: Hearing::default(),
            succession: Succession::default(),
            stall: Stall::default(),
            database_stall: DatabaseStall::default(),
            transfers: Transfers::default(),
            preference: Preference::default(),
            hand_over_ends: None,
            outage: None,
        }
    }

    /// Passes due ticks to raft, unless the disk is stalled, and replaces a lost leader. Returns whether a tick was due.
    pub(super) fn tick(&mut self, raft: &mut Raft, journal: &Journal, contact: Contact<'_>) -> bool {
        self.silence.look(contact.local);
        if self.hand_over_ends.take_if(|end| *end <= contact.local.now).is_some() {
            contact.local.summary.set_handing_over(false);
        }
        let ticks = self.timers.ticks_due(contact.local.now);
        if ticks > 0 {
            self.hearing.tick(MemberId(raft.leader()), contact);
        }
        for _ in 0..ticks {
            self.silence.tick(raft, contact);
            self.succession.tick(raft, contact);
            if !self.stall.may_tick(raft, journal, contact) {
                break;
            }
            raft.tick();
        }
        let may_lead = stall::log_stalled(journal, contact.local).is_none();
        self.succession.look(raft, &mut self.silence, may_lead, contact);
        self.first_election.hasten(raft, contact);
        ticks > 0
    }

    /// Hands the leadership over if another member is better. Must be called for each tick.
    pub(super) fn yield_to_better(&mut self, raft: &mut Raft, state: &State, contact: Contact<'_>) {
        self.preference.tick(raft, contact.local);
        if self.transfers.is_idle()
            && let Some(target) = self.preference.successor(raft, state, &self.silence, contact)
        {
            begin_transfer(target, Cause::Preferred, raft, contact.local);
        }
    }

    /// See [`Transfers::stop_asked`].
    pub(super) fn stop_asked(&mut self, raft: &mut Raft, contact: Contact<'_>) -> bool {
        let status = raft.status();
        let is_ready = |id: MemberId| {
            self.preference.is_up_to_date(id, &status, &self.silence, contact.local) && contact.is_fit(id)
        };
        self.transfers.stop_asked(raft, is_ready, contact)
    }

    /// Notices the election that a leader has asked for. Must be called before raft gets `message`.
    pub(super) fn notice_hand_over(&mut self, message: &Message, raft: &Raft, local: &Local) {
        let begins = match message.kind {
            MessageKind::TimeoutNow => message.term == raft.current_term(),
            _ => message.has_transfer_mark() && message.term > raft.current_term(),
        };
        if begins && raft.leader() != 0 {
            self.hand_over_ends = Some(local.now + local.config.election_timeout());
            local.summary.set_handing_over(true);
        }
    }

    /// Handles another member's campaign. Must be called before raft gets `request`.
    pub(super) fn rival(&mut self, request: &Message, raft: &mut Raft, contact: Contact<'_>) {
        match request.kind {
            MessageKind::PreVote => self.succession.pre_vote(request, raft, contact),
            _ => self.succession.vote(request, raft, contact),
        }
    }

    /// Member `id` refuses connections, so nothing should wait for it.
    pub(super) fn refused(&mut self, id: MemberId, raft: &mut Raft, contact: Contact<'_>) {
        if raft.basic_status().transferee == id.0 {
            // This ends the transfer, during which raft takes no proposals.
            raft.transfer_leader(raft.id());
        }
        self.succession.refused(id, raft, contact);
    }

    /// Deadline for the next wake-up.
    pub(super) fn next(&self, raft: &Raft, local: &Local) -> Moment {
        let succession = self.succession.next(raft, &self.silence, local);
        let others = [self.first_election.next(), self.transfers.next(), succession].into_iter().flatten();
        others.fold(self.timers.next(), Moment::min)
    }
}
