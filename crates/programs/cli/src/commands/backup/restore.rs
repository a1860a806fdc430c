//! `restore`: makes the data directory of a member from a backup or a snapshot file.

mod amended;

use std::path::{Path, PathBuf};

use advice::{Cluster, local, mainstay};
use backup::{
    Access, Amendment, Error, Restore, RestoreDoubt, Restored, SnapshotRestore, Until, UsersChoice,
};
use cmdline::{typed, words};
use serde_json::json;
use snapshots::{NewMember, Uses};

use super::{
    access, bytes, certified,
    doubts::{Doubts, RESTART_KUBERNETES},
    past, side, span, successor, target, until,
};
use crate::{
    change::Goal,
    commands::encryption,
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, quoted},
    table::Row,
};

/// The peer URLs of a member in `--initial-cluster`.
pub(super) fn peer_urls(cluster: &str, name: &str) -> String {
    let urls = cluster.split(',').filter_map(|member| member.trim().split_once('='));
    urls.filter(|(member, _)| *member == name).map(|(_, url)| url).collect::<Vec<_>>().join(",")
}

/// The command that restores the other members of a cluster to the same state.
fn for_others(from: &str, access: Access, key_file: &str, plan: &str, cluster: &str) -> String {
    let key = if key_file.is_empty() { String::new() } else { format!(" --key-file {}", quoted(key_file)) };
    let instance = if access.instance_credentials { " --instance-credentials" } else { "" };
    let from = quoted(from);
    let cluster = quoted(cluster);
    // It runs on other machines, and needs no cluster.
    mainstay!("restore --from {from}{instance}{key} --plan {plan} --initial-cluster {cluster} --name NAME --data-dir DIRECTORY")
        .render(&Cluster::default())
}

