//! Handles a disk that does not finish the writes of the log. The leader transfers leadership to a member whose disk
//! works. A follower does not campaign, because it would not be a better leader.
//!
//! A slow disk alone is not a sufficient reason. An election needs syncs on a quorum of disks, and the cluster has no
//! leader meanwhile. So the leader gives way only if the other members commit without it, and much faster than its own disk.
//! They must have done so for an election timeout, because disks that have stalled together do not return at the same moment.

use std::time::Duration;

use consensus::LogStore;
use telemetry::log;
use types::Moment;

use super::{
    Raft,
    contact::Contact,
    local::Local,
    observations,
    raft::leads,
    transfer::{begin_transfer, longest_log},
};
use crate::{
    api::events::{Cause, Observation},
    log_thread::Journal,
};

/// How many times faster the others must commit. On equal disks, an entry takes between one sync and two.
const FASTER_MIN: u32 = 4;

/// The state of a leader whose log waits for its disk.
#[derive(Debug, Default)]
pub(super) struct Stall {
    /// The entry whose commit is being timed, and when it was first seen.
    sample: Option<(u64, Moment)>,
    /// The index of the last such entry.
    sampled: u64,
    /// How long the last finished sample needed.
    commit_time: Duration,
    /// Since when entries are committed that this leader's disk lacks.
    outvoted_since: Option<Moment>,
    /// Since when this leader tries to transfer leadership.
    transfers_since: Option<Moment>,
}

/// How long the log has waited for the disk, once that exceeds an election timeout.
pub(super) fn log_stalled(journal: &Journal, local: &Local) -> Option<Duration> {
    log_waits(journal, local).filter(|waits| *waits > local.config.election_timeout())
}

fn log_waits(journal: &Journal, local: &Local) -> Option<Duration> {
    Some(local.now.since(journal.waits_since()?))
}

impl Stall {
    /// Whether raft may get ticks.
    pub(super) fn may_tick(&mut self, raft: &mut Raft, journal: &Journal, contact: Contact<'_>) -> bool {
        let local = contact.local;
        let timeout = local.config.election_timeout();
        let Some(waits) = log_waits(journal, local).filter(|_| leads(raft)) else {
            *self = Stall::default();
            return log_stalled(journal, local).is_none();
        };
        let commit_time = self.commit_time(raft, local.now);
        self.outvoted_since = is_outvoted(raft).then(|| self.outvoted_since.unwrap_or(local.now));
        let is_outrun = waits > timeout
            && commit_time * FASTER_MIN < waits
            && self.outvoted_since.is_some_and(|since| local.now.since(since) >= timeout);
        let Some((target, _)) = is_outrun.then(|| longest_log(&raft.status(), contact)).flatten() else {
            self.transfers_since = None;
            return true;
        };
        if local.now.since(*self.transfers_since.get_or_insert(local.now)) > timeout {
            log!(Warn, "the leader steps down: its disk is stalled, and it could not transfer leadership",
                "local-member-id" => local.member_id.to_string(), "stalled" => log::duration(waits));
            observations::observe(Observation::LeaderEnds(Cause::SlowDisk), local);
            raft.resign();
            return false;
        }
        if raft.basic_status().transferee == 0 {
            log!(Warn, "the leader transfers leadership: its disk is stalled",
                "local-member-id" => local.member_id.to_string(), "stalled" => log::duration(waits));
            begin_transfer(target, Cause::SlowDisk, raft, local);
        }
        true
    }

    /// How long a quorum currently needs to commit an entry, in whole ticks.
    fn commit_time(&mut self, raft: &Raft, now: Moment) -> Duration {
        let commit = raft.basic_status().hard_state.commit;
        if let Some((_, since)) = self.sample.take_if(|(index, _)| *index <= commit) {
            self.commit_time = now.since(since);
        }
        let last = raft.last_entry().index;
        if self.sample.is_none() && last > std::mem::replace(&mut self.sampled, last) {
            self.sample = Some((last, now));
        }
        self.sample.map_or(self.commit_time, |(_, since)| self.commit_time.max(now.since(since)))
    }
}

/// Whether entries are committed that this leader's disk lacks.
fn is_outvoted(raft: &Raft) -> bool {
    raft.basic_status().hard_state.commit > raft.store().last_index()
}
