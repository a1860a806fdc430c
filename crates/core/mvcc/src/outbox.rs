//! Operations that the backend has not written yet, and their rows, which until then can only be read from this queue.

use std::collections::VecDeque;

use bolt::Op;
use bytes::Bytes;
use types::{Revision, bucket};

use crate::row::RowBuffer;

/// A row that may be missing in the store's snapshot.
#[derive(Clone)]
pub(crate) struct PendingRow {
    /// Number of the operation that writes it. The first operation since the store was opened is 0.
    op: u64,
    pub(crate) revision: Revision,
    pub(crate) tombstone: bool,
    pub(crate) row: Bytes,
}

/// Rows that are no longer needed. There are too many to free on a latency-sensitive thread.
pub struct Released {
    _rows: VecDeque<PendingRow>,
}

/// Maximum number of operations to preallocate for. A backend batch usually has at most 10,000.
const ROOM_MAX: usize = 16 << 10;

/// Queues operations for the backend.
#[derive(Default)]
pub(crate) struct Outbox {
    /// Operations that the caller has not taken yet.
    ops: Vec<Op>,
    /// A recycled empty list that replaces `ops` when the caller takes it.
    spare: Vec<Op>,
    /// Number of all operations so far.
    emitted: u64,
    /// Number of operations that are in the store's snapshot; never more than `emitted`.
    committed: u64,
    /// Ascending by `op` and by `revision`, because revisions are written in order.
    rows: VecDeque<PendingRow>,
    /// Memory for the next rows.
    pub(crate) buffer: RowBuffer,
}

impl Outbox {
    /// Makes room for `count` more rows. Otherwise, lists of millions of rows would be copied while they grow.
    pub(crate) fn reserve(&mut self, count: usize) {
        // Leave extra room, because the backend batch that takes this list appends its own operations.
        self.ops.reserve(if count > ROOM_MAX { count + ROOM_MAX } else { count });
        self.rows.reserve(count);
    }

    /// Writes a row.
    pub(crate) fn put_row(&mut self, revision: Revision, tombstone: bool, storage_key: Bytes, row: &Bytes) {
        self.rows.push_back(PendingRow { op: self.emitted, revision, tombstone, row: row.clone() });
        self.emit(bucket::KEY, storage_key, Some(row.clone()));
    }

    /// Deletes a row.
    pub(crate) fn delete_row(&mut self, revision: Revision, tombstone: bool) {
        let key = if tombstone {
            Bytes::copy_from_slice(&revision.encode_tombstone())
        } else {
            Bytes::copy_from_slice(&revision.encode())
        };
        self.emit(bucket::KEY, key, None);
    }

    /// Writes a main revision as the value of a key in `meta`.
    pub(crate) fn put_meta(&mut self, key: &'static [u8], main: i64) {
        let value = Bytes::copy_from_slice(&Revision { main, sub: 0 }.encode());
        self.emit(bucket::META, Bytes::from_static(key), Some(value));
    }

    /// The operations since the last call, in order.
    pub(crate) fn take(&mut self) -> Vec<Op> {
        // The next batch is probably about the same size, and the caller adds a few operations. Preallocating avoids
        // copying the list as it grows.
        let room = self.ops.len() + self.ops.len() / 4 + 4;
        let room = room.min(ROOM_MAX);
        let mut next = std::mem::take(&mut self.spare);
        if next.capacity() > 4 * room || next.capacity() < room {
            next = Vec::with_capacity(room.next_power_of_two());
        }
        std::mem::replace(&mut self.ops, next)
    }

    /// Recycles a list returned by [`Outbox::take`].
    pub(crate) fn reuse(&mut self, mut ops: Vec<Op>) {
        if ops.capacity() <= ROOM_MAX {
            ops.clear();
            self.spare = ops;
        }
    }

    /// The operations not taken yet, excluding the first `emitted` operations since the store was opened.
    pub(crate) fn after(&self, emitted: u64) -> &[Op] {
        let taken = self.emitted - self.ops.len() as u64;
        let skipped = (emitted.saturating_sub(taken) as usize).min(self.ops.len());
        &self.ops[skipped..]
    }

    /// Number of all operations so far.
    pub(crate) fn emitted(&self) -> u64 {
        self.emitted
    }

    /// Number of operations that are in the store's snapshot.
    pub(crate) fn committed(&self) -> u64 {
        self.committed
    }

    /// Drops the rows of the first `count` operations, because the snapshot now contains them. If there are very many
    /// rows, they are returned instead, to be freed on another thread.
    pub(crate) fn commit(&mut self, count: u64) -> Option<Released> {
        assert!(
            self.committed <= count && count <= self.emitted,
            "{count} operations are reported as committed, but {} were emitted and {} were already committed",
            self.emitted,
            self.committed
        );
        self.committed = count;
        let done = self.rows.partition_point(|row| row.op < count);
        if done > ROOM_MAX && self.rows.len() - done < done {
            let later = self.rows.split_off(done);
            return Some(Released { _rows: std::mem::replace(&mut self.rows, later) });
        }
        self.rows.drain(..done);
        if self.rows.is_empty() {
            self.rows.shrink_to(1024);
        }
        None
    }

    /// The row at `revision`, if it is pending.
    pub(crate) fn row(&self, revision: Revision) -> Option<&Bytes> {
        let first = self.rows.front()?.revision;
        if revision < first {
            return None;
        }
        // There is usually one row per revision.
        let near = self.rows.get((revision.main - first.main) as usize);
        if let Some(found) = near.filter(|row| row.revision == revision) {
            return Some(&found.row);
        }
        let index = self.rows.binary_search_by_key(&revision, |row| row.revision).ok()?;
        self.rows.get(index).map(|row| &row.row)
    }

    /// The pending rows from `from` up to the main revision `to`, both inclusive, in order.
    pub(crate) fn rows(&self, from: Revision, to: i64) -> impl Iterator<Item = &PendingRow> {
        let first = self.rows.partition_point(|row| row.revision < from);
        self.rows.range(first..).take_while(move |row| row.revision.main <= to)
    }

    /// Number of pending rows.
    pub(crate) fn pending(&self) -> usize {
        self.rows.len()
    }

    fn emit(&mut self, bucket: &'static str, key: Bytes, value: Option<Bytes>) {
        self.ops.push(Op { bucket, key, value });
        self.emitted += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put_rows(outbox: &mut Outbox, main: i64, count: usize) {
        for sub in 0..count as i64 {
            outbox.put_row(Revision { main, sub }, false, Bytes::new(), &Bytes::from_static(b"row"));
        }
    }

    #[test]
    fn a_batch_can_append_to_a_long_list_without_a_copy() {
        let mut outbox = Outbox::default();
        outbox.reserve(2 * ROOM_MAX);
        put_rows(&mut outbox, 2, 2 * ROOM_MAX);
        let ops = outbox.take();
        assert!(ops.capacity() - ops.len() >= ROOM_MAX);
    }

    #[test]
    fn very_many_rows_are_left_to_the_caller_and_later_ones_stay() {
        let mut outbox = Outbox::default();
        put_rows(&mut outbox, 2, ROOM_MAX + 1);
        let first = outbox.emitted();
        put_rows(&mut outbox, 3, 2);
        assert!(outbox.commit(first).is_some());
        assert_eq!(outbox.row(Revision { main: 2, sub: 0 }), None);
        assert!(outbox.row(Revision { main: 3, sub: 1 }).is_some());
        assert!(outbox.commit(outbox.emitted()).is_none());
        assert_eq!(outbox.pending(), 0);
    }
}
