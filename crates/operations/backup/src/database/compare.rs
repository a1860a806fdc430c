//! Compares all keys of a database with a hash that a member returned for `HashKV`. The hash leaves out superseded
//! changes. To save memory, only keys that changed since the database's last compaction are tracked: every superseded
//! row belongs to such a key.

use std::{
    collections::HashSet,
    hash::{BuildHasher, RandomState},
};

use bolt::{BoltError, Db, Snapshot};
use mvcc::KeyValue;
use types::{Revision, bucket, bucket::meta};

use crate::{
    HashRecord,
    error::{Error, Result},
};

/// The revisions of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Extent {
    /// The newest revision.
    pub(crate) revision: i64,
    /// The compacted revision; -1 for none.
    pub(crate) compacted: i64,
    /// The last revision that has a row; 0 if there are no rows.
    pub(crate) last_row: i64,
    /// Revision of the last finished compaction. Below it, each key has at most one row.
    finished: i64,
}

fn broken(error: BoltError) -> Error {
    Error::Damaged(format!("the keys of the database: {error}"))
}

pub(super) fn row_key(key: &[u8]) -> Result<(Revision, bool)> {
    Revision::decode(key)
        .ok_or_else(|| Error::Damaged("the database has a row without a revision".to_owned()))
}

impl Extent {
    pub(crate) fn of(db: &Db) -> Result<Extent> {
        let snapshot = db.snapshot();
        let noted = |key| {
            let value = snapshot.get(bucket::META, key).map_err(broken)?;
            value.map_or(Ok(-1), |value| row_key(&value).map(|(revision, _)| revision.main))
        };
        let finished = noted(meta::FINISHED_COMPACT)?;
        let compacted = finished.max(noted(meta::SCHEDULED_COMPACT)?);
        let mut cursor = snapshot.cursor(bucket::KEY).map_err(broken)?;
        cursor.seek_last().map_err(broken)?;
        let last = cursor.prev().map_err(broken)?;
        let last_row = last.map_or(Ok(0), |(key, _)| row_key(&key).map(|(revision, _)| revision.main))?;
        // Compaction may have removed the newest rows. An empty store is at revision 1.
        Ok(Extent { revision: last_row.max(compacted).max(1), compacted, last_row, finished })
    }

    /// Whether a database has the same keys as the member that returned the hash. `None` if they cannot be compared:
    /// the database is compacted further than the member was, does not reach the revision, or had no key left.
    pub(crate) fn compare(self, db: &Db, record: &HashRecord) -> Result<Option<bool>> {
        Ok(self.hash(db, record)?.map(|hash| hash == record.hash))
    }

    /// The hash that a member with the keys of this database would have returned. `None` as in [`Extent::compare`].
    pub(crate) fn hash(self, db: &Db, record: &HashRecord) -> Result<Option<u32>> {
        if record.compacted < self.compacted || record.revision > self.revision {
            return Ok(None);
        }
        let snapshot = db.snapshot();
        let mut superseded = Superseded::find(&snapshot, self.finished, record)?;
        let mut cursor = snapshot.cursor(bucket::KEY).map_err(broken)?;
        let mut hash = crc32c::crc32c(bucket::KEY.as_bytes());
        while let Some((key, row)) = cursor.next_ref().map_err(broken)? {
            let (revision, tombstone) = row_key(key)?;
            if revision.main > record.revision {
                break;
            }
            if superseded.counts(revision, tombstone, row) {
                hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, key), row);
            }
        }
        // If no live key exists, etcd's hash also covers rows that a compaction left behind, which this database may
        // not have.
        Ok((superseded.lives || record.compacted < 0).then_some(hash))
    }
}

