//! Re-encrypts a file with a new data key, a few pages with each commit.
//!
//! No page is encrypted again in place, where a power loss could destroy it. The first pass over the file marks used
//! pages that have an old key as changed, so that commits write them elsewhere. The second pass overwrites free pages,
//! and waits whenever it reaches a page with an old key that a reader still holds. Every write uses the new
//! key, so nothing behind the second pass has an old key. Progress need not be stored, because each block
//! records its key number.

use cipher::BLOCK_BYTES;
use vfs::ZEROS;

use crate::{
    db::{Db, shrink::HEAD_SEARCH_MAX},
    error::BoltError,
    format::{BRANCH_FLAG, FIRST_DATA_PAGE, LEAF_FLAG, PageHeader, PageId, Run},
};

/// A step examines at most this many pages for each page that it may rewrite.
const EXAMINED_PER_REWRITTEN: u64 = 8;
/// Number of pages whose data key numbers are read at once.
const READ_PAGES: u64 = 32;
/// The first pass waits while the replaced pages held by readers exceed both the output of this many steps
/// and a sixteenth of the file. Otherwise a slow reader would make the file twice as large.
const KEPT_STEPS_MAX: u64 = 8;
/// The share of the work that the first pass accounts for, in thousandths.
const FIRST_PASS_THOUSANDTHS: u64 = 800;

/// The result of [`Db::reencrypt_step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reencryption {
    /// Commit, and call again.
    Continues,
    /// Readers keep old pages. Commit, and call again later.
    Waits,
    /// No block of the file has a key older than `data_key`.
    Done {
        /// The number of the data key.
        data_key: u32,
    },
}

/// The progress of a re-encryption.
#[derive(Debug, Default)]
pub(crate) struct Sweep {
    /// The target data key. Blocks with a lower key number must be re-encrypted.
    data_key: u32,
    /// The length of the file when that key was introduced. The passes stop here: later pages have had the
    /// new key from the start, and a pass that chased the end of a growing file would never finish.
    end: PageId,
    is_second_pass: bool,
    is_done: bool,
    next: PageId,
    /// Free pages that the next commit overwrites.
    to_erase: Vec<PageId>,
}

impl Db {
    /// Prepares about `pages_max` pages to be written with the current data key by the next [`Db::commit`],
    /// and reports the progress to `Keys`. Does nothing for an unencrypted file.
    ///
    /// # Errors
    /// `ReadOnly`, `Poisoned`; `Damaged`, `Corrupt` or `Io` when a page that must be rewritten cannot be read;
    /// `Io` when the final sync fails, which also poisons the database.
    pub fn reencrypt_step(&mut self, pages_max: u64) -> Result<Reencryption, BoltError> {
        self.check_writable()?;
        let store = std::sync::Arc::clone(&self.store);
        let Some(file) = store.file.encrypted() else { return Ok(Reencryption::Done { data_key: 0 }) };
        let data_key = file.keys().current();
        let file_end = self.file_len / store.page_size as u64;
        if self.sweep.data_key != data_key {
            self.sweep = Sweep { data_key, end: file_end, ..Sweep::default() };
        }
        let end = self.sweep.end.min(file_end);
        if self.sweep.next >= end && !self.sweep.is_second_pass {
            (self.sweep.is_second_pass, self.sweep.next) = (true, 0);
        }
        if self.sweep.next >= end && self.sweep.to_erase.is_empty() {
            if !std::mem::replace(&mut self.sweep.is_done, true) {
                self.sync_length()?;
            }
            file.keys().report_database(1000);
            return Ok(Reencryption::Done { data_key });
        }
        self.space.finish_batch();
        self.space.begin(&store.live_txids());
        let result =
            self.sweep_to(end.min(self.sweep.next + pages_max * EXAMINED_PER_REWRITTEN), pages_max)?;
        let (before, share) = if self.sweep.is_second_pass {
            (FIRST_PASS_THOUSANDTHS, 1000 - FIRST_PASS_THOUSANDTHS)
        } else {
            (0, FIRST_PASS_THOUSANDTHS)
        };
        file.keys().report_database((before + share * self.sweep.next.min(end) / end) as u32);
        Ok(result)
    }

    /// Commits do not sync when they truncate the file, so a power loss could bring back pages with an old key.
    /// The length is set again, because an earlier sync may have failed.
    fn sync_length(&mut self) -> Result<(), BoltError> {
        let file = &self.store.file;
        let synced = file.resize(self.file_len).and_then(|()| file.sync_data());
        self.poisoned |= synced.is_err();
        synced.map_err(BoltError::io("syncing the length of the database"))
    }

