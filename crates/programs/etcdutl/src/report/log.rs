//! Collects facts from the log, and from the files next to the database.

use std::{fs, path::Path, sync::Arc};

use cluster::{V2Request, V2Tree};
use node::{Config, DbFacts};
use proto::etcdserverpb::InternalRaftRequest;
use serde_json::Value;
use snapshots::dbfile::{self, read_log};
use telemetry::log::size;
use types::raft::{Entry, EntryKind};
use vfs::Disk;
use wal::{Recovered, SegmentName, WalError, snap};

use super::{Group, db::Facts, remarks::Remarks};

/// Maximum number of v2 requests that a remark names.
const V2_NAMED_MAX: usize = 5;

/// Reads the log and lists the directory.
pub(super) fn read(disk: &Arc<dyn Disk>, member: &Config, db: &Facts, remarks: &mut Remarks) -> Vec<Group> {
    let mut groups = Vec::new();
    let data_dir = &member.data_dir;
    let wal_dir = member.wal_dir();
    match read_log(&**disk, data_dir, &wal_dir) {
        Ok(recovered) => {
            let goes_on = judge_pair(disk, &recovered, member, db, remarks);
            groups.push(log(&recovered, &wal_dir, db.applied, goes_on, remarks));
        }
        Err(WalError::NotFound { .. }) => remarks.blocks(format!(
            "there is no log in {}: specify it with --wal-dir. {}",
            wal_dir.display(),
            cure(member)
        )),
        Err(error) => remarks.blocks(format!("the log cannot be used: {error} {}", cure(member))),
    }
    groups.push(beside(&**disk, data_dir, remarks));
    groups
}

/// What to do about files with which no server starts.
pub(super) fn cure(member: &Config) -> String {
    format!(
        "If the files of a stopped member are damaged, `{}` shows what they still hold",
        member.recover_plan_command()
    )
}

/// Collects facts about a log. The database contains the entries up to index `applied`. A starting server resumes after
/// index `goes_on`.
fn log(
    recovered: &Recovered,
    wal_dir: &Path,
    applied: Option<u64>,
    goes_on: Option<u64>,
    remarks: &mut Remarks,
) -> Group {
    let (segments, bytes) = segments(wal_dir);
    let start = recovered.start.index;
    let last = recovered.entries.last().map_or(start, |entry| entry.index);
    let unapplied = applied.map(|applied| last.saturating_sub(applied.max(start)));
    if let Some(count) = unapplied.filter(|count| *count > 0) {
        remarks.note(format!(
            "the database lacks the last {count} entries of the log, which a start applies; the keys and the revision in this report are those of the database alone"
        ));
    }
    // Entries that the database already contains are not read again.
    let to_come = |entry: &&Entry| goes_on.is_some_and(|index| entry.index > index);
    let unreadable = recovered.entries.iter().filter(to_come).filter(|entry| !is_readable(entry)).count();
    if unreadable > 0 {
        remarks.blocks(format!(
            "{unreadable} entries that the database lacks cannot be applied: they are from another version, or are v2 API writes; start the server that wrote them, then stop it again"
        ));
    }
    let old = judge_clients(&recovered.entries, remarks);
    let facts = vec![
        ("segments", segments.into()),
        ("size", size(bytes).into()),
        ("member", recovered.metadata.node_id.to_string().into()),
        ("cluster", recovered.metadata.cluster_id.to_string().into()),
        ("starts at index", start.into()),
        ("ends at index", last.into()),
        ("committed index", recovered.hard_state.commit.into()),
        ("term", recovered.hard_state.term.into()),
        ("entries the database lacks", unapplied.into()),
        ("torn tail", torn(recovered, remarks)),
        ("requests of the v2 API", old.into()),
    ];
    Group { name: "log", facts }
}

/// Counts the requests of v2 clients. They block a move even if they are applied: the next one would stop the new
/// member, and the log has no times that could show that these clients are gone.
fn judge_clients(entries: &[Entry], remarks: &mut Remarks) -> usize {
    let mut count = 0;
    let mut newest = Vec::new();
    for request in entries.iter().rev().filter_map(V2Request::of_client) {
        count += 1;
        // The log has a client's keys below `/1`.
        let text = usertext::escape::controls(request.to_string().replacen(" /1", " /v2/keys", 1));
        if newest.len() < V2_NAMED_MAX && !newest.contains(&text) {
            newest.push(text);
        }
    }
    if count > 0 {
        remarks.blocks(format!(
            "clients use the v2 API, and their next write would stop a member of Mainstay: the log has {count} such requests, most recently {}. Move these clients to v3 (for Patroni, the section etcd3), and delete their v2 keys. Then restart each member without --enable-v2, once with --snapshot-count=1, and check again",
            newest.join(", ")
        ));
    }
    count
}

