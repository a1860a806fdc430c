//! The backend thread owns the bbolt file. It commits each sealed batch of operations as one transaction.

mod reencryptor;

use std::{
    io,
    sync::Arc,
    time::{Duration, Instant},
};

use bolt::{BoltError, Db};
use state::State;
use telemetry::metrics;
use types::Write;

use crate::{
    api::input::{BackendDone, Deletes, Input},
    checkpoint_files::CheckpointFiles,
    clock::Clock,
    file_size::FileSize,
    inbox::Inbox,
    lease_owners::{OwnersFile, Records},
    worker::JobHandler,
};

pub(crate) use self::reencryptor::Reencryptor;

/// Number of pages moved towards the beginning of the file with each commit, while at least half of a large
/// file is free.
const SHRINK_PAGES_PER_COMMIT: u64 = 32;
/// Smaller files are not shrunk, because they would only grow again.
const SHRINK_FROM_BYTES: u64 = 64 << 20;
/// Pages moved in each step of a requested defragmentation.
pub(crate) const DEFRAG_PAGES_PER_STEP: u64 = 256;

/// How long the thread works before it pauses to let waiting requests be served. On a machine with few CPUs, they
/// would otherwise wait until the whole batch is applied.
const SHORT_SLICE: Duration = Duration::from_micros(100);
/// The longer work period for a batch that has taken longer than [`LATE`]. With shorter slices, the backend would fall
/// behind under full load, and its queue would take memory.
const LONG_SLICE: Duration = Duration::from_millis(2);
const LATE: Duration = Duration::from_millis(30);
/// Operations between two checks of the clock.
const OPS_BETWEEN_LOOKS: usize = 64;
/// How many operations ahead a key is prefetched into the CPU cache.
const OPS_AHEAD: usize = 8;

/// A job of the backend thread. Jobs are done in order.
#[derive(Debug)]
pub(crate) enum BackendJob {
    /// Apply `ops` and commit them as one transaction.
    Commit { ops: Vec<Write>, batch: u64 },
    /// Record the users of leases. There is no report.
    LeaseOwners(Records),
    /// Write a frame of the key index's checkpoint. The last of a segment is followed by a commit that names it.
    Checkpoint(mvcc::Frame),
    /// Remove the checkpoint. There is no report.
    DiscardCheckpoint,
    /// Move some pages towards the beginning of the file, and shorten the file if possible. The core requests these
    /// steps one at a time, so that commits can run in between and the core's own snapshot does not pin old pages.
    Defragment,
    /// Rewrite some pages with the current data key. The core requests these steps one at a time, as for
    /// defragmentation.
    Reencrypt,
    /// Replace the file by the database that a leader sent for `index`. The core sends no batch until this is
    /// reported as done.
    Install { index: u64 },
    /// Stop after all earlier jobs.
    Stop,
}

/// Replaces the file by the received database for an index, and opens it.
pub(crate) type Install = Box<dyn Fn(u64) -> Result<(Db, State), String> + Send>;

/// The owner of the backend file.
pub(crate) struct BackendThread {
    db: Db,
    install: Install,
    reencryptor: Reencryptor,
    lease_owners: OwnersFile,
    checkpoints: CheckpointFiles,
    clock: Clock,
    core: Arc<Inbox<Input>>,
}

impl JobHandler for BackendThread {
    type Job = BackendJob;

    fn handle(&mut self, batch: &mut Vec<BackendJob>) -> bool {
        for job in batch.drain(..) {
            let done = match job {
                BackendJob::Commit { ops, batch } => self.commit(ops, batch),
                BackendJob::LeaseOwners(records) => {
                    self.lease_owners.write(&records);
                    continue;
                }
                BackendJob::Checkpoint(frame) => self.checkpoint(&frame),
                BackendJob::DiscardCheckpoint => {
                    self.checkpoints.discard(&mut self.db);
                    continue;
                }
                BackendJob::Defragment => self.defragment(),
                BackendJob::Reencrypt => self.reencrypt(),
                BackendJob::Install { index } => self.install(index),
                BackendJob::Stop => return self.end(false),
            };
            match done {
                Ok(done) => self.report(done),
                Err(Failure { error, damaged }) => {
                    self.report(BackendDone::Failed { error, damaged });
                    return self.end(damaged);
                }
            }
        }
        true
    }

    fn trim(&mut self) {
        self.db.drop_unused_pages();
    }
}

/// Why the backend must stop.
struct Failure {
    error: String,
    damaged: bool,
}

/// Whether an error means that the content of the file is damaged.
pub(crate) fn is_damage(error: &BoltError) -> bool {
    match error {
        BoltError::Invalid { .. } | BoltError::Corrupt { .. } | BoltError::Damaged { .. } => true,
        BoltError::Io { source, .. } => source.kind() == io::ErrorKind::UnexpectedEof,
        _ => false,
    }
}

impl From<BoltError> for Failure {
    fn from(error: BoltError) -> Failure {
        Failure { damaged: is_damage(&error), error: error.to_string() }
    }
}

