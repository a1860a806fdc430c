//! Reads what the backup has after the restored moment, for [`Follower`].

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use bolt::Db;
use bytes::Bytes;
use mvcc::KeyValue;
use prost::Message;
use proto::leasepb;
use snapshots::LocalFile;
use types::{Revision, bucket};

use super::{amend::Amendment, build::damaged, fit::Staged};
use crate::{
    Full, Horizon, Record,
    archive::Archive,
    decide::{
        catalogue::Choice,
        later::{
            Change, Follower,
            route::{self, Position, Source, Step},
        },
        names::{DeltaName, FullName, Name},
    },
    error::{Error, Result},
    full,
    location::Draft,
};

/// The search ends at this many objects that cannot be read.
const UNREADABLE_MAX: usize = 32;
/// Maximum number of new listings in a row that bring the search no further.
const LISTINGS_MAX: u32 = 3;

/// Finds how the keys of the moment must be amended. `ttls` gets the TTLs that are seen for their leases. Full backups that
/// cannot be read in place are fetched to a file beside the database.
///
/// # Errors
/// If the location does not answer. Single objects that cannot be read are reported, and count as missing: they may be
/// the reason why an earlier moment is restored.
pub(super) fn find(
    archive: &Archive,
    choice: &Choice,
    horizon: Horizon,
    Staged { file, db, keys }: &Staged,
    ttls: &mut BTreeMap<i64, i64>,
    report: &dyn Fn(&str),
) -> Result<Amendment> {
    let moment =
        Position { lineage: choice.full.name.lineage, revision: choice.revision, is_after_gap: false };
    let existed = |key: &[u8]| keys.written_at(key).is_some();
    let mut reader = Reader {
        follower: Follower::new(&existed, keys.leased()),
        at: moment,
        leases: keys.leased().map(|pair| pair.lease).collect(),
        ttls,
        last_full: None,
        scratch: file.beside("later"),
        report,
    };
    let fork =
        archive.catalogue.history(moment.lineage).and_then(|history| archive.overlapping_fork(history));
    if let Some(fork) = &fork {
        report(&format!("Warning: {}; --side chooses the one whose later changes count", fork.text()));
    }
    let mut archive = Cow::Borrowed(archive);
    let mut unreadable = Vec::new();
    let mut listings = 0;
    while unreadable.len() < UNREADABLE_MAX {
        let before = reader.at;
        let Err((name, error)) = reader.read(&archive, moment, horizon) else { break };
        if reader.at != before {
            listings = 0;
        }
        match error {
            // A writer may have merged or pruned it. If the whole location fails, so does the listing.
            Error::Gone { .. } | Error::Target { .. } if listings < LISTINGS_MAX => {
                listings += 1;
                let listed = Archive::read(&archive.target)?.on_chosen_side()?;
                archive = Cow::Owned(listed.without(unreadable.clone()));
            }
            // `Misused` is a private key that does not fit.
            Error::Gone { .. } | Error::Target { .. } | Error::Object { .. } | Error::Misused(_) => {
                report(&format!("Warning: later changes cannot be read: {error}"));
                listings = 0;
                unreadable.push((*name, error.reason()));
                archive = Cow::Owned(archive.without(unreadable.clone()));
            }
            error => return Err(error),
        }
    }
    let mut amendment = Amendment::of(&reader.follower, db, keys)?;
    amendment.seen_until = (reader.at != moment).then_some(reader.at.revision);
    amendment.is_partial = reader.at.is_after_gap || !unreadable.is_empty() || fork.is_some();
    Ok(amendment)
}

struct Reader<'a> {
    follower: Follower<'a>,
    at: Position,
    /// The leases of the moment's keys.
    leases: BTreeSet<i64>,
    ttls: &'a mut BTreeMap<i64, i64>,
    last_full: Option<FullName>,
    scratch: LocalFile,
    report: &'a dyn Fn(&str),
}

