//! Loads the keys of a directory at startup. Key problems are detected before any file is checked, so they are
//! never mistaken for damage or for an empty directory.

use std::{io, sync::Arc, thread, time::Duration};

use bolt::{BoltError, Db};
use cipher::{KeyError, KeySource, Keys};
use vfs::{Disk, File, LockKind, OpenMode};
use wal::WalError;

use super::{convert, lock};
use crate::{boot_error::BootError, config::Config};

/// The disk through which the directory of `config` is used: `disk` itself without a `source`, and otherwise
/// with the directory's keys attached. A new directory gets new keys, which its first start saves. `now` is in
/// seconds since 1970. Writes nothing, and may block on the source.
///
/// # Errors
/// `Keys` when the source is wrong, missing or unavailable, when the data is not encrypted, or when a
/// conversion was interrupted.
pub fn open_disk(
    config: &Config,
    disk: Arc<dyn Disk>,
    source: Option<KeySource>,
    now: u64,
) -> Result<Arc<dyn Disk>, BootError> {
    let Some(source) = source else {
        check(config, &*disk)?;
        return Ok(disk);
    };
    convert::check_finished(config, &*disk)?;
    let member = config.member_dir();
    let keys = match Keys::load(Arc::clone(&disk), &member, source.clone())? {
        Some(keys) => keys,
        None => match stored(config, &*disk)? {
            Stored::Nothing => Keys::generate(Arc::clone(&disk), &member, source, now)?,
            Stored::Clear => return Err(KeyError::NotEncrypted { path: config.data_dir.clone() }.into()),
            Stored::Encrypted => return Err(ring_missing(config)),
        },
    };
    Ok(cipher::with_keys(disk, keys))
}

/// Refuses a directory whose conversion was interrupted, and a directory with a key ring if `disk` has no keys.
pub(super) fn check(config: &Config, disk: &dyn Disk) -> Result<(), BootError> {
    convert::check_finished(config, disk)?;
    if disk.keys().is_none() && cipher::has_ring(disk, &config.member_dir())? {
        return Err(KeyError::KeyRequired { path: config.data_dir.clone() }.into());
    }
    Ok(())
}

/// Saves the keys of a new directory, or adopts changes that another process has made since they were loaded.
/// Waits for that process to exit.
pub(super) fn save_or_adopt(config: &Config, disk: &dyn Disk) -> Result<(), BootError> {
    let Some(keys) = cipher::keys_of(disk) else { return Ok(()) };
    let path = config.db_path();
    let attempt = || lock_database(config, disk, OpenMode::Create);
    let _lock = lock::open_when_free(config, &path, Duration::MAX, BootError::is_locked, attempt)?;
    convert::check_finished(config, disk)?;
    if !cipher::has_ring(disk, &config.member_dir())? && stored_database(config, disk)? == Stored::Clear {
        return Err(KeyError::NotEncrypted { path: config.data_dir.clone() }.into());
    }
    Ok(keys.synchronize(disk)?)
}

/// Runs `read_rows`, which scans all keys of `db` once. If `db` is encrypted, another thread decrypts it in parallel.
pub(super) fn decrypting_ahead<T>(config: &Config, db: &Db, read_rows: impl FnOnce() -> T) -> T {
    let has_processors = || thread::available_parallelism().is_ok_and(|count| count.get() > 1);
    let is_worth_it = config.decrypts_ahead && db.is_encrypted() && has_processors();
    let Some((feed, feeder)) = is_worth_it.then(|| db.snapshot().feed(types::bucket::KEY)).flatten() else {
        return read_rows();
    };
    thread::scope(|scope| {
        // Dropped before the scope joins the thread. Dropping it makes the thread exit.
        let _feed = feed;
        // If the thread cannot be spawned, the current thread loads the pages.
        let _ = thread::Builder::new()
            .name("decrypt".into())
            .spawn_scoped(scope, telemetry::scope::inherit(|| feeder.run()));
        read_rows()
    })
}

/// Takes the lock of the database, which also guards the key ring.
pub(super) fn lock_database(
    config: &Config,
    disk: &dyn Disk,
    mode: OpenMode,
) -> Result<Arc<dyn File>, BootError> {
    let path = config.db_path();
    let failed = |source| BootError::backend(&path, BoltError::Io { action: "locking the database", source });
    let file = disk.open(&path, mode).map_err(failed)?;
    if !file.try_lock(LockKind::Flock).map_err(failed)? {
        return Err(BootError::backend(&path, BoltError::Locked { path: path.clone() }));
    }
    Ok(file)
}

/// How the files of a directory are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stored {
    Nothing,
    Clear,
    Encrypted,
}

/// Finds out whether the stored data is encrypted, by looking at the database, or at the log if there is no database.
/// `disk` must have no keys.
pub(super) fn stored(config: &Config, disk: &dyn Disk) -> Result<Stored, BootError> {
    Ok(match stored_database(config, disk)? {
        Stored::Nothing => match wal::scan(disk, &config.wal_dir(), None, |_| {}) {
            Err(WalError::NotFound { .. }) => Stored::Nothing,
            Err(WalError::Keys(_)) => Stored::Encrypted,
            Err(error @ WalError::Io { .. }) => return Err(error.into()),
            Ok(_) | Err(_) => Stored::Clear,
        },
        found @ (Stored::Clear | Stored::Encrypted) => found,
    })
}

fn stored_database(config: &Config, disk: &dyn Disk) -> Result<Stored, KeyError> {
    let path = config.db_path();
    let found = disk.open(&path, OpenMode::Read).and_then(|file| {
        Ok(match file.is_empty()? {
            true => Stored::Nothing,
            false if cipher::is_encrypted_file(&*file)? => Stored::Encrypted,
            false => Stored::Clear,
        })
    });
    match found {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Stored::Nothing),
        found => found.map_err(KeyError::io(&path)),
    }
}

pub(super) fn ring_missing(config: &Config) -> BootError {
    let what = "the data is encrypted, and its key ring is missing".to_owned();
    KeyError::Ring { path: config.data_dir.clone(), what }.into()
}
