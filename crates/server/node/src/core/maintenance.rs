//! Maintenance requests: status, hashes, snapshots.

use mvcc::{HashKv, KvHash};
use proto::etcdserverpb::{
    AlarmType, DowngradeInfo, HashKvResponse, HashResponse, SnapshotRequest, StatusResponse,
};
use state::State;
use telemetry::log;
use types::MemberId;

use super::{
    Core, Raft,
    after_flush::AfterFlush,
    identity::{Identity, judge},
    local::Local,
    persist::Persist,
};
use crate::{
    api::{Error, MaybeCaller, SnapshotImage, call::Reply, port::ReplyTo},
    file_size::FileSize,
    reader_thread::ReadJob,
};

/// The status of this member.
pub(super) fn status(raft: &Raft, state: &State, persist: &Persist, local: &Local) -> Reply {
    let raft = raft.basic_status();
    let mut errors = Vec::new();
    if raft.soft_state.leader == 0 {
        errors.push("etcdserver: no leader".to_string());
    }
    for alarm in state.alarms(AlarmType::None) {
        let mut text = String::new();
        if alarm.member_id != 0 {
            text.push_str(&format!("memberID:{} ", alarm.member_id));
        }
        text.push_str(&format!("alarm:{}", alarm.alarm().as_str_name()));
        errors.push(text);
    }
    let cluster = state.cluster();
    let downgrade = cluster.downgrade();
    let FileSize { total, in_use, .. } = persist.expected_size(state.counts().put_bytes);
    Reply::Status(Box::new(StatusResponse {
        header: Some(local.header(state)),
        version: local.config.release.text().to_string(),
        db_size: total as i64,
        leader: raft.soft_state.leader,
        raft_index: raft.hard_state.commit,
        raft_term: raft.hard_state.term,
        raft_applied_index: state.applied(),
        errors,
        db_size_in_use: in_use as i64,
        is_learner: cluster.member(local.member_id).is_some_and(|member| member.is_learner),
        storage_version: storage_version(state),
        db_size_quota: local.config.quota_reported,
        downgrade_info: Some(DowngradeInfo {
            enabled: downgrade.enabled,
            target_version: downgrade.target.clone(),
        }),
    }))
}

/// The storage version, `X.Y.0`; empty before 3.6.
fn storage_version(state: &State) -> String {
    state.storage_version().map(|v| v.to_string()).unwrap_or_default()
}

/// The answer to a client that requested a key-value hash.
pub(super) fn hash_kv_reply(
    result: Result<KvHash, String>,
    state: &State,
    local: &Local,
) -> Result<Reply, Error> {
    let KvHash { hash, compacted, revision } = result.map_err(Error::Storage)?;
    let header = Some(local.header(state));
    Ok(Reply::HashKv(HashKvResponse { header, hash, compact_revision: compacted, hash_revision: revision }))
}

/// The answer to a client that requested a hash of the whole file.
pub(super) fn hash_reply(result: Result<u32, String>, state: &State, local: &Local) -> Result<Reply, Error> {
    let hash = result.map_err(Error::Storage)?;
    Ok(Reply::Hash(HashResponse { header: Some(local.header(state)), hash }))
}

impl Core {
    pub(super) fn hash_kv(&mut self, reply_to: ReplyTo, revision: i64) {
        match self.state.store_mut().hash_kv(revision) {
            Ok(HashKv::Stored(hash)) => {
                let answer = hash_kv_reply(Ok(hash), &self.state, &self.local);
                self.outbox.reply(reply_to, answer);
            }
            Ok(HashKv::Plan(plan)) => self.after_flush(AfterFlush::HashKv(reply_to, plan)),
            Err(error) => self.outbox.reply(reply_to, Err(state::Failure::from(error).into())),
        }
    }

    /// Runs `after` once everything that is applied now is in the file.
    pub(super) fn after_flush(&mut self, after: AfterFlush) {
        if let Some(after) = self.persist.when_flushed(after, &self.state) {
            self.run_after_flush(after);
        }
    }

    /// Checks the caller of a snapshot again, because the file may by now have writes that follow a revocation. A read
    /// barrier would not prevent that, and would leave a cluster without a quorum without snapshots.
    fn judge_snapshot(&mut self, caller: &MaybeCaller) -> Result<(), Error> {
        match self.identify(caller)? {
            Identity::Known(subject) => judge(&self.state, &subject, &SnapshotRequest {}),
            Identity::Later(_) => Err(Error::InvalidToken),
        }
    }

    /// Continues work that waited for a flush of the file.
    pub(super) fn run_after_flush(&mut self, after: AfterFlush) {
        if let AfterFlush::Snapshot(reply_to, caller) = &after
            && let Err(error) = self.judge_snapshot(caller)
        {
            return self.outbox.reply(*reply_to, Err(error));
        }
        let image =
            |persist: &Persist| SnapshotImage::new(persist.committed().image(), storage_version(&self.state));
        match after {
            AfterFlush::Snapshot(reply_to, _) => {
                let image = image(&self.persist);
                self.large_reads.ranges.loans.add(image.lender(), self.persist.committed().txid());
                log!(Info, "sending database snapshot to client",
                    "total-bytes" => image.len(),
                    "size" => log::size(image.len()),
                    "storage-version" => image.version());
                self.outbox.reply(reply_to, Ok(Reply::Snapshot(image)));
            }
            AfterFlush::PeerSnapshot(message) if message.term < self.raft.basic_status().hard_state.term => {
                // The receiver would ignore the snapshot, because there was an election meanwhile.
                self.persist.sent.end(MemberId(message.to), false, self.local.now);
            }
            AfterFlush::PeerSnapshot(mut message) => {
                // The current file is sent, whatever index raft requested.
                message.snapshot = Some(Box::new(self.persist.base().snapshot()));
                self.peers.send_snapshot(*message, image(&self.persist));
            }
            AfterFlush::Database(reply_to) => {
                self.outbox.reply(reply_to, Ok(Reply::Database(self.persist.committed().clone())));
            }
            AfterFlush::Hash(reply_to) => match mvcc::hash_all(self.persist.committed()) {
                Ok(hash) => self.large_reads.send(ReadJob::Hash { reply_to, hash: Box::new(hash) }),
                Err(error) => self.outbox.reply(reply_to, Err(Error::Storage(error.to_string()))),
            },
            AfterFlush::HashKv(reply_to, plan) => self.large_reads.plan_hash(reply_to, plan),
        }
    }
}
