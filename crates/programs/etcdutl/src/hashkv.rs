//! `hashkv`: computes the hash with which members compare their keys.

use std::path::Path;

use mvcc::{KvHash, MvccError, Store};
use snapshots::{
    Failure, Key,
    dbfile::{self, For, LockTimeout},
    keys,
};
use types::bucket;

/// Returns the hash over all changes up to `revision`; 0 means the newest one. Only reads the file, whereas
/// etcdutl opens it for writing.
///
/// # Errors
/// With etcd's message.
pub(crate) fn hash_kv(
    path: &Path,
    revision: i64,
    lock_timeout: LockTimeout,
    key: Key<'_>,
) -> Result<KvHash, Failure> {
    dbfile::check_there(path)?;
    let db = dbfile::open(&keys::file(path, key)?, For::Reading, lock_timeout)?;
    let failed = |error: MvccError| {
        Failure::new(match error {
            MvccError::Compacted { .. } => "mvcc: required revision has been compacted".to_owned(),
            MvccError::FutureRevision { .. } => "mvcc: required revision is a future revision".to_owned(),
            other => other.to_string(),
        })
    };
    let (mut store, _) = Store::open(db.snapshot()).map_err(failed)?;
    store.hash_at_rest(revision).map_err(failed)
}

/// The number of entries that the log of a member of Mainstay has beyond its database at `path`. After a kill, that is
/// up to a second of writes. `None` if there are none, or that cannot be told.
pub(crate) fn unapplied_entries(path: &Path, key: Key<'_>) -> Option<u64> {
    let wal_dir = dbfile::side_dir(path)?.with_file_name("wal");
    let file = keys::file(path, key).ok()?;
    let db = dbfile::open(&file, For::ReadingCopy, None).ok()?;
    let applied = db.snapshot().get(bucket::META, bucket::meta::CONSISTENT_INDEX).ok()?;
    let applied = applied.map_or(Some(0), |row| row[..].try_into().ok().map(u64::from_be_bytes))?;
    let log = wal::read(&**file.disk(), &wal_dir, None).ok()?;
    let last = log.entries.last().map_or(log.start.index, |entry| entry.index);
    last.checked_sub(applied).filter(|count| *count > 0)
}
