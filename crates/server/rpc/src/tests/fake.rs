//! A scripted member. Tests select its answers by keys and by [`Knobs`].

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use bytes::Bytes;
use prost::Message;
use proto::{
    etcdserverpb::{self as pb, watch_request::RequestUnion},
    mvccpb::KeyValue,
};
use tokio::sync::mpsc;

use node::{AuthCall, AuthRejection, AuthReply, Authenticated, Caller, Credentials, Error, Login, Rejection};
use types::MemberId;

use super::port::{Port, Summary, WatchFrame};
use crate::member::MemberClient;

/// Settings and counters of the scripted member.
#[derive(Debug, Default)]
pub(crate) struct Knobs {
    pub(super) leaderless: AtomicBool,
    pub(super) handing_over: AtomicBool,
    pub(super) learner: AtomicBool,
    pub(super) stalled: AtomicBool,
    outages: node::Outages,
    /// Always false, so `leaderless` is checked repeatedly.
    has_leader: node::Signal<bool>,
    pub(super) auth: AtomicBool,
    pub(super) alarms: Mutex<Vec<pb::AlarmMember>>,
    /// If set, all ranges fail with this error.
    pub(super) range_error: Mutex<Option<Error>>,
    pub(super) lease_errors: Mutex<Vec<Error>>,
    pub(super) pairs: Mutex<BTreeMap<Bytes, Bytes>>,
    pub(super) last_caller: Mutex<Caller>,
    /// The callers of all calls.
    pub(super) callers: Mutex<Vec<Caller>>,
    /// Releases the answer to a transaction for a key below `late/`.
    pub(super) late: tokio::sync::Notify,
    /// Transactions that had compares.
    pub(super) txns: Mutex<Vec<pb::TxnRequest>>,
    pub(super) last_auth: Mutex<Option<AuthCall>>,
    /// The password hash of the user `alice`.
    pub(super) password_hash: Mutex<String>,
    /// How many more logins fail because users or roles have changed meanwhile.
    pub(super) stale_logins: AtomicU64,
    /// Calls that have begun but never get an answer. `abandoned` counts how many of them were dropped.
    pub(super) hanging: AtomicU64,
    pub(super) abandoned: AtomicU64,
    /// Requests that arrived on watch streams.
    pub(super) watch_requests: AtomicU64,
    /// Frames that were taken from watch streams.
    pub(super) frames_taken: AtomicU64,
    pub(super) watches_closed: AtomicU64,
    /// Whether `longest_watch_burst` is measured.
    pub(super) measures_bursts: AtomicBool,
    /// The most watch requests and events that were handled without a poll of the sockets.
    pub(super) longest_watch_burst: AtomicU64,
    watch_burst: AtomicU64,
}

impl Knobs {
    fn extend_watch_burst(self: &Arc<Self>) {
        if !self.measures_bursts.load(SeqCst) {
            return;
        }
        let length = self.watch_burst.fetch_add(1, SeqCst) + 1;
        self.longest_watch_burst.fetch_max(length, SeqCst);
        if length == 1 {
            let knobs = Arc::clone(self);
            tokio::task::spawn_local(async move {
                tokio::task::yield_now().await;
                knobs.watch_burst.store(0, SeqCst);
            });
        }
    }

    pub(super) fn leader(&self) -> Option<MemberId> {
        (!self.leaderless.load(SeqCst)).then_some(MemberId(2))
    }

    pub(super) fn disk_stalled(&self) -> Option<Duration> {
        self.stalled.load(SeqCst).then(|| Duration::from_millis(1500))
    }

    pub(super) fn has_leader(&self) -> &node::Signal<bool> {
        &self.has_leader
    }

    pub(super) fn outages(&self) -> &node::Outages {
        &self.outages
    }

    pub(super) fn is_handing_over(&self) -> bool {
        self.handing_over.load(SeqCst)
    }

    pub(super) fn is_learner(&self) -> bool {
        self.learner.load(SeqCst)
    }

    pub(super) fn auth_enabled(&self) -> bool {
        self.auth.load(SeqCst)
    }

    pub(super) fn user_of_token(&self, token: &str) -> Option<String> {
        token.strip_prefix("of-").map(str::to_owned)
    }

    pub(super) fn alarms(&self) -> Vec<pb::AlarmMember> {
        self.alarms.lock().unwrap().clone()
    }
}

/// A client of the scripted member with these settings.
pub(super) fn member(knobs: &Arc<Knobs>) -> MemberClient {
    let fake = Fake { knobs: Arc::clone(knobs) };
    MemberClient::of(Port::Script(fake), Summary::Script(Arc::clone(knobs)))
}

#[derive(Clone)]
pub(crate) struct Fake {
    knobs: Arc<Knobs>,
}

