//! Creates a data directory from a backup.

mod amend;
mod build;
mod check;
pub(crate) mod fit;
mod later;
mod plan;
pub(crate) mod rows;
#[cfg(test)]
mod tests;
mod users;
pub(crate) mod view;

use std::path::{Path, PathBuf};

use snapshots::{LocalFile, NewMember, ledger::Contents};

pub use self::amend::Amendment;
use self::{build::Built, fit::OldRevisions, plan::Chosen};
use crate::{
    Coverage, HashRecord, Lineage, Plan, Replaced, Time,
    archive::Archive,
    decide::{catalogue::Choice, names::Name},
    error::{Error, Result, file},
    location::Target,
};

pub(crate) use self::plan::RAISED_BY;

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
    /// Whether the backup knows of later changes of users, roles or permissions.
    pub has_later_users: bool,
    /// The cluster from which that of the restored state has taken the location, if it may still exist.
    pub replaced: Option<Replaced>,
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

/// Name of the directory with the files of a running restore. If the restore is interrupted, the next one removes them.
const STAGING_DIR: &str = "backup.restore.tmp";
/// Name of the database file in that directory.
const DATABASE: &str = "db";

/// Creates the data directory for a member of a new cluster. It only reads the backup. `report` receives lines to print.
///
/// # Errors
/// `Misused`, `Missing`, `Target` and `Damaged`.
pub fn restore(restore: &Restore, report: &dyn Fn(&str)) -> Result<Restored> {
    let misused = |failure: snapshots::Failure| Error::Misused(failure.text);
    let data_dir =
        std::path::absolute(&restore.member.data_dir).map_err(file(Path::new(&restore.member.data_dir)))?;
    let staging = StagingDir::new(&data_dir)?;
    restore.member.check().map_err(misused)?;
    let database = restore.member.file(staging.0.join(DATABASE));
    let warn = |text: &str| report(&format!("Warning: {text}"));
    let (mut chosen, (built, replaced)) = gather(restore, &warn, |archive, chosen| {
        let is_allowed = restore.plaintext || restore.member.keys.is_some();
        crate::plaintext::check_restore(archive, chosen.choice.full.name.lineage, is_allowed)?;
        let replaced = archive.catalogue.replaced_by(chosen.choice.full.name.lineage);
        Ok((build(archive, chosen, &database, report)?, replaced))
    })?;
    let old = if chosen.plan.raised_to.is_some() { OldRevisions::Dropped } else { OldRevisions::Kept };
    let fitted = fit::fit(built.staged, built.settled, old, built.quota, report)?;
    let plan_id = chosen.finish(restore, built.users_time, built.amendment.as_ref());
    let raised_by = match chosen.plan.raised_to {
        None => 0,
        Some(to) => {
            to.checked_sub(fitted.last_row).and_then(|by| u64::try_from(by).ok()).ok_or_else(|| {
                Error::Damaged(format!(
                    "the plan raises revisions to {to}, but they are already at {}",
                    fitted.last_row
                ))
            })?
        }
    };
    let member = NewMember { initial_cluster_token: chosen.plan.token.clone(), ..restore.member.clone() };
    member.start_from_open(&fitted.file, Some(fitted.db), raised_by).map_err(misused)?;
    Ok(Restored {
        begins: chosen.plan.raised_to.unwrap_or(chosen.choice.revision),
        plan: chosen.plan,
        plan_id,
        keys: built.contents.keys,
        contents: built.contents,
        leased: built.leased,
        amendment: built.amendment,
        has_later_users: built.has_later_users,
        replaced,
        time: chosen.time,
        until: chosen.time.or(built.time),
        compared: built.compared,
        is_compacted: fitted.is_compacted,
        bytes: fitted.bytes,
        quota: built.quota,
    })
}

impl Restore {
    /// The settings for the keys of a moment as they were, without a member.
    fn of_moment(target: Target, until: Until, lineage: Option<String>) -> Restore {
        let member = NewMember::default();
        Restore {
            target,
            until,
            lineage,
            keep_revisions: true,
            exact: true,
            plan: None,
            member,
            plaintext: true,
        }
    }
}

/// Builds the database of the newest state in `staging`, and returns it with its revision.
#[cfg(test)]
pub(crate) fn newest(target: Target, staging: &Path) -> Result<(fit::Staged, i64)> {
    let database = LocalFile::scratch(staging.join(DATABASE)).map_err(file(staging))?;
    let restore = Restore::of_moment(target, Until::Newest, None);
    let (chosen, built) =
        gather(&restore, &|_| {}, |archive, chosen| build(archive, chosen, &database, &|_| {}))?;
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
            let archive = archive.without(damaged.clone()).on_chosen_side()?;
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
    if restore.until == Until::Newest && restore.lineage.is_none() {
        for gap in Coverage::gaps_of(&archive.catalogue).iter().filter(|gap| gap.is_lost && gap.is_last) {
            warn(&format!("the backup has later changes, which cannot be restored; {}", gap.text()));
        }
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

fn build(archive: &Archive, chosen: &Chosen, database: &LocalFile, report: &dyn Fn(&str)) -> Result<Built> {
    let Choice { full, revision, .. } = &chosen.choice;
    report(&format!(
        "restoring revision {revision}, from the full backup at {} and the changes after it",
        full.time()
    ));
    let staging = database.path.parent().unwrap_or(&database.path);
    std::fs::create_dir_all(staging).map_err(file(staging))?;
    let mut built = build::build(archive, chosen, database, report)?;
    let state = archive.catalogue.history(full.name.lineage).and_then(|history| history.state);
    let recorded = state.filter(|state| state.revision == *revision).map(|state| state.time);
    let taken = (full.revision() == *revision && !full.seal.without_quorum).then(|| full.time());
    built.time = built.time.max(recorded).max(taken);
    Ok(built)
}

/// A temporary directory on the same file system as the data directory, so that the finished database can be moved.
struct StagingDir(PathBuf);

impl StagingDir {
    fn new(data_dir: &Path) -> Result<StagingDir> {
        let path = if data_dir.exists() {
            data_dir.join(STAGING_DIR)
        } else {
            data_dir.with_added_extension(STAGING_DIR)
        };
        match std::fs::remove_dir_all(&path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(file(&path)(error)),
            _ => Ok(StagingDir(path)),
        }
    }
}

impl Drop for StagingDir {
    fn drop(&mut self) {
        // If this fails, the next restore removes the directory.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
