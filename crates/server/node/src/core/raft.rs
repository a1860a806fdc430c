//! Processes raft's output (writes, messages, committed entries) and the reports of the log thread.

use std::time::Duration;

use consensus::{AppendWork, Divergence, Message, MessageKind, Ready, RoleKind, SoftState};
use incidents::EventKind;
use state::State;
use telemetry::{log, metrics};
use types::{
    MemberId,
    mutant::{self, Mutant},
    raft::EntryKind,
};

use super::{
    Core, Raft,
    after_flush::AfterFlush,
    change_queue::{QueuedChange, asks_for_change},
    contact::Contact,
    observations,
    silence::Heard,
};
use crate::api::{events::Observation, input::LogDone, peers::PeerInput};

/// Whether this member leads.
pub(super) fn leads(raft: &Raft) -> bool {
    raft.leader() == raft.id()
}

/// Whether raft accepts proposals, or knows the member that does.
pub(super) fn takes_proposals(raft: &Raft) -> bool {
    raft.leader() != 0 && raft.basic_status().transferee == 0
}

/// Whether some committed entries are not applied yet.
pub(super) fn lags(raft: &Raft, state: &State) -> bool {
    raft.basic_status().hard_state.commit > state.applied()
}

impl Core {
    /// Processes raft's output until there is no more.
    pub(super) fn run_raft(&mut self) {
        while self.stopping.is_none() && self.raft.has_ready() {
            self.handle_ready();
        }
    }

    pub(super) fn handle_ready(&mut self) {
        let mut ready: Ready = self.raft.ready();
        if let Some(work) = &mut ready.append {
            // The other members' votes can form a quorum without ours. If this member requested votes before
            // its term was durable, it could win, crash, and win the same term again, with other entries in
            // it. The vote requests are delayed here and not in raft, because upstream's raft test scripts expect raft
            // to emit them immediately.
            let campaign = ready.messages.extract_if(.., |message| message.kind == MessageKind::Vote);
            work.responses.extend(campaign);
        }
        if let Some(soft) = ready.soft_state {
            self.soft_state_changed(soft);
        }
        for read in ready.read_states {
            self.barrier.confirm(&read.context, read.index);
        }
        self.send_to_peers(ready.messages);
        let finished = ready.append.and_then(|work| {
            if work.snapshot.is_some() {
                self.proposals.entries_skipped();
                self.apply_queue.drop_works(&mut self.raft);
            }
            self.journal.append(work, ready.must_sync, self.local.now)
        });
        if let Some(work) = ready.apply {
            self.apply_in_order(work);
        }
        if let Some(work) = finished {
            self.appended(work);
        }
        for entry in self.raft.take_log_lines() {
            log!(Info, &entry.text, "member" => self.local.member_id.to_string());
        }
    }

    fn soft_state_changed(&mut self, soft: SoftState) {
        let leads = soft.role == RoleKind::Leader;
        metrics().server_has_leader.set(i64::from(soft.leader != 0));
        metrics().server_is_leader.set(i64::from(leads));
        let leader = (soft.leader != 0).then_some(MemberId(soft.leader));
        observations::observe(
            Observation::Leader(leader, self.raft.basic_status().hard_state.term),
            &self.local,
        );
        if soft.leader != 0 {
            metrics().server_leader_changes_seen_total.inc();
            self.proposals.leader_found(self.local.now);
            self.leadership.silence.leader_found(self.local.now);
            // Proposals sent to the previous leader may be lost.
            self.membership.publisher.retry();
        }
        if !leads && self.state.leases().is_primary() {
            self.demote();
        }
        self.barrier.leader_changed();
        self.leadership.transfers.leader_is(MemberId(soft.leader), &self.local, &mut self.outbox);
    }

    /// Ends the leader's work for leases.
    fn demote(&mut self) {
        self.state.leases_mut().demote();
        self.leases.demoted(&mut self.outbox);
        for renewal in self.barrier.take_unconfirmed_renewals() {
            self.outbox.reply(renewal.reply_to, Err(crate::Error::NotPrimary));
        }
    }

