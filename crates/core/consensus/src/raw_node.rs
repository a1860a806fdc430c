//! The node as its driver uses it. This module contains inputs and status; `work` hands out work to the driver and
//! takes its completion reports.

mod backlogs;
mod work;

use bytes::Bytes;
use types::raft::{ConfState, Entry, HardState};

use crate::{
    AnyConfChange, BasicStatus, ConfChangeV2, Config, EntryId, Error, Level, LogLine, LogStore, Message,
    MessageKind, SoftState, StartError, Status, StoreError,
    conf_change::ConfChangeError,
    message::NO_NODE,
    raft::{Raft, Role},
};
use work::Advance;

/// The Raft algorithm of one member. Its methods are the inputs, and [`crate::Ready`] contains the outputs;
/// see the crate's documentation for the loop around it. It is used by a single owner, without
/// synchronization.
#[derive(Debug)]
pub struct RawNode<S> {
    raft: Raft<S>,
    /// The state that the driver knows from earlier Readys.
    known_soft_state: SoftState,
    known_hard_state: HardState,
    asynchronous: bool,
    applies_unstable: bool,
    /// The work for `advance`; always empty with asynchronous storage writes.
    on_advance: Option<Advance>,
}

impl<S: LogStore> RawNode<S> {
    /// Creates a node from the state in `store`. It is a follower without a leader.
    ///
    /// # Errors
    /// Fails if settings or stored state are invalid, or the store cannot be read.
    pub fn new(config: Config, store: S) -> Result<RawNode<S>, StartError> {
        let asynchronous = config.async_storage_writes;
        let raft = Raft::new(config, store)?;
        let mut node = RawNode {
            raft,
            known_soft_state: SoftState::default(),
            known_hard_state: HardState::default(),
            asynchronous,
            applies_unstable: !asynchronous,
            on_advance: None,
        };
        node.known_soft_state = node.soft_state();
        node.known_hard_state = node.raft.core.hard_state();
        Ok(node)
    }

    /// The id of this member.
    pub fn id(&self) -> u64 {
        self.raft.core.config().id
    }

    /// The store, for reading.
    pub fn store(&self) -> &S {
        &self.raft.core.log.store
    }

    /// The store, for appending the entries of a [`crate::Ready`], for compactions, and for creating
    /// snapshots.
    pub fn store_mut(&mut self) -> &mut S {
        &mut self.raft.core.log.store
    }

    /// The failure of the store, after which this node accepts no more inputs.
    pub fn fault(&self) -> Option<&StoreError> {
        self.raft.core.fault()
    }

    /// Takes the log lines since the last call. At most a few thousand are kept.
    pub fn take_log_lines(&mut self) -> Vec<LogLine> {
        self.raft.core.take_log_lines()
    }

    /// Discards lines below this level from now on.
    pub fn set_log_level(&mut self, level: Level) {
        self.raft.core.set_log_level(level);
    }

    /// Advances the time by one tick, which may start a campaign or send heartbeats.
    pub fn tick(&mut self) {
        if self.fault().is_none() {
            self.raft.tick();
        }
    }

    /// Handles a message from another member.
    ///
    /// # Errors
    /// See [`Error`]. The member must stop after `Diverged` or `Store`; other errors change nothing.
    pub fn step(&mut self, message: Message) -> Result<(), Error> {
        self.input(|raft| raft.step_remote(message))
    }

    /// Handles a message from this node to itself. It comes from [`crate::AppendWork::responses`], and must be passed
    /// after that work is durable. [`RawNode::persisted`] does this for all such messages.
    ///
    /// # Errors
    /// Returns `UnknownPeer` if this node was removed in the meantime, and `Malformed` for a message that this node
    /// would not send to itself.
    pub fn step_own(&mut self, message: Message) -> Result<(), Error> {
        self.input(|raft| raft.step_own(message))
    }

    fn input(&mut self, input: impl FnOnce(&mut Raft<S>) -> Result<(), Error>) -> Result<(), Error> {
        self.refuse_after_fault()?;
        input(&mut self.raft)?;
        self.refuse_after_fault()
    }

    fn refuse_after_fault(&self) -> Result<(), Error> {
        self.fault().map_or(Ok(()), |fault| Err(Error::Store(fault.clone())))
    }

    /// Proposes an entry. A follower forwards it to the leader.
    ///
    /// # Errors
    /// Returns `ProposalDropped`. An accepted proposal may still be lost.
    pub fn propose(&mut self, data: Bytes) -> Result<(), Error> {
        self.propose_entries(vec![Entry { data, ..Entry::default() }], 0, 0)
    }

