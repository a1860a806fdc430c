//! Temporary files outside the target: files that are not uploaded yet, and snapshots that are being checked. All are
//! encrypted, because the temporary directory is often less protected than the store and its backup.

use std::{
    fs,
    hash::{BuildHasher, RandomState},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::PathBuf,
    sync::atomic::{AtomicU64, Ordering},
};

use snapshots::LocalFile;

use super::is_left;

/// Prefix of the directories' names.
const SCRATCH: &str = "mainstay-backup-";

/// A directory in the system's temporary directory. It is created with its first file.
pub(super) struct Scratch {
    path: PathBuf,
    drafts: AtomicU64,
}

impl Scratch {
    pub(super) fn new() -> Scratch {
        // The name is random, because other users can write to the temporary directory and could create a predictable
        // name first.
        let name = format!("{SCRATCH}{:016x}", RandomState::new().hash_one(0_u8));
        Scratch { path: std::env::temp_dir().join(name), drafts: AtomicU64::new(0) }
    }

    /// An unused file.
    pub(super) fn draft(&self) -> io::Result<LocalFile> {
        match fs::DirBuilder::new().mode(0o700).create(&self.path) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                let reason = format!("{}: {error}; set TMPDIR to another directory", self.path.display());
                return Err(io::Error::new(error.kind(), reason));
            }
            _ => {}
        }
        LocalFile::scratch(self.path.join(self.drafts.fetch_add(1, Ordering::Relaxed).to_string()))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Fails if the directory was never created.
        let _ = fs::remove_dir(&self.path);
    }
}

/// Removes the files of killed processes.
pub(super) fn sweep() -> io::Result<()> {
    for entry in fs::read_dir(std::env::temp_dir())?.flatten() {
        let path = entry.path();
        // Skips symbolic links, and directories that belong to other users.
        let is_ours = entry.file_name().to_string_lossy().starts_with(SCRATCH)
            && fs::symlink_metadata(&path)
                .is_ok_and(|about| about.is_dir() && is_own(&about) && is_left(&about));
        if !is_ours {
            continue;
        }
        let files: Vec<PathBuf> = fs::read_dir(&path)?.flatten().map(|file| file.path()).collect();
        if files.iter().all(|file| fs::symlink_metadata(file).is_ok_and(|about| is_left(&about))) {
            files.iter().try_for_each(|file| os::removal::remove_in_steps(file))?;
            fs::remove_dir(&path)?;
        }
    }
    Ok(())
}

/// Whether the file belongs to the user that runs this process.
fn is_own(about: &fs::Metadata) -> bool {
    about.uid() == rustix::process::geteuid().as_raw()
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use super::*;
    use crate::location::Draft;

    #[test]
    fn no_draft_is_in_clear() {
        let scratch = Scratch::new();
        let draft = Draft(scratch.draft().unwrap());
        let text = "a secret value, ".repeat(1000);
        draft.0.create().unwrap().write_all(text.as_bytes()).unwrap();
        let stored = fs::read(&draft.0.path).unwrap();
        assert!(stored.len() >= text.len() && !stored.windows(6).any(|bytes| bytes == b"secret"));
        let mut read = String::new();
        draft.0.open().unwrap().read_to_string(&mut read).unwrap();
        assert!(read == text);
    }
}
