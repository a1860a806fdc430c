//! Moves the log of a restored member into place.
//!
//! The log must be complete before the database exists. If a log does not begin at the first entry, a server refuses to
//! start without a database (contract/semantics.md 14.13). Without a log, the server would create a new, empty cluster.
//! The data directory and the log are therefore built under temporary names and renamed into place. A restore that is
//! interrupted before that point leaves nothing that a server would use. After it, a file named [`UNFINISHED`] stands in for the
//! database, and tells the next restore that it may replace these directories.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use cluster::{Cluster, Member, Rows, bootstrap_entries, cluster_id, member_row};
use golang::{io_text, join, path_error};
use types::{
    Write,
    raft::{HardState, Snapshot, SnapshotMeta},
};
use vfs::{Disk, OpenMode};
use wal::{Metadata, SnapshotRecord, Wal, WalError, WalOptions, snap};

use super::Restore;
use crate::{failure::Failure, staging};

/// Marks the names of incomplete directories and files. They are left over from an interrupted restore.
pub(super) const UNFINISHED: &str = "restore.tmp";

/// The directories that an interrupted restore has moved into place: that of a separate log, and that of the member.
pub(super) fn leftovers(restore: &Restore) -> Result<Vec<PathBuf>, Failure> {
    let data_dir = absolute(&join(&restore.data_dir(), ""))?;
    let member = data_dir.join("member");
    let lacks_database =
        |member: &Path| member.join("snap").join(UNFINISHED).exists() && !member.join("snap/db").exists();
    let building =
        [member.with_added_extension(UNFINISHED), data_dir.with_added_extension(UNFINISHED).join("member")];
    let is_placed = lacks_database(&member);
    let wal_dir = absolute(&join(&restore.wal_dir(), ""))?;
    // This command may name another log than the interrupted one, so the log has its own mark.
    let has_log = wal_dir.join(UNFINISHED).exists()
        && (is_placed || building.iter().any(|member| lacks_database(member)));
    // A server that has refused to start on that log has left a member without files.
    let is_placed = is_placed || has_log && ["snap/db", "wal"].iter().all(|name| !member.join(name).exists());
    Ok(has_log.then_some(wal_dir).into_iter().chain(is_placed.then_some(member)).collect())
}

/// To be called when the database is in place. Servers ignore a mark that stays.
pub(super) fn unmark_log(restore: &Restore, disk: &dyn Disk) {
    let _ = disk.remove_file(&Path::new(&restore.wal_dir()).join(UNFINISHED));
}

/// Writes the log, which begins at `start`, the `.snap` file, and the key ring if `disk` has keys. Returns the lock that
/// keeps another restore from replacing them.
///
/// # Errors
/// When a file cannot be written.
pub(super) fn log(
    restore: &Restore,
    members: &[Member],
    start: &SnapshotRecord,
    disk: &Arc<dyn Disk>,
) -> Result<File, Failure> {
    let mut leftovers = leftovers(restore)?;
    leftovers.retain(|dir| dir.exists());
    let _abandoned: Vec<File> = leftovers.iter().map(|dir| staging::lock(dir)).collect::<Result<_, _>>()?;
    for dir in &leftovers {
        // A removal in place could take the mark first, and be interrupted.
        finish(&**disk, dir, &begin(&**disk, dir)?)?;
        begin(&**disk, dir)?;
    }
    let data_dir = absolute(&join(&restore.data_dir(), ""))?;
    let (whole, snap_dir) = if data_dir.exists() {
        if !leftovers.is_empty() {
            begin(&**disk, &data_dir)?;
        }
        // The directory is empty. It may be a mount point, which cannot be replaced.
        (data_dir.join("member"), "snap")
    } else {
        (data_dir, "member/snap")
    };
    let building = begin(&**disk, &whole)?;
    write_snap(&**disk, &building.join(snap_dir), members, start)?;
    mark(&**disk, &building.join(snap_dir))?;
    let member = building.join(snap_dir).with_file_name("");
    let lock = staging::lock(&member)?;
    if let Some(keys) = cipher::keys_of(&**disk) {
        keys.save_in(&member)?;
    }
    let wal_dir = absolute(&join(&restore.wal_dir(), ""))?;
    match wal_dir.strip_prefix(&whole) {
        Ok(inside) if !inside.iter().any(|part| part == "..") => {
            write_log(restore, members, start, disk, &building.join(inside))?;
        }
        _ => {
            // The log comes first, because a server would treat a member without a log as new.
            let building = begin(&**disk, &wal_dir)?;
            write_log(restore, members, start, disk, &building)?;
            finish(&**disk, &building, &wal_dir)?;
        }
    }
    finish(&**disk, &building, &whole)?;
    Ok(lock)
}

