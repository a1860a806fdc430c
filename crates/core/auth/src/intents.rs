//! The permissions that requests need. Only this module examines requests for that purpose.

use proto::{
    Operation,
    etcdserverpb::{self as pb, alarm_request::AlarmAction, request_op::Request as Op},
    v3electionpb, v3lockpb,
};
use types::{KeyRange, LeaseId};

use crate::{Access, Right, WhichLeases, access::Guarded};

impl<T: Guarded> Guarded for &T {
    fn accesses(&self) -> Vec<Access> {
        (*self).accesses()
    }
}

impl Guarded for Operation {
    fn accesses(&self) -> Vec<Access> {
        let mut needs = Needs::default();
        match self {
            Operation::Range(request) => needs.range(request),
            Operation::Put(request) => needs.put(request),
            Operation::DeleteRange(request) => needs.delete_range(request),
            Operation::Txn(request) => needs.txn(request),
            Operation::LeaseRevoke(request) => needs.lease(Right::Write, request.id),
            Operation::AuthUserGet(request) => needs.0.push(Access::AdminOrSelf(request.name.clone())),
            Operation::AuthRoleGet(request) => needs.0.push(Access::AdminOrHolder(request.role.clone())),
            Operation::AuthEnable(_)
            | Operation::AuthDisable(_)
            | Operation::AuthUserAdd(_)
            | Operation::AuthUserDelete(_)
            | Operation::AuthUserChangePassword(_)
            | Operation::AuthUserGrantRole(_)
            | Operation::AuthUserRevokeRole(_)
            | Operation::AuthUserList(_)
            | Operation::AuthRoleList(_)
            | Operation::AuthRoleAdd(_)
            | Operation::AuthRoleDelete(_)
            | Operation::AuthRoleGrantPermission(_)
            | Operation::AuthRoleRevokePermission(_) => needs.0.push(Access::Admin),
            Operation::Compaction(_)
            | Operation::LeaseGrant(_)
            | Operation::LeaseCheckpoint(_)
            | Operation::Alarm(_)
            | Operation::AuthStatus(_)
            | Operation::Authenticate(_)
            | Operation::ClusterVersionSet(_)
            | Operation::ClusterMemberAttrSet(_)
            | Operation::DowngradeInfoSet(_)
            | Operation::DowngradeVersionTest(_) => {}
        }
        needs.0
    }
}

/// The permissions for a request, in the order in which they are checked.
#[derive(Default)]
struct Needs(Vec<Access>);

impl Needs {
    fn keys(&mut self, right: Right, key: &bytes::Bytes, range_end: &bytes::Bytes) {
        self.0.push(Access::Keys(right, KeyRange::new(key.clone(), range_end.clone())));
    }

    fn lease(&mut self, right: Right, id: i64) {
        self.0.push(Access::LeaseKeys(right, WhichLeases::One(LeaseId(id))));
    }

    fn range(&mut self, request: &pb::RangeRequest) {
        self.keys(Right::Read, &request.key, &request.range_end);
    }

    /// A put with a lease also needs permission for the lease's other keys, because revoking the lease deletes all of
    /// its keys.
    fn put(&mut self, request: &pb::PutRequest) {
        let single = bytes::Bytes::new();
        self.keys(Right::Write, &request.key, &single);
        if request.lease != 0 {
            self.lease(Right::Write, request.lease);
        }
        if request.prev_kv {
            self.keys(Right::Read, &request.key, &single);
        }
    }

    fn delete_range(&mut self, request: &pb::DeleteRangeRequest) {
        self.keys(Right::Write, &request.key, &request.range_end);
        if request.prev_kv {
            self.keys(Right::Read, &request.key, &request.range_end);
        }
    }

    /// Includes comparisons and both branches at every depth, even if they will not be executed.
    /// `proto::decode` limits the depth.
    fn txn(&mut self, request: &pb::TxnRequest) {
        for compare in &request.compare {
            self.keys(Right::Read, &compare.key, &compare.range_end);
        }
        for op in request.success.iter().chain(&request.failure) {
            match &op.request {
                Some(Op::RequestRange(range)) => self.range(range),
                Some(Op::RequestPut(put)) => self.put(put),
                Some(Op::RequestDeleteRange(delete)) => self.delete_range(delete),
                Some(Op::RequestTxn(txn)) => self.txn(txn),
                None => {}
            }
        }
    }
}

