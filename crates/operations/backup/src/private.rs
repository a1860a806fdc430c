//! A per-user directory for undos, inside the temporary directory. It holds journals and, briefly, the encrypted
//! database of a backup.

use std::{
    fs::{self, DirBuilder, File},
    hash::{BuildHasher, RandomState},
    io::ErrorKind,
    os::unix::{
        fs::{DirBuilderExt, MetadataExt, OpenOptionsExt},
        process::CommandExt,
    },
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use crypto::digest;

use crate::{
    error::{Error, Result, file},
    location::packing::hexadecimal,
};

/// Prefix of the names of scratch directories.
const SCRATCH: &str = "scratch-";

/// A directory that only this user can enter.
pub(crate) struct Private(PathBuf);

/// A directory that is removed when this is dropped. If the process is killed, its guard or the next undo removes it.
pub(crate) struct Scratch {
    pub(crate) path: PathBuf,
    /// The lock on this file shows that the owning process is still running.
    _locked: File,
    guard: Option<Child>,
}

impl Private {
    /// Creates the directory if it is missing, and removes what killed processes have left in it.
    pub(crate) fn open() -> Result<Private> {
        Private::within(&std::env::temp_dir())
    }

    pub(crate) fn within(parent: &Path) -> Result<Private> {
        let user = rustix::process::geteuid().as_raw();
        let path = parent.join(format!("mainstay-undo-{user}"));
        let unusable =
            |why: &str| Error::Misused(format!("{}: {why}; set TMPDIR to another directory", path.display()));
        match DirBuilder::new().mode(0o700).create(&path) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => {
                return Err(unusable(&error.to_string()));
            }
            _ => {}
        }
        // The name is predictable, so another user may have created the directory first.
        let about = fs::symlink_metadata(&path).map_err(file(&path))?;
        if !about.is_dir() || about.uid() != user || about.mode() & 0o077 != 0 {
            return Err(unusable("it is not a directory private to this user"));
        }
        let private = Private(path);
        private.sweep()?;
        Ok(private)
    }

    /// Keeps other processes from cleaning up while a scratch directory has been created but not yet locked.
    fn lock(&self) -> Result<File> {
        File::open(&self.0).and_then(|dir| dir.lock().map(|()| dir)).map_err(file(&self.0))
    }

    fn sweep(&self) -> Result<()> {
        let _alone = self.lock()?;
        for entry in fs::read_dir(&self.0).map_err(file(&self.0))?.flatten() {
            let path = entry.path();
            if entry.file_name().to_string_lossy().starts_with(SCRATCH)
                && File::open(&path).is_ok_and(|dir| dir.try_lock().is_ok())
            {
                remove(&path)?;
            }
        }
        Ok(())
    }

    pub(crate) fn scratch(&self) -> Result<Scratch> {
        let _alone = self.lock()?;
        let path = self.0.join(format!("{SCRATCH}{:016x}", RandomState::new().hash_one(0_u8)));
        let made = DirBuilder::new().mode(0o700).create(&path).and_then(|()| File::open(&path));
        let locked = made.and_then(|dir| dir.lock().map(|()| dir)).map_err(file(&path))?;
        Ok(Scratch { path, _locked: locked, guard: None })
    }

    /// A file without a name, which disappears with the process.
    pub(crate) fn unnamed(&self) -> Result<File> {
        let scratch = self.scratch()?;
        let path = scratch.path.join("file");
        create(&path).map_err(file(&path))
    }

    /// The path of the journal for a prefix in a cluster.
    pub(crate) fn journal(&self, cluster: u64, prefix: &[u8]) -> PathBuf {
        let digest = digest::digest(&digest::SHA256, prefix);
        self.0.join(format!("journal-{cluster:x}-{}", hexadecimal(&digest.as_ref()[..16])))
    }
}

/// Creates a file that must not exist yet.
pub(crate) fn create(path: &Path) -> std::io::Result<File> {
    File::options().read(true).write(true).create_new(true).mode(0o600).open(path)
}

fn remove(path: &Path) -> Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(file(path)(error)),
        _ => Ok(()),
    }
}

impl Scratch {
    /// Starts a guard process that removes the directory when the guard's input closes, which happens no matter how
    /// this process exits. The guard has its own process group, so that terminal signals do not reach it. Without a
    /// shell there is no guard.
    pub(crate) fn guarded(mut self) -> Scratch {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", r#"read -r line; exec rm -rf -- "$0""#]).arg(&self.path).process_group(0);
        self.guard = shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().ok();
        self
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // The next undo tries again, and reports the error.
        let _ = remove(&self.path);
        // `wait` first closes the guard's standard input.
        let _ = self.guard.as_mut().map(Child::wait);
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn only_the_files_of_ended_processes_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let private = Private::within(dir.path()).unwrap();
        let running = private.scratch().unwrap();
        let left = private.0.join("scratch-1");
        let journal = private.journal(1, b"a");
        fs::create_dir(&left).unwrap();
        for path in [&left.join("db"), &journal] {
            fs::write(path, "x").unwrap();
        }
        Private::within(dir.path()).unwrap();
        assert_eq!((running.path.exists(), left.exists(), journal.exists()), (true, false, true));
    }

    #[test]
    fn a_directory_that_others_can_enter_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = Private::within(dir.path()).unwrap().0;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        assert!(Private::within(dir.path()).err().unwrap().to_string().contains("TMPDIR"));
    }
}
