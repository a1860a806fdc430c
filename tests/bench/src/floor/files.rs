//! The writes and syncs of the floor: a log with one sync for each batch, and a database with two for each commit.
//! As in a member, each has a side file for checksums, which is synced twice a second.

use std::{
    fs::{self, File},
    io::Write,
    os::unix::fs::FileExt,
    path::Path,
};

use anyhow::Result;

/// The log file is overwritten in a cycle, because a sync is cheapest when the blocks are already allocated.
const LOG_BYTES: u64 = 64 << 20;
const PAGE: [u8; 4096] = [0; 4096];
/// The size of one record's row in the log's side file.
const ROW_BYTES: usize = 32;

pub(super) struct Files {
    log: File,
    log_end: u64,
    unsynced: Vec<u8>,
    database: File,
    database_end: u64,
    uncommitted: Vec<u8>,
    log_side: File,
    rows: Vec<u8>,
    database_side: File,
}

impl Files {
    pub(super) fn create(dir: &Path) -> Result<Files> {
        fs::create_dir_all(dir)?;
        let log = File::create(dir.join("log"))?;
        let database = File::create(dir.join("database"))?;
        // Page by page: after a large write, the kernel would cache the file in large chunks, and sync each
        // chunk as a whole.
        (0..LOG_BYTES).step_by(PAGE.len()).try_for_each(|at| log.write_all_at(&PAGE, at))?;
        log.sync_all()?;
        let database_end = PAGE.len() as u64;
        Ok(Files {
            log,
            log_end: 0,
            unsynced: Vec::new(),
            database,
            database_end,
            uncommitted: Vec::new(),
            log_side: File::create(dir.join("log.rows"))?,
            rows: Vec::new(),
            database_side: File::create(dir.join("database.sums"))?,
        })
    }

    pub(super) fn append(&mut self, entry: &[u8]) {
        self.unsynced.extend_from_slice(entry);
        self.uncommitted.extend_from_slice(entry);
        self.rows.extend_from_slice(&[0; ROW_BYTES]);
    }

    /// Returns whether there were new entries.
    pub(super) fn sync_log(&mut self) -> Result<bool> {
        if self.unsynced.is_empty() {
            return Ok(false);
        }
        self.log.write_all_at(&self.unsynced, self.log_end)?;
        self.log.sync_data()?;
        self.log_end = (self.log_end + self.unsynced.len() as u64) % LOG_BYTES;
        self.unsynced.clear();
        Ok(true)
    }

    /// Writes the side files, the data, and then the page that points to the data.
    pub(super) fn commit(&mut self) -> Result<()> {
        if self.uncommitted.is_empty() {
            return Ok(());
        }
        self.log_side.write_all(&self.rows)?;
        self.log_side.sync_data()?;
        self.rows.clear();
        self.database_side.write_all_at(&PAGE, 0)?;
        self.database_side.sync_data()?;
        self.uncommitted.resize(self.uncommitted.len().next_multiple_of(PAGE.len()), 0);
        for (bytes, at) in [(&self.uncommitted[..], self.database_end), (&PAGE[..], 0)] {
            self.database.write_all_at(bytes, at)?;
            self.database.sync_data()?;
        }
        self.database_end += self.uncommitted.len() as u64;
        self.uncommitted.clear();
        Ok(())
    }
}
