//! `snapshot status`: describes a snapshot or database file.

use std::{collections::HashSet, path::Path};

use bolt::{Element, Snapshot};
use bytes::Bytes;
use cluster::Version;
use golang::quote_bytes;
use snapshots::{
    Failure, Key,
    dbfile::{self, For, LockTimeout, text_of},
    keys,
    walk::{self, Digest},
};
use types::{Revision, bucket, bucket::meta};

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
    let found = walk::findings(&database, &snapshot, Digest::IfPresent, None, &mut |_| {})?;
    found.pages.and(found.digest)?;
    of(&snapshot)
}

fn of(snapshot: &Snapshot) -> Result<Status, Failure> {
    let failed = |e: bolt::BoltError| Failure::new(text_of(&e));
    let stored = snapshot.get(bucket::META, meta::STORAGE_VERSION).map_err(failed)?;
    let version = cluster::read_storage_version(stored.as_deref(), false);
    let mut status = Status {
        hash: 0,
        revision: 0,
        total_key: 0,
        total_size: snapshot.size(),
        version: version.as_ref().map(Version::to_string).unwrap_or_default(),
    };
    let mut keys = Keys::default();
    let mut buckets = snapshot.top().elements();
    while let Some(element) = buckets.next().map_err(failed)? {
        let (name, bucket) = match element {
            Element::Bucket(name, bucket) => (name, bucket),
            Element::Key(name, _) => {
                return Err(Failure::new(format!("nil bucket: {}", quote_bytes(&name))));
            }
        };
        let mut hash = crc32c::crc32c_append(status.hash, &name);
        let mut rows = bucket.elements();
        while let Some(row) = rows.next().map_err(failed)? {
            match row {
                Element::Bucket(key, _) => hash = crc32c::crc32c_append(hash, &key),
                Element::Key(key, value) => {
                    hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, &key), &value);
                    if name == bucket::KEY {
                        status.revision = keys.note(&key, &value).map_err(|what| {
                            let name = quote_bytes(&name);
                            Failure::new(format!(
                                "error during bucket key iteration, name: {name} err: {what}"
                            ))
                        })?;
                    }
                }
            }
        }
        status.hash = hash;
    }
    status.total_key = keys.alive.len() as u64;
    Ok(status)
}

/// The keys that are live after the rows processed so far.
#[derive(Default)]
struct Keys {
    alive: HashSet<Bytes>,
}

impl Keys {
    /// Processes a row and returns its revision.
    fn note(&mut self, key: &[u8], value: &[u8]) -> Result<i64, String> {
        let Some((revision, tombstone)) = Revision::decode(key) else {
            return Err(format!("cannot parse revision key: {} err: invalid length", quote_bytes(key)));
        };
        let Some(row) = mvcc::KeyValue::decode(value) else {
            let key = quote_bytes(key);
            let value = quote_bytes(value);
            return Err(format!("cannot unmarshal value, key: {key} value: {value}"));
        };
        if tombstone {
            self.alive.remove(row.key);
        } else if !self.alive.contains(row.key) {
            // The key is copied, since a slice would keep its whole page in memory.
            self.alive.insert(Bytes::copy_from_slice(row.key));
        }
        Ok(revision.main)
    }
}
