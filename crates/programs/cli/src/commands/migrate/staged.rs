//! The database of a copy, until it is verified and becomes a data directory.

use std::{
    collections::{BTreeMap, HashMap},
    hash::{DefaultHasher, Hasher},
};

use bolt::{BoltError, Db};
use prost::Message;
use proto::{leasepb, mvccpb::KeyValue};
use snapshots::{
    LocalFile, NewMember, StagingDir,
    dbfile::{self, For},
};
use types::{Revision, Write, bucket};

use crate::fail::{Done, Failed};

/// A commit follows after this many bytes. Rows arrive in no order of revisions, so each may change a page of its own.
const BATCH_BYTES: usize = 64 << 20;
const PAGE_BYTES: usize = 4096;

/// A summary of keys with their values, revisions and leases, whatever their order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Digest {
    pub(super) keys: i64,
    pub(super) leased: i64,
    /// The number of keys of each lease.
    pub(super) leases: BTreeMap<i64, u64>,
    sum: u64,
}

impl Digest {
    pub(super) fn add(&mut self, pair: &KeyValue) {
        let mut hasher = DefaultHasher::new();
        hasher.write(&pair.encode_to_vec());
        self.sum = self.sum.wrapping_add(hasher.finish());
        self.keys += 1;
        if pair.lease != 0 {
            self.leased += 1;
            *self.leases.entry(pair.lease).or_default() += 1;
        }
    }
}

pub(super) struct Staged {
    db: Db,
    file: LocalFile,
    /// The number of rows at each revision.
    rows: HashMap<i64, i64>,
    uncommitted_bytes: usize,
    dir: StagingDir,
}

fn broken(error: BoltError) -> Failed {
    Failed::new(format!("not done: the new database: {}", dbfile::text_of(&error)))
}

impl Staged {
    pub(super) fn create(member: &NewMember) -> Done<Staged> {
        let dir = member.stage()?;
        let file = member.file(dir.path().join("db"));
        let mut db = dbfile::open_raw(&file, For::Writing, None).map_err(broken)?;
        bucket::ALL.into_iter().try_for_each(|name| db.create_bucket(name)).map_err(broken)?;
        Ok(Staged { db, file, rows: HashMap::new(), uncommitted_bytes: 0, dir })
    }

    pub(super) fn put(&mut self, pair: &KeyValue) -> Done {
        let rows = self.rows.entry(pair.mod_revision).or_default();
        let key = Revision::new(pair.mod_revision, *rows).encode().to_vec();
        *rows += 1;
        self.db.apply(&Write::put(bucket::KEY, key, pair.encode_to_vec())).map_err(broken)?;
        self.uncommitted_bytes += pair.encoded_len() + PAGE_BYTES;
        if self.uncommitted_bytes >= BATCH_BYTES {
            self.db.commit().map_err(broken)?;
            self.uncommitted_bytes = 0;
        }
        Ok(())
    }

    /// Adds leases with their times to live.
    pub(super) fn grant(&mut self, leases: &BTreeMap<i64, i64>) -> Done {
        for (&id, &ttl) in leases {
            let lease = leasepb::Lease { id, ttl, remaining_ttl: 0 }.encode_to_vec();
            self.db.apply(&Write::put(bucket::LEASE, id.to_be_bytes().to_vec(), lease)).map_err(broken)?;
        }
        Ok(())
    }

    /// Reads the file back, and makes the member's directory if it holds what is `expected`. Returns the file's size.
    pub(super) fn finish(self, member: &NewMember, expected: &Digest, raised_to: i64) -> Done<u64> {
        let Staged { mut db, file, dir: _dir, .. } = self;
        db.commit().map_err(broken)?;
        let bytes = db.size();
        drop(db);
        if !holds(&file, expected).map_err(broken)? {
            return Err(
                Failed::new("not done: the new database differs from the source").next("another disk")
            );
        }
        member.start_from(&file, None, Some(raised_to))?;
        Ok(bytes)
    }
}

fn holds(file: &LocalFile, expected: &Digest) -> Result<bool, BoltError> {
    let db = dbfile::open_raw(file, For::ReadingCopy, None)?;
    let snapshot = db.snapshot();
    let mut cursor = snapshot.cursor(bucket::KEY)?;
    let mut found = Digest::default();
    while let Some((_, row)) = cursor.next()? {
        let Ok(pair) = KeyValue::decode(row) else { return Ok(false) };
        found.add(&pair);
    }
    for id in found.leases.keys() {
        if snapshot.get(bucket::LEASE, &id.to_be_bytes())?.is_none() {
            return Ok(false);
        }
    }
    Ok(found == *expected)
}
