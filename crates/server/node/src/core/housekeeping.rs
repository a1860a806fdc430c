//! Periodic work of the core.

use incidents::EventKind;
use proto::etcdserverpb::AlarmType;
use telemetry::log;
use types::mutant::{self, Mutant};

use super::{
    Core, Stop, contact::Contact, leases, membership, meters, observations, raft::leads, ranking, versions,
};
use crate::{
    api::{Error, events::Observation},
    space::Level,
};

/// A member with more committed entries than this left to apply would keep its clients waiting as the leader.
const UNAPPLIED_MAX: u64 = 5000;

impl Core {
    pub(super) fn run_timers(&mut self) {
        let now = self.local.now;
        let contact = Contact::new(&self.local, &self.state, &*self.peers);
        if self.leadership.tick(&mut self.raft, &self.journal, contact) {
            if self.membership.publisher.is_done() {
                let is_in_touch =
                    self.leadership.silence.duration(now) < self.local.config.election_timeout() / 2;
                self.limits.catching_up.tick(is_in_touch, self.state.applied(), &self.local);
            }
            if self.proposals.repeat_undelivered(self.state.applied()) {
                self.membership.publisher.receipt_read();
            }
            self.leadership.database_stall.tick(self.persist.running_commit(), &mut self.raft, contact);
            self.announce_standing();
            self.leadership.yield_to_better(&mut self.raft, &self.state, contact);
        }
        self.check_outage();
        self.proposals.give_up_doubtful(now, &mut self.outbox);
        if self.leadership.timers.housekeeping_due(now) {
            self.keep_house();
        }
        if self.leadership.timers.purge_due(now) {
            self.persist.purge(&mut self.journal, &self.local);
            meters::show_open_files();
        }
        if self.stopping.is_none() && self.membership.has_left(now) {
            log!(Warn, "server error",
                "error" => "the member has been permanently removed from the cluster");
            log!(Warn, "data-dir used by this member must be removed");
            self.stopping = Some(Stop::Removed);
        }
        if self.leadership.transfers.stop_due(&self.local) {
            self.stopping.get_or_insert(Stop::Asked);
        }
        self.watches.tick(&self.local);
    }

    /// Tells the other members how suitable this one is as the leader.
    pub(super) fn announce_standing(&self) {
        let unapplied = self.raft.basic_status().hard_state.commit.saturating_sub(self.state.applied());
        let is_fit = unapplied <= UNAPPLIED_MAX
            && (self.contact().reaches_quorum() || mutant::is_on(Mutant::HandOverToCutOff))
            && !self.persist.installation.is_running()
            && self.persist.gauge().level() == Level::Ample
            && !self.leadership.database_stall.is_slow()
            && self.disk_stalled().is_none();
        ranking::announce(is_fit, self.contact());
    }

    /// Runs twice a second: drops calls that have timed out, revokes expired leases, and so on.
    fn keep_house(&mut self) {
        let unidentified = self.identities.expire(self.local.now);
        self.refuse_unidentified(unidentified);
        let local = &self.local;
        let contact = Contact::new(local, &self.state, &*self.peers);
        observations::observe_members(contact);
        let database = &self.leadership.database_stall;
        let holds_up_writes = database.is_slow() && self.persist.is_over_budget(0, &self.state, local);
        if let Some(waited) = self.disk_stalled().or(holds_up_writes.then(|| database.age())) {
            observations::observe(Observation::Write(waited), local);
        }
        let outbox = &mut self.outbox;
        if self.leadership.outage.is_some() {
            observations::observe(Observation::StillOut, local);
        }
        if local.summary.alarms().iter().any(|alarm| alarm.alarm() == AlarmType::Nospace) {
            observations::record(EventKind::Full, local);
        }
        if self.persist.gauge().level() > Level::Ample {
            observations::record(EventKind::DiskFull, local);
        }
        self.proposals.expire(&self.raft, contact, outbox);
        for reply_to in self.apply_queue.take_late(local) {
            outbox.reply(reply_to, Err(Error::TimeoutWaitApplied));
        }
        for reply_to in self.barrier.expire(local.now) {
            telemetry::metrics().server_read_indexes_failed_total.inc();
            outbox.reply(reply_to, Err(Error::Timeout));
        }
        self.leases.expire(local.now, outbox);
        if self.leadership.transfers.expire(&self.raft, local, outbox) {
            self.stopping.get_or_insert(Stop::Asked);
        }
        self.large_reads.ranges.expire(local.now);
        self.journal.sync_side(local.now, local.config.backend_batch_age.min(crate::Config::BATCH_AGE));
        meters::show_sums(&self.persist, &self.watches.hub);
        self.local.summary.set_slow_watchers(self.watches.slowest());
        self.local.summary.set_outrun(self.persist.sent.repeated(local.now));
        self.limits.quotas.tidy(&|id| self.proposals.is_awaited(id));
        self.limits.keep_house(&self.state, &|user| self.watches.count_of(user), local);
        let waits = mutant::is_on(Mutant::ExpiryAwaitsAll)
            && contact.connected_voters() < contact.cluster.voters().count();
        let leases = if waits { Vec::new() } else { leases::due(&self.raft, &mut self.state, local) };
        let compaction = self.compaction.auto.propose(&self.state, leads(&self.raft), local.now);
        self.propose_as_leader(leases.into_iter().chain(compaction));
        self.update_versions();
        if self.leads_surely() && self.persist.gauge().level() < Level::Starved {
            self.propose_as_leader(membership::disarm_removed(&self.state));
        }
        self.hand_over_installing();
        // Before a rotation goes on, which must leave no file with an old key.
        self.checkpoints.discard_if_unfit(&self.persist, &self.local);
        self.continue_rotation();
        self.make_readers_yield();
        self.find_founding();
        self.claim_log();
    }

    /// Adapts the storage version to the cluster version. On the leader, also proposes the next cluster
    /// version.
    fn update_versions(&mut self) {
        versions::migrate_storage(&mut self.state, &mut self.persist, &self.local);
        if self.leads_surely() {
            self.propose_as_leader(versions::due(&self.state, &*self.peers, &self.local));
        }
    }

    /// Whether this member leads and has committed an entry of its term.
    fn leads_surely(&self) -> bool {
        leads(&self.raft) && self.state.leases().is_primary()
    }

    /// Publishes this member's name and URLs until that has succeeded. Called each turn; a no-op once they are
    /// published.
    pub(super) fn publish_member(&mut self) {
        if self.membership.publisher.is_done() {
            return;
        }
        // Members crash when they apply attributes of an unknown member, so this member must already be in the
        // member list.
        let has_leader = if leads(&self.raft) { self.leads_surely() } else { self.raft.leader() != 0 };
        if has_leader
            && self.state.is_member(self.local.member_id)
            && let Some(attributes) = self.membership.publisher.due(&self.local)
        {
            let id = self.proposals.push_own(attributes, &self.state, self.persist.gauge());
            self.membership.publisher.set_proposed(id, self.local.now);
            self.update_versions();
        }
    }
}
