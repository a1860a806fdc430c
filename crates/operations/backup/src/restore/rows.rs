//! Applies the changes after a full backup, up to the restored revision.

use std::collections::BTreeMap;

use bolt::{Db, Snapshot};
use snapshots::{
    ledger::{self, Ledger, row_name},
    walk::Row,
};
use types::{Revision, Write, bucket};

use crate::{
    Fork, HashRecord, Record, Time,
    archive::Archive,
    database::{
        COMMIT_BYTES,
        compact::{broken, compact},
    },
    decide::{
        catalogue::Choice,
        names::{DeltaName, Name},
        users::Changes,
    },
    error::{Error, Result},
};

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

/// Adds all revisions after the full backup to its database, which has these `rows`.
pub(crate) fn add(
    archive: &Archive,
    choice: &Choice,
    db: &mut Db,
    mut rows: ledger::Builder,
) -> Result<(DeltaMetadata, Ledger)> {
    let mut waiting = 0;
    let metadata = read(archive, choice, &db.snapshot(), &mut |row| {
        put(db, &mut rows, row)?;
        waiting += row.bytes.len();
        if waiting >= COMMIT_BYTES {
            waiting = 0;
            db.commit().map_err(broken)?;
        }
        Ok(())
    })?;
    db.commit().map_err(broken)?;
    let mut keys = rows.finish();
    // Without this, a member restored from reduced changes would count versions wrongly until its next start.
    if let Some(at) = choice.reduced {
        compact(db, at, &keys.compact(at))?;
    }
    Ok((metadata, keys))
}

/// Writes a row to a database and to its ledger.
pub(super) fn put(db: &mut Db, rows: &mut ledger::Builder, row: &Row<'_>) -> Result<()> {
    rows.add(row);
    db.apply(&Write::put(bucket::KEY, row_name(row.at, row.is_tombstone), row.bytes.to_vec())).map_err(broken)
}

/// Receives the rows of deltas. Deltas overlap, so a row may come twice.
type Visit<'a> = &'a mut dyn FnMut(&Row<'_>) -> Result<()>;

/// Shows each row after the `full` backup to `visit`.
pub(super) fn read(
    archive: &Archive,
    choice: &Choice,
    full: &Snapshot,
    visit: Visit<'_>,
) -> Result<DeltaMetadata> {
    let mut metadata = DeltaMetadata::default();
    let mut history = OneHistory::new(choice);
    for name in &choice.deltas {
        archive.read_records(*name, |records| {
            history.check(*name, records, full)?;
            metadata.hear_users(*name, records);
            records.iter().try_for_each(|record| metadata.hear(record, choice, visit))
        })?;
    }
    Ok(metadata)
}

/// Checks that each delta continues the full backup and the deltas before it.
struct OneHistory<'a> {
    choice: &'a Choice,
    /// For each revision and chain, the hash and the object that has recorded it.
    hashes: BTreeMap<(i64, u32), (u32, Name)>,
}

impl OneHistory<'_> {
    fn new(choice: &Choice) -> OneHistory<'_> {
        let hashes = choice
            .full
            .seal
            .link
            .map(|link| ((link.revision, link.chain), (link.hash, choice.full.object())));
        OneHistory { choice, hashes: hashes.into_iter().collect() }
    }

    fn check(&mut self, name: DeltaName, records: &[Record<'_>], snapshot: &Snapshot) -> Result<()> {
        let forked = |revision, other: &Name| {
            let objects = [other.to_string(), Name::Delta(name).to_string()];
            Err(Error::Forked(Fork { lineage: name.lineage, revision, objects }.into()))
        };
        let full = &self.choice.full;

        // Deltas come in the order of their first revisions.
        self.hashes = self.hashes.split_off(&(name.first.saturating_sub(1), 0));
        for record in records {
            match *record {
                Record::Link(link) if link.revision <= self.choice.revision => {
                    let known = self.hashes.entry((link.revision, link.chain));
                    let (hash, other) = known.or_insert((link.hash, Name::Delta(name)));
                    if *hash != link.hash {
                        return forked(link.revision, other);
                    }
                }
                Record::Revision { revision, rows }
                    if full.seal.compacted < revision && revision <= full.revision() =>
                {
                    for (sub, (tombstone, row)) in (0..).zip(rows) {
                        let key = row_name(Revision::new(revision, sub), tombstone);
                        if snapshot.get(bucket::KEY, &key).map_err(broken)?.as_deref() != Some(row) {
                            return forked(revision, &full.object());
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

impl DeltaMetadata {
    /// Collects the information about users from the records of a delta.
    pub(crate) fn hear_users(&mut self, name: DeltaName, records: &[Record<'_>]) {
        // Deltas without stamps come from the first release, in which a recorded time does not imply that the users
        // were checked.
        let is_checked = matches!(records.last(), Some(Record::Stamp(_)));
        for record in records {
            self.users.add(name, record);
            if let (Record::Moments(moments), true) = (record, is_checked) {
                self.checked_users = self.checked_users.max(Some((moments.revision, moments.until)));
            }
        }
    }

    fn hear(&mut self, record: &Record<'_>, choice: &Choice, visit: Visit<'_>) -> Result<()> {
        let first = choice.full.revision() + 1;
        let last = choice.revision;
        let mut put =
            |at, tombstone, row: &[u8]| visit(&Row::new(at, tombstone, row).map_err(Error::Damaged)?);
        match *record {
            Record::Revision { revision, rows } if (first..=last).contains(&revision) => {
                for (sub, (tombstone, row)) in rows.enumerate() {
                    let at = Revision::new(revision, i64::try_from(sub).unwrap_or(i64::MAX));
                    put(at, tombstone, row)?;
                }
            }
            Record::Newest { at, tombstone, row } if (first..=last).contains(&at.main) => {
                put(at, tombstone, row)?;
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
        Ok(())
    }
}
