//! The interface to files, with two implementations: [`RealDisk`] uses the operating system, and [`SimDisk`]
//! is in memory and can lose power.
//!
//! All access to files uses [`Disk`] and [`File`], so that tests can interrupt the power at any call, make
//! calls fail, or damage stored data. Paths are absolute or relative to the current directory. This crate does not
//! interpret the contents of files.

mod real;
mod sim;

use std::{any::Any, io, path::Path, sync::Arc};

pub use real::{RealDisk, displaced_files};
use rustix::io::Errno;
pub use sim::{CrashPlan, Fate, Fault, SimDisk, Unsynced};

/// A buffer of zeros for filling files, as long as the largest such write. It is never modified, so it uses no physical
/// memory. [`SimDisk`] recognizes the buffer by its address, and neither compares nor stores its bytes.
pub static ZEROS: [u8; 1 << 20] = [0; 1 << 20];

/// How to open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Opens an existing file for reading.
    Read,
    /// Opens an existing file for reading and writing.
    ReadWrite,
    /// Opens a file for reading and writing, and creates it (mode 0600) if it is missing.
    Create,
    /// Creates a file (mode 0600), and fails with `AlreadyExists` if it exists.
    CreateNew,
}

/// The kinds of locks that etcd uses. They are independent of each other (contract/semantics.md 14.21).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockKind {
    /// An exclusive `flock(2)` lock, which bbolt uses for `db`.
    Flock,
    /// An open-file-description write lock on the whole file, which etcd uses for WAL segments.
    OpenFileDescription,
    /// A shared `flock(2)` lock, which bbolt uses for files that it only reads. It excludes
    /// [`LockKind::Flock`] but no other readers. [`SimDisk`] allows only one reader at a time.
    SharedFlock,
}

/// An entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntry {
    /// The name. Invalid UTF-8 is replaced.
    pub name: String,
    /// Whether it is a directory.
    pub is_dir: bool,
}

/// A file system.
pub trait Disk: Send + Sync {
    /// Opens a file.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>>;
    /// Whether `path` exists.
    fn exists(&self, path: &Path) -> io::Result<bool>;
    /// Lists a directory, sorted by name.
    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>>;
    /// Creates a directory and its parents (mode 0700) if they are missing. Not durable until the parent
    /// directory is synced.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Renames a file or directory, and replaces an existing file. Not durable until the parent directory is
    /// synced.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file. Not durable until the parent directory is synced.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Deletes a directory with its contents.
    fn remove_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Makes the creation, renaming and removal of entries in `dir` durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// The bytes available to this process on the file system of `path`; `u64::MAX` if unlimited. `path` must exist.
    /// Other processes can use the space at any time, and user quotas are ignored.
    fn free_bytes(&self, path: &Path) -> io::Result<u64>;
    /// The size in bytes of the file system of `path`; `u64::MAX` if unlimited. `path` must exist.
    fn total_bytes(&self, _path: &Path) -> io::Result<u64> {
        Ok(u64::MAX)
    }
    /// The encryption keys that the crate `cipher` has attached. A disk that wraps another must forward this call.
    fn keys(&self) -> Option<Arc<dyn Any + Send + Sync>> {
        None
    }
}

/// Whether a call has failed because the file system or a disk quota is full.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Whether a call has failed because the disk cannot read some data, due to a bad sector or a file system checksum
/// mismatch.
pub fn is_unreadable(error: &io::Error) -> bool {
    [Errno::IO, Errno::BADMSG].iter().any(|errno| error.raw_os_error() == Some(errno.raw_os_error()))
}

/// The maximum unit in which disks and page caches lose data, in bytes.
pub const SECTOR_BYTES: u64 = 4096;

/// Syncs an ancestor of the data directory. Missing permissions and unsupported file systems are ignored, because this
/// program did not create the entries of such a directory.
///
/// # Errors
/// Fails if the disk fails.
pub fn sync_dir_above(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported};
    match disk.sync_dir(dir) {
        Err(e) if matches!(e.kind(), InvalidInput | PermissionDenied | ReadOnlyFilesystem | Unsupported) => {
            Ok(())
        }
        synced => synced,
    }
}

