//! Detects a lock holder that no longer writes its backup. For example, a process whose network mount hangs keeps its lock
//! alive, but stores nothing.

use std::time::{Duration, Instant};

use client::Client;
use proto::etcdserverpb as pb;

use super::{blocking, lock::Queue};
use crate::{
    Event, Report,
    decide::names::Name,
    error::Result,
    location::{Listed, Target},
    source::Source,
};

/// Time between two checks.
const LOOK: Duration = Duration::from_secs(60);
/// Time without a change in the target after which a writer counts as stuck. Writers record their progress every ten seconds.
const STUCK: Duration = Duration::from_secs(180);
/// Size of the object that tests whether this process can write to the target. A smaller object might fit even on a
/// full disk.
const PROBE_BYTES: usize = 1 << 20;

/// Watches the holder of the lock `name`, and revokes its lease if it is stuck. Never returns.
pub(super) async fn look_after(client: &Client, target: &Target, name: &str, own: i64, report: &Report) {
    let mut seen: Option<(Activity, Instant)> = None;
    loop {
        tokio::time::sleep(LOOK).await;
        // Without a quorum, no writer can record its progress.
        if Source::new(client.clone()).ask().await.is_err() {
            seen = None;
            continue;
        }
        let looked = {
            let target = target.clone();
            blocking(move || activity(&target)).await
        };
        match (looked, &seen) {
            // If this process cannot read the target either, the holder may not be at fault.
            (Err(_), _) => seen = None,
            (Ok(activity), Some((last, since))) if activity == *last => {
                if since.elapsed() >= STUCK && relieve(client, target, name, own).await.unwrap_or(false) {
                    let what = "the process that writes this backup has stored nothing for three minutes, and loses its lock";
                    report(Event::Trouble(what.to_owned()));
                    seen = None;
                }
            }
            (Ok(activity), _) => seen = Some((activity, Instant::now())),
        }
    }
}

/// The listing of all lineages' objects. It changes with every write to the backup.
type Activity = Vec<Listed>;

fn activity(target: &Target) -> Result<Activity> {
    let mut objects = target.list()?;
    objects.sort_unstable();
    objects.retain(|object| Name::parse(&object.name).is_some_and(|name| name.lineage().is_some()));
    Ok(objects)
}

/// Revokes the lock holder's lease if this process can write to the target. Returns whether it did.
async fn relieve(client: &Client, target: &Target, name: &str, own: i64) -> Result<bool> {
    let probed = target.clone();
    blocking(move || {
        let name = format!("probes/{own:016x}");
        probed.write(&name, &vec![0; PROBE_BYTES])?;
        probed.remove(&name)
    })
    .await?;
    let queue = Queue::read(client, name, false).await?;
    let Some(lease) = queue.leases.first().copied().filter(|lease| *lease != own) else {
        return Ok(false);
    };
    client.lease_revoke(pb::LeaseRevokeRequest { id: lease }).await?;
    Ok(true)
}
