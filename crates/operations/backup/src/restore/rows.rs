//! Applies the changes after a full backup, up to the restored revision.

use std::collections::BTreeMap;

use bolt::Db;
use types::{Revision, Write, bucket};

use crate::{
    HashRecord, Record, Time,
    archive::Archive,
    database::compact::{broken, compact},
    decide::{catalogue::Choice, users::Changes},
    error::{Error, Result},
};

/// The database commits after this many bytes of changes.
const COMMIT_BYTES: usize = 64 << 20;

/// The information in deltas other than changes.
#[derive(Debug, Default)]
pub(crate) struct DeltaMetadata {
    /// Leases with their granted TTL in seconds.
    pub(crate) granted: BTreeMap<i64, i64>,
    /// The newest hash from a member that covers only restored revisions.
    pub(crate) hash: Option<HashRecord>,
    /// The changes of users.
    pub(crate) users: Changes,
    /// The last revision after which the writer checked the users, and the time of that check.
    pub(crate) checked_users: Option<(i64, Time)>,
    /// The last time at which the restored revision was the newest.
    pub(crate) time: Option<Time>,
}

/// Adds all revisions after the full backup to its database.
pub(crate) fn add(archive: &Archive, choice: &Choice, db: &mut Db) -> Result<DeltaMetadata> {
    let (mut metadata, mut waiting) = (DeltaMetadata::default(), 0);
    for name in &choice.deltas {
        archive.read_records(*name, |records| {
            metadata.hear_users(records);
            for record in records {
                waiting += metadata.hear(record, choice, db)?;
            }
            Ok(())
        })?;
        if waiting >= COMMIT_BYTES {
            waiting = 0;
            db.commit().map_err(broken)?;
        }
    }
    db.commit().map_err(broken)?;
    if let Some(at) = choice.reduced {
        compact(db, at)?;
    }
    Ok(metadata)
}

impl DeltaMetadata {
    /// Collects the information about users from the records of a delta.
    pub(crate) fn hear_users(&mut self, records: &[Record<'_>]) {
        // Deltas without stamps come from the first release, in which a recorded time does not imply that the users
        // were checked.
        let is_checked = matches!(records.last(), Some(Record::Stamp(_)));
        for record in records {
            self.users.add(record);
            if let (Record::Moments(moments), true) = (record, is_checked) {
                self.checked_users = self.checked_users.max(Some((moments.revision, moments.until)));
            }
        }
    }

    /// Processes a record. Returns the number of bytes that it added to the database.
    fn hear(&mut self, record: &Record<'_>, choice: &Choice, db: &mut Db) -> Result<usize> {
        let (first, last) = (choice.full.revision() + 1, choice.revision);
        // Returns the size of the row.
        let mut put = |at: Revision, tombstone: bool, row: &[u8]| {
            let key = if tombstone { at.encode_tombstone().to_vec() } else { at.encode().to_vec() };
            db.apply(&Write::put(bucket::KEY, key, row.to_vec())).map_err(broken)?;
            Ok::<_, Error>(row.len())
        };
        let mut added = 0;
        match *record {
            Record::Revision { revision, rows } if (first..=last).contains(&revision) => {
                for (sub, (tombstone, row)) in rows.enumerate() {
                    let at = Revision::new(revision, i64::try_from(sub).unwrap_or(i64::MAX));
                    added += put(at, tombstone, row)?;
                }
            }
            Record::Newest { at, tombstone, row } if (first..=last).contains(&at.main) => {
                added = put(at, tombstone, row)?;
            }
            Record::Lease { id, ttl } => {
                self.granted.insert(id, ttl);
            }
            Record::Hash(hash) if (first..=last).contains(&hash.revision) => {
                self.hash = self.hash.filter(|known| known.revision > hash.revision).or(Some(hash));
            }
            Record::Moments(moments) if moments.revision == last => {
                self.time = self.time.max(Some(moments.until));
            }
            _ => {}
        }
        Ok(added)
    }
}
