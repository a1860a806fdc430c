//! Compaction: takes effect for readers immediately, but removes data in bounded steps.
//!
//! 1. *Sweep*: removes superseded revisions from the index, a bounded number of changes at a time. Parts of
//!    the index without superseded revisions are skipped. The removed rows are queued by revision.
//! 2. *Survivor*: finds out whether any row remains at all, because the hash depends on that.
//! 3. *Hash*: returns a job that hashes the rows before any of them is deleted.
//! 4. *Delete*: emits the deletes in revision order, so that the backend changes each page only once.
//!
//! Only the target revision is stored. After a restart, the remaining work follows from the rows.

use types::bucket::meta;

use crate::{
    MvccError, Store,
    compactions::{KvHash, Phase, Running, Target},
    hash::HashJob,
    read::Search,
    revision_set::RevisionSet,
};

/// The result of one step of compaction.
#[derive(Debug)]
pub enum CompactStep {
    /// There is nothing left to do.
    Idle,
    /// Some work was done, and more remains.
    Working,
    /// Run this job on another thread, and pass the result to [`Store::compaction_hashed`]. Further steps may run
    /// meanwhile.
    Hash(Box<HashJob>),
    /// Compaction continues once the first `ops` operations are committed ([`Store::committed`]).
    AwaitingCommit {
        /// As defined by [`Store::committed`].
        ops: u64,
    },
    /// Compaction continues after the call of [`Store::compaction_hashed`].
    AwaitingHash,
    /// Compaction continues when the reads that pin older revisions have ended.
    Pinned {
        /// The lowest pinned revision.
        oldest: i64,
    },
}

impl Store {
    /// Compacts to `revision`, inclusive (contract/semantics.md 4.1). Reads below it are refused from now on.
    /// The rows are deleted by [`compact_step`](Store::compact_step).
    ///
    /// # Errors
    /// `Compacted` at or below the last compaction, `FutureRevision` above the newest revision.
    pub fn compact(&mut self, revision: i64) -> Result<(), MvccError> {
        if revision <= self.compacted {
            return Err(MvccError::Compacted { compacted: self.compacted });
        }
        if revision > self.revision {
            return Err(MvccError::FutureRevision { current: self.revision });
        }
        let target = Target { revision, previous: self.compacted, hash: self.compaction.is_idle() };
        self.compaction.queued = Some(target);
        self.compacted = revision;
        self.outbox.put_meta(meta::SCHEDULED_COMPACT, revision);
        Ok(())
    }

    /// Does a bounded part of the work: visits or deletes up to `max` changes.
    ///
    /// # Errors
    /// `Backend` when the hash job cannot be created.
    pub fn compact_step(&mut self, max: usize) -> Result<CompactStep, MvccError> {
        let Some(mut running) = self.compaction.running.take() else { return Ok(self.begin_compaction()) };
        let step = match &mut running.phase {
            Phase::Sweep(_) => {
                self.sweep_step(&mut running, max);
                CompactStep::Working
            }
            Phase::Survivor(_) => {
                self.survivor_step(&mut running, max);
                CompactStep::Working
            }
            Phase::Hash { survivors } if self.outbox.committed() >= self.compaction.finished_ops => {
                let survivors = *survivors;
                running.phase = Phase::Delete;
                CompactStep::Hash(Box::new(self.compaction_job(&running, survivors)))
            }
            Phase::Hash { .. } => CompactStep::AwaitingCommit { ops: self.compaction.finished_ops },
            Phase::Delete if !running.victims.is_empty() => {
                for (revision, tombstone) in
                    std::iter::from_fn(|| running.victims.pop_first()).take(max.max(1))
                {
                    self.outbox.delete_row(revision, tombstone);
                    self.compaction.deleted += 1;
                }
                CompactStep::Working
            }
            Phase::Delete if self.compaction.hashing => CompactStep::AwaitingHash,
            Phase::Delete => {
                self.outbox.put_meta(meta::FINISHED_COMPACT, running.target.revision);
                self.compaction.finished = running.target.revision;
                self.compaction.finished_ops = self.outbox.emitted();
                return Ok(CompactStep::Working);
            }
        };
        self.compaction.running = Some(running);
        Ok(step)
    }

    /// Takes the result of the job in [`CompactStep::Hash`]; `None` when it failed, so that no hash is
    /// stored. The compaction counts as finished only after this call.
    pub fn compaction_hashed(&mut self, hash: Option<KvHash>) {
        self.compaction.hashing = false;
        if let Some(hash) = hash {
            self.hashes.store(hash);
        }
    }

    fn begin_compaction(&mut self) -> CompactStep {
        let Some(mut target) = self.compaction.queued else { return CompactStep::Idle };
        match self.pins.get_mut().oldest().filter(|oldest| *oldest < target.revision) {
            None => self.compaction.queued = None,
            // The pin's owner may be waiting for a compaction to the pinned revision, but a later request has replaced
            // that compaction in the queue. So compact as far as the pin allows; this partial compaction needs no hash.
            // If the target needs a hash, nothing may be deleted before that hash is computed.
            Some(oldest) if !target.hash && self.compaction.finished < oldest => {
                target = Target { revision: oldest, previous: self.compaction.finished, hash: false };
            }
            Some(oldest) => return CompactStep::Pinned { oldest },
        }
        self.compaction.running = Some(Running {
            target,
            phase: Phase::Sweep(Vec::new()),
            victims: RevisionSet::default(),
            tombstone_at_target: false,
        });
        CompactStep::Working
    }

    fn sweep_step(&mut self, running: &mut Running, max: usize) {
        let Phase::Sweep(from) = &running.phase else { return };
        let swept = self.index.sweep(running.target.revision, from, max.max(1));
        self.sweeps += u64::from(!swept.victims.is_empty());
        for (revision, tombstone) in swept.victims {
            running.victims.insert(revision, tombstone);
        }
        running.tombstone_at_target |= swept.tombstone_at_target;
        running.phase = match swept.next {
            Some(next) => Phase::Sweep(next),
            None if !running.target.hash => Phase::Delete,
            None if running.tombstone_at_target => Phase::Hash { survivors: true },
            None => Phase::Survivor(Vec::new()),
        };
    }

    fn survivor_step(&mut self, running: &mut Running, max: usize) {
        let Phase::Survivor(from) = &mut running.phase else { return };
        let from = std::mem::take(from);
        running.phase = match self.first_key_at(running.target.revision, from, max.max(1), |_| true) {
            Search::GoOn(next) => Phase::Survivor(next),
            Search::Found => Phase::Hash { survivors: true },
            Search::Nothing => Phase::Hash { survivors: false },
        };
    }

    /// Hashes all rows up to the target before they are deleted. The result equals what `HashKV` returned for the
    /// target before the compaction (contract/semantics.md 9.7).
    fn compaction_job(&mut self, running: &Running, survivors: bool) -> HashJob {
        let Target { revision, previous, .. } = running.target;
        // Rows that this compaction deletes are not hashed if they are at or below the previous compaction. If no row
        // survives, all rows are hashed.
        let excluded = if survivors { running.victims.up_to(previous) } else { RevisionSet::default() };
        self.compaction.hashing = true;
        HashJob::new(self.history_of_everything(revision), revision, previous, excluded)
    }
}
