//! Handles a commit of the database that does not end. The log may be on another disk, and still work.
//!
//! A long commit is no sufficient reason to give up serving: all members get the same large batches, and often have the same
//! slow disks. So a member with long commits only announces that it is unfit to lead. Its disk counts as stalled if a quorum
//! of other members is fit, or if the commit takes so long that the disk must be hung.

use std::time::Duration;

use telemetry::log;

use super::{
    Raft,
    contact::Contact,
    local::Local,
    outage::TIMEOUT_MIN,
    persist::Commit,
    raft::leads,
    transfer::{begin_transfer, longest_log},
};
use crate::api::events::Cause;

/// Each sync of a commit may take an election timeout, like a sync of the log.
const SYNCS: u32 = 3;
/// How long a slow commit must go on before the standings of the others count. They begin their commits up to a second
/// later, and are asked for their standings every two seconds.
const STANDING_DELAY: Duration = Duration::from_secs(4);
/// How long a slow commit must go on before the disk counts as hung.
const HANG_DELAY: Duration = Duration::from_secs(12);
/// A large batch gets more time: as much as a modest disk needs, or for a hang, the slowest.
const MODEST_BYTES_PER_SEC: u64 = 16 << 20;
const SLOWEST_BYTES_PER_SEC: u64 = 1 << 20;
/// The pause between two attempts to hand over, in election timeouts. Each attempt holds up writes for one of them.
const ATTEMPT_TIMEOUTS: u32 = 5;

/// See the module. Time is counted in ticks, so a pause of the process is not charged to the disk.
#[derive(Debug, Default)]
pub(super) struct DatabaseStall {
    /// The batch that was being committed at the last tick, and for how long.
    batch: Option<u64>,
    age: Duration,
    /// How much longer the database counts as slow. This bridges the time between two slow commits.
    slow_for: Duration,
    is_stalled: bool,
    /// The time until the next attempt to hand over.
    attempt_in: Duration,
}

impl DatabaseStall {
    /// Must be called for each tick, with the commit that is running.
    pub(super) fn tick(&mut self, commit: Option<Commit>, raft: &mut Raft, contact: Contact<'_>) {
        let local = contact.local;
        self.slow_for = self.slow_for.saturating_sub(local.config.tick);
        self.attempt_in = self.attempt_in.saturating_sub(local.config.tick);
        let batch = commit.map(|commit| commit.batch);
        if std::mem::replace(&mut self.batch, batch) != batch {
            (self.age, self.is_stalled) = (Duration::ZERO, false);
        }
        let Some(Commit { bytes, .. }) = commit else { return };
        self.age += local.config.tick;
        let Some(late) = self.age.checked_sub(slow_after(local)) else { return };
        self.slow_for = 2 * slow_after(local);
        let is_outrun = late >= STANDING_DELAY + Duration::from_secs(bytes / MODEST_BYTES_PER_SEC)
            && contact.others_are_fit_quorum();
        let is_hung = late >= HANG_DELAY + Duration::from_secs(bytes / SLOWEST_BYTES_PER_SEC);
        if !self.is_stalled && (is_outrun || is_hung) {
            self.is_stalled = true;
            log!(Warn, "the disk of the database is stalled",
                "local-member-id" => local.member_id.to_string(), "stalled" => log::duration(self.age));
        }
        if self.is_stalled {
            self.hand_over(raft, contact);
        }
    }

    /// This leader does not step down if the transfer fails, because its log may win it the next election too.
    fn hand_over(&mut self, raft: &mut Raft, contact: Contact<'_>) {
        if !leads(raft) || !self.attempt_in.is_zero() {
            return;
        }
        let local = contact.local;
        let status = raft.status();
        if status.basic.transferee == 0
            && let Some((target, last)) = longest_log(&status, contact)
            && last >= status.basic.hard_state.commit
        {
            self.attempt_in = ATTEMPT_TIMEOUTS * local.config.election_timeout();
            log!(Warn, "the leader transfers leadership: its disk is stalled",
                "local-member-id" => local.member_id.to_string(), "stalled" => log::duration(self.age));
            begin_transfer(target, Cause::SlowDisk, raft, local);
        }
    }

    /// Whether the running commit, or a recent one, is slow.
    pub(super) fn is_slow(&self) -> bool {
        !self.slow_for.is_zero()
    }

    /// How long the running commit has taken; zero without one.
    pub(super) fn age(&self) -> Duration {
        self.age
    }

    /// The same, once the disk counts as stalled.
    pub(super) fn stalled(&self) -> Option<Duration> {
        self.is_stalled.then_some(self.age)
    }
}

fn slow_after(local: &Local) -> Duration {
    TIMEOUT_MIN.max(SYNCS * local.config.election_timeout())
}
