//! Creates a data directory from a backup.

mod amend;
mod build;
mod check;
pub(crate) mod fit;
mod later;
mod plan;
pub(crate) mod rows;
mod snapshot;
#[cfg(test)]
mod tests;
mod unpack;
mod users;
pub(crate) mod view;

use bolt::Db;
use snapshots::{LocalFile, NewMember, StagingDir, ledger::Contents};

pub use self::{
    amend::Amendment,
    snapshot::{SnapshotRestore, restore_snapshot},
};
use self::{build::Built, fit::OldRevisions, plan::Chosen};
use crate::{
    Coverage, HashRecord, Lineage, Plan, RestoreDoubt, Time,
    archive::Archive,
    decide::{catalogue::Choice, names::Name},
    error::{Error, Result, file},
    location::Target,
};

pub(crate) use crate::decide::jump::RAISED_BY;

/// The state to restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Until {
    /// The newest stored state.
    #[default]
    Newest,
    /// The last state up to a time.
    Time(Time),
    /// The state at a revision.
    Revision(i64),
}

/// Which users, roles and permissions to restore, if they were changed after the restored state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsersChoice {
    /// Those of the backup's newest state.
    Newest,
    /// Those of the restored state.
    Old,
}

/// The settings of a restore.
#[derive(Clone, Debug)]
pub struct Restore {
    /// Where the backup is.
    pub target: Target,
    /// The state to restore. Must be `Newest` if an existing plan is given, because the plan determines the state.
    pub until: Until,
    /// The lineage to restore; `None` for the newest one that has the state.
    pub lineage: Option<String>,
    /// Keeps the old revision numbers instead of raising them by a large amount. Clients that have seen later revisions
    /// then do not notice the restore.
    pub keep_revisions: bool,
    /// Restores the state as it was, without an [`Amendment`]. `keep_revisions` implies it.
    pub exact: bool,
    /// Without a choice, later changes of users are a [`RestoreDoubt`].
    pub users: Option<UsersChoice>,
    /// Goes on although the backup has lost changes.
    pub accept_loss: bool,
    /// The plan that was printed when the first member was restored, or `new` for a new plan.
    pub plan: Option<String>,
    /// The member to create. If its cluster token is empty, a unique one is generated.
    pub member: NewMember,
    /// Accepts a member without a key, although the store was encrypted.
    pub plaintext: bool,
}

/// Maximum number of attempts to read a target while other processes modify it.
const TRIES: u32 = 3;

/// The result of a restore.
#[derive(Clone, Debug)]
pub struct Restored {
    /// The plan, for the other members.
    pub plan: Plan,
    /// The plan, encoded as a single word; `None` if the cluster has no other members.
    pub plan_id: Option<String>,
    /// Number of restored keys.
    pub keys: u64,
    /// Number of restored keys that have a lease, without Mainstay's own.
    pub leased: u64,
    /// How the keys differ from those of the moment; `None` if the later changes were not looked at.
    pub amendment: Option<Amendment>,
    /// The revision of the new cluster when it starts.
    pub begins: i64,
    /// The last time at which the restored revision was the newest, up to the requested time; `None` if no time was
    /// requested.
    pub time: Option<Time>,
    /// The point in time up to which all writes were restored, if known.
    pub until: Option<Time>,
    /// A hash of the old cluster that the restored keys match, if there was one to compare with.
    pub compared: Option<HashRecord>,
    /// Whether all revisions before the restored one were removed.
    pub is_compacted: bool,
    /// The size of the database.
    pub bytes: u64,
    /// The quota of the old cluster; see [`Seal::quota`](crate::Seal::quota).
    pub quota: Option<i64>,
    contents: Contents,
}

/// Name of the database file in the staging directory.
const DATABASE: &str = "db";