impl Fake {
    fn note(&self, caller: Caller) {
        self.knobs.callers.lock().unwrap().push(caller.clone());
        *self.knobs.last_caller.lock().unwrap() = caller;
    }

    /// Never answers.
    async fn hang(&self) {
        struct OnDrop<'a>(&'a Knobs);
        impl Drop for OnDrop<'_> {
            fn drop(&mut self) {
                self.0.abandoned.fetch_add(1, SeqCst);
            }
        }
        let _guard = OnDrop(&self.knobs);
        self.knobs.hanging.fetch_add(1, SeqCst);
        std::future::pending::<()>().await;
    }
}

pub(super) fn header() -> Option<pb::ResponseHeader> {
    Some(pb::ResponseHeader { cluster_id: 1, member_id: 2, revision: 3, raft_term: 4 })
}

/// A `RangeResponse` with `rows` equal pairs, encoded row by row.
pub(crate) struct Rows {
    header: Bytes,
    row: Bytes,
    left: usize,
    /// Fails after this many rows.
    fails_after: Option<usize>,
    /// Whether the rows must be awaited, like the rest of a large range.
    pub(super) is_late: bool,
}

impl Rows {
    fn new(kv: KeyValue, rows: usize, fails_after: Option<usize>) -> Rows {
        let header = pb::RangeResponse { header: header(), ..Default::default() }.encode_to_vec().into();
        let row = pb::RangeResponse { kvs: vec![kv], ..Default::default() }.encode_to_vec().into();
        Rows { header, row, left: rows, fails_after, is_late: false }
    }
}

impl Rows {
    pub(super) fn encoded_len(&self) -> usize {
        self.header.len() + self.left * self.row.len()
    }

    pub(super) fn count(&self) -> i64 {
        self.left as i64
    }

    pub(super) fn next_piece(&mut self, max_bytes: usize) -> Result<Option<Bytes>, Error> {
        let mut piece = std::mem::take(&mut self.header).to_vec();
        while self.left > 0 && piece.len() < max_bytes {
            if let Some(left) = &mut self.fails_after {
                *left = left.checked_sub(1).ok_or_else(|| Error::Storage("bad page".into()))?;
            }
            piece.extend_from_slice(&self.row);
            self.left -= 1;
        }
        Ok((!piece.is_empty()).then(|| piece.into()))
    }
}

pub(crate) struct FakeChunks {
    left: usize,
}

impl FakeChunks {
    pub(super) fn next(&mut self) -> Option<Rows> {
        self.left = self.left.checked_sub(1)?;
        let kv = KeyValue { key: "k".into(), value: vec![b'v'; 1000].into(), ..Default::default() };
        Some(Rows::new(kv, 30, None))
    }
}

pub(crate) struct FakeImage(pub(super) u64);

impl FakeImage {
    pub(super) fn read_at(&self, offset: u64, buf: &mut [u8]) -> usize {
        let n = usize::try_from(self.0 - offset).unwrap().min(buf.len()).min(50_000);
        for (i, byte) in buf[..n].iter_mut().enumerate() {
            *byte = image_byte(offset + i as u64);
        }
        n
    }
}

pub(super) fn image_byte(offset: u64) -> u8 {
    (offset % 251) as u8
}

pub(crate) struct FakeInput(mpsc::UnboundedSender<pb::WatchRequest>, Arc<Knobs>);

impl FakeInput {
    pub(super) fn send(&self, request: pb::WatchRequest) {
        self.1.watch_requests.fetch_add(1, SeqCst);
        self.1.extend_watch_burst();
        // The output may have been dropped.
        let _ = self.0.send(request);
    }
}

/// Confirms the creation of a watcher, and then sends an endless stream of events. The key determines their size.
pub(crate) struct FakeOutput {
    requests: mpsc::UnboundedReceiver<pb::WatchRequest>,
    event: Option<Bytes>,
    knobs: Arc<Knobs>,
}

impl FakeOutput {
    async fn request(&mut self) -> Option<RequestUnion> {
        if self.event.is_some() {
            return self.requests.try_recv().ok()?.request_union;
        }
        match self.requests.recv().await {
            Some(request) => request.request_union,
            None => std::future::pending().await,
        }
    }
}

