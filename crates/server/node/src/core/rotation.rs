//! Drives a rotation of the data key, which [`Keys::rotate`] begins by adding a key to the ring.
//!
//! The backend thread rewrites the database. The log thread begins a new segment, and removes the earlier segments
//! once a raft snapshot covers them. When both are done, the old keys are removed from the ring. Nothing here is
//! stored: after a crash the ring still has the old keys, and both threads find what is left to do.

use std::sync::Arc;

use bolt::Reencryption;
use cipher::Keys;
use proto::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use telemetry::log;
use wal::OldSegments;

use super::Core;

/// The state of the rotation.
#[derive(Debug, Default)]
pub(super) struct Rotation {
    /// `None` without encryption.
    keys: Option<Arc<Keys>>,
    /// The data key of the last rotation that was logged.
    announced: u32,
    /// The oldest data key that the database may still use.
    database_key: u32,
    awaits_backend: bool,
    awaits_log: bool,
    /// The applied index when the log last reported old segments.
    applied: u64,
}

impl Rotation {
    pub(super) fn new(keys: Option<Arc<Keys>>) -> Rotation {
        Rotation { keys, ..Rotation::default() }
    }
}

impl Core {
    /// Called twice a second.
    pub(super) fn continue_rotation(&mut self) {
        let Some(data_key) = self.rotation.keys.as_ref().and_then(|keys| keys.rotating_to()) else { return };
        if std::mem::replace(&mut self.rotation.announced, data_key) != data_key {
            log!(Info, "rewriting the data with a new data key", "data-key" => u64::from(data_key));
        }
        let is_database_done = self.rotation.database_key >= data_key;
        if !is_database_done {
            self.request_reencryption();
        }
        if !std::mem::replace(&mut self.rotation.awaits_log, true) {
            self.journal.leave_old_keys(data_key, self.persist.keeps_log_from(), is_database_done);
        }
    }

    fn request_reencryption(&mut self) {
        let may_write = self.stopping.is_none() && !self.persist.installation.is_running();
        if may_write && !std::mem::replace(&mut self.rotation.awaits_backend, true) {
            self.persist.reencrypt();
        }
    }

    /// The backend thread has finished a step.
    pub(super) fn reencrypted(&mut self, result: Reencryption) {
        self.rotation.awaits_backend = false;
        match result {
            Reencryption::Continues => self.request_reencryption(),
            Reencryption::Waits => {}
            Reencryption::Done { data_key } => self.rotation.database_key = data_key,
        }
    }

    /// The log thread reports the segments that it could not remove yet.
    pub(super) fn old_segments_found(&mut self, left: Option<OldSegments>) {
        self.rotation.awaits_log = false;
        let Some(OldSegments { snapshot_index, .. }) = left else { return };
        let applied = self.state.applied();
        let is_idle = std::mem::replace(&mut self.rotation.applied, applied) == applied;
        if self.stopping.is_some() || self.persist.needs_log_from() >= snapshot_index {
            return;
        }
        if applied >= snapshot_index && self.persist.snapshots.last() < snapshot_index {
            self.persist.force_snapshot(applied);
        }
        if is_idle && self.raft.leader() != 0 && self.membership.publisher.is_done() {
            self.propose_filler();
        }
    }

    /// Old segments can only be removed once there is a raft snapshot at an entry of the new segment, and
    /// both meta pages of the database are past that entry. An idle cluster has no such entries, so this
    /// member publishes its attributes again, which changes nothing.
    fn propose_filler(&mut self) {
        let Some(member) = self.state.cluster().member(self.local.member_id) else { return };
        let attributes = Attributes { name: member.name.clone(), client_urls: member.client_urls.clone() };
        let request = ClusterMemberAttrSetRequest {
            member_id: self.local.member_id.0,
            member_attributes: Some(attributes),
        };
        self.proposals.push_own(request.into(), &self.state, self.persist.gauge());
    }
}
