//! Applies an entry: decodes it, checks alarms and permissions, and executes it.

mod v2;

use auth::Subject;
use bytes::Bytes;
use cluster::{ClusterError, Version};
use mvcc::{Change as KeyChange, limits::EXPECTED_KEYS_MAX};
use prost::Message;
use proto::{
    EntryContent, EntryOperation, Operation, Put,
    etcdserverpb::{self as pb, request_op::Request},
    raftpb,
};
use types::{
    LeaseId, MemberId, Write,
    raft::{Entry, EntryKind},
};

use crate::{
    Failure, Rejection, State,
    applied::{Applied, AuthReply, Effect, PutReply, Reply},
    kv::{self, KvTxn},
    partial::{Large, Partial},
    response::header,
    txn,
    unread::Unread,
    users,
};

impl From<ClusterError> for Failure {
    fn from(error: ClusterError) -> Self {
        match error {
            ClusterError::Rejected(rejection) => Rejection::Cluster(rejection).into(),
            stop => Failure::Fatal(stop.to_string()),
        }
    }
}

/// What has become of a request that was not rejected.
pub(crate) enum Execution {
    Complete(Reply, Vec<KeyChange>, Option<Effect>),
    /// It would take too long, and nothing of it is applied yet.
    InParts(Box<Partial>),
}

/// The result of a request.
pub(crate) type Done = Result<Execution, Failure>;

fn done(reply: Reply) -> Done {
    Ok(Execution::Complete(reply, Vec::new(), None))
}

/// The result of an entry of the Auth service that changes nothing.
fn answered(reply: AuthReply) -> Done {
    done(Reply::Auth(reply))
}

/// The result of an entry of the Auth service that changed users or roles.
fn changed<P: Default>(
    writes: &mut Vec<Write>,
    reply: impl FnOnce(P) -> AuthReply,
    applied: auth::Applied,
) -> Done {
    writes.extend(applied.writes);
    Ok(Execution::Complete(
        Reply::Auth(reply(P::default())),
        Vec::new(),
        Some(Effect::Tokens(applied.tokens)),
    ))
}

impl State {
    /// Applies the next committed entry without interruption; see [`State::apply_part`].
    ///
    /// # Errors
    /// Like [`State::apply_part`].
    ///
    /// # Panics
    /// Panics if `entry` is not the next one.
    pub fn apply(&mut self, entry: &Entry, is_awaited: impl FnOnce(u64) -> bool) -> Result<Applied, String> {
        let mut applied = self.apply_part(entry, is_awaited)?;
        loop {
            applied = match applied {
                Some(applied) => return Ok(applied),
                None => self.apply_part(entry, |_| false)?,
            };
        }
    }

    /// Hints which entries will be applied next, so that their data can be prefetched. Returns how many of them the
    /// hint covers; call it again after applying that many.
    pub fn prefetch(&self, entries: &[Entry]) -> usize {
        let (next, later) = entries.split_at(entries.len().min(EXPECTED_KEYS_MAX));
        if next.len() > 1 {
            self.store.prefetch(next.iter().filter_map(|entry| proto::likely_key(&entry.data)));
        }
        later.iter().take(EXPECTED_KEYS_MAX).for_each(|entry| os::prefetch::value(&*entry.data));
        next.len()
    }

