//! The write-ahead log: the core's queue to it, and the log thread, which owns the WAL. Jobs that arrive during
//! a sync are written together before the next one.
//!
//! A hard state that only moves the commit index is not written on its own: no decision depends on it before
//! the next sync, every batch ends with the newest hard state anyway, and a separate write would cost the
//! next batch a second sync.

mod segments;
mod snapshots;

use std::{
    collections::VecDeque,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use consensus::{AppendWork, Message};
use telemetry::log;
use types::{
    Moment,
    mutant::{self, Mutant},
    raft::{Entry, HardState, Snapshot, data_len},
};
use vfs::Disk;
use wal::{SegmentPreparer, Wal};

pub(crate) use self::segments::{SegmentJob, SegmentKeeper};

use crate::{
    inbox::Inbox,
    input::{Input, LogDone, LogTiming},
    worker::{JobHandler, Worker},
};

/// A sync that takes longer is logged (upstream: server/storage/wal/wal.go, `warnSyncDuration`).
const SYNC_EXPECTED: Duration = Duration::from_secs(1);
/// Size of the entries that may be applied before the log has them, and the estimated memory of each besides its
/// data.
const AHEAD_BYTES_MAX: u64 = 64 << 20;
const ENTRY_COST: u64 = 256;

/// A job of the log thread. Jobs are done in order.
#[derive(Debug)]
pub(crate) enum LogJob {
    /// Append entries, and report them once they are durable. `hard_state` is raft's current one, even if it
    /// has not changed, because every batch ends with it.
    Append { work: Box<AppendWork>, hard_state: HardState, must_sync: bool },
    /// Write a `.snap` file, and then the snapshot record in the WAL. The database is already durable beyond
    /// its index.
    Snapshot(Box<Snapshot>),
    /// Remove unneeded segments and `.snap` files, but none that contains entries from `below` on. Also
    /// remove databases received for indexes up to `held`, which the member's own database contains.
    Purge { keep_segments: usize, keep_snaps: usize, below: u64, held: u64 },
    /// Find out whether the database of a leader's snapshot still exists.
    FindReceived(Box<Message>),
    /// Remove the database received for `index`.
    RemoveReceived { index: u64 },
    /// Remove the segments with a key before `data_key`, but none that contains entries from `below` on. If none
    /// is left and no other file needs those keys (`may_retire`), remove them from the key ring.
    LeaveOldKeys { data_key: u32, below: u64, may_retire: bool },
    /// Make the side file durable.
    SyncSide,
    /// Stop after all earlier jobs.
    Stop,
}

/// The core's half: the queue to the log thread, with the appends that it has not finished yet.
pub(crate) struct Journal {
    thread: Worker<LogJob>,
    /// The current hard state of raft.
    hard_state: HardState,
    /// Whether the log thread lacks it, because only its commit index has changed since the last append.
    is_held: bool,
    /// The commit index of the last durable hard state.
    durable_commit: u64,
    /// When each unfinished append was passed on, in order.
    appends: VecDeque<Moment>,
    /// The number of their entries, and their size in bytes.
    entries: u64,
    bytes: u64,
    /// Bytes of entries since the last raft snapshot was requested. A start must read them all.
    bytes_since_snapshot: u64,
    /// Bytes of entries since old files were last removed.
    bytes_since_purge: u64,
}

impl Journal {
    pub(crate) fn new(thread: Worker<LogJob>, hard_state: HardState, bytes_since_snapshot: u64) -> Journal {
        Journal {
            thread,
            hard_state,
            is_held: false,
            durable_commit: hard_state.commit,
            appends: VecDeque::new(),
            entries: 0,
            bytes: 0,
            bytes_since_snapshot,
            bytes_since_purge: 0,
        }
    }

    /// Passes entries and hard state to the log thread.
    pub(crate) fn append(&mut self, work: AppendWork, must_sync: bool, now: Moment) {
        if let Some(hard_state) = work.hard_state {
            self.hard_state = hard_state;
        }
        let only_commits = work.entries.is_empty() && work.snapshot.is_none() && work.responses.is_empty();
        if only_commits && !must_sync {
            // The next append writes it. Passing it on alone would wake both threads after each batch, for
            // nothing: its acknowledgement only repeats those of earlier appends of this term.
            self.is_held = true;
            return;
        }
        let bytes = data_len(&work.entries);
        self.entries += work.entries.len() as u64;
        self.bytes += bytes;
        self.bytes_since_snapshot += bytes;
        self.bytes_since_purge += bytes;
        self.send(work, must_sync, now);
    }

    /// Makes the current hard state durable, without new entries.
    pub(crate) fn sync_hard_state(&mut self, now: Moment) {
        self.send(AppendWork::default(), true, now);
    }

    fn send(&mut self, work: AppendWork, must_sync: bool, now: Moment) {
        self.is_held = false;
        self.appends.push_back(now);
        self.thread.send(LogJob::Append { work: Box::new(work), hard_state: self.hard_state, must_sync });
    }

    /// The log thread has finished `count` appends, the last of them with `hard_state`.
    pub(crate) fn appended(&mut self, count: usize, hard_state: HardState, synced: bool) {
        self.appends.drain(..count);
        if synced {
            self.durable_commit = hard_state.commit;
        }
    }

    /// Counts entries that are now in the log.
    pub(crate) fn written(&mut self, entries: &[Entry]) {
        self.entries -= entries.len() as u64;
        self.bytes -= data_len(entries);
    }

    /// The commit index of the last durable hard state.
    pub(crate) fn durable_commit(&self) -> u64 {
        self.durable_commit
    }

    /// Whether there are no unfinished appends.
    pub(crate) fn is_idle(&self) -> bool {
        self.appends.is_empty()
    }

    /// When the oldest unfinished append was passed on.
    pub(crate) fn waits_since(&self) -> Option<Moment> {
        self.appends.front().copied()
    }

    /// Whether the state may get further ahead of this log. Applied entries and their rows stay in memory until
    /// the log has them.
    pub(crate) fn has_room(&self) -> bool {
        self.bytes + self.entries * ENTRY_COST < AHEAD_BYTES_MAX
    }

    /// Bytes of entries in unfinished appends.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn bytes_since_snapshot(&self) -> u64 {
        self.bytes_since_snapshot
    }

    pub(crate) fn bytes_since_purge(&self) -> u64 {
        self.bytes_since_purge
    }

    /// Saves a raft snapshot, so that the log can begin there afterwards.
    pub(crate) fn save_snapshot(&mut self, snapshot: Snapshot) {
        self.bytes_since_snapshot = 0;
        self.thread.send(LogJob::Snapshot(Box::new(snapshot)));
    }

    /// Removes old segments and `.snap` files; 0 keeps all. Entries from `below` on are always kept. Also
    /// removes databases received for indexes up to `held`.
    pub(crate) fn purge(&mut self, keep_segments: usize, keep_snaps: usize, below: u64, held: u64) {
        self.bytes_since_purge = 0;
        self.thread.send(LogJob::Purge { keep_segments, keep_snaps, below, held });
    }

    /// Asks whether the database of a leader's snapshot still exists. The answer contains the message.
    pub(crate) fn find_received(&self, message: Message) {
        self.thread.send(LogJob::FindReceived(Box::new(message)));
    }

    /// Removes the database received for `index`.
    pub(crate) fn remove_received(&self, index: u64) {
        self.thread.send(LogJob::RemoveReceived { index });
    }

    /// See [`LogJob::LeaveOldKeys`].
    pub(crate) fn leave_old_keys(&self, data_key: u32, below: u64, may_retire: bool) {
        self.thread.send(LogJob::LeaveOldKeys { data_key, below, may_retire });
    }

    /// Makes the side file durable.
    pub(crate) fn sync_side(&self) {
        self.thread.send(LogJob::SyncSide);
    }

    /// Stops the log thread after all earlier jobs. Returns `false` when it has panicked.
    pub(crate) fn stop(&mut self) -> bool {
        if self.is_held {
            let (work, hard_state) = (Box::default(), self.hard_state);
            self.thread.send(LogJob::Append { work, hard_state, must_sync: false });
        }
        self.thread.send(LogJob::Stop);
        self.thread.join()
    }
}

