//! The core: consensus, apply, leases and watches, over batches of inputs.
//!
//! One turn: take all inputs that have arrived, handle each, run the timers that are due, then process raft's
//! output (writes, messages, committed entries) until none is left. Finally, all answers are delivered.
//!
//! [`Core`] connects the parts. Each module below owns a part of the state, takes what it needs as arguments,
//! and puts answers into the `outbox` or returns effects; none of them knows `Core`. Some modules also
//! contain methods of `Core`, which pass an input to the parts that it concerns: `calls` and `read` handle
//! calls of clients, `raft` handles messages and finished writes, `apply` handles committed entries, and
//! `install` handles a leader's snapshot. Writes of clients are proposed here.
#![deny(clippy::iter_over_hash_type)]
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod after_flush;
mod apply;
mod apply_log;
mod apply_queue;
mod auto_compaction;
mod backlogs;
mod barrier;
mod build;
mod calls;
mod catching_up;
mod change_queue;
mod checkpoints;
mod compaction;
mod contact;
mod database_stall;
mod defragment;
mod deletions;
mod figures;
mod first_election;
mod forwarded;
mod founding;
mod housekeeping;
mod identity;
mod install;
mod kept_values;
mod large_reads;
mod leadership;
mod leases;
mod limits;
mod loans;
mod local;
mod maintenance;
mod member_changes;
mod membership;
mod meters;
mod observations;
mod outage;
mod outbox;
mod persist;
mod preference;
mod proposals;
mod publish;
mod raft;
mod raft_log;
mod raft_snapshots;
mod ranges;
mod ranking;
mod read;
mod replies;
mod request_id;
mod revoked_watches;
mod room;
mod rotation;
mod sent_databases;
mod silence;
mod stall;
mod stopping;
mod succession;
mod thread;
mod timers;
mod tokens;
mod transfer;
mod versions;
mod watches;
mod workers;

use bytes::Bytes;
use consensus::{MemLog, RawNode};
use mvcc::MvccError;
use state::{Rejection, State, Subject};
use telemetry::log;
use types::Moment;

use self::{
    apply_queue::{AfterApply, ApplyQueue},
    barrier::{PendingRead, ReadBarrier},
    compaction::Compaction,
    contact::Contact,
    identity::{Identities, Identity, Unidentified},
    large_reads::LargeReads,
    leadership::Leadership,
    leases::LeaseDriver,
    limits::Limits,
    local::Local,
    membership::Membership,
    meters::Meters,
    outbox::Outbox,
    persist::Persist,
    proposals::{Proposals, Refusal, Waiter},
    read::Read,
    room::Room,
    watches::Watches,
};
use crate::{
    api::{Error, MaybeCaller, input::Input, peers::Peers, port::ReplyTo, write::Draft},
    log_thread::Journal,
};

pub(crate) use build::Parts;
pub use figures::{RaftFigures, SpaceFigures};
pub(crate) use persist::SnapshotBase;

type Raft = RawNode<MemLog>;

/// The state of a member. One thread at a time runs its turns ([`thread`]).
pub(crate) struct Core {
    local: Local,
    raft: Raft,
    state: State,
    outbox: Outbox,
    journal: Journal,
    persist: Persist,
    peers: Box<dyn Peers>,
    leadership: Leadership,
    identities: Identities,
    proposals: Proposals,
    limits: Limits,
    barrier: ReadBarrier,
    large_reads: LargeReads,
    apply_queue: ApplyQueue,
    watches: Watches,
    leases: LeaseDriver,
    compaction: Compaction,
    checkpoints: checkpoints::Checkpoints,
    membership: Membership,
    meters: Meters,
    rotation: rotation::Rotation,
    founding: founding::Founding,
    /// Why the core is stopping; `None` while it runs.
    stopping: Option<Stop>,
}

/// Why the core stops.
#[derive(Debug)]
enum Stop {
    /// It was asked to stop.
    Asked,
    /// It was removed from the cluster.
    Removed,
    /// It cannot continue.
    Fault(String),
}

