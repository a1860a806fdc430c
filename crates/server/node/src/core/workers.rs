//! Handles reports of the backend and reader threads, and runs slices of large reads between turns.

use super::{Core, after_flush::AfterFlush, loans::Shortage, maintenance};
use crate::api::{
    Error,
    input::{BackendDone, JobOwner, ReadDone},
};

impl Core {
    /// Ends the slow reads that would otherwise keep others from writing. Returns whether pages have become free.
    pub(super) fn make_readers_yield(&mut self) -> bool {
        let ranges = &mut self.large_reads.ranges;
        if ranges.loans.is_empty() && !self.compaction.is_held() {
            return false;
        }
        let is_defragmenting = self.compaction.defragmentation.is_running();
        let shortage = Shortage::now(&self.persist, &self.state, &self.local, is_defragmenting);
        let has_freed =
            shortage == Shortage::Imminent && ranges.loans.recall_costly(&self.persist, &self.state);
        if self.compaction.is_held() && shortage >= Shortage::Near {
            ranges.forget_blocking(self.local.now, std::time::Duration::ZERO);
        }
        has_freed
    }

    pub(super) fn step_large_reads(&mut self) {
        self.large_reads.ranges.detach_step(&self.state, self.local.config.memory.detached_rows);
        let answer = self.large_reads.step(&self.state, &self.local);
        self.answer_read(answer);
        if let Some((reply_to, plan)) = self.large_reads.step_plan(&self.state) {
            self.begin_compaction();
            let after = AfterFlush::HashKv(reply_to, plan);
            self.persist.when_compaction_flushed(after, &self.state);
        }
    }

    pub(super) fn read_done(&mut self, done: ReadDone) {
        match done {
            ReadDone::History { job, result: Ok(chunk) } => {
                self.watches.history_read(job, chunk, &self.state);
            }
            ReadDone::Rows { job, result: Ok(values) } => self.watches.rows_read(job, values, &self.state),
            // Later compactions do not affect these views, so the error must come from the disk.
            ReadDone::History { result: Err(error), .. } | ReadDone::Rows { result: Err(error), .. } => {
                self.mark_damaged();
                self.fault(format!("history cannot be read: {error}"));
            }
            ReadDone::CompactionHash { of, result } => {
                if of == self.persist.installation.count() {
                    self.compaction.hashed(result, &mut self.state, self.local.now);
                }
            }
            ReadDone::HashKv { reply_to, result } => {
                let answer = maintenance::hash_kv_reply(result, &self.state, &self.local);
                self.answer_read(Some((reply_to, answer)));
            }
            ReadDone::Hash { reply_to, result } => {
                self.outbox.reply(reply_to, maintenance::hash_reply(result, &self.state, &self.local));
            }
            ReadDone::Answer { reply_to, result } => {
                let answer = result.map(|reply| *reply).map_err(Error::Storage);
                self.answer_read(Some((reply_to, answer)));
            }
            ReadDone::Step { owner: JobOwner::Read(number), result } => {
                let answer = self.large_reads.job_ended(number, result);
                self.answer_read(answer);
            }
            ReadDone::Step { owner: JobOwner::Entry(index), result: Ok(job) } => {
                self.state.job_finished(index, job);
            }
            ReadDone::Step { owner: JobOwner::Entry(index), result: Err(failure) } => {
                self.mark_damaged();
                self.fault(format!("entry {index} cannot be applied: {failure}"));
            }
            ReadDone::Log { read, result } => self.log_read(read, result),
            ReadDone::Busy { reply_to } => self.outbox.reply(reply_to, Err(Error::TooManyRequests)),
        }
    }

    pub(super) fn backend_done(&mut self, done: BackendDone) {
        self.proposals.room = None;
        match done {
            BackendDone::Committed { batch, snapshot, size, secs, deletes, ops } => {
                telemetry::metrics().disk_backend_commit_duration_seconds.observe(secs);
                match self.state.committed(batch, snapshot.clone()) {
                    Some(rows) => self.large_reads.discard((rows, ops)),
                    None => self.state.store_mut().reuse_ops(ops),
                }
                self.persist.batch_committed(snapshot, size);
                let raft = &mut self.raft;
                let snapped = self.persist.make_snapshots(raft, &mut self.journal, &self.local);
                self.check(snapped);
                while let Some(after) = self.persist.next_flushed(batch) {
                    self.run_after_flush(after);
                }
                self.compaction.committed(deletes, self.local.now);
                self.compaction.flushed(batch, &self.persist, &mut self.outbox);
                self.make_readers_yield();
                if self.apply_queue.awaits_backend && !self.is_backend_behind() {
                    self.apply_queue.awaits_backend = false;
                    self.apply_waiting();
                }
            }
            BackendDone::Defragmented { done, snapshot, size } => {
                self.state.refreshed(snapshot.clone());
                self.persist.refreshed(snapshot, size);
                // Only a step shows what readers hold after the last commit of a compaction.
                let done = !self.make_readers_yield() && done;
                let defragmentation = &mut self.compaction.defragmentation;
                defragmentation.stepped(done, &self.persist, &mut self.outbox, &self.local);
            }
            BackendDone::Reencrypted { result, snapshot, size } => {
                self.state.refreshed(snapshot.clone());
                self.persist.refreshed(snapshot, size);
                self.reencrypted(result);
            }
            BackendDone::Checkpointed { is_written, snapshot, size } => {
                self.state.refreshed(snapshot.clone());
                self.persist.refreshed(snapshot, size);
                self.checkpoints.frame_ended(is_written, &self.persist, self.local.now);
            }
            BackendDone::Installed { state, snapshot, size } => self.installed(*state, snapshot, size),
            BackendDone::Failed { error, damaged } => {
                if damaged {
                    self.mark_damaged();
                }
                self.fault(format!("the backend failed: {error}"));
            }
        }
    }
}
