//! Tells clients when this member cannot serve them, so that they switch to another member.

use std::time::Duration;

use consensus::LogStore;
use telemetry::{log, metrics};
use types::mutant::{self, Mutant};

use super::{Core, local::Local, observations, proposals::Doubt, stall};
use crate::api::{Error, MaybeCaller, Outage, events::Observation};

/// Machine load alone can delay a member for this long, regardless of its election timeout.
const TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// How long calls wait for a leader or a disk. This is long enough for a leader without a quorum to step down,
/// and for an election to begin.
fn timeout(local: &Local) -> Duration {
    TIMEOUT_MIN.max(2 * (local.config.election_timeout() + local.config.tick))
}

impl Core {
    /// Whether this caller is refused what needs a leader.
    pub(super) fn fails_fast(&self, caller: &MaybeCaller) -> bool {
        self.leadership.outage == Some(Outage::NoLeader)
            && self.raft.leader() == 0
            && caller.as_ref().is_some_and(|caller| caller.fails_fast)
    }

    /// Publishes whether this member can serve. If not, and if another member may, refuses the waiting writes
    /// and linearizable reads, including those of this turn.
    pub(super) fn check_outage(&mut self) {
        let now = self.local.now;
        let timeout = || timeout(&self.local);
        let outage = if self.raft.leader() == 0 && self.leadership.silence.duration(now) >= timeout() {
            Some(Outage::NoLeader)
        } else {
            let stalled = stall::disk_stalled(&self.journal, &self.local);
            stalled.filter(|stalled| *stalled >= timeout()).map(|_| Outage::StalledDisk)
        };
        if outage != self.leadership.outage {
            self.leadership.outage = outage;
            self.leadership.is_left_behind = false;
            self.local.summary.outages().set(outage);
            observations::observe(Observation::Outage(outage), &self.local);
            let member = self.local.member_id.to_string();
            match outage {
                Some(why) => log!(Warn, "the member cannot serve",
                    "local-member-id" => member, "reason" => why.to_string()),
                None => log!(Info, "the member can serve again", "local-member-id" => member),
            }
        }
        let refuses_early = outage == Some(Outage::NoLeader)
            && (self.leadership.alternatives.may_exist(self.contact())
                || mutant::is_on(Mutant::RefusedWithoutAlternative));
        self.local.summary.set_refuses_early(refuses_early);
        match outage {
            None => {}
            Some(Outage::NoLeader) if refuses_early => {
                self.refuse_calls(&Error::NoLeader, Doubt::ConnectionLost);
            }
            Some(Outage::NoLeader) => {
                // Health checks ask whether the member serves now.
                for read in self.barrier.take_impatient() {
                    self.outbox.reply(read.reply_to, Err(Error::NoLeader));
                }
            }
            Some(Outage::StalledDisk) => {
                // Calls are served from memory as long as possible. Refusing them only helps if another member's disk
                // is faster.
                let oldest =
                    self.proposals.oldest().into_iter().chain(self.barrier.oldest(&self.local)).min();
                let is_outvoted = self.raft.basic_status().hard_state.commit > self.raft.store().last_index();
                self.leadership.is_left_behind |=
                    is_outvoted && oldest.is_some_and(|since| now.since(since) >= timeout());
                if self.leadership.is_left_behind {
                    self.refuse_calls(&Error::Timeout, Doubt::Timeout);
                }
            }
        }
    }

    /// Refuses the waiting calls that need the other members. Calls that have had no effect get `error`, proposals
    /// that may still take effect get `doubt`.
    fn refuse_calls(&mut self, error: &Error, doubt: Doubt) {
        self.proposals.refuse_all(error, doubt, &mut self.outbox);
        for reply_to in self.barrier.drain() {
            metrics().server_read_indexes_failed_total.inc();
            self.outbox.reply(reply_to, Err(error.clone()));
        }
        for reply_to in self.identities.take_calls() {
            self.outbox.reply(reply_to, Err(error.clone()));
        }
    }
}
