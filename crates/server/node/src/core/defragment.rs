//! Runs a defragmentation for a client. The backend thread does it in steps, with commits in between, so that
//! other calls need not wait for it.

use proto::etcdserverpb::DefragmentResponse;
use telemetry::{log, metrics};
use types::Moment;

use super::{local::Local, outbox::Outbox, persist::Persist};
use crate::{
    api::{call::Reply, port::ReplyTo},
    file_size::FileSize,
};

/// The running defragmentation.
#[derive(Debug, Default)]
pub(super) struct Defragmentation {
    /// The clients that wait for it to finish; empty while none is running.
    waiting: Vec<ReplyTo>,
    begun: Moment,
    /// Size of the file at the beginning.
    before: FileSize,
}

impl Defragmentation {
    /// Registers a client that waits for the defragmentation to finish. Returns whether a new defragmentation must
    /// begin.
    pub(super) fn ask(&mut self, reply_to: ReplyTo, size: FileSize, local: &Local) -> bool {
        let begins = self.waiting.is_empty();
        if begins {
            self.begun = local.now;
            self.before = size;
            log!(Info, "starting defragment");
            size.log_defragment_begin(&local.db_path());
            metrics().disk_defrag_inflight.set(1);
        }
        self.waiting.push(reply_to);
        begins
    }

    pub(super) fn is_running(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// The backend thread has finished a step. `done` tells whether it was the last.
    pub(super) fn stepped(&mut self, done: bool, persist: &Persist, outbox: &mut Outbox, local: &Local) {
        if !done {
            return persist.defragment();
        }
        metrics().disk_defrag_inflight.set(0);
        let took = local.now.since(self.begun);
        metrics().disk_backend_defrag_duration_seconds.observe(took.as_secs_f64());
        persist.size().log_defragment_end(self.before, &local.db_path(), took);
        log!(Info, "finished defragment");
        for reply_to in std::mem::take(&mut self.waiting) {
            outbox.reply(reply_to, Ok(Reply::Defragment(DefragmentResponse { header: None })));
        }
    }
}