/// Finds rows up to the compacted revision that the hash leaves out because their keys have newer rows.
struct Superseded {
    compacted: i64,
    /// `rows` lists the superseded rows from this revision on. Below this revision, a row is superseded if its key is
    /// in `keys`.
    from: i64,
    /// Hashes of the keys that changed at `from` or later.
    keys: HashSet<u64>,
    /// Superseded rows, in descending order.
    rows: Vec<Revision>,
    hasher: RandomState,
    /// Whether a live key was found.
    lives: bool,
}

impl Superseded {
    fn find(snapshot: &Snapshot, finished: i64, record: &HashRecord) -> Result<Superseded> {
        let HashRecord { revision: newest, compacted, .. } = *record;
        let mut found = Superseded {
            compacted,
            from: finished.max(0),
            keys: HashSet::new(),
            rows: Vec::new(),
            hasher: RandomState::new(),
            lives: false,
        };
        if compacted < 0 {
            return Ok(found);
        }
        let mut cursor = snapshot.cursor(bucket::KEY).map_err(broken)?;
        cursor.seek(&Revision::new(newest.saturating_add(1), 0).encode()).map_err(broken)?;
        // If the newest revision deletes a key, etcd treats it as deleted, even if the same revision writes it again.
        let mut ended = HashSet::new();
        while let Some((key, row)) = cursor.prev().map_err(broken)? {
            let (revision, tombstone) = row_key(&key)?;
            if revision.main < newest {
                break;
            }
            if tombstone {
                ended.insert(found.fingerprint(&row));
            }
        }
        cursor.seek(&Revision::new(newest.saturating_add(1), 0).encode()).map_err(broken)?;
        while let Some((key, row)) = cursor.prev().map_err(broken)? {
            let (revision, tombstone) = row_key(&key)?;
            if revision.main < found.from {
                break;
            }
            let key = found.fingerprint(&row);
            let is_live = found.keys.insert(key) && !tombstone && !ended.contains(&key);
            found.lives |= is_live;
            if revision.main <= compacted && !is_live {
                found.rows.push(revision);
            }
        }
        Ok(found)
    }

    fn fingerprint(&self, row: &[u8]) -> u64 {
        self.hasher.hash_one(KeyValue::decode(row).unwrap_or_default().key)
    }

    /// Whether the hash includes a row. Must be called for all rows in ascending order.
    fn counts(&mut self, revision: Revision, tombstone: bool, row: &[u8]) -> bool {
        if revision.main > self.compacted {
            return true;
        }
        if revision.main >= self.from {
            let is_superseded = self.rows.pop_if(|lowest| *lowest == revision).is_some();
            return !(is_superseded || tombstone && revision.main == self.compacted);
        }
        let is_live = !tombstone && !self.keys.contains(&self.fingerprint(row));
        self.lives |= is_live;
        is_live
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, path::Path, sync::Arc};

    use bolt::Options;
    use mvcc::Store;
    use proptest::prelude::*;
    use types::Write;
    use vfs::SimDisk;

    use super::*;
    use crate::Time;

    type Rows = BTreeMap<(Revision, bool), Vec<u8>>;

    /// Each revision deletes or puts some of five keys, from revision 2 on.
    fn rows(history: &[Vec<(u8, bool)>]) -> Rows {
        let mut rows = Rows::new();
        let mut live = BTreeMap::<u8, (i64, i64)>::new();
        for (main, changes) in (2..).zip(history) {
            let mut sub = 0;
            let mut changed = Vec::new();
            for (key, is_put) in changes {
                if changed.contains(key) {
                    continue;
                }
                let name = [b'a' + key];
                let fields = match (is_put, live.remove(key)) {
                    (true, known) => {
                        let (create_revision, version) = known.unwrap_or((main, 0));
                        live.insert(*key, (create_revision, version + 1));
                        let version = version + 1;
                        KeyValue {
                            key: &name,
                            create_revision,
                            mod_revision: main,
                            version,
                            ..KeyValue::default()
                        }
                    }
                    (false, Some(_)) => KeyValue { key: &name, ..KeyValue::default() },
                    (false, None) => continue,
                };
                let mut row = Vec::new();
                fields.encode(&mut row);
                rows.insert((Revision::new(main, sub), !is_put), row);
                changed.push(*key);
                sub += 1;
            }
        }
        rows
    }

