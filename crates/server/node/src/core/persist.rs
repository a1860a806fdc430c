//! Writes the applied state to the backend file, and raft snapshots to the log.
//!
//! The following order makes a restart possible after a crash at any point: a hard state with the commit index is
//! durable in the WAL before the backend commits a batch up to that index; a `.snap` file and the snapshot record in
//! the WAL are written only after the backend contains at least their index.
//!
//! A commit takes three syncs and rewrites the top of each tree, however few rows it has. The log has already made the
//! rows durable, so a batch is sealed only when it is full or old, when writes pause, or when a call needs the file.

use std::{collections::VecDeque, time::Duration};

use bolt::Snapshot;
use state::{Sealed, State};
use telemetry::{log, metrics};
use types::{
    Moment,
    mutant::{self, Mutant},
    raft::SnapshotMeta,
};

use super::{
    Raft,
    after_flush::AfterFlush,
    install::Installation,
    local::Local,
    raft_log::{self, HeldByAll},
    raft_snapshots::RaftSnapshots,
    sent_databases::SentDatabases,
};
use crate::{
    backend_thread::BackendJob,
    file_size::FileSize,
    lease_owners::Records,
    log_thread::Journal,
    space::{Gauge, Level},
    worker::Worker,
};

/// A batch is full when its keys and values have this many bytes. Until the batch is durable, its data is in memory
/// three times: as entries, rows and pages. Writing a batch also delays the log's writes.
const BATCH_BYTES: u64 = 2 << 20;
/// If `--backend-batch-limit` asks for larger batches, they may have this many bytes for each operation.
const BATCH_BYTES_PER_WRITE: u64 = 200;
/// A generous estimate of how many bytes the file grows for each byte of a batch's keys and values.
const GROWTH_PER_BYTE: u64 = 4;
/// What an operation costs in a commit besides its data, in bytes: its share of the pages that are rewritten.
const COMMIT_BYTES_PER_WRITE: u64 = 256;
/// How long a sealed batch waits for an append while writes go on, which saves a sync of the log.
const APPEND_WAIT_MAX: Duration = Duration::from_millis(100);
/// How long the stopping core waits for the log or backend thread before it checks again.
pub(super) const SEAL_POLL: Duration = Duration::from_millis(100);

/// What deferred work waits for.
#[derive(Clone, Copy, Debug)]
enum Awaited {
    /// The batch with this number is durable.
    Batch(u64),
    /// The database that was received from the leader is installed.
    NewFile,
}

/// Owns the backend thread. Seals batches of applied writes, and passes them on one at a time.
pub(super) struct Persist {
    thread: Worker<BackendJob>,
    /// A view of the last durable batch.
    committed: Snapshot,
    size: FileSize,
    /// The raft snapshot that corresponds to `committed`.
    base: SnapshotBase,
    /// A sealed batch. It waits until its commit index is durable in the WAL, and the previous batch is
    /// committed.
    waiting: Option<Batch>,
    /// The batch that the backend thread is writing.
    running: Option<Running>,
    /// The changes that no batch has yet.
    unsealed: Option<Unsealed>,
    /// When the next batch is sealed; `None` while nothing has changed, or nothing can be sealed.
    due: Option<Moment>,
    /// Whether a call waits for a commit, so that the next batch must be sealed immediately.
    wanted: bool,
    /// The number of the last sealed batch.
    last_batch: u64,
    /// Work that waits for batches to be durable, ordered by batch number. Work that waits for a new file may be at
    /// any position.
    after: VecDeque<(Awaited, AfterFlush)>,
    /// The consistent indexes of the last two durable batches, which are those of the two meta pages. Zero
    /// until this process has written both.
    meta_indexes: (u64, u64),
    /// Total bytes put up to the last durable batch.
    put_bytes: u64,
    pub(super) snapshots: RaftSnapshots,
    /// Raft snapshots that are due at indexes where no batch could be sealed. They wait until the backend contains
    /// these indexes.
    snapshots_due: VecDeque<SnapshotBase>,
    pub(super) installation: Installation,
    pub(super) sent: SentDatabases,
    pub(super) held_by_all: HeldByAll,
    /// They are written before the next batch.
    pub(super) lease_owners: Records,
    /// Reports the free space of the disk.
    gauge: Gauge,
}

/// The times of the changes since the last batch.
#[derive(Clone, Copy, Debug)]
struct Unsealed {
    first_at: Moment,
    last_at: Moment,
    /// The applied index at `last_at`.
    applied: u64,
}

