//! Temporary files outside the target: files that are not uploaded yet, and snapshots that are being checked. All are
//! encrypted, because the temporary directory is often less protected than the store and its backup.

use std::{
    fs,
    hash::{BuildHasher, RandomState},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::{Path, PathBuf},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use os::IgnorePoison;
use snapshots::LocalFile;

use super::{in_time, is_left};

/// Prefix of the directories' names.
const SCRATCH: &str = "mainstay-backup-";

/// Maximum wait for the removal of a directory.
const REMOVAL: Duration = Duration::from_secs(2);

/// A directory in the system's temporary directory. It is created with its first file.
pub(super) struct Scratch {
    path: PathBuf,
    drafts: AtomicU64,
    /// The open directory, whose lock shows that this process is running. The age of its files cannot show that: a
    /// check can take hours, and the clock can jump.
    locked: Mutex<Option<fs::File>>,
}

impl Scratch {
    pub(super) fn new() -> Scratch {
        Scratch::within(&std::env::temp_dir())
    }

    fn within(parent: &Path) -> Scratch {
        // The name is random, because other users can write to the temporary directory and could create a predictable
        // name first.
        let name = format!("{SCRATCH}{:016x}", RandomState::new().hash_one(0_u8));
        Scratch { path: parent.join(name), drafts: AtomicU64::new(0), locked: Mutex::new(None) }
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
        // Locked each time, because the directory may be a new one. Without file locks, only the age protects it.
        if let Ok(dir) = fs::File::open(&self.path)
            && dir.try_lock_shared().is_ok()
        {
            *self.locked.lock().ignore_poison() = Some(dir);
        }
        LocalFile::scratch(self.path.join(self.drafts.fetch_add(1, Ordering::Relaxed).to_string()))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if *self.drafts.get_mut() == 0 {
            return;
        }
        // The temporary directory may be on a file server too, and the thread that stops a member may get here.
        let path = std::mem::take(&mut self.path);
        let locked = self.locked.get_mut().ignore_poison().take();
        in_time(REMOVAL, move || drop((fs::remove_dir(path), locked)));
    }
}

/// Removes the files of killed processes. New files are kept even without a lock, because release 0.1 takes none.
pub(super) fn sweep() -> io::Result<()> {
    sweep_within(&std::env::temp_dir())
}

fn sweep_within(parent: &Path) -> io::Result<()> {
    for entry in fs::read_dir(parent)?.flatten() {
        let path = entry.path();
        // Skips symbolic links, and directories that belong to other users.
        let is_ours = entry.file_name().to_string_lossy().starts_with(SCRATCH)
            && fs::symlink_metadata(&path)
                .is_ok_and(|about| about.is_dir() && is_own(&about) && is_left(&about));
        if !is_ours || is_locked(&path) {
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

fn is_locked(dir: &Path) -> bool {
    fs::File::open(dir).is_ok_and(|dir| matches!(dir.try_lock(), Err(fs::TryLockError::WouldBlock)))
}

/// Whether the file belongs to the user that runs this process.
fn is_own(about: &fs::Metadata) -> bool {
    about.uid() == rustix::process::geteuid().as_raw()
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use super::*;
    use crate::location::{Draft, LEFT};

    fn make_old(file: &Path) {
        let long_ago = std::time::SystemTime::now() - 2 * LEFT;
        for path in file.ancestors().take(2) {
            fs::File::open(path).unwrap().set_modified(long_ago).unwrap();
        }
    }

    #[test]
    fn old_files_are_kept_while_their_process_runs() {
        let parent = tempfile::tempdir().unwrap();
        let scratch = Scratch::within(parent.path());
        // In the second round, another program has removed the directory.
        for _ in 0..2 {
            let draft = scratch.draft().unwrap();
            draft.create().unwrap();
            make_old(&draft.path);
            sweep_within(parent.path()).unwrap();
            assert!(draft.path.exists());
            fs::remove_dir_all(&scratch.path).unwrap();
        }
    }

    #[test]
    fn files_without_a_lock_are_removed_when_they_are_old() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join(format!("{SCRATCH}1"));
        let file = dir.join("0");
        fs::create_dir(&dir).unwrap();
        fs::write(&file, b"half").unwrap();
        sweep_within(parent.path()).unwrap();
        assert!(file.exists());
        make_old(&file);
        sweep_within(parent.path()).unwrap();
        assert!(!dir.exists());
    }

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
