//! A disk whose writes wait for space instead of failing, while the member runs: see [`Space`].

use std::{any::Any, io, path::Path, sync::Arc};

use vfs::{DirEntry, Disk, File, LockKind, OpenMode, is_full};

use super::{ReserveShare, Space};

/// Wraps a disk: writes first use the reserve, then wait.
pub(crate) struct RoomyDisk(Arc<Space>);

impl RoomyDisk {
    pub(crate) fn new(space: Arc<Space>) -> RoomyDisk {
        RoomyDisk(space)
    }
}

impl Space {
    /// Retries `act` while it fails for lack of space, as long as waiting makes sense. A write to a full disk
    /// may have stored a part of its data; the next attempt stores the same bytes in the same place.
    fn with_room<T>(&self, share: ReserveShare, mut act: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let mut waiting = None;
        loop {
            match act() {
                Err(error) if is_full(&error) => {
                    if !self.make_room(share, &mut waiting) {
                        return Err(error);
                    }
                }
                done => return done,
            }
        }
    }

    fn share(&self, path: &Path) -> ReserveShare {
        if !path.starts_with(&self.data_dir) {
            ReserveShare::Nothing
        } else if self.log_dirs.iter().any(|dir| path.starts_with(dir)) && path != self.db_path {
            ReserveShare::All
        } else {
            ReserveShare::Some
        }
    }
}

impl Disk for RoomyDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let space = &self.0;
        let share = self.0.share(path);
        let file = space.with_room(share, || space.disk.open(path, mode))?;
        Ok(Arc::new(RoomyFile { file, space: Arc::clone(space), share }))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.0.disk.exists(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.0.disk.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.0.with_room(self.0.share(dir), || self.0.disk.create_dir_all(dir))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.with_room(self.0.share(to), || self.0.disk.rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.0.disk.remove_file(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.0.disk.remove_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        if self.0.syncs { self.0.disk.sync_dir(dir) } else { Ok(()) }
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        self.0.disk.free_bytes(path)
    }

    fn keys(&self) -> Option<Arc<dyn Any + Send + Sync>> {
        self.0.disk.keys()
    }
}

struct RoomyFile {
    file: Arc<dyn File>,
    space: Arc<Space>,
    share: ReserveShare,
}

impl File for RoomyFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.space.with_room(self.share, || self.file.write_all_at(buf, offset))
    }

    fn write_parts_at(&self, parts: &[&[u8]], offset: u64) -> io::Result<()> {
        self.space.with_room(self.share, || self.file.write_parts_at(parts, offset))
    }

    fn write_uncached_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        if !self.space.syncs {
            // With syncs disabled, no write should wait for the disk.
            return self.write_all_at(buf, offset);
        }
        self.space.with_room(self.share, || self.file.write_uncached_at(buf, offset))
    }

    fn write_if_room_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_if_room_at(buf, offset)
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<bool> {
        self.file.allocate(offset, len)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.space.with_room(self.share, || self.file.set_len(len))
    }

    /// Not retried after a failure, because the data that it should make durable may already be lost.
    fn sync_data(&self) -> io::Result<()> {
        if self.space.syncs { self.file.sync_data() } else { Ok(()) }
    }

    fn try_lock(&self, kind: LockKind) -> io::Result<bool> {
        self.file.try_lock(kind)
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buf, offset)
    }

    fn read_vec_at(&self, len: usize, offset: u64) -> io::Result<Vec<u8>> {
        self.file.read_vec_at(len, offset)
    }

    fn read_cached_at(&self, len: usize, offset: u64) -> io::Result<Vec<u8>> {
        self.file.read_cached_at(len, offset)
    }
}
