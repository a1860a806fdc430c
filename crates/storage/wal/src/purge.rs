//! Removes segments that are no longer needed.

use std::{fmt, path::PathBuf, sync::Arc};

use vfs::{Disk, File, LockKind, OpenMode};

use crate::{
    error::{Context, WalError},
    side,
    wal::Wal,
};

/// Number of bytes of a removed segment that are freed at a time. Freeing 64 MB at once delays every sync on
/// the file system: on ext4 mounted with `discard`, concurrent writes of 512 bytes took up to 66 ms, compared
/// with 8 ms when freeing in steps of this size.
const FREED_AT_ONCE: u64 = 4 << 20;

/// A segment that no longer belongs to the log but still exists on disk. Removing a large file takes time, so
/// [`Retired::remove`] should run on a different thread from the appends. Segments must be removed in the order
/// in which they were retired.
pub struct Retired {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    path: PathBuf,
    side: Option<PathBuf>,
    /// Open, and locked to exclude other processes.
    file: Arc<dyn File>,
}

impl Retired {
    /// Removes the file and syncs the directory, because a missing segment between others would break the chain of
    /// checksums. Returns its path.
    ///
    /// # Errors
    /// Fails if the disk fails. In this case, no later segment may be removed.
    pub fn remove(self) -> Result<PathBuf, WalError> {
        self.disk.remove_file(&self.path).doing("remove", &self.path)?;
        self.disk.sync_dir(&self.dir).doing("sync", &self.dir)?;
        if let Some(side) = &self.side {
            // If this fails, the file is removed when the log is opened next.
            let _ = self.disk.remove_file(side);
        }
        self.give_back();
        Ok(self.path)
    }

    /// Shortens the deleted file step by step. If that fails, its space is freed when it is closed.
    fn give_back(&self) {
        let mut len = self.file.len().unwrap_or(0);
        while len > FREED_AT_ONCE {
            len -= FREED_AT_ONCE;
            if self.file.set_len(len).and_then(|()| self.file.sync_data()).is_err() {
                return;
            }
        }
    }
}

impl fmt::Debug for Retired {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Retired").field("path", &self.path).finish_non_exhaustive()
    }
}

impl Wal {
    /// Removes the oldest segments until `keep` are left (0 removes none). Returns their paths. See
    /// [`Wal::retire`].
    ///
    /// # Errors
    /// Fails if the disk fails, which poisons the log.
    pub fn purge(&mut self, keep: usize, below: u64) -> Result<Vec<PathBuf>, WalError> {
        self.guarded(|wal| {
            std::iter::from_fn(|| wal.retire(keep, below).transpose())
                .map(|retired| retired?.remove())
                .collect()
        })
    }

    /// Retires the oldest segment, if there are more than `keep` (0 keeps all) and it is not needed.
    /// Otherwise returns `None`.
    ///
    /// A segment can only be removed if all its entries are below `below` and below the newest valid snapshot record,
    /// because raft, and etcd, must be able to start from there. `below` is the lower of that record's index
    /// and the consistent index of the database's *older* meta page, so that a database that loses its newer
    /// meta page can catch up. A segment that another process has locked is kept, with all later ones.
    ///
    /// # Errors
    /// Fails if the segment cannot be accessed.
    pub fn retire(&mut self, keep: usize, below: u64) -> Result<Option<Retired>, WalError> {
        if keep == 0 {
            return Ok(None);
        }
        let path = match self.left.last() {
            Some(path) => path.clone(),
            None if self.segments.len() > keep && self.oldest_is_unneeded(below) => {
                // Our own lock must be released first, because the check below would fail otherwise.
                self.segments[0].file = None;
                self.segments[0].name.path(&self.dir)
            }
            None => return Ok(None),
        };
        let file = self.disk.open(&path, OpenMode::ReadWrite).doing("open", &path)?;
        if !file.try_lock(LockKind::OpenFileDescription).doing("lock", &path)? {
            return Ok(None);
        }
        let side = if self.left.pop().is_some() {
            None
        } else {
            let name = self.segments.remove(0).name;
            self.snapshots.retain(|(_, sequence)| *sequence > name.sequence);
            self.options.side_dir.as_ref().map(|dir| side::path(dir, name))
        };
        Ok(Some(Retired { disk: self.disk.clone(), dir: self.dir.clone(), path, side, file }))
    }

    fn oldest_is_unneeded(&self, below: u64) -> bool {
        let [oldest, next, ..] = &self.segments[..] else { return false };
        let Some((index, sequence)) = self.start() else { return false };
        next.name.index <= below.min(index) && sequence > oldest.name.sequence
    }
}