impl Core {
    /// Must be called once, before the first turn.
    pub(crate) fn begin(&mut self) {
        // Before the transport learns of any member, because the guard of the peer port depends on it.
        self.local.summary.set_auth_enabled(self.state.auth().is_enabled());
        self.membership.refresh(&self.state, &mut *self.peers, &self.local);
        self.announce_standing();
        // Applies entries that are already committed, which also restores the membership.
        self.advance();
        while self.can_apply_on() {
            self.advance();
        }
        self.large_reads.helps_entries = true;
        if self.state.cluster().voters().map(|member| member.id).eq([self.local.member_id]) {
            // A single voter wins at once, so there is no reason to wait for an election timeout.
            let campaign = self.raft.campaign().map_err(|error| format!("raft cannot continue: {error}"));
            self.check(campaign);
        }
    }

    /// Whether to run more turns. Once this is `false`, call [`Core::refuse_waiting`], run the last turns, and call
    /// [`Core::finish`].
    pub(crate) fn goes_on(&self) -> bool {
        self.stopping.is_none()
    }

    /// Runs one turn with all inputs that have arrived. Leaves `inputs` empty.
    pub(crate) fn turn(&mut self, inputs: &mut Vec<Input>) {
        let last_turn = std::mem::replace(&mut self.local.now, self.local.clock.now());
        leases::leave_out_pause(last_turn, &mut self.state, &self.local);
        self.leadership.hearing.begin_turn(last_turn, &self.local);
        self.proposals.room = None;
        self.barrier.begin_turn();
        self.state.store_mut().begin_reads();
        let only_ranges = !inputs.is_empty() && inputs.iter().all(Input::is_range);
        if !only_ranges && !self.persist.installation.is_running() {
            // Done here rather than at the end of the previous turn, where it would delay the answers.
            let trimmed =
                raft_log::trim_applied(&mut self.raft, &mut self.state, &mut self.persist.sent, &self.local);
            self.check(trimmed);
        }
        for input in inputs.drain(..) {
            self.handle(input);
        }
        let displaced = self.identities.take_displaced();
        self.refuse_unidentified(displaced);
        if !(only_ranges && self.has_nothing_due()) {
            self.run_timers();
            self.advance();
        }
        // Before the answers are sent, because a client may read the metrics as soon as it has its answer.
        self.meters.other_work_begins(&self.local.clock);
        self.meters.count(self.state.counts(), self.watches.hub.events_total());
        self.outbox.flush();
        if self.large_reads.go_on() {
            // Large reads continue after this turn's answers are sent, because those answers do not depend on them.
            self.step_large_reads();
            self.outbox.flush();
        }
    }

    /// Whether no work has become due since the previous turn. Range requests create no work, unless they wait for the
    /// barrier or may have to be refused.
    fn has_nothing_due(&self) -> bool {
        self.stopping.is_none()
            && self.leadership.outage.is_none()
            && !self.barrier.wants_round()
            && self.local.now < self.next_wake()
    }

    fn handle(&mut self, input: Input) {
        if !input.is_range() {
            self.meters.other_work_begins(&self.local.clock);
        }
        match input {
            Input::Write { reply_to, caller, draft } => self.write(reply_to, caller, draft),
            Input::Call { reply_to, caller, request } => self.call(reply_to, caller, request),
            Input::RangeDropped(id) => self.large_reads.ranges.forget(id),
            Input::CallDropped(reply_to) => {
                self.proposals.gone.insert(reply_to);
                self.large_reads.abandon(reply_to, &mut self.outbox);
            }
            Input::DroppedCallEnded(reply_to) => _ = self.proposals.gone.remove(&reply_to),
            Input::ReadFailed(reason) => self.damaged(&reason),
            Input::PortOpened(port, mailbox) => self.outbox.register(port, mailbox),
            Input::WatchOpened { port, stream, caller } => {
                self.watches.open(port, stream, caller, &self.local);
            }
            Input::Watch { stream, request } => {
                self.watches.request(
                    stream,
                    request,
                    &mut self.identities,
                    &mut self.limits,
                    &self.state,
                    &self.local,
                );
            }
            Input::WatchOverBudget { stream } => {
                self.watches.over_budget(
                    stream,
                    &mut self.identities,
                    &mut self.limits,
                    &self.state,
                    &self.local,
                );
            }
            Input::WatchGathers { stream, interval } => self.watches.hub.gather(stream, interval),
            Input::WatchTaken { stream, frames } => self.watches.hub.sent(stream, frames),
            Input::WatchClosed { stream } => self.watches.close(stream),
            Input::Log(done) => self.log_done(done),
            Input::Backend(done) => self.backend_done(done),
            Input::Read(done) => self.read_done(done),
            Input::Peer(input) => self.peer_input(input),
            Input::Removed => self.membership.leave(self.local.now),
            Input::HoldLeadership(duration) => {
                self.leadership.preference.hold(duration, &self.raft, &self.local);
            }
            Input::Kill => self.stopping = Some(Stop::Fault("the member was killed".into())),
            Input::Pause(gate) => while gate.send(()).is_ok() {},
            Input::Stop => {
                let contact = Contact::new(&self.local, &self.state, &*self.peers);
                if self.stopping.is_none() && self.leadership.stop_asked(&mut self.raft, contact) {
                    self.stopping = Some(Stop::Asked);
                }
            }
        }
    }

