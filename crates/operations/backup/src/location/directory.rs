//! Backups in a directory.

use std::{
    fs::{self, File},
    hash::{BuildHasher, RandomState},
    io::{self, BufReader, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown},
    path::{Path, PathBuf},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use os::IgnorePoison;
use rustix::fs::{Mode, OFlags};
use snapshots::LocalFile;

use super::{COPY_BYTES, Draft, Listed, Store, elsewhere, is_left, sharing::Sharing};

/// Directory for unfinished files, so that they are never listed.
pub(super) const STAGING_DIR: &str = ".unfinished";
/// Milliseconds between two writes of changes. Each write costs two syncs. Members send changes up to 100 ms late, so a change
/// is stored after about a second.
const PACE: u64 = 900;

/// A store in a directory, which is created by the first write.
#[derive(Debug)]
pub(super) struct Directory {
    path: PathBuf,
    /// Distinguishes processes that write here: in containers they often have the same process id.
    writer: u64,
    /// Distinguishes the files that this process writes at the same time.
    written: AtomicU64,
    /// How the directory was shared when this user's objects were last checked.
    mended: Mutex<Option<Sharing>>,
}

impl Directory {
    pub(super) fn new(path: PathBuf) -> Directory {
        let writer = RandomState::new().hash_one(0_u8);
        Directory { path, writer, written: AtomicU64::new(0), mended: Mutex::new(None) }
    }

    /// Writes an unfinished file with these bytes.
    fn prepare(&self, bytes: &[u8]) -> io::Result<Draft> {
        let draft = Draft(self.draft()?);
        let mut file = make_file(&draft.0.path)?;
        self.give_access(&file);
        file.write_all(bytes)?;
        file.sync_all()?;
        Ok(draft)
    }

    /// Gives the other users of the location their access to a new file or directory.
    fn give_access(&self, made: &File) {
        self.hand_over(made);
        if let Some(sharing) = Sharing::of(&self.path) {
            sharing.grant(made);
        }
    }

    /// If root has made a file or a directory, gives it to the user who writes this backup, who could not read it
    /// otherwise. The location itself may be root's and writable for a group, so the owner's document counts first.
    fn hand_over(&self, made: &File) {
        if !made.metadata().is_ok_and(|about| about.uid() == 0 && (about.is_dir() || about.nlink() == 1)) {
            return;
        }
        let candidates = [self.path.join("owner"), self.path.clone()];
        if let Some(owner) =
            candidates.iter().filter_map(|path| path.metadata().ok()).find(|about| about.uid() != 0)
        {
            // Some network mounts refuse this. The file is then reported as unreadable, which is better than no backup.
            let _ = fchown(made, Some(owner.uid()), Some(owner.gid()));
        }
    }

    /// Creates a directory and its parents. Unless the location is shared, only the owner can read them, because
    /// backups contain all secrets of a cluster.
    fn make_folder(&self, folder: &Path) -> io::Result<()> {
        if folder.is_dir() {
            return Ok(());
        }
        fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        self.give_access(&open_no_link(folder)?);
        Ok(())
    }

    /// Moves a complete, synced file to its final name.
    fn publish(&self, name: &str, file: &Path) -> io::Result<()> {
        let path = self.path.join(name);
        let folder = path.parent().unwrap_or(&self.path);
        if !folder.exists() {
            self.make_folder(folder)?;
            sync(&self.path)?;
        }
        fs::rename(file, &path)?;
        sync(folder)
    }
}

/// Opens a file or a directory, but no symbolic link: the location's user must not direct root to other files.
fn open_no_link(path: &Path) -> io::Result<File> {
    Ok(rustix::fs::open(path, OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?.into())
}

/// Creates a file that only its owner can read.
fn make_file(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Syncs a directory, so that its entries are durable.
fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

impl Store for Directory {
    fn list(&self) -> io::Result<Vec<Listed>> {
        let mut found = Vec::new();
        let entries = match fs::read_dir(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            let Ok(folder) = entry.file_name().into_string() else { continue };
            // Skips files that do not belong to the backup, such as `lost+found`. Other directories must be readable,
            // because they may contain backups.
            if folder.starts_with('.') || folder == "lost+found" || !entry.path().is_dir() {
                continue;
            }
            let files = match fs::read_dir(entry.path()) {
                // The directory was removed with its last file since it was listed.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                files => files?,
            };
            for file in files {
                let file = file?;
                let about = match file.metadata() {
                    // The file was removed since it was listed.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    about => about?,
                };
                if let (Ok(name), true) = (file.file_name().into_string(), about.is_file()) {
                    let version = about.mtime().wrapping_mul(1_000_000_000).wrapping_add(about.mtime_nsec());
                    found.push(Listed {
                        name: format!("{folder}/{name}"),
                        bytes: about.len(),
                        version: version.cast_unsigned(),
                    });
                }
            }
        }
        Ok(found)
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        fs::read(self.path.join(name))
    }

    fn fetch(&self, name: &str, to: &LocalFile) -> io::Result<()> {
        // Does not copy the permissions: archives are often read-only, but the copy must be writable.
        let mut from = File::open(self.path.join(name))?;
        if to.is_clear() {
            // Without encryption, the kernel can copy directly from file to file.
            return io::copy(&mut from, &mut make_file(&to.path).map_err(elsewhere)?).map(drop);
        }
        io::copy(&mut BufReader::with_capacity(COPY_BYTES, from), &mut to.create().map_err(elsewhere)?)
            .map(drop)
    }

    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let draft = self.prepare(bytes)?;
        self.publish(name, &draft.0.path)
    }

    fn create(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let path = self.path.join(name);
        // If two processes create the object at the same time, only one can create the hard link. Some network mounts
        // do not support links, so we fall back to a rename.
        let draft = self.prepare(bytes)?;
        if let Some(folder) = path.parent() {
            self.make_folder(folder)?;
        }
        match fs::hard_link(&draft.0.path, &path) {
            Ok(()) => sync(path.parent().unwrap_or(&self.path)),
            Err(_) if path.exists() => {
                if fs::read(&path)? == bytes {
                    Ok(())
                } else {
                    Err(io::ErrorKind::AlreadyExists.into())
                }
            }
            Err(_) => self.publish(name, &draft.0.path),
        }
    }

    fn take(&self, name: &str, file: &LocalFile) -> io::Result<()> {
        let opened = open_no_link(&file.path)?;
        self.give_access(&opened);
        opened.sync_all()?;
        self.publish(name, &file.path)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let path = self.path.join(name);
        match os::removal::remove_in_steps(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }?;
        // Removes the directory if this was its last file. Otherwise this fails, which is fine.
        let _ = path.parent().map(fs::remove_dir);
        Ok(())
    }

    fn draft(&self) -> io::Result<LocalFile> {
        let folder = self.path.join(STAGING_DIR);
        self.make_folder(&folder)?;
        let number = self.written.fetch_add(1, Ordering::Relaxed);
        Ok(LocalFile::clear(folder.join(format!("{:016x}-{number}", self.writer))))
    }

    fn share(&self) {
        let sharing = Sharing::of(&self.path);
        let before = std::mem::replace(&mut *self.mended.lock().ignore_poison(), sharing);
        if let Some(sharing) = sharing.filter(|sharing| before != Some(*sharing)) {
            sharing.mend(&self.path);
        }
    }

    fn is_loosely_shared(&self) -> bool {
        self.mended.lock().ignore_poison().is_some_and(|sharing| !sharing.is_deliberate)
    }

    fn tidy(&self) -> io::Result<()> {
        // An earlier release may run as the same user, for example in a cron job.
        if let Some(sharing) = Sharing::of(&self.path) {
            sharing.mend(&self.path);
        }
        for entry in fs::read_dir(self.path.join(STAGING_DIR))? {
            let entry = entry?;
            // The file may have been removed since it was listed.
            if entry.metadata().is_ok_and(|about| is_left(&about)) {
                os::removal::remove_in_steps(&entry.path())?;
            }
        }
        Ok(())
    }

    fn pace(&self) -> u64 {
        PACE
    }

    fn directory(&self) -> Option<&Path> {
        Some(&self.path)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::location::LEFT;

    #[test]
    fn only_whole_objects_are_listed() {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let root = dir.path().join("a/b");
        let store = Directory::new(root.clone());
        assert_eq!(store.list().unwrap(), []);
        store.write("x/one", b"12345").unwrap();
        store.write("x/one", b"123").unwrap();
        store.create("x/one", b"123").unwrap();
        assert_eq!(store.create("x/one", b"12").unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        let file = store.draft().unwrap();
        fs::write(&file.path, b"1234").unwrap();
        fs::write(root.join("notes.txt"), b"of somebody").unwrap();
        let sizes =
            || Vec::from_iter(store.list().unwrap().into_iter().map(|object| (object.name, object.bytes)));
        assert_eq!(sizes(), [("x/one".to_owned(), 3)]);
        store.take("y/two", &file).unwrap();
        let mut names = sizes();
        names.sort();
        assert_eq!(names, [("x/one".to_owned(), 3), ("y/two".to_owned(), 4)]);
        fs::set_permissions(root.join("y/two"), fs::Permissions::from_mode(0o444)).unwrap();
        let copy = dir.path().join("copy");
        store.fetch("y/two", &LocalFile::clear(&copy)).unwrap();
        assert_eq!(fs::read(&copy).unwrap(), b"1234");
        assert_eq!(fs::metadata(&copy).unwrap().permissions().mode() & 0o777, 0o600);
        for (path, mode) in [("x", 0o700), ("x/one", 0o600)] {
            let permissions = fs::metadata(root.join(path)).unwrap().permissions();
            assert_eq!(permissions.mode() & 0o777, mode, "{path}");
        }
        store.remove("x/one").unwrap();
        store.remove("x/one").unwrap();
        assert!(!root.join("x").exists());
        let old = root.join(STAGING_DIR).join("old");
        let new = root.join(STAGING_DIR).join("new");
        for path in [&old, &new] {
            fs::write(path, b"half").unwrap();
        }
        let long_ago = std::time::SystemTime::now() - 2 * LEFT;
        File::options().write(true).open(&old).unwrap().set_modified(long_ago).unwrap();
        store.tidy().unwrap();
        assert!(!old.exists() && new.exists());
    }

    #[test]
    fn what_root_writes_belongs_to_the_user_of_the_location() {
        let dir = tempfile::tempdir().unwrap();
        // Only root can give files away. For other users, this checks that they keep theirs.
        let _ = std::os::unix::fs::chown(dir.path(), Some(4711), Some(4712));
        let store = Directory::new(dir.path().to_owned());
        store.write("x/drill", b"1").unwrap();
        store.create("owner/document", b"1").unwrap();
        let draft = store.draft().unwrap();
        fs::write(&draft.path, b"1").unwrap();
        store.take("y/full", &draft).unwrap();
        let owner =
            |path: &str| dir.path().join(path).metadata().map(|about| (about.uid(), about.gid())).unwrap();
        for path in [STAGING_DIR, "x", "x/drill", "owner", "owner/document", "y", "y/full"] {
            assert_eq!(owner(path), owner("."), "{path}");
        }
    }

    #[test]
    fn failed_writes_leave_no_files() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("x"), b"a file where a folder should be").unwrap();
        let store = Directory::new(dir.path().to_owned());
        assert!(store.write("x/one", b"1").is_err());
        assert_eq!(fs::read_dir(dir.path().join(STAGING_DIR)).unwrap().count(), 0);
    }
}