/// Adds the errors that a starting server would report about the log and the database. Returns the index of the
/// last entry that the server would consider applied, if the database records an index.
fn judge_pair(
    disk: &Arc<dyn Disk>,
    recovered: &Recovered,
    member: &Config,
    db: &Facts,
    remarks: &mut Remarks,
) -> Option<u64> {
    let (Some(applied), Some(small)) = (db.applied, &db.small) else { return db.applied };
    let facts = DbFacts { applied, cluster: &small.cluster, storage: db.storage };
    match member.judge_pair(disk, facts, recovered) {
        Ok((goes_on, _)) => {
            let learners = small.cluster.learners().count();
            if learners > member.learners_max {
                remarks.blocks(format!(
                    "{learners} members are learners: both the server and this check need --max-learners={learners}"
                ));
            }
            if goes_on > applied {
                remarks.note(format!(
                    "the database is older than its log; a server will start from the database that a leader sent, which covers the log up to index {goes_on}. This report describes the old database"
                ));
            }
            Some(goes_on)
        }
        Err(error) => {
            remarks.blocks(format!("log and database do not match: {error}"));
            if error.is_damage() {
                remarks.note(cure(member));
            }
            Some(applied)
        }
    }
}

fn torn(recovered: &Recovered, remarks: &mut Remarks) -> Value {
    let Some(torn) = &recovered.report.torn else { return "none".into() };
    remarks.note(format!(
        "the log ends with a write that a power loss interrupted ({} bytes at offset {} of {}); it was never acknowledged, and the next server removes it",
        torn.bytes, torn.offset, torn.segment
    ));
    format!("{} bytes at offset {} of {}", torn.bytes, torn.offset, torn.segment).into()
}

/// Returns the number of segments and their total size.
fn segments(dir: &Path) -> (u64, u64) {
    let Ok(entries) = fs::read_dir(dir) else { return (0, 0) };
    let lengths = entries.flatten().filter_map(|entry| {
        SegmentName::parse(&entry.file_name().to_string_lossy())?;
        entry.metadata().ok().filter(fs::Metadata::is_file).map(|about| about.len())
    });
    lengths.fold((0, 0), |(count, bytes), len| (count + 1, bytes + len))
}

/// Whether a starting server can apply the entry.
fn is_readable(entry: &Entry) -> bool {
    entry.kind != EntryKind::Normal
        || proto::decode::<InternalRaftRequest>(entry.data.clone()).is_ok()
        || V2Request::parse(&entry.data).is_some_and(|request| request.metadata().is_some())
}

/// Lists `.snap` files, databases received from a leader, and files left by crashes.
fn beside(disk: &dyn Disk, data_dir: &Path, remarks: &mut Remarks) -> Group {
    let dir = data_dir.join("member/snap");
    let names: Vec<String> = fs::read_dir(&dir).map_or_else(
        |_| Vec::new(),
        |entries| entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned()).collect(),
    );
    let with = |end: &str| names.iter().filter(|name| name.ends_with(end)).count();
    let received = with(".snap.db");
    if received > 0 {
        remarks.note(format!("{received} databases received from a leader are stored next to the database"));
    }
    let broken = with(".broken");
    if broken > 0 {
        remarks.surprise(format!("{broken} files were set aside as broken in {}", dir.display()));
    }
    let snaps = snap::list(&*dbfile::disk(), &dir).unwrap_or_default();
    let newest = snaps.first().map(|name| snap::read(disk, &dir.join(name.file_name())));
    if let Some(Err(error)) = &newest {
        remarks.surprise(format!(
            "the newest .snap file cannot be read, so keys of the v2 API were not looked for: {error}"
        ));
    }
    let old_keys = newest
        .and_then(Result::ok)
        .and_then(|snapshot| V2Tree::parse(&snapshot.data))
        .map_or(0, |tree| tree.client_keys());
    if old_keys > 0 {
        remarks.surprise(format!(
            "the newest .snap file holds {old_keys} keys of the v2 API: versions 3.6 and later do not read them; export them with etcd 3.5 if they matter. Run all members without --enable-v2 before the move, since one write of a remaining client would stop a member of Mainstay"
        ));
    }
    Group {
        name: "files",
        facts: vec![
            (".snap files", snaps.len().into()),
            ("received databases", received.into()),
            ("set aside as broken", broken.into()),
            ("keys of the v2 API", old_keys.into()),
        ],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_of_etcd_3_5_about_its_members_can_be_applied() {
        let entry = |data: &'static [u8]| Entry { data: data.into(), ..Entry::default() };
        assert!(is_readable(&entry(b"\x08\x05\x12\x03PUT\x1a\x0a/0/version\x22\x053.5.0")));
        assert!(!is_readable(&entry(b"\x08\x05\x12\x03PUT\x1a\x04/1/a")), "a client's");
        assert!(!is_readable(&entry(b"\xff")));
    }
}
