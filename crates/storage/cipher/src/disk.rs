//! A disk that carries keys.

use std::{
    any::Any,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use vfs::{DirEntry, Disk, File, OpenMode};

use crate::{error::KeyError, file::EncryptedFile, keys::Keys, random::system_randomness};

/// `disk` with `keys` attached. The `Disk` methods still read and write raw bytes; databases, logs and the
/// files of [`open`] are encrypted.
pub fn with_keys(disk: Arc<dyn Disk>, keys: Arc<Keys>) -> Arc<dyn Disk> {
    Arc::new(KeyedDisk { disk, keys })
}

/// The keys that `disk` carries.
pub fn keys_of(disk: &dyn Disk) -> Option<Arc<Keys>> {
    disk.keys()?.downcast().ok()
}

/// `disk` with a random key that is never stored, for files that no later process needs.
///
/// # Errors
/// `Io` when there is no randomness.
pub fn scratch(disk: Arc<dyn Disk>) -> Result<Arc<dyn Disk>, KeyError> {
    let keys = Keys::temporary(system_randomness());
    Ok(with_keys(disk, keys.map_err(|source| KeyError::Io { path: PathBuf::from("scratch key"), source })?))
}

/// Opens a database or a scratch file for access to its plaintext. It is encrypted if `disk` carries keys.
///
/// # Errors
/// The errors of [`Disk::open`] and [`EncryptedFile::new`].
pub fn open(disk: &dyn Disk, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
    let file = disk.open(path, mode)?;
    match keys_of(disk) {
        Some(keys) => Ok(Arc::new(EncryptedFile::new(file, path, keys, mode != OpenMode::Read)?)),
        None => Ok(file),
    }
}

struct KeyedDisk {
    disk: Arc<dyn Disk>,
    keys: Arc<Keys>,
}

impl Disk for KeyedDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.disk.open(path, mode)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.disk.exists(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.disk.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.disk.create_dir_all(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_file(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.disk.remove_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_dir(dir)
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        self.disk.free_bytes(path)
    }

    fn total_bytes(&self, path: &Path) -> io::Result<u64> {
        self.disk.total_bytes(path)
    }

    fn keys(&self) -> Option<Arc<dyn Any + Send + Sync>> {
        Some(self.keys.clone())
    }
}