/// The owner of the WAL.
pub(crate) struct LogThread {
    wal: Wal,
    preparer: SegmentPreparer,
    segments: Worker<SegmentJob>,
    /// A hard state that was not written yet because only its commit index is newer.
    held: Option<HardState>,
    disk: Arc<dyn Disk>,
    snap_dir: PathBuf,
    core: Arc<Inbox<Input>>,
}

impl JobHandler for LogThread {
    type Job = LogJob;

    fn turn(&mut self, batch: &mut Vec<LogJob>) -> bool {
        match self.handle(batch) {
            Ok(true) => return true,
            Ok(false) => {}
            Err(error) => self.report(LogDone::Failed(error)),
        }
        self.segments.send(SegmentJob::Stop);
        self.segments.join();
        false
    }
}

impl Drop for LogThread {
    /// If the thread panics, the core must be informed; otherwise it would wait for ever.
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
        let preparer = wal.preparer();
        LogThread { wal, preparer, segments: Worker::default(), held: None, disk, snap_dir, core }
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
        // Moved and not copied: a copy would change the reference count of each entry, which the core needs.
        rest.iter_mut().for_each(|work| first.entries.append(&mut work.entries));
        let entries = &first.entries;
        let mut timing = LogTiming::default();
        let must_sync = must_sync && !(mutant::is_on(Mutant::VoteNotSynced) && entries.is_empty());
        if must_sync {
            let (begun, before) = (Instant::now(), self.wal.size());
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
        self.report(LogDone::Appended { works, hard_state, synced: must_sync, timing });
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
        // The send fails only when the core is gone, and the process with it.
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
    /// Whether the entries of `work` continue the pending ones. If not, they replace some of them and need a
    /// batch of their own.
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
