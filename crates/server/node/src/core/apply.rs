//! Applies committed entries and distributes their effects: answers, watchers, raft, leases.

use consensus::{ApplyWork, ConfChange};
use prost::Message;
use state::{Applied, Effect, Rejection};
use telemetry::{log, metrics};
use types::{
    Moment,
    mutant::{self, Mutant},
    raft::{Entry, EntryKind},
};

use super::{
    Core,
    apply_log::{log_applied, log_cluster_version},
    apply_queue::AfterApply,
    compaction::{self, AfterCompaction},
    deletions,
    local::Local,
    member_changes,
    meters::nanos,
    raft::leads,
    replies, versions,
};

/// The commit index that must be durable before these entries can be applied; 0 without a conf change.
pub(super) fn needed_commit(work: &ApplyWork) -> u64 {
    let last = work.entries.iter().rev().find(|entry| entry.kind != EntryKind::Normal);
    last.map_or(0, |entry| entry.index)
}

impl Core {
    /// Applies entries, or queues them if they must wait.
    pub(super) fn apply_in_order(&mut self, work: ApplyWork) {
        let needed = needed_commit(&work);
        let first = self.apply_queue.is_empty()
            && !self.apply_queue.awaits_backend
            && !self.persist.installation.is_running()
            && !self.state.is_mid_entry();
        if first && needed <= self.journal.durable_commit() {
            return self.apply_work(work);
        }
        self.apply_queue.push(work);
        if needed > self.journal.durable_commit() {
            // A hard state with this commit index must become durable. Raft has already set the index, and
            // this turn's messages have already been sent.
            self.journal.sync_hard_state(self.local.now);
        }
    }

    /// Applies the entries that can now be applied.
    pub(super) fn apply_waiting(&mut self) {
        while !self.persist.installation.is_running()
            && !self.apply_queue.awaits_backend
            && !self.state.is_mid_entry()
            && self.stopping.is_none()
            && let Some(work) = self.apply_queue.pop(self.journal.durable_commit())
        {
            self.apply_work(work);
        }
    }

    /// Whether an entry that is applied in parts must be continued. It stays incomplete if a leader's snapshot
    /// replaces the state.
    pub(super) fn can_apply_on(&self) -> bool {
        self.apply_queue.begun.is_some() && !self.persist.installation.is_running() && self.stopping.is_none()
    }

    /// Applies the next part of a partly applied entry. After the last part, applies the entries that waited for it.
    pub(super) fn apply_on(&mut self) {
        if self.can_apply_on()
            && !self.state.awaits_job()
            && let Some(work) = self.apply_queue.pop(self.journal.durable_commit())
        {
            self.apply_work(work);
            if !self.has_failed() {
                // The next entries may delete many keys too. The backend commit must not wait for all of those entries.
                self.persist.seal_if_due(&mut self.state, &mut self.journal, &self.local);
            }
            self.apply_waiting();
        }
    }

    fn apply_work(&mut self, work: ApplyWork) {
        self.apply_committed(&work.entries);
        if self.has_failed() {
            return;
        }
        if self.state.is_mid_entry() || self.apply_queue.awaits_backend {
            self.apply_queue.put_back(work);
        } else if let Some(ack) = work.ack {
            self.raft.applied(&ack);
        }
        for (reply_to, then) in self.apply_queue.take_calls(self.state.applied(), self.state.is_mid_entry()) {
            match then {
                AfterApply::Promote(id) => {
                    let change = member_changes::promote(id, &self.raft, self.contact());
                    self.propose_change(reply_to, &None, change);
                }
                AfterApply::Read(read) => {
                    let (caller, read) = *read;
                    self.run_read(reply_to, caller, read);
                }
            }
        }
        self.resume_identified();
    }

