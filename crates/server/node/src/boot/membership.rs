//! Checks that the members in a database of etcd 3.5 are the members of its cluster.
//!
//! Up to 3.5, the v2 store determines the members. The database has a copy that was wrong in some cases
//! before 3.5.26: it may list removed members, and promoted members as learners. From 3.6 on, only the
//! database counts. So a database that no later version has used yet is compared with the log, and with the
//! v2 store in the `.snap` file.

use cluster::{Cluster, ClusterError, Rejection, V2Request, V2Tree, Version};
use prost::Message;
use proto::raftpb;
use telemetry::log;
use types::raft::EntryKind;
use vfs::Disk;
use wal::{
    Recovered,
    snap::{self, SnapName},
};

use crate::{
    boot_error::BootError,
    config::Config,
    database_facts::{DATABASE_DECIDES_SINCE, DbFacts, REMEDY, members_of},
};

/// Adds the number of learners, the limit and a possible remedy to a `TooManyLearners` error. Other errors pass
/// through.
pub(super) fn explain(error: ClusterError, config: &Config, state: &state::State) -> BootError {
    if error != ClusterError::Rejected(Rejection::TooManyLearners) {
        return error.into();
    }
    let learners = state.cluster().learners().count();
    let max = config.learners_max;
    let old = state.storage_version().is_none_or(|version| version < DATABASE_DECIDES_SINCE);
    let remedy = if old {
        format!(" If these learners were promoted, etcd 3.5 did not record it. {REMEDY}")
    } else {
        String::new()
    };
    BootError::Mismatch(format!("{error}: there are {learners}, and --max-learners is {max}.{remedy}"))
}

/// Warns if the files contain keys of the v2 API. Such keys are no longer served as of 3.6.
pub(super) fn warn_of_v2_keys(config: &Config, disk: &dyn Disk, storage: Option<Version>, log: &Recovered) {
    if storage.is_some_and(|version| version >= DATABASE_DECIDES_SINCE) {
        return;
    }
    let writes = log.entries.iter().filter(|entry| V2Request::of_client(entry).is_some()).count();
    let keys = v2_tree(config, disk, log).map_or(0, |tree| tree.client_keys());
    if writes > 0 || keys > 0 {
        log!(Warn, "keys of the v2 API are not served and will be lost when the etcd 3.5 files are removed; export them with etcd 3.5 if they matter",
            "keys-in-snapshot" => keys, "writes-in-log" => writes as u64);
    }
}

/// The v2 store in the `.snap` file at which the log begins.
fn v2_tree(config: &Config, disk: &dyn Disk, log: &Recovered) -> Option<V2Tree> {
    let snapshot = snap::read(disk, &config.snap_dir().join(snap_name(log).file_name())).ok()?;
    V2Tree::parse(&snapshot.data)
}

fn snap_name(log: &Recovered) -> SnapName {
    SnapName { term: log.start.term, index: log.start.index }
}

/// Compares the members in a database with the members according to the log and the `.snap` file.
///
/// # Errors
/// `Mismatch`.
pub(super) fn check(
    config: &Config,
    disk: &dyn Disk,
    db: DbFacts<'_>,
    log: &Recovered,
) -> Result<(), BootError> {
    // All other members will be removed from the database anyway.
    if config.force_new_cluster {
        return Ok(());
    }
    let refuse =
        |what| BootError::Mismatch(format!("database file ({}): {what}", config.db_path().display()));
    let start = &log.start;
    let tree = v2_tree(config, disk, log).and_then(|tree| tree.cluster());
    // Snapshot records of etcd 3.4 have no conf state.
    if start.index == 0 || !start.conf_state.voters.is_empty() {
        // Prefer the addresses in the v2 store. The database may have newer ones, and replaying the addition of a
        // member fails if its address is already in use.
        let known = tree.as_ref().unwrap_or(db.cluster);
        let replayed = lead(config, members_of(&start.conf_state, known), log, db);
        db.check_members(&replayed, "the log").map_err(refuse)?;
    }
    match tree {
        Some(members) => {
            let replayed = lead(config, members, log, db);
            db.check_members(&replayed, &snap_name(log).file_name()).map_err(refuse)
        }
        None => Ok(()),
    }
}

/// The members after applying the log to `first`. Learners beyond the limit were refused, but the limit may have
/// changed since, so if the result does not match the database, the log is replayed again without a limit.
fn lead(config: &Config, first: Cluster, log: &Recovered, db: DbFacts<'_>) -> Cluster {
    let limited = replay(first.clone().with_learners_max(config.learners_max), log, db.applied);
    if db.lists(&limited) { limited } else { replay(first, log, db.applied) }
}

/// Whether replaying the log up to index `applied` gives the members of `cluster`. Also true for a joining member that
/// has not yet reached the entry that adds it: it may have made a raft snapshot before that entry, and such a snapshot
/// lists the members.
pub(super) fn follows_from(cluster: &Cluster, log: &Recovered, applied: u64) -> bool {
    let ids = |cluster: &Cluster| cluster.members().map(|member| member.id).collect::<Vec<_>>();
    ids(&replay(members_of(&log.start.conf_state, cluster), log, applied)) == ids(cluster)
}

/// Applies the conf changes of a log up to index `applied`, starting from `members`.
fn replay(mut members: Cluster, log: &Recovered, applied: u64) -> Cluster {
    let applied = log.entries.iter().take_while(|entry| entry.index <= applied);
    for entry in applied.filter(|entry| entry.kind == EntryKind::ConfChange) {
        if let Ok(wire) = raftpb::ConfChange::decode(entry.data.clone()) {
            // A change that fails here also failed when it was applied.
            let _ = members.change(&wire);
        }
    }
    members
}

#[cfg(test)]
mod tests;
