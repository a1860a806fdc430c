//! The result of applying an entry: a reply, changes for watchers, and further work.

use auth::Tokens;
use bytes::Bytes;
use cluster::{Change, Version};
use mvcc::Change as KeyChange;
use proto::{etcdserverpb as pb, mvccpb::KeyValue, raftpb};

use crate::{
    Failure, Rejection, State,
    unread::{PartialReply, Unread},
};

/// The result of an entry.
#[derive(Debug)]
pub struct Applied {
    /// The id of the waiting proposal; 0 if there is none.
    pub request_id: u64,
    /// The reply to the proposal.
    pub outcome: Result<Reply, Rejection>,
    /// Changes of keys, in order, all with the same main revision.
    pub changes: Vec<KeyChange>,
    /// Further work for the caller.
    pub effect: Option<Effect>,
    /// The name of the request for metrics; empty for entries without a request.
    pub operation: &'static str,
    /// Rows that still have to be read into the reply.
    pub unread: Unread,
}

impl Applied {
    /// Reads the missing rows of the reply without interruption.
    ///
    /// # Errors
    /// Like [`State::fill`].
    pub fn complete(mut self, state: &State) -> Result<Applied, Failure> {
        let unread = std::mem::take(&mut self.unread);
        match &mut self.outcome {
            Ok(Reply::Put(reply)) => {
                let mut prev_kv = reply.prev_kv.take().map(|kv| *kv);
                state.fill(unread, PartialReply::Put(&mut prev_kv))?;
                reply.prev_kv = prev_kv.map(Box::new);
            }
            Ok(Reply::DeleteRange(reply)) => state.fill(unread, PartialReply::DeleteRange(reply))?,
            Ok(Reply::Txn(reply)) => state.fill(unread, PartialReply::Txn(reply))?,
            _ => {}
        }
        Ok(self)
    }
}

/// The reply to an applied request. Headers contain only a revision, except in [`Reply::Auth`], where the
/// caller fills them completely.
#[derive(Clone, Debug, PartialEq)]
#[expect(missing_docs, reason = "one variant per request")]
pub enum Reply {
    Range(pb::RangeResponse),
    Put(PutReply),
    DeleteRange(pb::DeleteRangeResponse),
    Txn(pb::TxnResponse),
    Compaction(pb::CompactionResponse),
    LeaseGrant(pb::LeaseGrantResponse),
    LeaseRevoke(pb::LeaseRevokeResponse),
    LeaseCheckpoint(pb::LeaseCheckpointResponse),
    Alarm(pb::AlarmResponse),
    Auth(AuthReply),
    /// A token was issued. The token store contains it.
    Authenticated {
        user: String,
        simple_token: String,
    },
    /// The membership has changed. The caller reads the new member list from `State`.
    Membership,
    /// Entries that set versions or member attributes have no reply.
    Nothing,
}

/// The reply to a put. Kept as small as possible, because it is the most frequent reply.
#[derive(Clone, Debug, PartialEq)]
pub struct PutReply {
    /// The revision of the put.
    pub revision: i64,
    /// The previous pair, if it was requested, exists and is in memory.
    pub prev_kv: Option<Box<KeyValue>>,
}

macro_rules! auth_replies {
    ($($variant:ident($reply:ident);)*) => {
        /// Replies of the Auth service, one variant per method.
        #[derive(Clone, Debug, PartialEq)]
        #[expect(missing_docs, reason = "one variant per method, named like it")]
        pub enum AuthReply {
            $($variant(pb::$reply),)*
        }

        impl AuthReply {
            /// The header, which the caller must fill.
            pub fn header_mut(&mut self) -> &mut pb::ResponseHeader {
                match self {
                    $(AuthReply::$variant(reply) => reply.header.get_or_insert_default(),)*
                }
            }
        }
    };
}

auth_replies! {
    Enable(AuthEnableResponse);
    Disable(AuthDisableResponse);
    Status(AuthStatusResponse);
    UserAdd(AuthUserAddResponse);
    UserGet(AuthUserGetResponse);
    UserList(AuthUserListResponse);
    UserDelete(AuthUserDeleteResponse);
    UserChangePassword(AuthUserChangePasswordResponse);
    UserGrantRole(AuthUserGrantRoleResponse);
    UserRevokeRole(AuthUserRevokeRoleResponse);
    RoleAdd(AuthRoleAddResponse);
    RoleGet(AuthRoleGetResponse);
    RoleList(AuthRoleListResponse);
    RoleDelete(AuthRoleDeleteResponse);
    RoleGrantPermission(AuthRoleGrantPermissionResponse);
    RoleRevokePermission(AuthRoleRevokePermissionResponse);
}

/// Further work for the caller after an entry.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// The first entry of a new leader was committed.
    NewTerm,
    /// Pass this conf change to raft, with node id 0 if it was refused.
    ConfChange(Box<raftpb::ConfChange>, Option<Box<Change>>),
    /// The history up to this revision can be deleted. Replies to `physical` requests wait for that.
    Compacted {
        /// The compacted revision.
        revision: i64,
        /// Whether the reply waits for the deletion.
        physical: bool,
    },
    /// A `physical` compaction was refused because of a later compaction. The reply waits until the later one is
    /// finished.
    WaitForCompaction,
    /// The cluster version was set.
    ClusterVersion {
        /// The new version.
        version: Version,
        /// Whether the version was lowered. A raft snapshot must then be created immediately.
        lowered: bool,
    },
    /// The lowest and the highest changed key of an entry that was applied in parts. With these bounds, the affected
    /// watchers can be found without examining each change.
    ChangedBetween(Box<(Bytes, Bytes)>),
    /// An alarm was raised or cleared.
    Alarms,
    /// Some of the issued tokens are no longer valid.
    Tokens(Tokens),
}
