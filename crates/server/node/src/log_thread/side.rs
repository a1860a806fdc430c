//! Syncs the side files of the log. This has its own thread: on the log thread it would delay writes, and on the
//! segments thread it would wait for removals, which can take seconds.

use telemetry::log;
use wal::SideSync;

use crate::worker::JobHandler;

#[derive(Debug)]
pub(crate) enum SideJob {
    Sync(SideSync),
    Stop,
}

/// Runs the syncs, and warns once for a series of failures.
#[derive(Default)]
pub(crate) struct SideSyncer {
    is_failing: bool,
}

impl JobHandler for SideSyncer {
    type Job = SideJob;

    fn handle(&mut self, batch: &mut Vec<SideJob>) -> bool {
        for job in batch.drain(..) {
            let SideJob::Sync(sync) = job else { return false };
            let error = sync.run().err();
            if let Some(error) = error.as_ref().filter(|_| !self.is_failing) {
                log!(Warn, "cannot write the WAL's side file, so damage to recent records may go undetected; check the disk",
                    "error" => error.to_string());
            }
            self.is_failing = error.is_some();
        }
        true
    }
}