    pub(super) fn log_done(&mut self, done: LogDone) {
        match done {
            LogDone::Appended { works, hard_state, synced, timing } => {
                metrics().disk_wal_write_duration_seconds.observe(timing.write_secs);
                metrics().disk_wal_write_bytes_total.add(timing.bytes as i64);
                if synced {
                    metrics().disk_wal_fsync_duration_seconds.observe(timing.sync_secs);
                }
                let took = Duration::try_from_secs_f64(timing.write_secs + timing.sync_secs);
                observations::observe(Observation::Write(took.unwrap_or_default()), &self.local);
                self.journal.appended(works.len(), hard_state, synced);
                self.proposals.room = None;
                for work in works {
                    self.appended(work);
                }
                self.apply_waiting();
            }
            LogDone::SnapFileWritten { index } => self.journal.record_snapshot(index),
            LogDone::SnapshotSaved { index } => {
                self.persist.snapshot_saved(index);
                super::versions::migrate_storage(&mut self.state, &mut self.persist, &self.local);
                // Purge early: under full load, the log would grow by gigabytes before the next periodic purge.
                let has_grown = self.journal.bytes_since_purge() >= self.local.config.segment_bytes;
                if has_grown || self.persist.gauge().level() > crate::space::Level::Ample {
                    self.persist.purge(&mut self.journal, &self.local);
                }
            }
            LogDone::ReceivedFound { message, exists } => self.received_found(*message, exists),
            LogDone::ReceivedRemoved { index } => self.persist.installation.removed(index),
            LogDone::OldSegments(left) => self.old_segments_found(left),
            LogDone::Failed(error) => self.fault(format!("the write-ahead log failed: {error}")),
        }
    }

    fn appended(&mut self, work: AppendWork) {
        let AppendWork { snapshot, entries, responses, ack, hard_state } = work;
        if let Some(snapshot) = snapshot {
            self.take_over(snapshot);
        }
        self.journal.written(&entries);
        if let Err(error) = self.raft.store_mut().append(entries) {
            self.fault(format!("raft's log in memory does not accept written entries: {error}"));
            return;
        }
        if let Some(hard_state) = hard_state {
            self.raft.store_mut().set_hard_state(hard_state);
        }
        let answers = self.raft.persisted(responses, ack);
        self.send_to_peers(answers);
    }

    fn send_to_peers(&mut self, mut messages: Vec<Message>) {
        let snapshots: Vec<_> =
            messages.extract_if(.., |message| message.kind == MessageKind::Snapshot).collect();
        if !messages.is_empty() {
            observations::explain_hand_over(&mut messages, &self.local);
            self.persist.held_by_all.announce(&self.raft, &mut messages);
            self.proposals.receipts.stamp(&self.raft, &mut messages);
            self.peers.send(messages);
        }
        for message in snapshots {
            let index = message.snapshot.as_ref().map_or(0, |snapshot| snapshot.meta.index);
            self.persist.sent.begin(MemberId(message.to), index);
            self.raft.open_backlog(message.to, index);
            // The newest applied state is sent. Raft's snapshot in memory may have an older configuration.
            self.after_flush(AfterFlush::PeerSnapshot(Box::new(message)));
        }
    }

    pub(super) fn peer_input(&mut self, input: PeerInput) {
        match input {
            PeerInput::Messages(messages) => self.take_messages(messages),
            PeerInput::Batch(messages, permit) => {
                self.take_messages(messages);
                drop(permit);
            }
            PeerInput::Unreachable(id) => self.raft.report_unreachable(id.0),
            PeerInput::ForeignLeader(id) => {
                if self.is_outgrown(id) {
                    self.stop_outgrown(id);
                }
            }
            PeerInput::Refused(id) => {
                observations::observe(Observation::Refused(id), &self.local);
                let contact = Contact::new(&self.local, &self.state, &*self.peers);
                self.leadership.refused(id, &mut self.raft, contact);
            }
            PeerInput::Receiving(bytes) => observations::record(EventKind::Receives { bytes }, &self.local),
            PeerInput::SnapshotSent { to, delivered } => {
                self.persist.sent.end(to, delivered, self.local.now);
                self.raft.report_snapshot(to.0, delivered);
            }
        }
    }

