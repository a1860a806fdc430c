//! Commits. Their order of writes and syncs is what makes the database safe.
//!
//! 1. The new checksums and the number of this commit are written to the side file and synced.
//! 2. The pages are written to places that neither a meta page nor a snapshot refers to, and synced.
//! 3. The older of the two meta pages is overwritten, and synced.
//! 4. Only now do readers get the new state. The end of the file is removed if neither meta page needs it.
//!
//! A power loss before the end of step 3 leaves the old state on disk; a later power loss leaves the new state. After a
//! failed write or sync, the state on disk is only known after a restart, so the writer is poisoned.

use std::sync::Arc;

use bytes::Bytes;
use cipher::Nonces;

use types::mutant::{self, Mutant};

use crate::{
    db::{CommitStats, Db},
    error::BoltError,
    format::{BUCKET_ELEMENT_FLAG, NO_FREELIST, PageId},
    meta::{Meta, Stamp},
    node::Item,
    page::Page,
    page_file::page_versions,
    settle::settle,
    side::{CommitId, SideFile},
    snapshot::Snapshot,
    spill::{NewPage, Spill, dirty_pages},
    sums::sum_of,
};

impl Db {
    /// Makes all changes durable as one state. Without changes, nothing is written.
    ///
    /// # Errors
    /// `Io` after a failed write or sync, which also poisons the database. `Damaged` or `Corrupt` when a page
    /// that is needed for a merge is invalid: nothing was written, and the changes remain. (If that page
    /// contains the list of buckets, the database is poisoned.)
    pub fn commit(&mut self) -> Result<CommitStats, BoltError> {
        self.check_writable()?;
        if !self.changed {
            return Ok(CommitStats { txid: self.txid(), ..CommitStats::default() });
        }
        for bucket in self.buckets.iter_mut().filter(|bucket| bucket.changed) {
            settle(&mut bucket.tree, &self.current)?;
        }
        let written = self.write_state();
        self.poisoned |= written.is_err();
        written
    }

    /// Like [`Db::commit`], but writes a new state even without changes.
    ///
    /// # Errors
    /// As [`Db::commit`].
    pub fn force_commit(&mut self) -> Result<CommitStats, BoltError> {
        // An older copy of the file is recognized by a page of the last commit that it lacks, so there must be one.
        self.top.touch(&self.current, b"", self.current.meta().root)?;
        self.changed = true;
        self.commit()
    }

    /// Whether some checksums were missing or damaged when the file was opened, and no commit has stored them since.
    pub fn has_unstored_checksums(&self) -> bool {
        self.side.as_ref().is_some_and(SideFile::is_incomplete)
    }

    fn write_state(&mut self) -> Result<CommitStats, BoltError> {
        let (meta, slot) = self.next_meta();
        self.space.begin(&self.store.live_txids());
        let (meta, mut pages) = self.spill(meta)?;
        pages.sort_unstable_by_key(|page| page.run);

        let count = pages.iter().map(|page| page.run.len).sum();
        let mut nonces = self.store.file.nonces(count, self.store.page_size)?;
        let stamp = self.write_side(&meta, &pages, nonces.as_ref())?;
        self.erase_free_pages()?;
        let pages_freed = self.space.fresh_pages();
        let mut stats = CommitStats { txid: meta.txid, pages_freed, ..CommitStats::default() };
        self.write_pages(&pages, nonces.as_mut(), &mut stats)?;
        self.extend_file(&meta)?;
        if !mutant::is_on(Mutant::MetaBeforePages) {
            self.store.file.sync_data().map_err(BoltError::io("syncing pages"))?;
        }
        self.write_meta(&meta, slot, stamp, &mut stats)?;
        self.publish(meta, slot, stamp, pages);
        stats.truncated_pages = self.truncate()?;
        Ok(stats)
    }

    /// The next state with its txid, and the meta page to write it to: the one that does not contain
    /// `current`. In a file created by `WriteTo`, the newest state may not be in the meta page that its txid
    /// implies. One txid is then skipped, because bbolt derives the meta page from the txid.
    fn next_meta(&self) -> (Meta, PageId) {
        let mut meta = self.current.meta().clone();
        meta.freelist = NO_FREELIST;
        meta.txid += 1;
        if meta.txid % 2 == self.current_slot {
            meta.txid += 1;
        }
        let slot = meta.txid % 2;
        (meta, slot)
    }

    /// Assigns a position to every changed node, and encodes them.
    fn spill(&mut self, mut meta: Meta) -> Result<(Meta, Vec<NewPage>), BoltError> {
        let page_size = self.store.page_size;
        let changed = self.buckets.iter().filter(|bucket| bucket.changed);
        let expected: u64 = changed.map(|bucket| dirty_pages(&bucket.tree.root, page_size)).sum();
        if !self.packing {
            // One more page for the leaf that contains the buckets.
            self.space.prepare_batch(expected + 1);
        }
        let mut spill = Spill::new(&mut self.space, meta.txid, page_size);
        for bucket in self.buckets.iter_mut().filter(|bucket| bucket.changed) {
            bucket.changed = false;
            let value = spill.bucket_entry(&mut bucket.tree);
            let item = Item { key: bucket.name.clone(), value, flags: BUCKET_ELEMENT_FLAG };
            self.top.put(&self.current, item)?;
        }
        settle(&mut self.top, &self.current)?;
        meta.root = spill.tree(&mut self.top);
        let pages = spill.pages;
        if let Some(run) = self.foreign_freelist.take() {
            self.space.release(run, meta.txid);
        }
        self.space.finish_batch();
        meta.high_water = self.space.high_water();
        Ok((meta, pages))
    }

