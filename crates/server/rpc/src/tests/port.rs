//! Stand-ins for the `node` types that calls use, with the same names. Each wraps either a real member or a scripted
//! member.

use std::{pin::Pin, sync::Arc, time::Duration};

use bytes::Bytes;
use node::{
    Answered, AuthCall, AuthReply, Authenticated, Caller, Credentials, Error, Login, NodeHandle, Totals,
};
use proto::{EncodedPut, etcdserverpb as pb};
use types::MemberId;

use super::fake::{Fake, FakeChunks, FakeImage, FakeInput, FakeOutput, Knobs, Rows};

/// The parts of a member client, for a real member.
pub(crate) fn connect(handle: &NodeHandle) -> (Port, Summary) {
    (Port::Member(handle.port()), Summary::Member(handle.summary()))
}

#[derive(Clone)]
pub(crate) enum Port {
    Member(node::Port),
    Script(Fake),
}

macro_rules! calls {
    ($($method:ident: $request:ty => $reply:ty;)*) => {
        impl Port {
            $(
                pub(crate) async fn $method(&self, caller: Caller, request: $request) -> Result<$reply, Error> {
                    match self {
                        Port::Member(port) => port.$method(caller, request).await,
                        Port::Script(fake) => fake.$method(caller, request).await,
                    }
                }
            )*
        }
    };
}

calls! {
    delete_range: pb::DeleteRangeRequest => pb::DeleteRangeResponse;
    txn: pb::TxnRequest => pb::TxnResponse;
    compact: pb::CompactionRequest => pb::CompactionResponse;
    lease_grant: pb::LeaseGrantRequest => pb::LeaseGrantResponse;
    lease_revoke: pb::LeaseRevokeRequest => pb::LeaseRevokeResponse;
    lease_keep_alive: pb::LeaseKeepAliveRequest => pb::LeaseKeepAliveResponse;
    lease_time_to_live: pb::LeaseTimeToLiveRequest => pb::LeaseTimeToLiveResponse;
    lease_leases: pb::LeaseLeasesRequest => pb::LeaseLeasesResponse;
    member_list: pb::MemberListRequest => pb::MemberListResponse;
    member_add: pb::MemberAddRequest => pb::MemberAddResponse;
    member_remove: pb::MemberRemoveRequest => pb::MemberRemoveResponse;
    member_update: pb::MemberUpdateRequest => pb::MemberUpdateResponse;
    member_promote: pb::MemberPromoteRequest => pb::MemberPromoteResponse;
    alarm: pb::AlarmRequest => pb::AlarmResponse;
    status: pb::StatusRequest => pb::StatusResponse;
    defragment: pb::DefragmentRequest => pb::DefragmentResponse;
    hash: pb::HashRequest => pb::HashResponse;
    hash_kv: pb::HashKvRequest => pb::HashKvResponse;
    move_leader: pb::MoveLeaderRequest => pb::MoveLeaderResponse;
    downgrade: pb::DowngradeRequest => pb::DowngradeResponse;
    auth: AuthCall => AuthReply;
    credentials: String => Credentials;
    authenticate: Login => Authenticated;
}

impl Port {
    pub(crate) async fn drive_and_run_turns(&self) {
        match self {
            Port::Member(port) => port.drive_and_run_turns().await,
            Port::Script(_) => std::future::pending().await,
        }
    }

    pub(crate) async fn usage(
        &self,
        caller: Caller,
        prefix: &[u8],
        max: usize,
    ) -> Result<node::Breakdown, Error> {
        match self {
            Port::Member(port) => port.usage(caller, prefix, max).await,
            Port::Script(_) => Err(Error::Stopped),
        }
    }

    pub(crate) async fn quotas(&self, caller: Caller) -> Result<node::QuotaReport, Error> {
        match self {
            Port::Member(port) => port.quotas(caller).await,
            Port::Script(_) => Err(Error::Stopped),
        }
    }

    pub(crate) async fn txn_streamed(
        &self,
        caller: Caller,
        request: pb::TxnRequest,
    ) -> Result<Answered<pb::TxnResponse>, Error> {
        match self {
            Port::Member(port) => port.txn_streamed(caller, request).await,
            Port::Script(fake) => fake.txn(caller, request).await.map(Answered::Whole),
        }
    }

    pub(crate) async fn delete_range_streamed(
        &self,
        caller: Caller,
        request: pb::DeleteRangeRequest,
    ) -> Result<Answered<pb::DeleteRangeResponse>, Error> {
        match self {
            Port::Member(port) => port.delete_range_streamed(caller, request).await,
            Port::Script(fake) => fake.delete_range(caller, request).await.map(Answered::Whole),
        }
    }

