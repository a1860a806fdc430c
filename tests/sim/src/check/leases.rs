//! Checks that each lease lives as long as promised to its client, but not forever.

use std::collections::{BTreeMap, BTreeSet};

use super::{Checked, violation};
use crate::options::{MILLIS, SECOND};

#[derive(Debug)]
struct Held {
    ttl: u64,
    /// The time at which the last successful renewal was requested.
    renewed_at: u64,
}

/// The leases that clients hold. Times are those of the simulated world.
#[derive(Debug)]
pub(crate) struct LeaseChecks {
    held: BTreeMap<i64, Held>,
    /// Leases that clients have asked to revoke.
    revokes_asked: BTreeSet<i64>,
    /// When each expired lease has expired.
    expired_at: BTreeMap<i64, u64>,
    drift: u64,
    pub(crate) expired: u64,
}

impl LeaseChecks {
    /// Clocks may deviate by `drift` parts per million.
    pub(crate) fn new(drift: u64) -> LeaseChecks {
        LeaseChecks {
            held: BTreeMap::new(),
            revokes_asked: BTreeSet::new(),
            expired_at: BTreeMap::new(),
            drift,
            expired: 0,
        }
    }

    pub(crate) fn revoke_asked(&mut self, id: i64) {
        self.revokes_asked.insert(id);
    }

    /// Records that the answer to a call made at `called_at` promised `ttl_secs` from that time on.
    pub(crate) fn promised(&mut self, id: i64, ttl_secs: i64, called_at: u64) {
        let ttl = ttl_secs.max(0) as u64 * SECOND;
        let held = self.held.entry(id).or_insert(Held { ttl, renewed_at: called_at });
        held.renewed_at = held.renewed_at.max(called_at);
        held.ttl = ttl;
    }

    /// The log contains the revocation of the lease.
    pub(crate) fn revoked(&mut self, id: i64, now: u64) -> Checked {
        let held = self.held.remove(&id);
        if self.revokes_asked.contains(&id) {
            return Ok(());
        }
        self.expired_at.insert(id, now);
        let Some(held) = held else { return Ok(()) };
        self.expired += 1;
        self.check_expiry(id, &held, now)
    }

    /// Like [`LeaseChecks::promised`], for an answer that arrives when the lease is gone.
    pub(crate) fn promised_after_end(&self, id: i64, ttl_secs: i64, called_at: u64) -> Checked {
        let held = Held { ttl: ttl_secs.max(0) as u64 * SECOND, renewed_at: called_at };
        self.expired_at.get(&id).map_or(Ok(()), |at| self.check_expiry(id, &held, *at))
    }

    fn check_expiry(&self, id: i64, held: &Held, now: u64) -> Checked {
        // The leader that renewed the lease and the leader that expired it have different clocks.
        let tolerance = held.ttl / 1_000_000 * 2 * self.drift + MILLIS;
        if now + tolerance < held.renewed_at + held.ttl {
            return violation(format!(
                "lease {id:x} of {} s expired {} ms after it was renewed",
                held.ttl / SECOND,
                (now as i64 - held.renewed_at as i64) / MILLIS as i64
            ));
        }
        Ok(())
    }

    /// Leases whose TTL ran out more than `grace` ago. Without disturbances in that time, they should have expired.
    pub(crate) fn overdue<'a>(&'a self, now: u64, grace: u64) -> impl Iterator<Item = i64> + 'a {
        let due = move |held: &Held| held.renewed_at + held.ttl + grace;
        self.held.iter().filter(move |(_, held)| due(held) < now).map(|(id, _)| *id)
    }

    /// A lease that should have ended by `now`, on the slowest clock, if no leader has started it again after `started`.
    pub(crate) fn late(&self, started: u64, now: u64) -> Option<i64> {
        let end =
            |held: &Held| held.renewed_at.max(started) + held.ttl + held.ttl / 1_000_000 * 2 * self.drift;
        self.held.iter().find(|(_, held)| end(held) < now).map(|(id, _)| *id)
    }

    /// The longest TTL of an existing lease.
    pub(crate) fn ttl_max(&self) -> u64 {
        self.held.values().map(|held| held.ttl).max().unwrap_or(0)
    }
}
