//! Converts a directory that is not in use between etcd's format and the encrypted format.
//!
//! A new database and a new log are built beside the old ones, and verified. Until then the directory is unchanged.
//! Then a marker file (the note) commits the conversion, and the new files replace the old ones in idempotent steps.
//! While the note exists, no member starts, and another conversion completes these steps first.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bolt::{Db, Image};
use cipher::{KeyError, KeySource, Keys};
use vfs::{Disk, File, LockKind, OpenMode};
use wal::{Recovered, SegmentName, Wal, WalOptions};

use super::{
    keys::{Stored, lock_database, ring_missing, stored},
    open_state,
    repair::SET_ASIDE,
    wal_options,
};
use crate::{boot_error::BootError, config::Config, database_facts::DbFacts, received};

/// The name of the note, in the member's directory.
const NOTE: &str = "converting";
/// The name of the directories with the new files. The log has its own, because it may be on another disk.
pub(super) const STAGING: &str = "converted.tmp";
/// Size of each copied chunk, in bytes.
const PIECE_BYTES: usize = 1 << 20;

/// The outcome of a conversion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conversion {
    /// It has converted the directory.
    Converted,
    /// It has finished an interrupted conversion.
    Resumed,
    /// The directory had the wanted format already.
    Unchanged,
}

/// Encrypts the directory of `config`. `now` is in seconds since 1970. The log is shortened to what a restart
/// needs, and copies of damaged files and of interrupted defragmentations are removed.
///
/// # Errors
/// [`BootError::is_locked`] when it is in use; `Keys`; or any error that would also keep the member from starting.
/// After a failure or a crash no data is lost, and another call finishes the work.
pub fn enable_encryption(
    config: &Config,
    disk: Arc<dyn Disk>,
    source: KeySource,
    now: u64,
) -> Result<Conversion, BootError> {
    let (_locks, resumed) = lock_and_resume(config, &*disk)?;
    if Keys::load(Arc::clone(&disk), &config.member_dir(), source.clone())?.is_some() {
        // Earlier releases have left these files behind.
        remove_files(&*disk, &config.snap_dir(), is_unfinished_defrag)?;
        return Ok(if resumed { Conversion::Resumed } else { Conversion::Unchanged });
    }
    if stored(config, &*disk)? == Stored::Encrypted {
        return Err(ring_missing(config));
    }
    let keys = Keys::generate(Arc::clone(&disk), &config.member_dir(), source, now)?;
    convert(config, &disk, &cipher::with_keys(Arc::clone(&disk), keys))
}

/// Converts the directory of `config` back to etcd's format. Otherwise like [`enable_encryption`].
///
/// # Errors
/// Like [`enable_encryption`].
pub fn disable_encryption(
    config: &Config,
    disk: Arc<dyn Disk>,
    source: KeySource,
) -> Result<Conversion, BootError> {
    let (_locks, resumed) = lock_and_resume(config, &*disk)?;
    match Keys::load(Arc::clone(&disk), &config.member_dir(), source)? {
        Some(keys) => convert(config, &cipher::with_keys(Arc::clone(&disk), keys), &disk),
        None if stored(config, &*disk)? == Stored::Encrypted => Err(ring_missing(config)),
        None => {
            // An encryption that was interrupted just before it wrote its note leaves the guard behind.
            wal::set_guard(&*disk, &config.wal_dir(), false)?;
            Ok(if resumed { Conversion::Resumed } else { Conversion::Unchanged })
        }
    }
}

/// Refuses a directory whose conversion is committed but not finished.
pub(super) fn check_finished(config: &Config, disk: &dyn Disk) -> Result<(), BootError> {
    match Note::read(config, disk)? {
        Some(note) => {
            Err(KeyError::Converting { path: config.data_dir.clone(), command: note.command() }.into())
        }
        None => Ok(()),
    }
}

/// Removes the files of a conversion that was not committed. They may be a plaintext copy of encrypted data.
pub(super) fn remove_unfinished(config: &Config, disk: &dyn Disk) -> Result<(), BootError> {
    for dir in [config.member_dir(), config.wal_dir()] {
        let staging = dir.join(STAGING);
        if disk.exists(&staging).map_err(at(&staging))? {
            disk.remove_dir_all(&staging).map_err(at(&staging))?;
            disk.sync_dir(&dir).map_err(at(&dir))?;
        }
    }
    Ok(())
}

/// The content of the note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Note {
    encrypts: bool,
    /// Whether the segments in the log's directory are new ones.
    is_old_log_removed: bool,
}