/// A sealed batch.
#[derive(Debug)]
struct Batch {
    sealed: Sealed,
    /// The running total of bytes put at the end of this batch.
    put_bytes: u64,
    /// The batch may wait until this time for an append to the log, which would make its commit index durable without
    /// an extra sync.
    waits_until: Option<Moment>,
}

/// A batch that the backend thread has.
#[derive(Debug)]
struct Running {
    base: SnapshotBase,
    /// The running total of bytes put at the end of this batch.
    put_bytes: u64,
    commit: Commit,
}

/// The commit of a batch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Commit {
    /// The number of the batch.
    pub(super) batch: u64,
    /// An estimate of the bytes that it writes.
    pub(super) bytes: u64,
}

/// A raft snapshot without its database.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotBase {
    pub(crate) meta: SnapshotMeta,
    /// The membership in the format of the v2 store.
    pub(crate) membership: bytes::Bytes,
}

impl SnapshotBase {
    pub(super) fn snapshot(&self) -> types::raft::Snapshot {
        types::raft::Snapshot { meta: self.meta.clone(), data: self.membership.clone() }
    }
}

impl Persist {
    pub(super) fn new(
        thread: Worker<BackendJob>,
        (committed, size): (Snapshot, FileSize),
        base: SnapshotBase,
        last_snapshot: u64,
        gauge: Gauge,
    ) -> Persist {
        Persist {
            thread,
            committed,
            size,
            base,
            waiting: None,
            running: None,
            unsealed: None,
            due: None,
            wanted: false,
            last_batch: 0,
            after: VecDeque::new(),
            meta_indexes: (0, 0),
            put_bytes: 0,
            snapshots: RaftSnapshots::new(last_snapshot),
            snapshots_due: VecDeque::new(),
            installation: Installation::default(),
            sent: SentDatabases::default(),
            held_by_all: HeldByAll::default(),
            lease_owners: Records::default(),
            gauge,
        }
    }

    /// Reports the free space of the disk.
    pub(super) fn gauge(&self) -> &Gauge {
        &self.gauge
    }

    /// A view of the last durable batch.
    pub(super) fn committed(&self) -> &Snapshot {
        &self.committed
    }

    /// The raft snapshot that corresponds to [`Persist::committed`].
    pub(super) fn base(&self) -> &SnapshotBase {
        &self.base
    }

    /// Size of the file.
    pub(super) fn size(&self) -> FileSize {
        self.size
    }

    /// The size that the file will have at least, once it has all puts. `put` is the total of bytes put so far.
    pub(super) fn expected_size(&self, put: u64) -> FileSize {
        let in_use = self.size.in_use + self.unflushed_bytes(put);
        FileSize { total: self.size.total.max(in_use), in_use, ..self.size }
    }

    /// Bytes of puts that have not reached the backend yet. `put` is the total of bytes put so far.
    pub(super) fn unflushed_bytes(&self, put: u64) -> u64 {
        put - self.put_bytes
    }

    /// Whether the puts that wait for the backend, and `more` bytes, exceed their share of the memory.
    pub(super) fn is_over_budget(&self, more: u64, state: &State, local: &Local) -> bool {
        self.unflushed_bytes(state.counts().put_bytes) + more > local.config.unflushed_bytes_max
    }

    /// The commit that the backend thread has not finished.
    pub(super) fn running_commit(&self) -> Option<Commit> {
        self.running.as_ref().map(|running| running.commit)
    }

    /// When [`Persist::seal_if_due`] must be called next.
    pub(super) fn next_seal(&self) -> Option<Moment> {
        let next = match &self.waiting {
            Some(batch) => batch.waits_until,
            None => self.due,
        };
        // While the state is being replaced, nothing can be sealed, so a due batch must not wake the core.
        next.filter(|_| !self.installation.is_running())
    }

    /// Whether a sealed batch is not durable yet.
    pub(super) fn is_busy(&self) -> bool {
        self.waiting.is_some() || self.running.is_some()
    }

    /// Requests that the next batch be sealed without waiting for its interval.
    pub(super) fn want_commit(&mut self) {
        self.wanted = true;
    }

    /// Requests a raft snapshot after the batch that contains `index`.
    pub(super) fn force_snapshot(&mut self, index: u64) {
        self.snapshots.force(index);
        self.wanted = true;
    }

    /// Records that the entry at `index` has lowered the cluster version.
    pub(super) fn version_lowered(&mut self, index: u64) {
        self.snapshots.version_lowered(index);
        self.wanted = true;
    }

