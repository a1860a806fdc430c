//! Reports when this member cannot serve, so that clients can switch to another member.
//!
//! Calls are refused early only if their callers have asked for that. etcd's Go client does not repeat a write after `no leader`, and
//! a member without a leader cannot know whether any other member serves.

use std::time::Duration;

use telemetry::{log, metrics};
use types::mutant::{self, Mutant};

use super::{Core, local::Local, observations, stall};
use crate::api::{Error, MaybeCaller, Outage, events::Observation};

/// Machine load alone can delay a member for this long, regardless of its election timeout.
pub(super) const TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// How long a member may lack a leader or its disk before it reports that. This is long enough for a leader without a quorum to step down,
/// and for an election to begin.
fn timeout(local: &Local) -> Duration {
    TIMEOUT_MIN.max(2 * (local.config.election_timeout() + local.config.tick))
}

impl Core {
    /// How long the log or the database has waited for its disk, if that counts as stalled.
    pub(super) fn disk_stalled(&self) -> Option<Duration> {
        stall::log_stalled(&self.journal, &self.local).max(self.leadership.database_stall.stalled())
    }

    /// Whether this caller is refused what needs a leader.
    pub(super) fn fails_fast(&self, caller: &MaybeCaller) -> bool {
        self.leadership.outage == Some(Outage::NoLeader)
            && self.raft.leader() == 0
            && (caller.as_ref().is_some_and(|caller| caller.fails_fast)
                || mutant::is_on(Mutant::RefusedEarly))
    }

    /// Publishes whether this member can serve. Without a leader, refuses the calls that do not wait for one.
    pub(super) fn check_outage(&mut self) {
        let now = self.local.now;
        let timeout = || timeout(&self.local);
        let outage = if self.raft.leader() == 0 && self.leadership.silence.duration(now) >= timeout() {
            Some(Outage::NoLeader)
        } else {
            self.disk_stalled().filter(|stalled| *stalled >= timeout()).map(|_| Outage::StalledDisk)
        };
        if outage != self.leadership.outage {
            self.leadership.outage = outage;
            self.local.summary.outages().set(outage);
            observations::observe(Observation::Outage(outage), &self.local);
            if outage == Some(Outage::NoLeader) {
                self.proposals.refuse_impatient(&mut self.outbox);
            }
            let member = self.local.member_id.to_string();
            match outage {
                Some(why) => log!(Warn, "the member cannot serve",
                    "local-member-id" => member, "reason" => why.to_string()),
                None => log!(Info, "the member can serve again", "local-member-id" => member),
            }
        }
        if outage == Some(Outage::NoLeader) {
            for read in self.barrier.take_impatient() {
                metrics().server_read_indexes_failed_total.inc();
                self.outbox.reply(read.reply_to, Err(Error::NoLeader));
            }
        }
    }
}
