//! This member's part in leader elections: raft's ticks, the first election, lost leaders, stalled disks,
//! transfers.

use consensus::{Message, MessageKind};
use types::{MemberId, Moment};

use super::{
    Raft,
    contact::Contact,
    first_election::FirstElection,
    local::Local,
    silence::Silence,
    stall::{self, Stall},
    succession::Succession,
    timers::Timers,
    transfer::Transfers,
};
use crate::{api::Outage, config::Config, log_thread::Journal};

/// See the module.
pub(super) struct Leadership {
    pub(super) timers: Timers,
    first_election: FirstElection,
    pub(super) silence: Silence,
    succession: Succession,
    stall: Stall,
    pub(super) transfers: Transfers,
    /// Why this member cannot serve.
    pub(super) outage: Option<Outage>,
    /// Whether this member's stalled disk has kept calls waiting while the other members made progress.
    pub(super) is_left_behind: bool,
}

impl Leadership {
    pub(super) fn new(config: &Config, now: Moment) -> Leadership {
        Leadership {
            timers: Timers::new(now, config),
            first_election: FirstElection::new(now, config),
            silence: Silence::default(),
            succession: Succession::default(),
            stall: Stall::default(),
            transfers: Transfers::default(),
            outage: None,
            is_left_behind: false,
        }
    }

    /// Passes due ticks to raft, unless the disk is stalled, and replaces a lost leader.
    pub(super) fn tick(&mut self, raft: &mut Raft, journal: &Journal, contact: Contact<'_>) {
        self.silence.look(contact.local);
        for _ in 0..self.timers.ticks_due(contact.local.now) {
            self.silence.tick(raft, contact);
            self.succession.tick(raft, contact);
            if !self.stall.may_tick(raft, journal, contact.local) {
                break;
            }
            raft.tick();
        }
        let may_lead = stall::disk_stalled(journal, contact.local).is_none();
        self.succession.look(raft, &mut self.silence, may_lead, contact);
        self.first_election.hasten(raft, contact);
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
