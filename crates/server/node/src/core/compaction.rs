//! Runs compactions in steps, and answers the calls that wait for them.

mod pace;

use std::time::Duration;

use mvcc::CompactStep;
use state::{Rejection, State};
use telemetry::{log, metrics};
use types::Moment;

use self::pace::Pace;
use super::{
    auto_compaction::AutoCompactor, defragment::Defragmentation, large_reads::LargeReads, local::Local,
    outbox::Outbox, persist::Persist, proposals::Executed,
};
use crate::{
    api::{call::Reply, input::Deletes},
    file_size::FileSize,
    reader_thread::ReadJob,
};

/// Keys or rows that one step visits. Each takes about a microsecond.
const STEP_ROWS_MAX: usize = 250;
/// How long a defragmentation waits for a compaction that slow readers block.
const DEFRAGMENTATION_HELD_MAX: Duration = Duration::from_secs(10);
/// Interval between checks whether the blocking ranges have finished.
const PINNED_PAUSE: Duration = Duration::from_millis(10);
/// Shortest pause between two steps while a defragmentation waits.
const URGENT_PAUSE: Duration = Duration::from_micros(250);

/// The running compaction and its related state.
pub(super) struct Compaction {
    running: Running,
    pub(super) auto: AutoCompactor,
    pub(super) defragmentation: Defragmentation,
}

#[derive(Debug, Default)]
struct Running {
    /// When the next step is due; `None` when there is nothing to do, or the compaction waits for another
    /// event.
    next: Option<Moment>,
    /// Work to do when the compaction up to a revision is finished and durable.
    waiting: Vec<FollowUp>,
    /// When the compaction began.
    since: Option<Moment>,
    /// When open ranges began to block the compaction.
    held_since: Option<Moment>,
    /// Number of rows that all compactions had deleted before this one.
    rows_before: u64,
    /// The hash computed by the last compaction.
    hash: Option<mvcc::KvHash>,
    pace: Pace,
}

#[derive(Debug)]
struct FollowUp {
    then: AfterCompaction,
    /// The compaction must be finished up to this revision.
    revision: i64,
    /// The batch that must then be durable; `None` until the compaction has finished.
    batch: Option<u64>,
}

/// Work that waits for the end of a compaction.
#[derive(Debug)]
pub(super) enum AfterCompaction {
    /// The answer to a `physical` request.
    Answer(Executed, Box<Result<Reply, Rejection>>),
    /// The first step of a defragmentation.
    Defragment,
}

impl AfterCompaction {
    fn run(self, persist: &Persist, outbox: &mut Outbox) {
        match self {
            AfterCompaction::Answer(client, answer) => client.answer(*answer, outbox),
            AfterCompaction::Defragment => persist.defragment(),
        }
    }
}

impl Running {
    /// Resumes an unfinished compaction after a restart.
    fn resume(state: &State, now: Moment) -> Running {
        let store = state.store();
        if !is_running(state) {
            return Running::default();
        }
        log!(Info, "resume scheduled compaction", "scheduled-compact-revision" => store.compacted());
        let rows_before = store.rows_compacted();
        Running { next: Some(now), since: Some(now), rows_before, ..Running::default() }
    }

    /// Whether a defragmentation is waiting.
    fn is_urgent(&self) -> bool {
        self.waiting.iter().any(|waiting| matches!(waiting.then, AfterCompaction::Defragment))
    }
}

/// Whether a compaction is in progress.
pub(super) fn is_running(state: &State) -> bool {
    state.store().compaction_finished() < state.store().compacted()
}

impl Compaction {
    /// Resumes a compaction that was interrupted by a restart.
    pub(super) fn new(auto: AutoCompactor, state: &State, now: Moment) -> Compaction {
        let running = Running::resume(state, now);
        Compaction { running, auto, defragmentation: Defragmentation::default() }
    }

    /// When [`Compaction::step`] should be called next.
    pub(super) fn next_step(&self) -> Option<Moment> {
        self.running.next
    }

