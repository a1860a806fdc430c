//! `backup` and `restore`, for any cluster with etcd's API.

mod age;
mod drill;
mod get;
mod key;
mod told;
pub(crate) mod undo;

use std::{sync::Arc, time::Duration};

use backup::{
    Access, Archive, Error, Event, History, Packing, Restore, Retention, Schedule, Settings, Target, Time,
    Until,
};
use client::Interrupt;
use etcdutl::NewMember;
use serde_json::json;

pub(super) use self::age::age;
use self::told::{Told, span};
pub(crate) use self::{drill::run as drill, get::run as get, key::run as new_key};
use super::recover::quoted;
use crate::{
    context::Context,
    fail::{Done, Failed},
    output::{self, Row, size},
};

impl From<Error> for Failed {
    fn from(error: Error) -> Failed {
        match error {
            Error::Cluster(error) => error.into(),
            Error::Misused(what) => Failed::misused(what),
            Error::Damaged(what) => Failed::new(what)
                .next("`mainstay backup verify` reads everything again; `list` shows other fulls"),
            other => Failed::new(other.to_string()),
        }
    }
}

/// Where the backup is, and how it is packed.
fn target(context: &Context, flag: &str) -> Done<Target> {
    let flags = &context.flags;
    let given = |name| flags.find(name).map_or("", |_| flags.text(name));
    let is_compressed = flags.find("compress").is_some() && flags.bool("compress");
    let packing = Packing::new(is_compressed, given("encrypt-to"))
        .map_err(|error| Failed::misused(format!("--encrypt-to: {error}")))?
        .with_key_file(given("key-file"))
        .map_err(|error| Failed::misused(format!("--key-file: {error}")))?;
    Ok(Target::open_with(flags.text(flag), access(context))?.packed(packing))
}

fn access(context: &Context) -> Access {
    let flags = &context.flags;
    Access {
        instance_credentials: flags.find("instance-credentials").is_some()
            && flags.bool("instance-credentials"),
    }
}

fn settings(context: &Context) -> Done<Settings> {
    let flags = &context.flags;
    let given = |name| flags.find(name).map(|_| flags.text(name));
    let schedule = given("schedule").unwrap_or("every 12h");
    let retention = given("keep").map(Retention::parse).transpose().map_err(Failed::misused)?;
    let check_every = flags.find("check-every").map_or(0, |_| flags.nanos("check-every"));
    if flags.find("check-every").is_some() && check_every <= 0 {
        return Err(Failed::misused("--check-every must be more than 0"));
    }
    Ok(Settings {
        client: context.settings()?,
        target: target(context, "to")?,
        schedule: Schedule::parse(schedule).map_err(Failed::misused)?,
        retention: retention.unwrap_or_default(),
        check_every: Duration::from_nanos(check_every.unsigned_abs()),
    })
}

pub(crate) async fn run(context: Context) -> Done {
    let settings = settings(&context)?;
    let mut interrupt =
        Interrupt::new().map_err(|error| Failed::new(format!("signals cannot be caught: {error}")))?;
    let told = Arc::new(Told::new());
    let hears = Arc::clone(&told);
    backup::run(settings, Arc::new(move |event| hears.hear(&event)), async { interrupt.wait().await })
        .await?;
    told.line("stopped");
    Ok(())
}

pub(crate) async fn now(context: Context) -> Done {
    let told = Arc::new(Told::new());
    let hears = Arc::clone(&told);
    let report = Arc::new(move |event: Event| {
        // The completed backup is printed below.
        if !matches!(event, Event::Full { .. }) {
            hears.hear(&event);
        }
    });
    let full = backup::now(settings(&context)?, report).await?;
    told.wipe();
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
    let archive = Archive::read(&target(&context, "to")?)?;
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
        output::tell(&format!("Warning: {name} is incomplete, and passed over\n"));
    }
    output::rows(context.format, &["TIME", "REVISION", "UNTIL", "SIZE", "CHECKED", "LINEAGE"], rows)
}

