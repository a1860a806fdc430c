//! Reads the database in a full backup.

pub(crate) mod compact;
pub(crate) mod compare;
pub(crate) mod shrink;
pub(crate) mod users;

use std::{path::Path, sync::Arc};

use bolt::{BoltError, Db, Layout, Lock, Options};
use bytes::Bytes;
use mvcc::{KeyValue, Store};
use snapshots::{
    LocalFile,
    ledger::{self, Ledger},
    walk::Row,
};
use types::{KeyRange, Revision, bucket};

use crate::{
    decide::follow::RevisionSum,
    error::{Error, Result},
};

/// Size of the page cache. It is small because most pages are read only once.
const CACHE_BYTES: usize = 32 << 20;
/// A new database commits after this many bytes of rows. They wait in memory, and a commit needs as much again.
pub(crate) const COMMIT_BYTES: usize = 4 << 20;

fn damaged(path: &Path) -> impl Fn(BoltError) -> Error {
    let path = path.display().to_string();
    move |error| Error::Damaged(format!("the database in {path}: {error}"))
}

/// Opens a file that no other process writes.
pub(crate) fn open(file: &LocalFile, write: bool) -> Result<Db> {
    open_checked(file, write, None)
}

/// Like [`open`]. With the layout that a walk has found, the file is not read again.
pub(crate) fn open_checked(file: &LocalFile, write: bool, layout: Option<Layout>) -> Result<Db> {
    let lock = if write { Lock::Exclusive } else { Lock::Unlocked };
    let options = Options { cache_bytes: CACHE_BYTES, read_only: !write, lock, ..Options::default() };
    Db::open_swept(Arc::clone(file.disk()), &file.path, options, layout).map_err(damaged(&file.path))
}

/// The value of a key; `None` if it does not exist.
pub(crate) fn value(db: &Db, keys: &Ledger, key: &[u8]) -> Result<Option<Vec<u8>>> {
    let Some(at) = keys.written_at(key) else { return Ok(None) };
    let value = |row: &[u8]| KeyValue::decode(row).unwrap_or_default().value.to_vec();
    db.snapshot().read(bucket::KEY, &at.encode(), value).map_err(broken)
}

/// The rows of a database that has no file to walk over.
pub(crate) fn rows(db: &Db) -> Result<ledger::Builder> {
    let mut rows = ledger::Builder::default();
    let mut cursor = db.snapshot().cursor(bucket::KEY).map_err(broken)?;
    while let Some((name, row)) = cursor.next_ref().map_err(broken)? {
        let (at, is_tombstone) = compare::row_key(name)?;
        rows.add(&Row::new(at, is_tombstone, row).map_err(broken)?);
    }
    Ok(rows)
}

/// The current rows of all existing keys as a member finds them, in key order.
pub(crate) fn served_rows(db: &Db) -> Result<Vec<Bytes>> {
    let (store, _) = Store::open(db.snapshot()).map_err(broken)?;
    let all = KeyRange::new(Bytes::new(), "\0");
    let listing = store.range(&all, 0, 0, mvcc::Keys::Skip).map_err(broken)?;
    listing.rows.iter().map(|row| store.fetch(row).map_err(broken)).collect()
}

fn broken(error: impl std::fmt::Display) -> Error {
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
