//! The plan that all members of a new cluster must follow. The first restored member makes it.

pub(super) mod text;

use std::hash::{BuildHasher, RandomState};

use crypto::digest::{SHA256, digest};

use self::text::Word;
use super::{
    Amendment, Restore, Until,
    users::{InPlan, Wanted},
};
use crate::{
    Horizon, LookAhead, Plan, Time,
    archive::Archive,
    decide::{
        catalogue::{Choice, FORMAT},
        later::route,
    },
    error::{Error, Result},
};

/// Value of `--plan` for a new plan.
const ANOTHER: &str = "new";

/// The state to restore.
pub(super) struct Chosen {
    pub(super) choice: Choice,
    pub(super) plan: Plan,
    /// The value of `--plan`, if the plan was given.
    id: Option<String>,
    pub(super) time: Option<Time>,
    pub(super) users: Wanted,
    /// How far the later changes count; `None` for the exact state.
    pub(super) horizon: Option<Horizon>,
}

/// The plan of an earlier restore that `--plan` names, if any.
pub(super) fn given(flag: Option<&str>) -> Option<&str> {
    flag.filter(|id| *id != ANOTHER)
}

/// The first revision of a new cluster.
pub(super) fn raise(newest: i64, written: Option<Time>) -> Result<i64> {
    crate::raised_revision(newest, written, crate::clock())
        .ok_or_else(|| Error::Misused("revisions would overflow: use --keep-revisions".to_owned()))
}

impl Archive {
    /// The highest revision of all lineages, and when its lineage was last written.
    #[must_use]
    pub fn newest_revision(&self) -> Option<(i64, Option<Time>)> {
        let end = |history: &crate::History| {
            Some((history.newest()?, history.last_time().max(history.fulls.last().map(crate::Full::time))))
        };
        self.catalogue.all().filter_map(end).max()
    }
}

/// Follows the given plan, or creates one.
pub(super) fn choose(restore: &Restore, archive: &Archive) -> Result<Chosen> {
    let Some(id) = given(restore.plan.as_deref()) else { return make(restore, archive) };
    if restore.until != Until::Newest || restore.lineage.is_some() {
        let what = "the plan specifies what to restore: omit --at, --revision and --lineage";
        return Err(Error::Misused(what.to_owned()));
    }
    let (plan, lineage) =
        if text::is_word(id) { read(restore, archive, id)? } else { (stored(restore, archive, id)?, None) };
    let horizon = plan.look_ahead.map(|look_ahead| look_ahead.horizon);
    if restore.exact && horizon.is_some() {
        let what = "the plan is not for the exact state: omit --exact, or restore all members with it";
        return Err(Error::Misused(what.to_owned()));
    }
    let url = restore.target.url();
    let history = archive.catalogue.lineage(&plan.lineage).map_err(Error::Missing)?;
    let full = history
        .fulls
        .iter()
        .find(|full| full.time() == plan.full_time)
        .ok_or_else(|| gone(url, plan.full_time))?;
    let choice = history.follow(full, plan.revision).ok_or_else(|| {
        Error::Missing(format!(
            "the changes after the full backup of {} are no longer at {url}",
            plan.full_time
        ))
    })?;
    let users =
        plan.users_time.map_or(Wanted::OfMoment(None), |time| Wanted::OfPlan(InPlan { time, lineage }));
    Ok(Chosen { choice, plan, id: Some(id.to_owned()), time: None, users, horizon })
}

/// The lineage that the plan or the operator names.
pub(super) fn lineage(restore: &Restore, archive: &Archive) -> Option<String> {
    let word = restore.plan.as_deref().and_then(|id| Word::read(id, &restore.member.initial_cluster));
    let mut fulls = archive.catalogue.all().flat_map(|history| &history.fulls);
    let full = word.and_then(|word| fulls.find(|full| full.time() == word.full_time));
    full.map(|full| full.lineage().to_string()).or_else(|| restore.lineage.clone())
}

fn gone(url: &str, time: Time) -> Error {
    Error::Missing(format!(
        "the full backup of the plan, from {time}, is not at {url}: restore all members again"
    ))
}

pub(super) fn word(id: &str, cluster: &str) -> Result<Word> {
    Word::read(id, cluster).ok_or_else(|| {
        Error::Misused(format!(
            "the plan is mistyped, or is not for --initial-cluster {cluster}: copy both from the command that the first restore printed"
        ))
    })
}

/// Decodes a plan from the word that another restore has printed. Also returns [`InPlan::lineage`].
fn read(restore: &Restore, archive: &Archive, id: &str) -> Result<(Plan, Option<u32>)> {
    let cluster = &restore.member.initial_cluster;
    let word = word(id, cluster)?;
    let full = archive.catalogue.fulls().find(|full| full.time() == word.full_time);
    let full = full.ok_or_else(|| gone(restore.target.url(), word.full_time))?;
    let plan = Plan { lineage: full.name.lineage.to_string(), full: full.revision(), ..word.plan(cluster) };
    Ok((plan, word.users_lineage))
}

