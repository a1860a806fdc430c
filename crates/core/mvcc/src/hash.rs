//! Hashes with which members compare their contents (contract/semantics.md 9.7).
//!
//! `HashKV` must return the same value as etcd, so etcd's quirks are reproduced. Rows up to the compacted revision
//! count only if they are the newest row of an existing key. If no key exists, all of them count. Tombstones at the
//! compacted revision never count. To find the rows that count, etcd walks over its whole index under a lock. Here a
//! bounded walk finds the few rows that do *not* count ([`HashPlan`]), and the rows are then read on another thread
//! ([`HashJob`]).

use bolt::{Cursor, LeafSum, Snapshot};
use types::{
    Revision,
    bucket::{self, meta},
};

use crate::{
    History, HistoryRow, KvHash, MvccError, Pin, Store, index::Changes, read::Search,
    revision_set::RevisionSet,
};

/// The answer to a request for a hash.
#[derive(Debug)]
pub enum HashKv {
    /// The hash was computed when that revision was compacted.
    Stored(KvHash),
    /// The hash must be computed with [`Store::hash_step`].
    Plan(Box<HashPlan>),
}

/// The result of one step towards a hash.
#[derive(Debug)]
pub enum HashStep {
    /// More steps are needed.
    Working(Box<HashPlan>),
    /// The plan continues when the compaction is finished and its deletes are committed. That requires the first `ops`
    /// operations to be committed, or more if the compaction is not finished yet.
    Waiting {
        /// The plan for the next attempt.
        plan: Box<HashPlan>,
        /// As defined by [`Store::committed`].
        ops: u64,
    },
    /// The store's part is finished. The job can run on any thread.
    Ready(Box<HashJob>),
}

/// The part of a hash that needs the index, calculated in slices. It holds a [`Pin`] at the compacted
/// revision, so later compactions wait for it.
#[derive(Debug)]
pub struct HashPlan {
    revision: i64,
    compacted: i64,
    stage: Stage,
    /// Rows up to `compacted` that do not count.
    excluded: RevisionSet,
    _pin: Pin,
}

impl HashPlan {
    /// The revision to be hashed.
    pub fn revision(&self) -> i64 {
        self.revision
    }
}

#[derive(Debug)]
enum Stage {
    /// Looks for rows that do not count, starting at this key.
    Exclude(Vec<u8>),
    /// Looks for an existing key, starting at this key.
    Survivor(Vec<u8>),
    Done,
}

impl Store {
    /// The hash over all changes up to `revision`; 0 is the newest.
    ///
    /// # Errors
    /// `Compacted` below the compacted revision, `FutureRevision` above the newest, `TooManyPins`.
    pub fn hash_kv(&mut self, revision: i64) -> Result<HashKv, MvccError> {
        if let Some(stored) = self.hashes.by_revision.get(&revision) {
            return Ok(HashKv::Stored(*stored));
        }
        if revision > 0 && revision < self.compacted {
            return Err(MvccError::Compacted { compacted: self.compacted });
        }
        if revision > self.revision {
            return Err(MvccError::FutureRevision { current: self.revision });
        }
        let plan = HashPlan {
            revision: if revision == 0 { self.revision } else { revision },
            compacted: self.compacted,
            // Without a compaction, every row counts.
            stage: if self.compacted < 0 { Stage::Done } else { Stage::Exclude(Vec::new()) },
            excluded: RevisionSet::default(),
            _pin: self.pins.get_mut().pin(self.compacted)?,
        };
        Ok(HashKv::Plan(Box::new(plan)))
    }

    /// The hashes computed by the last compactions, oldest first.
    pub fn compaction_hashes(&self) -> Vec<KvHash> {
        self.hashes.by_revision.values().copied().collect()
    }

    /// Runs a bounded part of a plan: visits up to `max` keys.
    pub fn hash_step(&self, plan: Box<HashPlan>, max: usize) -> HashStep {
        let ops = self.compaction.finished_ops();
        if self.compaction.finished() < plan.compacted || self.outbox.committed() < ops {
            return HashStep::Waiting { plan, ops };
        }
        self.plan_step(plan, max)
    }

