//! Handles a disk that does not finish its writes. The leader transfers leadership to a member whose disk
//! works. A follower does not campaign, because it would not be a better leader.
//!
//! A slow disk alone is not a sufficient reason: if all disks are slow, a new leader costs an election and
//! gains nothing. So leadership is only transferred after another member has had *more* durable entries than
//! the leader for some time.

use std::time::Duration;

use telemetry::log;
use types::{MemberId, Moment};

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

/// Number of election timeouts after which a leader that could not transfer leadership steps down.
const TIMEOUT: u32 = 2;

/// The state of a stalled disk.
#[derive(Debug, Default)]
pub(super) struct Stall {
    /// Since when another voter has had a longer durable log than this leader. Only tracked while this leader's disk is
    /// slow.
    outrun_since: Option<Moment>,
}

/// How long the log has waited for the disk, once that exceeds an election timeout.
pub(super) fn disk_stalled(journal: &Journal, local: &Local) -> Option<Duration> {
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
        let waits = log_waits(journal, local);
        let Some(waits) = waits.filter(|waits| *waits > timeout / 2) else {
            self.outrun_since = None;
            return true;
        };
        if !leads(raft) {
            return waits <= timeout;
        }
        let Some(target) = ahead_of_own_disk(raft, contact) else {
            self.outrun_since = None;
            return true;
        };
        let outrun = local.now.since(*self.outrun_since.get_or_insert(local.now));
        if waits <= timeout || outrun < timeout / 2 {
            return true;
        }
        if waits > TIMEOUT * timeout {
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
}

/// The voter with the longest log, if that is longer than the durable part of this leader's log.
fn ahead_of_own_disk(raft: &Raft, contact: Contact<'_>) -> Option<MemberId> {
    let status = raft.status();
    let own = status.progress.get(&raft.id())?.matched;
    longest_log(&status, contact).filter(|(_, last)| *last > own).map(|(id, _)| id)
}
