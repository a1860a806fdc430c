//! Write transactions.

use std::ops::Deref;

use bytes::Bytes;
use types::{KeyRange, LeaseId, Revision};

use crate::{
    At, Change, ChangeKind, Keys, RowRef, Store,
    index::Record,
    limits::ROW_BYTES_MAX,
    row::{KeyValue, StoredRow},
};

/// A write transaction. All its changes have the same main revision, which is the store's plus one. A
/// transaction without changes does not use up a revision (contract/semantics.md 1.2-1.4).
///
/// Changes take effect immediately and cannot be undone, so all checks must come before the first write (3.8). The
/// transaction dereferences to the store, whose reads include its changes. If it is dropped without
/// [`finish`](WriteTxn::finish), the changes still take effect, and only the list of changes is lost.
pub struct WriteTxn<'a> {
    store: &'a mut Store,
    /// Main revision of its changes.
    main: i64,
    changes: Vec<Change>,
}

/// A paused write transaction.
///
/// Until it is finished, nothing else may be written to the store, and [`Store::take_ops`] must not be called,
/// because the backend would contain a part of the revision. A store with a paused transaction may be dropped.
#[derive(Debug)]
pub struct Paused {
    /// Main revision of its changes.
    pub(crate) main: i64,
    pub(crate) changes: Vec<Change>,
}

impl Store {
    /// Begins a write transaction. All its changes have the same main revision (contract/semantics.md 1.2).
    pub fn txn(&mut self) -> WriteTxn<'_> {
        WriteTxn::new(self)
    }
}

impl Deref for WriteTxn<'_> {
    type Target = Store;

    fn deref(&self) -> &Store {
        self.store
    }
}

impl<'a> WriteTxn<'a> {
    pub(crate) fn new(store: &'a mut Store) -> WriteTxn<'a> {
        let main = store.revision + 1;
        let changes = std::mem::take(&mut store.spare_changes);
        WriteTxn { store, main, changes }
    }

    /// Continues a transaction that has already made `changes`.
    pub(crate) fn resume(store: &'a mut Store, main: i64, changes: Vec<Change>) -> WriteTxn<'a> {
        WriteTxn { store, main, changes }
    }

    /// The main revision of the changes in this transaction.
    pub fn main(&self) -> i64 {
        self.main
    }

    /// The changes so far, in order.
    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// Writes a key (contract/semantics.md 1.5). Writing an equal value is a change too.
    ///
    /// # Panics
    /// When the pair is longer than the file format allows ([`ROW_BYTES_MAX`]), which is far more than
    /// requests may contain.
    pub fn put(&mut self, key: &[u8], value: &[u8], lease: LeaseId) {
        let rev = self.next_revision();
        let mut fields =
            KeyValue { key, mod_revision: rev.main, value, lease: lease.0, ..KeyValue::default() };
        let (prev, record) = self.store.index.push(key, |newest| {
            let alive = newest.filter(|record| !record.tombstone);
            fields.create_revision = alive.map_or(rev.main, |record| record.create_revision);
            fields.version = alive.map_or(0, |record| record.version).wrapping_add(1);
            let KeyValue { create_revision, version, .. } = fields;
            Record { rev, create_revision, version, row_len: row_len(&fields), tombstone: false }
        });
        self.record(&record, &rev.encode(), &fields, prev);
    }

    /// Deletes the existing keys of a range in key order, and returns them.
    pub fn delete_range(&mut self, range: &KeyRange) -> Vec<RowRef> {
        let keys = if range.is_single() {
            self.store.current(&range.key).into_iter().collect()
        } else {
            self.store.slice(range, self.store.revision, usize::MAX, usize::MAX, Keys::Include).0
        };
        for row in &keys {
            self.delete(&row.key);
        }
        keys
    }

    /// Deletes existing keys from the beginning of `range`, in key order, and visits at most `max` entries of the
    /// index. Returns the deleted pairs, and the remaining part of the range.
    pub fn delete_part(&mut self, range: &KeyRange, max: usize) -> (Vec<RowRef>, Option<KeyRange>) {
        if range.is_single() {
            return (self.delete_range(range), None);
        }
        let (rows, next) =
            self.store.slice(range, self.store.revision, max.max(1), max.max(1), Keys::Include);
        for row in &rows {
            self.delete(&row.key);
        }
        (rows, next.map(|key| KeyRange::new(key, range.end.clone())))
    }

    /// The state with the changes so far. It stays readable after later changes.
    pub fn position(&self) -> At {
        At { whole: self.main - 1, part: self.changes.len() as i64 }
    }

    /// Hides the changes from readers until [`Store::resume`].
    pub fn pause(self) -> Paused {
        self.store.revision = self.main - 1;
        Paused { main: self.main, changes: self.changes }
    }

    /// Ends the transaction, and returns its changes in order.
    pub fn finish(self) -> Vec<Change> {
        self.changes
    }

    /// Deletes an existing key (1.6).
    pub(crate) fn delete(&mut self, key: &[u8]) {
        let rev = self.next_revision();
        let fields = KeyValue { key, ..KeyValue::default() };
        let row_len = row_len(&fields);
        let (prev, record) = self.store.index.push(key, |_| Record {
            rev,
            create_revision: 0,
            version: 0,
            row_len,
            tombstone: true,
        });
        self.record(&record, &rev.encode_tombstone(), &fields, prev);
    }

    fn next_revision(&self) -> Revision {
        Revision { main: self.main, sub: self.changes.len() as i64 }
    }

    /// Passes the row to the backend, and adds the change to the transaction's list of changes.
    fn record(&mut self, record: &Record, storage_key: &[u8], fields: &KeyValue<'_>, prev: Option<Record>) {
        let prev = prev.filter(|prev| !prev.tombstone);
        let Store { outbox, revision, .. } = &mut *self.store;
        *revision = self.main;
        let StoredRow { storage_key, row } =
            StoredRow::new(&mut outbox.buffer, storage_key, fields, record.row_len as usize);
        outbox.put_row(record.rev, record.tombstone, storage_key, &row);
        if self.changes.is_empty() {
            // Most transactions have one change, but a `Vec` would allocate room for four by default.
            self.changes.reserve_exact(1);
        }
        self.changes.push(Change {
            revision: record.rev,
            kind: if record.tombstone { ChangeKind::Delete } else { ChangeKind::Put },
            create: !record.tombstone && prev.is_none(),
            prev: prev.map(|prev| RowRef::new(Bytes::new(), &prev)),
            row,
        });
    }
}

fn row_len(fields: &KeyValue<'_>) -> u32 {
    let len = fields.encoded_len();
    assert!(len <= ROW_BYTES_MAX, "a row of {len} bytes");
    len as u32
}
