//! The lock of a location's writers, and how a holder that does not write loses it.
//!
//! Its lease is not enough: each new leader renews all leases, and a process whose mount hangs keeps renewing its own.

use std::{convert::Infallible, time::Duration};

use client::{Client, Mutex, Session};
use keyspace::Own;
use proto::{etcdserverpb as pb, mvccpb::KeyValue};
use tokio::time::{Instant, sleep};
use types::ClusterId;

use super::{Settings, blocking};
use crate::{Archive, Event, History, Report, Target, decide::rival::silence_max, error::Result};

/// Time between two looks at the queue. The member answers them from its own data.
const QUEUE_EVERY: Duration = Duration::from_secs(1);
/// Time between two looks at the location while the leader stays the same.
const LOCATION_EVERY: Duration = Duration::from_secs(60);
/// Milliseconds for which a holder that renews its lease may store nothing. One large write can take long.
const STUCK: u64 = 180_000;

fn name(target: &Target) -> String {
    format!("{}{}", Own::Backup.prefix(), target.id())
}

/// The keys of the lock, the holder's first. With `is_local`, the member answers from its own data.
async fn queue(
    client: &Client,
    target: &Target,
    is_local: bool,
) -> Result<(Vec<KeyValue>, pb::ResponseHeader)> {
    let prefix = format!("{}/", name(target)).into_bytes();
    let range_end = client::prefix_end(&prefix).into();
    let request =
        pb::RangeRequest { key: prefix.into(), range_end, serializable: is_local, ..Default::default() };
    let mut reply = client.range(request).await?;
    // A tool has copied the keys without a lease from another cluster or an earlier time.
    reply.kvs.retain(|pair| pair.lease != 0);
    reply.kvs.sort_unstable_by_key(|pair| pair.create_revision);
    Ok((reply.kvs, reply.header.unwrap_or_default()))
}

/// Whether a process holds the lock of a target.
pub(super) async fn is_held(client: &Client, target: &Target) -> Result<bool> {
    Ok(!queue(client, target, false).await?.0.is_empty())
}

/// Whether other processes wait behind the holder.
pub(super) async fn is_awaited(client: &Client, target: &Target) -> Result<bool> {
    Ok(queue(client, target, false).await?.0.len() > 1)
}

/// Waits for the lock. A member that finds itself as the holder has restarted, and takes the lock back at once.
pub(super) async fn acquire(settings: &Settings, session: &Session, report: &Report) -> Result<Mutex> {
    let (client, target) = (session.client(), &settings.target);
    let member = settings.peer_urls.as_deref();
    let (keys, header) = queue(client, target, false).await?;
    if keys.first().zip(member).is_some_and(|(holder, member)| holder.value == member) {
        revoke(client, &keys).await;
    }
    tokio::select! {
        lock = Mutex::lock_as(session, name(target), member.unwrap_or_default()) => Ok(lock?),
        never = displace(session, target, header.raft_term, report) => match never {},
    }
}

/// Moves the session to the front of the queue if nothing is stored. After an election it is less patient, because the
/// holder may then be dead although its lease is new.
async fn displace(session: &Session, target: &Target, mut term: u64, report: &Report) -> Infallible {
    let (begun, mut looked) = (crate::clock(), Instant::now());
    loop {
        sleep(QUEUE_EVERY).await;
        let Ok((keys, header)) = queue(session.client(), target, true).await else { continue };
        let Some(position @ 1..) = keys.iter().position(|pair| pair.lease == session.lease()) else {
            continue;
        };
        let patience = match std::mem::replace(&mut term, header.raft_term) {
            // A new holder waits for one silence itself.
            before if before != term => 2 * silence_max(target.pace()),
            _ if looked.elapsed() >= LOCATION_EVERY => STUCK,
            _ => continue,
        };
        looked = Instant::now();
        let own = target.of_cluster(ClusterId(header.cluster_id));
        // If this process cannot read the location either, the holder may not be at fault.
        let Ok(archive) = blocking(move || Archive::read(&own)).await else { continue };
        let stored = archive.catalogue.lineages.last().and_then(History::last_time).unwrap_or(begun);
        if crate::clock().since(stored) > patience {
            report(Event::Trouble(format!(
                "the writer has stored nothing since {stored}, and loses its lock"
            )));
            revoke(session.client(), &keys[..position]).await;
        }
    }
}

/// Processes that are alive queue again. The holder goes last, so that the lock does not pass to one of the others.
async fn revoke(client: &Client, keys: &[KeyValue]) {
    for pair in keys.iter().rev() {
        // The lease may have ended meanwhile. After other errors, the next look leads here again.
        let _ = client.lease_revoke(pb::LeaseRevokeRequest { id: pair.lease }).await;
    }
}
