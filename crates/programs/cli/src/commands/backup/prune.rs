//! `backup prune`: removes what the retention policy does not keep, or what is damaged.

use std::collections::BTreeSet;

use backup::{Archive, Depth, Gap, Inspection, Inspector, Pruning, Retention, Target, Verdict};
use serde_json::json;

use super::{answer, existing_target, side};
use crate::{
    change::{Goal, Plan},
    context::Context,
    fail::{Done, Failed},
    flag, output,
    table::Row,
};

const AGAIN: &str = "run the same command again";

/// What the command is for.
#[derive(Clone, Copy)]
enum Purpose {
    /// `thins` is set if old changes are first replaced by hourly states.
    Retention {
        retention: Retention,
        thins: bool,
    },
    AcceptLoss,
    KeepSide,
}

/// What is going to be removed.
struct Planned {
    archive: Archive,
    pruning: Pruning,
    purpose: Purpose,
    plan: Plan,
}

pub(crate) async fn run(context: Context) -> Done {
    let target = existing_target(&context)?;
    let keep = Retention::parse(context.flags.get(flag::KEEP)).map_err(Failed::misused)?;
    let planned = match (context.flags.get(flag::ACCEPT_LOSS), side(&context)?) {
        (true, Some(side)) => keeping_side(&target, side)?,
        (true, None) if context.flags.get(flag::DRY_RUN) => {
            accepting_loss(&target, answer::inspect_all(&mut Inspector::new(&target))?)?
        }
        (true, None) => accepting_loss(&target, answer::read_all(&target)?)?,
        (false, Some(_)) => return Err(Failed::misused("--side removes a history, and needs --accept-loss")),
        (false, None) => by_retention(&target, keep, context.flags.changed(flag::KEEP))?,
    };
    let Planned { mut archive, mut pruning, purpose, plan } = planned;
    let Some(mut goal) = plan.ask(&context, None).await? else { return Ok(()) };
    if let Purpose::Retention { retention, thins: true } = purpose {
        match thin(&archive, retention) {
            Ok(thinned) => (archive, pruning) = thinned,
            Err(failed) => goal.stopped(failed, AGAIN),
        }
    }
    if let Err(error) = archive.prune(&pruning) {
        goal.stopped(error.into(), AGAIN);
    }
    match check(&archive, &pruning, purpose, &mut goal) {
        Ok(removed) => {
            let row = Row::new([("removed", json!(removed))], vec![removed.to_string()]);
            output::one(context.format, row, format!("{} removed\n", objects(removed)))?;
        }
        Err(failed) => goal.stopped(failed, AGAIN),
    }
    goal.reached()
}

fn objects(number: usize) -> String {
    output::count(number as i64, "object")
}

/// Writes the states that replace old changes. The changes themselves are removed by the new pruning.
fn thin(archive: &Archive, retention: Retention) -> Done<(Archive, Pruning)> {
    archive.without_noted_damage().thin(retention, backup::clock())?;
    let archive = Archive::read(&archive.target)?;
    let pruning = archive.pruning(retention, backup::clock())?;
    Ok((archive, pruning))
}

/// Looks at the location again. Returns the number of objects that are gone.
fn check(before: &Archive, pruning: &Pruning, purpose: Purpose, goal: &mut Goal) -> Done<usize> {
    let after = Archive::read(&before.target)?;
    let listed: BTreeSet<&str> = before.names().collect();
    let names: BTreeSet<String> =
        pruning.names().into_iter().filter(|name| listed.contains(&**name)).collect();
    let left: Vec<&str> = after.names().filter(|name| names.contains(*name)).collect();
    if let Some(first) = left.first() {
        goal.left(
            format!("the location still has {} of {}, such as {first}", left.len(), objects(names.len())),
            "",
        );
    } else if !matches!(purpose, Purpose::Retention { .. }) {
        // Only the contents of the deltas show a lost change of users.
        let depth = if matches!(purpose, Purpose::AcceptLoss) { Depth::All } else { Depth::Newest };
        let found = Inspector::new(&before.target).look(depth, None, backup::clock(), &|_, _, _| {})?;
        let coverage = found.coverage;
        for fork in &coverage.forks {
            goal.left(fork.text(), "prune with --accept-loss, which lists the histories that are left");
        }
        if matches!(purpose, Purpose::AcceptLoss) {
            for (name, reason) in &coverage.damaged {
                goal.left(format!("{name} stays: {reason}"), "put the right objects back, or move them away");
            }
            let gap = coverage.gaps.iter().find(|gap| gap.is_lost).map(Gap::text);
            if let Some(lost) = gap.or_else(|| coverage.lost_users()) {
                goal.left(
                    format!("the backup still reports: {lost}"),
                    format!("take a full backup; {AGAIN}"),
                );
            }
        }
    }
    Ok(names.len() - left.len())
}