impl From<String> for Failure {
    fn from(error: String) -> Failure {
        Failure { error, damaged: false }
    }
}

impl Drop for BackendThread {
    /// If the thread panics, the core must be informed; otherwise it would wait forever.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.report(BackendDone::Failed {
                error: "the backend thread has panicked".into(),
                damaged: false,
            });
        }
    }
}

impl BackendThread {
    pub(crate) fn new(
        db: Db,
        install: Install,
        reencryptor: Reencryptor,
        lease_owners: OwnersFile,
        checkpoints: CheckpointFiles,
        clock: Clock,
        core: Arc<Inbox<Input>>,
    ) -> BackendThread {
        BackendThread { db, install, reencryptor, lease_owners, checkpoints, clock, core }
    }

    /// Returns `false`, for [`JobHandler::handle`]. After damage, the next start must read every page, because only
    /// damage that a start finds is repaired.
    fn end(&mut self, damaged: bool) -> bool {
        if damaged || self.db.snapshot().has_met_damage() {
            self.checkpoints.discard(&mut self.db);
        }
        false
    }

    fn checkpoint(&mut self, frame: &mvcc::Frame) -> Result<BackendDone, Failure> {
        let is_written = self.checkpoints.write(frame, &mut self.db)?;
        Ok(BackendDone::Checkpointed {
            is_written,
            snapshot: self.db.snapshot(),
            size: FileSize::of(&self.db),
        })
    }

    fn commit(&mut self, mut list: Vec<Write>, batch: u64) -> Result<BackendDone, Failure> {
        let begun = Instant::now();
        let mut resumed = begun;
        let mut ops = list.drain(..);
        let mut deletes = Deletes::default();
        let mut deleting_since = None;
        while let Some(op) = ops.next() {
            if let Some(later) = ops.as_slice().get(OPS_AHEAD) {
                os::prefetch::value(&*later.key);
            }
            if op.value.is_none() {
                deletes.count += 1;
                deleting_since.get_or_insert_with(|| self.clock.now());
            }
            self.db.change(op.bucket.as_bytes(), op.key, op.value)?;
            let is_last_delete = |_: &mut _| ops.as_slice().first().is_none_or(|next| next.value.is_some());
            if let Some(since) = deleting_since.take_if(is_last_delete) {
                deletes.took += self.clock.now().since(since);
            }
            if !ops.len().is_multiple_of(OPS_BETWEEN_LOOKS) {
                continue;
            }
            let now = Instant::now();
            if now - resumed >= if now - begun < LATE { SHORT_SLICE } else { LONG_SLICE } {
                std::thread::yield_now();
                resumed = Instant::now();
            }
        }
        drop(ops);
        let applied = Instant::now();
        self.reencryptor.join_batch(&mut self.db)?;
        if self.db.size() >= SHRINK_FROM_BYTES && self.db.size_in_use() < self.db.size() / 2 {
            self.db.shrink_step(SHRINK_PAGES_PER_COMMIT)?;
        }
        let moved = Instant::now();
        self.db.commit()?;
        let m = metrics();
        // Metrics with bbolt's names. "Spill" measures applying the batch, which splits pages. "Rebalance" measures
        // moving pages into free space earlier in the file.
        m.debugging_disk_backend_commit_spill_duration_seconds.observe((applied - begun).as_secs_f64());
        m.debugging_disk_backend_commit_rebalance_duration_seconds.observe((moved - applied).as_secs_f64());
        m.debugging_disk_backend_commit_write_duration_seconds.observe(moved.elapsed().as_secs_f64());
        Ok(BackendDone::Committed {
            batch,
            snapshot: self.db.snapshot(),
            size: FileSize::of(&self.db),
            secs: begun.elapsed().as_secs_f64(),
            deletes,
            ops: list,
        })
    }

    fn defragment(&mut self) -> Result<BackendDone, Failure> {
        let step = self.db.shrink_step(DEFRAG_PAGES_PER_STEP)?;
        if !step.done {
            self.db.commit()?;
        }
        Ok(BackendDone::Defragmented {
            done: step.done,
            snapshot: self.db.snapshot(),
            size: FileSize::of(&self.db),
        })
    }

    fn reencrypt(&mut self) -> Result<BackendDone, Failure> {
        let result = self.reencryptor.step(&mut self.db)?;
        Ok(BackendDone::Reencrypted { result, snapshot: self.db.snapshot(), size: FileSize::of(&self.db) })
    }

    fn install(&mut self, index: u64) -> Result<BackendDone, Failure> {
        self.checkpoints.discard(&mut self.db);
        let (db, state) = (self.install)(index)?;
        self.db = db;
        Ok(BackendDone::Installed {
            state: Box::new(state),
            snapshot: self.db.snapshot(),
            size: FileSize::of(&self.db),
        })
    }

    fn report(&self, done: BackendDone) {
        // The send fails only when the core is gone, and then the process is exiting.
        let _ = self.core.send(Input::Backend(done));
    }
}