    /// The user of a caller; the default while authentication is off.
    fn identify(&mut self, caller: &MaybeCaller) -> Result<Identity, Error> {
        if self.state.auth().is_enabled() {
            self.identities.identify(caller, &self.state, &self.local)
        } else {
            Ok(Identity::Known(Subject::default()))
        }
    }

    /// Proposes a write on behalf of a client.
    fn write(&mut self, reply_to: ReplyTo, caller: MaybeCaller, draft: Draft) {
        match self.identify(&caller) {
            Ok(_) if self.fails_fast(&caller) => self.outbox.reply(reply_to, Err(Error::NoLeader)),
            Ok(Identity::Known(subject)) => self.propose(reply_to, &caller, draft, subject),
            Ok(Identity::Later(index)) => {
                let write = Unidentified::Write(Box::new((reply_to, caller, draft)));
                self.identities.wait(index, write, self.local.deadline());
            }
            Err(error) => self.outbox.reply(reply_to, Err(error)),
        }
    }

    /// Proposes an operation for a client, which gets its answer when the entry is applied.
    fn propose(&mut self, reply_to: ReplyTo, caller: &MaybeCaller, draft: Draft, subject: Subject) {
        let Core { raft, state, persist, journal, local, proposals, limits, .. } = self;
        if let Some(risks) = &draft.risks
            && let Err(error) =
                kept_values::check(&risks.kept_keys, &subject, state, local.config.request_bytes_max)
                    .and_then(|()| deletions::check(risks, &subject, state, local.config.memory.deletions))
        {
            return self.outbox.reply(reply_to, Err(error));
        }
        let is_checked = limits.quotas.is_active(state.auth());
        if is_checked {
            let request = quota::Request {
                entry: draft.entry(),
                user: &subject.user,
                store: state.store(),
                auth: state.auth(),
                now: local.now,
                is_in_flight: &|id| proposals.is_awaited(id),
            };
            if let Err(refusal) = limits.quotas.admit(&request) {
                return self.outbox.reply(reply_to, Err(limits.refuse(refusal, &subject.user, local.now)));
            }
        }
        let room = *proposals.room.get_or_insert_with(|| Room::now(raft, state, persist, journal, local));
        let refusal =
            match proposals.offer(draft, &subject, Waiter::new(reply_to, caller, local), room, local) {
                Ok(id) if is_checked => return limits.quotas.proposed(id, &subject.user),
                Ok(_) => return,
                Err(refusal) => refusal,
            };
        if is_checked {
            limits.quotas.withdraw();
        }
        let error = match refusal {
            Refusal::Other(error) => error,
            Refusal::DiskFull => {
                // This raises no alarm. An alarm would stop writes on all members until an operator clears
                // it, while refused writes succeed again as soon as there is space.
                persist.gauge().look_soon();
                Rejection::NoSpace.into()
            }
            Refusal::OverQuota => {
                self.raise_no_space();
                Rejection::NoSpace.into()
            }
        };
        self.outbox.reply(reply_to, Err(error));
    }

    /// Does all work that is possible now.
    fn advance(&mut self) {
        self.meters.other_work_begins(&self.local.clock);
        self.apply_on();
        self.supply_backlogs();
        loop {
            self.publish_member();
            self.propose_queued();
            self.raft.apply_unstable(self.journal.has_room());
            self.ask_read_index();
            if self.stopping.is_some() || !self.raft.has_ready() {
                break;
            }
            self.handle_ready();
        }
        self.serve_reads();
        if self.has_failed() {
            // The state may contain part of the failed entry. This must not get into the file, because the
            // next start applies the whole entry again.
            return;
        }
        self.checkpoints.step(&self.state, &mut self.persist, &self.local);
        if self.may_compact() {
            let compacted = self.compaction.step(
                &mut self.state,
                &mut self.persist,
                &self.large_reads,
                &mut self.outbox,
                &self.local,
            );
            self.check(compacted);
            if self.compaction.is_held() {
                self.large_reads.ranges.detach_below(self.state.store().compacted());
            }
        }
        if self.apply_queue.awaits_backend {
            self.persist.want_commit();
        }
        self.persist.seal_if_due(&mut self.state, &mut self.journal, &self.local);
        self.journal.write_commit_if_due(self.local.now);
        let watched = self.watches.carry_out(&self.state, &self.large_reads, &mut self.outbox);
        self.check_watchers(watched);
        self.publish_summary();
    }