    /// Proposes several entries together: they are sent in one append per follower and keep their order.
    /// Either all of them are accepted or none.
    ///
    /// # Errors
    /// Returns `ProposalDropped`. Accepted proposals may still be lost.
    pub fn propose_batch(&mut self, batch: impl IntoIterator<Item = Bytes>) -> Result<(), Error> {
        self.propose_entries(batch.into_iter().map(|data| Entry { data, ..Entry::default() }).collect(), 0, 0)
    }

    /// Like [`RawNode::propose_batch`], but the entries get the current term or are lost: no member forwards them to a
    /// later leader. So if a caller applies an entry of a later term without having seen these entries, it may safely
    /// propose them again. This requires support from the leader; upstream does not implement it. A follower's
    /// message has `number` in its field `index`, which raft does not read.
    ///
    /// # Errors
    /// Returns `ProposalDropped`. Accepted proposals may still be lost.
    pub fn propose_in_term(
        &mut self,
        number: u64,
        batch: impl IntoIterator<Item = Bytes>,
    ) -> Result<(), Error> {
        let entries = batch.into_iter().map(|data| Entry { data, ..Entry::default() }).collect();
        self.propose_entries(entries, self.current_term(), number)
    }

    /// Proposes a conf change. If it is not currently allowed, the leader replaces it with an empty entry.
    ///
    /// # Errors
    /// Returns `ProposalDropped`. An accepted proposal may still be lost.
    pub fn propose_conf_change(&mut self, change: impl Into<AnyConfChange>) -> Result<(), Error> {
        self.propose_entries(vec![change.into().to_entry()], 0, 0)
    }

    fn propose_entries(&mut self, entries: Vec<Entry>, term: u64, index: u64) -> Result<(), Error> {
        if entries.is_empty() {
            return Ok(());
        }
        let from = self.id();
        self.input(|raft| {
            raft.step(Message {
                kind: MessageKind::Propose,
                from,
                term,
                index,
                entries,
                ..Message::default()
            })
        })
    }

    /// Applies a committed conf change and returns the new configuration, for snapshots. Must be called for every conf
    /// change, in order. If the application refuses a change, it must set the member's id to 0 or omit the call. Has no
    /// effect while a snapshot is being installed, because the snapshot includes all changes that were handed out
    /// before it.
    ///
    /// # Errors
    /// Fails and changes nothing if the change is invalid for the current configuration.
    pub fn apply_conf_change(
        &mut self,
        change: impl Into<ConfChangeV2>,
    ) -> Result<ConfState, ConfChangeError> {
        self.raft.apply_conf_change(&change.into())
    }

    /// Starts a campaign, if this node is eligible.
    ///
    /// # Errors
    /// Returns `Store` if the store has failed.
    pub fn campaign(&mut self) -> Result<(), Error> {
        self.input(|raft| {
            raft.campaign_now();
            Ok(())
        })
    }

    /// Requests the index that a linearizable read must wait for. The result is a [`crate::ReadState`] with
    /// the same `context`, which several reads may share. If no result arrives, the caller must retry with a
    /// new context: messages can be lost, and there may be no leader.
    pub fn read_index(&mut self, context: Bytes) {
        let entries = vec![Entry { data: context, ..Entry::default() }];
        let message = Message { kind: MessageKind::ReadIndex, entries, ..Message::default() };
        // Errors are not reported: the reader receives no result and retries.
        let _ = self.input(|raft| raft.step(message));
    }

    /// The index that a linearizable read must wait for, if this node knows it without asking others: because it is the
    /// only voter, or because it holds the leader lease. Otherwise, use [`RawNode::read_index`].
    pub fn known_read_index(&self) -> Option<u64> {
        match &self.raft.role {
            Role::Leader(_) if self.fault().is_none() => self.raft.core.known_read_index(),
            _ => None,
        }
    }

    /// Transfers leadership to the member `to`, or asks the leader to do so. A transfer that takes longer than an
    /// election timeout has no effect.
    pub fn transfer_leader(&mut self, to: u64) {
        let message = Message { kind: MessageKind::TransferLeader, from: to, ..Message::default() };
        let _ = self.input(|raft| raft.step(message));
    }

    /// Makes a leader step down in its current term. Its pending requests will not complete. The other
    /// members elect a new leader after an election timeout.
    pub fn resign(&mut self) {
        self.raft.resign();
    }

