//! Compares all keys of a database with a hash that a member returned for `HashKV`.

use bolt::Db;
use snapshots::ledger::Ledger;
use types::{Revision, bucket, bucket::meta};

use super::broken;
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
        Ok(Extent { revision: last_row.max(compacted).max(1), compacted, last_row })
    }

    /// Whether a database has the same keys as the member that returned the hash. `None` if they cannot be compared:
    /// the database is compacted further than the member was, does not reach the revision, or had no key left.
    pub(crate) fn compare(self, keys: &Ledger, record: &HashRecord) -> Option<bool> {
        self.hash(keys, record).map(|hash| hash == record.hash)
    }

    /// The hash that a member with the keys of this database would have returned. `None` as in [`Extent::compare`].
    pub(crate) fn hash(self, keys: &Ledger, record: &HashRecord) -> Option<u32> {
        let is_covered = self.compacted <= record.compacted && record.revision <= self.revision;
        is_covered.then(|| keys.hash(record.revision, record.compacted)).flatten()
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, path::Path, sync::Arc};

    use bolt::Options;
    use mvcc::{KeyValue, Store};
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
            let keys = crate::database::rows(&db).unwrap().finish();
            // Neither the order of the rows nor a repetition matters.
            let mut backwards = snapshots::ledger::Builder::default();
            for ((at, is_tombstone), row) in all.iter().rev().chain(&all) {
                backwards.add(&snapshots::walk::Row::new(*at, *is_tombstone, row).unwrap());
            }
            let mut backwards = backwards.finish();
            prop_assert!(backwards.hash(newest, target).is_none_or(|hash| hash == right));
            prop_assert_eq!(backwards.contents(), keys.contents());
            backwards.compact(target);
            let kept = compacted(&all, target);
            let kept = all.keys().filter(|row| kept.contains_key(row) || row.0.main == target);
            let names = kept.map(|(at, is_tombstone)| snapshots::ledger::row_name(*at, *is_tombstone));
            prop_assert!(backwards.into_rows().iter().map(|row| row.name()).eq(names));
            // After the rows are removed, the newest revision is unknown.
            if extent.revision >= newest {
                prop_assert!(matches!(extent.compare(&keys, &record(right)), None | Some(true)));
                prop_assert!(matches!(extent.compare(&keys, &record(right ^ 1)), None | Some(false)));
            }
        }
    }

    #[test]
    fn databases_with_more_compaction_cannot_be_compared() {
        let all = rows(&[vec![(0, true)], vec![(0, true)], vec![(1, true)]]);
        let db = database(&compacted(&all, 3), 3);
        let extent = Extent::of(&db).unwrap();
        let keys = crate::database::rows(&db).unwrap().finish();
        assert_eq!((extent.revision, extent.compacted), (4, 3));
        let record = |revision, compacted| HashRecord { time: Time(0), revision, compacted, hash: 0 };
        assert_eq!(extent.compare(&keys, &record(4, 2)), None);
        assert_eq!(extent.compare(&keys, &record(5, 3)), None);
        assert_eq!(extent.compare(&keys, &record(4, 3)), Some(false));
    }
}
