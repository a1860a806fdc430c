//! Gives a restored database the users, roles and permissions as of the restored state, or reports that it cannot.

use bolt::Db;
use snapshots::LocalFile;

use super::rows::DeltaMetadata;
use crate::{
    Full, Record, Time,
    archive::Archive,
    database::users::Users,
    decide::{
        catalogue::Choice,
        delta::users_copy,
        names::Name,
        users::{Changes, Holder, UsersFrom, UsersVersion},
    },
    error::{Error, Result},
    full,
    location::Draft,
};

/// Maximum number of deltas to read beyond the restored revision. The first release noticed changes of users up to ten
/// seconds late.
const AHEAD_MAX: usize = 16;

/// Which users to restore.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wanted {
    /// The users as of the restored revision, or as of the time if one is given.
    OfMoment(Option<Time>),
    /// The users with which the other members were restored; see [`Holder::in_plan`].
    OfPlan(Time),
}

/// Chooses the object whose users are restored.
pub(super) fn choose<'a>(
    archive: &'a Archive,
    choice: &'a Choice,
    metadata: &mut DeltaMetadata,
    wanted: Wanted,
    report: &dyn Fn(&str),
) -> Result<Holder<'a>> {
    let history = archive.catalogue.history(choice.full.name.lineage);
    let fulls = history.map_or(&[][..], |history| &history.fulls);
    let time = match wanted {
        Wanted::OfMoment(time) => time,
        Wanted::OfPlan(planned) => {
            let find = |users: &Changes| users.holders(fulls).find(|holder| holder.in_plan() == planned);
            find_copies(archive, choice, &mut metadata.users, |users| find(users).is_some());
            let gone =
                "the plan takes its users from a part of the backup which is gone: restore all members again";
            return find(&metadata.users).ok_or_else(|| Error::Missing(gone.to_owned()));
        }
    };
    let is_known = read_ahead(archive, choice, metadata);
    let choose = |users: &Changes| users.choose(&choice.full, fulls, choice.revision, time);
    find_copies(archive, choice, &mut metadata.users, |users| {
        matches!(choose(users), UsersFrom::Base | UsersFrom::Later { holder: Holder::Delta(..), .. })
    });
    let state = history.and_then(|history| history.state);
    let passed =
        state.filter(|state| state.revision <= choice.revision && time.is_none_or(|time| state.time <= time));
    let last_change = passed.and_then(|state| state.users_delta);
    metadata.users.references.named.extend(last_change.map(|delta| UsersVersion::from_number(delta.version)));
    let is_outdated = |holder: Holder<'_>| {
        passed.and_then(|state| state.users) > Some(holder.version().number())
            || metadata.users.references.lack_change_after(holder.version())
    };
    let base = Holder::Full(&choice.full);
    let holder = match choose(&metadata.users) {
        UsersFrom::Lost { holder, since } => return Ok(lost(holder, since, report)),
        UsersFrom::Base if is_outdated(base) => return Ok(lost(base, choice.full.revision(), report)),
        UsersFrom::Later { holder, since } if is_outdated(holder) => return Ok(lost(holder, since, report)),
        UsersFrom::Base => base,
        UsersFrom::Later { holder, since } => {
            if let Holder::Full(full) = holder {
                report(&format!(
                    "users, roles or permissions were changed after revision {since}: they are restored from the full backup at {}",
                    full.time()
                ));
            }
            holder
        }
    };
    // A later full backup with the same users confirms that the users have not changed.
    let confirms = |later: &Full| later.revision() >= choice.revision && later.users() == holder.version();
    if !is_known && !fulls.iter().any(confirms) {
        let time = metadata.checked_users.map_or(time_of(holder), |(_, time)| time.max(time_of(holder)));
        report(&format!(
            "Warning: if users, roles or permissions were changed after {time}, the backup may lack those changes"
        ));
    }
    Ok(holder)
}

/// Whether the newest state of the backup is a later one, with other users than the `restored` version.
pub(super) fn have_changed(archive: &Archive, choice: &Choice, restored: UsersVersion) -> bool {
    let Some(newest) = archive.catalogue.restorable() else { return false };
    let last = archive.last_users(newest);
    if newest.lineage == choice.full.name.lineage { last > restored } else { last != restored }
}

/// The object has all changes of users up to this time.
fn time_of(holder: Holder<'_>) -> Time {
    match holder {
        Holder::Full(full) => full.time(),
        Holder::Delta(name, _) => name.time,
    }
}

fn lost<'a>(holder: Holder<'a>, since: i64, report: &dyn Fn(&str)) -> Holder<'a> {
    report(&format!(
        "Warning: users, roles or permissions were changed after revision {since}, and the backup lacks this change. \
         They are restored as they were at {}: check them before clients connect",
        time_of(holder)
    ));
    holder
}

/// A copy can be in a later delta than its change.
fn find_copies(archive: &Archive, choice: &Choice, users: &mut Changes, is_found: impl Fn(&Changes) -> bool) {
    let Some(history) = archive.catalogue.history(choice.full.name.lineage) else { return };
    let next_state = history.thinned.iter().filter(|state| state.first == choice.revision.saturating_add(1));
    let later = history.deltas.iter().filter(|delta| delta.first > choice.revision.saturating_add(1));
    for name in next_state.chain(later.take(2 * AHEAD_MAX)) {
        if is_found(users) {
            return;
        }
        // Without the copy, the caller warns or fails.
        let _ = archive.read_records(*name, |records| {
            records.iter().for_each(|record| users.add_copy(*name, record));
            Ok(())
        });
    }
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
            metadata.hear_users(*name, records);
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

/// Gives the database of the full backup `base` the users, roles and permissions that `holder` has.
pub(super) fn replace(
    archive: &Archive,
    base: &Full,
    holder: &Holder<'_>,
    db: &mut Db,
    beside: &LocalFile,
) -> Result<()> {
    let users = match *holder {
        Holder::Full(full) if full == base => return Ok(()),
        Holder::Full(full) => {
            let spare = Draft(beside.beside("users"));
            Users::read(&full::open(&archive.target, full, || Ok(spare.0.clone()), &mut |_| {})?.snapshot())?
        }
        Holder::Delta(name, version) => archive.delta(name, |records| {
            let damaged =
                || archive.target.damaged(&Name::Delta(name), "its users cannot be read".to_owned());
            users_copy(records, version).and_then(|copy| Users::unpack(&copy)).ok_or_else(damaged)
        })?,
    };
    users.write(db)
}