    /// Defers `after` until everything applied so far is in the file. Returns `after` if that is already the
    /// case.
    pub(super) fn when_flushed(&mut self, after: AfterFlush, state: &State) -> Option<AfterFlush> {
        if self.installation.is_running()
            && let AfterFlush::PeerSnapshot(message) = &after
        {
            // Wait for the new file. The old database ends before this member's log begins, so a member that received
            // the old one would then need a second database.
            let is_older =
                |held: &AfterFlush| matches!(held, AfterFlush::PeerSnapshot(old) if old.to == message.to);
            self.after.retain(|(_, held)| !is_older(held));
            self.after.push_back((Awaited::NewFile, after));
            return None;
        }
        match self.batch_of_now(state) {
            Some(batch) => {
                self.after.push_back((Awaited::Batch(batch), after));
                None
            }
            None => Some(after),
        }
    }

    /// Defers `after` until another batch, which may contain deletes of the running compaction, is durable.
    /// Another batch always follows, because a compaction records its end.
    pub(super) fn when_compaction_flushed(&mut self, after: AfterFlush, state: &State) {
        let batch = self.batch_of_now(state).unwrap_or(self.last_batch + 1);
        self.after.push_back((Awaited::Batch(batch), after));
    }

    /// The next work item that waited for the batches up to `batch`.
    pub(super) fn next_flushed(&mut self, batch: u64) -> Option<AfterFlush> {
        let next = self
            .after
            .iter()
            .position(|(awaited, _)| matches!(awaited, Awaited::Batch(wanted) if *wanted <= batch))?;
        self.after.remove(next).map(|(_, after)| after)
    }

    /// The number of the batch that contains the last applied change; it will be committed without delay.
    /// `None` when everything is durable and no batch would follow.
    pub(super) fn batch_of_now(&mut self, state: &State) -> Option<u64> {
        if state.is_dirty() {
            self.want_commit();
            Some(self.last_batch + 1)
        } else if self.is_busy() {
            Some(self.last_batch)
        } else {
            None
        }
    }

    /// Seals a batch if it is due and the previous one is finished. Sends it to the backend once its commit index is
    /// durable in the WAL.
    pub(super) fn seal_if_due(&mut self, state: &mut State, journal: &mut Journal, local: &Local) {
        if self.installation.is_running() {
            return;
        }
        self.send_sealed(journal, local.now);
        if self.gauge.take_trim() {
            // With a raft snapshot at the end of the log, all earlier segments can be removed.
            self.force_snapshot(state.applied());
        }
        let (now, applied) = (local.now, state.applied());
        let unsealed = match self.unsealed {
            Some(known) if known.applied == applied => known,
            Some(known) => Unsealed { last_at: now, applied, ..known },
            None => Unsealed { first_at: now, last_at: now, applied },
        };
        self.unsealed = state.is_dirty().then_some(unsealed);
        self.due = None;
        if self.is_busy() || state.is_mid_entry() {
            return;
        }
        if !state.is_dirty() {
            self.wanted &= self.snapshots.is_forced();
            if !self.wanted {
                return;
            }
        }
        let writes_max = local.config.backend_batch_limit;
        // Beyond `unflushed_bytes_max` writes wait for this batch, so it could not become full.
        let bytes_max = BATCH_BYTES
            .max(BATCH_BYTES_PER_WRITE.saturating_mul(writes_max as u64))
            .min(local.config.unflushed_bytes_max);
        let full =
            state.dirty_writes() >= writes_max || self.unflushed_bytes(state.counts().put_bytes) >= bytes_max;
        if full || self.wanted {
            return self.seal(state, journal, now, None);
        }
        // Near the quota or a full disk, do not postpone the commit: the quota only counts what is committed, and a
        // larger commit needs more free space at once.
        let size = self.size.total.saturating_add(bytes_max.saturating_mul(GROWTH_PER_BYTE));
        let has_room =
            self.gauge.level() == Level::Ample && local.config.quota_bytes.is_none_or(|quota| size < quota);
        let age = if has_room { local.config.backend_batch_age } else { local.config.backend_batch_interval };
        let old_at = unsealed.first_at + age;
        let paused_at = unsealed.last_at + local.config.backend_batch_interval;
        if paused_at <= now {
            self.seal(state, journal, now, None);
        } else if old_at <= now {
            self.seal(state, journal, now, Some(old_at + APPEND_WAIT_MAX.min(age / 2)));
        } else {
            self.due = Some(old_at.min(paused_at));
        }
    }