// Requests for keys: checked when they are executed.

impl Guarded for pb::RangeRequest {
    fn accesses(&self) -> Vec<Access> {
        let mut needs = Needs::default();
        needs.range(self);
        needs.0
    }
}

impl Guarded for pb::PutRequest {
    fn accesses(&self) -> Vec<Access> {
        let mut needs = Needs::default();
        needs.put(self);
        needs.0
    }
}

impl Guarded for proto::Put<'_> {
    fn accesses(&self) -> Vec<Access> {
        // No permission depends on the value, so it is not copied.
        let key = bytes::Bytes::copy_from_slice(self.key);
        let value = bytes::Bytes::new();
        let proto::Put { lease, prev_kv, ignore_value, ignore_lease, .. } = *self;
        pb::PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease }.accesses()
    }
}

impl Guarded for pb::DeleteRangeRequest {
    fn accesses(&self) -> Vec<Access> {
        let mut needs = Needs::default();
        needs.delete_range(self);
        needs.0
    }
}

impl Guarded for pb::TxnRequest {
    fn accesses(&self) -> Vec<Access> {
        let mut needs = Needs::default();
        needs.txn(self);
        needs.0
    }
}

impl Guarded for pb::WatchCreateRequest {
    /// The checked range must equal the watched range: the caller has replaced an empty key with the lowest key, and
    /// left the range end unchanged (contract/semantics.md 5.15). etcd once checked only the first key of an open
    /// range.
    fn accesses(&self) -> Vec<Access> {
        let mut needs = Needs::default();
        needs.keys(Right::Read, &self.key, &self.range_end);
        needs.0
    }
}

// Leases.

impl Guarded for pb::LeaseKeepAliveRequest {
    fn accesses(&self) -> Vec<Access> {
        let mut needs = Needs(vec![Access::User]);
        needs.lease(Right::Write, self.id);
        needs.0
    }
}

impl Guarded for pb::LeaseTimeToLiveRequest {
    fn accesses(&self) -> Vec<Access> {
        let mut needs = Needs(vec![Access::Authenticated]);
        if self.keys {
            needs.lease(Right::Read, self.id);
        }
        needs.0
    }
}

impl Guarded for pb::LeaseLeasesRequest {
    fn accesses(&self) -> Vec<Access> {
        vec![Access::Authenticated, Access::LeaseKeys(Right::Read, WhichLeases::All)]
    }
}

impl Guarded for pb::AlarmRequest {
    fn accesses(&self) -> Vec<Access> {
        let reads = self.action == i32::from(AlarmAction::Get);
        vec![if reads { Access::Authenticated } else { Access::Admin }]
    }
}

/// Requests whose permissions do not depend on their content.
macro_rules! always {
    ($($access:expr => $($request:ty),+;)+) => {
        $($(impl Guarded for $request {
            fn accesses(&self) -> Vec<Access> {
                $access
            }
        })+)+
    };
}

always! {
    vec![Access::Authenticated] => pb::MemberListRequest, pb::StatusRequest;
    vec![Access::User] => pb::LeaseGrantRequest, pb::LeaseRevokeRequest;
    vec![Access::Admin] => pb::CompactionRequest, pb::MemberAddRequest, pb::MemberRemoveRequest,
        pb::MemberUpdateRequest, pb::MemberPromoteRequest, pb::DefragmentRequest, pb::HashRequest,
        pb::HashKvRequest, pb::SnapshotRequest, pb::MoveLeaderRequest, pb::DowngradeRequest;
    // Locks and elections need no permission of their own: the requests that they make internally are checked.
    Vec::new() => v3lockpb::LockRequest, v3lockpb::UnlockRequest, v3electionpb::CampaignRequest,
        v3electionpb::ProclaimRequest, v3electionpb::LeaderRequest, v3electionpb::ResignRequest;
}

#[cfg(test)]
mod tests;
