//! The checksum (CRC-32C) of every page, in memory.
//!
//! At four bytes per page, the checksums take a thousandth of the file's size.
//! [`SideFile`](crate::side::SideFile) stores them on disk. For an encrypted page, its version takes the
//! place of the checksum (see `page_file`).

use std::sync::{
    RwLock, RwLockReadGuard,
    atomic::{AtomicU32, Ordering},
};

use os::IgnorePoison;

use crate::format::{FIRST_DATA_PAGE, PageId, Run};

/// Number of pages in one block of the side file.
pub(crate) const PAGES_PER_BLOCK: usize = 1016;

/// Means "unknown". A checksum of 0 is stored as 1.
const UNKNOWN: u32 = 0;

type Block = Box<[AtomicU32]>;

/// Checksums by page number, usable on any thread. Entries of pages that a snapshot refers to can only change
/// from unknown to known, because the writer does not change such pages.
#[derive(Debug, Default)]
pub(crate) struct SumTable {
    blocks: RwLock<Vec<Block>>,
}

/// The result of comparing a page with the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Same,
    Differs,
    Unknown,
}

/// The checksum of a page, in the form that the table and the side file store.
pub(crate) fn sum_of(page: &[u8]) -> u32 {
    crc32c::crc32c(page).max(1)
}

impl SumTable {
    fn blocks(&self) -> RwLockReadGuard<'_, Vec<Block>> {
        self.blocks.read().ignore_poison()
    }

    /// Compares the content of a page with its checksum.
    pub(crate) fn verify(&self, id: PageId, page: &[u8]) -> Verdict {
        match self.load(id) {
            UNKNOWN => Verdict::Unknown,
            sum if sum == sum_of(page) => Verdict::Same,
            _ => Verdict::Differs,
        }
    }

    /// Records a page's checksum if it was unknown.
    pub(crate) fn learn(&self, id: PageId, page: &[u8]) {
        if self.load(id) == UNKNOWN {
            self.set(id, sum_of(page));
        }
    }

    /// Compares the version of an encrypted page with the table, and records it if the table has none.
    pub(crate) fn verify_or_learn(&self, id: PageId, version: u32) -> Verdict {
        match self.load(id) {
            UNKNOWN => {
                self.set(id, version);
                Verdict::Unknown
            }
            known if known == version => Verdict::Same,
            _ => Verdict::Differs,
        }
    }

    fn load(&self, id: PageId) -> u32 {
        let (block, index) = locate(id);
        self.blocks().get(block).map_or(UNKNOWN, |b| b[index].load(Ordering::Acquire))
    }

    /// Records a checksum from [`sum_of`]. Pages beyond [`SumTable::reserve`] are ignored.
    pub(crate) fn set(&self, id: PageId, sum: u32) {
        let (block, index) = locate(id);
        if let Some(block) = self.blocks().get(block) {
            block[index].store(sum, Ordering::Release);
        }
    }

    /// Enlarges the table for pages below `high_water`. New entries are unknown.
    pub(crate) fn reserve(&self, high_water: PageId) {
        let needed = block_count(high_water);
        if self.blocks().len() < needed {
            let mut blocks = self.blocks.write().ignore_poison();
            blocks.resize_with(needed, || (0..PAGES_PER_BLOCK).map(|_| AtomicU32::new(UNKNOWN)).collect());
        }
    }

    /// Calls `each` with the entries of block `block`, in page order.
    pub(crate) fn for_block(&self, block: usize, mut each: impl FnMut(usize, u32)) {
        if let Some(block) = self.blocks().get(block) {
            block.iter().enumerate().for_each(|(index, sum)| each(index, sum.load(Ordering::Acquire)));
        }
    }

    /// The runs of data pages below `high_water` that have no checksum.
    pub(crate) fn unknown_runs(&self, high_water: PageId) -> Vec<Run> {
        let mut runs: Vec<Run> = Vec::new();
        for (sum, page) in self.blocks().iter().flatten().zip(0..high_water).skip(FIRST_DATA_PAGE as usize) {
            if sum.load(Ordering::Acquire) == UNKNOWN {
                match runs.last_mut() {
                    Some(run) if run.end() == page => run.len += 1,
                    _ => runs.push(Run { start: page, len: 1 }),
                }
            }
        }
        runs
    }

    /// Sets the entries of block `block`, with the content of the side file.
    pub(crate) fn fill_block(&self, block: usize, mut sum_at: impl FnMut(usize) -> u32) {
        if let Some(block) = self.blocks().get(block) {
            block.iter().enumerate().for_each(|(index, sum)| sum.store(sum_at(index), Ordering::Release));
        }
    }
}

/// The number of blocks for the pages below `high_water`.
pub(crate) fn block_count(high_water: PageId) -> usize {
    // A table with more than 2^32 blocks would not fit into memory.
    (high_water as usize).div_ceil(PAGES_PER_BLOCK)
}

/// The block of a page, and its position in it.
pub(crate) fn locate(id: PageId) -> (usize, usize) {
    (id as usize / PAGES_PER_BLOCK, id as usize % PAGES_PER_BLOCK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_then_known() {
        let table = SumTable::default();
        table.reserve(1017);
        for id in [0, 1015, 1016] {
            assert_eq!(table.verify(id, b"a"), Verdict::Unknown);
            table.learn(id, b"a");
            table.learn(id, b"b");
            assert_eq!(table.verify(id, b"a"), Verdict::Same);
            assert_eq!(table.verify(id, b"b"), Verdict::Differs);
        }
        table.set(5000, 1);
        assert_eq!(table.verify(5000, b"a"), Verdict::Unknown);
    }
}
