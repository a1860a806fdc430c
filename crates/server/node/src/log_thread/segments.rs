//! Creates and removes whole segments and `.snap` files. This is slow, so it runs outside the log thread.

use std::{path::PathBuf, sync::Arc};

use cipher::Keys;
use telemetry::log;
use types::raft::Snapshot;
use vfs::Disk;
use wal::{Retired, SegmentPreparer, WalError, snap};

use super::{LogThread, snapshots::write_snap_file};
use crate::{
    api::input::{Input, LogDone},
    inbox::Inbox,
    worker::JobHandler,
};

impl LogThread {
    /// The worker that creates and removes segments, and its jobs, for a caller that runs it without a
    /// thread.
    pub(crate) fn segments(&self) -> (SegmentKeeper, Arc<Inbox<SegmentJob>>) {
        let keeper = SegmentKeeper {
            preparer: self.preparer.clone(),
            disk: Arc::clone(&self.disk),
            snap_dir: self.snap_dir.clone(),
            core: Arc::clone(&self.core),
        };
        (keeper, self.segments.jobs())
    }

    /// See [`LogJob::LeaveOldKeys`](super::LogJob::LeaveOldKeys).
    pub(super) fn leave_old_keys(
        &mut self,
        data_key: u32,
        below: u64,
        may_retire: bool,
    ) -> Result<(), WalError> {
        while let Some(old) = self.wal.retire_old_keys(data_key, below)? {
            self.segments.send(SegmentJob::Remove(old));
        }
        let left = self.wal.leave_old_keys(data_key)?;
        if let Some(keys) = cipher::keys_of(&*self.disk) {
            keys.report_log(left.map_or(0, |left| left.count));
            if left.is_none() && may_retire {
                // Queued behind the removals, because the segments must be gone first.
                self.segments.send(SegmentJob::RetireKeys(keys, data_key));
            }
        }
        self.report(LogDone::OldSegments(left));
        Ok(())
    }
}

/// Work on whole segments.
#[derive(Debug)]
pub(crate) enum SegmentJob {
    /// Create the next segment before it is needed.
    Prepare,
    /// Remove a segment that is no longer needed.
    Remove(Retired),
    /// Write a `.snap` file, and report that to the core.
    WriteSnap(Box<Snapshot>),
    /// Remove all but the newest `keep` `.snap` files, but none from index `needed` on.
    PurgeSnaps {
        keep: usize,
        needed: u64,
    },
    /// Remove the data keys before this one from the key ring.
    RetireKeys(Arc<Keys>, u32),
    Stop,
}

/// Creates and removes segments.
pub(crate) struct SegmentKeeper {
    preparer: SegmentPreparer,
    disk: Arc<dyn Disk>,
    snap_dir: PathBuf,
    core: Arc<Inbox<Input>>,
}

impl JobHandler for SegmentKeeper {
    type Job = SegmentJob;

    fn handle(&mut self, batch: &mut Vec<SegmentJob>) -> bool {
        let stops = batch.iter().any(|job| matches!(job, SegmentJob::Stop));
        let mut jobs = batch.drain(..).filter(|job| !(stops && matches!(job, SegmentJob::Prepare)));
        if let Err(error) = jobs.try_for_each(|job| self.run(job)) {
            self.report(LogDone::Failed(error));
            return false;
        }
        !stops
    }
}

impl SegmentKeeper {
    fn run(&self, job: SegmentJob) -> Result<(), String> {
        match job {
            SegmentJob::Prepare => {
                // Without a prepared segment, the log creates its own when it needs one.
                if let Err(error) = self.preparer.prepare() {
                    log!(Warn, "cannot prepare the next WAL segment", "error" => error.to_string());
                }
            }
            SegmentJob::Remove(old) => {
                let path = old.remove().map_err(|e| e.to_string())?;
                log!(Info, "purged", "path" => path.display().to_string());
            }
            SegmentJob::WriteSnap(snapshot) => {
                write_snap_file(&*self.disk, &self.snap_dir, &snapshot)?;
                self.report(LogDone::SnapFileWritten { index: snapshot.meta.index });
            }
            SegmentJob::PurgeSnaps { keep, needed } => {
                for name in
                    snap::purge(&*self.disk, &self.snap_dir, keep, needed).map_err(|e| e.to_string())?
                {
                    log!(Info, "purged", "path" => self.snap_dir.join(name.file_name()).display().to_string());
                }
            }
            SegmentJob::RetireKeys(keys, data_key) => retire_keys(&keys, data_key),
            SegmentJob::Stop => {}
        }
        Ok(())
    }

    fn report(&self, done: LogDone) {
        // The send fails only when the core is gone, and then the process is exiting.
        let _ = self.core.send(Input::Log(done));
    }
}

/// After a failure the old keys stay in the ring, and the core asks again.
fn retire_keys(keys: &Keys, data_key: u32) {
    if keys.rotating_to().is_none() {
        return;
    }
    match keys.retire_before(data_key) {
        Ok(()) => {
            log!(Info, "removed older data keys from the key ring", "data-key" => u64::from(data_key));
        }
        Err(error) => {
            log!(Warn, "cannot remove old data keys from the key ring", "error" => error.to_string());
        }
    }
}
