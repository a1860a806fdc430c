//! Checks locks: each owner has a higher token than all earlier owners, and no other owner has a valid lease.

use std::collections::BTreeMap;

use super::{Checked, violation};
use crate::options::SECOND;

/// The last known owner of a lock.
#[derive(Clone, Debug)]
struct Holder {
    token: i64,
    /// The time until which the owner may rely on the lock.
    until: u64,
    /// Whether it has begun to release the lock.
    released: bool,
}

/// The last known owner of each lock.
#[derive(Debug, Default)]
pub(crate) struct LockChecks {
    holders: BTreeMap<u64, Holder>,
    pub(crate) acquired: u64,
}

/// How long an owner may rely on a lease with this TTL that was renewed at `asked_at`, if clocks deviate by
/// `drift` parts per million.
pub(crate) fn counts_until(asked_at: u64, ttl_secs: i64, drift: u64) -> u64 {
    let ttl = ttl_secs.max(0) as u64 * SECOND;
    asked_at + ttl - ttl / 1_000_000 * 2 * drift
}

impl LockChecks {
    /// At `now`, a client learned that it owns `lock`: its key, created at revision `token`, is the oldest.
    pub(crate) fn held(&mut self, lock: u64, token: i64, until: u64, now: u64) -> Checked {
        if let Some(last) = self.holders.get(&lock) {
            if token < last.token {
                return violation(format!("lock {lock} goes to token {token} after {}", last.token));
            }
            if token > last.token && !last.released && now < last.until {
                return violation(format!(
                    "lock {lock} goes to token {token}, and {} holds it for {} ms more",
                    last.token,
                    (last.until - now) / 1_000_000
                ));
            }
        }
        let new = self.holders.get(&lock).is_none_or(|last| last.token != token);
        self.acquired += u64::from(new);
        self.holders.insert(lock, Holder { token, until, released: false });
        Ok(())
    }

    /// The lease of an owner was renewed.
    pub(crate) fn renewed(&mut self, lock: u64, token: i64, until: u64) {
        if let Some(holder) = self.holders.get_mut(&lock).filter(|holder| holder.token == token) {
            holder.until = holder.until.max(until);
        }
    }

    /// An owner begins to release the lock.
    pub(crate) fn released(&mut self, lock: u64, token: i64) {
        if let Some(holder) = self.holders.get_mut(&lock).filter(|holder| holder.token == token) {
            holder.released = true;
        }
    }
}
