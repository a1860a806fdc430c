//! Maintenance requests, which run at the same time as a load.

use std::io;

use anyhow::{Context, Result};
use bytes::BytesMut;
use prost::Message;
use proto::etcdserverpb::{
    CompactionRequest, DefragmentRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesRequest,
    LeaseLeasesResponse, RangeRequest, RangeResponse, SnapshotRequest,
};

use crate::{
    client::Target,
    requests::{key, message},
};

/// Compacts the whole history, and waits until it is deleted.
pub(crate) async fn compact(target: &Target) -> Result<()> {
    let client = target.connect().await?;
    let range = RangeRequest { key: key(0).into(), ..RangeRequest::default() };
    let reply = client.call("/etcdserverpb.KV/Range", &range.encode_to_vec()).await?;
    let revision = RangeResponse::decode(message(reply)?)?.header.context("no header")?.revision;
    let compact = CompactionRequest { revision, physical: true };
    client.call("/etcdserverpb.KV/Compact", &compact.encode_to_vec()).await?;
    Ok(())
}

pub(crate) async fn defragment(target: &Target) -> Result<()> {
    let client = target.connect().await?;
    let path = "/etcdserverpb.Maintenance/Defragment";
    client.call(path, &DefragmentRequest {}.encode_to_vec()).await?;
    Ok(())
}

/// Streams a whole snapshot, and passes each reply to `save`.
pub(crate) async fn snapshot(target: &Target, mut save: impl FnMut(&[u8]) -> io::Result<()>) -> Result<()> {
    let client = target.connect().await?;
    let path = "/etcdserverpb.Maintenance/Snapshot";
    let mut body = client.begin(path, &SnapshotRequest {}.encode_to_vec(), true).await?;
    while let Some(chunk) = body.chunk().await? {
        save(&chunk)?;
    }
    Ok(())
}

/// Renews every lease once, with `in_flight` requests at a time on one stream. Returns the number of leases.
pub(crate) async fn renew_all(target: &Target, in_flight: usize) -> Result<u64> {
    let client = target.connect().await?;
    let path = "/etcdserverpb.Lease/LeaseLeases";
    let reply = client.call(path, &LeaseLeasesRequest {}.encode_to_vec()).await?;
    let leases = LeaseLeasesResponse::decode(message(reply)?)?.leases;
    let renewal = |id| LeaseKeepAliveRequest { id }.encode_to_vec();
    let mut ids = leases.iter().map(|lease| lease.id);
    let first = ids.next().context("there are no leases")?;
    let mut body = client.begin("/etcdserverpb.Lease/LeaseKeepAlive", &renewal(first), false).await?;
    for id in ids.by_ref().take(in_flight) {
        body.send(&renewal(id)).await?;
    }
    let mut buffer = BytesMut::new();
    for _ in &leases {
        let reply = body.message(&mut buffer).await?.context("the stream has ended")?;
        let renewed = LeaseKeepAliveResponse::decode(reply)?;
        anyhow::ensure!(renewed.ttl > 0, "lease {:x} is gone", renewed.id);
        if let Some(id) = ids.next() {
            body.send(&renewal(id)).await?;
        }
    }
    Ok(leases.len() as u64)
}
