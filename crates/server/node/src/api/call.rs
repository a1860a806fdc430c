//! The complete list of calls: request, reply, and the typed method on [`Port`].

use bytes::Bytes;
use mvcc::{KvHash, Totals};
use proto::{Operation, etcdserverpb as pb};
use quota::{Scan, Survey};
use state::{AuthReply, RangeRows};

use super::{
    Caller, Error, Port,
    range_reply::{RangeId, RangeParts},
    streamed_reply::Outline,
};
use crate::api::SnapshotImage;

macro_rules! auth_calls {
    ($($variant:ident($request:ident);)*) => {
        /// Calls of the Auth service that are proposed and answered when they are applied.
        #[derive(Clone, Debug, PartialEq)]
        #[expect(missing_docs, reason = "one variant per method of the Auth service, named like it")]
        pub enum AuthCall {
            $($variant(pb::$request),)*
        }

        impl From<AuthCall> for Operation {
            fn from(call: AuthCall) -> Operation {
                match call {
                    $(AuthCall::$variant(request) => request.into(),)*
                }
            }
        }
    };
}

auth_calls! {
    Enable(AuthEnableRequest);
    Disable(AuthDisableRequest);
    Status(AuthStatusRequest);
    UserAdd(AuthUserAddRequest);
    UserGet(AuthUserGetRequest);
    UserList(AuthUserListRequest);
    UserDelete(AuthUserDeleteRequest);
    UserChangePassword(AuthUserChangePasswordRequest);
    UserGrantRole(AuthUserGrantRoleRequest);
    UserRevokeRole(AuthUserRevokeRoleRequest);
    RoleAdd(AuthRoleAddRequest);
    RoleGet(AuthRoleGetRequest);
    RoleList(AuthRoleListRequest);
    RoleDelete(AuthRoleDeleteRequest);
    RoleGrantPermission(AuthRoleGrantPermissionRequest);
    RoleRevokePermission(AuthRoleRevokePermissionRequest);
}

/// The stored data for a password check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    /// The stored bcrypt hash.
    pub hash: Bytes,
    /// The auth revision at which the hash was read.
    pub auth_revision: u64,
}

/// A login whose password has been verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// The user's name.
    pub user: String,
    /// The random part of a simple token; unique. Empty when tokens are signed.
    pub token_prefix: String,
}

/// A login that has been applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authenticated {
    /// Header of the answer.
    pub header: pb::ResponseHeader,
    /// The simple token; `None` when tokens are signed.
    pub token: Option<String>,
    /// The auth revision when the login was applied. If it differs from the revision at the password check, the
    /// check must be repeated.
    pub auth_revision: u64,
    /// The log index of the login.
    pub index: u64,
}

