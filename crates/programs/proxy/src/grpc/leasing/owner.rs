//! Keeps the lease of the owned keys alive, and releases keys that other proxies want to write.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use client::{Client, prefix_end};
use proto::{
    etcdserverpb::{
        DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, RangeRequest, TxnRequest,
        WatchCreateRequest, request_op::Request,
    },
    mvccpb::{KeyValue, event::EventType},
};
use telemetry::log;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::{
    Leasing, REVOKE,
    requests::{created_before, op},
};
use crate::grpc::{Proxy, store::Store};

/// Seconds until ownership expires after the proxy dies. Same value as in etcd.
const TTL: i64 = 60;
/// Interval between renewals of the lease.
const RENEWAL: Duration = Duration::from_secs(TTL as u64 / 3);
/// Allowed difference between clocks over the lifetime of a lease.
const MARGIN: Duration = Duration::from_secs(2);
/// Initial backoff after an error. It grows if the error repeats, for example because authentication is enabled.
const PAUSE: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(30);

impl Leasing {
    /// Keeps the lease of the owned keys alive, and releases keys that other proxies want to write.
    pub(crate) async fn run(self: Arc<Self>, proxy: Arc<Proxy>) {
        let mut pause = PAUSE;
        loop {
            let begun = Instant::now();
            let client = proxy.store.upstream.client(proxy.store.upstream.background());
            if let Err(error) = self.own(&proxy.store, &client).await {
                log!(Warn, "keys are read from etcd until they can be leased again", "error" => error.to_string());
            }
            self.give_up_all(&client).await;
            sleep(pause).await;
            pause = if begun.elapsed() > PAUSE_MAX { PAUSE } else { (pause * 2).min(PAUSE_MAX) };
        }
    }

    /// Revokes the lease of the owned keys. Otherwise, other proxies could not write these keys until it
    /// expires.
    pub(crate) async fn give_up_all(&self, client: &Client) {
        let lease = self.state().lose_all();
        if let Some(id) = lease {
            // If etcd cannot be reached, the lease expires by itself.
            let _ = tokio::time::timeout(PAUSE, client.lease_revoke(LeaseRevokeRequest { id })).await;
        }
    }

    /// Owns keys until the lease cannot be renewed, or until the watch for `REVOKE` ends.
    async fn own(&self, store: &Store, client: &Client) -> Result<(), client::Error> {
        let asked = Instant::now();
        let granted = client.lease_grant(LeaseGrantRequest { ttl: TTL, id: 0 }).await?;
        let lives =
            |asked: Instant, ttl: i64| asked + Duration::from_secs(ttl.max(0).unsigned_abs()) - MARGIN;
        let folder = store.namespace.key(&self.prefix);
        let watch = WatchCreateRequest {
            range_end: prefix_end(&folder).into(),
            key: folder.clone(),
            start_revision: granted.header.map_or(0, |header| header.revision) + 1,
            ..WatchCreateRequest::default()
        };
        let mut watch = client.watch(watch).await?;
        self.state().lease = Some((granted.id, lives(asked, granted.ttl)));
        let mut renewals = interval(RENEWAL);
        renewals.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = renewals.tick() => {
                    let asked = Instant::now();
                    let renewed = client.keep_alive_once(granted.id).await?;
                    // This read fails once authentication is enabled. The proxy then gives up its keys, so that it
                    // stops answering calls without a token from memory.
                    let key = folder.clone();
                    client.range(RangeRequest { key, serializable: true, ..RangeRequest::default() }).await?;
                    self.state().lease = Some((granted.id, lives(asked, renewed.ttl)));
                }
                reply = watch.next() => {
                    let Some(reply) = reply? else { return Ok(()) };
                    for event in reply.events {
                        let Some(claim) = event.kv else { continue };
                        let key = claim.key.slice(folder.len()..);
                        if event.r#type == i32::from(EventType::Delete) {
                            self.state().give_up(&key, Instant::now());
                        } else if claim.value == REVOKE && claim.lease == granted.id {
                            self.state().give_up(&key, Instant::now());
                            self.leave(client, claim).await?;
                        }
                    }
                }
            }
        }
    }

    /// Deletes the ownership key of a released key, unless it was taken again in the meantime.
    async fn leave(&self, client: &Client, claim: KeyValue) -> Result<(), client::Error> {
        let delete = DeleteRangeRequest { key: claim.key.clone(), ..DeleteRangeRequest::default() };
        let txn = TxnRequest {
            compare: vec![created_before(claim.key, Bytes::new(), claim.mod_revision)],
            success: vec![op(Request::RequestDeleteRange(delete))],
            failure: Vec::new(),
        };
        client.txn_repeatable(txn).await.map(drop)
    }
}
