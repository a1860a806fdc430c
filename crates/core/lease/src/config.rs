//! Settings and fixed limits of leases.

use std::time::Duration;

/// Maximum TTL in seconds (contract/semantics.md 6.1).
pub const TTL_SECS_MAX: i64 = 9_000_000_000;

/// Settings that are fixed when the member starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Config {
    /// The minimum TTL in seconds, to which lower TTLs are raised; see [`ttl_min_secs`].
    pub ttl_secs_min: i64,
    /// The delay before [`crate::Leases::expired`] returns an expired lease again. Its revocation should be applied by
    /// then (in etcd: the request timeout, by default 7 s).
    pub revoke_retry: Duration,
    /// The checkpoint interval. Only leases with more time left than this are checkpointed.
    pub checkpoint_interval: Duration,
}

impl Default for Config {
    /// The values of etcd with its default election timeout (10 ticks of 100 ms).
    fn default() -> Config {
        Config {
            ttl_secs_min: ttl_min_secs(10, Duration::from_millis(100)),
            revoke_retry: Duration::from_secs(7),
            checkpoint_interval: Duration::from_secs(5 * 60),
        }
    }
}

/// The shortest TTL that survives a change of leader: one and a half election timeouts, rounded up to
/// seconds. Any half tick is truncated first, as in etcd (server/etcdserver/server.go).
pub fn ttl_min_secs(election_ticks: u32, tick: Duration) -> i64 {
    let ticks = election_ticks.saturating_mul(3) / 2;
    let span = tick.saturating_mul(ticks);
    let secs = span.as_secs().saturating_add(u64::from(span.subsec_nanos() > 0));
    i64::try_from(secs).unwrap_or(TTL_SECS_MAX).min(TTL_SECS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minimum_follows_the_election_timeout() {
        for (ticks, tick_ms, secs) in
            [(10, 100, 2), (10, 500, 8), (11, 100, 2), (50, 100, 8), (2, 1000, 3), (1, 10, 1)]
        {
            assert_eq!(ttl_min_secs(ticks, Duration::from_millis(tick_ms)), secs, "{ticks} x {tick_ms} ms");
        }
        assert_eq!(ttl_min_secs(u32::MAX, Duration::MAX), TTL_SECS_MAX);
    }
}
