//! `hashkv`: computes the hash with which members compare their keys.

use std::path::Path;

use mvcc::{KvHash, MvccError, Store};
use snapshots::{
    Failure, Key,
    dbfile::{self, For, LockTimeout},
    keys,
};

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
