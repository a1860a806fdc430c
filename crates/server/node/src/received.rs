//! Databases received from a leader, `snap/<index>.snap.db`, and how they replace the member's own database.
//!
//! The order makes a crash harmless at any point. First the received file is complete and synced, then the `.snap`
//! file and the log's snapshot record are written, then the file is renamed over the database. A restart in between
//! finds a log that begins after the database, and the received file that belongs to it.

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bolt::Db;
use telemetry::log;
use vfs::Disk;

use crate::config::Config;

const ENDING: &str = ".snap.db";

/// An error with the path of its file or directory.
#[derive(Debug, thiserror::Error)]
#[error("cannot prepare {}: {source}", path.display())]
pub(crate) struct PathError {
    pub(crate) path: PathBuf,
    pub(crate) source: io::Error,
}

/// The path of a database received from a leader that contains everything up to `index`.
pub(crate) fn path_of(snap_dir: &Path, index: u64) -> PathBuf {
    snap_dir.join(format!("{index:016x}{ENDING}"))
}

/// Replaces the member's database by the one received for `index`.
///
/// # Errors
/// When the disk fails.
pub(crate) fn put_in_place(config: &Config, disk: &dyn Disk, index: u64) -> Result<(), PathError> {
    let received = path_of(&config.snap_dir(), index);
    let failed = |source| PathError { path: received.clone(), source };
    // The checksums of the old file would report damage in the new one.
    remove_sums(config, disk).map_err(failed)?;
    disk.rename(&received, &config.db_path()).map_err(failed)?;
    disk.sync_dir(&config.snap_dir()).map_err(failed)?;
    remove_below(&config.snap_dir(), disk, index + 1)
}

/// Whether `name` names a database that was received, or is being received.
pub(crate) fn is_received(name: &str) -> bool {
    name.ends_with(ENDING) || name.starts_with("tmp")
}

/// The index in the name of an undamaged received database for a log that begins at `start`. Damaged ones are left in
/// place. The name may be older than the content: if syncing the rename over the database failed, a power loss can
/// restore the old name after the member has used the file.
pub(crate) fn find(config: &Config, disk: &Arc<dyn Disk>, start: u64) -> Result<Option<u64>, PathError> {
    let dir = config.snap_dir();
    for index in list(&dir, &**disk)?.into_iter().rev().filter(|index| *index <= start) {
        let path = path_of(&dir, index);
        let Err(what) = check_received(Arc::clone(disk), &path, start) else { return Ok(Some(index)) };
        log!(Warn, "a database received from a leader cannot be used",
            "path" => path.display().to_string(), "error" => what);
    }
    Ok(None)
}

/// The indexes in the names of the received databases.
fn list(dir: &Path, disk: &dyn Disk) -> Result<BTreeSet<u64>, PathError> {
    let entries = match disk.list(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        listed => listed.map_err(|source| PathError { path: dir.to_owned(), source })?,
    };
    Ok(entries
        .iter()
        .filter_map(|entry| u64::from_str_radix(entry.name.strip_suffix(ENDING)?, 16).ok())
        .collect())
}

/// Removes the received database for `index`, if it still exists: the log thread and the backend thread may both try.
pub(crate) fn remove(dir: &Path, disk: &dyn Disk, index: u64) -> Result<(), PathError> {
    let path = path_of(dir, index);
    match disk.remove_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.map_err(|source| PathError { path, source }),
    }
}

/// Removes received databases below `index`, which are no longer needed.
pub(crate) fn remove_below(dir: &Path, disk: &dyn Disk, index: u64) -> Result<(), PathError> {
    list(dir, disk)?.range(..index).try_for_each(|older| remove(dir, disk, *older))
}

fn remove_sums(config: &Config, disk: &dyn Disk) -> io::Result<()> {
    let sums = config.side_dir().join(bolt::SUMS_FILE_NAME);
    if disk.exists(&sums)? {
        disk.remove_file(&sums)?;
        disk.sync_dir(&config.side_dir())?;
    }
    Ok(())
}

/// How to open a file that is read once, beside the member's own database and its cache.
pub(crate) fn checking_options() -> bolt::Options {
    bolt::Options { read_only: true, cache_bytes: 4 << 20, ..bolt::Options::default() }
}

/// Checks a database that was received from a leader before it is used: all its pages, and that it contains
/// at least the log up to `index`. Reads the whole file.
///
/// # Errors
/// Why it cannot be used.
pub fn check_received(disk: Arc<dyn Disk>, path: &Path, index: u64) -> Result<(), String> {
    let options = checking_options();
    let db = Db::open(disk, path, options).map_err(|e| e.to_string())?;
    let swept =
        bolt::sweep(&db.snapshot(), types::bucket::KEY, None, &mut |_| {}).map_err(|e| e.to_string())?;
    if let Some(problem) = swept.err().unwrap_or_default().first() {
        return Err(format!("page {}: {}", problem.page, problem.what));
    }
    let row = db.snapshot().get(types::bucket::META, types::bucket::meta::CONSISTENT_INDEX);
    let held = row.map_err(|e| e.to_string())?.and_then(|value| <[u8; 8]>::try_from(&value[..]).ok());
    match held.map(u64::from_be_bytes) {
        Some(held) if held >= index => Ok(()),
        Some(held) => Err(format!("it contains the log up to index {held}, not {index}")),
        None => Err("it has no log index".into()),
    }
}
