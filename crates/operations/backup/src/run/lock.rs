//! The lock of a location's writers, and its queue.

use client::Client;
use keyspace::Own;
use proto::etcdserverpb::{self as pb, compare, request_op::Request};

use crate::{Target, error::Result};

/// The name of the lock for writers of a target.
pub(super) fn lock_name(target: &Target) -> String {
    format!("{}{}", Own::Backup.prefix(), target.id())
}

/// The keys of a lock.
pub(super) struct Queue {
    /// The leases of the processes, the holder's first.
    pub(super) leases: Vec<i64>,
    /// Keys without a lease, which a tool has copied from another cluster or an earlier time.
    copies: Vec<bytes::Bytes>,
    pub(super) term: u64,
}

impl Queue {
    /// With `is_local`, the member answers from its own data.
    pub(super) async fn read(client: &Client, name: &str, is_local: bool) -> Result<Queue> {
        let prefix = format!("{name}/").into_bytes();
        let range_end = client::prefix_end(&prefix).into();
        let request =
            pb::RangeRequest { key: prefix.into(), range_end, serializable: is_local, ..Default::default() };
        let mut reply = client.range(request).await?;
        reply.kvs.sort_unstable_by_key(|pair| pair.create_revision);
        let (leased, copies): (Vec<_>, Vec<_>) = reply.kvs.into_iter().partition(|pair| pair.lease != 0);
        Ok(Queue {
            leases: leased.iter().map(|pair| pair.lease).collect(),
            copies: copies.into_iter().map(|pair| pair.key).collect(),
            term: reply.header.unwrap_or_default().raft_term,
        })
    }
}

/// Whether a process holds the lock of a target.
pub(super) async fn is_held(client: &Client, target: &Target) -> Result<bool> {
    Ok(!Queue::read(client, &lock_name(target), false).await?.leases.is_empty())
}

/// Deletes the copies in a lock's queue. Our lock passes over them, but writers of earlier releases would wait for ever.
pub(super) async fn delete_copies(client: &Client, name: &str) -> Result<()> {
    for key in Queue::read(client, name, true).await?.copies {
        let is_copy = pb::Compare {
            key: key.clone(),
            target: compare::CompareTarget::Lease.into(),
            target_union: Some(compare::TargetUnion::Lease(0)),
            ..Default::default()
        };
        let delete = Request::RequestDeleteRange(pb::DeleteRangeRequest { key, ..Default::default() });
        let success = vec![pb::RequestOp { request: Some(delete) }];
        client.txn(pb::TxnRequest { compare: vec![is_copy], success, failure: Vec::new() }).await?;
    }
    Ok(())
}