    fn write_side(
        &mut self,
        meta: &Meta,
        pages: &[NewPage],
        nonces: Option<&Nonces>,
    ) -> Result<Option<Stamp>, BoltError> {
        let (Some(side), Some(table)) = (&mut self.side, &self.store.sums) else { return Ok(None) };
        table.reserve(meta.high_water);
        let mut sums = Vec::new();
        let mut versions = nonces.map(|nonces| page_versions(nonces.versions(), self.store.page_size));
        for NewPage { run, bytes } in pages {
            side.touch(run.start, run.len);
            match &mut versions {
                Some(versions) => sums.extend((run.start..run.end()).zip(versions)),
                None => sums.extend((run.start..).zip(bytes.chunks_exact(self.store.page_size).map(sum_of))),
            }
        }
        self.space.fresh_runs().for_each(|run| side.touch(run.start, run.len));
        sums.iter().for_each(|(page, sum)| table.set(*page, *sum));
        let nonce = side.nonce(meta, sums.into_iter());
        side.begin(CommitId { txid: meta.txid, nonce }, table, &self.space)?;
        let unused = self.space.digest(meta.high_water);
        Ok(Some(Stamp { store_id: side.store_id(), nonce, unused, note: self.note }))
    }

    /// `pages` are in the order of their positions. Neighbours are written together.
    fn write_pages(
        &self,
        pages: &[NewPage],
        mut nonces: Option<&mut Nonces>,
        stats: &mut CommitStats,
    ) -> Result<(), BoltError> {
        let page_size = self.store.page_size as u64;
        for neighbours in pages.chunk_by(|a, b| a.run.end() == b.run.start) {
            let parts: Vec<&[u8]> = neighbours.iter().map(|page| &page.bytes[..]).collect();
            let offset = neighbours[0].run.start * page_size;
            self.store
                .file
                .write_pages(nonces.as_deref_mut(), &parts, offset)
                .map_err(BoltError::io("writing pages"))?;
        }
        stats.pages_written += pages.iter().map(|page| page.run.len).sum::<u64>();
        stats.bytes_written += stats.pages_written * page_size;
        Ok(())
    }

    /// The file must extend to the high-water mark even if nothing was written there, because bbolt would
    /// otherwise crash when it accesses its mapping.
    fn extend_file(&mut self, meta: &Meta) -> Result<(), BoltError> {
        let len = self.store.file.len().map_err(BoltError::io("reading the length of the database"))?;
        self.file_len = len.max(meta.file_len());
        if self.file_len > len {
            self.store.file.resize(self.file_len).map_err(BoltError::io("extending the database"))?;
        }
        Ok(())
    }

    fn write_meta(
        &self,
        meta: &Meta,
        slot: PageId,
        stamp: Option<Stamp>,
        stats: &mut CommitStats,
    ) -> Result<(), BoltError> {
        let page = meta.encode(slot, stamp);
        let written = self.store.file.write_all_at(&page, slot * u64::from(meta.page_size));
        written.map_err(BoltError::io("writing the meta page"))?;
        self.store.file.sync_data().map_err(BoltError::io("syncing the meta page"))?;
        stats.bytes_written += page.len() as u64;
        Ok(())
    }

    /// Publishes the durable state to readers. Its pages are put into the cache first, because the cache may
    /// contain older copies.
    fn publish(&mut self, meta: Meta, slot: PageId, stamp: Option<Stamp>, pages: Vec<NewPage>) {
        if let (Some(side), Some(stamp)) = (&mut self.side, stamp) {
            side.finish(CommitId { txid: meta.txid, nonce: stamp.nonce });
        }
        for NewPage { run, bytes } in pages {
            let page = Page::trusted(run.start, Bytes::from(bytes));
            self.store.leaf_sums.record(&page);
            self.store.cache.insert(Arc::new(page));
        }
        self.shrink.previous_high_water = self.current.meta().high_water;
        self.current = Snapshot::new(Arc::clone(&self.store), meta);
        self.current_slot = slot;
        self.changed = false;
        self.packing = false;
    }

    /// Cuts off the trailing pages that neither a meta page nor a reader needs. Returns the number of removed pages.
    fn truncate(&mut self) -> Result<u64, BoltError> {
        let page_size = self.store.page_size as u64;
        let needed = self
            .current
            .meta()
            .high_water
            .max(self.shrink.previous_high_water)
            .max(self.store.readers_high_water());
        let cut = (self.file_len / page_size).saturating_sub(needed);
        if cut > 0 {
            self.store.file.resize(needed * page_size).map_err(BoltError::io("truncating the database"))?;
            self.file_len = needed * page_size;
        }
        self.space.cut(needed);
        Ok(cut)
    }
}
