//! Large reads and writes that give way to a member on the same machine.

use std::{fs::File, path::Path, time::Duration};

/// The page cache holds about this much of the file.
const CACHED_BYTES_MAX: u64 = 8 << 20;
/// Maximum pause after a sync. The member that sends a snapshot must keep its pages meanwhile.
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Keeps a file that is read or written once from pushing a member's database out of the page cache.
pub(crate) struct Background {
    file: File,
    /// The bytes before this offset have left the cache.
    forgotten: u64,
}

impl Background {
    /// `None` if the file cannot be opened, which its reader or writer reports.
    pub(crate) fn of(path: &Path) -> Option<Background> {
        Some(Background { file: File::open(path).ok()?, forgotten: 0 })
    }

    /// The bytes before `at` are not needed again.
    pub(crate) fn passed(&mut self, at: u64) {
        if at >= self.forgotten + CACHED_BYTES_MAX {
            os::file::forget_cached(&self.file, at);
            self.forgotten = at;
        }
    }

    /// The bytes before `at` were synced. Leaves the disk to others for as long as that took, which is longer the busier
    /// it is.
    pub(crate) fn synced(&mut self, at: u64, took: Duration) {
        self.passed(at);
        std::thread::sleep(took.min(PAUSE_MAX));
    }
}
