//! Creates and removes whole segments. This is slow, so it runs outside the log thread.

use std::sync::Arc;

use cipher::Keys;
use telemetry::log;
use wal::{Retired, SegmentPreparer, WalError};

use super::LogThread;
use crate::{
    inbox::Inbox,
    input::{Input, LogDone},
    worker::JobHandler,
};

impl LogThread {
    /// Starts a thread that creates and removes segments.
    pub(crate) fn start_segments(&mut self) -> std::io::Result<()> {
        let (keeper, _) = self.segments();
        self.segments.start("log-segments", keeper)
    }

    /// The worker that creates and removes segments, and its jobs, for a caller that runs it without a
    /// thread.
    pub(crate) fn segments(&self) -> (SegmentKeeper, Arc<Inbox<SegmentJob>>) {
        let keeper = SegmentKeeper { preparer: self.preparer.clone(), core: Arc::clone(&self.core) };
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
    /// Remove the data keys before this one from the key ring.
    RetireKeys(Arc<Keys>, u32),
    Stop,
}

/// Creates and removes segments.
pub(crate) struct SegmentKeeper {
    preparer: SegmentPreparer,
    core: Arc<Inbox<Input>>,
}

impl JobHandler for SegmentKeeper {
    type Job = SegmentJob;

    fn turn(&mut self, batch: &mut Vec<SegmentJob>) -> bool {
        let stops = batch.iter().any(|job| matches!(job, SegmentJob::Stop));
        for job in batch.drain(..) {
            match job {
                SegmentJob::Prepare if !stops => {
                    // Without a prepared segment, the log creates its own when it needs one.
                    if let Err(error) = self.preparer.prepare() {
                        log!(Warn, "cannot prepare the next WAL segment", "error" => error.to_string());
                    }
                }
                SegmentJob::Remove(old) => match old.remove() {
                    Ok(path) => log!(Info, "purged", "path" => path.display().to_string()),
                    Err(error) => {
                        // The send fails only when the core is gone, and then the process is exiting.
                        let _ = self.core.send(Input::Log(LogDone::Failed(error.to_string())));
                        return false;
                    }
                },
                SegmentJob::RetireKeys(keys, data_key) => retire_keys(&keys, data_key),
                SegmentJob::Prepare | SegmentJob::Stop => {}
            }
        }
        !stops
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
