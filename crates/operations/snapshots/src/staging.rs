//! The directory in which a command builds a database, before that becomes a data directory.

use std::{
    fs::{self, File, TryLockError},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use golang::path_error;

use crate::failure::Failure;

/// A private directory that is locked against a second command, and removed when it is dropped.
#[derive(Debug)]
pub struct StagingDir {
    path: PathBuf,
    is_kept: bool,
    _lock: File,
}

impl StagingDir {
    /// Creates the directory and its parents. Removes what an interrupted command has left in it.
    ///
    /// # Errors
    /// When it cannot be made, or another command works in it.
    pub fn new(path: PathBuf) -> Result<StagingDir, Failure> {
        let failed = |error: io::Error| Failure::new(path_error("mkdir", &path, &error));
        if path.exists() {
            let _left = lock(&path)?;
            fs::remove_dir_all(&path).map_err(failed)?;
        }
        fs::create_dir_all(path.parent().unwrap_or(&path)).map_err(failed)?;
        fs::DirBuilder::new().mode(0o700).create(&path).map_err(failed)?;
        Ok(StagingDir { _lock: lock(&path)?, path, is_kept: false })
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Leaves the directory in place.
    pub fn keep(mut self) {
        self.is_kept = true;
    }
}

impl Drop for StagingDir {
    fn drop(&mut self) {
        if !self.is_kept {
            // If this fails, the next command removes it.
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}

/// Marks a directory as being written, until the file is closed. A killed process leaves no lock.
pub(crate) fn lock(dir: &Path) -> Result<File, Failure> {
    let file = File::open(dir).map_err(|error| Failure::new(path_error("open", dir, &error)))?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => {
            Err(Failure::new(format!("another command is making a data directory in {}", dir.display())))
        }
        // Some network file systems cannot lock directories.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_abandoned_directory_is_taken_over() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new/staging");
        let first = StagingDir::new(path.clone()).unwrap();
        fs::write(path.join("db"), "half").unwrap();
        assert!(StagingDir::new(path.clone()).unwrap_err().text.starts_with("another command"));
        first.keep();
        assert!(path.join("db").exists());
        let second = StagingDir::new(path.clone()).unwrap();
        assert!(!path.join("db").exists());
        drop(second);
        assert!(!path.exists());
    }
}
