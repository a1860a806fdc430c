//! `backup` and `restore`, for any cluster with etcd's API.

pub(super) mod answer;
mod certified;
mod drill;
mod get;
mod key;
pub(super) mod members;
pub(crate) mod past;
mod progress;
mod restore;
pub(crate) mod undo;

use std::{sync::Arc, time::Duration};

use backup::{
    Access, Archive, Error, Event, Inspection, Packing, Pruning, Retention, Schedule, Settings, Target, Time,
    Until, Verdict,
};
use client::Interrupt;
use cmdline::typed;
use serde_json::json;

use self::progress::ProgressPrinter;
use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, size},
    table::Row,
};

pub(super) use self::progress::span;
pub(crate) use self::{
    answer::{show, verify},
    drill::run as drill,
    get::run as get,
    key::run as new_key,
    restore::run as restore,
};

impl From<Error> for Failed {
    fn from(error: Error) -> Failed {
        match error {
            Error::Cluster(error) => error.into(),
            Error::Misused(what) => Failed::misused(what),
            Error::Damaged(_) | Error::Object { .. } => Failed::new(error.to_string())
                .next("verify the backup: that reads everything, and shows what can be restored"),
            other => Failed::new(other.to_string()),
        }
    }
}

/// Where the backup is, as the user wrote it. Commands that read a backup accept either `--to` or `--from`.
fn location(context: &Context) -> Done<&str> {
    let flags = &context.flags;
    match [flag::TO, flag::FROM].map(|name| flags.changed(name).then(|| flags.get(name))) {
        [Some(location), None] | [None, Some(location)] => Ok(location),
        [None, None] => Err(Failed::misused("--from or --to must say where the backup is")),
        [Some(_), Some(_)] => Err(Failed::misused("--from and --to mean the same here: give one of them")),
    }
}

/// Where the backup is, and how it is packed.
fn target(context: &Context) -> Done<Target> {
    let flags = &context.flags;
    let given = |name: typed::Text| flags.optional(name).unwrap_or_default();
    let is_compressed = flags.optional(flag::COMPRESS) == Some(true);
    let packing = Packing::new(is_compressed, given(flag::ENCRYPT_TO))
        .map_err(|error| Failed::misused(format!("--encrypt-to: {error}")))?
        .with_key_file(given(flag::KEY_FILE))
        .map_err(|error| Failed::misused(format!("--key-file: {error}")))?;
    let target = Target::open_with(location(context)?, access(context))?;
    if let Some(doubt) = target.doubt() {
        // An earlier release may have made a backup there.
        if !target.directory().is_some_and(std::path::Path::exists) {
            return Err(Failed::misused(format!("the backup location is not valid: {doubt}")));
        }
        output::eprint_text(&format!("Warning: the backup location is a local directory, but {doubt}\n"));
    }
    Ok(target.packed(packing))
}

/// The history that `--side` chooses.
fn side(context: &Context) -> Done<Option<usize>> {
    if !context.flags.changed(flag::SIDE) {
        return Ok(None);
    }
    let side = usize::try_from(context.flags.get(flag::SIDE)).ok().filter(|side| *side > 0);
    side.map(Some).ok_or_else(|| Failed::misused("--side must be more than 0"))
}

fn access(context: &Context) -> Access {
    let flags = &context.flags;
    Access { instance_credentials: flags.optional(flag::INSTANCE_CREDENTIALS) == Some(true) }
}

fn settings(context: &Context) -> Done<Settings> {
    let flags = &context.flags;
    let schedule = flags.optional(flag::SCHEDULE).unwrap_or("every 12h");
    let retention = flags.optional(flag::KEEP).map(Retention::parse).transpose().map_err(Failed::misused)?;
    let check_every = flags.optional(flag::CHECK_EVERY);
    if check_every.is_some_and(|nanos| nanos <= 0) {
        return Err(Failed::misused("--check-every must be more than 0"));
    }
    Ok(Settings {
        client: context.settings()?,
        target: target(context)?,
        schedule: Schedule::parse(schedule).map_err(Failed::misused)?,
        retention: retention.unwrap_or_default(),
        check_every: Duration::from_nanos(check_every.unwrap_or(0).unsigned_abs()),
    })
}

pub(crate) async fn run(context: Context) -> Done {
    let settings = settings(&context)?;
    let mut interrupt =
        Interrupt::new().map_err(|error| Failed::new(format!("signals cannot be caught: {error}")))?;
    let printer = Arc::new(ProgressPrinter::new());
    let hears = Arc::clone(&printer);
    backup::run(settings, Arc::new(move |event| hears.hear(&event)), async { interrupt.wait().await })
        .await?;
    printer.line("stopped");
    Ok(())
}

pub(crate) async fn now(context: Context) -> Done {
    let printer = Arc::new(ProgressPrinter::new());
    let hears = Arc::clone(&printer);
    let report = Arc::new(move |event: Event| {
        // The completed backup is printed below.
        if !matches!(event, Event::Full { .. }) {
            hears.hear(&event);
        }
    });
    let full = backup::now(settings(&context)?, report).await?;
    printer.wipe();
    let row = Row::new(
        [
            ("revision", json!(full.revision())),
            ("time", json!(full.time().to_string())),
            ("bytes", json!(full.seal.bytes)),
            ("compared", json!(full.seal.hash.is_some())),
        ],
        vec![full.revision().to_string()],
    );
    let text = format!("revision {} is safe, {}\n", full.revision(), size(bytes(full.seal.bytes)));
    output::one(context.format, row, text)
}

