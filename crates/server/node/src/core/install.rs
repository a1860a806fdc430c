//! Replaces the log, the database and the state with a leader's snapshot.
//!
//! The received database and the log's record of the snapshot are durable before the installation begins. They are as
//! good as durable entries, so the leader gets its answer immediately and continues with the entries that follow. Then
//! the backend thread replaces the database by the received file and reads the state from it. Until that is done, the
//! old state answers serializable reads, and committed entries wait. If the leader had to wait for all of this, it
//! might meanwhile drop the entries that follow the snapshot.

use std::collections::BTreeMap;

use consensus::Message;
use state::State;
use telemetry::{log, metrics};
use types::{
    mutant::{self, Mutant},
    raft::{HardState, Snapshot},
};

use super::{
    Core,
    after_flush::AfterFlush,
    contact::Contact,
    meters,
    raft::leads,
    transfer::{begin_transfer, longest_log},
    versions,
};
use crate::{api::events::Cause, database_facts::DbFacts, file_size::FileSize};

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Installation {
    /// The snapshot that the backend thread is installing.
    running: Option<Snapshot>,
    /// The newest snapshot that has arrived meanwhile. Older ones are not needed.
    next: Option<Snapshot>,
    /// How many times the state was replaced.
    count: u64,
    /// Whether this member has tried to hand over its leadership since the state was last replaced.
    has_handed_over: bool,
    /// The received databases that raft did not need, by index: `true` while the log thread is removing them.
    removed: BTreeMap<u64, bool>,
}

impl Installation {
    /// Whether the state is being replaced.
    pub(super) fn is_running(&self) -> bool {
        self.running.is_some() || self.next.is_some()
    }

    /// Changes with each replacement. Results computed from an earlier state must be discarded.
    pub(super) fn count(&self) -> u64 {
        self.count
    }

    /// The log thread has removed the database received for `index`.
    pub(super) fn removed(&mut self, index: u64) {
        if let Some(is_being_removed) = self.removed.get_mut(&index) {
            *is_being_removed = false;
        }
    }
}

/// The index of a leader's snapshot.
fn index_of(message: &Message) -> u64 {
    message.snapshot.as_ref().map_or(0, |snapshot| snapshot.meta.index)
}

impl Core {
    /// While this leader installs a database, hands leadership over to a voter that has all committed entries. Until
    /// this leader has applied those entries, it can neither renew leases nor answer its clients' writes.
    ///
    /// This member still campaigns, because the other members may lack entries that only it has. It tries the
    /// transfer only once, because the other member may be installing too, and would hand leadership back.
    pub(super) fn hand_over_installing(&mut self) {
        let installation = &mut self.persist.installation;
        if !installation.is_running() || installation.has_handed_over || !leads(&self.raft) {
            return;
        }
        let status = self.raft.status();
        let HardState { term, commit, .. } = status.basic.hard_state;
        // Before it has committed an entry of its term, a leader does not know which entries are committed.
        if status.basic.has_offered || self.raft.term(commit) != Ok(term) {
            return;
        }
        if let Some((target, last)) =
            longest_log(&status, Contact::new(&self.local, &self.state, &*self.peers))
            && last >= commit
        {
            installation.has_handed_over = true;
            log!(Info, "transferring leadership: this leader is still installing a database",
                "local-member-id" => self.local.member_id.to_string());
            begin_transfer(target, Cause::HandedOver, &mut self.raft, &self.local);
        }
    }

    /// Handles a leader's snapshot. Its database was on the disk when the transport passed on the message.
    ///
    /// Two leaders may send a database for the same index, and the transport keeps only one file. If that file was
    /// removed after the first message, the second message may arrive without a file.
    pub(super) fn take_snapshot(&mut self, message: Message) {
        if self.persist.installation.removed.contains_key(&index_of(&message)) {
            return self.journal.find_received(message);
        }
        self.try_snapshot(message);
    }

    /// The log thread has checked whether the database of this snapshot `exists`. If not, the message is dropped, and
    /// the leader sends the database again.
    pub(super) fn received_found(&mut self, message: Message, exists: bool) {
        if self.stopping.is_some() {
            return;
        }
        let index = index_of(&message);
        let is_being_removed = self.persist.installation.removed.get(&index) == Some(&true);
        if exists && !is_being_removed {
            self.try_snapshot(message);
        } else {
            log!(Info, "ignored a leader's snapshot without its database", "snapshot-index" => index);
        }
    }

