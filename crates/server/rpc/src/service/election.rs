//! v3electionpb.Election (contract/semantics.md 12.3).

use std::pin::pin;

use bytes::Bytes;
use prost::Message;
use proto::{
    etcdserverpb::{self as pb, RangeRequest, TxnRequest, range_request::SortOrder},
    mvccpb::{Event, KeyValue, event::EventType},
    v3electionpb::{
        CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
        ProclaimResponse, ResignRequest, ResignResponse,
    },
};

use super::{
    claim::Claim,
    follow::{News, Watching},
    inner::{self, Inner, Prefix},
};
use crate::{call::Call, errors::Reason};
use serve::{Fate, exchange::End};

/// Number of copies of each watch frame in memory: the frame itself, and the message to the observer.
const FRAME_COPIES: usize = 2;

/// The reply contains the revision at which the candidate's key was created, however long the candidate has waited.
/// Unlike in etcd, a candidate that has lost its key meanwhile is told so, because another one may lead.
pub(super) async fn campaign(call: &mut Call) -> Result<(), End> {
    inner::waiting(call, async |inner: Inner, request: CampaignRequest| {
        let lease = inner.lease(request.lease).await?;
        let prefix = Prefix::of(&request.name);
        let key = prefix.key(lease);
        let CampaignRequest { name, value, .. } = request;
        let own = RangeRequest { key: key.clone(), ..Default::default() };
        let request = TxnRequest {
            compare: vec![inner::created_at(key.clone(), 0)],
            success: vec![inner::put(key.clone(), value.clone(), lease)],
            failure: vec![inner::get(own)],
        };
        let reply = inner.create_key(request, key.clone()).await?;
        let rev = inner::claimed_at(&reply)?;
        if !reply.succeeded && inner::row_of(&reply, 0).is_some_and(|row| row.value != value) {
            renew(&inner, key.clone(), rev, lease, value).await?;
        }
        let claim = Claim::new(&inner, key.clone(), rev);
        let won = inner.wait_for_turn(&prefix, key.clone(), rev).await;
        match &won {
            // A candidate that is refused must not become the leader.
            Err(reason) if reply.succeeded && reason.status().fate() != Fate::Unknown => {
                claim.give_up().await;
            }
            // From now on, the key exists as long as its lease.
            Ok(_) | Err(_) => claim.keep(),
        }
        won?.ok_or(Reason::ElectionNotLeader)?;
        Ok(CampaignResponse { header: reply.header, leader: Some(LeaderKey { name, key, rev, lease }) })
    })
    .await
}

/// Updates the candidate's value during a campaign. If the update fails, the candidate withdraws.
async fn renew(inner: &Inner, key: Bytes, rev: i64, lease: i64, value: Bytes) -> Result<(), Reason> {
    match put_if_leading(inner, key.clone(), rev, lease, value).await {
        Ok(_) => Ok(()),
        // The key is gone, or belongs to another candidate.
        Err(Reason::ElectionNotLeader) => Err(Reason::ElectionNotLeader),
        Err(reason) => {
            Claim::new(inner, key, rev).give_up().await;
            Err(reason)
        }
    }
}

async fn put_if_leading(
    inner: &Inner,
    key: Bytes,
    rev: i64,
    lease: i64,
    value: Bytes,
) -> Result<pb::TxnResponse, Reason> {
    let request = TxnRequest {
        compare: vec![inner::created_at(key.clone(), rev)],
        success: vec![inner::put(key, value, lease)],
        failure: vec![],
    };
    let reply = inner.txn(request).await?;
    if reply.succeeded { Ok(reply) } else { Err(Reason::ElectionNotLeader) }
}

pub(super) async fn proclaim(call: &mut Call) -> Result<(), End> {
    inner::unary(call, async |inner: Inner, request: ProclaimRequest| {
        let LeaderKey { key, rev, lease, .. } = request.leader.ok_or(Reason::MissingLeaderKey)?;
        let lease = inner.lease(lease).await?;
        let header = put_if_leading(&inner, key, rev, lease, request.value).await?.header;
        Ok(ProclaimResponse { header })
    })
    .await
}

pub(super) async fn resign(call: &mut Call) -> Result<(), End> {
    inner::unary(call, async |inner: Inner, request: ResignRequest| {
        let LeaderKey { key, rev, lease, .. } = request.leader.ok_or(Reason::MissingLeaderKey)?;
        // The lease is not needed here, but as in etcd, every method grants one if the request has none.
        inner.lease(lease).await?;
        let header = inner.remove(key, rev).await?.header;
        Ok(ResignResponse { header })
    })
    .await
}

pub(super) async fn leader(call: &mut Call) -> Result<(), End> {
    inner::unary(call, async |inner: Inner, request: LeaderRequest| {
        let reply = inner.range(Prefix::of(&request.name).first(SortOrder::Ascend)).await?;
        let kv = reply.kvs.into_iter().next().ok_or(Reason::ElectionNoLeader)?;
        Ok(LeaderResponse { header: reply.header, kv: Some(kv) })
    })
    .await
}

