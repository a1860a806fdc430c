//! Checks whether log and database belong together. Nothing is changed here. A refusal contains the reason, a
//! remedy, and etcd's text for the case (contract/errors.tsv).

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use bolt::Db;
use telemetry::log;
use vfs::Disk;
use wal::{Payloads, Recovered};

use super::{membership, open_state};
use crate::{boot_error::BootError, config::Config, database_facts::DbFacts, received};

/// etcd's text for a database that is older than the log, when no leader has sent a newer database.
const NO_RECEIVED: &str = "failed to recover v3 backend from snapshot: failed to find database snapshot file (snap: snapshot file doesn't exist)";

/// Methods for tools that check the files of a stopped member. They give the same result as a starting server.
impl Config {
    /// The directory inside the data directory in which `mainstay recover apply` builds `new/member`.
    pub const RENEWAL_DIR: &str = "recover.tmp";

    /// Checks a database and its log. Returns the index up to which a starting server considers entries applied.
    /// If the server would switch to a database received from a leader, also returns the path of that file.
    ///
    /// # Errors
    /// The error with which the server would fail to start.
    pub fn judge_pair(
        &self,
        disk: &Arc<dyn Disk>,
        db: DbFacts<'_>,
        log: &Recovered,
    ) -> Result<(u64, Option<PathBuf>), BootError> {
        check_not_restored(self, &**disk, db.applied)?;
        let start = log.start.index;
        let received = if start > db.applied { self.received_database(disk, start)? } else { None };
        let Some(path) = received else {
            check_pair(self, &**disk, db, log)?;
            return Ok((db.applied, None));
        };
        let options = bolt::Options { read_only: true, ..bolt::Options::default() };
        let db = Db::open(Arc::clone(disk), &path, options)
            .map_err(|source| BootError::Backend { path: path.clone(), source })?;
        let state = open_state(self, &db, None)?;
        check_pair(self, &**disk, DbFacts::of(&state), log)?;
        Ok((state.applied(), Some(path)))
    }

    /// The path of a complete database from the leader for `index`. It is used at startup if the log begins at
    /// `index` and the member's own database is older.
    ///
    /// # Errors
    /// `Directory` when the disk fails.
    pub fn received_database(&self, disk: &Arc<dyn Disk>, index: u64) -> Result<Option<PathBuf>, BootError> {
        Ok(received::find(self, disk, index)?.map(|found| received::path_of(&self.snap_dir(), found)))
    }
}

/// Refuses a data directory in which `mainstay recover apply` has moved the old member aside, but has not put the
/// new member in place yet. Starting would create an empty cluster.
///
/// # Errors
/// `Mismatch`; `Directory` when the disk fails.
pub(super) fn check_not_half_renewed(config: &Config, disk: &dyn Disk) -> Result<(), BootError> {
    let member = config.data_dir.join("member");
    let staging = config.data_dir.join(Config::RENEWAL_DIR);
    let new = staging.join("new/member");
    let exists = |path: &Path| {
        disk.exists(path).map_err(|source| BootError::Directory { path: path.to_owned(), source })
    };
    if exists(&member)? || !exists(&new)? {
        return Ok(());
    }
    Err(BootError::Mismatch(format!(
        "{} is missing: `mainstay recover apply` was interrupted before its last step. To finish it, rename {} to {}. If the member was removed on purpose, remove {}",
        member.display(),
        new.display(),
        member.display(),
        staging.display()
    )))
}

/// Called before a missing database is created anew. Refuses the start if the log no longer contains the first
/// entries (contract/semantics.md 14.13), because the data could not be restored from it.
///
/// # Errors
/// `Database`; `Wal` when the log cannot be read.
pub(super) fn check_db_present(config: &Config, disk: &dyn Disk) -> Result<(), BootError> {
    let path = config.db_path();
    let failed = |source| BootError::Directory { path: path.clone(), source };
    if disk.exists(&path).map_err(failed)? {
        return Ok(());
    }
    // Reading without a lock is acceptable, because this only decides whether to refuse the start.
    let start =
        wal::read_keeping(disk, &config.wal_dir(), Some(&config.wal_side_dir()), Payloads::NONE)?.start.index;
    if start == 0 {
        return Ok(());
    }
    let received = received::path_of(&config.snap_dir(), start);
    if disk.exists(&received).map_err(failed)? {
        // etcd would adopt the received file, notice that it had no database of its own, and delete the file.
        return Err(BootError::Database(format!(
            "database file ({}) of the backend is missing, and the write-ahead log starts at index {start}; {} was received from a leader and is kept as it is.",
            path.display(),
            received.display()
        )));
    }
    Err(BootError::Database(format!(
        "{NO_RECEIVED}: database file ({}) is missing, the write-ahead log starts at index {start}, and there is no {} either.",
        path.display(),
        received.display()
    )))
}

