//! Makes side files durable. No acknowledgement depends on that, so appends need not wait for it.

use std::{fmt, io, path::PathBuf, sync::Arc};

use vfs::{Disk, File};

use crate::{
    limits::BUFFER_KEPT_BYTES,
    side::SideWriter,
    wal::{Side, Wal},
};

/// The syncs that the side files need. They may run on any thread.
#[derive(Default)]
#[must_use]
pub struct SideSync {
    files: Vec<Arc<dyn File>>,
    /// Their directory, if a file in it is new.
    pub(crate) dir: Option<(Arc<dyn Disk>, PathBuf)>,
}

impl SideSync {
    /// Runs all syncs.
    ///
    /// # Errors
    /// Returns the first failure. After a power loss, some records may then be unprotected, but none is lost.
    pub fn run(self) -> io::Result<()> {
        let mut result = self.dir.map_or(Ok(()), |(disk, dir)| disk.sync_dir(&dir));
        for file in self.files {
            result = result.and(file.sync_data());
        }
        result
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

    /// Runs these syncs on this thread. Errors are shown by [`Wal::side_error`].
    pub fn sync_side(&mut self) {
        if let Err(error) = self.take_side_sync().run() {
            self.side = Side::Failed(error.to_string());
        }
    }

    /// Adds the side file of the last segment to the next [`SideSync`].
    pub(crate) fn defer_side_sync(&mut self) {
        if !self.unsynced && self.poisoned.is_none() {
            self.with_side(SideWriter::flush);
        }
        if let Side::On(side) = &mut self.side {
            self.side_sync.files.extend(side.take_unsynced());
        }
    }
}
