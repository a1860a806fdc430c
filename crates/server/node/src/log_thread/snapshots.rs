//! Jobs of the log thread other than appends: snapshots, and the removal of old files.

use std::{path::Path, time::Instant};

use consensus::AppendWork;
use telemetry::metrics;
use types::raft::{HardState, Snapshot};
use vfs::Disk;
use wal::{
    SnapshotRecord,
    snap::{self, SnapName},
};

use super::{LogJob, LogThread, segments::SegmentJob};
use crate::{
    api::input::{LogDone, LogTiming},
    received,
};

impl LogThread {
    /// Runs a job other than an append. Returns `false` after a stop job.
    pub(super) fn run_rare(&mut self, job: LogJob) -> Result<bool, String> {
        match job {
            LogJob::Append { .. } => unreachable!("appends are gathered by the caller"),
            LogJob::WriteCommit(commit) => {
                self.held.take_if(|held| held.commit <= commit);
                self.wal.write_commit(commit).map_err(|e| e.to_string())?;
            }
            LogJob::Snapshot(snapshot) => self.begin_snapshot(snapshot),
            LogJob::SnapshotRecord { index } => {
                if let Some(at) = self.unrecorded.iter().position(|snapshot| snapshot.meta.index == index) {
                    let snapshot = self.unrecorded.remove(at);
                    self.finish_snapshot(&snapshot)?;
                }
            }
            LogJob::Purge { keep_segments, keep_snaps, below, held } => {
                while let Some(old) = self.wal.retire(keep_segments, below).map_err(|e| e.to_string())? {
                    self.segments.send(SegmentJob::Remove(old));
                }
                received::remove_below(&self.snap_dir, &*self.disk, held + 1).map_err(|e| e.to_string())?;
                let needed = self.wal.snapshot_index();
                self.segments.send(SegmentJob::PurgeSnaps { keep: keep_snaps, needed });
            }
            LogJob::FindReceived(message) => {
                let index = message.snapshot.as_ref().map_or(0, |snapshot| snapshot.meta.index);
                // If this fails, the leader sends the database again.
                let exists = self.disk.exists(&received::path_of(&self.snap_dir, index)).unwrap_or(false);
                self.report(LogDone::ReceivedFound { message, exists });
            }
            LogJob::RemoveReceived { index } => {
                received::remove(&self.snap_dir, &*self.disk, index).map_err(|e| e.to_string())?;
                self.report(LogDone::ReceivedRemoved { index });
            }
            LogJob::LeaveOldKeys { data_key, below, may_retire } => {
                self.leave_old_keys(data_key, below, may_retire).map_err(|e| e.to_string())?;
            }
            LogJob::SaveNote(note) => {
                let (path, text) = *note;
                if let Err(error) = vfs::replace_file(&*self.disk, &path, text.as_bytes()) {
                    telemetry::log!(Warn, "cannot write a file; the next start tries again",
                        "path" => path.display().to_string(), "error" => error.to_string());
                }
            }
            LogJob::SyncSide => self.side.send(super::SideJob::Sync(self.wal.take_side_sync())),
            LogJob::Stop => {
                self.sync_all()?;
                self.stop_workers();
                // The stopping core no longer reports whether the `.snap` file was written, so write the file again.
                if let Some(snapshot) = self.unrecorded.pop().filter(|last| !self.is_outdated(last)) {
                    write_snap_file(&*self.disk, &self.snap_dir, &snapshot)?;
                    self.write_record(&snapshot)?;
                }
                self.wal.sync_side();
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Appends continue while the `.snap` file is created, which takes two syncs with metadata.
    fn begin_snapshot(&mut self, snapshot: Box<Snapshot>) {
        if !self.is_outdated(&snapshot) {
            self.unrecorded.push((*snapshot).clone());
            self.segments.send(SegmentJob::WriteSnap(snapshot));
        }
    }

    fn finish_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), String> {
        if !self.is_outdated(snapshot) {
            self.write_record(snapshot)?;
            self.report(LogDone::SnapshotSaved { index: snapshot.meta.index });
        }
        Ok(())
    }

    /// Whether a leader's snapshot has arrived since the core requested `snapshot`. The log must not move backwards.
    fn is_outdated(&self, snapshot: &Snapshot) -> bool {
        snapshot.meta.index < self.wal.snapshot_index()
    }

    /// Continues the log from a leader's snapshot, whose database is already durable. The entries after it
    /// arrive with later jobs.
    pub(super) fn take_snapshot(&mut self, work: AppendWork, hard_state: HardState) -> Result<(), String> {
        if let Some(snapshot) = &work.snapshot {
            write_snap_file(&*self.disk, &self.snap_dir, snapshot)?;
            self.write_record(snapshot)?;
        }
        self.wal.append(&[], hard_state).map_err(|e| e.to_string())?;
        self.wal.sync().map_err(|e| e.to_string())?;
        let timing = LogTiming::default();
        self.report(LogDone::Appended { works: vec![work], hard_state, synced: true, timing });
        Ok(())
    }

    /// The `.snap` file must be durable first.
    fn write_record(&mut self, Snapshot { meta, .. }: &Snapshot) -> Result<(), String> {
        let record =
            SnapshotRecord { index: meta.index, term: meta.term, conf_state: meta.conf_state.clone() };
        self.sync_all()?;
        self.wal.save_snapshot(record).map_err(|e| e.to_string())
    }
}

/// Writes and syncs the `.snap` file of `snapshot`.
pub(super) fn write_snap_file(disk: &dyn Disk, dir: &Path, snapshot: &Snapshot) -> Result<(), String> {
    let begun = Instant::now();
    let encoded = snap::encode(snapshot);
    let marshalled = Instant::now();
    let name = SnapName { term: snapshot.meta.term, index: snapshot.meta.index };
    snap::write_encoded(disk, dir, name, &encoded).map_err(|e| e.to_string())?;
    let m = metrics();
    m.debugging_snap_save_marshalling_duration_seconds.observe((marshalled - begun).as_secs_f64());
    m.snap_fsync_duration_seconds.observe(marshalled.elapsed().as_secs_f64());
    m.debugging_snap_save_total_duration_seconds.observe(begun.elapsed().as_secs_f64());
    Ok(())
}
