//! `snapshot status`: describes a snapshot or database file.

use std::path::Path;

use bolt::{Element, Snapshot};
use cluster::Version;
use golang::quote_bytes;
use snapshots::{
    Failure, Key,
    dbfile::{self, For, LockTimeout, text_of},
    keys,
    ledger::{self, Ledger},
    walk::{self, Digest},
};
use types::{bucket, bucket::meta};

/// The result of the command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// CRC32C over the names of buckets, keys and values.
    pub hash: u32,
    /// Revision of the last row.
    pub revision: i64,
    /// Number of existing keys.
    pub total_key: u64,
    /// Size in bytes up to the last page.
    pub total_size: u64,
    /// The storage version; empty before 3.6.
    pub version: String,
}

/// Reads a file. If it ends with a digest, the digest must be correct, although etcdutl does not check it.
///
/// # Errors
/// When the file is damaged, or in use for longer than `lock_timeout`.
pub fn status(path: &Path, lock_timeout: LockTimeout, key: Key<'_>) -> Result<Status, Failure> {
    dbfile::check_there(path)?;
    let database = keys::file(path, key)?;
    let db = dbfile::open(&database, For::Reading, lock_timeout)?;
    let snapshot = db.snapshot();
    let (mut rows, mut revision) = (ledger::Builder::default(), 0);
    let found = walk::findings(&database, &snapshot, Digest::IfPresent, None, &mut |row| {
        revision = revision.max(row.at.main);
        rows.add(row);
    })?;
    found.pages.and(found.digest)?;
    found.rows.map_err(Failure::new)?;
    of(&snapshot, rows.finish(), revision)
}

fn of(snapshot: &Snapshot, keys: Ledger, revision: i64) -> Result<Status, Failure> {
    let failed = |e: bolt::BoltError| Failure::new(text_of(&e));
    let stored = snapshot.get(bucket::META, meta::STORAGE_VERSION).map_err(failed)?;
    let version = cluster::read_storage_version(stored.as_deref(), false);
    let mut status = Status {
        hash: 0,
        revision,
        // etcdutl also counts the empty key, with which revisions are raised.
        total_key: keys.contents().keys + u64::from(keys.written_at(b"").is_some()),
        total_size: snapshot.size(),
        version: version.as_ref().map(Version::to_string).unwrap_or_default(),
    };
    let key_rows = keys.into_rows();
    let mut buckets = snapshot.top().elements();
    while let Some(element) = buckets.next().map_err(failed)? {
        let (name, bucket) = match element {
            Element::Bucket(name, bucket) => (name, bucket),
            Element::Key(name, _) => {
                return Err(Failure::new(format!("nil bucket: {}", quote_bytes(&name))));
            }
        };
        status.hash = crc32c::crc32c_append(status.hash, &name);
        if name == bucket::KEY {
            status.hash = key_rows.iter().fold(status.hash, |hash, row| row.append_to(hash));
            continue;
        }
        let mut rows = bucket.elements();
        while let Some(row) = rows.next().map_err(failed)? {
            let (Element::Bucket(key, _) | Element::Key(key, _)) = &row;
            status.hash = crc32c::crc32c_append(status.hash, key);
            if let Element::Key(_, value) = &row {
                status.hash = crc32c::crc32c_append(status.hash, value);
            }
        }
    }
    Ok(status)
}