    /// The hash of all changes up to `revision` (0 is the newest), for a store that is not being written to.
    /// An interrupted compaction will not be finished, so the rows that it would delete are left out.
    ///
    /// # Errors
    /// Those of [`Store::hash_kv`] and [`HashJob::step`].
    pub fn hash_at_rest(&mut self, revision: i64) -> Result<KvHash, MvccError> {
        let mut plan = match self.hash_kv(revision)? {
            HashKv::Stored(hash) => return Ok(hash),
            HashKv::Plan(plan) => plan,
        };
        loop {
            match self.plan_step(plan, usize::MAX) {
                HashStep::Working(next) | HashStep::Waiting { plan: next, .. } => plan = next,
                HashStep::Ready(job) => return job.run(),
            }
        }
    }

    fn plan_step(&self, mut plan: Box<HashPlan>, max: usize) -> HashStep {
        match std::mem::replace(&mut plan.stage, Stage::Done) {
            Stage::Exclude(from) => {
                let next = self.index.visit_aged(&from, max.max(1), &mut |changes| plan.exclude(changes));
                plan.stage = match next {
                    Some(next) => Stage::Exclude(next),
                    None if plan.excluded.is_empty() => Stage::Done,
                    None => Stage::Survivor(Vec::new()),
                };
                HashStep::Working(plan)
            }
            Stage::Survivor(from) => {
                let revision = plan.revision;
                let kept = |changes: &Changes<'_>| kept(changes, revision).is_some();
                plan.stage = match self.first_key_at(revision, from, max.max(1), kept) {
                    Search::GoOn(next) => Stage::Survivor(next),
                    Search::Found => Stage::Done,
                    Search::Nothing => {
                        plan.excluded = RevisionSet::default();
                        Stage::Done
                    }
                };
                HashStep::Working(plan)
            }
            Stage::Done => {
                let view = self.history_of_everything(plan.revision);
                HashStep::Ready(Box::new(HashJob::new(view, plan.revision, plan.compacted, plan.excluded)))
            }
        }
    }
}

impl HashPlan {
    /// Records which rows of one key are left out of the hash. A finished compaction leaves few changes up to
    /// `compacted`, and no tombstones below it.
    fn exclude(&mut self, changes: &Changes<'_>) {
        let kept = kept(changes, self.revision);
        for record in (0..changes.count_up_to(self.compacted)).map(|position| changes.record(position)) {
            if kept != Some(record.rev) {
                self.excluded.insert(record.rev, record.tombstone);
            }
        }
    }
}

/// The row of a key that a compaction to `at` would keep, if the key exists then. For etcd, a tombstone at
/// `at` itself ends the key, even if a put in the same revision follows (upstream:
/// server/storage/mvcc/key_index.go, `keep`).
fn kept(changes: &Changes<'_>, at: i64) -> Option<Revision> {
    if changes.of_revision(at).any(|record| record.tombstone) {
        return None;
    }
    changes.newest_up_to(at).filter(|record| !record.tombstone).map(|record| record.rev)
}

/// The part of a hash that reads rows; runs on any thread, in slices.
pub struct HashJob {
    view: History,
    result: KvHash,
    excluded: RevisionSet,
    reads_every_page: bool,
}

impl std::fmt::Debug for HashJob {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HashJob").field("so_far", &self.result).finish_non_exhaustive()
    }
}

impl HashJob {
    pub(crate) fn new(view: History, revision: i64, compacted: i64, excluded: RevisionSet) -> HashJob {
        let hash = crc32c::crc32c(bucket::KEY.as_bytes());
        HashJob { view, result: KvHash { hash, revision, compacted }, excluded, reads_every_page: true }
    }

    /// Lets the job take the sums of whole leaves from the backend's memory. Its result is the same, but it no longer
    /// shows that the file is intact.
    pub fn skip_summed_pages(&mut self) {
        self.reads_every_page = false;
    }

