//! Reads the database in a full backup.

pub(crate) mod compact;
pub(crate) mod compare;
pub(crate) mod shrink;

use std::{path::Path, sync::Arc};

use bolt::{BoltError, Db, Lock, Options};
use bytes::Bytes;
use mvcc::{KeyValue, MvccError, Store};
use snapshots::LocalFile;
use types::{KeyRange, LeaseId, Revision, bucket};

use crate::{
    decide::follow::RevisionSum,
    error::{Error, Result},
};

/// Size of the page cache. It is small because most pages are read only once.
const CACHE_BYTES: usize = 32 << 20;

fn damaged(path: &Path) -> impl Fn(BoltError) -> Error {
    let path = path.display().to_string();
    move |error| Error::Damaged(format!("the database in {path}: {error}"))
}

/// Opens a file that no other process writes.
pub(crate) fn open(file: &LocalFile, write: bool) -> Result<Db> {
    let lock = if write { Lock::Exclusive } else { Lock::Unlocked };
    let options = Options { cache_bytes: CACHE_BYTES, read_only: !write, lock, ..Options::default() };
    Db::open(Arc::clone(file.disk()), &file.path, options).map_err(damaged(&file.path))
}

/// All keys of a database.
pub(crate) struct Keys {
    store: Store,
    /// Leases that are attached to existing keys.
    pub(crate) leases: Vec<(LeaseId, Bytes)>,
}

impl Keys {
    pub(crate) fn read(db: &Db) -> Result<Keys> {
        let (store, leases) = Store::open(db.snapshot()).map_err(broken)?;
        Ok(Keys { store, leases })
    }

    pub(crate) fn has(&self, key: &[u8]) -> bool {
        self.store.current(key).is_some()
    }

    /// The revision of the current row of a key.
    pub(crate) fn written_at(&self, key: &[u8]) -> Option<Revision> {
        self.store.current(key).map(|row| row.rev)
    }

    pub(crate) fn value(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let row = self.store.current(key).map(|row| self.store.fetch(&row)).transpose().map_err(broken)?;
        Ok(row.map(|row| KeyValue::decode(&row).unwrap_or_default().value.to_vec()))
    }

    /// The keys that have a lease, each with only its lease and its create revision.
    pub(crate) fn leased(&self) -> impl Iterator<Item = KeyValue<'_>> {
        self.leases.iter().map(|(lease, key)| {
            let create_revision = self.store.current(key).map_or(0, |row| row.create_revision);
            KeyValue { key, lease: lease.0, create_revision, ..KeyValue::default() }
        })
    }

    /// The current rows of all existing keys, in key order.
    pub(crate) fn rows(&self) -> Result<Vec<Bytes>> {
        let all = KeyRange::new(Bytes::new(), "\0");
        let listing = self.store.range(&all, 0, 0, mvcc::Keys::Skip).map_err(broken)?;
        listing.rows.iter().map(|row| self.store.fetch(row).map_err(broken)).collect()
    }
}

fn broken(error: MvccError) -> Error {
    Error::Damaged(format!("the keys of the database: {error}"))
}

/// Checksums of the last `max` revisions, in ascending order. Revisions that a compaction may have changed are left
/// out.
pub(crate) fn last_revisions(db: &Db, path: &Path, compacted: i64, max: usize) -> Result<Vec<RevisionSum>> {
    let mut cursor = db.snapshot().cursor(bucket::KEY).map_err(damaged(path))?;
    cursor.seek_last().map_err(damaged(path))?;
    // `found` and `rows` are both in descending order.
    let mut found = Vec::new();
    let mut rows = Vec::new();
    let mut at = None;
    let sum_of = |revision, rows: &mut Vec<(bool, Bytes)>| {
        let sum =
            RevisionSum::new(revision, rows.iter().rev().map(|(tombstone, row)| (*tombstone, &row[..])));
        rows.clear();
        sum
    };
    while let Some((key, row)) = cursor.prev().map_err(damaged(path))? {
        let Some((revision, tombstone)) = Revision::decode(&key) else { break };
        if at != Some(revision.main) {
            found.extend(at.map(|at| sum_of(at, &mut rows)));
            at = Some(revision.main).filter(|main| *main > compacted && found.len() < max);
            if at.is_none() {
                break;
            }
        }
        rows.push((tombstone, row));
    }
    found.extend(at.map(|at| sum_of(at, &mut rows)));
    found.reverse();
    Ok(found)
}
