//! `backup` and `restore`, for any cluster with etcd's API.

pub(super) mod answer;
mod certified;
pub(super) mod doubts;
mod drill;
mod get;
mod key;

pub(crate) mod own;
pub(crate) mod past;
mod progress;
mod prune;
mod restore;
pub(super) mod successor;
pub(crate) mod undo;
mod write;

use std::time::Duration;

use backup::{Access, Archive, Doubt, Error, Packing, Retention, Schedule, Settings, Target, Until};
use cmdline::typed;
use serde_json::json;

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
    prune::run as prune,
    restore::run as restore,
    write::{now, run},
};

impl From<Error> for Failed {
    fn from(error: Error) -> Failed {
        match error {
            Error::Cluster(error) => error.into(),
            Error::Misused(what) => Failed::misused(what),
            Error::Damaged(_) | Error::Object { .. } => Failed::new(error.to_string())
                .next("verify the backup: that reads everything, and shows what can be restored"),
            other => {
                let advice = other.obstacle().and_then(|obstacle| obstacle.cause.advice());
                Failed::new(other.to_string()).next(advice.unwrap_or_default())
            }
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
    if let Some(Doubt { reason: doubt, exists }) = target.doubt() {
        // An earlier release may have made a backup there.
        if !exists {
            return Err(Failed::misused(format!("the backup location is not valid: {doubt}")));
        }
        output::eprint_text(&format!("Warning: the backup location is a local directory, but {doubt}\n"));
    }
    Ok(target.packed(packing))
}

/// For commands that would describe a mistyped directory as an empty backup.
fn existing_target(context: &Context) -> Done<Target> {
    let target = target(context)?;
    if target.directory().is_some_and(|directory| directory.try_exists().is_ok_and(|exists| !exists)) {
        return Err(Failed::new(format!("there is no directory {}", output::quoted(location(context)?)))
            .next("check the location, and whether its disk is mounted"));
    }
    Ok(target)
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
        member: None,
        peer_urls: None,
    })
}

fn bytes(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(crate) async fn list(context: Context) -> Done {
    let archive = Archive::read(&existing_target(&context)?)?.without_noted_damage();
    let mut rows = Vec::new();
    for history in archive.catalogue.all() {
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

fn until(context: &Context) -> Done<Until> {
    let at = context.flags.get(flag::AT);
    let revision = context.flags.get(flag::REVISION);
    match (at, revision) {
        ("", 0) if !context.flags.changed(flag::REVISION) => Ok(Until::Newest),
        ("", 1..) => Ok(Until::Revision(revision)),
        ("", _) => Err(Failed::misused("--revision must be more than 0")),
        (at, _) if !context.flags.changed(flag::REVISION) => Ok(Until::Time(crate::time::read(at)?)),
        _ => Err(Failed::misused("--at and --revision cannot be given together")),
    }
}