    fn database(rows: &Rows, finished: i64) -> Db {
        let mut db = Db::open(Arc::new(SimDisk::new()), Path::new("/db"), Options::default()).unwrap();
        db.create_bucket(bucket::KEY).unwrap();
        db.create_bucket(bucket::META).unwrap();
        for ((revision, tombstone), row) in rows {
            let key =
                if *tombstone { revision.encode_tombstone().to_vec() } else { revision.encode().to_vec() };
            db.apply(&Write::put(bucket::KEY, key, row.clone())).unwrap();
        }
        if finished >= 0 {
            let noted = Revision::new(finished, 0).encode().to_vec();
            db.apply(&Write::put(bucket::META, meta::FINISHED_COMPACT, noted)).unwrap();
        }
        db.commit().unwrap();
        db
    }

    /// The rows after a compaction: the newest row of each existing key.
    fn compacted(rows: &Rows, at: i64) -> Rows {
        let key = |row: &[u8]| KeyValue::decode(row).unwrap().key.to_vec();
        let newest: BTreeMap<Vec<u8>, Revision> = rows
            .iter()
            .filter(|((revision, _), _)| revision.main <= at)
            .map(|((revision, _), row)| (key(row), *revision))
            .collect();
        let stays = |((revision, tombstone), row): &(&(Revision, bool), &Vec<u8>)| {
            revision.main > at || (!tombstone && newest[&key(row)] == *revision)
        };
        rows.iter().filter(stays).map(|(at, row)| (*at, row.clone())).collect()
    }

    proptest! {
        #[test]
        fn hashes_are_those_of_a_store(
            history in proptest::collection::vec(proptest::collection::vec((0..5_u8, any::<bool>()), 1..4), 1..20),
            finished in -1..20_i64,
            compaction in -1..20_i64,
            behind in 0..20_i64,
        ) {
            let all = rows(&history);
            let last = all.keys().next_back().map_or(1, |(revision, _)| revision.main);
            let finished = if finished < 2 { -1 } else { finished.min(last) };
            let target = if compaction < 2 { finished } else { compaction.clamp(finished, last.max(finished)) };
            let newest = (last - behind).max(target).max(1);
            let (mut store, _) = Store::open(database(&all, -1).snapshot()).unwrap();
            if target >= 0 {
                store.compact(target).unwrap();
            }
            let right = store.hash_at_rest(newest).unwrap().hash;
            let db = database(&compacted(&all, finished), finished);
            let record = |hash| HashRecord { time: Time(0), revision: newest, compacted: target, hash };
            let extent = Extent::of(&db).unwrap();
            // After the rows are removed, the newest revision is unknown.
            if extent.revision >= newest {
                prop_assert!(matches!(extent.compare(&db, &record(right)).unwrap(), None | Some(true)));
                prop_assert!(matches!(extent.compare(&db, &record(right ^ 1)).unwrap(), None | Some(false)));
            }
        }
    }

    #[test]
    fn databases_with_more_compaction_cannot_be_compared() {
        let all = rows(&[vec![(0, true)], vec![(0, true)], vec![(1, true)]]);
        let db = database(&compacted(&all, 3), 3);
        let extent = Extent::of(&db).unwrap();
        assert_eq!((extent.revision, extent.compacted), (4, 3));
        let record = |revision, compacted| HashRecord { time: Time(0), revision, compacted, hash: 0 };
        assert_eq!(extent.compare(&db, &record(4, 2)).unwrap(), None);
        assert_eq!(extent.compare(&db, &record(5, 3)).unwrap(), None);
        assert_eq!(extent.compare(&db, &record(4, 3)).unwrap(), Some(false));
    }
}