    /// Applies the next committed entry, or a part of it if the whole entry would take too long. In that case, returns
    /// `None` until it is called for the last part. In between, reads return the state before the entry.
    ///
    /// `is_awaited` returns whether a caller waits for the reply to a request id. If not, rows that only the reply
    /// contains are not read. `is_awaited` is only called for the first part.
    ///
    /// # Errors
    /// Returns an error message if this member cannot continue, because the entry is invalid or the backend has failed.
    /// No further entries may be applied then.
    ///
    /// # Panics
    /// Panics if `entry` is not the next one.
    pub fn apply_part(
        &mut self,
        entry: &Entry,
        is_awaited: impl FnOnce(u64) -> bool,
    ) -> Result<Option<Applied>, String> {
        assert_eq!(entry.index, self.applied + 1, "entries are applied in order, each once");
        let mut applied = match entry.kind {
            EntryKind::Normal if entry.data.is_empty() => Ok(Some(Applied {
                request_id: 0,
                outcome: Ok(Reply::Nothing),
                changes: Vec::new(),
                effect: Some(Effect::NewTerm),
                operation: "",
                unread: Unread::default(),
            })),
            EntryKind::Normal => match self.partial.take() {
                Some(partial) => self.apply_on(partial),
                None => self.apply_request(entry, is_awaited),
            },
            EntryKind::ConfChange => self.apply_conf_change(entry).map(Some),
            EntryKind::ConfChangeV2 => {
                Err("it is a conf change of version 2, which etcd never writes".into())
            }
        };
        match &mut applied {
            Ok(None) => {}
            Ok(Some(_)) => {
                self.applied = entry.index;
                self.term = entry.term;
                self.touched = true;
            }
            Err(reason) => *reason = format!("entry {} cannot be applied: {reason}", entry.index),
        }
        applied
    }

    fn apply_request(
        &mut self,
        entry: &Entry,
        is_awaited: impl FnOnce(u64) -> bool,
    ) -> Result<Option<Applied>, String> {
        if let Some(applied) = v2::without_effect(&entry.data) {
            return Ok(Some(applied));
        }
        let content = match EntryContent::decode(&entry.data) {
            Ok(content) => content,
            Err(error) => return self.apply_v2(&entry.data, &error).map(Some),
        };
        let EntryContent { request_id, user, auth_revision, operation } = content;
        let Some(request) = operation else {
            return Err("it holds no request that etcd 3.7 knows".into());
        };
        let operation = request.name();
        let physical = matches!(
            &request,
            EntryOperation::Other(other) if matches!(&**other, Operation::Compaction(c) if c.physical)
        );
        let mut unread = Unread::default();
        let is_awaited = is_awaited(request_id);
        let allowed = self.refuse_alarmed(&request).and_then(|()| {
            if !self.auth.is_enabled() {
                return Ok(());
            }
            self.authorize_entry(Subject { user: user.into_owned(), revision: auth_revision }, &request)
        });
        let result = match allowed {
            Ok(()) => self.execute(request, is_awaited.then_some(&mut unread)),
            Err(rejection) => Err(rejection.into()),
        };
        match result {
            Ok(Execution::InParts(mut partial)) => {
                partial.request_id = request_id;
                partial.operation = operation;
                self.apply_on(partial)
            }
            Ok(Execution::Complete(reply, changes, effect)) => {
                Ok(Some(Applied { request_id, outcome: Ok(reply), changes, effect, operation, unread }))
            }
            Err(Failure::Rejected(rejection)) => {
                let waits = physical && rejection == Rejection::Compacted;
                let effect = waits.then_some(Effect::WaitForCompaction);
                let outcome = Err(rejection);
                let changes = Vec::new();
                let unread = Unread::default();
                Ok(Some(Applied { request_id, outcome, changes, effect, operation, unread }))
            }
            Err(failure @ (Failure::Fatal(_) | Failure::OverBudget)) => Err(failure.to_string()),
        }
    }

    fn execute(&mut self, operation: EntryOperation<'_>, unread: Option<&mut Unread>) -> Done {
        match operation {
            EntryOperation::Put(put) => self.put(put, unread),
            EntryOperation::Other(operation) => self.execute_other(*operation, unread),
        }
    }

