//! Applies the revocation lists and the marks of removed members that the cluster stores, and stores the lists that it
//! lacks. So a list that one member has reaches all, and deleting it takes nothing back.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use anyhow::Result;
use bytes::Bytes;
use doctor::trust::Mark;
use keyspace::Own;
use node::{Caller, Port};
use prost::Message;
use proto::etcdserverpb as pb;
use rustls::pki_types::CertificateDer;
use telemetry::log;
use tls::{distrust::Bars, issued::key_id, revocation::List};
use tokio::time::{Instant, sleep, timeout};

use super::{INTERVAL, Trust, authorities};

const PIECE_BYTES: usize = 64 << 10;
/// Without a quorum, storing must not hold up the reading for long.
const STORE_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause after storing has failed, as it does while the database is full.
const STORE_PAUSE: Duration = Duration::from_secs(5);
/// A member without a quorum serves again after this time, with the lists that it has. One with a quorum may first have to
/// connect to the others again.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);
/// A larger list would exceed the usual limit of a request, and stays a file.
const STORED_BYTES_MAX: usize = 1 << 20;

/// Runs until the member stops.
pub(super) async fn follow(trust: &Trust, summary: &node::Summary, port: &Port) {
    let mut follower = Follower::default();
    let mut read_at = None;
    let mut stores_from = Instant::now();
    loop {
        let state = Some((summary.applied(), trust.distrust.version(), trusted(trust)));
        if state != read_at && follower.apply(trust, port).await.is_ok() {
            read_at = state;
        }
        if summary.leader().is_some()
            && stores_from <= Instant::now()
            && !follower.missing.is_empty()
            && !matches!(timeout(STORE_TIMEOUT, follower.store(trust, port)).await, Ok(Ok(())))
        {
            stores_from = Instant::now() + STORE_PAUSE;
        }
        sleep(INTERVAL).await;
    }
}

/// Applies what was revoked while the process hung, before it serves clients again. Runs until the member stops.
pub(super) async fn catch_up_after_hangs(trust: &Trust, port: &Port) {
    let apply = async || {
        // After a linearizable read, the member has all that the cluster had. It fails while the leader is not known.
        let request = pb::RangeRequest { count_only: true, serializable: false, ..range_of(Own::Revocation) };
        while read(port, request.clone()).await.is_err() {
            sleep(INTERVAL).await;
        }
        Follower::default().apply(trust, port).await
    };
    loop {
        trust.hangs.beat(async { drop(timeout(CATCH_UP_TIMEOUT, apply()).await) }).await;
        sleep(INTERVAL).await;
    }
}

/// The authorities of all ports.
fn trusted(trust: &Trust) -> Vec<CertificateDer<'static>> {
    trust.acceptors.iter().flat_map(|acceptor| authorities(&acceptor.files.current()).to_vec()).collect()
}

/// What was last read.
#[derive(Default)]
pub(super) struct Follower {
    /// The keys of the lists, with their revisions.
    keys: Vec<(Bytes, i64)>,
    authorities: Vec<CertificateDer<'static>>,
    /// The version of the member's distrust.
    version: u64,
    /// The member's lists that the cluster lacks.
    missing: Vec<Arc<List>>,
}

impl Follower {
    /// Applies the keys that this member has.
    pub(super) async fn apply(&mut self, trust: &Trust, port: &Port) -> Result<()> {
        if let Some(organization) = trust.members {
            apply_marks(trust, port, organization).await?;
        }
        self.apply_lists(trust, port, true).await
    }

    async fn apply_lists(&mut self, trust: &Trust, port: &Port, serializable: bool) -> Result<()> {
        let request = pb::RangeRequest { keys_only: true, serializable, ..range_of(Own::Revocation) };
        let keys =
            Vec::from_iter(read(port, request).await?.kvs.into_iter().map(|row| (row.key, row.mod_revision)));
        let (authorities, version) = (trusted(trust), trust.distrust.version());
        if (&keys, &authorities, version) == (&self.keys, &self.authorities, self.version) {
            return Ok(());
        }
        let rows = read(port, range_of(Own::Revocation)).await?.kvs;
        let stored = Vec::from_iter(
            rows.iter().filter_map(|row| List::verify(&row.value, &authorities).map(Arc::new)),
        );
        stored.iter().for_each(|list| trust.distrust.add(Arc::clone(list)));
        let trusted: BTreeSet<String> = authorities.iter().filter_map(|one| key_id(one)).collect();
        let own = trust.distrust.revocations();
        let is_stored =
            |list: &List| stored.iter().any(|one| !own.ignored.contains(&one.id) && one.covers(list));
        let mut missing = own.lists;
        missing.retain(|list| {
            trusted.contains(&list.key) && list.der.len() <= STORED_BYTES_MAX && !is_stored(list)
        });
        *self = Follower { keys, authorities, version, missing };
        Ok(())
    }

    async fn store(&mut self, trust: &Trust, port: &Port) -> Result<()> {
        // This member may only be behind.
        self.apply_lists(trust, port, false).await?;
        for list in &self.missing {
            let key = format!("{}{}", Own::Revocation.prefix(), list.id);
            let put =
                pb::PutRequest { key: key.into(), value: list.der.clone().into(), ..Default::default() };
            port.put(Caller::internal(), put).await?;
            log!(Info, "stored a revocation list that the cluster lacked", "id" => list.id.clone());
        }
        Ok(())
    }
}

/// The cluster keeps only the ids of removed members, and a member that replaces itself is removed too. So `mainstay
/// member remove` also writes a key with the name.
async fn apply_marks(trust: &Trust, port: &Port, organization: &'static str) -> Result<()> {
    let rows = read(port, range_of(Own::Removal)).await?.kvs;
    let members =
        port.member_list(Caller::internal(), pb::MemberListRequest { linearizable: false }).await?.members;
    let mut before = BTreeMap::new();
    let mut undated = BTreeSet::new();
    for row in rows {
        let name = String::from_utf8_lossy(&row.key[Own::Removal.prefix().len()..]).into_owned();
        let mark = Mark::parse(&row.value);
        if let Some(time) = mark.bars_before(|id| members.iter().any(|member| member.id == id)) {
            before.insert(name, time);
        } else if members.iter().all(|member| member.name != name) {
            undated.insert(name);
        }
    }
    trust.distrust.set_bars(Bars { organization, before });
    trust.removed.set(undated);
    Ok(())
}

fn range_of(own: Own) -> pb::RangeRequest {
    pb::RangeRequest {
        key: own.prefix().into(),
        range_end: own.end().into(),
        serializable: true,
        ..pb::RangeRequest::default()
    }
}

pub(crate) async fn read(port: &Port, request: pb::RangeRequest) -> Result<pb::RangeResponse> {
    let mut reply = port.range(Caller::internal(), request).await?;
    let mut encoded = Vec::new();
    while let Some(piece) = reply.next_piece(PIECE_BYTES).await? {
        encoded.extend_from_slice(&piece);
    }
    Ok(pb::RangeResponse::decode(&encoded[..])?)
}
