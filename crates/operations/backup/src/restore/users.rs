//! Gives a restored database the users, roles and permissions as of the restored state, or the newest ones.

use bolt::Db;
use snapshots::LocalFile;

use super::{Restore, RestoreDoubt, Until, UsersChoice, rows::DeltaMetadata};
use crate::{
    Full, History, Record, Time,
    archive::Archive,
    database::users::Users,
    decide::{
        catalogue::Choice,
        delta::users_copy,
        names::{DeltaName, Name},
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
    /// The users with which the other members were restored.
    OfPlan(InPlan),
}

/// How a plan names the object with its users.
#[derive(Clone, Copy, Debug)]
pub(super) struct InPlan {
    /// See [`Holder::in_plan`].
    pub(super) time: Time,
    /// The number of its lineage, if the users are later ones than those of the restored state.
    pub(super) lineage: Option<u32>,
}

/// Chooses the object whose users are restored.
///
/// # Errors
/// `Doubt` if users that were changed would come back, and the operator has not chosen that.
pub(super) fn choose<'a>(
    restore: &Restore,
    archive: &'a Archive,
    choice: &'a Choice,
    metadata: &mut DeltaMetadata,
    wanted: Wanted,
    report: &dyn Fn(&str),
) -> Result<(Holder<'a>, InPlan)> {
    let time = match wanted {
        Wanted::OfMoment(time) => time,
        Wanted::OfPlan(planned) => return Ok((of_plan(archive, choice, metadata, planned)?, planned)),
    };
    let (mut holder, mut is_outdated) = of_moment(archive, choice, metadata, time, report);
    let mut lineage = None;
    if let Some(newest) = archive.catalogue.restorable() {
        let is_same = newest.lineage == choice.full.name.lineage;
        let wish = match restore.users {
            _ if is_same && restore.until == Until::Newest => Some(UsersChoice::Newest),
            None if restore.exact => Some(UsersChoice::Old),
            wish => wish,
        };
        let last = archive.last_users(newest);
        // A cluster that was restored from an earlier state counts its versions from there.
        let has_own_changes = !is_same && newest.fulls.first().is_some_and(|full| full.users() != last);
        if wish != Some(UsersChoice::Old) && (last > holder.version() || has_own_changes) {
            let is_later = |later: &Holder<'_>| has_own_changes || later.version() > holder.version();
            if let Some(later) = last_holder(archive, newest, last).filter(is_later) {
                if wish.is_none() {
                    return Err(Error::Doubt(RestoreDoubt::LaterUsers(newest.lineage)));
                }
                (holder, lineage) = (later, Some(newest.lineage.number));
            }
            is_outdated = holder.version() < last;
        }
    }
    if is_outdated {
        restore
            .allow(RestoreDoubt::LostUsers(time_of(holder)), &|text| report(&format!("Warning: {text}")))?;
    }
    Ok((holder, InPlan { time: holder.in_plan(), lineage }))
}

/// The object with the newest users of a lineage, whose last known version is `last`.
fn last_holder<'a>(archive: &Archive, history: &'a History, last: UsersVersion) -> Option<Holder<'a>> {
    let full = history.fulls.last()?;
    let later =
        history.deltas.iter().rev().filter(|delta| full.users() < last && delta.last >= full.revision());
    let copy = later.filter_map(|name| copies(archive, *name).max_by_key(Holder::version)).next();
    Some(copy.filter(|copy| copy.version() > full.users()).unwrap_or(Holder::Full(full)))
}

/// The copies of users in a delta. One that cannot be read has none, and the caller refuses.
fn copies<'a>(archive: &Archive, name: DeltaName) -> impl Iterator<Item = Holder<'a>> + use<'a> {
    let mut users = Changes::default();
    let _ = archive.read_records(name, |records| {
        records.iter().for_each(|record| users.add_copy(name, record));
        Ok(())
    });
    Vec::from_iter(users.holders(&[])).into_iter()
}

fn of_plan<'a>(
    archive: &'a Archive,
    choice: &Choice,
    metadata: &mut DeltaMetadata,
    planned: InPlan,
) -> Result<Holder<'a>> {
    let number = planned.lineage.unwrap_or(choice.full.name.lineage.number);
    let gone = || {
        let text =
            "the plan takes its users from a part of the backup which is gone: restore all members again";
        Error::Missing(text.to_owned())
    };
    let mut lineages = archive.catalogue.lineages.iter();
    let history = lineages.find(|history| history.lineage.number == number).ok_or_else(gone)?;
    let is_planned = |holder: &Holder<'_>| holder.in_plan() == planned.time;
    if planned.lineage.is_some() {
        let copies = history.deltas.iter().rev().flat_map(|name| copies(archive, *name));
        return history.fulls.iter().map(Holder::Full).chain(copies).find(is_planned).ok_or_else(gone);
    }
    let find = |users: &Changes| users.holders(&history.fulls).find(is_planned);
    find_copies(archive, choice, &mut metadata.users, |users| find(users).is_some());
    find(&metadata.users).ok_or_else(gone)
}

/// The object with the users of the restored state, and whether it lacks a change that was made by then.
fn of_moment<'a>(
    archive: &'a Archive,
    choice: &'a Choice,
    metadata: &mut DeltaMetadata,
    time: Option<Time>,
    report: &dyn Fn(&str),
) -> (Holder<'a>, bool) {
    let history = archive.catalogue.history(choice.full.name.lineage);
    let fulls = history.map_or(&[][..], |history| &history.fulls);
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
        UsersFrom::Lost { holder, .. } => return (holder, true),
        UsersFrom::Base if is_outdated(base) => return (base, true),
        UsersFrom::Later { holder, .. } if is_outdated(holder) => return (holder, true),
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
    (holder, false)
}

/// The object has all changes of users up to this time.
fn time_of(holder: Holder<'_>) -> Time {
    match holder {
        Holder::Full(full) => full.time(),
        Holder::Delta(name, _) => name.time,
    }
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
