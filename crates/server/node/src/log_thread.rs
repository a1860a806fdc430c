//! The write-ahead log: the log thread, which owns the WAL, and its jobs, which the core sends through
//! [`Journal`]. Jobs that arrive during a sync are written together before the next one.
//!
//! A hard state that only moves the commit index waits for the next batch, which ends with the newest hard state
//! anyway. If none comes soon, it is written without a sync: etcd's `--force-new-cluster` drops the entries above the commit
//! index that a killed member has left in its log.

mod journal;
mod segments;
mod side;
mod snapshots;

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use consensus::{AppendWork, Message};
use telemetry::log;
use types::{
    mutant::{self, Mutant},
    raft::{HardState, Snapshot},
};
use vfs::Disk;
use wal::{SegmentPreparer, Wal};

use crate::{
    api::input::{Input, LogDone, LogTiming},
    inbox::{FEW, IfAsleep, Inbox},
    worker::{JobHandler, Worker},
};

pub(crate) use self::{
    journal::Journal,
    segments::{SegmentJob, SegmentKeeper},
    side::{SideJob, SideSyncer},
};

/// A sync that takes longer is logged (upstream: server/storage/wal/wal.go, `warnSyncDuration`).
const SYNC_EXPECTED: Duration = Duration::from_secs(1);

/// A job of the log thread. Jobs are done in order.
#[derive(Debug)]
pub(crate) enum LogJob {
    /// Append entries, and report them once they are durable. `hard_state` is raft's current hard state, even if it
    /// has not changed, because every batch ends with it.
    Append { work: Box<AppendWork>, hard_state: HardState, must_sync: bool },
    /// Write this commit index, without a sync and without a report.
    WriteCommit(u64),
    /// Begin a raft snapshot: the segments thread writes its `.snap` file. The database is already durable beyond
    /// its index.
    Snapshot(Box<Snapshot>),
    /// Write the snapshot record for the `.snap` file at `index`.
    SnapshotRecord { index: u64 },
    /// Remove unneeded segments and `.snap` files, but none that contains entries from `below` on. Also
    /// remove databases received for indexes up to `held`, which the member's own database already covers.
    Purge { keep_segments: usize, keep_snaps: usize, below: u64, held: u64 },
    /// Find out whether the database of a leader's snapshot still exists.
    FindReceived(Box<Message>),
    /// Remove the database received for `index`.
    RemoveReceived { index: u64 },
    /// Remove the segments encrypted with a key older than `data_key`, but none that contains entries from `below` on.
    /// If none is left and no other file needs those keys (`may_retire`), remove the keys from the key ring.
    LeaveOldKeys { data_key: u32, below: u64, may_retire: bool },
    /// Replace a small file that the member can do without, before any later entry is acknowledged.
    SaveNote(Box<(PathBuf, String)>),
    /// Make the side file durable.
    SyncSide,
    /// Stop after all earlier jobs.
    Stop,
}

/// The owner of the WAL.
pub(crate) struct LogThread {
    wal: Wal,
    preparer: SegmentPreparer,
    segments: Worker<SegmentJob>,
    pub(crate) side: Worker<SideJob>,
    /// A hard state that was not written yet because only its commit index is newer.
    held: Option<HardState>,
    /// Snapshots whose `.snap` file is being written, oldest first.
    unrecorded: Vec<Snapshot>,
    disk: Arc<dyn Disk>,
    snap_dir: PathBuf,
    core: Arc<Inbox<Input>>,
}

impl JobHandler for LogThread {
    type Job = LogJob;
    /// This thread may run turns of the core.
    const STACK_BYTES: usize = proto::STACK_BYTES;

    fn handle(&mut self, batch: &mut Vec<LogJob>) -> bool {
        match self.handle(batch) {
            Ok(true) => return true,
            Ok(false) => {}
            Err(error) => self.report(LogDone::Failed(error)),
        }
        self.stop_workers();
        false
    }
}

impl Drop for LogThread {
    /// If the thread panics, the core must be informed; otherwise it would wait forever.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.report(LogDone::Failed("the log thread has panicked".into()));
        }
    }
}

impl LogThread {
    /// Takes ownership of `wal`, and of the `.snap` files in `snap_dir`.
    pub(crate) fn new(
        wal: Wal,
        disk: Arc<dyn Disk>,
        snap_dir: PathBuf,
        core: Arc<Inbox<Input>>,
    ) -> LogThread {
        LogThread {
            preparer: wal.preparer(),
            wal,
            segments: Worker::default(),
            side: Worker::default(),
            held: None,
            unrecorded: Vec::new(),
            disk,
            snap_dir,
            core,
        }
    }

