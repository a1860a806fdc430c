//! Opens encrypted files with the key that the user has named.

use std::{
    path::Path,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use cipher::{KeyError, KeySource, Keys};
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
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// Opens a snapshot or database for reading. An encrypted file must be in its data directory, which has the key ring.
pub fn file(path: &Path, key: Key<'_>) -> Result<LocalFile, Failure> {
    if !is_encrypted(path) {
        return Ok(LocalFile::clear(path));
    }
    let shown = path.display();
    let Some(source) = key else {
        return Err(Failure::new(format!(
            "{shown} is encrypted: specify its key with --encryption-key-file, --encryption-key-command or --encryption-kms-socket"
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
pub fn check_clear(path: &Path) -> Result<(), Failure> {
    if !is_encrypted(path) {
        return Ok(());
    }
    Err(Failure::new(format!(
        "{} is encrypted: this command reads a snapshot (`etcdctl snapshot save`), or a copy of the data directory decrypted with `{}`",
        path.display(),
        advice::local!("encryption disable DIRECTORY")
    )))
}

/// Returns `false` if the file cannot be read; the caller reports that error when it opens the file.
pub fn is_encrypted(path: &Path) -> bool {
    let opened =
        || dbfile::disk().open(path, OpenMode::Read).and_then(|file| cipher::is_encrypted_file(&*file));
    path.is_file() && opened().unwrap_or(false)
}

/// Data keys for a new directory, in memory.
pub fn generate(data_dir: &Path, source: &KeySource) -> Result<Arc<Keys>, Failure> {
    Ok(Keys::generate(dbfile::disk(), &data_dir.join("member"), source.clone(), now())?)
}

/// The disk that encrypts with these keys.
pub fn disk(keys: Option<Arc<Keys>>) -> Arc<dyn Disk> {
    keys.map_or_else(dbfile::disk, |keys| cipher::with_keys(dbfile::disk(), keys))
}