/// Replaces the contents of a small file durably: after a crash, the file has either the old or the new contents.
/// Creates the parent directory if it is missing.
///
/// # Errors
/// Fails if the disk fails. The new contents may not be durable then.
pub fn replace_file(disk: &dyn Disk, path: &Path, contents: &[u8]) -> io::Result<()> {
    let dir = path.parent().unwrap_or(path);
    disk.create_dir_all(dir)?;
    let part = path.with_added_extension("tmp");
    let file = disk.open(&part, OpenMode::Create)?;
    file.set_len(0)?;
    file.write_all_at(contents, 0)?;
    file.sync_data()?;
    disk.rename(&part, path)?;
    disk.sync_dir(dir)
}

/// An open file. All offsets are absolute. Dropping the last handle releases its locks.
pub trait File: Send + Sync {
    /// Reads up to `buf.len()` bytes at `offset`. Returns 0 at the end of the file, and may read less than
    /// requested.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;
    /// Writes the whole `buf` at `offset`. Gaps are filled with zeros. Not durable until a sync.
    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()>;
    /// Writes all `parts`, one after the other, as one write at `offset`.
    fn write_parts_at(&self, parts: &[&[u8]], offset: u64) -> io::Result<()> {
        self.write_all_at(&parts.concat(), offset)
    }
    /// Like [`File::write_all_at`], for large writes that are synced next and not read soon. If possible, and if the
    /// disk is fast, the write bypasses the page cache. It may therefore block on the disk. No other thread may use
    /// this handle meanwhile.
    fn write_uncached_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.write_all_at(buf, offset)
    }
    /// Like [`File::write_all_at`], for optional data. If the disk is full, this fails immediately, without using
    /// reserved disk space or waiting for free space.
    fn write_if_room_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.write_all_at(buf, offset)
    }
    /// Preallocates disk space for `len` bytes at `offset` without writing them, and extends the file if it is shorter.
    /// New bytes are zeros. Like [`File::write_if_room_at`], this does not use reserved disk space. Returns `false` if
    /// the file system cannot preallocate; the file may still have been extended.
    fn allocate(&self, _offset: u64, _len: u64) -> io::Result<bool> {
        Ok(false)
    }
    /// Length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Truncates or extends the file with zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Makes contents and length durable (`fdatasync`). After a failure, data that was not durable may be
    /// lost permanently, and another call does not help.
    fn sync_data(&self) -> io::Result<()>;
    /// Takes a lock without waiting. Returns `false` if another open file description holds it.
    fn try_lock(&self, kind: LockKind) -> io::Result<bool>;

    /// Reads exactly `buf.len()` bytes at `offset`.
    ///
    /// # Errors
    /// Returns `UnexpectedEof` if the file is too short.
    fn read_exact_at(&self, mut buf: &mut [u8], mut offset: u64) -> io::Result<()> {
        while !buf.is_empty() {
            match self.read_at(buf, offset)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                n => {
                    buf = &mut buf[n..];
                    offset += n as u64;
                }
            }
        }
        Ok(())
    }

    /// Reads exactly `len` bytes at `offset` into a new buffer. [`RealDisk`] does not zero it first.
    ///
    /// # Errors
    /// Returns `UnexpectedEof` if the file is too short.
    fn read_vec_at(&self, len: usize, offset: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; len];
        self.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }

    /// Like [`File::read_vec_at`], but does not block on the disk, on systems that can tell whether the bytes are
    /// cached.
    ///
    /// # Errors
    /// Returns `WouldBlock` if the bytes are not in memory.
    fn read_cached_at(&self, len: usize, offset: u64) -> io::Result<Vec<u8>> {
        self.read_vec_at(len, offset)
    }

    /// Whether the file is empty.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_file_has_old_or_new_contents() {
        let path = Path::new("/d/note");
        let old = b"old".as_slice();
        let new = b"the new one".as_slice();
        for stop in 0.. {
            let disk = SimDisk::new();
            replace_file(&disk, path, old).unwrap();
            disk.make_durable();
            disk.fail_at(disk.io_count() + stop, Fault::Crash);
            let is_done = replace_file(&disk, path, new).is_ok();
            for seed in 0..20 {
                let left = disk.crash(CrashPlan::Seeded { seed }).contents(path).unwrap();
                assert!(left == new || left == old && !is_done, "stopped at {stop}, seed {seed}: {left:?}");
            }
            if is_done {
                assert!(stop > 4, "only {stop} calls");
                return;
            }
        }
    }
}
