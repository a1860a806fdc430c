//! The node state that all roles share, and the sending of messages.

use std::collections::BTreeMap;

use types::{
    mutant::{self, Mutant},
    raft::HardState,
};

use super::replicate::Appending;
use crate::{
    Config, Divergence, EntryId, Level, LogLine, LogStore, Message, MessageKind, ReadState, StoreError,
    journal::Journal,
    log::{Backlog, RaftLog},
    message::NO_NODE,
    prng::Prng,
    tracker::Tracker,
};

/// The state that does not depend on the role.
#[derive(Debug)]
pub(crate) struct Core<S> {
    pub(super) config: Config,
    pub(super) term: u64,
    /// The member that this node has voted for in `term`; 0 if there is none.
    pub(super) vote: u64,
    pub(crate) log: RaftLog<S>,
    pub(super) tracker: Tracker,
    /// By follower. Only a leader has any.
    pub(crate) backlogs: BTreeMap<u64, Backlog>,
    /// Ticks since the last campaign or the last message from the leader; on a leader, since the last check
    /// of the quorum.
    pub(super) election_elapsed: u32,
    /// Number of ticks without a leader before this member campaigns. Random, and new for each term.
    pub(super) election_timeout: u32,
    pub(super) prng: Prng,
    /// Messages that can be sent immediately, never to this node.
    pub(super) outbox: Vec<Message>,
    /// Messages, possibly to this node, that must wait until everything that is unstable now is durable.
    pub(super) outbox_after_append: Vec<Message>,
    pub(super) read_states: Vec<ReadState>,
    pub(super) journal: Journal,
    /// The first failure of the store. The node then accepts no more inputs.
    pub(super) fault: Option<StoreError>,
}

impl<S: LogStore> Core<S> {
    pub(super) fn id(&self) -> u64 {
        self.config.id
    }

    pub(crate) fn hard_state(&self) -> HardState {
        HardState { term: self.term, vote: self.vote, commit: self.log.committed() }
    }

    /// Starts a term, or a new role in the same term. Everything known about other members is discarded.
    pub(super) fn reset(&mut self, term: u64) {
        if self.term != term {
            self.term = term;
            self.vote = NO_NODE;
        }
        self.election_elapsed = 0;
        self.election_timeout = self.config.election_ticks + self.prng.below(self.config.election_ticks);
        self.backlogs.clear();
        let own = self.id();
        let last = self.log.last().index;
        for (&id, progress) in &mut self.tracker.progress {
            progress.reset(if id == own { last } else { 0 }, last + 1);
        }
    }

    /// Queues a message. Messages that acknowledge state are held until that state is durable. Campaign messages and
    /// votes have their own term, as do proposals that are bound to a term. Reads have no term, and all other messages
    /// get the current term.
    pub(super) fn send(&mut self, mut message: Message) {
        use MessageKind::{PreVote, PreVoteResp, Vote, VoteResp};
        if message.from == NO_NODE {
            message.from = self.id();
        }
        match message.kind {
            Vote | VoteResp | PreVote | PreVoteResp => assert_ne!(message.term, 0, "a campaign without term"),
            MessageKind::Propose => {}
            MessageKind::ReadIndex => message.term = 0,
            _ => message.term = self.term,
        }
        if message.kind.needs_durable_state() {
            self.outbox_after_append.push(message);
        } else {
            assert_ne!(message.to, self.id(), "a {} to itself", message.kind);
            self.outbox.push(message);
        }
    }

    /// Acknowledges this leader's own entries to itself, after everything that is unstable now is durable.
    pub(super) fn acknowledge_own_append(&mut self) {
        let index = self.log.last().index;
        self.send(Message { index, ..Message::new(MessageKind::AppendResp, self.id()) });
    }

    /// Commits the entries that a quorum has, if the last of them belongs to the leader's own term (Raft
    /// thesis 3.6.2).
    pub(super) fn maybe_commit(&mut self) -> bool {
        let index = self.tracker.committed_index();
        let old = mutant::is_on(Mutant::OldTermCommitted);
        let term = if old { self.log.term_or_zero(index) } else { self.term };
        self.log.maybe_commit(EntryId { term, index })
    }

    /// Whether this leader has committed an entry of its own term, and therefore knows all committed entries.
    pub(super) fn has_committed_in_term(&self) -> bool {
        self.log.term_or_zero(self.log.committed()) == self.term
    }

    /// Whether this member may campaign: it is a voter, and no snapshot is about to replace its state.
    pub(super) fn is_promotable(&self) -> bool {
        self.tracker.may_lead(self.id()) && !self.log.has_pending_snapshot()
    }

    /// Records a failure of the store and stops the node.
    pub(crate) fn fail(&mut self, error: StoreError) {
        self.fault.get_or_insert(error);
    }

    /// Commits entries that the leader has committed.
    pub(super) fn commit_to(&mut self, index: u64) -> Result<(), Divergence> {
        self.log.commit_to(index)
    }

    /// Sends an append to all other members, with the entries that each member is missing.
    pub(super) fn broadcast_append(&mut self) {
        for id in self.tracker.others(self.id()) {
            self.append_to(id, Appending::EvenIfEmpty);
        }
    }
}

/// The outputs of a node besides its log.
pub(crate) struct Output {
    pub(crate) now: Vec<Message>,
    pub(crate) after_append: Vec<Message>,
    pub(crate) read_states: Vec<ReadState>,
}

/// Functions for the driver's side of the crate.
impl<S: LogStore> Core<S> {
    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    pub(crate) fn tracker(&self) -> &Tracker {
        &self.tracker
    }

    pub(crate) fn fault(&self) -> Option<&StoreError> {
        self.fault.as_ref()
    }

    pub(crate) fn has_output(&self) -> bool {
        !self.outbox.is_empty() || !self.outbox_after_append.is_empty() || !self.read_states.is_empty()
    }

    pub(crate) fn take_output(&mut self) -> Output {
        Output {
            now: std::mem::take(&mut self.outbox),
            after_append: std::mem::take(&mut self.outbox_after_append),
            read_states: std::mem::take(&mut self.read_states),
        }
    }

    pub(crate) fn take_log_lines(&mut self) -> Vec<LogLine> {
        self.journal.take()
    }

    pub(crate) fn set_log_level(&mut self, level: Level) {
        self.journal.set_threshold(level);
    }

    pub(crate) fn set_election_timeout(&mut self, ticks: u32) {
        self.election_timeout = ticks;
    }
}