    /// Seals a batch as soon as enough entries are applied for a raft snapshot. The snapshot is then made at
    /// the same index as in etcd, and not where the next batch happens to end. If two batches are unfinished
    /// already, the snapshot is made when the next one is durable.
    pub(super) fn seal_for_snapshot(&mut self, state: &mut State, journal: &mut Journal, local: &Local) {
        let applied = state.applied();
        if self.installation.is_running() || !self.snapshots.wants_batch(applied, local.config.snapshot_count)
        {
            return;
        }
        self.snapshots.placed(applied);
        if self.waiting.is_some() {
            let conf_state = state.cluster().conf_state();
            let meta = SnapshotMeta { index: applied, term: state.term(), conf_state };
            self.snapshots_due.push_back(SnapshotBase { meta, membership: state.membership() });
            return;
        }
        self.seal(state, journal, local.now, None);
    }

    /// Seals a batch, and sends it if that is possible already.
    fn seal(&mut self, state: &mut State, journal: &mut Journal, now: Moment, waits_until: Option<Moment>) {
        self.unsealed = None;
        self.due = None;
        self.wanted = false;
        let sealed = state.seal();
        self.last_batch = sealed.batch;
        self.waiting = Some(Batch { sealed, put_bytes: state.counts().put_bytes, waits_until });
        self.send_sealed(journal, now);
    }

    /// Sends the sealed batch to the backend once the backend is idle and a durable hard state covers the batch's
    /// index.
    fn send_sealed(&mut self, journal: &mut Journal, now: Moment) {
        let Some(batch) = &mut self.waiting else { return };
        let is_awaited = self.wanted || !self.after.is_empty() || !self.snapshots_due.is_empty();
        batch.waits_until.take_if(|until| *until <= now || is_awaited);
        if batch.sealed.index > journal.durable_commit() && !mutant::is_on(Mutant::DatabaseBeforeLog) {
            if batch.waits_until.is_none() && journal.is_idle() {
                journal.sync_hard_state(now);
            }
            return;
        }
        let Some(Batch { sealed, put_bytes, .. }) = self.waiting.take_if(|_| self.running.is_none()) else {
            return;
        };
        let Sealed { writes, batch, index, term, conf_state, membership } = sealed;
        let meta = SnapshotMeta { index, term, conf_state };
        let bytes = self.unflushed_bytes(put_bytes) + COMMIT_BYTES_PER_WRITE * writes.len() as u64;
        let commit = Commit { batch, bytes };
        self.running = Some(Running { base: SnapshotBase { meta, membership }, put_bytes, commit });
        if !self.lease_owners.is_empty() {
            self.thread.send(BackendJob::LeaseOwners(std::mem::take(&mut self.lease_owners)));
        }
        self.thread.send(BackendJob::Commit { ops: writes, batch });
    }

    /// The backend thread has committed its batch.
    pub(super) fn batch_committed(&mut self, committed: Snapshot, size: FileSize) {
        self.refreshed(committed, size);
        let Running { base, put_bytes, .. } = self.running.take().expect("one batch at a time");
        self.gauge.flushed(put_bytes);
        self.put_bytes = put_bytes;
        self.meta_indexes = (self.meta_indexes.1, base.meta.index);
        self.base = base;
    }

    /// The backend thread has changed the file without a batch.
    pub(super) fn refreshed(&mut self, committed: Snapshot, size: FileSize) {
        self.committed = committed;
        self.size = size;
        metrics().mvcc_db_total_size_in_bytes.set(size.total as i64);
        metrics().mvcc_db_total_size_in_use_in_bytes.set(size.in_use as i64);
    }

    /// The file was replaced by a leader's database. Returns the work that waited for the old file. `put` is the
    /// total of bytes put so far.
    pub(super) fn replaced(
        &mut self,
        committed: Snapshot,
        size: FileSize,
        snapshot: &types::raft::Snapshot,
        put: u64,
    ) -> Vec<AfterFlush> {
        let index = snapshot.meta.index;
        self.refreshed(committed, size);
        self.base = SnapshotBase { meta: snapshot.meta.clone(), membership: snapshot.data.clone() };
        self.waiting = None;
        self.running = None;
        self.unsealed = None;
        self.due = None;
        self.wanted = false;
        self.snapshots = RaftSnapshots::new(index);
        self.snapshots_due.clear();
        self.meta_indexes = (index, index);
        self.put_bytes = put;
        self.gauge.flushed(put);
        self.after.drain(..).map(|(_, after)| after).collect()
    }

    /// Makes the raft snapshots that are possible with the current content of the backend.
    ///
    /// # Errors
    /// When raft's in-memory log refuses a snapshot.
    pub(super) fn make_snapshots(
        &mut self,
        raft: &mut Raft,
        journal: &mut Journal,
        local: &Local,
    ) -> Result<(), String> {
        if self.installation.is_running() {
            // The log already begins after this index.
            return Ok(());
        }
        self.held_by_all.count(raft);
        let base = self.base.clone();
        while let Some(due) = self.snapshots_due.pop_front_if(|due| due.meta.index <= base.meta.index) {
            self.snapshot_if_due(due, raft, journal, local)?;
        }
        self.snapshot_if_due(base, raft, journal, local)
    }

