//! Gives a restored database the users, roles and permissions as of the restored state, or reports that it cannot.

use bolt::{BoltError, Db};
use snapshots::LocalFile;
use types::{Write, bucket};

use super::{build::damaged, rows::DeltaMetadata};
use crate::{
    Full, Record, Time,
    archive::Archive,
    database,
    decide::{catalogue::Choice, users::UsersFrom},
    error::{Error, Result, file},
    full,
};

/// Maximum number of deltas to read beyond the restored revision. The first release noticed changes of users up to ten
/// seconds late.
const AHEAD_MAX: usize = 16;

/// Which users to restore.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wanted {
    /// The users as of the restored revision, or as of the time if one is given.
    OfMoment(Option<Time>),
    /// The users of the full backup that was taken at this time. The other members were restored with these users.
    OfFull(Time),
}

/// Chooses the full backup whose users are restored.
pub(super) fn choose(
    archive: &Archive,
    choice: &Choice,
    metadata: &mut DeltaMetadata,
    wanted: Wanted,
    report: &dyn Fn(&str),
) -> Result<Full> {
    let history = archive.catalogue.history(choice.full.name.lineage);
    let fulls = history.map_or(&[][..], |history| &history.fulls);
    let time = match wanted {
        Wanted::OfMoment(time) => time,
        Wanted::OfFull(time) => {
            let gone = || {
                Error::Missing(format!(
                    "the plan takes its users from the full backup of {time}, which is gone"
                ))
            };
            return fulls.iter().find(|full| full.time() == time).cloned().ok_or_else(gone);
        }
    };
    let is_known = read_ahead(archive, choice, metadata);
    let full = match metadata.users.choose(&choice.full, fulls, choice.revision, time) {
        UsersFrom::Base => &choice.full,
        UsersFrom::Later { full, since } => {
            report(&format!(
                "users, roles or permissions were changed after revision {since}: they are restored from the full backup at {}",
                full.time()
            ));
            full
        }
        UsersFrom::Lost { full, since } => {
            report(&format!(
                "Warning: users, roles or permissions were changed after revision {since}, and the backup lacks this change. \
                 They are restored as they were at {}: check them before clients connect",
                full.time()
            ));
            return Ok(full.clone());
        }
    };
    // A later full backup with the same users confirms that the users have not changed.
    let confirms = |later: &Full| later.revision() >= choice.revision && later.users() == full.users();
    if !is_known && !fulls.iter().any(confirms) {
        let time = metadata.checked_users.map_or(full.time(), |(_, time)| time.max(full.time()));
        report(&format!(
            "Warning: if users, roles or permissions were changed after {time}, the backup may lack those changes"
        ));
    }
    Ok(full.clone())
}

/// Adds the changes of users that were noticed after the restored revision was stored. Returns whether the writer has checked
/// the users since that revision was written.
fn read_ahead(archive: &Archive, choice: &Choice, metadata: &mut DeltaMetadata) -> bool {
    let Some(history) = archive.catalogue.history(choice.full.name.lineage) else { return false };
    let is_known = |metadata: &DeltaMetadata| {
        metadata.checked_users.is_some_and(|(revision, _)| revision >= choice.revision)
    };
    let later = history.deltas.iter().filter(|delta| delta.first > choice.revision.saturating_add(1));
    let mut reached = choice.deltas.iter().map(|delta| delta.last).max().unwrap_or(choice.revision);
    for (at, name) in later.enumerate() {
        if is_known(metadata) || at == AHEAD_MAX {
            return true;
        }
        let hear = |records: &[Record<'_>]| {
            metadata.hear_users(records);
            Ok(())
        };
        // The restore does not depend on these deltas.
        if name.first > reached.saturating_add(1) || archive.read_records(*name, hear).is_err() {
            return false;
        }
        reached = reached.max(name.last);
    }
    let is_recorded =
        history.origin.is_some() && history.state.is_some_and(|state| state.revision == choice.revision);
    is_known(metadata) || is_recorded
}

/// Replaces the users, roles and permissions of a database with the ones in a full backup.
pub(super) fn replace(archive: &Archive, full: &Full, db: &mut Db, beside: &LocalFile) -> Result<()> {
    let other = beside.beside("users");
    full::fetch(&archive.target, full, &other)?;
    let broken = damaged(&other.path);
    let theirs = database::open(&other, false)?;
    for name in [bucket::AUTH, bucket::AUTH_USERS, bucket::AUTH_ROLES] {
        let rows = |db: &Db| -> std::result::Result<Vec<_>, BoltError> {
            let mut cursor = db.snapshot().cursor(name)?;
            std::iter::from_fn(|| cursor.next().transpose()).collect()
        };
        for (key, _) in rows(db).map_err(&broken)? {
            db.apply(&Write::delete(name, key)).map_err(&broken)?;
        }
        for (key, value) in rows(&theirs).map_err(&broken)? {
            db.apply(&Write::put(name, key, value)).map_err(&broken)?;
        }
    }
    db.commit().map_err(&broken)?;
    drop(theirs);
    std::fs::remove_file(&other.path).map_err(file(&other.path))
}