pub(crate) async fn show(context: Context) -> Done {
    let archive = Archive::read(&target(&context, "to")?)?;
    if !context.arg(0).is_empty() {
        let time = Time::parse(context.arg(0), backup::clock()).map_err(Failed::misused)?;
        let found = archive.find(time)?;
        let row = Row::new(
            [("revision", json!(found.revision)), ("time", json!(found.time.to_string()))],
            vec![found.revision.to_string()],
        );
        return output::one(
            context.format,
            row,
            format!("revision {} was the newest at {}\n", found.revision, found.time),
        );
    }
    let rows = archive.catalogue.lineages.iter().flat_map(|history: &History| {
        let name = history.lineage.to_string();
        let seen = history.state.map(|state| state.time.to_string()).unwrap_or_default();
        history.spans().into_iter().map(move |(first, last)| {
            Row::new(
                [
                    ("first", json!(first)),
                    ("last", json!(last)),
                    ("safe_until", json!(seen)),
                    ("lineage", json!(name)),
                ],
                vec![first.to_string(), last.to_string(), seen.clone(), name.clone()],
            )
        })
    });
    output::rows(context.format, &["FIRST REVISION", "LAST", "SAFE UNTIL", "LINEAGE"], rows.collect())
}

pub(crate) async fn verify(context: Context) -> Done {
    let archive = Archive::read(&target(&context, "to")?)?;
    let told = Told::new();
    let mut damaged =
        archive.catalogue.broken.iter().map(|name| format!("{name} is incomplete")).collect::<Vec<_>>();
    let (mut good, names) = (0, archive.names());
    for (at, name) in names.iter().enumerate() {
        told.draw(&format!("{} of {}: {name}", at + 1, names.len()));
        match archive.verify(name) {
            Ok(()) => good += 1,
            Err(Error::Damaged(what)) => damaged.push(what),
            Err(other) => return Err(other.into()),
        }
    }
    told.wipe();
    damaged.iter().for_each(|what| output::tell(&format!("{what}\n")));
    if !damaged.is_empty() {
        let what = format!("{} damaged", output::count(bytes(damaged.len() as u64), "object"));
        return Err(Failed::new(what).next("`mainstay backup now` takes a full that needs none of them"));
    }
    let row = Row::new([("good", json!(good))], vec![good.to_string()]);
    output::one(context.format, row, format!("{} are as they were written\n", output::count(good, "object")))
}

pub(crate) async fn prune(context: Context) -> Done {
    let target = target(&context, "to")?;
    let retention = Retention::parse(context.flags.text("keep")).map_err(Failed::misused)?;
    let mut archive = Archive::read(&target)?;
    // Until the changes themselves are removed below, this removes nothing.
    if archive.thin(retention, backup::clock())? > 0 {
        archive = Archive::read(&target)?;
    }
    let names = archive.prunable(retention)?;
    if !names.is_empty() {
        let fulls = names.iter().filter(|name| name.contains(".db")).count();
        let plan = format!(
            "this removes {} of {}",
            output::count(fulls as i64, "full"),
            archive.catalogue.fulls().count()
        );
        output::confirm(context.flags.bool("yes"), &plan)?;
    }
    names.iter().try_for_each(|name| archive.remove(name))?;
    let row = Row::new([("removed", json!(names.len()))], vec![names.len().to_string()]);
    output::one(context.format, row, format!("{} removed\n", output::count(names.len() as i64, "object")))
}

fn until(context: &Context) -> Done<Until> {
    let (at, revision) = (context.flags.text("at"), context.flags.int("revision"));
    match (at, revision) {
        ("", 0) if !context.flags.changed("revision") => Ok(Until::Newest),
        ("", 1..) => Ok(Until::Revision(revision)),
        ("", _) => Err(Failed::misused("--revision must be more than 0")),
        (at, _) if !context.flags.changed("revision") => {
            Ok(Until::Time(Time::parse(at, backup::clock()).map_err(Failed::misused)?))
        }
        _ => Err(Failed::misused("--at and --revision cannot be given together")),
    }
}