    /// Starts a compaction if there is one to do.
    pub(super) fn begin(&mut self, state: &State, now: Moment) {
        let running = &mut self.running;
        running.next.get_or_insert(now);
        if running.since.is_none() {
            running.since = Some(now);
            running.pace = Pace::default();
            running.rows_before = state.store().rows_compacted();
        }
        metrics().debugging_mvcc_compact_revision.set(state.store().compacted());
    }

    /// Runs `then` once everything that is being compacted now is removed from the disk.
    pub(super) fn when_done(&mut self, then: AfterCompaction, state: &State, now: Moment) {
        let revision = state.store().compacted();
        self.running.waiting.push(FollowUp { then, revision, batch: None });
        if self.running.is_urgent() {
            // Ends the current pause.
            self.running.next = Some(now);
        }
        self.running.next.get_or_insert(now);
    }

    /// Runs a step if one is due, and then pauses, so that a compaction never blocks the core for long.
    ///
    /// # Errors
    /// When the store fails.
    pub(super) fn step(
        &mut self,
        state: &mut State,
        persist: &mut Persist,
        large_reads: &LargeReads,
        outbox: &mut Outbox,
        local: &Local,
    ) -> Result<(), String> {
        if self.running.next.is_none_or(|at| at > local.now) {
            return Ok(());
        }
        if self.running.pace.left() == 0 {
            persist.want_commit();
            self.running.next = None;
            return Ok(());
        }
        let begun = local.clock.now();
        let deleted = state.store().rows_compacted();
        // The operator configures the number of rows between pauses. These rows are processed in parts that each take a
        // fraction of a millisecond.
        let batch = local.config.compaction_batch_limit.max(1);
        let rows = batch.min(STEP_ROWS_MAX).min(self.running.pace.left());
        let step = state.store_mut().compact_step(rows);
        self.running.pace.deleted((state.store().rows_compacted() - deleted) as usize);
        match step {
            Ok(CompactStep::Pinned { .. }) => _ = self.running.held_since.get_or_insert(local.now),
            _ => self.running.held_since = None,
        }
        // If the operator is waiting for the space, the compaction may take half of the core's time.
        let share = if self.running.is_urgent() {
            local.clock.now().since(begun).max(URGENT_PAUSE)
        } else {
            local.config.compaction_sleep.mul_f64(rows as f64 / batch as f64)
        };
        let pause = Some(local.clock.now() + share);
        let millis = local.clock.now().since(begun).as_secs_f64() * 1e3;
        let m = metrics();
        // A step may spend time in the key index, in the database file, or in both.
        m.debugging_mvcc_db_compaction_pause_duration_milliseconds.observe(millis);
        m.debugging_mvcc_index_compaction_pause_duration_milliseconds.observe(millis);
        m.debugging_mvcc_db_compaction_keys_total.raise_to(state.store().rows_compacted());
        self.running.next = match step.map_err(|error| format!("compaction failed: {error}"))? {
            CompactStep::Working => pause,
            CompactStep::Pinned { .. } => {
                self.defragment_without_compaction(persist, outbox, local.now);
                Some(local.clock.now() + PINNED_PAUSE)
            }
            CompactStep::Hash(_)
                if !local.config.compaction_hashes_compared
                    && persist.size().in_use > local.config.compaction_hash_bytes_max =>
            {
                self.running.hash = None;
                state.store_mut().compaction_hashed(None);
                pause
            }
            CompactStep::Hash(mut job) => {
                if !local.config.compaction_hashes_compared {
                    job.skip_summed_pages();
                }
                large_reads.send(ReadJob::CompactionHash { job, of: persist.installation.count() });
                pause
            }
            CompactStep::AwaitingCommit { .. } => {
                persist.want_commit();
                pause
            }
            CompactStep::AwaitingHash => None,
            CompactStep::Idle => {
                self.idle(state, persist, outbox, local);
                None
            }
        };
        Ok(())
    }

    /// Whether a compaction waits for reads of older revisions.
    pub(super) fn is_held(&self) -> bool {
        self.running.held_since.is_some()
    }

