//! `--take-over`, and the choice that a restore needs while no cluster in a location is confirmed as the successor.

use std::path::Path;

use advice::{Advice, advice, mainstay};
use backup::{Access, Archive, History, Restore, Restored, Target, Until};
use etcdutl::Survivor;
use types::ClusterId;

use super::{own, past};
use crate::{
    change::Goal,
    commands::encryption,
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, quoted},
};

/// Refuses a restore that could mean several clusters.
pub(super) fn choose(context: &Context, restore: Restore) -> Done<Restore> {
    if restore.lineage.is_some() || restore.plan.as_deref().is_some_and(|plan| plan != "new") {
        return Ok(restore);
    }
    let catalogue = Archive::read(&restore.target)?.catalogue;
    let has_state = |history: &History| match restore.until {
        Until::Newest => !history.fulls.is_empty(),
        Until::Time(time) => history.fulls.first().is_some_and(|full| full.time() <= time),
        Until::Revision(revision) => {
            history.spans().iter().any(|(first, last)| (first..=last).contains(&&revision))
        }
    };
    let of_cluster = |newest: &History| {
        catalogue
            .all()
            .rfind(|history| history.lineage.cluster == newest.lineage.cluster && has_state(history))
    };
    let choices = Vec::from_iter(catalogue.candidates().into_iter().filter_map(of_cluster));
    let confirmed = catalogue.confirmed();
    if choices.len() < 2 {
        let only = choices.first().copied().or(confirmed);
        let target = only.map_or(restore.target.clone(), |history| restore.target.around(history.lineage));
        return Ok(Restore { target, ..restore });
    }
    let choice = |history: &History| {
        let lineage = history.lineage;
        let is_confirmed = confirmed.is_some_and(|confirmed| confirmed.lineage.cluster == lineage.cluster);
        let role =
            if is_confirmed { "the last confirmed cluster" } else { "a restored or recovered cluster" };
        let written = history.last_sign().unwrap_or_default();
        let command = super::restore::retyped(context, restore.until, flag::LINEAGE.0, &lineage.to_string());
        (format!("for {role}, last written at {written}"), command)
    };
    let what = format!(
        "several clusters have backed up to {}, and none is confirmed as the successor: one may be a practice copy",
        restore.target.url()
    );
    let choices = Vec::from_iter(choices.into_iter().map(choice));
    Err(Failed::in_doubt(&what, choices.iter().map(|(purpose, command)| (purpose.as_str(), command.clone()))))
}

/// Refuses to name a successor for a cluster that still runs. Its clients would be split between the two.
pub(super) fn check_replaced(context: &Context, restore: &Restore) -> Done {
    if !context.flags.get(flag::TAKE_OVER) {
        return Ok(());
    }
    let archive = Archive::read(&restore.target)?;
    let named = restore.lineage.as_ref().and_then(|text| archive.catalogue.lineage(text).ok());
    for history in archive.catalogue.confirmed().into_iter().chain(named) {
        if past::with_progress("checking that the old cluster has stopped", |_| archive.is_written(history))?
        {
            let what = format!(
                "the cluster {:x} still runs, and writes this backup. If only one of its members has lost its data, start \
                 that one with --replace-lost-member and --join. Otherwise stop all members, and run this command again",
                history.lineage.cluster.0
            );
            let beside = super::restore::retyped(context, restore.until, flag::TAKE_OVER.0, "false");
            return Err(Failed::in_doubt(&what, [("to restore a copy beside it", beside)]));
        }
    }
    Ok(())
}

/// Confirms the new cluster, or says how to do that later.
pub(super) fn after_restore(context: &Context, restore: &Restore, restored: &Restored) -> Done {
    let location = context.flags.get(flag::FROM);
    if !context.flags.get(flag::TAKE_OVER) {
        // The first member's restore decides for all.
        if restore.plan.as_deref().is_none_or(|plan| plan == "new") {
            remind(context, location);
        }
        return Ok(());
    }
    let wal_dir = Some(Path::new(&restore.member.wal_dir)).filter(|dir| !dir.as_os_str().is_empty());
    let cluster = cluster_in(context, Path::new(&restore.member.data_dir), wal_dir)?;
    let made_from = backup::Lineage::try_from(restored.plan.lineage.clone()).map_err(Failed::new)?.cluster;
    or_later(context, location, confirm(&restore.target, cluster, Some(made_from)))
}

/// Like [`after_restore`], for each location of the survivor's cluster.
pub(in crate::commands) fn after_recovery(
    context: &Context,
    survivor: &Survivor,
    data_dir: &Path,
    wal_dir: Option<&Path>,
) -> Done {
    let named = context.named();
    // The context's location is the one that is right for this machine.
    let urls = named
        .and_then(|entry| entry.backup.clone())
        .map_or(survivor.backups.locations.clone(), |url| vec![url]);
    if !context.flags.get(flag::TAKE_OVER) {
        if !urls.is_empty() {
            remind(context, "BACKUP");
        }
        return Ok(());
    }
    if urls.is_empty() {
        return or_later(context, "BACKUP", Err(Failed::new("the survivor's data names no backup")));
    }
    let access = Access { instance_credentials: named.is_some_and(|entry| entry.instance_credentials) };
    let (made_from, cluster) = (id(&survivor.cluster)?, cluster_in(context, data_dir, wal_dir)?);
    let confirmed = urls.iter().try_for_each(|url| {
        let (location, target) = own::located(url, |location| Ok(Target::open_with(location, access)?))?;
        if Archive::read(&target)?.catalogue.all().all(|history| history.lineage.cluster != made_from) {
            return Err(Failed::new(format!("{location} holds no backup of the survivor's cluster")));
        }
        confirm(&target, cluster, Some(made_from))
    });
    or_later(context, "BACKUP", confirmed)
}

pub(super) fn confirm(target: &Target, cluster: ClusterId, made_from: Option<ClusterId>) -> Done {
    backup::confirm_successor(target, cluster, made_from)?;
    output::eprint_text(&format!(
        "cluster {:x} is confirmed for the backup at {}\n",
        cluster.0,
        target.url()
    ));
    Ok(())
}

fn cluster_in(context: &Context, data_dir: &Path, wal_dir: Option<&Path>) -> Done<ClusterId> {
    id(&Survivor::read(data_dir, wal_dir, encryption::key(context)?.as_ref())?.cluster)
}

fn id(text: &str) -> Done<ClusterId> {
    u64::from_str_radix(text, 16)
        .map(ClusterId)
        .map_err(|_| Failed::new(format!("{text:?} is not a cluster id")))
}

fn later(context: &Context, location: &str) -> Advice {
    // A backup that was read with a key is encrypted, and stays so.
    let location = quoted(location);
    let confirm = match context.flags.optional(flag::KEY_FILE).filter(|file| !file.is_empty()) {
        Some(file) => mainstay!("backup now --to {location} --take-over --encrypt-to {}", quoted(file)),
        None => mainstay!("backup now --to {location} --take-over"),
    };
    advice!("once it runs, `{}`", confirm)
}

fn remind(context: &Context, location: &str) {
    context.tell(advice!(
        "Unless the new cluster is a practice copy, confirm it as the successor: {}\n",
        later(context, location)
    ));
}

fn or_later(context: &Context, location: &str, confirmed: Done) -> Done {
    let mut goal = Goal::new();
    if let Err(failed) = confirmed {
        goal.left(
            format!(
                "the data directory is ready, but the new cluster is not confirmed as the successor: {}",
                failed.what
            ),
            advice!("start the member; {}", later(context, location)),
        );
    }
    goal.reached()
}