impl Note {
    fn command(self) -> &'static str {
        if self.encrypts { "enable" } else { "disable" }
    }

    fn text(self) -> String {
        format!("{} {}\n", self.command(), if self.is_old_log_removed { "move" } else { "remove" })
    }

    fn read(config: &Config, disk: &dyn Disk) -> Result<Option<Note>, BootError> {
        let path = config.member_dir().join(NOTE);
        if !disk.exists(&path).map_err(at(&path))? {
            return Ok(None);
        }
        let file = disk.open(&path, OpenMode::Read).map_err(at(&path))?;
        let text = file.len().and_then(|len| file.read_vec_at(len.min(64) as usize, 0)).map_err(at(&path))?;
        let mut notes =
            (0..4).map(|bits| Note { encrypts: bits & 1 != 0, is_old_log_removed: bits & 2 != 0 });
        let note = notes.find(|note| note.text().as_bytes() == text);
        note.map(Some).ok_or_else(|| at(&path)(io::Error::other("the conversion's progress file is damaged")))
    }

    fn write(self, config: &Config, disk: &dyn Disk) -> Result<(), BootError> {
        let path = config.member_dir().join(NOTE);
        vfs::replace_file(disk, &path, self.text().as_bytes()).map_err(at(&path))
    }
}

/// Locks the directory, and finishes or discards an earlier conversion. Also returns whether it finished one.
fn lock_and_resume(config: &Config, disk: &dyn Disk) -> Result<(Vec<Arc<dyn File>>, bool), BootError> {
    let mut locks = vec![lock_database(config, disk, OpenMode::ReadWrite)?];
    let note = Note::read(config, disk)?;
    if let Some(note) = note {
        if !note.is_old_log_removed || disk.exists(&staged_db(config)).map_err(at(&config.member_dir()))? {
            // If --wal-dir has changed, the log would be left behind, or the wrong log removed.
            let staged_log = config.wal_dir().join(STAGING);
            disk.list(&staged_log).map_err(at(&staged_log))?;
        }
        // The process that wrote the note may have died before syncing it.
        note.write(config, disk)?;
        locks.extend(replace_files(config, disk, note)?);
    }
    remove_unfinished(config, disk)?;
    Ok((locks, note.is_some()))
}

/// `from` and `to` are the same disk, one of them with keys.
fn convert(config: &Config, from: &Arc<dyn Disk>, to: &Arc<dyn Disk>) -> Result<Conversion, BootError> {
    if let Err(error) = build(config, from, to) {
        // The disk may be full. If this fails too, the next start removes the staged files.
        let _ = remove_unfinished(config, &**from);
        return Err(error);
    }
    let note = Note { encrypts: to.keys().is_some(), is_old_log_removed: false };
    // Other programs do not recognize the note, so the WAL directory gets a guard too.
    wal::set_guard(&**to, &config.wal_dir(), true)?;
    note.write(config, &**to)?;
    replace_files(config, &**to, note)?;
    Ok(Conversion::Converted)
}

/// Checks the old files as at startup, then builds and syncs the new files.
fn build(config: &Config, from: &Arc<dyn Disk>, to: &Arc<dyn Disk>) -> Result<(), BootError> {
    let db = open_locked_by_us(from, &config.db_path(), Some(config.side_dir()))?;
    let log = wal::read(&**from, &config.wal_dir(), Some(&config.wal_side_dir()))?;
    let state = open_state(config, &db, None)?;
    let (_, received) = config.judge_pair(from, DbFacts::of(&state), &log)?;
    if received.is_some() {
        return Err(BootError::Mismatch(format!(
            "{} was installing a database from its leader when it stopped. Nothing was changed; start the member once, stop it, and then convert it",
            config.data_dir.display()
        )));
    }
    drop(state);
    for dir in [config.member_dir(), config.wal_dir()] {
        to.create_dir_all(&dir.join(STAGING)).and_then(|()| to.sync_dir(&dir)).map_err(at(&dir))?;
    }
    let staging = config.member_dir().join(STAGING);
    if let Some(keys) = cipher::keys_of(&**to) {
        keys.save_in(&staging)?;
    }
    copy_database(config, &db.snapshot().image(), to)?;
    to.sync_dir(&staging).map_err(at(&staging))?;
    copy_log(config, &log, to)
}

fn copy_database(config: &Config, image: &Image, to: &Arc<dyn Disk>) -> Result<(), BootError> {
    let path = staged_db(config);
    let file = cipher::open(&**to, &path, OpenMode::CreateNew).map_err(at(&path))?;
    let mut piece = vec![0; PIECE_BYTES];
    for offset in (0..image.len()).step_by(PIECE_BYTES) {
        let len = image
            .read_at(offset, &mut piece)
            .map_err(|error| BootError::backend(&config.db_path(), error))?;
        file.write_all_at(&piece[..len], offset).map_err(at(&path))?;
    }
    file.sync_data().map_err(at(&path))?;
    match bolt::check(&open_locked_by_us(to, &path, None)?.snapshot()).first() {
        Some(problem) => Err(at(&path)(io::Error::other(format!("page {}: {}", problem.page, problem.what)))),
        None => Ok(()),
    }
}