fn bytes(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(crate) async fn list(context: Context) -> Done {
    let archive = Archive::read(&target(&context)?)?.without_noted_damage();
    let mut rows = Vec::new();
    for history in &archive.catalogue.lineages {
        let spans = history.spans();
        for full in &history.fulls {
            let inside = spans.iter().find(|(first, last)| (*first..=*last).contains(&full.revision()));
            let last = inside.map_or(full.revision(), |(_, last)| *last);
            let checked = if full.seal.hash.is_some() { "equal to the cluster" } else { "whole" };
            rows.push(Row::new(
                [
                    ("time", json!(full.time().to_string())),
                    ("revision", json!(full.revision())),
                    ("until", json!(last)),
                    ("bytes", json!(full.seal.bytes)),
                    ("checked", json!(checked)),
                    ("lineage", json!(history.lineage.to_string())),
                ],
                vec![
                    full.time().to_string(),
                    full.revision().to_string(),
                    last.to_string(),
                    size(bytes(full.seal.bytes)),
                    checked.to_owned(),
                    history.lineage.to_string(),
                ],
            ));
        }
    }
    for name in &archive.catalogue.broken {
        output::eprint_text(&format!("Warning: {name} is incomplete or damaged, and cannot be restored\n"));
    }
    output::rows(context.format, &["TIME", "REVISION", "UNTIL", "SIZE", "CHECKED", "LINEAGE"], rows)
}

pub(crate) async fn prune(context: Context) -> Done {
    let target = target(&context)?;
    let retention = Retention::parse(context.flags.get(flag::KEEP)).map_err(Failed::misused)?;
    let (archive, pruning, plan) = match (context.flags.get(flag::ACCEPT_LOSS), side(&context)?) {
        (true, Some(side)) => keeping_side(&target, side)?,
        (true, None) => accepting_loss(&target)?,
        (false, Some(_)) => return Err(Failed::misused("--side removes a history, and needs --accept-loss")),
        (false, None) => by_retention(&target, retention)?,
    };
    if let Some(plan) = plan {
        output::confirm(context.flags.get(flag::YES), &plan)?;
    }
    let removed = archive.prune(&pruning)?;
    let row = Row::new([("removed", json!(removed))], vec![removed.to_string()]);
    output::one(context.format, row, format!("{} removed\n", output::count(removed as i64, "object")))
}

/// The objects that retention does not keep, and the confirmation prompt for removing them.
fn by_retention(target: &Target, retention: Retention) -> Done<(Archive, Pruning, Option<String>)> {
    let mut archive = Archive::read(target)?;
    // `thin` only writes the states that replace old changes. The changes themselves are removed by the pruning.
    if archive.without_noted_damage().thin(retention, backup::clock())? > 0 {
        archive = Archive::read(target)?;
    }
    let pruning = archive.pruning(retention, backup::clock())?;
    let names = pruning.names();
    let fulls = output::count(names.iter().filter(|name| name.contains(".db")).count() as i64, "full backup");
    let plan = format!("this removes {fulls} of {}", archive.catalogue.fulls().count());
    Ok((archive, pruning, Some(plan).filter(|_| !names.is_empty())))
}

/// Like `by_retention`, for the other histories of forked lineages.
fn keeping_side(target: &Target, side: usize) -> Done<(Archive, Pruning, Option<String>)> {
    let archive = Archive::read(target)?;
    let pruning = archive.keeping_side(side)?;
    let objects = output::count(pruning.names().len() as i64, "object");
    Ok((archive, pruning, Some(format!("this keeps side {side}, and removes {objects} of other histories"))))
}

/// Like `by_retention`, for damaged or lost objects.
fn accepting_loss(target: &Target) -> Done<(Archive, Pruning, Option<String>)> {
    let Inspection { coverage, archive } = answer::read_all(target)?;
    if let Some((archive, fork)) = archive.as_ref().zip(coverage.forks.first()) {
        return Err(archive.ask_for_side(fork.clone()).into());
    }
    let archive = archive.filter(|_| ![Verdict::Empty, Verdict::Incomplete].contains(&coverage.verdict));
    let archive = archive.ok_or_else(|| {
        Failed::new(format!("cannot accept the loss while {}", coverage.summary().headline))
            .next("take a full backup first")
    })?;
    let pruning = archive.accepting_loss()?;
    let lost = coverage.gaps.iter().filter(|gap| gap.is_lost).map(|gap| format!("\n  {}", gap.text()));
    let names = pruning.names();
    let (removed, stay): (Vec<_>, Vec<_>) =
        coverage.damaged.iter().partition(|(name, _)| names.contains(name));
    for (name, _) in stay {
        output::eprint_text(&format!(
            "Warning: {name} identifies the backup's owner, and stays until you move it\n"
        ));
    }
    let damaged = output::count(removed.len() as i64, "damaged object");
    let plan =
        format!("this removes {damaged}, and stops reporting what is lost{}", lost.collect::<String>());
    Ok((archive, pruning, Some(plan).filter(|_| !coverage.is_intact())))
}

fn until(context: &Context) -> Done<Until> {
    let at = context.flags.get(flag::AT);
    let revision = context.flags.get(flag::REVISION);
    match (at, revision) {
        ("", 0) if !context.flags.changed(flag::REVISION) => Ok(Until::Newest),
        ("", 1..) => Ok(Until::Revision(revision)),
        ("", _) => Err(Failed::misused("--revision must be more than 0")),
        (at, _) if !context.flags.changed(flag::REVISION) => {
            Ok(Until::Time(Time::parse(at, backup::clock()).map_err(Failed::misused)?))
        }
        _ => Err(Failed::misused("--at and --revision cannot be given together")),
    }
}
