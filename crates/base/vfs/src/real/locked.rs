//! The files that this process has locked, by the paths at which it expects them. A process goes on with an open file after
//! another one has deleted or replaced it, and would notice only at its next start.

use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, Weak},
};

use os::IgnorePoison;

/// The device and the inode.
pub(super) type Identity = (u64, u64);

/// An entry ends when its file is closed. No call to a disk is made under this lock.
static LOCKED: Mutex<Vec<(PathBuf, Weak<Identity>)>> = Mutex::new(Vec::new());

fn entries() -> MutexGuard<'static, Vec<(PathBuf, Weak<Identity>)>> {
    let mut entries = LOCKED.lock().ignore_poison();
    entries.retain(|(_, file)| file.strong_count() > 0);
    entries
}

fn identity(about: &fs::Metadata) -> Identity {
    (about.dev(), about.ino())
}

/// Follows a file for as long as the result lives; `None` if it is no longer at the path at which it was opened.
pub(super) fn follow(file: &fs::File, path: &Path) -> Option<Arc<Identity>> {
    let own = Arc::new(identity(&file.metadata().ok()?));
    (identity(&fs::metadata(path).ok()?) == *own)
        .then(|| entries().push((path.to_owned(), Arc::downgrade(&own))))?;
    Some(own)
}

/// Stops following the files at or below `path`, which this process is about to remove or replace.
pub(super) fn forget(path: &Path) -> Vec<(PathBuf, Weak<Identity>)> {
    entries().extract_if(.., |(known, _)| known.starts_with(path)).collect()
}

/// Renames a file or a directory, and follows the locked files to their new paths.
pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    let (mut moved, replaced) = (forget(from), forget(to));
    let result = fs::rename(from, to);
    if result.is_ok() {
        for (path, _) in &mut moved {
            *path = to.iter().chain(path.iter().skip(from.iter().count())).collect();
        }
    } else {
        moved.extend(replaced);
    }
    entries().extend(moved);
    result
}

/// The paths below `dir` at which this process has locked a file, and which now lead to another file or to none.
pub fn displaced_files(dir: &Path) -> Vec<PathBuf> {
    let mut below: Vec<_> = entries().iter().filter(|(path, _)| path.starts_with(dir)).cloned().collect();
    below.retain(|(path, file)| {
        let is_displaced = match fs::metadata(path) {
            Ok(about) => file.upgrade().is_some_and(|own| *own != identity(&about)),
            Err(error) => matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory),
        };
        // This process may have moved it meanwhile.
        is_displaced && entries().iter().any(|(known, other)| known == path && other.ptr_eq(file))
    });
    below.into_iter().map(|(path, _)| path).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Disk, LockKind, OpenMode, RealDisk};

    #[test]
    fn only_what_others_do_displaces_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        RealDisk.create_dir_all(&path("new")).unwrap();
        let files = ["new/a", "new/b", "new/c", "new/d"]
            .map(|name| RealDisk.open(&path(name), OpenMode::Create).unwrap());
        assert!(files.iter().all(|file| file.try_lock(LockKind::Flock).unwrap()));
        RealDisk.rename(&path("new"), &path("log")).unwrap();
        RealDisk.rename(&path("log/a"), &path("log/b")).unwrap();
        RealDisk.remove_file(&path("log/c")).unwrap();
        assert!(displaced_files(dir.path()).is_empty());
        fs::remove_file(path("log/d")).unwrap();
        fs::rename(path("log/b"), path("aside")).unwrap();
        fs::write(path("log/b"), "").unwrap();
        assert_eq!(displaced_files(dir.path()), [path("log/d"), path("log/b")]);
        drop(files);
        assert!(displaced_files(dir.path()).is_empty());
    }
}