    pub(crate) fn put_encoded(
        &self,
        caller: Caller,
        put: &EncodedPut,
    ) -> Pin<Box<dyn Future<Output = Result<pb::PutResponse, Error>>>> {
        match self {
            Port::Member(port) => Box::pin(port.put_encoded(caller, put)),
            Port::Script(fake) => {
                let request = proto::decode(put.clone().into_message()).expect("it was checked");
                let fake = fake.clone();
                Box::pin(async move { fake.put(caller, request).await })
            }
        }
    }

    pub(crate) async fn range(&self, caller: Caller, request: pb::RangeRequest) -> Result<RangeReply, Error> {
        match self {
            Port::Member(port) => port.range(caller, request).await.map(RangeReply::Member),
            Port::Script(fake) => fake.range(caller, request).await.map(RangeReply::Script),
        }
    }

    pub(crate) async fn weigh(&self, caller: Caller, request: pb::RangeRequest) -> Result<Totals, Error> {
        match self {
            Port::Member(port) => port.weigh(caller, request).await,
            Port::Script(fake) => {
                let rows = fake.range(caller, request).await?;
                Ok(Totals { count: rows.count().unsigned_abs(), framed_bytes: rows.encoded_len() as u64 })
            }
        }
    }

    pub(crate) fn range_stream(
        &self,
        caller: Caller,
        request: pb::RangeRequest,
        bytes: usize,
    ) -> RangeStream {
        match self {
            Port::Member(port) => RangeStream::Member(port.range_stream(caller, request, bytes)),
            Port::Script(fake) => RangeStream::Script(fake.range_stream(caller, &request)),
        }
    }

    pub(crate) async fn snapshot(
        &self,
        caller: Caller,
        request: pb::SnapshotRequest,
    ) -> Result<SnapshotImage, Error> {
        match self {
            Port::Member(port) => port.snapshot(caller, request).await.map(SnapshotImage::Member),
            Port::Script(fake) => Ok(SnapshotImage::Script(fake.snapshot(caller))),
        }
    }

    pub(crate) fn has_abandoned_calls(&self) -> bool {
        matches!(self, Port::Member(port) if port.has_abandoned_calls())
    }

    pub(crate) fn keep_until_answered(&self, value: impl std::any::Any) {
        if let Port::Member(port) = self {
            port.keep_until_answered(value);
        }
    }

    pub(crate) fn open_watch(&self, caller: Caller) -> (WatchInput, WatchOutput) {
        match self {
            Port::Member(port) => {
                let (input, output) = port.open_watch(caller);
                (WatchInput::Member(input), WatchOutput::Member(output))
            }
            Port::Script(fake) => {
                let (input, output) = fake.open_watch(caller);
                (WatchInput::Script(input), WatchOutput::Script(output))
            }
        }
    }
}

#[derive(Clone)]
pub(crate) enum Summary {
    Member(Arc<node::Summary>),
    Script(Arc<Knobs>),
}

macro_rules! facts {
    ($($fact:ident($($name:ident: $kind:ty)?) -> $answer:ty;)*) => {
        impl Summary {
            $(
                pub(crate) fn $fact(&self $(, $name: $kind)?) -> $answer {
                    match self {
                        Summary::Member(summary) => summary.$fact($($name)?),
                        Summary::Script(knobs) => knobs.$fact($($name)?),
                    }
                }
            )*
        }
    };
}

facts! {
    leader() -> Option<MemberId>;
    is_handing_over() -> bool;
    is_learner() -> bool;
    auth_enabled() -> bool;
    disk_stalled() -> Option<Duration>;
    outages() -> &node::Outages;
    has_leader() -> &node::Signal<bool>;
    user_of_token(token: &str) -> Option<String>;
    alarms() -> Vec<pb::AlarmMember>;
}

pub(crate) enum RangeReply {
    Member(node::RangeReply),
    Script(Rows),
}

impl RangeReply {
    pub(crate) fn encoded_len(&self) -> usize {
        match self {
            RangeReply::Member(reply) => reply.encoded_len(),
            RangeReply::Script(rows) => rows.encoded_len(),
        }
    }

    pub(crate) fn count(&self) -> i64 {
        match self {
            RangeReply::Member(reply) => reply.count(),
            RangeReply::Script(rows) => rows.count(),
        }
    }

    pub(crate) fn memory(&mut self) -> usize {
        match self {
            RangeReply::Member(reply) => reply.memory(),
            RangeReply::Script(_) => 0,
        }
    }

    pub(crate) fn is_complete(&self) -> bool {
        match self {
            RangeReply::Member(reply) => reply.is_complete(),
            RangeReply::Script(rows) => !rows.is_late,
        }
    }