macro_rules! calls {
    ($($(#[$doc:meta])* $visible:vis $method:ident: $variant:ident($request:ty) -> $reply:ty;)*) => {
        /// A request of a network thread to the core, except writes ([`Input::Write`](crate::api::input::Input)).
        #[derive(Debug)]
        pub(crate) enum Request {
            /// A transaction without writes.
            ReadOnlyTxn(pb::TxnRequest),
            /// Reads a range at one revision.
            Range(pb::RangeRequest),
            $($(#[$doc])* $variant($request),)*
        }

        /// The core's reply. Each variant answers the [`Request`] variant of the same name, or a write.
        #[derive(Debug)]
        pub(crate) enum Reply {
            Put(pb::PutResponse),
            DeleteRange(pb::DeleteRangeResponse),
            Txn(pb::TxnResponse),
            Range(RangeParts),
            /// The reply to a transaction or a deletion with many rows.
            Outline(Box<Outline>),
            $($(#[$doc])* $variant($reply),)*
        }

        impl Port {
            $(
                $(#[$doc])*
                ///
                /// # Errors
                /// See [`Error`].
                $visible fn $method(
                    &self,
                    caller: Caller,
                    request: $request,
                ) -> impl Future<Output = Result<$reply, Error>> + use<> {
                    // Send the request now. Otherwise it would be stored inside the returned `Future`, and copied
                    // whenever that moves.
                    self.call(caller, Request::$variant(request)).map(|reply| match reply {
                        Reply::$variant(reply) => reply,
                        other => unreachable!("the core answered {} with {other:?}", stringify!($method)),
                    })
                }
            )*
        }
    };
}

calls! {
    /// The next chunk of a stream: a range with a limit, without the total count.
    pub(super) range_chunk: RangeChunk(pb::RangeRequest) -> RangeParts;
    /// The next rows of a large range.
    pub(super) range_rows: RangeRows(RangeId) -> RangeRows;
    /// The current number of keys in a range, and the total size of their rows. Does not visit each key.
    pub weigh: Weigh(pb::RangeRequest) -> Totals;
    /// A step of [`Port::usage`].
    pub(super) scan_step: Scan(Box<Scan>) -> Box<Scan>;
    /// A step of [`Port::quotas`].
    pub(super) survey_step: Survey(Box<Survey>) -> Box<Survey>;
    /// Removes old revisions.
    pub compact: Compact(pb::CompactionRequest) -> pb::CompactionResponse;
    /// Creates a lease.
    pub lease_grant: LeaseGrant(pb::LeaseGrantRequest) -> pb::LeaseGrantResponse;
    /// Revokes a lease and deletes its keys.
    pub lease_revoke: LeaseRevoke(pb::LeaseRevokeRequest) -> pb::LeaseRevokeResponse;
    /// Renews a lease once; TTL 0 when it is gone.
    pub lease_keep_alive: LeaseKeepAlive(pb::LeaseKeepAliveRequest) -> pb::LeaseKeepAliveResponse;
    /// The remaining time of a lease.
    pub lease_time_to_live: LeaseTimeToLive(pb::LeaseTimeToLiveRequest) -> pb::LeaseTimeToLiveResponse;
    /// All leases.
    pub lease_leases: LeaseLeases(pb::LeaseLeasesRequest) -> pb::LeaseLeasesResponse;
    /// All members.
    pub member_list: MemberList(pb::MemberListRequest) -> pb::MemberListResponse;
    /// Adds a member, as a voter or a learner.
    pub member_add: MemberAdd(pb::MemberAddRequest) -> pb::MemberAddResponse;
    /// Removes a member permanently.
    pub member_remove: MemberRemove(pb::MemberRemoveRequest) -> pb::MemberRemoveResponse;
    /// Replaces a member's peer URLs.
    pub member_update: MemberUpdate(pb::MemberUpdateRequest) -> pb::MemberUpdateResponse;
    /// Promotes a learner to a voter.
    pub member_promote: MemberPromote(pb::MemberPromoteRequest) -> pb::MemberPromoteResponse;
    /// Lists, raises or clears alarms.
    pub alarm: Alarm(pb::AlarmRequest) -> pb::AlarmResponse;
    /// The status of this member. Boxed, because it is much larger than other replies.
    pub(super) boxed_status: Status(pb::StatusRequest) -> Box<pb::StatusResponse>;
    /// Returns free space of the file to the file system.
    pub defragment: Defragment(pb::DefragmentRequest) -> pb::DefragmentResponse;
    /// A checksum of the whole file.
    pub hash: Hash(pb::HashRequest) -> pb::HashResponse;
    /// A checksum of the key bucket at a revision, comparable between members.
    pub hash_kv: HashKv(pb::HashKvRequest) -> pb::HashKvResponse;
    /// The hashes that the last compactions stored, oldest first.
    pub compaction_hashes: CompactionHashes(()) -> Vec<KvHash>;
    /// A consistent image of the file.
    pub snapshot: Snapshot(pb::SnapshotRequest) -> SnapshotImage;
    /// The database with everything that is applied, for the member's own backup writer. The caller is not checked.
    pub database: Database(()) -> bolt::Snapshot;
    /// Hands leadership to another voter.
    pub move_leader: MoveLeader(pb::MoveLeaderRequest) -> pb::MoveLeaderResponse;
    /// Validates, starts or cancels a downgrade.
    pub downgrade: Downgrade(pb::DowngradeRequest) -> pb::DowngradeResponse;
    /// The stored password hash of a user, read linearizably.
    pub credentials: Credentials(String) -> Credentials;
    /// Issues a token to a user.
    pub authenticate: Authenticate(Login) -> Authenticated;
    /// A call of the Auth service. Passwords are already hashed.
    pub auth: Auth(AuthCall) -> AuthReply;
}

impl Request {
    /// Whether it changes the cluster, or reads it through the log, although its entry is not refused when users have
    /// changed meanwhile. Writes of keys are, so they need not know of every revocation in advance.
    ///
    /// Calls about the member's own file need that too, unless it `is_leaderless`. A snapshot of a survivor is the way out of
    /// a lost quorum, and has nothing that was written after a revocation which the member has missed.
    pub(crate) fn needs_current_users(&self, is_leaderless: bool) -> bool {
        match self {
            Request::Auth(_)
            | Request::Compact(_)
            | Request::Alarm(_)
            | Request::LeaseGrant(_)
            | Request::LeaseRevoke(_)
            | Request::MemberAdd(_)
            | Request::MemberRemove(_)
            | Request::MemberUpdate(_)
            | Request::MemberPromote(_)
            | Request::MoveLeader(_) => true,
            Request::Snapshot(_) | Request::Defragment(_) | Request::Hash(_) | Request::HashKv(_) => {
                !is_leaderless
            }
            _ => false,
        }
    }
}

impl Port {
    /// The status of this member.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn status(
        &self,
        caller: Caller,
        request: pb::StatusRequest,
    ) -> impl Future<Output = Result<pb::StatusResponse, Error>> + use<> {
        let status = self.boxed_status(caller, request);
        async move { status.await.map(|status| *status) }
    }
}
