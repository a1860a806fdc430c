//! Frees the writer's lock while the leader keeps changing. Each new leader renews all leases, so the lock of a killed
//! process never expires, and neither do the places of killed processes in the queue for it.

use std::{convert::Infallible, time::Duration};

use client::Client;
use proto::etcdserverpb as pb;

use super::{blocking, lock::Queue};
use crate::{Archive, Event, Report, Target, decide::rival, error::Result};

/// Time between two looks at the queue. The member answers them from its own data.
const LOOK: Duration = Duration::from_secs(1);
/// Elections that one holder must outlast. After a single election, the lease of a killed holder expires soon enough.
const ELECTIONS: u32 = 2;

/// Revokes the leases before `own` in the queue of the lock `name`, if elections go on and nothing is stored. Processes
/// that are alive queue again.
pub(super) async fn outlast(
    client: &Client,
    target: &Target,
    name: &str,
    own: i64,
    report: &Report,
) -> Infallible {
    let mut holder = None;
    let mut term = 0;
    let mut elections = 0;
    loop {
        if let Ok(Queue { leases, term: newest_term, .. }) = Queue::read(client, name, true).await {
            let first = leases.first().copied();
            if first == Some(own) {
                return std::future::pending().await;
            }
            elections = if first == holder { elections + u32::from(newest_term != term) } else { 0 };
            (holder, term) = (first, newest_term);
            let position = leases.iter().position(|lease| *lease == own).filter(|_| elections >= ELECTIONS);
            if let Some(position) = position {
                elections -= 1;
                if relieve(client, target, &leases[..position]).await.unwrap_or(false) {
                    let what = "the leader keeps changing, and the process that holds the writer's lock stores nothing: it loses the lock";
                    report(Event::Trouble(what.to_owned()));
                }
            }
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Revokes the leases unless a writer has recorded its progress lately. Returns whether it did.
async fn relieve(client: &Client, target: &Target, leases: &[i64]) -> Result<bool> {
    let pace = target.pace();
    let target = target.clone();
    let archive = blocking(move || Archive::read(&target)).await?;
    let state = archive.catalogue.lineages.last().and_then(|history| history.state);
    if state.is_some_and(|state| rival::remaining_silence(&state, crate::clock(), pace) > 0) {
        return Ok(false);
    }
    // The holder goes last, so that the lock passes to this process at once.
    for id in leases.iter().rev() {
        // The lease may have ended meanwhile. After other errors, the next election leads here again.
        let _ = client.lease_revoke(pb::LeaseRevokeRequest { id: *id }).await;
    }
    Ok(true)
}
