//! The first election after a start (upstream: `adjustTicks`).
//!
//! A member that starts knows no leader, and would wait for a whole election timeout. Once it can reach the
//! other members, it skips most of that time. Two ticks remain, in which an existing leader can contact it.

use std::time::Duration;

use telemetry::log;
use types::Moment;

use super::{Raft, contact::Contact};
use crate::Config;

/// How long a starting member waits for connections to other members. After that, no ticks are skipped.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two checks.
const INTERVAL: Duration = Duration::from_millis(50);
/// Pause between two checks for a member that campaigns first.
const SHORT_INTERVAL: Duration = Duration::from_millis(1);
/// Number of other members that must be connected.
const OTHERS: usize = 2;
/// Ticks that remain, in which an existing leader can contact this member.
const TICKS_LEFT: u32 = 2;

/// When to check whether ticks can be skipped.
#[derive(Debug)]
pub(super) struct FirstElection {
    /// The time of the next check; `None` once ticks were skipped or time is up.
    look_at: Option<Moment>,
    interval: Duration,
    until: Moment,
}

impl FirstElection {
    pub(super) fn new(now: Moment, config: &Config) -> FirstElection {
        let interval = if config.campaigns_first { SHORT_INTERVAL } else { INTERVAL };
        let look_at = config.initial_election_tick_advance.then_some(now + interval);
        FirstElection { look_at, interval, until: now + TIMEOUT }
    }

    /// When [`FirstElection::hasten`] must be called next.
    pub(super) fn next(&self) -> Option<Moment> {
        self.look_at
    }

    /// Skips ticks, once after the start, if other members are connected and there is no leader.
    pub(super) fn hasten(&mut self, raft: &mut Raft, contact: Contact<'_>) {
        let local = contact.local;
        if self.look_at.is_none_or(|at| local.now < at) {
            return;
        }
        self.look_at = Some(local.now + self.interval).filter(|at| *at <= self.until);
        if raft.leader() != 0 {
            self.look_at = None;
            return;
        }
        let others = contact.cluster.members().map(|member| member.id).filter(|id| *id != local.member_id);
        let active = others.filter(|id| contact.is_connected(*id)).count();
        if local.config.campaigns_first && active + 1 == contact.cluster.members().count() {
            self.look_at = None;
            // If raft's store fails, the next call to raft returns the error too.
            let _ = raft.campaign();
            return;
        }
        if active < OTHERS || local.config.campaigns_first {
            return;
        }
        self.look_at = None;
        let ticks = local.config.election_ticks.saturating_sub(TICKS_LEFT);
        log!(Info, "initialized peer connections; fast-forwarding election ticks",
            "local-member-id" => local.member_id.to_string(),
            "forward-ticks" => ticks,
            "forward-duration" => telemetry::log::duration(local.config.tick * ticks),
            "election-ticks" => local.config.election_ticks,
            "election-timeout" => telemetry::log::duration(local.config.election_timeout()),
            "active-remote-members" => active as u64);
        for _ in 0..ticks {
            raft.tick();
        }
    }
}
