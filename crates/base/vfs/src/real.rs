//! Files of the operating system.
//!
//! The lower crates reach files only through this module. Each `open` creates a new open file description,
//! because both kinds of locks belong to the description: if two owners shared one, both could hold the same lock.

mod locked;
mod pace;

use std::{
    fs::{self, OpenOptions},
    io,
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};

use rustix::{buffer::spare_capacity, io::Errno};

pub use self::locked::displaced_files;
use self::pace::Pace;
use crate::{DirEntry, Disk, File, LockKind, OpenMode};

/// Permissions of new files, before the umask (contract/semantics.md 14.1).
const FILE_MODE: u32 = 0o600;
/// Permissions of new directories, before the umask.
const DIR_MODE: u32 = 0o700;

/// The file system of the operating system, without state.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

impl Disk for RealDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let mut options = OpenOptions::new();
        options.read(true).write(mode != OpenMode::Read).mode(FILE_MODE);
        match mode {
            OpenMode::Read | OpenMode::ReadWrite => {}
            OpenMode::Create => {
                options.create(true);
            }
            OpenMode::CreateNew => {
                options.create_new(true);
            }
        }
        // The standard library sets O_CLOEXEC, so that child processes do not keep locks.
        Ok(Arc::new(RealFile::new(options.open(path)?, path)))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        match fs::exists(path) {
            // A parent in the path is a file.
            Err(e) if e.kind() == io::ErrorKind::NotADirectory => Ok(false),
            found => found,
        }
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            entries.push(DirEntry { name, is_dir: entry.file_type()?.is_dir() });
        }
        entries.sort();
        Ok(entries)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        fs::DirBuilder::new().recursive(true).mode(DIR_MODE).create(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        locked::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        locked::forget(path);
        fs::remove_file(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        locked::forget(dir);
        fs::remove_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        fs::File::open(or_current(dir))?.sync_all()
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        let found = rustix::fs::statvfs(or_current(path))?;
        // `f_bavail` excludes the space that is reserved for root.
        Ok(bytes_of(found.f_bavail, &found))
    }

    fn total_bytes(&self, path: &Path) -> io::Result<u64> {
        let found = rustix::fs::statvfs(or_current(path))?;
        Ok(bytes_of(found.f_blocks, &found))
    }
}

/// The size of so many blocks. A file system without a limit, such as ramfs, reports that it has no blocks at all.
fn bytes_of(blocks: u64, system: &rustix::fs::StatVfs) -> u64 {
    if system.f_blocks == 0 { u64::MAX } else { blocks.saturating_mul(system.f_frsize) }
}

/// The parent of a name without a directory is an empty path, which the kernel does not accept.
fn or_current(dir: &Path) -> &Path {
    if dir.as_os_str().is_empty() { Path::new(".") } else { dir }
}

/// An open file description.
struct RealFile {
    file: fs::File,
    pace: Pace,
    may_be_locked: AtomicBool,
    /// Where it was opened.
    path: PathBuf,
    /// Set once it is locked.
    identity: OnceLock<Option<Arc<locked::Identity>>>,
}

impl RealFile {
    fn new(file: fs::File, path: &Path) -> RealFile {
        RealFile {
            file,
            pace: Pace::default(),
            may_be_locked: AtomicBool::new(false),
            path: path.to_owned(),
            identity: OnceLock::new(),
        }
    }
}

impl Drop for RealFile {
    fn drop(&mut self) {
        if *self.may_be_locked.get_mut() {
            os::file::unlock(&self.file);
        }
    }
}