    /// Applies committed entries, in order. Stops after a part of a large entry; the next call
    /// with the same entries continues it.
    fn apply_committed(&mut self, entries: &[Entry]) {
        let mut renewals_waited = false;
        let before = self.state.counts();
        let expected = (Moment(0) + self.local.config.warning_apply).0;
        let mut begun = self.local.clock.now();
        let mut unexpected = 0;
        for (position, entry) in entries.iter().enumerate() {
            // After a restart, raft returns entries that the file already contains. Entries may also have been
            // applied by an earlier call that stopped partway through the list.
            if entry.index <= self.state.applied() {
                continue;
            }
            if position >= unexpected {
                unexpected = position + self.state.prefetch(&entries[position..]);
            }
            let (mark, since) = self.apply_queue.begun.take().unwrap_or_else(|| (self.state.mark(), begun));
            let put_before = self.state.counts().put_bytes;
            match self.state.apply_part(entry, |request_id| self.proposals.is_awaited(request_id)) {
                Ok(None) => {
                    self.apply_queue.begun = Some((mark, since));
                    self.limits.quotas.applied_part();
                    self.large_reads.help_entry(&mut self.state);
                    break;
                }
                Ok(Some(applied)) => {
                    let is_large = applied.changes.len() > deletions::FEW_KEYS as usize;
                    self.limits.quotas.is_catching_up = (!self.membership.publisher.is_done()
                        || self.limits.catching_up.is_on(self.local.now))
                        && !mutant::is_on(Mutant::BacklogCountsAsRate);
                    self.limits.applied(
                        &applied,
                        entry,
                        &self.state,
                        &mut self.persist.lease_owners,
                        self.local.now,
                    );
                    self.founding.sample(entry);
                    if self.founding.is_pending() {
                        self.pass_founding(Some(entry));
                    }
                    renewals_waited |= matches!(
                        applied.outcome,
                        Ok(state::Reply::LeaseRevoke(_) | state::Reply::LeaseCheckpoint(_))
                    );
                    if let Some(written) = &mut self.apply_queue.written {
                        written.push((entry.index, self.state.writes_since(mark).cloned().collect()));
                    }
                    let ended = self.local.clock.now();
                    let took = nanos(since, ended);
                    if !applied.operation.is_empty() {
                        let success = matches!(&applied.outcome, Ok(_) | Err(Rejection::Compacted));
                        self.meters.applied(applied.operation, took, success);
                        if applied.outcome.is_ok() {
                            log_applied(applied.operation, entry);
                        }
                        if took > expected {
                            log_slow(&applied, entry, since, ended, &self.local);
                        }
                    }
                    // Logging a slow entry, recording many changes or carrying out an effect takes time, which must not
                    // be charged to the next entry.
                    let takes_long = took > expected || applied.changes.len() > 1 || applied.effect.is_some();
                    self.finish_applied(applied);
                    begun = if takes_long { self.local.clock.now() } else { ended };
                    // The leader has counted only the entry's own size, which leaves out values kept with `ignore_value`.
                    let keeps_values = self.state.counts().put_bytes - put_before > entry.data.len() as u64;
                    if (is_large || keeps_values) && self.is_backend_behind() {
                        self.apply_queue.awaits_backend = true;
                        break;
                    }
                }
                Err(error) => {
                    self.mark_damaged();
                    self.fault(error);
                    return;
                }
            }
        }
        if renewals_waited {
            self.leases.answer(self.state.leases(), &mut self.outbox);
        }
        self.proposals.room = None;
        let counts = self.state.counts();
        if (counts.puts, counts.leases_granted) != (before.puts, before.leases_granted) {
            self.check_quota();
        }
        self.watches.refresh_header(&self.state, &self.local);
        let notified = self.watches.notify(&self.state);
        self.check_watchers(notified);
        let store = self.state.store();
        metrics().debugging_mvcc_current_revision.set(store.revision());
        metrics().debugging_mvcc_keys_total.set(store.key_count() as i64);
        metrics().server_proposals_applied_total.set(self.state.applied() as i64);
        metrics().server_proposals_committed_total.set(self.raft.basic_status().hard_state.commit as i64);
        if self.state.leases().is_primary() {
            self.state.leases_mut().arm(self.local.now);
        }
        if self.stopping.is_none() && !self.state.is_mid_entry() {
            self.persist.seal_for_snapshot(&mut self.state, &mut self.journal, &self.local);
        }
    }

    /// Whether entries that need much more memory than their size must wait for the backend.
    pub(super) fn is_backend_behind(&self) -> bool {
        deletions::is_backlogged(&self.state, self.local.config.memory.deletions)
            || self.persist.is_over_budget(0, &self.state, &self.local)
    }

