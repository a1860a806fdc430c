//! Makes a restored database fit the quota of its cluster.

use bolt::Db;
use snapshots::{LocalFile, ledger::Ledger};

use crate::{
    database::{
        compact::compact,
        shrink::{is_bloated, shrink},
    },
    error::Result,
};

/// etcd's default, for backups that do not record the quota.
const QUOTA_DEFAULT: i64 = 2 << 30;
/// History is only kept while it leaves one part in this many of the quota for new writes.
const ROOM_SHARE: u64 = 5;
/// A cluster refuses writes before its database has reached the quota. With less room than one part in this many, it counts
/// as full.
const FULL_SHARE: u64 = 10;

/// What happens to the revisions before the restored one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OldRevisions {
    /// They count as compacted anyway.
    Dropped,
    /// They stay readable if there is room for them.
    Kept,
}

/// A database that is being restored.
pub(crate) struct Staged {
    pub(crate) file: LocalFile,
    /// It stays open, because opening it reads all of it.
    pub(crate) db: Db,
    pub(crate) keys: Ledger,
}

/// A database that a member can start from.
pub(crate) struct Fitted {
    pub(crate) file: LocalFile,
    pub(crate) db: Db,
    pub(crate) bytes: u64,
    pub(crate) is_compacted: bool,
}

/// Compacts and shrinks the database of `revision`. `quota` is as [`crate::Seal::quota`].
pub(crate) fn fit(
    Staged { mut file, mut db, mut keys }: Staged,
    revision: i64,
    old: OldRevisions,
    quota: Option<i64>,
    report: &dyn Fn(&str),
) -> Result<Fitted> {
    // A negative quota means that there is none.
    let quota = u64::try_from(quota.unwrap_or(QUOTA_DEFAULT)).unwrap_or(u64::MAX);

    let is_too_large = db.size_in_use() > quota - quota / ROOM_SHARE;
    if old == OldRevisions::Kept && is_too_large {
        report(&format!(
            "the revisions before {revision} are compacted: with them, the database would not leave room in the quota of {quota} bytes"
        ));
    }
    let is_compacted = old == OldRevisions::Dropped || is_too_large;
    let before = keys.bytes();
    let gone = if is_compacted { keys.compact(revision) } else { Vec::new() };
    if is_bloated(&db, (before - keys.bytes()) as f64 / before.max(1) as f64) {
        if is_compacted {
            // The rewrite leaves the rows out.
            compact(&mut db, revision, &[])?;
        }
        (db, file) = shrink(db, &file, &keys.into_rows())?;
    } else if is_compacted {
        compact(&mut db, revision, &gone)?;
        // Few rows on many leaves: each leaf was written anew, and has left a gap.
        if is_bloated(&db, 0.0) {
            (db, file) = shrink(db, &file, &keys.into_rows())?;
        }
    }
    let bytes = db.size();
    if bytes >= quota - quota / FULL_SHARE {
        let when = if bytes >= quota { "" } else { "soon " };
        report(&format!(
            "Warning: the database has {bytes} bytes, so members {when}refuse writes unless their --quota-backend-bytes is larger than {quota}"
        ));
    }
    Ok(Fitted { file, bytes, is_compacted, db })
}