pub(crate) async fn run(context: Context) -> Done {
    let text = |name: typed::Text| context.flags.get(name).to_owned();
    let certified::Membership { name, cluster, flags: certs_flag } = certified::membership(&context)?;
    let given = text(flag::INITIAL_ADVERTISE_PEER_URLS);
    let urls = if given.is_empty() { peer_urls(&cluster, &name) } else { given };
    if urls.is_empty() {
        return Err(Failed::misused(format!("--initial-cluster has no member {name:?}: {cluster}"))
            .next("--name with one of the names before the = signs"));
    }
    let side = side(&context)?;
    let member = NewMember {
        data_dir: text(flag::DATA_DIR),
        wal_dir: text(flag::WAL_DIR),
        advertise_peer_urls: urls,
        initial_cluster_token: text(flag::INITIAL_CLUSTER_TOKEN),
        name: name.clone(),
        initial_cluster: cluster.clone(),
        keys: None,
    }
    .encrypted(encryption::key(&context)?.as_ref())?;
    let begun = std::time::Instant::now();
    let from = PathBuf::from(words::to_os(&text(flag::FROM)));
    let is_snapshot = from.exists() && !from.is_dir();
    let (restored, restore) = if is_snapshot {
        (from_snapshot(&context, from, &member)?, None)
    } else {
        from_backup(&context, side, &member)?
    };
    let uses = past::with_progress("checking the directory", |_| check(&restored, &member))?;
    if let Some(restore) = &restore {
        successor::after_restore(&context, restore, &restored)?;
    }
    let backup_dir = restore.as_ref().and_then(|restore| restore.target.directory());
    if let Some(doubt) = odd_place(&member.data_dir, backup_dir) {
        output::eprint_text(&format!("Warning: {doubt}\n"));
    }
    let unchanged = Amendment::default();
    let amendment = restored.amendment.as_ref().unwrap_or(&unchanged);
    let later = restored.amendment.as_ref();
    // The first revocation may be among later changes that were not read.
    let is_earlier = [flag::AT.0, flag::REVISION.0].iter().any(|name| context.flags.changed(*name));
    let may_lack_all = cluster.contains("https://") && later.map_or(is_earlier, |later| later.is_partial);
    let end = if is_snapshot { "the snapshot" } else { amended::end_of_revocations(later) };
    Doubts {
        newer: Vec::new(),
        leased: Some((restored.leased, amended::known_of_leases(restored.plan.revision, later))),
        revoked_after: (uses.revocations || may_lack_all).then(|| end.to_owned()),
    }
    .print(&context);
    output::eprint_text(&amended::doubts(amendment));
    let time = restored.time.map(|time| time.to_string());
    let row = Row::new(
        [
            ("revision", json!(restored.plan.revision)),
            ("time", json!(time)),
            ("keys", json!(restored.keys)),
            ("next_revision", json!(restored.begins + 1)),
            ("safe_until", json!(restored.until.map(|time| time.to_string()))),
            ("compared", json!(restored.compared.map(|hash| hash.revision))),
            ("plan", json!(restored.plan_id)),
            ("leased", json!(restored.leased)),
            ("left_out", amended::left_out(amendment)),
            ("carried_forward", amended::carried(amendment)),
        ],
        vec![restored.plan.revision.to_string()],
    );
    let at = time.map(|time| format!(", the newest at {time}")).unwrap_or_default();
    let took = span(begun.elapsed());
    let keys = output::count(bytes(restored.keys), "key");
    let mut plain = format!("revision {}{at}: {keys} in {took}\n", restored.plan.revision);
    if let Some(until) = restored.until.filter(|_| restored.time.is_none()) {
        plain.push_str(&format!("it has every write until {until}\n"));
    }
    plain.push_str(&amended::text(amendment));
    let wal_dir = &member.wal_dir;
    let wal_flag = if wal_dir.is_empty() { String::new() } else { format!(" --wal-dir {}", quoted(wal_dir)) };
    let start = local!(
        "server --name {} --data-dir {}{wal_flag}{certs_flag}{} ...",
        quoted(&name),
        quoted(&member.data_dir),
        encryption::key_flags(&context)
    );
    plain.push_str(&format!("start it:  {start}\n"));
    if let Some(plan) = &restored.plan_id {
        let command = for_others(&text(flag::FROM), access(&context), &text(flag::KEY_FILE), plan, &cluster);
        plain.push_str(
            "restore the other members with exactly this --plan: without it they form separate clusters\n",
        );
        let side = side.map(|side| format!(" --side {side}")).unwrap_or_default();
        let plaintext = if context.flags.get(flag::PLAINTEXT) { " --plaintext" } else { "" };
        plain.push_str(&format!(
            "the others: {command}{side}{plaintext}{certs_flag}{}\n",
            encryption::key_flags(&context)
        ));
    }
    plain.extend(uses.kubernetes.then_some(RESTART_KUBERNETES));
    output::one(context.format, row, plain)
}

/// Also returns the settings with which it has restored.
fn from_backup(
    context: &Context,
    side: Option<usize>,
    member: &NewMember,
) -> Done<(Restored, Option<Restore>)> {
    let text = |name: typed::Text| context.flags.get(name).to_owned();
    let restore = Restore {
        target: target(context)?.on_side(side),
        until: until(context)?,
        lineage: Some(text(flag::LINEAGE)).filter(|lineage| !lineage.is_empty()),
        keep_revisions: context.flags.get(flag::KEEP_REVISIONS),
        exact: context.flags.get(flag::EXACT),
        users: match context.flags.get(flag::USERS) {
            "" => None,
            "newest" => Some(UsersChoice::Newest),
            "old" => Some(UsersChoice::Old),
            other => return Err(Failed::misused(format!("--users must be newest or old, not {other:?}"))),
        },
        accept_loss: context.flags.get(flag::ACCEPT_LOSS),
        plan: Some(text(flag::PLAN)).filter(|plan| !plan.is_empty()),
        plaintext: context.flags.get(flag::PLAINTEXT),
        member: member.clone(),
    };
    let restore = successor::choose(context, restore)?;
    if restore.plan.as_deref().is_none_or(|plan| plan == "new") {
        successor::check_replaced(context, &restore)?;
    }
    let restored = past::with_progress("restoring", |print| backup::restore(&restore, print));
    let restored = restored.map_err(|error| with_choices(context, restore.until, error))?;
    Ok((restored, Some(restore)))
}

