//! Builds the database of a restored member from a full backup and the changes after it.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use bolt::{BoltError, Db};
use keyspace::Class;
use prost::Message;
use proto::leasepb;
use snapshots::{
    LocalFile,
    ledger::{self, Contents, Ledger},
};
use types::{Revision, Write, bucket, bucket::meta};

use super::{Restore, amend::Amendment, fit::Staged, later, plan::Chosen, rows, users};
use crate::{
    HashRecord, Record, Time,
    archive::Archive,
    database::{self, compare::Extent},
    decide::catalogue::Choice,
    error::{Error, Result, file},
    full,
};

/// TTL in seconds for leases whose original TTL is not in the backup.
const LEASE_SECS: i64 = 3600;
/// Maximum number of deltas after the restored revision that are searched for TTLs.
const AHEAD_MAX: usize = 128;
/// Maximum number of leases without a known TTL that are named.
const NAMED_MAX: usize = 10;

/// A database that a new member can start from.
pub(super) struct Built {
    pub(super) staged: Staged,
    /// What the member must have.
    pub(super) contents: Contents,
    /// See [`super::Restored::leased`].
    pub(super) leased: u64,
    /// See [`super::Restored::amendment`].
    pub(super) amendment: Option<Amendment>,
    /// The revision up to which a compaction leaves only the restored keys.
    pub(super) settled: i64,
    /// See [`super::Restored::compared`].
    pub(super) compared: Option<HashRecord>,
    pub(super) users: users::InPlan,
    /// The last known time at which the restored revision was the newest.
    pub(super) time: Option<Time>,
    /// The newest quota that the lineage records.
    pub(super) quota: Option<i64>,
}

/// Builds the database in a file.
pub(super) fn build(
    restore: &Restore,
    archive: &Archive,
    chosen: &Chosen,
    to: &LocalFile,
    report: &dyn Fn(&str),
) -> Result<Built> {
    let choice = &chosen.choice;
    let mut rows = ledger::Builder::default();
    let mut db = fetch(archive, choice, to, &mut rows)?;
    let (mut metadata, keys) = rows::add(archive, choice, &mut db, rows)?;
    let (holder, users) = users::choose(restore, archive, choice, &mut metadata, chosen.users, report)?;
    users::replace(archive, &choice.full, &holder, &mut db, to)?;

    report("checking the keys");
    let extent = Extent::of(&db)?;
    let hash = metadata.hash.filter(|hash| hash.compacted >= extent.compacted);
    let mut writes = Vec::new();
    // The cluster may have been compacted after the full backup, but before the hash was taken. The restored member
    // needs the same compacted revision to return the same hash.
    if let Some(hash) = hash.or(choice.full.seal.hash).filter(|hash| hash.compacted > extent.compacted) {
        let revision = Revision::new(hash.compacted, 0).encode().to_vec();
        writes.push(Write::put(bucket::META, meta::SCHEDULED_COMPACT, revision));
    }
    let compared = match &hash {
        // The full backup itself was compared when it was taken.
        None => of_full(choice, extent, &keys),
        Some(hash) => compare(choice, extent, &keys, hash)?,
    };
    let staged = Staged { file: to.clone(), db, keys };
    let mut granted = std::mem::take(&mut metadata.granted);
    let look = |horizon| later::find(archive, choice, horizon, &staged, &mut granted, report);
    let amendment = chosen.horizon.map(look).transpose()?;
    let exact = Amendment::default();
    let changes = amendment.as_ref().unwrap_or(&exact);
    chosen.check_agrees(changes)?;
    let ttls = |missing: &[i64]| lease_ttls(archive, choice, missing, granted, report);
    let (staged, settled) = settle(staged, choice.revision, changes, writes, ttls)?;
    let fulls = archive.catalogue.history(choice.full.name.lineage).map_or(&[][..], |history| &history.fulls);
    Ok(Built {
        quota: fulls.iter().rev().find_map(|full| full.seal.quota),
        contents: staged.keys.contents(),
        leased: claims(&staged.keys),
        staged,
        amendment,
        settled,
        compared,
        users,
        time: metadata.time,
    })
}

/// Commits the amendment of a revision, further `writes`, and the leases that keys lack. `ttls` looks those up. Also returns
/// [`Built::settled`].
pub(super) fn settle(
    Staged { file, mut db, keys }: Staged,
    revision: i64,
    changes: &Amendment,
    mut writes: Vec<Write>,
    ttls: impl FnOnce(&[i64]) -> BTreeMap<i64, i64>,
) -> Result<(Staged, i64)> {
    let emptied = changes.emptied_leases(&keys);
    let mut missing = missing_leases(&db, &keys)?;
    missing.retain(|id| !emptied.contains(id));
    let granted = ttls(&missing);
    writes.extend(missing.iter().map(|id| {
        let lease =
            leasepb::Lease { id: *id, ttl: granted.get(id).copied().unwrap_or(LEASE_SECS), remaining_ttl: 0 };
        Write::put(bucket::LEASE, id.to_be_bytes().to_vec(), lease.encode_to_vec())
    }));
    writes.extend(emptied.iter().map(|id| Write::delete(bucket::LEASE, id.to_be_bytes().to_vec())));
    // No client sees this revision: an amended state always has its revisions raised.
    let amended_at = revision.saturating_add(1);
    let keys = changes.write(amended_at, &mut db, keys)?;
    writes.iter().try_for_each(|write| db.apply(write)).map_err(database::compact::broken)?;
    db.commit().map_err(database::compact::broken)?;
    // A compaction keeps the tombstones of its own revision.
    let settled = if changes.is_empty() { revision } else { amended_at.saturating_add(1) };
    Ok((Staged { file, db, keys }, settled))
}