impl FakeOutput {
    pub(super) async fn next(&mut self) -> Option<Result<WatchFrame, Error>> {
        loop {
            match self.request().await {
                Some(RequestUnion::CreateRequest(create)) => {
                    let key = String::from_utf8(create.key.to_vec()).unwrap();
                    self.event = key.parse().ok().map(event_bytes);
                    let head = pb::WatchResponse { header: header(), created: true, ..Default::default() };
                    return Some(Ok(WatchFrame::Script {
                        head: head.encode_to_vec().into(),
                        events: Bytes::new(),
                    }));
                }
                Some(RequestUnion::CancelRequest(_)) => return None,
                Some(RequestUnion::ProgressRequest(_)) => {}
                None => {
                    let Some(events) = self.event.clone() else { continue };
                    self.knobs.frames_taken.fetch_add(1, SeqCst);
                    self.knobs.extend_watch_burst();
                    let head = pb::WatchResponse { header: header(), watch_id: 7, ..Default::default() };
                    return Some(Ok(WatchFrame::Script { head: head.encode_to_vec().into(), events }));
                }
            }
        }
    }
}

impl Drop for FakeOutput {
    fn drop(&mut self) {
        self.knobs.watches_closed.fetch_add(1, SeqCst);
    }
}

/// The result of a range that has found one key.
fn created(create_revision: i64) -> pb::ResponseOp {
    let kvs = vec![KeyValue { create_revision, ..Default::default() }];
    let range = pb::RangeResponse { kvs, ..Default::default() };
    pb::ResponseOp { response: Some(pb::response_op::Response::ResponseRange(range)) }
}

fn event_bytes(len: usize) -> Bytes {
    let kv = KeyValue { key: "k".into(), value: vec![b'e'; len].into(), ..Default::default() };
    let event = proto::mvccpb::Event { kv: Some(kv), ..Default::default() };
    pb::WatchResponse { events: vec![event], ..Default::default() }.encode_to_vec().into()
}

macro_rules! answer {
    ($($method:ident: $request:ident -> $reply:ident;)*) => {
        $(
            pub(super) async fn $method(&self, caller: Caller, _: pb::$request) -> Result<pb::$reply, Error> {
                self.note(caller);
                let mut reply = pb::$reply::default();
                reply.header = header();
                Ok(reply)
            }
        )*
    };
}

impl Fake {
    /// The key `rows:N` returns N pairs of 1,000 bytes, `broken` fails in the middle, and others return the
    /// stored pair.
    pub(super) async fn range(&self, caller: Caller, request: pb::RangeRequest) -> Result<Rows, Error> {
        self.note(caller);
        if let Some(reason) = &*self.knobs.range_error.lock().unwrap() {
            return Err(reason.clone());
        }
        let key = String::from_utf8(request.key.to_vec()).unwrap();
        let value = |len: usize| Bytes::from(vec![b'v'; len]);
        let kv = |value| KeyValue { key: request.key.clone(), value, ..Default::default() };
        if key == "hang" {
            self.hang().await;
        }
        if let Some(rows) = key.strip_prefix("rows:") {
            return Ok(Rows::new(kv(value(1000)), rows.parse().unwrap(), None));
        }
        if key == "late-rows" {
            return Ok(Rows { is_late: true, ..Rows::new(kv(value(10)), 2, None) });
        }
        // A candidate finds the key that its transaction has created.
        if key.starts_with("won/") && request.range_end.is_empty() {
            return Ok(Rows::new(KeyValue { create_revision: 3, ..kv(Bytes::new()) }, 1, None));
        }
        if key == "broken" {
            return Ok(Rows::new(kv(value(1000)), 1000, Some(200)));
        }
        let found = self.knobs.pairs.lock().unwrap().get(&request.key).cloned();
        Ok(Rows::new(kv(found.clone().unwrap_or_default()), usize::from(found.is_some()), None))
    }

    pub(super) fn range_stream(&self, caller: Caller, request: &pb::RangeRequest) -> FakeChunks {
        self.note(caller);
        FakeChunks { left: request.key.len() }
    }

    /// The key `hang` never gets an answer, `full` is refused.
    pub(super) async fn put(
        &self,
        caller: Caller,
        request: pb::PutRequest,
    ) -> Result<pb::PutResponse, Error> {
        self.note(caller);
        match &request.key[..] {
            b"hang" => self.hang().await,
            b"unproposed" => return Err(Error::Unproposed),
            b"full" => return Err(Rejection::NoSpace.into()),
            _ => {
                self.knobs.pairs.lock().unwrap().insert(request.key, request.value);
            }
        }
        Ok(pb::PutResponse { header: header(), ..Default::default() })
    }

    /// Compares succeed, except for keys below `a/`. For those, the reply has one key with create revision 5, and an
    /// older key with create revision 4.
    pub(super) async fn txn(
        &self,
        caller: Caller,
        request: pb::TxnRequest,
    ) -> Result<pb::TxnResponse, Error> {
        self.note(caller);
        let mut reply = pb::TxnResponse { header: header(), ..Default::default() };
        if let Some(compare) = request.compare.first() {
            reply.succeeded = !compare.key.starts_with(b"a/");
            reply.responses = if reply.succeeded { [3, 3] } else { [5, 4] }.map(created).into();
            let is_late = compare.key.starts_with(b"late/");
            self.knobs.txns.lock().unwrap().push(request);
            if is_late {
                self.knobs.late.notified().await;
            }
        }
        Ok(reply)
    }