    fn sweep_to(&mut self, end: PageId, pages_max: u64) -> Result<Reencryption, BoltError> {
        let kept_max = (pages_max * KEPT_STEPS_MAX).max(self.space.end() / 16);
        if !self.sweep.is_second_pass && self.space.waiting_pages() > kept_max {
            return Ok(Reencryption::Waits);
        }
        let mut rewritten = 0;
        while self.sweep.next < end {
            let run = Run { start: self.sweep.next, len: READ_PAGES.min(end - self.sweep.next) };
            for page in self.old_pages(run)? {
                if page < self.sweep.next {
                    // An overflow page of the previous run.
                    continue;
                }
                self.sweep.next = page;
                if rewritten >= pages_max {
                    return Ok(Reencryption::Continues);
                }
                if self.sweep.is_second_pass {
                    if let Some(result) = self.erase_or_stop(page)? {
                        return Ok(result);
                    }
                    rewritten += 1;
                } else if self.is_in_tree(page) {
                    let moved = self.move_run_of(page)?.unwrap_or(Run { start: page, len: 1 });
                    rewritten += moved.len;
                    self.sweep.next = moved.end();
                }
            }
            self.sweep.next = self.sweep.next.max(run.end());
        }
        Ok(Reencryption::Continues)
    }

    /// Handles a page with an old key in the second pass. Returns a result if the pass must stay at this page.
    fn erase_or_stop(&mut self, page: PageId) -> Result<Option<Reencryption>, BoltError> {
        if page >= FIRST_DATA_PAGE && self.space.is_free(page) {
            self.sweep.to_erase.push(page);
            self.changed = true;
            return Ok(None);
        }
        // Commits replace the meta pages and bbolt's freelist anyway.
        let is_replaced = page < FIRST_DATA_PAGE
            || self.foreign_freelist.is_some_and(|run| (run.start..run.end()).contains(&page));
        if is_replaced || self.is_in_tree(page) && self.move_run_of(page)?.is_some() {
            self.changed = true;
            return Ok(Some(Reencryption::Continues));
        }
        Ok(Some(Reencryption::Waits))
    }

    fn is_in_tree(&self, page: PageId) -> bool {
        (FIRST_DATA_PAGE..self.current.meta().high_water).contains(&page)
            && self.space.end_of_unused(page) == page
            && self.foreign_freelist.is_none_or(|run| !(run.start..run.end()).contains(&page))
    }

    /// The pages of `run` that may have a block with an old key.
    fn old_pages(&self, run: Run) -> Result<Vec<PageId>, BoltError> {
        let Some(file) = self.store.file.encrypted() else { return Ok(Vec::new()) };
        let blocks = self.store.page_size / BLOCK_BYTES;
        let keys = file.data_keys(run.start * blocks as u64, run.len as usize * blocks);
        let keys = keys.map_err(BoltError::io("reading the keys of pages"))?;
        let mut old = Vec::new();
        for (keys, page) in keys.chunks(blocks).zip(run.start..) {
            let is_old = |key: &Option<u32>| match key {
                // After a failed sync, a free page can show the new key while the disk still has the old data.
                Some(key) => *key < self.sweep.data_key || self.space.is_free(page),
                // The page is damaged or was never written, or the read has failed.
                None => page >= FIRST_DATA_PAGE,
            };
            if keys.iter().any(is_old) {
                old.push(page);
            }
        }
        Ok(old)
    }

    /// Marks the run that contains the used `page` as changed, and returns it. `None` if it was already marked.
    fn move_run_of(&mut self, page: PageId) -> Result<Option<Run>, BoltError> {
        let high_water = self.current.meta().high_water;
        let page_size = self.store.page_size;
        // Nearly always `page` begins its run. Only a file that was received during a rotation has runs whose
        // pages differ in their keys.
        for start in (FIRST_DATA_PAGE.max(page.saturating_sub(HEAD_SEARCH_MAX))..=page).rev() {
            if !self.is_in_tree(start) {
                break;
            }
            let header = PageHeader::read(&self.store.read_verified(Run { start, len: 1 }, high_water)?);
            if header.id != start || header.flags != LEAF_FLAG && header.flags != BRANCH_FLAG {
                continue;
            }
            let head = match self.store.page(start, high_water) {
                // The middle of a long value may look like the beginning of a page.
                Err(BoltError::Corrupt { .. }) => continue,
                head => head?,
            };
            // Only a root can be empty, and it is on the path to any key.
            let key = if head.count() == 0 { &[0] } else { head.key(0) };
            let run = head.run(page_size);
            let is_moved = run.end() > page && self.touch_on_path(key, start)?.is_some();
            self.changed |= is_moved;
            return Ok(is_moved.then_some(run));
        }
        Ok(None)
    }

    /// Overwrites the free pages that the second pass has found. A commit calls this after it has allocated its own pages
    /// and recorded its start in the side file.
    pub(crate) fn erase_free_pages(&mut self) -> Result<(), BoltError> {
        let mut pages = std::mem::take(&mut self.sweep.to_erase);
        pages.retain(|page| self.space.is_free(*page));
        let file = &self.store.file;
        let page_size = self.store.page_size;
        for neighbours in pages.chunk_by(|a, b| a + 1 == *b) {
            let mut nonces = file.nonces(neighbours.len() as u64, page_size)?;
            let zeros = vec![&ZEROS[..page_size]; neighbours.len()];
            let written = file.write_pages(nonces.as_mut(), &zeros, neighbours[0] * page_size as u64);
            written.map_err(BoltError::io("erasing free pages"))?;
        }
        Ok(())
    }
}
