//! Shares a backup with the group of its directory. A file server compares user numbers, which often differ between
//! machines, so the members can only read and replace each other's files through a common group.

use std::{
    fs::{self, File, Metadata, Permissions},
    os::unix::fs::{MetadataExt, PermissionsExt, fchown},
    path::Path,
};

use rustix::fs::{CWD, Mode, OFlags, openat};

use crate::decide::names::Name;

const SETGID: u32 = 0o2000;
const GROUP_ALL: u32 = 0o070;
const GROUP_READS: u32 = 0o040;
const GROUP_WRITES: u32 = 0o020;
const OTHERS_ALL: u32 = 0o007;

/// The folders of a backup, besides its lineages.
const FOLDERS: [&str; 5] = [super::directory::STAGING_DIR, "checks", "owner", "probes", "restores"];

/// What a directory grants its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sharing {
    pub(super) group: u32,
    /// The group's permissions, and the setgid bit.
    mode: u32,
    /// Whether the directory is setgid and closed to others. A umask or a volume's defaults do not make it so.
    pub(super) is_deliberate: bool,
}

impl Sharing {
    /// How the location at `path` is shared; `None` if it is private. A backup that is shared stays so while its directory
    /// grants the group access, because other members may rely on that.
    pub(super) fn of(path: &Path) -> Option<Sharing> {
        let about = path.metadata().ok().filter(|about| about.is_dir() && about.mode() & GROUP_ALL != 0)?;
        let mode = about.mode();
        let is_deliberate = mode & SETGID != 0 && mode & OTHERS_ALL == 0;
        let has_been_shared = || {
            let is_granted = |owner: Metadata| owner.gid() == about.gid() && owner.mode() & GROUP_READS != 0;
            mode & (SETGID | GROUP_WRITES) != 0 && path.join("owner").metadata().is_ok_and(is_granted)
        };
        let sharing = Sharing { group: about.gid(), mode: mode & (GROUP_ALL | SETGID), is_deliberate };
        (is_deliberate || has_been_shared()).then_some(sharing)
    }

    /// Grants the group its access to a file or a folder. Files are never changed in place, so reading them is enough.
    ///
    /// Errors are ignored: some mounts have fixed permissions, and a backup that others cannot read is better than none.
    /// The other members report it.
    pub(super) fn grant(self, file: &File) {
        let Ok(about) = file.metadata() else { return };
        // With a second name, the file may be one that root must not open to anybody.
        if !about.is_dir() && about.nlink() != 1 {
            return;
        }
        // If this process is not in the group, the file has another one, which must get nothing.
        if about.gid() != self.group && fchown(file, None, Some(self.group)).is_err() {
            return;
        }
        if about.mode() & self.bits(&about) != self.bits(&about) {
            let _ = file.set_permissions(Permissions::from_mode(about.mode() & 0o7777 | self.bits(&about)));
        }
    }

    fn bits(self, about: &Metadata) -> u32 {
        if about.is_dir() { self.mode } else { self.mode & GROUP_READS }
    }