    /// Lease 0 is refused, and lease 1 is gone.
    pub(super) async fn lease_keep_alive(
        &self,
        caller: Caller,
        request: pb::LeaseKeepAliveRequest,
    ) -> Result<pb::LeaseKeepAliveResponse, Error> {
        self.note(caller);
        let ttl = match request.id {
            0 => return Err(Error::NotPrimary),
            1 => 0,
            _ => 60,
        };
        Ok(pb::LeaseKeepAliveResponse { header: header(), id: request.id, ttl })
    }

    /// Fails with the errors in [`Knobs::lease_errors`], the last one first.
    pub(super) async fn lease_time_to_live(
        &self,
        caller: Caller,
        _: pb::LeaseTimeToLiveRequest,
    ) -> Result<pb::LeaseTimeToLiveResponse, Error> {
        self.note(caller);
        match self.knobs.lease_errors.lock().unwrap().pop() {
            Some(error) => Err(error),
            None => Ok(pb::LeaseTimeToLiveResponse { header: header(), ..Default::default() }),
        }
    }

    pub(super) fn snapshot(&self, caller: Caller) -> FakeImage {
        self.note(caller);
        FakeImage(3 << 20)
    }

    pub(super) async fn auth(&self, caller: Caller, call: AuthCall) -> Result<AuthReply, Error> {
        self.note(caller);
        *self.knobs.last_auth.lock().unwrap() = Some(call.clone());
        macro_rules! mirror {
            ($($variant:ident)*) => {
                match call {
                    $(AuthCall::$variant(_) => {
                        let mut reply = AuthReply::$variant(Default::default());
                        if let AuthReply::$variant(reply) = &mut reply {
                            reply.header = header();
                        }
                        reply
                    })*
                }
            };
        }
        Ok(mirror!(
            Enable Disable Status UserAdd UserGet UserList UserDelete UserChangePassword UserGrantRole
            UserRevokeRole RoleAdd RoleGet RoleList RoleDelete RoleGrantPermission RoleRevokePermission
        ))
    }

    pub(super) async fn credentials(&self, _: Caller, user: String) -> Result<Credentials, Error> {
        if user != "alice" {
            return Err(Rejection::Auth(AuthRejection::AuthFailed).into());
        }
        let hash = self.knobs.password_hash.lock().unwrap().clone().into();
        Ok(Credentials { hash, auth_revision: 9 })
    }

    pub(super) async fn authenticate(&self, _: Caller, login: Login) -> Result<Authenticated, Error> {
        let stale = self.knobs.stale_logins.load(SeqCst) > 0;
        if stale {
            self.knobs.stale_logins.fetch_sub(1, SeqCst);
        }
        let token = (!login.token_prefix.is_empty()).then(|| format!("{}.9", login.token_prefix));
        let auth_revision = if stale { 10 } else { 9 };
        Ok(Authenticated { header: header().unwrap_or_default(), token, auth_revision, index: 10 })
    }

    pub(super) fn open_watch(&self, caller: Caller) -> (FakeInput, FakeOutput) {
        self.note(caller);
        let (sender, requests) = mpsc::unbounded_channel();
        (
            FakeInput(sender, Arc::clone(&self.knobs)),
            FakeOutput { requests, event: None, knobs: Arc::clone(&self.knobs) },
        )
    }

    answer! {
        delete_range: DeleteRangeRequest -> DeleteRangeResponse;
        compact: CompactionRequest -> CompactionResponse;
        lease_grant: LeaseGrantRequest -> LeaseGrantResponse;
        lease_revoke: LeaseRevokeRequest -> LeaseRevokeResponse;
        lease_leases: LeaseLeasesRequest -> LeaseLeasesResponse;
        member_list: MemberListRequest -> MemberListResponse;
        member_add: MemberAddRequest -> MemberAddResponse;
        member_remove: MemberRemoveRequest -> MemberRemoveResponse;
        member_update: MemberUpdateRequest -> MemberUpdateResponse;
        member_promote: MemberPromoteRequest -> MemberPromoteResponse;
        alarm: AlarmRequest -> AlarmResponse;
        status: StatusRequest -> StatusResponse;
        defragment: DefragmentRequest -> DefragmentResponse;
        hash: HashRequest -> HashResponse;
        hash_kv: HashKvRequest -> HashKvResponse;
        move_leader: MoveLeaderRequest -> MoveLeaderResponse;
        downgrade: DowngradeRequest -> DowngradeResponse;
    }
}
