//! The size of the database file, and log lines about its defragmentation.

use std::{path::Path, time::Duration};

use bolt::Db;
use telemetry::log;

/// Sizes of the database file in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FileSize {
    pub(crate) total: u64,
    /// The size without free pages.
    pub(crate) in_use: u64,
    /// The part of the free pages that old snapshots keep from being reused.
    pub(crate) held: u64,
    /// The commit whose snapshots hold most of that.
    pub(crate) most_held_by: u64,
}

impl FileSize {
    pub(crate) fn of(db: &Db) -> FileSize {
        let readers: Vec<(u64, u64)> = db.held_by_readers().collect();
        let held = readers.iter().map(|(_, bytes)| bytes).sum();
        let most_held_by = readers.iter().max_by_key(|(_, bytes)| *bytes).map_or(0, |(commit, _)| *commit);
        FileSize { total: db.size(), in_use: db.size_in_use(), held, most_held_by }
    }

    /// Logs the beginning of a defragmentation.
    pub(crate) fn log_defragment_begin(self, path: &Path) {
        log!(Info, "defragmenting",
            "path" => path.display().to_string(),
            "current-db-size-bytes" => self.total,
            "current-db-size" => log::size(self.total),
            "current-db-size-in-use-bytes" => self.in_use,
            "current-db-size-in-use" => log::size(self.in_use));
    }

    /// Logs the end of a defragmentation; `before` is the size at its beginning.
    pub(crate) fn log_defragment_end(self, before: FileSize, path: &Path, took: Duration) {
        log!(Info, "finished defragmenting directory",
            "path" => path.display().to_string(),
            "current-db-size-bytes-diff" => self.total as i64 - before.total as i64,
            "current-db-size-bytes" => self.total,
            "current-db-size" => log::size(self.total),
            "current-db-size-in-use-bytes-diff" => self.in_use as i64 - before.in_use as i64,
            "current-db-size-in-use-bytes" => self.in_use,
            "current-db-size-in-use" => log::size(self.in_use),
            "took" => log::duration(took));
    }
}