    /// Makes a follower forget its leader, or a pre-candidate abandon its campaign, so that it grants other members'
    /// pre-votes. Its election timeout starts again. Not for lease-based reads, which rely on followers waiting out the
    /// election timeout.
    pub fn stand_back(&mut self) {
        self.raft.stand_back();
    }

    /// Whether committed entries are handed out for applying before they are durable here. They are durable
    /// on a quorum, so a slow local disk need not delay them. Off by default.
    pub fn apply_unstable(&mut self, allowed: bool) {
        self.applies_unstable = allowed || !self.asynchronous;
    }

    /// Makes a follower forget its leader, so that it may campaign, or vote for another member in this term.
    pub fn forget_leader(&mut self) {
        if let Role::Follower(follower) = &mut self.raft.role {
            follower.forget_leader(&mut self.raft.core);
        }
    }

    /// Reports that a message to the member `id` was probably lost.
    pub fn report_unreachable(&mut self, id: u64) {
        if let Role::Leader(leader) = &mut self.raft.role {
            leader.on_unreachable(&mut self.raft.core, id);
        }
    }

    /// Reports whether the snapshot for the member `id` was delivered. Must be called for each snapshot, because
    /// nothing else is sent to that member until then.
    pub fn report_snapshot(&mut self, id: u64, delivered: bool) {
        if let Role::Leader(leader) = &mut self.raft.role {
            leader.on_snapshot_report(&mut self.raft.core, id, delivered);
        }
    }

    fn soft_state(&self) -> SoftState {
        SoftState { leader: self.raft.leader(), role: self.raft.role_kind() }
    }

    /// The leader of the current term; 0 if it is unknown.
    pub fn leader(&self) -> u64 {
        self.raft.leader()
    }

    /// The current term.
    pub fn current_term(&self) -> u64 {
        self.raft.core.hard_state().term
    }

    /// The term of an entry, durable or not. Also known for the entry immediately before the first stored
    /// one.
    ///
    /// # Errors
    /// Returns `Compacted` for earlier entries, and `Unavailable` after the last one.
    pub fn term(&self, index: u64) -> Result<u64, StoreError> {
        self.raft.core.log.term(index)
    }

    /// The entries from `low` to the end of the log, durable or not.
    ///
    /// # Errors
    /// Returns `Compacted` if the log begins after `low`.
    pub fn entries_from(&self, low: u64) -> Result<Vec<Entry>, StoreError> {
        self.raft.core.log.entries_from(low, u64::MAX)
    }

    /// The last entry of the log, durable or not.
    pub fn last_entry(&self) -> EntryId {
        self.raft.core.log.last()
    }

    /// The state of the node.
    pub fn basic_status(&self) -> BasicStatus {
        let core = &self.raft.core;
        let (transferee, has_offered, pending_conf_index) = match &self.raft.role {
            Role::Leader(leader) => (leader.transferee(), leader.has_offered(), leader.pending_conf_index()),
            Role::Follower(_) | Role::Candidate(_) => (NO_NODE, false, 0),
        };
        BasicStatus {
            id: self.id(),
            hard_state: core.hard_state(),
            soft_state: self.soft_state(),
            applied: core.log.applied(),
            transferee,
            has_offered,
            pending_conf_index,
            first_index: core.log.first_index(),
            last_index: core.log.last().index,
        }
    }

    /// The index up to which every member has acknowledged the log; `None` unless this node leads.
    pub fn matched_by_all(&self) -> Option<u64> {
        let Role::Leader(_) = self.raft.role else { return None };
        self.raft.core.tracker().progress.values().map(|member| member.matched).min()
    }

    /// The size of the entries that this leader has accepted, and not applied yet; 0 unless this node leads. It may be too
    /// low at the beginning of a term, but is never too high.
    pub fn unapplied_bytes(&self) -> u64 {
        let Role::Leader(leader) = &self.raft.role else { return 0 };
        leader.uncommitted_bytes
    }

    /// The state of the node and, on a leader, of all members.
    pub fn status(&self) -> Status {
        let leads = matches!(self.raft.role, Role::Leader(_));
        let tracker = self.raft.core.tracker();
        Status {
            basic: self.basic_status(),
            config: tracker.config.clone(),
            progress: if leads { tracker.progress.clone() } else { Default::default() },
        }
    }

    /// Sets the number of ticks without a leader before this node campaigns. The next change of term picks a new random
    /// timeout. For drivers that determine which node campaigns first.
    pub fn set_election_timeout(&mut self, ticks: u32) {
        self.raft.core.set_election_timeout(ticks);
    }
}