    /// A compaction waits while an entry is partly applied, so that their writes are not mixed, and for the checkpoint.
    fn may_compact(&self) -> bool {
        !self.can_apply_on() && !self.checkpoints.holds_compaction(&self.state)
    }

    /// Deadline for the next wake-up if no input arrives.
    pub(crate) fn next_wake(&self) -> Moment {
        if self.large_reads.go_on() || self.can_apply_on() && !self.state.awaits_job() {
            return self.local.now;
        }
        let others = [
            self.compaction.next_step().filter(|_| self.may_compact()),
            self.checkpoints.next_step(),
            self.persist.next_seal(),
            self.journal.commit_due(),
            self.watches.next_tick(),
            self.membership.next(),
        ];
        others.into_iter().flatten().fold(self.leadership.next(&self.raft, &self.local), Moment::min)
    }

    fn ask_read_index(&mut self) {
        if let Some(name) = self.barrier.next_question(self.local.now) {
            self.raft.read_index(Bytes::copy_from_slice(&name.to_be_bytes()));
        }
    }

    /// Runs the reads whose index is applied, then begins the next round if more are waiting.
    fn serve_reads(&mut self) {
        if self.can_apply_on() || self.apply_queue.awaits_backend {
            // Renewals are served first, because the partly applied entry may take longer than the leases' TTL.
            for PendingRead { reply_to, caller, read, .. } in self.barrier.take_renewals() {
                if matches!(&read, Read::LeaseKeepAlive(renew) if leases::needs_entries(renew, &self.state, &self.local))
                {
                    let committed = self.raft.basic_status().hard_state.commit;
                    self.apply_queue.wait(
                        reply_to,
                        committed,
                        self.local.now,
                        AfterApply::read(caller, read),
                    );
                } else {
                    self.run_read(reply_to, caller, read);
                }
            }
        }
        loop {
            while !self.has_failed()
                && let Some(mut reads) = self.barrier.take_ready(self.state.applied())
            {
                for read in reads.drain(..) {
                    self.run_read(read.reply_to, read.caller, read.read);
                }
                self.barrier.reuse(reads);
            }
            if !self.barrier.wants_round() || self.stopping.is_some() {
                return;
            }
            self.ask_read_index();
            if !self.raft.has_ready() {
                return;
            }
            self.run_raft();
        }
    }

    /// Stops the member because of a failure. The first reason is kept.
    fn fault(&mut self, reason: String) {
        if !self.has_failed() {
            log!(Error, "the member stops", "error" => reason.clone());
            self.stopping = Some(Stop::Fault(reason));
        }
    }

    /// Whether the member stops because of a failure.
    fn has_failed(&self) -> bool {
        matches!(self.stopping, Some(Stop::Fault(_)))
    }

    /// Stops the member if something necessary has failed.
    fn check(&mut self, result: Result<(), String>) {
        if let Err(reason) = result {
            self.fault(reason);
        }
    }

    /// Stops the member if watchers would miss events.
    fn check_watchers(&mut self, result: Result<(), MvccError>) {
        self.check(result.map_err(|error| format!("watchers cannot be served: {error}")));
    }

    fn contact(&self) -> Contact<'_> {
        Contact::new(&self.local, &self.state, &*self.peers)
    }

    /// Publishes this member's statistics for other threads.
    fn publish_summary(&self) {
        telemetry::metrics().server_proposals_pending.set(self.proposals.len() as i64);
        let status = self.raft.basic_status();
        let summary = &self.local.summary;
        summary.update(
            status.soft_state.leader,
            status.hard_state.term,
            status.hard_state.commit,
            self.state.applied(),
        );
        summary.set_auth_enabled(self.state.auth().is_enabled());
        summary.set_disk_stalled(self.disk_stalled());
    }
}