    fn take_messages(&mut self, messages: Vec<Message>) {
        messages.into_iter().for_each(|message| self.take_message(message));
        let raft = &self.raft;
        let applied = self.state.applied();
        self.persist
            .sent
            .forget(|id| raft.status().progress.get(&id.0).is_some_and(|p| p.matched >= applied));
    }

    /// Passes another member's message to raft. Proposals that raft cannot accept now are kept.
    fn take_message(&mut self, mut message: Message) {
        self.persist.held_by_all.hear(&mut message);
        self.leadership.hearing.heard(&message, MemberId(self.raft.leader()), &self.local);
        if message.from != self.raft.leader()
            && matches!(message.kind, MessageKind::Heartbeat | MessageKind::Append)
            && self.is_outgrown(MemberId(message.from))
        {
            return self.stop_outgrown(MemberId(message.from));
        }
        if message.kind == MessageKind::Append {
            self.limits.catching_up.heard(message.commit);
            if !message.entries.is_empty() && self.is_overloaded() {
                // As after any lost message, the leader sends these entries again.
                return;
            }
        }
        if message.kind == MessageKind::Snapshot {
            observations::record(EventKind::Receives { bytes: 0 }, &self.local);
            return self.take_snapshot(message);
        }
        if matches!(message.kind, MessageKind::Vote | MessageKind::TimeoutNow) {
            self.leadership.notice_hand_over(&message, &self.raft, &self.local);
        }
        if matches!(message.kind, MessageKind::PreVote | MessageKind::Vote) {
            let contact = Contact::new(&self.local, &self.state, &*self.peers);
            self.leadership.rival(&message, &mut self.raft, contact);
        }
        if message.kind == MessageKind::TimeoutNow {
            let contact = Contact::new(&self.local, &self.state, &*self.peers);
            self.leadership.preference.offered(&message, &self.raft, contact);
        }
        observations::observe_message(&message, &self.local);
        let now = self.local.now;
        if message.kind == MessageKind::HeartbeatResp && !self.proposals.forwarded.is_empty() {
            // Its number would close those of the kept proposals, and the follower would send them again and again.
            message.index = 0;
        }
        if asks_for_change(&message) {
            let committed = self.raft.basic_status().hard_state.commit;
            // If the queue is full, raft gets the message immediately.
            if let Some(message) = self.proposals.changes.push_forwarded(message, committed, now) {
                self.step(message);
            }
        } else if message.kind == MessageKind::Propose
            && !(self.takes_forwarded() && self.proposals.forwarded.is_empty())
        {
            self.proposals.forwarded.push(message, &self.local);
        } else {
            self.step(message);
        }
    }

    /// Whether writes must wait for a slow backend, as they do in etcd. The limits of their queues bound the memory.
    fn holds_writes(&self) -> bool {
        self.persist.is_over_budget(self.raft.unapplied_bytes(), &self.state, &self.local)
    }

    /// Whether raft may get a follower's proposal now. A member that does not lead only passes it on.
    fn takes_forwarded(&self) -> bool {
        takes_proposals(&self.raft) && !(leads(&self.raft) && self.holds_writes())
    }

    /// Whether more entries would exceed the memory limit, while work is in progress that frees some.
    fn is_overloaded(&self) -> bool {
        let bytes = || self.raft.store().bytes() + self.journal.bytes();
        let is_installing = self.persist.installation.is_running();
        !is_installing && self.persist.is_over_budget(0, &self.state, &self.local)
            || self.local.config.memory.backlog.is_some_and(|max| bytes() > max)
                && (is_installing
                    || self.persist.is_busy()
                    || self.state.is_mid_entry()
                    || !self.journal.is_idle())
    }