    fn execute_other(&mut self, operation: Operation, unread: Option<&mut Unread>) -> Done {
        match operation {
            Operation::Put(put) => self.put((&put).into(), unread),
            Operation::Txn(txn) => self.txn(txn, unread),
            Operation::DeleteRange(delete) => self.delete_range(delete, unread),
            Operation::Range(_) => self.range_entry(),
            Operation::Compaction(compaction) => self.compact(&compaction),
            Operation::LeaseGrant(grant) => self.grant(&grant),
            Operation::LeaseRevoke(revoke) => self.revoke(&revoke),
            Operation::LeaseCheckpoint(checkpoints) => self.checkpoint(&checkpoints),
            Operation::Alarm(alarm) => self.alarm(&alarm),
            Operation::ClusterVersionSet(version) => self.set_cluster_version(&version),
            Operation::ClusterMemberAttrSet(attributes) => {
                let writes = self.cluster.set_attributes(&attributes)?;
                self.writes.extend(writes);
                done(Reply::Nothing)
            }
            Operation::DowngradeInfoSet(downgrade) => {
                let writes = self.cluster.set_downgrade(&downgrade);
                self.writes.extend(writes);
                done(Reply::Nothing)
            }
            Operation::DowngradeVersionTest(_) => done(Reply::Nothing),
            Operation::Authenticate(request) => {
                self.auth.authenticate(&request.name)?;
                done(Reply::Authenticated { user: request.name, simple_token: request.simple_token })
            }
            Operation::AuthStatus(_) => answered(users::status(&self.auth)),
            Operation::AuthUserGet(request) => answered(users::user(&self.auth, &request.name)?),
            Operation::AuthRoleGet(request) => answered(users::role(&self.auth, &request.role)?),
            Operation::AuthUserList(_) => answered(users::users(&self.auth)),
            Operation::AuthRoleList(_) => answered(users::roles(&self.auth)),
            Operation::AuthEnable(_) => changed(&mut self.writes, AuthReply::Enable, self.auth.enable()?),
            Operation::AuthDisable(_) => changed(&mut self.writes, AuthReply::Disable, self.auth.disable()),
            Operation::AuthUserAdd(request) => {
                changed(&mut self.writes, AuthReply::UserAdd, self.auth.add_user(&request)?)
            }
            Operation::AuthUserDelete(request) => {
                changed(&mut self.writes, AuthReply::UserDelete, self.auth.delete_user(&request)?)
            }
            Operation::AuthUserChangePassword(request) => {
                let applied = self.auth.change_password(&request)?;
                changed(&mut self.writes, AuthReply::UserChangePassword, applied)
            }
            Operation::AuthUserGrantRole(request) => {
                changed(&mut self.writes, AuthReply::UserGrantRole, self.auth.grant_role(&request)?)
            }
            Operation::AuthUserRevokeRole(request) => {
                changed(&mut self.writes, AuthReply::UserRevokeRole, self.auth.revoke_role(&request)?)
            }
            Operation::AuthRoleAdd(request) => {
                changed(&mut self.writes, AuthReply::RoleAdd, self.auth.add_role(&request)?)
            }
            Operation::AuthRoleDelete(request) => {
                changed(&mut self.writes, AuthReply::RoleDelete, self.auth.delete_role(&request)?)
            }
            Operation::AuthRoleGrantPermission(request) => {
                let applied = self.auth.grant_permission(&request)?;
                changed(&mut self.writes, AuthReply::RoleGrantPermission, applied)
            }
            Operation::AuthRoleRevokePermission(request) => {
                let applied = self.auth.revoke_permission(&request)?;
                changed(&mut self.writes, AuthReply::RoleRevokePermission, applied)
            }
        }
    }

    /// Applies a range request from the log; earlier versions of etcd logged reads. No client of this member waits for
    /// its rows.
    fn range_entry(&self) -> Done {
        done(Reply::Range(pb::RangeResponse { header: header(self.store.revision()), ..Default::default() }))
    }

    /// Prepares a request to be applied in parts.
    #[cold]
    fn in_parts(&mut self, request: Large, is_awaited: bool) -> Done {
        Ok(Execution::InParts(Partial::new(request, self, is_awaited)))
    }

    pub(crate) fn kv_txn<'a>(&'a mut self, unread: Option<&'a mut Unread>) -> KvTxn<'a> {
        KvTxn::new(self.store.txn(), &mut self.leases, &self.limits, unread)
    }