    /// Shares what this user has stored privately: with an earlier release, or before the directory was shared.
    pub(super) fn mend(self, location: &Path) {
        let user = rustix::process::geteuid().as_raw();
        let lacks = |about: &Metadata| {
            let is_granted = about.gid() == self.group && about.mode() & self.bits(about) == self.bits(about);
            about.uid() == user && !is_granted
        };
        // Links are not followed, and files are opened through their folder: the group must not direct root elsewhere.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        for entry in fs::read_dir(location).into_iter().flatten().flatten() {
            let Ok(name) = entry.file_name().into_string() else { continue };
            if !FOLDERS.contains(&&*name) && crate::Lineage::parse(&name).is_none() {
                continue;
            }
            let Ok(folder) = openat(CWD, entry.path(), flags | OFlags::DIRECTORY, Mode::empty()) else {
                continue;
            };
            let folder = File::from(folder);
            for file in fs::read_dir(entry.path()).into_iter().flatten().flatten() {
                let object = format!("{name}/{}", file.file_name().to_string_lossy());
                if Name::parse(&object).is_some()
                    && file.metadata().is_ok_and(|about| about.is_file() && lacks(&about))
                    && let Ok(opened) = openat(&folder, file.file_name(), flags, Mode::empty())
                {
                    self.grant(&opened.into());
                }
            }
            // The folder comes last, so that no reader finds files that it cannot open.
            if folder.metadata().is_ok_and(|about| lacks(&about)) {
                self.grant(&folder);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::location::{Store, directory::Directory};

    const STATE: &str = "000001-0000000000000007/state.json";

    fn set_mode(path: &Path, mode: u32) {
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    fn mode(path: &Path) -> u32 {
        path.metadata().unwrap().mode() & 0o777
    }

    /// Stores an object in each way. Returns the files and the folders.
    fn fill(location: &Path) -> ([PathBuf; 3], [PathBuf; 4]) {
        let store = Directory::new(location.to_owned());
        store.write(STATE, b"1").unwrap();
        store.create("owner/cluster.json", b"1").unwrap();
        let draft = store.draft().unwrap();
        draft.create().unwrap();
        store.take("checks/lost.json", &draft).unwrap();
        let files = [STATE, "owner/cluster.json", "checks/lost.json"].map(|name| location.join(name));
        let folders = [&STATE[..23], "owner", "checks", ".unfinished"].map(|name| location.join(name));
        (files, folders)
    }

    #[test]
    fn a_new_backup_is_shared_only_if_its_directory_is_setgid_and_closed_to_others() {
        for (granted, below, of_files, of_folders) in [
            (0o700, "", 0o600, 0o700),
            (0o755, "", 0o600, 0o700),
            (0o2700, "", 0o600, 0o700),
            (0o2750, "", 0o640, 0o750),
            (0o2770, "", 0o640, 0o770),
            (0o770, "", 0o600, 0o700),
            (0o775, "", 0o600, 0o700),
            (0o777, "", 0o600, 0o700),
            (0o2755, "", 0o600, 0o700),
            (0o2775, "", 0o600, 0o700),
            (0o2770, "a/b", 0o600, 0o700),
            (0o775, "a/b", 0o600, 0o700),
            (0o1777, "a/b", 0o600, 0o700),
        ] {
            let dir = tempfile::tempdir().unwrap();
            // Only root can choose any group. For other users, this checks that they keep theirs.
            let _ = std::os::unix::fs::chown(dir.path(), None, Some(4712));
            set_mode(dir.path(), granted);
            let (files, folders) = fill(&dir.path().join(below));
            assert_eq!(files.each_ref().map(|path| mode(path)), [of_files; 3], "{granted:o} {below}");
            assert_eq!(folders.each_ref().map(|path| mode(path)), [of_folders; 4], "{granted:o} {below}");
            let group = |path: &Path| path.metadata().unwrap().gid();
            let has_group = files.iter().chain(&folders).all(|path| group(path) == group(dir.path()));
            assert!(has_group || of_files == 0o600, "{granted:o} {below}");
        }
    }

    #[test]
    fn a_backup_that_is_shared_stays_so_and_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let store = Directory::new(dir.path().to_owned());
        set_mode(dir.path(), 0o2770);
        fill(dir.path());
        for (granted, of_file, is_reported) in
            [(0o2770, 0o640, false), (0o775, 0o640, true), (0o700, 0o600, false)]
        {
            set_mode(dir.path(), granted);
            store.write(STATE, b"2").unwrap();
            store.share();
            assert_eq!((mode(&dir.path().join(STATE)), store.is_loosely_shared()), (of_file, is_reported));
        }
    }

    #[test]
    fn private_objects_are_shared_later_and_other_files_are_not() {
        let dir = tempfile::tempdir().unwrap();
        let location = dir.path().join("backup");
        set_mode(dir.path(), 0o700);
        let (files, folders) = fill(&location);
        let elsewhere = dir.path().join("elsewhere");
        fs::create_dir(&elsewhere).unwrap();
        let others = [location.join("owner/key.txt"), elsewhere.join("state.json"), elsewhere.join("linked")];
        for path in &others {
            fs::write(path, b"1").unwrap();
            set_mode(path, 0o600);
        }
        std::os::unix::fs::symlink(&elsewhere, location.join("000002-0000000000000007")).unwrap();
        std::os::unix::fs::symlink(&others[1], location.join("checks/pruned.json")).unwrap();
        fs::hard_link(&others[2], location.join("checks/damaged.json")).unwrap();

        let store = Directory::new(location.clone());
        store.share();
        assert_eq!(mode(&files[0]), 0o600);
        set_mode(&location, 0o2770);
        store.share();
        assert_eq!(files.map(|path| mode(&path)), [0o640; 3]);
        assert_eq!(folders.map(|path| mode(&path)), [0o770; 4]);
        assert_eq!(others.map(|path| mode(&path)), [0o600; 3]);
    }
}
