//! Opens database files with bbolt's locks. The user decides how long to wait for a lock.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use bolt::{BoltError, Db, Lock, Options};
use golang::{io_text, path_error};
use vfs::{Disk, RealDisk};
use wal::{Recovered, WalError};

use crate::{failure::Failure, kind, local::LocalFile};

/// Interval between attempts to lock a file that another process has locked. There is no notification when it
/// is released.
const LOCK_RETRY: Duration = Duration::from_millis(50);
/// Size of the page cache in bytes. Tools read most pages only once.
const CACHE_BYTES: usize = 32 << 20;

/// How long to wait for a lock; `None` means no limit.
pub type LockTimeout = Option<Duration>;

/// The purpose of opening a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum For {
    /// To read, while no process writes.
    Reading,
    /// To read a file that no process will write, without a lock.
    ReadingCopy,
    /// To write.
    Writing,
}

/// This machine's disk, without encryption. The `keys` module provides the disks that decrypt databases and logs.
pub fn disk() -> Arc<dyn Disk> {
    Arc::new(RealDisk)
}

/// Fails like `stat` if nothing exists at `path`.
pub fn check_there(path: &Path) -> Result<(), Failure> {
    std::fs::metadata(path).map(drop).map_err(|e| Failure::new(path_error("stat", path, &e)))
}

/// Fails unless `path` is the data directory of a member.
pub fn check_data_dir(path: &Path) -> Result<(), Failure> {
    let what = match (path.join("member").is_dir(), path.exists()) {
        (true, _) => return Ok(()),
        (false, true) => "there is no directory `member` in it",
        (false, false) => "it does not exist",
    };
    Err(Failure::new(format!("{} is not a data directory: {what}", path.display())))
}

/// The path `member/snap/db` in a data directory.
pub fn db_path(data_dir: &str) -> PathBuf {
    PathBuf::from(golang::join(data_dir, "member/snap/db"))
}

/// Reads a member's log, and verifies it against its checksum files if there are any.
///
/// # Errors
/// As [`wal::read`].
pub fn read_log(disk: &dyn Disk, data_dir: &Path, wal_dir: &Path) -> Result<Recovered, WalError> {
    let side_dir = data_dir.join("member/mainstay/wal");
    let side_dir = side_dir.exists().then_some(side_dir);
    wal::read(disk, wal_dir, side_dir.as_deref())
}

/// The directory with the checksums of `db`. `None` if there are none.
pub fn side_dir(db: &Path) -> Option<PathBuf> {
    db.file_name().filter(|name| *name == "db")?;
    let dir = db.parent()?.parent()?.join("mainstay");
    dir.join(bolt::SUMS_FILE_NAME).exists().then_some(dir)
}

/// Opens an existing file.
///
/// # Errors
/// With bbolt's message, if bbolt has one for this error.
pub fn open(file: &LocalFile, purpose: For, lock_timeout: LockTimeout) -> Result<Db, Failure> {
    open_raw(file, purpose, lock_timeout).map_err(|error| not_opened(file, &error))
}

/// Opens a new copy of a checked database for writing; see [`Db::open_swept`].
pub(crate) fn open_copy(file: &LocalFile, layout: Option<bolt::Layout>) -> Result<Db, Failure> {
    let options = Options { cache_bytes: CACHE_BYTES, ..Options::default() };
    Db::open_swept(Arc::clone(file.disk()), &file.path, options, layout)
        .map_err(|error| not_opened(file, &error))
}

fn not_opened(file: &LocalFile, error: &BoltError) -> Failure {
    let text = text_of(error);
    let is_none = matches!(error, BoltError::Invalid { .. })
        || matches!(error, BoltError::Io { source, .. } if source.kind() == io::ErrorKind::UnexpectedEof);
    Failure::new(if is_none { kind::explain(&text, &file.path) } else { text })
}

/// Like [`open`].
///
/// # Errors
/// The errors of `bolt`.
pub fn open_raw(file: &LocalFile, purpose: For, lock_timeout: LockTimeout) -> Result<Db, BoltError> {
    let begun = Instant::now();
    loop {
        let options = Options {
            cache_bytes: CACHE_BYTES,
            side_dir: side_dir(&file.path),
            read_only: purpose != For::Writing,
            lock: match purpose {
                For::Reading => Lock::Shared,
                For::ReadingCopy => Lock::Unlocked,
                For::Writing => Lock::Exclusive,
            },
            ..Options::default()
        };
        match Db::open(Arc::clone(file.disk()), &file.path, options) {
            Err(BoltError::Locked { .. }) if lock_timeout.is_none_or(|max| begun.elapsed() < max) => {
                thread::sleep(LOCK_RETRY);
            }
            opened => return opened,
        }
    }
}

/// bbolt's message for an error, or else the message of the `bolt` crate.
pub fn text_of(error: &BoltError) -> String {
    match error {
        BoltError::Locked { path } => {
            format!("timeout: another process has {} open (is a member running on it?)", path.display())
        }
        BoltError::Invalid { .. } => "invalid database".to_owned(),
        BoltError::Io { source, .. } if source.kind() == io::ErrorKind::IsADirectory => {
            "invalid database".to_owned()
        }
        BoltError::Io { source, .. } if source.kind() == io::ErrorKind::UnexpectedEof => {
            "unexpected EOF".to_owned()
        }
        BoltError::Io { action, source } => format!("{action}: {}", io_text(source)),
        other => other.to_string(),
    }
}