fn mark(disk: &dyn Disk, dir: &Path) -> Result<(), Failure> {
    let path = dir.join(UNFINISHED);
    let made = disk.open(&path, OpenMode::CreateNew).and_then(|_| disk.sync_dir(dir));
    made.map_err(|e| Failure::new(path_error("open", &path, &e)))
}

pub(super) fn absolute(path: &str) -> Result<PathBuf, Failure> {
    std::path::absolute(path).map_err(|e| Failure::new(io_text(&e)))
}

/// Returns the temporary name for `path`. Removes files that an earlier restore has left there.
fn begin(disk: &dyn Disk, path: &Path) -> Result<PathBuf, Failure> {
    let building = path.with_added_extension(UNFINISHED);
    let failed = |e: io::Error| Failure::new(path_error("remove", &building, &e));
    if disk.exists(&building).map_err(failed)? {
        disk.remove_dir_all(&building).map_err(failed)?;
    }
    Ok(building)
}

/// Renames the finished directory to its final name, durably.
fn finish(disk: &dyn Disk, building: &Path, path: &Path) -> Result<(), Failure> {
    let renamed = disk.rename(building, path).and_then(|()| disk.sync_dir(path.parent().unwrap_or(path)));
    renamed.map_err(|e| Failure::new(path_error("rename", path, &e)))
}

/// Creates a directory and its parents, durably.
fn make_dir(disk: &dyn Disk, dir: &Path) -> Result<(), Failure> {
    let failed = |e: io::Error| Failure::new(path_error("mkdir", dir, &e));
    let missing: Vec<&Path> = dir.ancestors().take_while(|path| !path.exists()).collect();
    disk.create_dir_all(dir).map_err(failed)?;
    for made in missing {
        disk.sync_dir(made.parent().unwrap_or(made)).map_err(failed)?;
    }
    Ok(())
}

/// Writes the log with which a new cluster starts.
fn write_log(
    restore: &Restore,
    members: &[Member],
    start: &SnapshotRecord,
    disk: &Arc<dyn Disk>,
    dir: &Path,
) -> Result<(), Failure> {
    let failed = |error: WalError| Failure::new(error.to_string());
    make_dir(&**disk, dir.parent().unwrap_or(dir))?;
    let local = members.iter().find(|member| member.name == restore.name);
    let local = local.ok_or_else(|| Failure::new("the local member is not in the cluster"))?;
    let metadata =
        Metadata { node_id: local.id, cluster_id: cluster_id(members.iter().map(|member| member.id)) };
    let mut wal = Wal::create(Arc::clone(disk), dir, metadata, WalOptions::default()).map_err(failed)?;
    let vote = members.first().map_or(0, |member| member.id.0);
    let hard_state = HardState { term: start.term, vote, commit: start.index };
    wal.append(&bootstrap_entries(members), hard_state).map_err(failed)?;
    wal.save_snapshot(start.clone()).map_err(failed)?;
    wal.close().map_err(failed)?;
    if restore.wal_dir.is_empty() { Ok(()) } else { mark(&**disk, dir) }
}

/// Writes the `.snap` file for the start of the log.
fn write_snap(
    disk: &dyn Disk,
    dir: &Path,
    members: &[Member],
    start: &SnapshotRecord,
) -> Result<(), Failure> {
    make_dir(disk, dir)?;
    let meta = SnapshotMeta { index: start.index, term: start.term, conf_state: start.conf_state.clone() };
    let snapshot = Snapshot { meta, data: v2_tree(members)?.into() };
    snap::write(disk, dir, &snapshot).map(drop).map_err(|e| Failure::new(e.to_string()))
}

/// The members in the format of `.snap` files.
fn v2_tree(members: &[Member]) -> Result<String, Failure> {
    let row = |member| {
        let Write { key, value, .. } = member_row(member);
        (key, value.unwrap_or_default())
    };
    let rows = Rows { members: members.iter().map(row).collect(), ..Rows::default() };
    let cluster = Cluster::restore(usize::MAX, &rows).map_err(|e| Failure::new(e.to_string()))?;
    Ok(cluster.v2_snapshot())
}
