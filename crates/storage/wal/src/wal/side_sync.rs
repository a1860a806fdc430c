//! Makes side files durable. No acknowledgement depends on that, so appends need not wait for it.

use std::{fmt, io, path::PathBuf, sync::Arc};

use vfs::{Disk, File};

use crate::{limits::BUFFER_KEPT_BYTES, side::SideWriter, wal::Wal};

/// The syncs that the side files need. They may run on any thread.
#[derive(Default)]
#[must_use]
pub struct SideSync {
    files: Vec<Arc<dyn File>>,
    /// Their directory, if a file in it is new.
    pub(crate) dir: Option<(Arc<dyn Disk>, PathBuf)>,
    /// Why a side file was abandoned since the previous syncs.
    failure: Option<io::Error>,
}

impl SideSync {
    /// Runs all syncs.
    ///
    /// # Errors
    /// Returns the first failure, which may be that of an earlier write. Some records may then be unprotected, but
    /// none is lost.
    pub fn run(self) -> io::Result<()> {
        let mut result = self.dir.map_or(Ok(()), |(disk, dir)| disk.sync_dir(&dir));
        for file in self.files {
            result = result.and(file.sync_data());
        }
        self.failure.map_or(result, Err)
    }
}

impl fmt::Debug for SideSync {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SideSync").field("files", &self.files.len()).finish_non_exhaustive()
    }
}

impl Wal {
    /// Returns the syncs that make the rows of all synced records durable. Should be called at least once a second:
    /// if rows are lost in a power loss, their records are unprotected. Also frees the memory that large batches
    /// have needed.
    pub fn take_side_sync(&mut self) -> SideSync {
        self.release_buffer_above(BUFFER_KEPT_BYTES);
        self.defer_side_sync();
        std::mem::take(&mut self.side_sync)
    }

    /// Runs the side files' pending syncs on this thread. Any failure is reported by the next [`SideSync`].
    pub fn sync_side(&mut self) {
        self.side_sync.failure = self.take_side_sync().run().err();
    }

    /// Continues with this side file, or without one after an error.
    pub(crate) fn set_side(&mut self, side: io::Result<SideWriter>) {
        self.side = side.map_err(|error| self.side_sync.failure = Some(error)).ok();
    }

    /// Adds the side file of the last segment to the next [`SideSync`].
    pub(crate) fn defer_side_sync(&mut self) {
        if let Some(side) = &mut self.side {
            self.side_sync.files.extend(side.take_unsynced());
        }
    }
}
