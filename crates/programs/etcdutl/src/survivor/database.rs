//! Locks and reads the database of a stopped member, which may be missing or damaged.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bolt::{BoltError, Db};
use golang::path_error;
use node::BootError;
use snapshots::{
    Failure, LocalFile,
    dbfile::{self, For, text_of},
};
use state::{Settings, State};
use types::bucket;
use vfs::{Disk, File, LockKind, OpenMode, SimDisk};
use wal::SegmentName;

/// A state to which the log is applied.
pub(super) struct Database {
    /// `None` for the empty state before the first entry.
    pub(super) path: Option<PathBuf>,
    pub(super) state: State,
}

/// Why a database file is of no use.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unusable {
    #[error("is missing")]
    Missing,
    #[error("is damaged ({0})")]
    Damaged(String),
}

impl Database {
    /// Reads every page of a file.
    ///
    /// # Errors
    /// When the file may be intact, but cannot be read: a missing permission, a wrong key.
    pub(super) fn read(disk: &Arc<dyn Disk>, path: &Path) -> Result<Result<Database, Unusable>, Failure> {
        let judge = |error: BootError, what: String| {
            if error.is_damage() {
                Ok(Err(Unusable::Damaged(what)))
            } else {
                Err(Failure::new(error.to_string()))
            }
        };
        let db = match dbfile::open_raw(&LocalFile::on(Arc::clone(disk), path), For::ReadingCopy, None) {
            Ok(db) => db,
            Err(BoltError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                return Ok(Err(Unusable::Missing));
            }
            Err(source) => {
                let what = source.to_string();
                return judge(BootError::Backend { path: path.to_owned(), source }, what);
            }
        };
        if let Some(gap) = bolt::gaps(&db.snapshot()).into_iter().next() {
            return Ok(Err(Unusable::Damaged(gap.what)));
        }
        match State::open(db.snapshot(), settings()?) {
            Ok(state) => Ok(Ok(Database { path: Some(path.to_owned()), state })),
            Err(error) => {
                let what = error.to_string();
                judge(error.into(), what)
            }
        }
    }

    /// The state of a new member, in memory.
    pub(super) fn empty() -> Result<Database, Failure> {
        let db = create(&LocalFile::on(Arc::new(SimDisk::new()), "/db"))?;
        Ok(Database { path: None, state: open_state(&db)? })
    }
}

/// Creates the database of a new member.
pub(super) fn create(file: &LocalFile) -> Result<Db, Failure> {
    let failed = |error: BoltError| Failure::new(text_of(&error));
    let mut db = Db::open(Arc::clone(file.disk()), &file.path, bolt::Options::default()).map_err(failed)?;
    for name in bucket::ALL {
        db.create_bucket(name).map_err(failed)?;
    }
    db.commit().map_err(failed)?;
    Ok(db)
}

/// Keeps members from starting with these files. If the database is missing, the log is locked, because a member
/// continues to run after its database was removed.
///
/// # Errors
/// When a member runs on them.
pub(super) fn lock(member: &node::Config) -> Result<Option<Arc<dyn File>>, Failure> {
    let database = member.snap_dir().join("db");
    let (path, mode, kind) = match database.try_exists() {
        Ok(false) => match last_segment(&member.wal_dir()) {
            Some(segment) => (segment, OpenMode::ReadWrite, LockKind::OpenFileDescription),
            None => return Ok(None),
        },
        Ok(true) | Err(_) => (database, OpenMode::Read, LockKind::SharedFlock),
    };
    let failed = |error: io::Error| Failure::new(path_error("open", &path, &error));
    let file = match dbfile::disk().open(&path, mode) {
        // No member runs on a file system that is mounted read-only.
        Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => return Ok(None),
        opened => opened.map_err(failed)?,
    };
    if !file.try_lock(kind).map_err(failed)? {
        return Err(Failure::new(text_of(&BoltError::Locked { path })));
    }
    Ok(Some(file))
}

fn last_segment(wal_dir: &Path) -> Option<PathBuf> {
    // An encrypted log has a directory with the name of a segment.
    let files = dbfile::disk().list(wal_dir).ok()?.into_iter().filter(|entry| !entry.is_dir);
    let segments = files.map(|entry| entry.name).filter(|name| SegmentName::parse(name).is_some());
    segments.max().map(|name| wal_dir.join(name))
}

/// Reads the state from a database.
///
/// # Errors
/// When rows cannot be read.
pub(super) fn open_state(db: &Db) -> Result<State, Failure> {
    State::open(db.snapshot(), settings()?).map_err(|error| Failure::new(error.to_string()))
}

fn settings() -> Result<Settings, Failure> {
    let defaults = node::Config::new("", "");
    Ok(Settings {
        server_version: node::SERVER_VERSION
            .parse()
            .map_err(|_| Failure::new("the version of this program cannot be parsed"))?,
        // The cluster has already enforced its own limit.
        learners_max: usize::MAX,
        leases: lease::Config {
            ttl_secs_min: lease::ttl_min_secs(defaults.election_ticks, defaults.tick),
            ..lease::Config::default()
        },
        lease_checkpoint_persist: false,
    })
}