/// Checks a database and its log.
///
/// # Errors
/// `Database` when it is too old; `LogLost`, `Removed`, `Strangers`, `Mismatch`.
pub(super) fn check_pair(
    config: &Config,
    disk: &dyn Disk,
    db: DbFacts<'_>,
    log: &Recovered,
) -> Result<(), BootError> {
    let DbFacts { applied, cluster, .. } = db;
    let path = config.db_path();
    let start = log.start.index;
    let last = log.entries.last().map_or(start, |entry| entry.index);
    if start > applied {
        let received = received::path_of(&config.snap_dir(), start);
        let failed = |source| BootError::Directory { path: received.clone(), source };
        if !disk.exists(&received).map_err(failed)? {
            return Err(BootError::Database(format!(
                "{NO_RECEIVED}: database file ({} index {applied}) is behind the start of the write-ahead log (index {start}), and there is no {}.",
                path.display(),
                received.display()
            )));
        }
        return Err(BootError::Database(format!(
            "database file ({} index {applied}) does not match with snapshot (index {start}).",
            path.display()
        )));
    }
    if applied > last {
        if config.force_new_cluster {
            log!(Error, "adjusted commit index is ahead of the last WAL entry",
                "adjusted-commit-index" => applied, "last-wal-entry-index" => last);
        }
        return Err(BootError::LogLost(format!(
            "database file ({} index {applied}) is ahead of the write-ahead log, which ends at index {last}: acknowledged writes are missing from the log. If other members are running, start with --replace-lost-member",
            path.display()
        )));
    }
    let is_removed = cluster.is_removed(log.metadata.node_id);
    // Recovery may still use the data of a removed member. A start with `--force-new-cluster` refuses such a
    // member later.
    if is_removed && !config.force_new_cluster {
        return Err(BootError::Removed);
    }
    let listed = is_removed || cluster.member(log.metadata.node_id).is_some();
    if applied > 0 && !listed && !membership::follows_from(cluster, log, applied) {
        return Err(BootError::Strangers(format!(
            "database file ({}) does not list member {}, to which the write-ahead log belongs: they come from different members or clusters",
            path.display(),
            log.metadata.node_id
        )));
    }
    membership::check(config, disk, db, log)
}

/// Refuses a separate log that would undo a restore. `snapshot restore` creates a directory with its own log. Until a
/// server writes to that log, it is empty and starts at the database's index. If the log in `--wal-dir` has never
/// reached that point, its entries are from before the restore.
///
/// Must be called before the log is opened for writing. Opening it would write its checksums into the data
/// directory, where they would be compared with the restored log.
///
/// # Errors
/// `Mismatch`; `Wal` when the log cannot be read.
pub(super) fn check_not_restored(config: &Config, disk: &dyn Disk, applied: u64) -> Result<(), BootError> {
    let own_dir = config.data_dir.join("member/wal");
    if config.wal_dir() == own_dir || applied == 0 {
        return Ok(());
    }
    // Without a readable log there is no sign of a restore.
    let Ok(own) = wal::read_keeping(disk, &own_dir, None, Payloads::NONE) else { return Ok(()) };
    let position = (own.start.index, own.start.term);
    let is_untouched = own.entries.is_empty() && own.start.index == applied;
    if !is_untouched {
        return Ok(());
    }
    let log = wal::read_keeping(disk, &config.wal_dir(), None, Payloads::NONE)?;
    if log.snapshots.iter().any(|record| (record.index, record.term) == position) {
        return Ok(());
    }
    Err(BootError::Mismatch(format!(
        "{} was restored from a snapshot, and has its own log in {}. The log in {} is older: its entries would undo the restore. Move it away, and put the segments of the restored log in its place, or start without --wal-dir",
        config.data_dir.display(),
        own_dir.display(),
        config.wal_dir().display()
    )))
}

#[cfg(test)]
mod tests {
    use types::{ClusterId, MemberId, raft::ConfState};
    use vfs::SimDisk;
    use wal::{Metadata, SnapshotRecord, Wal, WalOptions};

    use super::*;

    /// Creates a log that begins at `index` in `dir`, like `snapshot restore` does.
    fn restored(disk: &Arc<dyn Disk>, dir: &Path, index: u64) {
        disk.create_dir_all(dir.parent().unwrap()).unwrap();
        let metadata = Metadata { node_id: MemberId(1), cluster_id: ClusterId(2) };
        let mut wal = Wal::create(Arc::clone(disk), dir, metadata, WalOptions::default()).unwrap();
        if index > 0 {
            let conf_state = ConfState { voters: vec![1], ..ConfState::default() };
            let state = types::raft::HardState { term: 1, vote: 0, commit: index };
            let entry = |index| types::raft::Entry { term: 1, index, ..types::raft::Entry::default() };
            wal.append(&(1..=index).map(entry).collect::<Vec<_>>(), state).unwrap();
            wal.save_snapshot(SnapshotRecord { index, term: 1, conf_state }).unwrap();
        }
        wal.close().unwrap();
    }

    #[test]
    fn an_interrupted_recovery_does_not_become_an_empty_cluster() {
        let disk = SimDisk::new();
        let config = Config::new("m", "/d");
        disk.create_dir_all(Path::new("/d/recover.tmp/new/member")).unwrap();
        let refused = crate::is_new(&config, &disk).unwrap_err().to_string();
        assert!(refused.contains("rename /d/recover.tmp/new/member to /d/member"), "{refused}");
        disk.create_dir_all(Path::new("/d/member")).unwrap();
        assert!(crate::is_new(&config, &disk).unwrap());
    }

    #[test]
    fn an_old_separate_log_does_not_undo_a_restore() {
        let disk: Arc<dyn Disk> = Arc::new(SimDisk::new());
        let config = Config { wal_dir: Some("/w/wal".into()), ..Config::new("m", "/d") };
        let judge = |config: &Config, applied| check_not_restored(config, &*disk, applied);
        restored(&disk, Path::new("/w/wal"), 0);
        judge(&config, 1).unwrap();
        restored(&disk, Path::new("/d/member/wal"), 1);
        let refused = judge(&config, 1).unwrap_err().to_string();
        assert!(refused.contains("would undo the restore"), "{refused}");
        judge(&config, 9).unwrap();
        judge(&Config::new("m", "/d"), 1).unwrap();
        disk.remove_dir_all(Path::new("/w/wal")).unwrap();
        restored(&disk, Path::new("/w/wal"), 1);
        judge(&config, 1).unwrap();
    }
}