impl Reader<'_> {
    /// Reads from the present position to the horizon. An error comes with its object, and the reader can go on.
    fn read(
        &mut self,
        archive: &Archive,
        moment: Position,
        horizon: Horizon,
    ) -> std::result::Result<(), (Box<Name>, Error)> {
        for step in route::steps(&archive.catalogue, self.at, horizon) {
            match step.source {
                Source::Changes(name) => {
                    self.changes(archive, name, step).map_err(|error| (Name::Delta(name).into(), error))?;
                }
                Source::Full(full) => {
                    self.full(archive, full, Some(step.after))
                        .map_err(|error| (full.object().into(), error))?;
                }
            }
            self.at = step.to;
        }
        match route::newest_full(&archive.catalogue, moment, horizon) {
            Some(full) if self.follower.needs_leases() && self.last_full != Some(full.name) => {
                self.full(archive, full, None).map_err(|error| (full.object().into(), error))
            }
            _ => Ok(()),
        }
    }

    fn changes(&mut self, archive: &Archive, name: DeltaName, step: Step<'_>) -> Result<()> {
        let is_wanted = |revision: i64| step.after < revision && revision <= step.to.revision;
        archive.delta(name, |records| {
            let mut rows = Vec::new();
            for record in records {
                match *record {
                    Record::Revision { revision, rows: all } if is_wanted(revision) => {
                        let numbered = (0..).zip(all);
                        rows.extend(
                            numbered.map(|(sub, (gone, row))| (Revision::new(revision, sub), gone, row)),
                        );
                    }
                    Record::Newest { at, tombstone, row } if is_wanted(at.main) => {
                        rows.push((at, tombstone, row));
                    }
                    Record::Lease { id, ttl } if self.leases.contains(&id) => {
                        self.ttls.entry(id).or_insert(ttl);
                    }
                    _ => {}
                }
            }
            rows.chunk_by(|one, other| one.0.main == other.0.main).for_each(|rows| self.revision(rows));
            Ok(())
        })
    }

    fn revision(&mut self, rows: &[(Revision, bool, impl AsRef<[u8]>)]) {
        let changes: Vec<Change<'_>> =
            rows.iter().map(|(at, is_deletion, row)| change(*at, *is_deletion, row.as_ref())).collect();
        self.follower.revision(&changes);
    }

    /// Reads the leases of a full backup; with `after`, also its changes after that revision, and its keys.
    fn full(&mut self, archive: &Archive, full: &Full, after: Option<i64>) -> Result<()> {
        (self.report)(&format!("looking for later changes in the full backup at {}", full.time()));
        let fetched = Draft(self.scratch.clone());
        let db = full::open(&archive.target, full, || Ok(fetched.0.clone()), &mut |_| {})?;
        let broken = damaged(&fetched.0.path);
        if let Some(after) = after {
            self.rows(&db, after).map_err(&broken)?;
        }
        let mut living = BTreeSet::new();
        let mut cursor = db.snapshot().cursor(bucket::LEASE).map_err(&broken)?;
        while let Some((_, row)) = cursor.next_ref().map_err(&broken)? {
            if let Ok(lease) = leasepb::Lease::decode(row)
                && self.leases.contains(&lease.id)
            {
                living.insert(lease.id);
                self.ttls.entry(lease.id).or_insert(lease.ttl);
            }
        }
        self.follower.leases(|id| living.contains(&id));
        self.last_full = Some(full.name);
        Ok(())
    }

    fn rows(&mut self, db: &Db, after: i64) -> std::result::Result<(), bolt::BoltError> {
        let mut existing = BTreeMap::new();
        // The rows of one revision.
        let mut rows: Vec<(Revision, bool, Bytes)> = Vec::new();
        let mut cursor = db.snapshot().cursor(bucket::KEY)?;
        while let Some((name, row)) = cursor.next()? {
            let Some((at, is_deletion)) = Revision::decode(&name) else { continue };
            let found = change(at, is_deletion, &row);
            let key = found.pair.key;
            if is_deletion {
                existing.remove(key);
            } else if self.follower.follows(key) {
                // A copy, because the row would keep its whole page in memory.
                existing.insert(key.to_vec(), row.to_vec());
            }
            if at.main <= after {
                self.follower.note(&found);
                continue;
            }
            if rows.first().is_some_and(|first| first.0.main != at.main) {
                self.revision(&rows);
                rows.clear();
            }
            rows.push((at, is_deletion, row));
        }
        self.revision(&rows);
        let pairs: Vec<KeyValue<'_>> = existing.values().filter_map(|row| KeyValue::decode(row)).collect();
        self.follower.state(&pairs);
        Ok(())
    }
}

fn change(at: Revision, is_deletion: bool, row: &[u8]) -> Change<'_> {
    // The checksum of the object has been verified.
    Change { sub: at.sub, is_deletion, pair: KeyValue::decode(row).unwrap_or_default() }
}
