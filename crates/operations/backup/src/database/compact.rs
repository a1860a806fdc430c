//! Compacting a database that is being restored.

use std::{
    collections::HashSet,
    hash::{BuildHasher, RandomState},
};

use bolt::{BoltError, Db};
use mvcc::KeyValue;
use types::{Revision, Write, bucket, bucket::meta};

use super::compare::row_key;
use crate::error::{Error, Result};

pub(crate) fn broken(error: BoltError) -> Error {
    Error::Damaged(format!("the new database: {error}"))
}

/// Removes all superseded rows up to revision `at`, as a member does in a compaction. Without this, a member restored
/// from reduced changes would count versions wrongly until its next start.
pub(crate) fn compact(db: &mut Db, at: i64) -> Result<()> {
    // Keys are tracked by two 64-bit hashes: with only one, a collision among billions of keys could remove a row that
    // is needed.
    let hashers = [RandomState::new(), RandomState::new()];
    let mut seen = HashSet::new();
    let mut gone = Vec::new();
    let mut cursor = db.snapshot().cursor(bucket::KEY).map_err(broken)?;
    cursor.seek(&Revision::new(at.saturating_add(1), 0).encode()).map_err(broken)?;
    while let Some((name, row)) = cursor.prev().map_err(broken)? {
        let (revision, is_tombstone) = row_key(&name)?;
        let key = KeyValue::decode(&row).unwrap_or_default().key;
        let is_newest = seen.insert([hashers[0].hash_one(key), hashers[1].hash_one(key)]);
        // Members keep the tombstones of the compacted revision itself.
        if !is_newest || is_tombstone && revision.main < at {
            gone.push(name);
        }
    }
    drop(cursor);
    for name in gone {
        db.apply(&Write::delete(bucket::KEY, name)).map_err(broken)?;
    }
    let revision = Revision::new(at, 0).encode();
    for note in [meta::SCHEDULED_COMPACT, meta::FINISHED_COMPACT] {
        db.apply(&Write::put(bucket::META, note, revision.to_vec())).map_err(broken)?;
    }
    db.commit().map_err(broken).map(drop)
}