    /// Records changes for watchers, carries out the entry's effect, and answers the client.
    fn finish_applied(&mut self, applied: Applied) {
        let Applied { request_id, outcome, changes, effect, operation, unread } = applied;
        if !changes.is_empty() {
            self.watches.refresh_header(&self.state, &self.local);
            let recorded = self.watches.record(&changes, effect.as_ref(), &self.state);
            self.check_watchers(recorded);
            if changes.len() > self.local.config.work_limits.slice_rows {
                self.large_reads.discard(changes);
            } else {
                self.state.store_mut().reuse(changes);
            }
        }
        if let Ok(state::Reply::LeaseGrant(granted)) = &outcome {
            metrics().debugging_lease_ttl_total.observe(granted.ttl as f64);
        }
        let token = outcome
            .as_ref()
            .ok()
            .and_then(|reply| self.identities.issue(reply, self.state.applied(), &self.local));
        let wait_for_compaction = match effect {
            None => false,
            Some(effect) => {
                if let (Err(error), Effect::ConfChange(..)) = (&outcome, &effect) {
                    log!(Error, "Validation on configuration change failed",
                        "shouldApplyV3" => true, "error" => error.to_string());
                }
                self.carry_out(effect)
            }
        };
        self.membership.publisher.applied(request_id, &self.local);
        let Some(mut waiter) = self.proposals.take_waiter(request_id) else { return };
        if let Some(change) = waiter.change.take() {
            let answer = member_changes::answer(*change, outcome, &self.state, &self.local);
            return waiter.executed().answer(answer, &mut self.outbox);
        }
        self.meters.answered(operation, nanos(waiter.since, self.local.now), outcome.is_ok());
        let client = waiter.executed();
        let answer = outcome.map(|reply| replies::for_client(reply, token, &self.state, &self.local));
        if wait_for_compaction {
            let then = AfterCompaction::Answer(client, Box::new(answer));
            return self.compaction.when_done(then, &self.state, self.local.now);
        }
        match answer {
            Ok(reply) if !unread.is_empty() => {
                client.answer_with_rows(reply, unread, &mut self.large_reads, &self.local, &mut self.outbox);
            }
            _ => client.answer(answer, &mut self.outbox),
        }
    }

    /// Carries out an effect. Returns `true` when the answer must wait until the compaction is finished.
    fn carry_out(&mut self, effect: Effect) -> bool {
        match effect {
            Effect::NewTerm => self.new_term(),
            Effect::ConfChange(wire, change) => {
                let change_applied = ConfChange::decode(&wire.encode_to_vec().into())
                    .map_err(|error| format!("a conf change that was applied is undecodable: {error}"))
                    // A change with member id 0 changes nothing.
                    .and_then(|change| match self.raft.apply_conf_change(change) {
                        Ok(_) => Ok(()),
                        Err(error) => Err(format!("raft refuses a conf change that was applied: {error}")),
                    });
                self.check(change_applied);
                if let Some(change) = change {
                    self.membership.changed(&change, &self.state, &mut *self.peers, &self.local);
                }
            }
            Effect::Compacted { physical, revision } => {
                self.begin_compaction();
                self.compaction.auto.completed(revision, self.local.now);
                return physical;
            }
            Effect::WaitForCompaction => return compaction::is_running(&self.state),
            Effect::ClusterVersion { version, lowered } => {
                log_cluster_version(&version.cluster_text(), &self.local);
                metrics().cluster_version.with(&[&version.cluster_text()]).set(1);
                if lowered {
                    self.persist.version_lowered(self.state.applied());
                }
                versions::migrate_storage(&mut self.state, &mut self.persist, &self.local);
            }
            Effect::ChangedBetween(_) => {}
            Effect::Alarms => {
                self.proposals.space_alarm.forget();
                super::meters::show_alarms(&self.state, &self.local);
            }
            Effect::Tokens(tokens) => {
                self.identities.revoke(tokens);
                metrics().debugging_auth_revision.set(self.state.auth().revision() as i64);
                let ended = self.watches.end_revoked(&self.state, &self.local);
                self.check_watchers(ended);
            }
        }
        false
    }

    /// Called when the first entry of a term is applied. A leader whose state lags applies such entries of earlier
    /// terms too. It must not renew leases then, because the entries that follow may revoke them.
    fn new_term(&mut self) {
        let is_own = self.state.term() == self.raft.current_term() || mutant::is_on(Mutant::LeasesStartEarly);
        if leads(&self.raft) && is_own {
            log!(Info, "became leader", "member" => self.local.member_id.to_string());
            let extend = self.local.config.election_timeout();
            self.state.leases_mut().promote(self.local.now, extend);
            self.membership.publisher.retry();
        }
    }

    /// Starts a compaction. Watchers must be notified of earlier changes first, so that the compaction cancels any
    /// watchers that fall behind on these changes. Otherwise they would wait forever for compacted history.
    pub(super) fn begin_compaction(&mut self) {
        self.compaction.begin(&self.state, self.local.now);
        let compacted = self.watches.compacted(&self.state);
        self.check_watchers(compacted);
    }
}

fn log_slow(applied: &Applied, entry: &Entry, begun: Moment, ended: Moment, local: &Local) {
    metrics().server_slow_apply_total.inc();
    let mut request = proto::text::request("etcdserverpb.InternalRaftRequest", &entry.data);
    if request.is_empty() {
        request = format!("{} of {} bytes at index {}", applied.operation, entry.data.len(), entry.index);
    }
    log!(
        Warn,
        "apply request took too long",
        "took" => log::duration(ended.since(begun)),
        "expected-duration" => log::duration(local.config.warning_apply),
        "prefix" => "",
        "request" => request,
        "response" => "",
        "error" => applied.outcome.as_ref().err().map(ToString::to_string),
    );
}