    fn alarm(&mut self, alarm: &pb::AlarmRequest) -> Done {
        let (alarms, writes) = self.alarms.apply(alarm);
        let effect = (!writes.is_empty()).then_some(Effect::Alarms);
        self.writes.extend(writes);
        Ok(Execution::Complete(Reply::Alarm(pb::AlarmResponse { header: None, alarms }), Vec::new(), effect))
    }

    fn put(&mut self, put: Put<'_>, unread: Option<&mut Unread>) -> Done {
        kv::check_put(&self.store, &self.leases, put)?;
        if kv::put_cost(&self.store, &self.limits, put)?.is_none() {
            let key = Bytes::copy_from_slice(put.key);
            let value = Bytes::copy_from_slice(put.value);
            let Put { lease, prev_kv, ignore_value, ignore_lease, .. } = put;
            let put = pb::PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease };
            return self.in_parts(Large::Single(Request::RequestPut(put)), unread.is_some());
        }
        let mut txn = self.kv_txn(unread);
        let prev_kv = txn.put(put)?.map(Box::new);
        let reply = PutReply { revision: txn.revision(), prev_kv };
        let (changes, counts) = txn.finish();
        self.counts.add(counts);
        Ok(Execution::Complete(Reply::Put(reply), changes, None))
    }

    fn delete_range(&mut self, delete: pb::DeleteRangeRequest, unread: Option<&mut Unread>) -> Done {
        if kv::deletion_cost(&self.store, &delete)? > self.limits.part_keys {
            return self.in_parts(Large::Single(Request::RequestDeleteRange(delete)), unread.is_some());
        }
        let mut txn = self.kv_txn(unread);
        let reply = txn.delete_range(&delete)?;
        let (changes, counts) = txn.finish();
        self.counts.add(counts);
        Ok(Execution::Complete(Reply::DeleteRange(reply), changes, None))
    }

    fn txn(&mut self, request: pb::TxnRequest, unread: Option<&mut Unread>) -> Done {
        let is_awaited = unread.is_some();
        let Some((reply, changes, counts)) = txn::run(self, &request, unread)? else {
            return self.in_parts(Large::Txn(request), is_awaited);
        };
        self.counts.add(counts);
        Ok(Execution::Complete(Reply::Txn(reply), changes, None))
    }

    fn compact(&mut self, request: &pb::CompactionRequest) -> Done {
        self.store.compact(request.revision)?;
        let reply = pb::CompactionResponse { header: header(self.store.revision()) };
        let effect = Effect::Compacted { revision: request.revision, physical: request.physical };
        Ok(Execution::Complete(Reply::Compaction(reply), Vec::new(), Some(effect)))
    }

    fn grant(&mut self, request: &pb::LeaseGrantRequest) -> Done {
        let granted = self.leases.grant(LeaseId(request.id), request.ttl)?;
        self.writes.extend(granted.writes);
        self.counts.leases_granted += 1;
        done(Reply::LeaseGrant(pb::LeaseGrantResponse {
            header: header(self.store.revision()),
            id: request.id,
            ttl: granted.ttl_secs,
            error: String::new(),
        }))
    }

    fn revoke(&mut self, request: &pb::LeaseRevokeRequest) -> Done {
        let id = LeaseId(request.id);
        if self.leases.key_count(id) > self.limits.part_keys {
            return self.in_parts(Large::Revoke(id), false);
        }
        let mut txn = self.kv_txn(None);
        txn.delete_attached(id, usize::MAX);
        let (changes, counts) = txn.finish();
        // An unknown lease has no keys, so nothing has changed if this fails.
        self.writes.extend(self.leases.revoke(id)?.writes);
        self.counts.add(counts);
        self.counts.leases_revoked += 1;
        let reply = pb::LeaseRevokeResponse { header: header(self.store.revision()) };
        Ok(Execution::Complete(Reply::LeaseRevoke(reply), changes, None))
    }

    fn checkpoint(&mut self, request: &pb::LeaseCheckpointRequest) -> Done {
        let persist = self.settings.lease_checkpoint_persist
            || self.cluster.version().is_some_and(|version| version >= CHECKPOINTS_KEPT_SINCE);
        for checkpoint in &request.checkpoints {
            let write = self.leases.checkpoint(LeaseId(checkpoint.id), checkpoint.remaining_ttl, persist);
            self.writes.extend(write);
        }
        done(Reply::LeaseCheckpoint(pb::LeaseCheckpointResponse { header: header(self.store.revision()) }))
    }

    fn set_cluster_version(&mut self, request: &proto::membershippb::ClusterVersionSetRequest) -> Done {
        let set = self.cluster.set_version(request, self.settings.server_version)?;
        let effect = Effect::ClusterVersion { version: set.version, lowered: set.lowered() };
        self.writes.extend(set.writes);
        Ok(Execution::Complete(Reply::Nothing, Vec::new(), Some(effect)))
    }

    fn apply_conf_change(&mut self, entry: &Entry) -> Result<Applied, String> {
        let wire = raftpb::ConfChange::decode(entry.data.clone())
            .map_err(|e| format!("it is not a ConfChange: {e}"))?;
        let request_id = wire.id.unwrap_or(0);
        let (outcome, for_raft, change) = match self.cluster.change(&wire) {
            Ok(changed) => {
                self.writes.extend(changed.writes);
                self.writes.push(cluster::conf_state_row(&self.cluster.conf_state()));
                (Ok(Reply::Membership), wire, Some(changed.change))
            }
            Err(ClusterError::Rejected(rejection)) => {
                // Raft must receive each conf change. A refused change is passed on with member id 0.
                let refused = raftpb::ConfChange { node_id: Some(0), ..wire };
                (Err(Rejection::Cluster(rejection)), refused, None)
            }
            Err(stop) => return Err(stop.to_string()),
        };
        let effect = Some(Effect::ConfChange(Box::new(for_raft), change.map(Box::new)));
        let changes = Vec::new();
        let unread = Unread::default();
        Ok(Applied { request_id, outcome, changes, effect, operation: "", unread })
    }

    /// Whether the cluster has a member with this id.
    pub fn is_member(&self, id: MemberId) -> bool {
        self.cluster.member(id).is_some()
    }

    /// Checks an entry for the user and the auth revision in its header.
    fn authorize_entry(&self, subject: Subject, operation: &EntryOperation<'_>) -> Result<(), Rejection> {
        let authorized = match operation {
            EntryOperation::Put(put) => self.authorize(&subject, put).map(drop),
            EntryOperation::Other(operation) => self.authorize(&subject, &**operation).map(drop),
        };
        authorized.map_err(Rejection::Auth)
    }

    /// Refuses operations that an active alarm forbids, for all callers. As in etcd, alarms are checked
    /// before permissions.
    fn refuse_alarmed(&self, operation: &EntryOperation<'_>) -> Result<(), Rejection> {
        if self.alarms.is_empty() {
            return Ok(());
        }
        let puts = match operation {
            EntryOperation::Put(_) => true,
            EntryOperation::Other(operation) => match &**operation {
                Operation::Put(_) | Operation::LeaseGrant(_) => true,
                Operation::Txn(txn) => has_put(txn),
                Operation::Range(_)
                | Operation::DeleteRange(_)
                | Operation::Compaction(_)
                | Operation::LeaseRevoke(_) => false,
                // Users, members, versions and alarms can always be changed.
                _ => return Ok(()),
            },
        };
        if self.alarms.any(pb::AlarmType::Corrupt) {
            Err(Rejection::Corrupt)
        } else if puts && self.alarms.any(pb::AlarmType::Nospace) {
            Err(Rejection::NoSpace)
        } else {
            Ok(())
        }
    }
}

/// From this cluster version on, lease checkpoints are stored (contract/semantics.md 6.9).
const CHECKPOINTS_KEPT_SINCE: Version = Version::new(3, 6, 0);

/// Whether any branch contains a put, at any depth.
fn has_put(txn: &pb::TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match &op.request {
        Some(pb::request_op::Request::RequestPut(_)) => true,
        Some(pb::request_op::Request::RequestTxn(inner)) => has_put(inner),
        _ => false,
    })
}
