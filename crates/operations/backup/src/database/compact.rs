//! Compacting a database that is being restored.

use bolt::{BoltError, Db};
use snapshots::ledger::Entry;
use types::{Revision, Write, bucket, bucket::meta};

use crate::error::{Error, Result};

/// The database commits after this many deletions, because each holds its leaf in memory.
const COMMIT_ROWS: usize = 8192;

pub(crate) fn broken(error: BoltError) -> Error {
    match error {
        // A full disk says nothing about the backup.
        BoltError::Io { action, source } => {
            Error::File { path: format!("the new database: {action}"), source }
        }
        error => Error::Damaged(format!("the new database: {error}")),
    }
}

/// Removes the rows that a compaction up to revision `at` has [superseded](snapshots::ledger::Ledger::compact).
pub(crate) fn compact(db: &mut Db, at: i64, gone: &[Entry]) -> Result<()> {
    for rows in gone.chunks(COMMIT_ROWS) {
        db.commit().map_err(broken)?;
        for row in rows {
            db.apply(&Write::delete(bucket::KEY, row.name())).map_err(broken)?;
        }
    }
    let revision = Revision::new(at, 0).encode();
    for note in [meta::SCHEDULED_COMPACT, meta::FINISHED_COMPACT] {
        db.apply(&Write::put(bucket::META, note, revision.to_vec())).map_err(broken)?;
    }
    db.commit().map_err(broken).map(drop)
}