/// The peer URLs of a member in `--initial-cluster`.
fn peer_urls(cluster: &str, name: &str) -> String {
    let urls = cluster.split(',').filter_map(|member| member.trim().split_once('='));
    urls.filter(|(member, _)| *member == name).map(|(_, url)| url).collect::<Vec<_>>().join(",")
}

/// The command that restores the other members of a cluster to the same state.
fn for_others(from: &str, access: Access, key_file: &str, plan: &str, cluster: &str) -> String {
    let key = if key_file.is_empty() { String::new() } else { format!(" --key-file {}", quoted(key_file)) };
    let instance = if access.instance_credentials { " --instance-credentials" } else { "" };
    let (from, cluster) = (quoted(from), quoted(cluster));
    format!(
        "mainstay restore --from {from}{instance}{key} --plan {plan} --initial-cluster {cluster} --name NAME --data-dir DIRECTORY"
    )
}

pub(crate) async fn restore(context: Context) -> Done {
    let text = |name: &str| context.flags.text(name).to_owned();
    let (name, cluster, given) = (text("name"), text("initial-cluster"), text("initial-advertise-peer-urls"));
    let restore = Restore {
        target: target(&context, "from")?,
        until: until(&context)?,
        lineage: Some(text("lineage")).filter(|lineage| !lineage.is_empty()),
        keep_revisions: context.flags.bool("keep-revisions"),
        plan: Some(text("plan")).filter(|plan| !plan.is_empty()),
        member: NewMember {
            data_dir: text("data-dir"),
            wal_dir: text("wal-dir"),
            advertise_peer_urls: if given.is_empty() { peer_urls(&cluster, &name) } else { given },
            initial_cluster_token: text("initial-cluster-token"),
            name: name.clone(),
            initial_cluster: cluster.clone(),
        },
    };
    let begun = std::time::Instant::now();
    let restored = backup::restore(&restore, &|line| output::tell(&format!("{line}\n")))?;
    let time = restored.time.map(|time| time.to_string());
    let row = Row::new(
        [
            ("revision", json!(restored.plan.revision)),
            ("time", json!(time)),
            ("keys", json!(restored.keys)),
            ("next_revision", json!(restored.begins + 1)),
            ("compared", json!(restored.compared.map(|hash| hash.revision))),
            ("plan", json!(restored.plan_id)),
        ],
        vec![restored.plan.revision.to_string()],
    );
    let at = time.map(|time| format!(", the newest at {time}")).unwrap_or_default();
    let took = span(begun.elapsed());
    let keys = output::count(bytes(restored.keys), "key");
    let mut plain = format!("revision {}{at}: {keys} in {took}\n", restored.plan.revision);
    plain.push_str(&format!(
        "start it:  mainstay server --name {} --data-dir {} ...\n",
        quoted(&name),
        quoted(&restore.member.data_dir)
    ));
    if let Some(plan) = &restored.plan_id {
        let command = for_others(&text("from"), access(&context), &text("key-file"), plan, &cluster);
        plain.push_str(&format!("the others: {command}\n"));
    }
    output::one(context.format, row, plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_has_the_urls_of_the_cluster() {
        let cluster = "a=http://x:1,b=http://y:1, a=http://x:2";
        assert_eq!(peer_urls(cluster, "a"), "http://x:1,http://x:2");
        assert_eq!(peer_urls(cluster, "c"), "");
    }

    #[test]
    fn the_other_members_are_restored_with_the_same_key() {
        let cluster = "a=http://x:1,b=http://y:1";
        assert_eq!(
            for_others("/backups", Access::default(), "my key.txt", "p-1", cluster),
            "mainstay restore --from /backups --key-file 'my key.txt' --plan p-1 \
             --initial-cluster a=http://x:1,b=http://y:1 --name NAME --data-dir DIRECTORY"
        );
        let command = for_others("s3://b", Access { instance_credentials: true }, "", "p-1", cluster);
        assert!(command.contains("s3://b --instance-credentials --plan"), "{command}");
    }
}