/// Creates the data directory for a member of a new cluster. It only reads the backup. `report` receives lines to print.
///
/// # Errors
/// `Doubt`, `Misused`, `Missing`, `Target`, `File` and `Damaged`.
pub fn restore(restore: &Restore, report: &dyn Fn(&str)) -> Result<Restored> {
    let staging = stage(&restore.member)?;
    let database = restore.member.file(staging.path().join(DATABASE));
    let warn = |text: &str| report(&format!("Warning: {text}"));
    let (mut chosen, built) = gather(restore, &warn, |archive, chosen| {
        let is_allowed = restore.plaintext || restore.member.keys.is_some();
        crate::plaintext::check_restore(archive, chosen.choice.full.name.lineage, is_allowed)?;
        build(restore, archive, chosen, &database, report)
    })?;
    let old = if chosen.plan.raised_to.is_some() { OldRevisions::Dropped } else { OldRevisions::Kept };
    let fitted = fit::fit(built.staged, built.settled, old, built.quota, report)?;
    let plan_id = chosen.finish(restore, built.users, built.amendment.as_ref());
    place(&restore.member, &chosen.plan, &fitted.file, fitted.db)?;
    Ok(Restored {
        begins: chosen.plan.raised_to.unwrap_or(chosen.choice.revision),
        plan: chosen.plan,
        plan_id,
        keys: built.contents.keys,
        contents: built.contents,
        leased: built.leased,
        amendment: built.amendment,
        time: chosen.time,
        until: chosen.time.or(built.time),
        compared: built.compared,
        is_compacted: fitted.is_compacted,
        bytes: fitted.bytes,
        quota: built.quota,
    })
}

/// The directory in which the database is built.
fn stage(member: &NewMember) -> Result<StagingDir> {
    member.check().map_err(|failure| Error::Misused(failure.text))?;
    member.stage().map_err(unwritten(member))
}

/// Makes the directory of a member of the plan's cluster.
fn place(member: &NewMember, plan: &Plan, database: &LocalFile, db: Db) -> Result<()> {
    let member = NewMember { initial_cluster_token: plan.token.clone(), ..member.clone() };
    member.start_from(database, Some(db), plan.raised_to).map_err(unwritten(&member))
}

fn unwritten(member: &NewMember) -> impl Fn(snapshots::Failure) -> Error {
    |failure| file(member.data_dir.as_ref())(std::io::Error::other(failure.text))
}

impl Restore {
    /// Refuses a loss, unless it was accepted. With a plan, the first member has accepted it.
    fn allow(&self, doubt: RestoreDoubt, warn: &dyn Fn(&str)) -> Result<()> {
        if !self.accept_loss && plan::given(self.plan.as_deref()).is_none() {
            return Err(Error::Doubt(doubt));
        }
        warn(&doubt.to_string());
        Ok(())
    }

    /// The settings for the keys of a moment as they were, without a member.
    fn of_moment(target: Target, until: Until, lineage: Option<String>) -> Restore {
        let member = NewMember::default();
        Restore {
            target,
            until,
            lineage,
            keep_revisions: true,
            exact: true,
            users: None,
            accept_loss: true,
            plan: None,
            member,
            plaintext: true,
        }
    }
}

/// Builds the database of the newest state in `staging`, and returns it with its revision.
#[cfg(test)]
pub(crate) fn newest(target: Target, staging: &std::path::Path) -> Result<(fit::Staged, i64)> {
    let database = LocalFile::scratch(staging.join(DATABASE)).map_err(file(staging))?;
    let restore = Restore::of_moment(target, Until::Newest, None);
    let (chosen, built) =
        gather(&restore, &|_| {}, |archive, chosen| build(&restore, archive, chosen, &database, &|_| {}))?;
    Ok((built.staged, chosen.plan.revision))
}