fn copy_log(config: &Config, log: &Recovered, to: &Arc<dyn Disk>) -> Result<(), BootError> {
    let dir = config.wal_dir().join(STAGING);
    let options = WalOptions { side_dir: None, ..wal_options(config) };
    let mut wal = Wal::create_replacement(Arc::clone(to), &dir, &config.wal_dir(), log.metadata, options)?;
    if log.hard_state != Default::default() {
        wal.append(&[], log.hard_state)?;
    }
    if log.start.index > 0 {
        wal.save_snapshot(log.start.clone())?;
    }
    let mut bytes = 0;
    let is_full = |entry: &types::raft::Entry| {
        bytes += entry.data.len();
        let is_full = bytes >= PIECE_BYTES;
        bytes %= PIECE_BYTES;
        is_full
    };
    for batch in log.entries.split_inclusive(is_full) {
        wal.append(batch, log.hard_state)?;
    }
    wal.close()?;
    let copy = wal::read(&**to, &dir, None)?;
    if (&copy.start, copy.hard_state, &copy.entries) != (&log.start, log.hard_state, &log.entries) {
        return Err(at(&dir)(io::Error::other("the new log differs from the old one")));
    }
    Ok(())
}

/// Replaces the old files with the new files. Returns the lock of the new database.
fn replace_files(config: &Config, disk: &dyn Disk, note: Note) -> Result<Option<Arc<dyn File>>, BootError> {
    let member = config.member_dir();
    let log = config.wal_dir();
    if !note.is_old_log_removed {
        remove_files(disk, &log, |name| [".wal", ".broken", ".tmp"].iter().any(|end| name.ends_with(end)))?;
        remove_files(disk, &config.wal_side_dir(), |_| true)?;
        remove_files(disk, &config.side_dir(), |name| {
            name == bolt::SUMS_FILE_NAME
                || name == SET_ASIDE
                || name.starts_with(crate::checkpoint_files::PREFIX)
        })?;
        remove_files(disk, &config.snap_dir(), |name| {
            received::is_received(name) || is_unfinished_defrag(name)
        })?;
        Note { is_old_log_removed: true, ..note }.write(config, disk)?;
    }
    let staged = staged_db(config);
    let mut lock = None;
    // The database is moved last, so everything else is in place once the staged database is gone.
    if disk.exists(&staged).map_err(at(&staged))? {
        let staged_log = log.join(STAGING);
        for entry in disk.list(&staged_log).map_err(at(&staged_log))? {
            if !entry.is_dir && SegmentName::parse(&entry.name).is_some() {
                disk.rename(&staged_log.join(&entry.name), &log.join(&entry.name)).map_err(at(&log))?;
            }
        }
        sync_dirs(disk, &[&log, &staged_log])?;
        if note.encrypts {
            cipher::copy_ring(disk, &member.join(STAGING), &member)?;
        }
        let file = disk.open(&staged, OpenMode::ReadWrite).map_err(at(&staged))?;
        file.try_lock(LockKind::Flock).map_err(at(&staged))?;
        lock = Some(file);
        disk.rename(&staged, &config.db_path()).map_err(at(&staged))?;
    }
    sync_dirs(disk, &[&config.snap_dir(), &member.join(STAGING)])?;
    if !note.encrypts {
        cipher::remove_ring(disk, &member)?;
        wal::set_guard(disk, &log, false)?;
        sync_dirs(disk, &[&log])?;
    }
    remove_files(disk, &member, |name| name == NOTE)?;
    remove_unfinished(config, disk)?;
    Ok(lock)
}

/// Whether `name` is that of the copy that etcd builds during a defragmentation. It never replaces the database once
/// etcd has stopped.
fn is_unfinished_defrag(name: &str) -> bool {
    name.strip_prefix("db.tmp.").is_some_and(|number| number.parse::<u64>().is_ok())
}

fn open_locked_by_us(disk: &Arc<dyn Disk>, path: &Path, side_dir: Option<PathBuf>) -> Result<Db, BootError> {
    let options =
        bolt::Options { read_only: true, lock: bolt::Lock::Unlocked, side_dir, ..Default::default() };
    Db::open(Arc::clone(disk), path, options).map_err(|error| BootError::backend(path, error))
}

fn staged_db(config: &Config) -> PathBuf {
    config.member_dir().join(STAGING).join("db")
}

/// Durably removes the files in `dir` that are `unwanted`. `dir` may be missing.
fn remove_files(disk: &dyn Disk, dir: &Path, unwanted: impl Fn(&str) -> bool) -> Result<(), BootError> {
    let entries = match disk.list(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        listed => listed.map_err(at(dir))?,
    };
    for entry in entries.iter().filter(|entry| !entry.is_dir && unwanted(&entry.name)) {
        let path = dir.join(&entry.name);
        disk.remove_file(&path).map_err(at(&path))?;
    }
    sync_dirs(disk, &[dir])
}

fn sync_dirs(disk: &dyn Disk, dirs: &[&Path]) -> Result<(), BootError> {
    dirs.iter().try_for_each(|dir| disk.sync_dir(dir).map_err(at(dir)))
}

fn at(path: &Path) -> impl Fn(io::Error) -> BootError + '_ {
    move |source| BootError::Directory { path: path.to_owned(), source }
}