fn from_snapshot(context: &Context, file: PathBuf, member: &NewMember) -> Done<Restored> {
    let flags = &context.flags;
    let for_backups =
        [flag::AT.0, flag::REVISION.0, flag::LINEAGE.0, flag::SIDE.0, flag::USERS.0, flag::TAKE_OVER.0];
    if let Some(name) = for_backups.into_iter().find(|name| flags.changed(*name)) {
        return Err(Failed::misused(format!(
            "--{name} is for backups: a snapshot file is restored as it is"
        )));
    }
    let restore = SnapshotRestore {
        file,
        keep_revisions: flags.get(flag::KEEP_REVISIONS),
        exact: flags.get(flag::EXACT),
        accept_loss: flags.get(flag::ACCEPT_LOSS),
        plan: Some(flags.get(flag::PLAN).to_owned()).filter(|plan| !plan.is_empty()),
        member: member.clone(),
    };
    past::with_progress("restoring", |print| backup::restore_snapshot(&restore, print))
        .map_err(|error| with_choices(context, Until::Newest, error))
}

/// The restore as it was typed, with one more flag.
pub(super) fn retyped(context: &Context, until: Until, name: &str, value: &str) -> String {
    // "10m ago" is another time when the command is repeated.
    let at = if let Until::Time(time) = until { Some(crate::time::exact(time)) } else { None };
    let changes = Vec::from_iter(at.iter().map(|at| (flag::AT.0, at.as_str())).chain([(name, value)]));
    context.retyped("restore", &changes)
}

/// Gives a doubt the command for each choice.
fn with_choices(context: &Context, until: Until, error: Error) -> Failed {
    let Error::Doubt(doubt) = error else { return error.into() };
    let with = |name, value| retyped(context, until, name, value);
    let accept = with(flag::ACCEPT_LOSS.0, "true");
    let choices = match &doubt {
        RestoreDoubt::LostChanges(_) => {
            vec![("put back the missing files, if a copy has them; or, to do without those changes", accept)]
        }
        RestoreDoubt::LostUsers(_) => vec![("to go on, and check the users before clients connect", accept)],
        RestoreDoubt::LaterUsers(_) => vec![
            ("to keep the newest users, roles and permissions", with(flag::USERS.0, "newest")),
            ("to take them back too, if their change was the mistake", with(flag::USERS.0, "old")),
        ],
        RestoreDoubt::LaterLog(dir) => vec![
            ("to keep them", context.suggest(mainstay!("recover plan {}", quoted(dir)))),
            ("to do without them", accept),
        ],
    };
    Failed::in_doubt(&doubt.to_string(), choices)
}

/// Why the new data directory is probably not where it was meant to be.
fn odd_place(data_dir: &str, backup: Option<&Path>) -> Option<String> {
    let made = Path::new(data_dir).canonicalize().ok()?;
    let shown = quoted(&made.to_string_lossy());
    if data_dir.starts_with(['~', '$']) {
        return Some(format!("no shell has expanded --data-dir, so the directory is {shown}"));
    }
    made.starts_with(backup?.canonicalize().ok()?).then(|| {
        format!("{shown} is inside the backup, and would be lost or copied with it: move it before you start the member")
    })
}

/// Fails unless a member can start from the directory, with the state of the plan.
fn check(restored: &Restored, member: &NewMember) -> Done<Uses> {
    let mut goal = Goal::new();
    let checked = restored.check(member);
    if let Err(flaw) = &checked {
        let dir = quoted(&member.data_dir);
        let and_log = if member.wal_dir.is_empty() { "" } else { " and the directory of its log" };
        goal.left(
            format!("{dir} does not hold revision {}: {flaw}", restored.plan.revision),
            format!("do not start a member from it; remove it{and_log}, and restore again to another place"),
        );
    }
    goal.reached()?;
    Ok(checked?)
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
    fn only_a_directory_inside_the_backup_is_odd() {
        let dir = tempfile::tempdir().unwrap();
        let is_odd = |name: &str| {
            let data = dir.path().join(name);
            std::fs::create_dir_all(&data).unwrap();
            odd_place(data.to_str().unwrap(), Some(&dir.path().join("backup"))).is_some()
        };
        assert!(is_odd("backup/data") && !is_odd("backup-data") && !is_odd("backup/../data"));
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