impl File for RealFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        loop {
            match self.file.read_at(buf, offset) {
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                done => return done,
            }
        }
    }

    fn read_vec_at(&self, len: usize, offset: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(len);
        while bytes.len() < len {
            let at = offset + bytes.len() as u64;
            match rustix::io::pread(&self.file, spare_capacity(&mut bytes), at) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        // The read may have gone past `len`, because the capacity may be larger.
        bytes.truncate(len);
        Ok(bytes)
    }

    fn read_cached_at(&self, len: usize, offset: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; len];
        match os::file::read_cached_at(&self.file, &mut bytes, offset) {
            Some(true) => Ok(bytes),
            Some(false) => Err(io::ErrorKind::WouldBlock.into()),
            None => self.read_vec_at(len, offset),
        }
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_all_at(buf, offset)
    }

    fn write_parts_at(&self, parts: &[&[u8]], offset: u64) -> io::Result<()> {
        os::file::write_parts_at(&self.file, parts, offset)
    }

    fn write_uncached_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        if !self.pace.favours_direct(buf.len()) {
            return self.write_all_at(buf, offset);
        }
        let begun = Instant::now();
        os::file::write_uncached_at(&self.file, buf, offset)?;
        self.pace.record_direct_write(begun.elapsed());
        Ok(())
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<bool> {
        os::file::allocate(&self.file, offset, len)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        let begun = Instant::now();
        self.file.sync_data()?;
        self.pace.record_sync(begun.elapsed());
        Ok(())
    }

    fn try_lock(&self, kind: LockKind) -> io::Result<bool> {
        self.may_be_locked.store(true, Ordering::Relaxed);
        let is_locked = match kind {
            LockKind::Flock => os::file::try_flock(&self.file, false),
            LockKind::SharedFlock => os::file::try_flock(&self.file, true),
            LockKind::OpenFileDescription => os::file::try_lock_description(&self.file),
        }?;
        if is_locked {
            self.identity.get_or_init(|| locked::follow(&self.file, &self.path));
        }
        Ok(is_locked)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn cached_bytes_are_read_like_others() {
        let dir = tempfile::tempdir().unwrap();
        let file = RealDisk.open(&dir.path().join("f"), OpenMode::CreateNew).unwrap();
        file.write_all_at(b"just written", 0).unwrap();
        assert_eq!(file.read_cached_at(7, 5).unwrap(), b"written");
        assert_eq!(file.read_cached_at(8, 5).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }

    #[test]
    fn parts_are_written_one_after_the_other() {
        let dir = tempfile::tempdir().unwrap();
        let file = RealDisk.open(&dir.path().join("f"), OpenMode::CreateNew).unwrap();
        let parts: Vec<Vec<u8>> = (0..3000).map(|n| vec![n as u8; n % 5]).collect();
        let slices: Vec<&[u8]> = parts.iter().map(|part| &part[..]).collect();
        file.write_parts_at(&slices, 3).unwrap();
        file.write_parts_at(&[&[], &[]], 3).unwrap();
        let mut found = vec![9; parts.concat().len() + 3];
        file.read_exact_at(&mut found, 0).unwrap();
        assert_eq!(found, [&[0; 3], &parts.concat()[..]].concat());
        assert_eq!(file.len().unwrap(), found.len() as u64);
    }

    #[test]
    fn uncached_writes_change_exactly_their_bytes() {
        let dir = tempfile::tempdir().unwrap();
        let file = RealDisk.open(&dir.path().join("f"), OpenMode::CreateNew).unwrap();
        let mut expected = vec![0xff; 20_000];
        file.write_all_at(&expected, 0).unwrap();
        let ranges =
            [(5, 0), (5, 100), (4000, 96), (4096, 8192), (100, 13_000), (8191, 9 << 20), (0, 8 << 20)];
        for (round, (offset, len)) in ranges.into_iter().enumerate() {
            let bytes: Vec<u8> = (0..len).map(|n| ((n + round) % 251) as u8).collect();
            file.write_uncached_at(&bytes, offset as u64).unwrap();
            expected.resize(expected.len().max(offset + len), 0);
            expected[offset..offset + len].copy_from_slice(&bytes);
            // The read is unaligned, so it also shows that `O_DIRECT` was cleared again.
            assert!(file.read_vec_at(expected.len() - 1, 1).unwrap() == expected[1..], "{len} at {offset}");
            assert_eq!(file.len().unwrap(), expected.len() as u64);
        }
        let read_only = RealDisk.open(&dir.path().join("f"), OpenMode::Read).unwrap();
        assert!(read_only.write_uncached_at(&[0; 8192], 0).is_err());
    }

    #[test]
    fn allocated_space_contains_zeros_and_keeps_what_was_written() {
        let dir = tempfile::tempdir().unwrap();
        let file = RealDisk.open(&dir.path().join("f"), OpenMode::CreateNew).unwrap();
        file.write_all_at(b"abc", 0).unwrap();
        // Not all file systems support preallocation.
        if file.allocate(0, 1 << 20).unwrap() {
            let mut found = vec![9; 1 << 20];
            file.read_exact_at(&mut found, 0).unwrap();
            assert!(found.starts_with(b"abc\0") && found[3..].iter().all(|byte| *byte == 0));
            assert!(file.allocate(10, 20).unwrap());
            assert_eq!(file.len().unwrap(), 1 << 20);
        }
    }

    #[test]
    fn writes_are_read_back_and_grow_with_zeros() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        let file = RealDisk.open(&path, OpenMode::CreateNew).unwrap();
        file.write_all_at(b"abc", 4).unwrap();
        file.sync_data().unwrap();
        RealDisk.sync_dir(dir.path()).unwrap();
        let mut buf = [9; 7];
        file.read_exact_at(&mut buf, 0).unwrap();
        assert_eq!(&buf, b"\0\0\0\0abc");
        assert_eq!(file.read_vec_at(4, 2).unwrap(), b"\0\0ab");
        assert_eq!(file.read_vec_at(0, 9).unwrap(), b"");
        assert_eq!(file.read_vec_at(4, 4).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        assert_eq!(file.read_at(&mut buf, 7).unwrap(), 0);
        assert_eq!(file.read_exact_at(&mut buf, 1).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        file.set_len(2).unwrap();
        assert_eq!(file.len().unwrap(), 2);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn open_modes() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        for mode in [OpenMode::Read, OpenMode::ReadWrite] {
            assert_eq!(RealDisk.open(&path, mode).err().unwrap().kind(), io::ErrorKind::NotFound);
        }
        RealDisk.open(&path, OpenMode::Create).unwrap().write_all_at(b"x", 0).unwrap();
        assert_eq!(RealDisk.open(&path, OpenMode::Create).unwrap().len().unwrap(), 1);
        let again = RealDisk.open(&path, OpenMode::CreateNew);
        assert_eq!(again.err().unwrap().kind(), io::ErrorKind::AlreadyExists);
        assert!(RealDisk.open(&path, OpenMode::Read).unwrap().write_all_at(b"y", 0).is_err());
    }

    #[test]
    fn names() {
        let dir = tempfile::tempdir().unwrap();
        let sub = dir.path().join("a/b");
        RealDisk.create_dir_all(&sub).unwrap();
        RealDisk.create_dir_all(&sub).unwrap();
        assert_eq!(fs::metadata(&sub).unwrap().permissions().mode() & 0o777, 0o700);
        RealDisk.open(&sub.join("f"), OpenMode::Create).unwrap();
        RealDisk.rename(&sub.join("f"), &sub.join("g")).unwrap();
        let names = RealDisk.list(&sub).unwrap();
        assert_eq!(names, [DirEntry { name: "g".into(), is_dir: false }]);
        assert!(RealDisk.exists(&sub.join("g")).unwrap());
        assert!(!RealDisk.exists(&sub.join("g/h")).unwrap());
        RealDisk.remove_file(&sub.join("g")).unwrap();
        assert!(!RealDisk.exists(&sub.join("g")).unwrap());
        RealDisk.remove_dir_all(&dir.path().join("a")).unwrap();
        assert!(RealDisk.list(dir.path()).unwrap().is_empty());
    }

    #[test]
    fn free_bytes_are_those_of_the_file_system() {
        let dir = tempfile::tempdir().unwrap();
        let free = RealDisk.free_bytes(dir.path()).unwrap();
        // Other processes may write at the same time, but not petabytes.
        assert!(free > 0 && free < 1 << 60, "{free}");
        assert!(RealDisk.total_bytes(dir.path()).unwrap() >= free);
        let absent = RealDisk.free_bytes(&dir.path().join("absent"));
        assert_eq!(absent.err().unwrap().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn a_file_system_without_a_size_is_not_full() {
        let mut system = rustix::fs::statvfs(".").unwrap();
        for (blocks, free) in [(0, u64::MAX), (1, 0)] {
            system.f_blocks = blocks;
            assert_eq!(bytes_of(0, &system), free);
        }
    }

    #[test]
    fn a_lock_ends_with_its_owner_although_a_new_process_has_the_descriptor() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        for kind in [LockKind::Flock, LockKind::OpenFileDescription] {
            let owner = RealFile::new(fs::File::create(&path).unwrap(), &path);
            let _inherited = owner.file.try_clone().unwrap();
            let next = RealDisk.open(&path, OpenMode::ReadWrite).unwrap();
            assert!(owner.try_lock(kind).unwrap() && !next.try_lock(kind).unwrap());
            drop(owner);
            assert!(next.try_lock(kind).unwrap());
        }
    }

    #[test]
    fn locks_belong_to_the_open_file_and_their_kinds_are_independent() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        for kind in [LockKind::Flock, LockKind::OpenFileDescription] {
            let one = RealDisk.open(&path, OpenMode::Create).unwrap();
            let two = RealDisk.open(&path, OpenMode::ReadWrite).unwrap();
            assert!(one.try_lock(kind).unwrap());
            assert!(one.try_lock(kind).unwrap(), "taking it again is fine");
            assert!(!two.try_lock(kind).unwrap());
            // Closing another descriptor of the file would release a classic POSIX lock.
            drop(RealDisk.open(&path, OpenMode::ReadWrite).unwrap());
            assert!(!two.try_lock(kind).unwrap());
            drop(one);
            assert!(two.try_lock(kind).unwrap());
        }
        let one = RealDisk.open(&path, OpenMode::ReadWrite).unwrap();
        let two = RealDisk.open(&path, OpenMode::ReadWrite).unwrap();
        assert!(one.try_lock(LockKind::Flock).unwrap());
        assert!(two.try_lock(LockKind::OpenFileDescription).unwrap());
        assert!(!two.try_lock(LockKind::SharedFlock).unwrap());
        drop(one);
        let three = RealDisk.open(&path, OpenMode::ReadWrite).unwrap();
        assert!(
            two.try_lock(LockKind::SharedFlock).unwrap() && three.try_lock(LockKind::SharedFlock).unwrap()
        );
        assert!(!three.try_lock(LockKind::Flock).unwrap(), "a reader is left");
    }
}