    pub(crate) async fn next_piece(&mut self, max_bytes: usize) -> Result<Option<Bytes>, Error> {
        match self {
            RangeReply::Member(reply) => reply.next_piece(max_bytes).await,
            RangeReply::Script(rows) => rows.next_piece(max_bytes),
        }
    }

    pub(crate) async fn fill(&mut self, piece: &mut Vec<u8>, full: usize) -> Result<(), Error> {
        match self {
            RangeReply::Member(reply) => reply.fill(piece, full).await,
            RangeReply::Script(rows) => {
                if rows.is_late {
                    tokio::task::yield_now().await;
                }
                piece.extend(rows.next_piece(full.saturating_sub(piece.len()))?.iter().flatten());
                Ok(())
            }
        }
    }
}

#[expect(clippy::large_enum_variant, reason = "a test holds few of them")]
pub(crate) enum RangeStream {
    Member(node::RangeStream),
    Script(FakeChunks),
}

impl RangeStream {
    pub(crate) async fn next(&mut self) -> Result<Option<RangeReply>, Error> {
        match self {
            RangeStream::Member(stream) => Ok(stream.next().await?.map(RangeReply::Member)),
            RangeStream::Script(chunks) => Ok(chunks.next().map(RangeReply::Script)),
        }
    }
}

pub(crate) enum SnapshotImage {
    Member(node::SnapshotImage),
    Script(FakeImage),
}

impl SnapshotImage {
    pub(crate) fn len(&self) -> u64 {
        match self {
            SnapshotImage::Member(image) => image.len(),
            SnapshotImage::Script(image) => image.0,
        }
    }

    pub(crate) fn version(&self) -> &str {
        match self {
            SnapshotImage::Member(image) => image.version(),
            SnapshotImage::Script(_) => "3.7.0",
        }
    }

    pub(crate) fn read_at(&self, offset: u64, buf: &mut [u8]) -> Result<usize, Error> {
        match self {
            SnapshotImage::Member(image) => image.read_at(offset, buf),
            SnapshotImage::Script(image) => Ok(image.read_at(offset, buf)),
        }
    }
}

pub(crate) enum WatchInput {
    Member(node::WatchInput),
    Script(FakeInput),
}

impl WatchInput {
    pub(crate) fn gather(&self, interval: Duration) {
        if let WatchInput::Member(input) = self {
            input.gather(interval);
        }
    }

    pub(crate) fn send_over_budget(&self) {
        match self {
            WatchInput::Member(input) => input.send_over_budget(),
            WatchInput::Script(_) => panic!("the scripted member refuses no watchers"),
        }
    }

    pub(crate) fn send(&self, request: pb::WatchRequest) {
        match self {
            WatchInput::Member(input) => input.send(request),
            WatchInput::Script(input) => input.send(request),
        }
    }
}

pub(crate) enum WatchOutput {
    Member(node::WatchOutput),
    Script(FakeOutput),
}

impl WatchOutput {
    pub(crate) async fn next(&mut self) -> Option<Result<WatchFrame, Error>> {
        match self {
            WatchOutput::Member(output) => Some(output.next().await?.map(WatchFrame::Member)),
            WatchOutput::Script(output) => output.next().await,
        }
    }

    pub(crate) fn peek_newest(
        &self,
        count: usize,
        waker: &std::task::Waker,
        each: impl FnMut(&Bytes),
    ) -> usize {
        match self {
            WatchOutput::Member(output) => output.peek_newest(count, waker, each),
            WatchOutput::Script(_) => 0,
        }
    }

    pub(crate) fn ready(&mut self) -> Option<WatchFrame> {
        match self {
            WatchOutput::Member(output) => output.ready().map(WatchFrame::Member),
            // Scripted frames are never ready at once; the caller must await each one.
            WatchOutput::Script(_) => None,
        }
    }
}

/// One `WatchResponse`.
pub(crate) enum WatchFrame {
    Member(node::WatchFrame),
    /// A scripted one, in two parts.
    Script {
        head: Bytes,
        events: Bytes,
    },
}

impl WatchFrame {
    pub(crate) fn head(&self) -> &[u8] {
        match self {
            WatchFrame::Member(frame) => frame.head(),
            WatchFrame::Script { head, .. } => head,
        }
    }

    pub(crate) fn body(&self) -> &Bytes {
        match self {
            WatchFrame::Member(frame) => frame.body(),
            WatchFrame::Script { events, .. } => events,
        }
    }

    pub(crate) fn events(&self) -> usize {
        match self {
            WatchFrame::Member(frame) => frame.events(),
            WatchFrame::Script { events, .. } => usize::from(!events.is_empty()),
        }
    }
}
