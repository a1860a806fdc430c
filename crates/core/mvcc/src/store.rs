//! The store itself: the data that it owns, and its interface to the backend.

use std::{
    cell::{OnceCell, RefCell},
    sync::Arc,
};

use bolt::{Op, Snapshot};
use bytes::Bytes;
use smallvec::SmallVec;
use types::KeyRange;

use crate::{
    Change, MvccError, Pin,
    compactions::{Compaction, CompactionHashes},
    index::KeyIndex,
    limits::{CACHED_KEYS_MAX, EXPECTED_KEYS_MAX},
    outbox::{Outbox, Released},
    pins::Pins,
};

/// All uncompacted revisions of all keys. The crate's documentation explains how it works.
pub struct Store {
    /// The state of the backend at the last call of [`Store::committed`].
    pub(crate) snapshot: Snapshot,
    /// The snapshot for detached rows; see [`Store::begin_reads`].
    pub(crate) lent: OnceCell<Arc<Snapshot>>,
    pub(crate) index: KeyIndex,
    /// The revision of the last change; at least 1.
    pub(crate) revision: i64,
    /// Reads below this revision are refused; -1 before the first compaction. Never greater than `revision`.
    pub(crate) compacted: i64,
    pub(crate) outbox: Outbox,
    /// In a cell, because reads add pins.
    pub(crate) pins: RefCell<Pins>,
    pub(crate) compaction: Compaction,
    pub(crate) hashes: CompactionHashes,
    /// Steps of compaction that have removed changes from the index.
    pub(crate) sweeps: u64,
    /// Always empty. The next transaction reuses its allocation for its changes.
    pub(crate) spare_changes: Vec<Change>,
}

/// Maximum capacity of a list of changes that is kept for reuse.
const SPARE_CHANGES_MAX: usize = 16;

impl Store {
    /// The revision of the last change; 1 in a fresh store.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// The revision of the last compaction, which is the oldest readable one; -1 before the first.
    pub fn compacted(&self) -> i64 {
        self.compacted
    }

    /// The last compaction for which all deletes were emitted; -1 before the first.
    pub fn compaction_finished(&self) -> i64 {
        self.compaction.finished()
    }

    /// Number of rows that compaction has deleted since this store was opened.
    pub fn rows_compacted(&self) -> u64 {
        self.compaction.deleted()
    }

    /// Changes whenever compaction has reduced the [`usage`](Store::usage) of keys.
    pub fn sweeps(&self) -> u64 {
        self.sweeps
    }

    /// Number of keys that exist now.
    pub fn key_count(&self) -> u64 {
        self.index.live()
    }

    /// Memory of the key index on the heap in bytes, without the allocator's overhead. Walks over the whole
    /// index.
    pub fn index_bytes(&self) -> usize {
        self.index.heap_bytes()
    }

    /// Number of rows kept in memory because the backend has not committed them.
    pub fn pending_rows(&self) -> usize {
        self.outbox.pending()
    }

    /// Hints that these keys will be changed next, so that their index entries can be prefetched. Only the first
    /// [`EXPECTED_KEYS_MAX`] count.
    pub fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        if self.index.live() > CACHED_KEYS_MAX {
            let keys: SmallVec<&[u8], EXPECTED_KEYS_MAX> = keys.take(EXPECTED_KEYS_MAX).collect();
            self.index.prefetch(&keys);
        }
    }

    /// Recycles a transaction's list of changes for the next transaction, because an allocation takes longer than
    /// adding a change.
    pub fn reuse(&mut self, mut changes: Vec<Change>) {
        changes.clear();
        if (1..=SPARE_CHANGES_MAX).contains(&changes.capacity()) {
            self.spare_changes = changes;
        }
    }

    /// The operations for the backend since the last call. They must be applied in this order.
    pub fn take_ops(&mut self) -> Vec<Op> {
        self.outbox.take()
    }

    /// Recycles a list from [`Store::take_ops`] after it was applied. With a new list for each batch, the OS would have
    /// to fault in fresh pages every time.
    pub fn reuse_ops(&mut self, ops: Vec<Op>) {
        self.outbox.reuse(ops);
    }

    /// The operations not taken yet, excluding the first `emitted` operations since the store was opened.
    pub fn ops_after(&self, emitted: u64) -> &[Op] {
        self.outbox.after(emitted)
    }

    /// Number of all operations since [`Store::open`], taken or not.
    pub fn ops_emitted(&self) -> u64 {
        self.outbox.emitted()
    }

    /// Reports that `snapshot` contains the effects of the first `up_to_ops` operations of this store, counted from
    /// [`Store::open`]. Their rows are then dropped from memory. It is safe for the snapshot to contain later
    /// operations too, and for the report to arrive late.
    ///
    /// # Panics
    /// When `up_to_ops` is lower than before, or higher than the number of emitted operations.
    pub fn committed(&mut self, up_to_ops: u64, snapshot: Snapshot) -> Option<Released> {
        self.snapshot = snapshot;
        self.lent.take();
        self.outbox.commit(up_to_ops)
    }

    /// Protects the rows visible at `at` from deletion while the pin exists. `at <= 0` is the newest
    /// revision.
    ///
    /// # Errors
    /// As [`Store::check_read`], and `TooManyPins`.
    pub fn pin(&mut self, at: i64) -> Result<Pin, MvccError> {
        let at = self.check_read(at)?;
        self.pins.get_mut().pin(at)
    }

    /// Protects the rows of `revision` and of all later ones. `revision` must be readable or pinned. There is no limit
    /// for these pins, so the caller must limit the number of its reads.
    pub fn hold(&self, revision: i64) -> Pin {
        self.pins.borrow_mut().hold(revision)
    }
}

/// All keys, including the empty one that `etcdutl snapshot restore --bump-revision` adds to the bucket.
pub(crate) fn everything() -> KeyRange {
    KeyRange::new(Bytes::new(), Bytes::from_static(&[0]))
}