    /// Whether a message from another leader proves that this member has lost entries. That is the case if this member
    /// is the only voter, because another voter could only have been added by an entry in its own log. That log may
    /// have the same terms and indexes as the leader's, so raft would not notice that the entries differ.
    fn is_outgrown(&self, leader: MemberId) -> bool {
        let cluster = self.state.cluster();
        let applied = self.state.applied();
        let unapplied = || self.raft.store().iter().rev().take_while(move |entry| entry.index > applied);
        cluster.voters().map(|member| member.id).eq([self.local.member_id])
            && !cluster.is_removed(leader)
            && unapplied().all(|entry| entry.kind == EntryKind::Normal)
    }

    fn stop_outgrown(&mut self, leader: MemberId) {
        self.lose_log(&format!(
            "member {leader} leads this cluster, but the local log says that this member is the only voter"
        ));
    }

    /// Stops a member whose log lacks entries that it has acknowledged.
    fn lose_log(&mut self, evidence: &str) {
        self.local.summary.set_lost_log();
        self.fault(format!(
            "raft cannot continue: {evidence} (the data directory has lost writes, or is an old copy: start with --replace-lost-member, and name another member in --initial-cluster or --join)"
        ));
    }

    pub(super) fn step(&mut self, message: Message) {
        use consensus::Error;
        if !self.proposals.receipts.admit(&message, &self.raft) {
            return;
        }
        let heard = Heard::of(&message);
        let stepped = self.raft.step(message);
        self.leadership.silence.heard(heard, &self.raft, &self.local);
        if !leads(&self.raft) && self.state.leases().is_primary() {
            // Must happen now and not at the next ready, because later inputs of this turn must not renew a
            // lease.
            self.demote();
        }
        match stepped {
            // The sender will resend a dropped message, or its client gets a timeout.
            Ok(()) | Err(Error::ProposalDropped | Error::UnknownPeer) => {}
            Err(Error::Diverged(error @ Divergence::CommitBeyondLog { .. })) => {
                self.lose_log(&error.to_string());
            }
            // The other members may have lost their directories and started over. This member then has the only
            // copy, and must not be replaced automatically.
            Err(Error::Diverged(error @ Divergence::CommittedEntry { .. })) => self.fault(format!(
                "raft cannot continue: {error}: this member and the leader have different histories. If the other members' data is right, move this data directory away, and start with --replace-lost-member; if not, stop them, and see `mainstay recover plan`"
            )),
            Err(error @ Error::Store(_)) => self.fault(format!("raft cannot continue: {error}")),
            Err(error @ (Error::Malformed { .. } | Error::ConfChange(_))) => {
                log!(Warn, "dropped an invalid raft message", "error" => error.to_string());
            }
        }
    }

    /// Passes raft all proposals that it can accept now: this member's own, those forwarded by followers,
    /// and changes of membership.
    pub(super) fn propose_queued(&mut self) {
        let early = mutant::is_on(Mutant::RepeatedTooEarly);
        let term = if early { self.raft.current_term() } else { self.state.term() };
        self.proposals.term_applied(term, &self.local);
        // Forwarded proposals that fit go first, but the member's own must get their turn too.
        let takes_own = !self.holds_writes();
        while !self.proposals.forwarded.is_empty()
            && self.takes_forwarded()
            && let Some(message) = self.proposals.forwarded.pop()
        {
            self.step(message);
        }
        if takes_own {
            let contact = Contact::new(&self.local, &self.state, &*self.peers);
            let handed_over = self.proposals.hand_over(&mut self.raft, contact, &mut self.outbox);
            self.check(handed_over);
        }
        let applied = self.state.applied();
        while takes_proposals(&self.raft)
            && self.raft.basic_status().pending_conf_index <= applied
            && let Some(change) = self.proposals.changes.pop(applied)
        {
            match change {
                QueuedChange::Forwarded(message) => self.step(message),
                QueuedChange::Own(change, id)
                    if self.proposals.is_wanted(id, self.local.now, &mut self.outbox) =>
                {
                    self.proposals.sent(id, self.raft.current_term(), 0, None);
                    let proposed = self.raft.propose_conf_change(change);
                    let proposed = self.proposals.proposed(proposed, &[id], &mut self.outbox);
                    self.check(proposed);
                }
                // The client has given up.
                QueuedChange::Own(..) => {}
            }
        }
    }
}