    /// Reads up to `max_rows` rows, and stops early when `max_bytes` are reached. Returns the hash at the
    /// end.
    ///
    /// # Errors
    /// Like [`History::next_rows`].
    pub fn step(&mut self, max_rows: usize, max_bytes: usize) -> Result<Option<KvHash>, MvccError> {
        let (compacted, mut bytes) = (self.result.compacted, 0);
        for _ in 0..max_rows.max(1) {
            // A leaf is passed as a whole if all its rows count, or if it is known that none does.
            let mut all_count = false;
            let is_uniform = |first: Revision, end: Revision, known: Option<LeafSum>| {
                let excluded = self.excluded.count_between(first, end);
                all_count = excluded == 0;
                !(first.main..=end.main).contains(&compacted)
                    && (all_count || known.is_some_and(|sum| sum.entries() == excluded))
            };
            if let Some(sum) = self.view.sum_leaf(!self.reads_every_page, is_uniform)? {
                if all_count {
                    self.result.hash = sum.append_to(self.result.hash);
                }
                bytes += sum.bytes();
            } else if let Some(HistoryRow { revision, tombstone, row }) = self.view.next_row()? {
                let tombstone_at_compacted = tombstone && revision.main == compacted;
                if self.excluded.first_from(revision) != Some(revision) && !tombstone_at_compacted {
                    self.add(revision, tombstone, &row);
                }
                bytes += row.len();
            } else {
                return Ok(Some(self.result));
            }
            if bytes >= max_bytes {
                break;
            }
        }
        Ok(None)
    }

    /// Runs the job to its end.
    ///
    /// # Errors
    /// Like [`step`](HashJob::step).
    pub fn run(mut self) -> Result<KvHash, MvccError> {
        loop {
            if let Some(hash) = self.step(1024, 1 << 20)? {
                return Ok(hash);
            }
        }
    }

    fn add(&mut self, revision: Revision, tombstone: bool, row: &[u8]) {
        let hash = if tombstone {
            crc32c::crc32c_append(self.result.hash, &revision.encode_tombstone())
        } else {
            crc32c::crc32c_append(self.result.hash, &revision.encode())
        };
        self.result.hash = crc32c::crc32c_append(hash, row);
    }
}

/// `Maintenance.Hash`: hashes all buckets of a snapshot, except metadata that may differ between members. Runs in
/// slices, on any thread. Changes that should be included must be committed first.
pub struct HashAll {
    snapshot: Snapshot,
    /// The remaining buckets; they are taken from the end.
    buckets: Vec<String>,
    /// The current bucket.
    current: Option<(String, Cursor)>,
    hash: u32,
}

/// Keys of `meta` that may differ between members (upstream: server/storage/schema/schema.go,
/// `DefaultIgnores`).
const NOT_HASHED: [&[u8]; 3] = [meta::CONSISTENT_INDEX, meta::TERM, meta::STORAGE_VERSION];

/// Begins to hash everything in `snapshot`.
///
/// # Errors
/// `Backend`.
pub fn hash_all(snapshot: &Snapshot) -> Result<HashAll, MvccError> {
    let mut buckets = snapshot.buckets()?;
    buckets.reverse();
    Ok(HashAll { snapshot: snapshot.clone(), buckets, current: None, hash: 0 })
}

impl HashAll {
    /// Reads up to `max_rows` keys. Returns the hash at the end.
    ///
    /// # Errors
    /// `Backend`.
    pub fn step(&mut self, max_rows: usize) -> Result<Option<u32>, MvccError> {
        let mut rows = 0;
        while rows < max_rows.max(1) {
            let Some((bucket, cursor)) = &mut self.current else {
                let Some(next) = self.buckets.pop() else { return Ok(Some(self.hash)) };
                self.hash = crc32c::crc32c_append(self.hash, next.as_bytes());
                let cursor = self.snapshot.cursor(&next)?;
                self.current = Some((next, cursor));
                continue;
            };
            match cursor.next_ref()? {
                None => self.current = None,
                Some((key, _)) if bucket == bucket::META && NOT_HASHED.contains(&key) => {}
                Some((key, value)) => {
                    self.hash = crc32c::crc32c_append(crc32c::crc32c_append(self.hash, key), value);
                }
            }
            rows += 1;
        }
        Ok(None)
    }
}
