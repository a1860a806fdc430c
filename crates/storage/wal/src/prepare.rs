//! Creates segments in advance.
//!
//! The file and its space are ready when the log needs them, so that only the first records remain to be written. The
//! log itself further prepares the part that it will use next (`ahead`).

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
};

use os::IgnorePoison;
use vfs::{Disk, File, LockKind, OpenMode};

use crate::{
    error::{Context, WalError},
    limits::PREPARED_AT_PART,
    name::PREPARED,
    options::WalOptions,
};

/// Creates the next segment on another thread, while the log is in use. Clones share their state.
#[derive(Clone)]
pub struct SegmentPreparer {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    bytes: u64,
    /// Number of bytes that must remain free on the disk.
    room_bytes: u64,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Default)]
struct Shared {
    ready: Option<Prepared>,
    /// Whether a `prepare` is in progress.
    busy: bool,
    /// Number of segments begun so far. The names alternate like etcd's.
    begun: usize,
    /// Size of the records in the last segment, in bytes.
    used: u64,
}

/// A locked file of zeros. It is empty if the file system does not allocate space in advance.
pub(crate) struct Prepared {
    pub(crate) path: PathBuf,
    pub(crate) file: Arc<dyn File>,
}

impl SegmentPreparer {
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: &Path, options: &WalOptions) -> SegmentPreparer {
        let WalOptions { segment_bytes: bytes, room_bytes, .. } = *options;
        SegmentPreparer { disk, dir: dir.to_owned(), bytes, room_bytes, shared: Arc::default() }
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().ignore_poison()
    }

    /// Whether it is time to create the next segment. A nearly empty segment needs no successor yet: the writes
    /// would delay startup, and many members in tests never fill a segment.
    pub fn needed(&self) -> bool {
        let shared = self.shared();
        shared.ready.is_none() && !shared.busy && shared.used >= self.bytes / PREPARED_AT_PART
    }

    /// Records how much of the last segment is used.
    pub(crate) fn observe(&self, used: u64) {
        self.shared().used = used;
    }

    /// Creates and syncs the next segment, unless there is one already, or the disk is short of space.
    /// Returns whether it did.
    ///
    /// # Errors
    /// Fails if the disk fails. The log then continues without a prepared segment.
    pub fn prepare(&self) -> Result<bool, WalError> {
        let free = self.disk.free_bytes(&self.dir).doing("measure", &self.dir)?;
        if free < self.bytes.saturating_add(self.room_bytes) {
            return Ok(false);
        }
        let path = {
            let mut shared = self.shared();
            if shared.ready.is_some() || shared.busy {
                return Ok(false);
            }
            shared.busy = true;
            shared.begun += 1;
            self.dir.join(PREPARED[(shared.begun - 1) % PREPARED.len()])
        };
        let result = self.write(path);
        let mut shared = self.shared();
        shared.busy = false;
        shared.ready = Some(result?);
        Ok(true)
    }

    fn write(&self, path: PathBuf) -> Result<Prepared, WalError> {
        if self.disk.exists(&path).doing("look for", &path)? {
            self.disk.remove_file(&path).doing("remove", &path)?;
        }
        let file = create_locked(&*self.disk, &path)?;
        let allocated = file.allocate(0, self.bytes).and_then(|_| file.sync_data());
        if allocated.is_err() {
            // A partial file also contains only zeros, so it could stay, but the disk may be full.
            let _ = self.disk.remove_file(&path);
        }
        allocated.doing("prepare", &path)?;
        Ok(Prepared { path, file })
    }

    /// Removes the prepared segment to free its space. Returns whether there was one. The log will then
    /// create the next segment itself.
    pub fn discard(&self) -> bool {
        let Some(Prepared { path, file }) = self.take() else { return false };
        drop(file);
        // If this fails, the file is removed when the log is opened next. It only contains zeros.
        self.disk.remove_file(&path).and_then(|()| self.disk.sync_dir(&self.dir)).is_ok()
    }

    pub(crate) fn take(&self) -> Option<Prepared> {
        self.shared().ready.take()
    }
}

/// Creates a new file with etcd's lock on it. The file must not exist.
pub(crate) fn create_locked(disk: &dyn Disk, path: &Path) -> Result<Arc<dyn File>, WalError> {
    let file = disk.open(path, OpenMode::CreateNew).doing("create", path)?;
    lock(&*file, path)?;
    Ok(file)
}

/// Takes etcd's lock.
pub(crate) fn lock(file: &dyn File, path: &Path) -> Result<(), WalError> {
    if file.try_lock(LockKind::OpenFileDescription).doing("lock", path)? {
        Ok(())
    } else {
        Err(WalError::Locked { path: path.to_owned() })
    }
}
