//! Opens data directories as a starting server would, with the user's key, and converts them.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use cipher::KeySource;
pub use node::Conversion;
use snapshots::{
    Failure, Key, dbfile,
    keys::{is_encrypted, now},
};
use vfs::Disk;

/// The configuration that a starting server uses to find and check a member's files. `wal_dir` is `--wal-dir`.
pub(crate) fn member(data_dir: &Path, wal_dir: Option<&Path>) -> node::Config {
    node::Config { wal_dir: wal_dir.map(Path::to_owned), ..node::Config::new("", data_dir) }
}

/// The disk for changing a data directory. The directory must be encrypted if a key is given, and unencrypted if not.
pub(crate) fn for_writing(member: &node::Config, key: Key<'_>) -> Result<Arc<dyn Disk>, Failure> {
    node::open_disk(member, dbfile::disk(), key.cloned(), now())
        .map_err(|error| Failure::new(error.to_string()))
}

/// The disk for reading a data directory. The key is ignored for an unencrypted directory, because some members of a
/// cluster may be encrypted and others not.
pub(crate) fn for_reading(member: &node::Config, key: Key<'_>) -> Result<Arc<dyn Disk>, Failure> {
    let is_clear =
        matches!(cipher::stored_status(&*dbfile::disk(), &member.data_dir.join("member")), Ok(None))
            && !is_encrypted(&member.snap_dir().join("db"));
    for_writing(member, key.filter(|_| !is_clear))
}

/// Which key a data directory needs; `None` if it is unencrypted. This call needs no key.
///
/// # Errors
/// When it is not a data directory, or its key ring is lost.
pub fn stored_status(data_dir: &Path) -> Result<Option<cipher::Status>, Failure> {
    dbfile::check_data_dir(data_dir)?;
    let status = cipher::stored_status(&*dbfile::disk(), &data_dir.join("member"))?;
    if status.is_none() {
        // This fails for encrypted files without a key ring, and for an unfinished conversion.
        for_writing(&self::member(data_dir, None), None)?;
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
    let member = self::member(data_dir, wal_dir);
    let converted = if encrypt {
        node::enable_encryption(&member, dbfile::disk(), source, now())
    } else {
        node::disable_encryption(&member, dbfile::disk(), source)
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

/// What may still hold data in plaintext in the directories of an encrypted member.
pub fn plaintext_files(data_dir: &Path, wal_dir: Option<&Path>) -> Vec<PathBuf> {
    node::plaintext_files(&self::member(data_dir, wal_dir))
}