/// As in etcd, the stream ends with OK if the election cannot be read or watched. A client without read
/// permission therefore gets no messages and no error.
pub(super) async fn observe(call: &mut Call) -> Result<(), End> {
    call.begin_stream()?;
    let request: LeaderRequest = call.stream_request().await?;
    let waiting_bytes = inner::waiting_bytes(&request);
    call.hold_bytes(waiting_bytes)?;
    let mut observer = Observer {
        prefix: Prefix::of(&request.name),
        inner: Inner::of(call),
        follows: Follows::Unknown,
        last: None,
    };
    loop {
        let Ok(leaders) = call.exchange.wait(pin!(observer.next())).await? else { return Ok(()) };
        let leaders_bytes: usize = leaders.iter().map(Message::encoded_len).sum();
        call.hold_bytes(waiting_bytes + FRAME_COPIES * leaders_bytes)?;
        for leader in &leaders {
            call.send(leader).await?;
        }
    }
}

/// The state of an observer's watch.
enum Follows {
    /// The leader must be looked up.
    Unknown,
    /// There is no leader: waits for the first candidate.
    Vacancy(Watching),
    /// Watches the leader's key.
    Leader(Watching),
}

/// Returns each leader, and each value of a leader, once and in order. Leaders that are already gone may be
/// skipped.
struct Observer {
    inner: Inner,
    prefix: Prefix,
    follows: Follows,
    /// Key and modification revision of the last returned leader.
    last: Option<(Bytes, i64)>,
}

impl Observer {
    /// The next leaders. Keeps at most one frame of the watch in memory.
    async fn next(&mut self) -> Result<Vec<LeaderResponse>, Reason> {
        loop {
            let leaders = match &mut self.follows {
                Follows::Unknown => self.look_up_leader().await?,
                Follows::Vacancy(watching) => match watching.next().await? {
                    News::Compacted => self.start_over(),
                    News::Events(response) => self.first_leader(*response),
                },
                Follows::Leader(watching) => match watching.next().await? {
                    News::Compacted => self.start_over(),
                    News::Events(response) => self.new_values(*response),
                },
            };
            if !leaders.is_empty() {
                return Ok(leaders);
            }
        }
    }

    fn start_over(&mut self) -> Vec<LeaderResponse> {
        self.follows = Follows::Unknown;
        Vec::new()
    }

    /// Looks up the current leader.
    async fn look_up_leader(&mut self) -> Result<Vec<LeaderResponse>, Reason> {
        let reply = self.inner.range(self.prefix.first(SortOrder::Ascend)).await?;
        let revision = reply.header.as_ref().map_or(0, |header| header.revision);
        Ok(match reply.kvs.into_iter().next() {
            Some(kv) => self.follow(reply.header, kv, revision + 1),
            None => {
                let request = self.prefix.puts_from(revision + 1);
                self.follows = Follows::Vacancy(self.inner.watch(request));
                Vec::new()
            }
        })
    }

    /// The first key that was put belongs to the new leader.
    fn first_leader(&mut self, response: pb::WatchResponse) -> Vec<LeaderResponse> {
        let Some(kv) = response.events.into_iter().find_map(put_pair) else { return Vec::new() };
        // Uses the put's own revision, because the response may also contain later puts.
        let revision = kv.mod_revision;
        let header = response.header.map(|header| pb::ResponseHeader { revision, ..header });
        self.follow(header, kv, revision + 1)
    }

    fn follow(&mut self, header: Option<pb::ResponseHeader>, kv: KeyValue, from: i64) -> Vec<LeaderResponse> {
        let request = pb::WatchCreateRequest {
            key: owned(&kv.key),
            start_revision: from,
            fragment: true,
            ..Default::default()
        };
        self.follows = Follows::Leader(self.inner.watch(request));
        self.unless_known(header, kv).into_iter().collect()
    }

    /// The values that the leader has put, up to the deletion of its key.
    fn new_values(&mut self, response: pb::WatchResponse) -> Vec<LeaderResponse> {
        let mut leaders = Vec::new();
        for event in response.events {
            let Some(kv) = put_pair(event) else {
                self.follows = Follows::Unknown;
                break;
            };
            leaders.extend(self.unless_known(response.header, kv));
        }
        leaders
    }

    /// Returns a leader unless it was returned before.
    fn unless_known(&mut self, header: Option<pb::ResponseHeader>, kv: KeyValue) -> Option<LeaderResponse> {
        let again = self.last.as_ref().is_some_and(|(key, seen)| *key == kv.key && kv.mod_revision <= *seen);
        if again {
            return None;
        }
        self.last = Some((owned(&kv.key), kv.mod_revision));
        Some(LeaderResponse { header, kv: Some(kv) })
    }
}

/// Copies a key, because a slice would keep the whole reply in memory.
fn owned(key: &Bytes) -> Bytes {
    Bytes::copy_from_slice(key)
}

/// The pair of a put; `None` for a deletion.
fn put_pair(event: Event) -> Option<KeyValue> {
    if event.r#type() == EventType::Put { event.kv } else { None }
}