/// The policy that applies, and where it comes from. `keep` is the value of the flag, or its default.
fn policy(keep: Retention, is_given: bool, stored: Option<Retention>) -> (Retention, String) {
    match stored {
        Some(stored) if !is_given || stored == keep => (stored, "the writer's policy".to_owned()),
        Some(stored) => (keep, format!("from --keep; the writer's policy is {stored}")),
        None if is_given => (keep, "from --keep".to_owned()),
        None => (keep, "the default, because the writer has stored no policy".to_owned()),
    }
}

/// The objects that retention does not keep.
fn by_retention(target: &Target, keep: Retention, is_given: bool) -> Done<Planned> {
    let archive = Archive::read(target)?;
    if let Some(name) = archive.catalogue.damaged_state().filter(|_| !is_given) {
        return Err(Failed::new(format!("the writer's policy is unknown, because {name} cannot be used"))
            .next("--keep with the policy"));
    }
    let (retention, origin) = policy(keep, is_given, archive.catalogue.retention());
    output::eprint_text(&format!("keeping {retention}: {origin}\n"));
    let lineages = archive.catalogue.lineages.iter().map(|history| history.lineage);
    for lineage in lineages.filter(|lineage| archive.catalogue.is_held(*lineage)) {
        output::eprint_text(&format!(
            "keeping all of lineage {lineage}: no successor of its cluster is confirmed\n"
        ));
    }
    let thins = match archive.without_noted_damage().would_thin(retention, backup::clock()) {
        // Changes that cannot be read do not keep other objects. The thinning reports the error.
        Err(error) if error.obstacle().is_some() => true,
        thins => thins?,
    };
    let pruning = archive.pruning(retention, backup::clock())?;
    let names = pruning.names();
    let fulls = output::count(names.iter().filter(|name| name.contains(".db")).count() as i64, "full backup");
    let all = archive.names().filter(|name| name.contains(".db")).count();
    let thinning = if thins { ", and thins out older changes to one state an hour" } else { "" };
    let summary = format!("this removes {fulls} of {all} at {}{thinning}", target.url());
    let plan = Plan::new(summary).asks_if(thins || !names.is_empty());
    Ok(Planned { archive, pruning, purpose: Purpose::Retention { retention, thins }, plan })
}

/// The other histories of forked lineages.
fn keeping_side(target: &Target, side: usize) -> Done<Planned> {
    let archive = Archive::read(target)?;
    let pruning = archive.keeping_side(side)?;
    let objects = objects(pruning.names().len());
    let plan = Plan::new(format!(
        "this keeps side {side}, and removes {objects} of other histories at {}",
        target.url()
    ));
    Ok(Planned { archive, pruning, purpose: Purpose::KeepSide, plan })
}

/// The damaged objects, and the gaps.
fn accepting_loss(target: &Target, Inspection { coverage, archive }: Inspection) -> Done<Planned> {
    if let Some((archive, fork)) = archive.as_ref().zip(coverage.forks.first()) {
        return Err(archive.ask_for_side(fork.clone()).into());
    }
    let archive = archive.filter(|_| ![Verdict::Empty, Verdict::Incomplete].contains(&coverage.verdict));
    let archive = archive.ok_or_else(|| {
        Failed::new(format!("cannot accept the loss while {}", coverage.summary().headline))
            .next("take a full backup first")
    })?;
    let pruning = archive.accepting_loss(&coverage)?;
    let lost = coverage.gaps.iter().filter(|gap| gap.is_lost).map(Gap::text);
    let lost = lost.chain(coverage.lost_users()).map(|text| format!("\n  {text}"));
    let names = pruning.names();
    let (removed, stay): (Vec<_>, Vec<_>) =
        coverage.damaged.iter().partition(|(name, _)| names.contains(name));
    for (name, _) in stay {
        output::eprint_text(&format!(
            "Warning: {name} identifies the backup's owner, and stays until you move it\n"
        ));
    }
    let damaged = output::count(removed.len() as i64, "damaged object");
    let summary = format!(
        "this removes {damaged} at {}, and stops reporting what is lost{}",
        target.url(),
        lost.collect::<String>()
    );
    let plan = Plan::new(summary).asks_if(!coverage.is_intact());
    Ok(Planned { archive, pruning, purpose: Purpose::AcceptLoss, plan })
}
