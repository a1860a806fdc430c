//! `restore`: makes the data directory of a member from a backup.

mod amended;

use std::path::Path;

use advice::{Advice, Cluster, local, mainstay};
use backup::{Access, Amendment, Replaced, Restore, Restored};
use cmdline::typed;
use serde_json::json;
use snapshots::NewMember;

use super::{access, bytes, certified, doubts::Doubts, past, side, span, target, until};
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
    if Path::new(&text(flag::FROM)).is_file() {
        let file = quoted(&text(flag::FROM));
        return Err(Failed::misused(format!("{file} is a file, but a backup is a directory or a bucket"))
            .next(format!(
                "for a snapshot, `{}`",
                local!("etcdutl snapshot restore {file} --data-dir DIRECTORY")
            )));
    }
    let restore = Restore {
        target: target(&context)?.on_side(side),
        until: until(&context)?,
        lineage: Some(text(flag::LINEAGE)).filter(|lineage| !lineage.is_empty()),
        keep_revisions: context.flags.get(flag::KEEP_REVISIONS),
        exact: context.flags.get(flag::EXACT),
        plan: Some(text(flag::PLAN)).filter(|plan| !plan.is_empty()),
        plaintext: context.flags.get(flag::PLAINTEXT),
        member: NewMember {
            data_dir: text(flag::DATA_DIR),
            wal_dir: text(flag::WAL_DIR),
            advertise_peer_urls: urls,
            initial_cluster_token: text(flag::INITIAL_CLUSTER_TOKEN),
            name: name.clone(),
            initial_cluster: cluster.clone(),
            keys: None,
        }
        .encrypted(encryption::key(&context)?.as_ref())?,
    };
    let begun = std::time::Instant::now();
    let restored = past::with_progress("restoring", |print| backup::restore(&restore, print))?;
    past::with_progress("checking the directory", |_| check(&restored, &restore.member))?;
    if let Some(doubt) = odd_place(&restore.member.data_dir, restore.target.directory()) {
        output::eprint_text(&format!("Warning: {doubt}\n"));
    }
    let unchanged = Amendment::default();
    let amendment = restored.amendment.as_ref().unwrap_or(&unchanged);
    let later = restored.amendment.as_ref();
    Doubts {
        newer: Vec::from_iter(restored.replaced.filter(|_| restore.lineage.is_none()).map(of_successor)),
        leased: Some((restored.leased, amended::known_of_leases(restored.plan.revision, later))),
        revoked_after: cluster.contains("https://").then(|| amended::end_of_revocations(later).to_owned()),
        has_later_users: restored.has_later_users,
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
    let wal_dir = &restore.member.wal_dir;
    let wal_flag = if wal_dir.is_empty() { String::new() } else { format!(" --wal-dir {}", quoted(wal_dir)) };
    let start = local!(
        "server --name {} --data-dir {}{wal_flag}{certs_flag}{} ...",
        quoted(&name),
        quoted(&restore.member.data_dir),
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
    output::one(context.format, row, plain)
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

/// The warning for a state that a practice copy may have written.
fn of_successor(Replaced { lineage, until, has_returned }: Replaced) -> Advice {
    let returned = if has_returned { ", although that one has run again since" } else { "" };
    Advice::from(format!(
        "this state is of a restored cluster, which took the location from cluster {:x} after {until}{returned}. If it was only \
         a practice copy, restore again with --lineage {lineage}",
        lineage.cluster.0
    ))
}

/// Fails unless a member can start from the directory, with the state of the plan.
fn check(restored: &Restored, member: &NewMember) -> Done {
    let mut goal = Goal::new();
    if let Err(flaw) = restored.check(member) {
        let dir = quoted(&member.data_dir);
        let and_log = if member.wal_dir.is_empty() { "" } else { " and the directory of its log" };
        goal.left(
            format!("{dir} does not hold revision {}: {flaw}", restored.plan.revision),
            format!("do not start a member from it; remove it{and_log}, and restore again to another place"),
        );
    }
    goal.reached()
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
