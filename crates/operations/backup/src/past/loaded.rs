//! Loads the keys of an earlier state into memory. That needs no database, and so takes less time than a restore: the
//! full backup is read once, and the changes after it are applied to a map.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bolt::Db;
use bytes::Bytes;
use proto::mvccpb::KeyValue;
use types::KeyRange;

use super::{Progress, Row, Source, blocking, open_full, pair_in, rows_in};
use crate::{
    Archive, Coverage, Record, Target, Time, Until,
    error::{Error, Result},
};

/// The keys with a prefix at one revision.
pub struct Loaded {
    /// The revision.
    pub revision: i64,
    /// The last time at which that revision was the newest, if a time was asked for.
    pub time: Option<Time>,
    /// In the order of their keys.
    pub pairs: Vec<KeyValue>,
}

impl Source {
    /// Loads the keys with a prefix, which must not be empty.
    ///
    /// # Errors
    /// As [`Source::state`].
    pub async fn load(&self, until: Until, prefix: &[u8], report: &dyn Fn(Progress)) -> Result<Loaded> {
        let range = KeyRange::new(prefix.to_vec(), client::prefix_end(prefix));
        let bytes = Arc::new(AtomicU64::new(0));
        let tick = || report(Progress::Read(bytes.load(Ordering::Relaxed)));
        let empty = || Newest { range: range.clone(), rows: BTreeMap::new(), bytes: Arc::clone(&bytes) };
        if let Source::Backup { target, lineage } = self.clone() {
            let newest = empty();
            match blocking(move || newest.of_backup(&target, until, lineage.as_deref()), &tick).await {
                Ok(Some(loaded)) => return Ok(loaded),
                // A restore knows how to do without an object, and what to say about it.
                Ok(None)
                | Err(
                    Error::Object { .. } | Error::Gone { .. } | Error::Target { .. } | Error::File { .. },
                ) => {}
                Err(error) => return Err(error),
            }
        }
        let state = self.state(until, report).await?;
        let mut newest = empty();
        let scan = move || {
            newest.scan(&state.db, state.revision)?;
            Ok(newest.finish(state.revision, state.time))
        };
        blocking(scan, &tick).await
    }
}

/// The newest row of each key in a range. Deletions are kept, because deltas may overlap.
struct Newest {
    range: KeyRange,
    rows: BTreeMap<Bytes, Row>,
    /// The size of all values that were read.
    bytes: Arc<AtomicU64>,
}

impl Newest {
    /// `None` if the newest state is wanted, and the backup has lost changes.
    fn of_backup(mut self, target: &Target, until: Until, lineage: Option<&str>) -> Result<Option<Loaded>> {
        let archive = Archive::read(target)?;
        let is_whole = || Coverage::gaps_of(&archive.catalogue).iter().all(|gap| !gap.is_lost);
        let (time, choice) = match until {
            Until::Time(time) => {
                archive.at_time(time, lineage).map(|(found, choice)| (Some(found.time), choice))?
            }
            Until::Revision(revision) => (None, archive.at_revision(revision, lineage)?),
            Until::Newest if lineage.is_none() && archive.catalogue.foreign.is_empty() && is_whole() => {
                (None, archive.newest()?)
            }
            Until::Newest => return Ok(None),
        };
        archive.check_unforked(choice.full.name.lineage, choice.revision)?;
        self.scan(&open_full(target, &choice.full)?, choice.revision)?;
        let wanted = choice.full.revision() + 1..=choice.revision;
        let mut add = |revision, is_deletion, row: &[u8]| {
            if wanted.contains(&revision)
                && let Some(pair) = pair_in(&self.range, row)?
            {
                self.add(Row { pair: KeyValue { mod_revision: revision, ..pair }, is_deletion });
            }
            Ok(())
        };
        for name in &choice.deltas {
            archive.read_records(*name, |records| {
                records.iter().try_for_each(|record| match *record {
                    Record::Revision { revision, mut rows } => {
                        rows.try_for_each(|(is_deletion, row)| add(revision, is_deletion, row))
                    }
                    Record::Newest { at, tombstone, row } => add(at.main, tombstone, row),
                    _ => Ok(()),
                })
            })?;
        }
        Ok(Some(self.finish(choice.revision, time)))
    }

    /// Adds the rows of a database up to a revision.
    fn scan(&mut self, db: &Db, last: i64) -> Result<()> {
        let range = self.range.clone();
        for row in rows_in(db, &range)? {
            let row = row?;
            if row.pair.mod_revision > last {
                break;
            }
            self.add(row);
        }
        Ok(())
    }

    fn add(&mut self, row: Row) {
        self.bytes.fetch_add(row.pair.value.len() as u64, Ordering::Relaxed);
        if self.rows.get(&row.pair.key).is_none_or(|known| known.pair.mod_revision <= row.pair.mod_revision) {
            self.rows.insert(row.pair.key.clone(), row);
        }
    }

    fn finish(self, revision: i64, time: Option<Time>) -> Loaded {
        let pairs = self.rows.into_values().filter(|row| !row.is_deletion).map(|row| row.pair).collect();
        Loaded { revision, time, pairs }
    }
}