    /// Starts a waiting defragmentation when slow readers keep the compaction from freeing space.
    fn defragment_without_compaction(&mut self, persist: &Persist, outbox: &mut Outbox, now: Moment) {
        let held_since = self.running.held_since.unwrap_or(now);
        if now.since(held_since) < DEFRAGMENTATION_HELD_MAX {
            return;
        }
        let is_defragmentation = |waiting: &mut FollowUp| matches!(waiting.then, AfterCompaction::Defragment);
        for waiting in self.running.waiting.extract_if(.., is_defragmentation) {
            waiting.then.run(persist, outbox);
        }
    }

    /// Stores the hash of a compaction, which the reader thread has computed.
    pub(super) fn hashed(&mut self, result: Result<mvcc::KvHash, String>, state: &mut State, now: Moment) {
        match &result {
            Ok(hash) => log!(Info, "storing new hash",
                "hash" => hash.hash, "revision" => hash.revision, "compact-revision" => hash.compacted),
            Err(error) => {
                log!(Warn, "the hash of a compaction could not be computed", "error" => error.clone());
            }
        }
        let hash = result.ok();
        self.running.hash = hash;
        state.store_mut().compaction_hashed(hash);
        self.running.next = Some(now);
    }

    fn idle(&mut self, state: &State, persist: &mut Persist, outbox: &mut Outbox, local: &Local) {
        if let Some(since) = self.running.since.take() {
            let took = local.now.since(since);
            let millis = took.as_secs_f64() * 1e3;
            metrics().debugging_mvcc_db_compaction_total_duration_milliseconds.observe(millis);
            self.log_finished(took, state, persist.size());
            metrics().debugging_mvcc_db_compaction_last.set((local.clock.unix_ms() / 1000) as i64);
        }
        if self.running.waiting.is_empty() {
            return;
        }
        let finished = state.store().compaction_finished();
        let batch = persist.batch_of_now(state);
        for waiting in &mut self.running.waiting {
            if waiting.batch.is_none() && waiting.revision <= finished {
                // Batches are numbered from 1, so batch 0 counts as durable.
                waiting.batch = Some(batch.unwrap_or(0));
            }
        }
        if batch.is_none() {
            self.flushed(0, persist, outbox);
        }
    }

    fn log_finished(&mut self, took: Duration, state: &State, size: FileSize) {
        let store = state.store();
        log!(Info, "finished scheduled compaction",
            "compact-revision" => store.compaction_finished(),
            "took" => log::duration(took),
            "number-of-keys-compacted" => store.rows_compacted() - self.running.rows_before,
            "hash" => self.running.hash.take().map_or(0, |hash| hash.hash),
            "current-db-size-bytes" => size.total,
            "current-db-size" => log::size(size.total),
            "current-db-size-in-use-bytes" => size.in_use,
            "current-db-size-in-use" => log::size(size.in_use));
    }

    /// A batch with `deletes` was committed, so the compaction may delete more rows.
    pub(super) fn committed(&mut self, deletes: Deletes, now: Moment) {
        if self.running.pace.left() == 0 {
            self.running.next.get_or_insert(now);
        }
        self.running.pace.committed(deletes);
    }

    /// Batch `batch` is durable: runs the work that waited for it.
    pub(super) fn flushed(&mut self, batch: u64, persist: &Persist, outbox: &mut Outbox) {
        let is_ready = |waiting: &mut FollowUp| waiting.batch.is_some_and(|wanted| wanted <= batch);
        for waiting in self.running.waiting.extract_if(.., is_ready) {
            waiting.then.run(persist, outbox);
        }
    }

    /// Resumes pending work after the state was replaced by the leader's state, which was compacted at least as
    /// far.
    pub(super) fn restart(&mut self, state: &State, persist: &Persist, outbox: &mut Outbox, now: Moment) {
        for waiting in std::mem::replace(&mut self.running, Running::resume(state, now)).waiting {
            waiting.then.run(persist, outbox);
        }
    }
}
