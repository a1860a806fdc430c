//! Opens encrypted directories and files with the key that the user has named, and converts directories.

use std::{
    path::Path,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use cipher::{KeyError, KeySource, Keys};
pub use node::Conversion;
use vfs::{Disk, OpenMode};

use crate::{dbfile, failure::Failure, local::LocalFile};

/// The source of the key that the user has named, if any.
pub type Key<'a> = Option<&'a KeySource>;

impl From<KeyError> for Failure {
    fn from(error: KeyError) -> Failure {
        Failure::new(error.to_string())
    }
}

/// Seconds since 1970.
fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// The disk for changing a data directory. With a key the directory must be encrypted, and without one in clear.
pub(crate) fn for_writing(member: &node::Config, key: Key<'_>) -> Result<Arc<dyn Disk>, Failure> {
    node::open_disk(member, dbfile::disk(), key.cloned(), now())
        .map_err(|error| Failure::new(error.to_string()))
}

/// The disk for reading a data directory. One in clear needs no key and ignores it, because members may differ.
pub(crate) fn for_reading(member: &node::Config, key: Key<'_>) -> Result<Arc<dyn Disk>, Failure> {
    let is_clear =
        matches!(cipher::stored_status(&*dbfile::disk(), &member.data_dir.join("member")), Ok(None))
            && !is_encrypted(&member.snap_dir().join("db"));
    for_writing(member, key.filter(|_| !is_clear))
}

/// A snapshot or a database, for reading. An encrypted one must be in its data directory, which has the key ring.
pub(crate) fn file(path: &Path, key: Key<'_>) -> Result<LocalFile, Failure> {
    if !is_encrypted(path) {
        return Ok(LocalFile::clear(path));
    }
    let shown = path.display();
    let Some(source) = key else {
        return Err(Failure::new(format!(
            "{shown} is encrypted: name its key with --encryption-key-file, --encryption-key-command or --encryption-kms-socket"
        )));
    };
    let real = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let member_dir = real.ancestors().nth(2).unwrap_or(&real);
    match Keys::load(dbfile::disk(), member_dir, source.clone())? {
        Some(keys) => Ok(LocalFile::on(disk(Some(keys)), path)),
        None => Err(Failure::new(format!(
            "{shown} is encrypted, and can only be read in its data directory, as member/snap/db beside member/keyring"
        ))),
    }
}

/// Refuses an encrypted file, for commands that take no key.
pub(crate) fn check_clear(path: &Path) -> Result<(), Failure> {
    if !is_encrypted(path) {
        return Ok(());
    }
    Err(Failure::new(format!(
        "{} is encrypted: this command reads a snapshot (`etcdctl snapshot save`), or a copy of the data directory after `mainstay encryption disable DIRECTORY`",
        path.display()
    )))
}

/// `false` if the file cannot be read, which the caller reports when it opens it.
fn is_encrypted(path: &Path) -> bool {
    let opened =
        || dbfile::disk().open(path, OpenMode::Read).and_then(|file| cipher::is_encrypted_file(&*file));
    path.is_file() && opened().unwrap_or(false)
}

/// Data keys for a new directory, in memory.
pub(crate) fn generate(data_dir: &Path, source: &KeySource) -> Result<Arc<Keys>, Failure> {
    Ok(Keys::generate(dbfile::disk(), &data_dir.join("member"), source.clone(), now())?)
}

/// The disk that encrypts with these keys.
pub(crate) fn disk(keys: Option<Arc<Keys>>) -> Arc<dyn Disk> {
    keys.map_or_else(dbfile::disk, |keys| cipher::with_keys(dbfile::disk(), keys))
}

/// Which key a data directory needs; `None` if it is in clear. This needs no key.
///
/// # Errors
/// When it is not a data directory, or its key ring is lost.
pub fn stored_status(data_dir: &Path) -> Result<Option<cipher::Status>, Failure> {
    dbfile::check_data_dir(data_dir)?;
    let status = cipher::stored_status(&*dbfile::disk(), &data_dir.join("member"))?;
    if status.is_none() {
        // It fails for encrypted files without a ring, and for an unfinished conversion.
        for_writing(&dbfile::member(data_dir, None), None)?;
    }
    Ok(status)
}

/// Encrypts or decrypts a data directory that is not in use. After a crash, the same call finishes the work.
///
/// # Errors
/// When the directory is in use or damaged, or the key is wrong.
pub fn convert(
    data_dir: &Path,
    wal_dir: Option<&Path>,
    source: KeySource,
    encrypt: bool,
) -> Result<Conversion, Failure> {
    dbfile::check_data_dir(data_dir)?;
    let member = dbfile::member(data_dir, wal_dir);
    let converted = match encrypt {
        true => node::enable_encryption(&member, dbfile::disk(), source, now()),
        false => node::disable_encryption(&member, dbfile::disk(), source),
    };
    converted.map_err(|error| match &error {
        _ if error.is_locked() => {
            Failure::new(format!("{} is in use: stop its member first", data_dir.display()))
        }
        node::BootError::Wal(wal::WalError::NotFound { .. }) => {
            Failure::new(format!("{error}; --wal-dir names the directory of the log"))
        }
        _ => Failure::new(error.to_string()),
    })
}