    /// Starts the threads for the work that appends do not wait for.
    pub(crate) fn start_workers(&mut self) -> std::io::Result<()> {
        let (keeper, _) = self.segments();
        self.segments.start("log-segments", keeper)?;
        self.side.start("log-side", SideSyncer::default()).inspect_err(|_| self.stop_workers())
    }

    /// Waits until these threads have done their jobs and exited.
    fn stop_workers(&mut self) {
        self.segments.send(SegmentJob::Stop);
        self.side.send(SideJob::Stop);
        self.segments.join();
        self.side.join();
    }

    /// Returns `false` after a stop job.
    fn handle(&mut self, batch: &mut Vec<LogJob>) -> Result<bool, String> {
        let mut pending = Pending::default();
        for job in batch.drain(..) {
            match job {
                LogJob::Append { work, hard_state, .. } if work.snapshot.is_some() => {
                    self.flush(&mut pending)?;
                    self.take_snapshot(*work, hard_state)?;
                }
                LogJob::Append { work, hard_state, must_sync } => {
                    if !pending.follows(&work) {
                        self.flush(&mut pending)?;
                    }
                    pending.add(*work, hard_state, must_sync);
                }
                other => {
                    self.flush(&mut pending)?;
                    if !self.run_rare(other)? {
                        return Ok(false);
                    }
                }
            }
        }
        self.flush(&mut pending)?;
        Ok(true)
    }

    /// Writes and syncs all of `pending` once. Does nothing if none of it must be durable.
    fn flush(&mut self, pending: &mut Pending) -> Result<(), String> {
        let Pending { mut works, hard_state, must_sync } = std::mem::take(pending);
        let Some((first, rest)) = works.split_first_mut() else { return Ok(()) };
        // Moved and not copied: a copy would write to each entry's reference count, which the core also uses.
        rest.iter_mut().for_each(|work| first.entries.append(&mut work.entries));
        let entries = &first.entries;
        let mut timing = LogTiming::default();
        let must_sync = must_sync && !(mutant::is_on(Mutant::VoteNotSynced) && entries.is_empty());
        if must_sync {
            let begun = Instant::now();
            let before = self.wal.size();
            self.wal.append(entries, hard_state).map_err(|e| e.to_string())?;
            let written = Instant::now();
            if !mutant::is_on(Mutant::AckBeforeSync) {
                self.wal.sync().map_err(|e| e.to_string())?;
            }
            timing.write_secs = (written - begun).as_secs_f64();
            let took = written.elapsed();
            timing.sync_secs = took.as_secs_f64();
            if took > SYNC_EXPECTED {
                log!(Warn, "slow fdatasync",
                    "took" => log::duration(took), "expected-duration" => log::duration(SYNC_EXPECTED));
            }
            // The log becomes shorter when its last entries are replaced.
            timing.bytes = self.wal.size().saturating_sub(before);
        }
        let if_asleep = if entries.len() <= FEW { IfAsleep::RunTurn } else { IfAsleep::Wake };
        let done = LogDone::Appended { works, hard_state, synced: must_sync, timing };
        let _ = self.core.send_one(Input::Log(done), if_asleep);
        self.held = (!must_sync).then_some(hard_state);
        if must_sync && self.preparer.needed() {
            self.segments.send(SegmentJob::Prepare);
        }
        Ok(())
    }

    /// Writes a pending hard state, and syncs.
    fn sync_all(&mut self) -> Result<(), String> {
        if let Some(hard_state) = self.held.take() {
            self.wal.append(&[], hard_state).map_err(|e| e.to_string())?;
        }
        self.wal.sync().map_err(|e| e.to_string())
    }

    fn report(&self, done: LogDone) {
        // The send fails only when the core is gone, and then the process is exiting.
        let _ = self.core.send(Input::Log(done));
    }
}

/// Appends that are made durable by one write and one sync.
#[derive(Default)]
struct Pending {
    /// Their entries have no gaps.
    works: Vec<AppendWork>,
    hard_state: HardState,
    must_sync: bool,
}

impl Pending {
    /// Whether the entries of `work` follow the pending entries. If not, they replace some pending entries and need
    /// a separate batch.
    fn follows(&self, work: &AppendWork) -> bool {
        let last = self.works.iter().rev().find_map(|work| work.entries.last());
        match (last, work.entries.first()) {
            (Some(last), Some(first)) => first.index == last.index + 1,
            _ => true,
        }
    }

    fn add(&mut self, work: AppendWork, hard_state: HardState, must_sync: bool) {
        self.works.push(work);
        self.hard_state = hard_state;
        self.must_sync |= must_sync;
    }
}
