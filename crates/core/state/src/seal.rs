//! Batches for the backend: the changes since the last batch, with the consistent index of the last applied entry.

use bolt::Snapshot;
use bytes::Bytes;
use types::{
    Write, bucket,
    bucket::meta,
    mutant::{self, Mutant},
    raft::ConfState,
};

use crate::State;

/// A backend transaction.
#[derive(Debug)]
pub struct Sealed {
    /// The writes, which must be applied in order, either all or none.
    pub writes: Vec<Write>,
    /// The number for [`State::committed`].
    pub batch: u64,
    /// The consistent index in the batch.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The configuration at that index.
    pub conf_state: ConfState,
    /// The v2 membership at that index, for a `.snap` file.
    pub membership: Bytes,
}

/// A batch that is not durable yet.
#[derive(Debug)]
pub(crate) struct InFlight {
    batch: u64,
    /// Number of the store's operations when the batch was created.
    store_ops: u64,
}

/// A position in the writes that are not in a batch yet.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    writes: usize,
    store_ops: u64,
}

impl State {
    /// The position of the next write.
    pub fn mark(&self) -> Mark {
        Mark { writes: self.writes.len(), store_ops: self.store.ops_emitted() }
    }

    /// The writes since `mark`, if no batch was created since then. If one entry was applied in between,
    /// these are its effect, which is the same on every member.
    pub fn writes_since(&self, mark: Mark) -> impl Iterator<Item = &Write> {
        self.store.ops_after(mark.store_ops).iter().chain(self.writes.iter().skip(mark.writes))
    }

    /// Whether anything was applied or compacted since the last batch.
    pub fn is_dirty(&self) -> bool {
        self.touched || self.dirty_writes() > 0
    }

    /// Approximate number of writes in the next batch.
    pub fn dirty_writes(&self) -> usize {
        self.writes.len() + (self.store.ops_emitted() - self.store_ops_sealed) as usize
    }

    /// Creates a batch with all changes since the last one.
    ///
    /// # Panics
    /// Panics while [`State::is_mid_entry`]: after a crash, the entry would be replayed on top of its own first part.
    pub fn seal(&mut self) -> Sealed {
        assert!(!self.is_mid_entry(), "a batch has the effects of whole entries");
        let mut writes = self.store.take_ops();
        self.store_ops_sealed = self.store.ops_emitted();
        writes.append(&mut self.writes);
        if !(mutant::is_on(Mutant::IndexApart) && self.batch % 2 == 1) {
            writes.push(number(meta::CONSISTENT_INDEX, self.applied));
        }
        writes.push(number(meta::TERM, self.term));
        self.touched = false;
        self.batch += 1;
        self.sealed.push_back(InFlight { batch: self.batch, store_ops: self.store_ops_sealed });
        Sealed {
            writes,
            batch: self.batch,
            index: self.applied,
            term: self.term,
            conf_state: self.cluster.conf_state(),
            membership: self.membership(),
        }
    }

    /// The current v2 membership for a `.snap` file.
    pub fn membership(&mut self) -> Bytes {
        let known = self.membership.take().filter(|(cluster, _)| *cluster == self.cluster);
        let (_, text) = self.membership.insert(known.unwrap_or_else(|| {
            let text = self.cluster.v2_snapshot().into();
            (self.cluster.clone(), text)
        }));
        text.clone()
    }

    /// Records that `batch` is durable and visible in `snapshot`.
    ///
    /// # Panics
    /// Panics if batches are reported in the wrong order.
    pub fn committed(&mut self, batch: u64, snapshot: Snapshot) -> Option<mvcc::Released> {
        let oldest = self.sealed.pop_front().expect("only sealed batches are committed");
        assert_eq!(oldest.batch, batch, "batches are committed in order");
        self.store_ops_committed = oldest.store_ops;
        self.store.committed(oldest.store_ops, snapshot)
    }

    /// Carries over the batch numbers, the counts and the limits from `old`, the previous state of the same
    /// member.
    pub fn goes_on_from(&mut self, old: &State) {
        self.batch = old.batch;
        self.counts = old.counts;
        self.limits = old.limits;
        self.budget = old.budget.clone();
    }

    /// Records that the backend has moved pages without a batch. Later reads use `snapshot`, so that the old
    /// pages can be reused.
    pub fn refreshed(&mut self, snapshot: Snapshot) {
        self.store.committed(self.store_ops_committed, snapshot);
    }
}

/// A row of the bucket `meta` with a number. etcd never writes 0 there, and index 0 is never applied.
fn number(key: &'static [u8], value: u64) -> Write {
    Write::put(bucket::META, key, value.to_be_bytes().to_vec())
}