/// See [`super::Restored::leased`].
pub(super) fn claims(keys: &Ledger) -> u64 {
    keys.leased().filter(|pair| Class::of(pair.key, true) == Class::Claim).count() as u64
}

pub(super) fn damaged(path: &Path) -> impl Fn(BoltError) -> Error {
    let path = path.display().to_string();
    move |error| Error::Damaged(format!("the database {path}: {error}"))
}

/// Compares the keys with a hash of the cluster. Returns the hash, unless they cannot be compared.
pub(super) fn compare(
    choice: &Choice,
    extent: Extent,
    keys: &Ledger,
    hash: &HashRecord,
) -> Result<Option<HashRecord>> {
    match extent.compare(keys, hash) {
        Some(false) => Err(differs(choice, hash)),
        equal => Ok(equal.map(|_| *hash)),
    }
}

fn differs(choice: &Choice, hash: &HashRecord) -> Error {
    let full = choice.full.revision();
    Error::Damaged(format!(
        "the backup differs from what the cluster had at revision {}: something is missing since revision {full}; \
         --revision {full} restores the last state known to be correct",
        hash.revision
    ))
}

/// The old cluster's hash that the full backup was verified against when it was taken.
fn of_full(choice: &Choice, extent: Extent, keys: &Ledger) -> Option<HashRecord> {
    let is_there = |hash: &HashRecord| hash.revision >= extent.compacted;
    let known = choice.full.seal.hash.filter(is_there)?;
    if !choice.full.form.age {
        return Some(known);
    }
    // The seal of an encrypted full backup does not contain the hash. It only says that the keys matched, so the hash
    // can be computed.
    extent.hash(keys, &known).map(|hash| HashRecord { hash, ..known })
}

/// Copies the full backup, compares it with its seal, and removes the digest at its end.
fn fetch(archive: &Archive, choice: &Choice, to: &LocalFile, rows: &mut ledger::Builder) -> Result<Db> {
    let layout = full::fetch(&archive.target, &choice.full, to, &mut |row| rows.add(row))?;
    let path = &to.path;
    let opened = to.open_as(vfs::OpenMode::ReadWrite).map_err(file(path))?;
    let len = opened.len().map_err(file(path))?;
    opened.set_len(len.saturating_sub(full::DIGEST_LEN)).map_err(file(path))?;
    database::open_checked(to, true, Some(layout))
}

/// The leases that keys refer to, but that the full backup lacks.
pub(super) fn missing_leases(db: &Db, keys: &Ledger) -> Result<Vec<i64>> {
    let named: BTreeSet<i64> = keys.leased().map(|pair| pair.lease).collect();
    let mut missing = Vec::new();
    for id in named {
        if db.snapshot().get(bucket::LEASE, &id.to_be_bytes()).map_err(database::compact::broken)?.is_none() {
            missing.push(id);
        }
    }
    Ok(missing)
}

/// Adds the TTLs of the missing leases to `granted`, which has those in the restored deltas.
fn lease_ttls(
    archive: &Archive,
    choice: &Choice,
    missing: &[i64],
    mut granted: BTreeMap<i64, i64>,
    report: &dyn Fn(&str),
) -> BTreeMap<i64, i64> {
    // The writer asks for a TTL after it has seen the key, so the answer is in a later delta.
    let deltas =
        archive.catalogue.history(choice.full.name.lineage).map_or(&[][..], |history| &history.deltas);
    for name in deltas.iter().filter(|delta| delta.first > choice.revision.saturating_add(1)).take(AHEAD_MAX)
    {
        if missing.iter().all(|id| granted.contains_key(id)) {
            break;
        }
        // The restore does not depend on these deltas.
        let _ = archive.read_records(*name, |records| {
            for record in records {
                if let Record::Lease { id, ttl } = *record {
                    granted.entry(id).or_insert(ttl);
                }
            }
            Ok(())
        });
    }
    let unknown: Vec<&i64> = missing.iter().filter(|id| !granted.contains_key(id)).collect();
    if let count @ 1.. = unknown.len() {
        report(&format!("leases that get a TTL of one hour, because the backup lacks theirs: {count}"));
        let ids: Vec<String> = unknown.iter().take(NAMED_MAX).map(|id| format!("{id:x}")).collect();
        let more = if count > NAMED_MAX { " ..." } else { "" };
        report(&format!("  if their holders are gone, revoke these leases: {}{more}", ids.join(" ")));
    }
    granted
}