    /// Passes a leader's snapshot to raft. If raft ignores it, because the leader has changed or this member has caught
    /// up, the received database is removed: otherwise the disk may have no room for the next database.
    fn try_snapshot(&mut self, message: Message) {
        let index = index_of(&message);
        self.step(message);
        // Once raft has accepted a snapshot, its log begins after it.
        let is_accepted = self.raft.basic_status().first_index > index;
        let is_needed = is_accepted && self.state.applied() < index;
        if !is_needed && self.stopping.is_none() {
            self.persist.installation.removed.insert(index, true);
            self.journal.remove_received(index);
        }
    }

    /// Continues raft's log from a durable snapshot. The state is replaced later.
    pub(super) fn take_over(&mut self, snapshot: Snapshot) {
        if let Err(error) = self.raft.store_mut().apply_snapshot(snapshot.clone()) {
            return self.fault(format!("raft's log in memory does not accept a leader's snapshot: {error}"));
        }
        if self.persist.installation.is_running() {
            self.persist.installation.next = Some(snapshot);
        } else {
            self.install(snapshot);
        }
    }

    fn install(&mut self, snapshot: Snapshot) {
        let meta = &snapshot.meta;
        log!(Info, "applying snapshot",
            "current-snapshot-index" => self.persist.snapshots.last(),
            "current-applied-index" => self.state.applied(),
            "incoming-leader-snapshot-index" => meta.index,
            "incoming-leader-snapshot-term" => meta.term);
        metrics().server_snapshot_apply_in_progress_total.set(1);
        self.persist.install(meta.index);
        self.persist.installation.running = Some(snapshot);
    }

    /// The leader's database is in place, and `state` was loaded from it.
    pub(super) fn installed(&mut self, mut state: State, committed: bolt::Snapshot, size: FileSize) {
        let snapshot = self.persist.installation.running.take().expect("an installation was begun");
        if let Err(error) = DbFacts::of(&state).check_conf_state(&snapshot.meta.conf_state) {
            return self.fault(error);
        }
        self.persist.installation.count += 1;
        self.persist.installation.has_handed_over = false;
        // Raft ignores snapshots up to this one.
        self.persist.installation.removed.retain(|index, _| *index > snapshot.meta.index);
        state.goes_on_from(&self.state);
        if state.auth().revision() != self.state.auth().revision() || !state.auth().is_enabled() {
            // This member has skipped entries that may have removed users or changed passwords.
            self.identities.revoke(auth::Tokens::DropAll);
        }
        let old = std::mem::replace(&mut self.state, state);
        self.checkpoints.forget();
        self.limits.reload(&self.state, self.local.now);
        if self.founding.is_pending() {
            self.pass_founding(None);
        }
        let plans = self.large_reads.keep_state(old);
        let put_bytes = self.state.counts().put_bytes;
        let after_flush = self.persist.replaced(committed, size, &snapshot, put_bytes);
        self.compaction.restart(&self.state, &self.persist, &mut self.outbox, self.local.now);
        plans.into_iter().for_each(|(reply_to, plan)| self.hash_kv(reply_to, plan.revision()));
        if !mutant::is_on(Mutant::WatchersForgotten) {
            self.watches.hub.reset(self.state.store().revision(), self.state.store().compacted());
        }
        self.watches.refresh_header(&self.state, &self.local);
        // The snapshot may contain changes of permissions, which take effect before its other changes.
        let ended = self.watches.end_revoked(&self.state, &self.local);
        self.check_watchers(ended);
        self.proposals.space_alarm.forget();
        meters::show_facts(&self.state, &self.local);
        self.membership.refresh(&self.state, &mut *self.peers, &self.local);
        versions::show(&self.state, &self.local);
        metrics().server_snapshot_apply_in_progress_total.set(0);
        log!(Info, "applied snapshot",
            "current-snapshot-index" => snapshot.meta.index,
            "current-applied-index" => self.state.applied(),
            "incoming-leader-snapshot-index" => snapshot.meta.index,
            "incoming-leader-snapshot-term" => snapshot.meta.term);
        self.leases.answer(self.state.leases(), &mut self.outbox);
        self.resume_identified();
        for after in after_flush {
            match after {
                // A plan is only valid for the store that it was made for.
                AfterFlush::HashKv(reply_to, plan) => self.hash_kv(reply_to, plan.revision()),
                other => self.after_flush(other),
            }
        }
        match self.persist.installation.next.take() {
            Some(newer) => self.install(newer),
            None => self.apply_waiting(),
        }
    }
}
