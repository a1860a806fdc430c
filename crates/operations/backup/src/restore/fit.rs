//! Makes a restored database fit the quota of its cluster.

use snapshots::LocalFile;

use crate::{
    database::{self, compact::compact, compare::Extent, shrink::shrink},
    error::Result,
};

/// etcd's default, for backups that do not record the quota.
const QUOTA_DEFAULT: i64 = 2 << 30;
/// History is only kept while it leaves one part in this many of the quota for new writes.
const ROOM_SHARE: u64 = 5;

/// What happens to the revisions before the restored one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OldRevisions {
    /// They count as compacted anyway.
    Dropped,
    /// They stay readable if there is room for them.
    Kept,
}

/// A database that a member can start from.
pub(crate) struct Fitted {
    pub(crate) file: LocalFile,
    pub(crate) bytes: u64,
    /// The last revision that has a row.
    pub(crate) last_row: i64,
    pub(crate) is_compacted: bool,
}

/// Compacts and shrinks the database of `revision`. `quota` is as [`crate::Seal::quota`].
pub(crate) fn fit(
    file: LocalFile,
    revision: i64,
    old: OldRevisions,
    quota: Option<i64>,
    report: &dyn Fn(&str),
) -> Result<Fitted> {
    // A negative quota means that there is none.
    let quota = u64::try_from(quota.unwrap_or(QUOTA_DEFAULT)).unwrap_or(u64::MAX);
    let mut db = database::open(&file, true)?;
    let is_too_large = db.size_in_use() > quota - quota / ROOM_SHARE;
    if old == OldRevisions::Kept && is_too_large {
        report(&format!(
            "the revisions before {revision} are compacted: with them, the database would not leave room in the quota of {quota} bytes"
        ));
    }
    let is_compacted = old == OldRevisions::Dropped || is_too_large;
    if is_compacted {
        compact(&mut db, revision)?;
    }
    let (db, file) = shrink(db, file)?;
    let bytes = db.size();
    if bytes >= quota {
        report(&format!(
            "Warning: the database has {bytes} bytes, so members refuse writes with a quota of {quota}: start them with a larger --quota-backend-bytes"
        ));
    }
    Ok(Fitted { file, bytes, last_row: Extent::of(&db)?.last_row, is_compacted })
}