    /// Makes a raft snapshot at an index that the backend contains, if enough entries were applied since the
    /// last one.
    fn snapshot_if_due(
        &mut self,
        SnapshotBase { meta, membership: data }: SnapshotBase,
        raft: &mut Raft,
        journal: &mut Journal,
        local: &Local,
    ) -> Result<(), String> {
        let index = meta.index;
        let last = self.snapshots.last();
        let applied_since = index.saturating_sub(last);
        let forced = self.snapshots.take_forced(index) && applied_since > 0;
        let many =
            journal.bytes_since_snapshot() > local.config.memory.log_since_snapshot && applied_since > 0;
        let due = applied_since > local.config.snapshot_count || many || forced;
        raft_log::trim(raft, &meta, &data, due, self.held_by_all, &mut self.sent, local)?;
        if due {
            log!(Info, "triggering snapshot",
                "local-member-id" => local.member_id.to_string(),
                "local-member-applied-index" => index,
                "local-member-snapshot-index" => last,
                "local-member-snapshot-count" => local.config.snapshot_count,
                "snapshot-forced" => forced);
            self.snapshots.begun(index);
            journal.save_snapshot(types::raft::Snapshot { meta, data });
        }
        Ok(())
    }

    /// The snapshot record is durable, so the log on disk may begin there.
    pub(super) fn snapshot_saved(&mut self, index: u64) {
        log!(Info, "saved snapshot to disk", "snapshot-index" => index);
        self.snapshots.set_saved(index);
    }

    /// Removes files of the log that are no longer needed.
    pub(super) fn purge(&self, journal: &mut Journal, local: &Local) {
        let wals_max = local.config.wals_max;
        // On a full disk, segments that are kept only because of the configured count are removed. A count of 0 still
        // keeps all.
        let keep_segments = if self.gauge.level() > Level::Ample { wals_max.min(1) } else { wals_max };
        journal.purge(keep_segments, local.config.snaps_max, self.keeps_log_from(), self.base.meta.index);
    }

    /// Like [`Persist::needs_log_from`], with the entries for members that catch up, unless the disk is full.
    pub(super) fn keeps_log_from(&self) -> u64 {
        let for_others = self.sent.needed_after().filter(|_| self.gauge.level() == Level::Ample);
        self.needs_log_from().min(for_others.unwrap_or(u64::MAX))
    }

    /// The log must keep all entries from this index on.
    pub(super) fn needs_log_from(&self) -> u64 {
        // If the database loses its newer meta page, the log must contain every entry after the older meta page.
        self.snapshots.saved().min(self.meta_indexes.0)
    }

    /// Requests one step of a rotation of the data key.
    pub(super) fn reencrypt(&self) {
        self.thread.send(BackendJob::Reencrypt);
    }

    /// Seals the last batch before the member stops. Returns `false` when everything applied is in the file. If
    /// only a part of an entry is applied, there is no last batch: the next start applies the entries again.
    pub(super) fn seal_last(&mut self, state: &mut State, journal: &mut Journal, now: Moment) -> bool {
        if self.installation.is_running() {
            // The leader's file will replace this one, so there is nothing to seal.
            return true;
        }
        if self.is_busy() {
            self.want_commit();
            self.send_sealed(journal, now);
        } else if state.is_dirty() && !state.is_mid_entry() {
            self.seal(state, journal, now, None);
        } else {
            return false;
        }
        true
    }

    /// Requests that a frame of the checkpoint be written.
    pub(super) fn checkpoint(&self, frame: mvcc::Frame) {
        self.thread.send(BackendJob::Checkpoint(frame));
    }

    /// Requests that the checkpoint be removed. No later batch is committed with its name.
    pub(super) fn discard_checkpoint(&self) {
        self.thread.send(BackendJob::DiscardCheckpoint);
    }

    /// Requests one step of a defragmentation.
    pub(super) fn defragment(&self) {
        self.thread.send(BackendJob::Defragment);
    }

    /// Requests that the file be replaced by the database received for `index`.
    pub(super) fn install(&self, index: u64) {
        self.thread.send(BackendJob::Install { index });
    }

    /// Stops the backend thread after all earlier jobs. Returns `false` when it has panicked.
    pub(super) fn stop(&mut self) -> bool {
        self.thread.send(BackendJob::Stop);
        self.thread.join()
    }
}