/// Chooses the state, and lets `read` read it. Starts over if a writer merges or removes files meanwhile, or if an
/// object is damaged and other objects can restore the same state.
fn gather<T>(
    restore: &Restore,
    warn: &dyn Fn(&str),
    read: impl Fn(&Archive, &Chosen) -> Result<T>,
) -> Result<(Chosen, T)> {
    let mut tries = 1;
    let mut damaged = Vec::new();
    // The revision that was chosen before any damage was found, and the damage that was found last.
    let mut wanted = None;
    let mut last_damage = None::<String>;
    loop {
        let attempt = Archive::read(&restore.target).and_then(|archive| {
            let lineage = plan::lineage(restore, &archive);
            let archive = archive.around(lineage.as_deref()).without(damaged.clone()).on_chosen_side()?;
            let chosen = plan::choose(restore, &archive);
            let state =
                chosen.as_ref().ok().map(|chosen| (chosen.choice.full.name.lineage, chosen.choice.revision));
            match &last_damage {
                Some(damage) if state.is_none() || state < wanted => {
                    return Err(instead(&archive, wanted, damage));
                }
                Some(_) => {}
                None => wanted = state,
            }
            let chosen = chosen?;
            let read =
                announce(restore, &archive, &chosen.choice, warn).and_then(|()| read(&archive, &chosen));
            read.map(|read| (chosen, read)).map_err(|error| match error {
                Error::Forked(fork) => archive.ask_for_side(*fork),
                error => error,
            })
        });
        match attempt {
            Err(Error::Target { .. } | Error::Gone { .. }) if tries < TRIES => tries += 1,
            Err(Error::Object { url, name, reason }) => {
                let text = format!("{name} in {url} is damaged: {reason}");
                let known = Name::parse(&name).filter(|name| damaged.iter().all(|(other, _)| other != name));
                damaged.push((known.ok_or_else(|| Error::Damaged(text.clone()))?, reason));
                warn(&format!("{text}; trying without it"));
                last_damage = Some(text);
            }
            done => return done,
        }
    }
}

/// The error for a state that cannot be restored because of damage. It names the newest earlier state that may be
/// intact.
fn instead(archive: &Archive, wanted: Option<(Lineage, i64)>, damage: &str) -> Error {
    let spans = archive.catalogue.lineages.iter().flat_map(|history| {
        history.spans().into_iter().map(|(first, last)| ((history.lineage, first), (history.lineage, last)))
    });
    let before = spans.filter_map(|(first, last)| match wanted {
        Some(wanted) => (first <= wanted).then(|| last.min(wanted)),
        None => Some(last),
    });
    Error::Damaged(match before.max() {
        Some((lineage, revision)) => format!(
            "{damage}; --lineage {lineage} --revision {revision} restores the newest earlier state that is not affected"
        ),
        None => format!("{damage}; no earlier state can be restored without it"),
    })
}

/// Refuses a state of a forked history, and says what the user must know about any other.
fn announce(restore: &Restore, archive: &Archive, choice: &Choice, warn: &dyn Fn(&str)) -> Result<()> {
    let Choice { full, revision, .. } = choice;
    // The chosen objects may all be of one history, but not of the one that the operator wants.
    archive.check_unforked(full.name.lineage, *revision)?;
    if restore.until == Until::Newest {
        let mut own = archive.catalogue.clone();
        own.lineages.retain(|history| restore.lineage.is_none() || history.lineage == full.name.lineage);
        for gap in Coverage::gaps_of(&own).iter().filter(|gap| gap.is_lost && gap.is_last) {
            restore.allow(RestoreDoubt::LostChanges(gap.text()), warn)?;
        }
    }
    if restore.until == Until::Newest && restore.lineage.is_none() {
        let catalogue = &archive.catalogue;
        if !catalogue.foreign.is_empty() || catalogue.damaged.contains_key(&Name::Owner) {
            warn(&format!(
                "it is not certain which cluster this backup belongs to; restoring from lineage {}",
                full.name.lineage
            ));
        }
    }
    Ok(())
}

fn build(
    restore: &Restore,
    archive: &Archive,
    chosen: &Chosen,
    database: &LocalFile,
    report: &dyn Fn(&str),
) -> Result<Built> {
    let Choice { full, revision, .. } = &chosen.choice;
    report(&format!(
        "restoring revision {revision}, from the full backup at {} and the changes after it",
        full.time()
    ));
    let staging = database.path.parent().unwrap_or(&database.path);
    std::fs::create_dir_all(staging).map_err(file(staging))?;
    let mut built = build::build(restore, archive, chosen, database, report)?;
    let state = archive.catalogue.history(full.name.lineage).and_then(|history| history.state);
    let recorded = state.filter(|state| state.revision == *revision).map(|state| state.time);
    let taken = (full.revision() == *revision && !full.seal.without_quorum).then(|| full.time());
    built.time = built.time.max(recorded).max(taken);
    Ok(built)
}