/// A plan that the first release has stored in the target.
fn stored(restore: &Restore, archive: &Archive, id: &str) -> Result<Plan> {
    let plan = archive.catalogue.plans.get(id).cloned().ok_or_else(|| {
        let url = restore.target.url();
        Error::Misused(format!(
            "there is no plan {id:?} at {url}: copy it from the command that the first restore printed"
        ))
    })?;
    if text::members(&plan.initial_cluster) != text::members(&restore.member.initial_cluster) {
        return Err(Error::Misused(format!(
            "the plan is for --initial-cluster {}, not for {}",
            plan.initial_cluster, restore.member.initial_cluster
        )));
    }
    Ok(plan)
}

fn make(restore: &Restore, archive: &Archive) -> Result<Chosen> {
    let lineage = restore.lineage.as_deref();
    let (time, choice) = match restore.until {
        Until::Time(time) => {
            let (found, choice) = archive.at_time(time, lineage)?;
            (Some(found.time), choice)
        }
        Until::Revision(revision) => (None, archive.at_revision(revision, lineage)?),
        Until::Newest => match lineage {
            None => (None, archive.newest()?),
            Some(text) => {
                let newest = archive.catalogue.lineage(text).map_err(Error::Misused)?.newest();
                let nothing = || Error::Missing(format!("the lineage {text} has no full backup"));
                (None, archive.at_revision(newest.ok_or_else(nothing)?, lineage)?)
            }
        },
    };
    let (newest, written) = archive.newest_revision().unwrap_or((choice.revision, None));
    let raised_to = (!restore.keep_revisions).then(|| raise(newest, written)).transpose()?;
    let plan = Plan {
        format: FORMAT,
        time: crate::clock(),
        lineage: choice.full.name.lineage.to_string(),
        revision: choice.revision,
        full: choice.full.revision(),
        full_time: choice.full.time(),
        users_time: None,
        raised_to,
        look_ahead: None,
        initial_cluster: restore.member.initial_cluster.clone(),
        token: restore.member.initial_cluster_token.clone(),
    };
    let users = Wanted::OfMoment(if let Until::Time(time) = restore.until { Some(time) } else { None });
    let is_exact = restore.exact || restore.keep_revisions;
    let horizon = (!is_exact).then(|| route::horizon(&archive.catalogue, choice.full.name.lineage));
    Ok(Chosen { choice, plan, id: None, time, users, horizon })
}

impl Chosen {
    /// Fails if the plan was given, and the first member has found another amendment.
    pub(super) fn check_agrees(&self, amendment: &Amendment) -> Result<()> {
        if self.plan.look_ahead.is_none_or(|look_ahead| look_ahead.digest == amendment.digest()) {
            return Ok(());
        }
        Err(Error::Missing(format!(
            "this member would get other keys than the first: the changes after revision {} are not those that the plan has seen, \
             because they were pruned, not copied, or cannot be read. Start this member empty with --join, or restore all members again",
            self.plan.revision
        )))
    }

    /// Completes a new plan once the users and the amendment are known. Returns the encoded plan if the cluster has other members.
    pub(super) fn finish(
        &mut self,
        restore: &Restore,
        users: InPlan,
        amendment: Option<&Amendment>,
    ) -> Option<String> {
        if self.id.is_some() {
            return self.id.clone();
        }
        let plan = &mut self.plan;
        plan.users_time = Some(users.time);
        // Without changes it is a plan for the exact state, which needs no later objects.
        let amended = amendment.filter(|amendment| !amendment.is_empty()).map(Amendment::digest);
        plan.look_ahead = self.horizon.zip(amended).map(|(horizon, digest)| LookAhead { horizon, digest });
        seal(plan, users.lineage, restore.plan.is_some())
    }
}

/// Gives a new plan its cluster token, a random one if `is_separate`. Returns the encoded plan if the cluster has other members.
pub(super) fn seal(plan: &mut Plan, users_lineage: Option<u32>, is_separate: bool) -> Option<String> {
    let is_alone = !plan.initial_cluster.contains(',');
    let mut word = Word::of(plan, users_lineage);
    word.token = if plan.token.is_empty() || is_separate {
        RandomState::new().hash_one(plan.time.0)
    } else {
        // Members that were restored to different states must not form a cluster, whatever their token. Nor may a
        // copy get the id of the original, whose backup it would continue.
        let sum = digest(&SHA256, format!("{} {}", word.write(&plan.initial_cluster), plan.token).as_bytes());
        sum.as_ref().iter().take(8).fold(0, |token, byte| token << 8 | u64::from(*byte))
    };
    plan.token = word.cluster_token();
    (!is_alone).then(|| word.write(&plan.initial_cluster))
}
