//! Compaction state: the running compaction, and the hashes of recent compactions. `compact` does the work.

use std::collections::BTreeMap;

use crate::{limits::COMPACTION_HASHES_MAX, revision_set::RevisionSet};

/// The state of compaction.
pub(crate) struct Compaction {
    pub(crate) running: Option<Running>,
    /// The next compaction. A later request replaces it.
    pub(crate) queued: Option<Target>,
    /// The last finished compaction; -1 before the first.
    pub(crate) finished: i64,
    /// Once this many operations are committed, all deletes of the last finished compaction are in the backend.
    pub(crate) finished_ops: u64,
    /// Whether a hash job is running on another thread.
    pub(crate) hashing: bool,
    /// Rows deleted since this store was opened.
    pub(crate) deleted: u64,
}

#[derive(Clone, Copy)]
pub(crate) struct Target {
    pub(crate) revision: i64,
    /// The revision compacted before this one, for the hash.
    pub(crate) previous: i64,
    /// Whether to compute a hash: only if the previous compaction was finished when this one was requested
    /// (contract/semantics.md 9.7; upstream: server/storage/mvcc/kvstore.go, `prevCompactionCompleted`).
    pub(crate) hash: bool,
}

pub(crate) struct Running {
    pub(crate) target: Target,
    pub(crate) phase: Phase,
    /// Rows to delete.
    pub(crate) victims: RevisionSet,
    /// Whether some key has a tombstone at the target revision itself.
    pub(crate) tombstone_at_target: bool,
}

pub(crate) enum Phase {
    /// The sweep resumes at this key.
    Sweep(Vec<u8>),
    /// The search for a surviving row resumes at this key.
    Survivor(Vec<u8>),
    /// `survivors`: whether any row at or below the target remains.
    Hash {
        survivors: bool,
    },
    Delete,
}

impl Compaction {
    /// The state after a restart: the revisions of the last finished and the last requested compaction, as
    /// stored.
    pub(crate) fn restored(finished: i64, scheduled: i64) -> Compaction {
        let queued =
            (scheduled > finished).then_some(Target { revision: scheduled, previous: finished, hash: false });
        Compaction { running: None, queued, finished, finished_ops: 0, hashing: false, deleted: 0 }
    }

    pub(crate) fn finished(&self) -> i64 {
        self.finished
    }

    /// Once this many operations are committed, all deletes of the last finished compaction are in the backend.
    pub(crate) fn finished_ops(&self) -> u64 {
        self.finished_ops
    }

    /// Rows deleted since this store was opened.
    pub(crate) fn deleted(&self) -> u64 {
        self.deleted
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.running.is_none() && self.queued.is_none()
    }
}

/// A hash with its revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KvHash {
    /// CRC32C.
    pub hash: u32,
    /// It covers all changes up to this revision.
    pub revision: i64,
    /// The compacted revision at the time of the calculation; -1 for none.
    pub compacted: i64,
}

/// The hashes computed by compactions, by revision.
#[derive(Default)]
pub(crate) struct CompactionHashes {
    pub(crate) by_revision: BTreeMap<i64, KvHash>,
}

impl CompactionHashes {
    pub(crate) fn store(&mut self, hash: KvHash) {
        self.by_revision.insert(hash.revision, hash);
        while self.by_revision.len() > COMPACTION_HASHES_MAX {
            self.by_revision.pop_first();
        }
    }
}
