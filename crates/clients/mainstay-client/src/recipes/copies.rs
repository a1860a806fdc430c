//! Keys of locks and elections that a tool has copied without their lease, as `etcdctl make-mirror` does. No process
//! holds them, and they never expire, so they do not count in a queue.

use std::time::Duration;

use tokio::time::sleep;

use crate::{Client, Error, LeaseId};

/// How often a lease is asked for while a key has lost it.
const INTERVAL: Duration = Duration::from_secs(1);

/// The lease that a key of a queue is named for, if the key has no lease.
#[must_use]
pub fn lost_lease(key: &[u8], is_leased: bool) -> Option<LeaseId> {
    let name = key.rsplit(|byte| *byte == b'/').next().filter(|_| !is_leased)?;
    let name = std::str::from_utf8(name).ok()?;
    i64::from_str_radix(name, 16).ok().map(LeaseId).filter(|lease| lease.to_string() == name)
}

/// Whether the owner of a key that has lost its lease is gone. It is not if the copy was written over the original in
/// the owner's own cluster.
pub(super) async fn is_abandoned(client: &Client, lease: LeaseId) -> Result<bool, Error> {
    Ok(client.lease_times(lease).await?.is_none())
}

/// Waits until [`is_abandoned`].
pub(super) async fn wait_until_abandoned(client: &Client, lease: LeaseId) -> Result<(), Error> {
    while !is_abandoned(client, lease).await? {
        sleep(INTERVAL).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_named_for_a_lease_that_it_lacks() {
        assert_eq!(lost_lease(b"jobs/694d71ddacfda227", false), Some(LeaseId(0x694d_71dd_acfd_a227)));
        assert_eq!(lost_lease(b"jobs/694d71ddacfda227", true), None);
        for other in
            ["jobs/blocked", "jobs/", "jobs/+1", "jobs/01", "jobs/AB", "jobs/write/1798921835000000000"]
        {
            assert_eq!(lost_lease(other.as_bytes(), false), None, "{other}");
        }
    }
}
