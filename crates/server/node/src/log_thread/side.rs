//! Syncs the side files of the log. This has its own thread: on the log thread it would delay writes, and on the
//! segments thread it would wait for removals, which can take seconds.

use telemetry::log;
use wal::SideSync;

use super::LogThread;
use crate::worker::JobHandler;

impl LogThread {
    /// Passes on the syncs that are due, and warns once if the side file cannot be written.
    pub(super) fn begin_side_sync(&mut self) {
        self.side.send(SideJob::Sync(self.wal.take_side_sync()));
        let error = self.wal.side_error();
        if let Some(error) = error.filter(|_| !self.side_has_failed) {
            warn(error);
        }
        self.side_has_failed = error.is_some();
    }
}

#[derive(Debug)]
pub(crate) enum SideJob {
    Sync(SideSync),
    Stop,
}

/// Runs the syncs.
pub(crate) struct SideSyncer;

impl JobHandler for SideSyncer {
    type Job = SideJob;

    fn turn(&mut self, batch: &mut Vec<SideJob>) -> bool {
        for job in batch.drain(..) {
            let SideJob::Sync(sync) = job else { return false };
            if let Err(error) = sync.run() {
                warn(&error.to_string());
            }
        }
        true
    }
}

fn warn(error: &str) {
    log!(Warn, "cannot write the WAL's side file, so damage to recent records may go undetected; check the disk",
        "error" => error.to_owned());
}
