//! Tracks free pages, and pages that will be free: a page that was replaced by a commit cannot be reused
//! while a snapshot or the previous meta page refers to it.

mod runs;
mod unused;

use std::collections::BTreeMap;

use crate::format::{PageId, Run, Txid};
pub(crate) use runs::FreeRuns;
use unused::Unused;

/// The allocation of pages for the writer.
///
/// Every page below `end` is in use, free, or waiting in `fresh` or `blocked`, but never in two of these.
#[derive(Debug, Default)]
pub(crate) struct Space {
    free: FreeRuns,
    /// Pages freed by the newest commit. The previous meta page still refers to them, and could become valid
    /// again if the next write of a meta page is interrupted. So they are processed when the next commit
    /// begins.
    fresh: Vec<Freed>,
    /// Freed pages, by the newest snapshot that refers to them.
    blocked: BTreeMap<Txid, Vec<Freed>>,
    /// Number of pages in `fresh` and `blocked`.
    waiting_pages: u64,
    /// All free pages (including `batch` and `spared`) and all waiting pages.
    unused: Unused,
    /// The commit that allocated each run. Only stored while there are old snapshots: a page that was both
    /// allocated and freed after a snapshot was created need not wait for that snapshot.
    allocated: BTreeMap<PageId, Txid>,
    track_allocations: bool,
    /// A run that the current commit uses first, so that its pages are consecutive.
    batch: Option<Run>,
    /// A free run that the current commit must not use, because it is being enlarged.
    spared: Option<Run>,
    /// The page after the last one that is used, free or waiting.
    end: PageId,
}

#[derive(Clone, Copy, Debug)]
struct Freed {
    run: Run,
    /// The commit that allocated it; 0 when unknown.
    allocated: Txid,
    /// The commit that freed it. Snapshots from `allocated` (inclusive) to `freed` (exclusive) refer to it.
    freed: Txid,
}

impl Space {
    /// `free` contains the unused runs below `end`.
    pub(crate) fn new(free: impl IntoIterator<Item = Run>, end: PageId) -> Space {
        let mut space = Space { end, ..Space::default() };
        for run in free {
            space.free.insert(run);
            space.unused.insert(run);
        }
        space
    }

    /// Begins a commit: pages that no snapshot refers to become free. `live` is in ascending order, and
    /// includes the newest durable state.
    pub(crate) fn begin(&mut self, live: &[Txid]) {
        let done: Vec<Txid> =
            self.blocked.keys().copied().filter(|r| live.binary_search(r).is_err()).collect();
        let mut candidates = std::mem::take(&mut self.fresh);
        for reader in done {
            candidates.extend(self.blocked.remove(&reader).unwrap_or_default());
        }
        for freed in candidates {
            let older = live.partition_point(|reader| *reader < freed.freed);
            match live[..older].last() {
                Some(reader) if *reader >= freed.allocated => {
                    self.blocked.entry(*reader).or_default().push(freed);
                }
                _ => {
                    self.waiting_pages -= freed.run.len;
                    self.free.insert(freed.run);
                }
            }
        }
        self.track_allocations = live.len() > 1;
        if !self.track_allocations {
            self.allocated.clear();
        }
    }

    /// Announces that the commit will need `pages` in total, so that one run can be reserved for them.
    pub(crate) fn prepare_batch(&mut self, pages: u64) {
        self.batch = self.free.take(pages).map(|start| Run { start, len: pages });
    }

    /// Excludes a free run from use until the end of the commit.
    pub(crate) fn spare(&mut self, run: Run) {
        self.finish_batch();
        self.free.remove(run);
        self.spared = Some(run);
    }

    /// Puts the unused part of the batch, and the excluded run, back into the free set.
    pub(crate) fn finish_batch(&mut self) {
        if let Some(run) = self.spared.take() {
            self.free.insert(run);
        }
        if let Some(rest) = self.batch.take().filter(|rest| rest.len > 0) {
            self.free.insert(rest);
        }
    }

    /// Allocates `len` consecutive pages for commit `txid`: from the batch, or from the lowest free run that
    /// is long enough, or at the end of the file.
    pub(crate) fn allocate(&mut self, len: u64, txid: Txid) -> Run {
        let start = match &mut self.batch {
            Some(batch) if batch.len >= len => {
                let start = batch.start;
                *batch = Run { start: start + len, len: batch.len - len };
                start
            }
            _ => self.free.take(len).unwrap_or_else(|| self.extend(len)),
        };
        if self.track_allocations {
            self.allocated.insert(start, txid);
        }
        let run = Run { start, len };
        self.unused.remove(run);
        run
    }

    fn extend(&mut self, len: u64) -> PageId {
        let tail_start = self.free.tail(self.end).map_or(self.end, |tail| tail.start);
        if tail_start < self.end {
            self.free.remove_from(tail_start);
        }
        self.end = tail_start + len;
        tail_start
    }

    /// Records that commit `txid` no longer refers to `run`.
    pub(crate) fn release(&mut self, run: Run, txid: Txid) {
        let allocated = self.allocated.remove(&run.start).unwrap_or(0);
        self.waiting_pages += run.len;
        self.unused.insert(run);
        self.fresh.push(Freed { run, allocated, freed: txid });
    }

    /// The page after the highest one that is not free: the high-water mark for a meta page.
    pub(crate) fn high_water(&self) -> PageId {
        self.free.tail(self.end).map_or(self.end, |tail| tail.start)
    }

    /// Removes the pages from `end` on, which must all be free.
    pub(crate) fn cut(&mut self, end: PageId) {
        assert!(self.high_water() <= end, "pages beyond the cut are in use");
        if end < self.end {
            self.free.remove_from(end);
            self.unused.remove(Run { start: end, len: self.end - end });
            self.end = end;
        }
    }

    /// Number of free and waiting pages.
    pub(crate) fn unused_pages(&self) -> u64 {
        self.free.pages() + self.waiting_pages + self.spared.map_or(0, |run| run.len)
    }

    /// Whether a commit may write to `page`.
    pub(crate) fn is_free(&self, page: PageId) -> bool {
        page >= self.end || self.free.contains(page)
    }

    /// Number of pages that will be free when a reader or a commit has ended.
    pub(crate) fn waiting_pages(&self) -> u64 {
        self.waiting_pages
    }

    /// For each snapshot, the number of freed pages to which it is the newest one to refer.
    pub(crate) fn blocked_pages(&self) -> impl Iterator<Item = (Txid, u64)> {
        self.blocked.iter().map(|(reader, runs)| (*reader, runs.iter().map(|freed| freed.run.len).sum()))
    }

    /// Number of pages freed by the current commit, or by the newest one.
    pub(crate) fn fresh_pages(&self) -> u64 {
        self.fresh_runs().map(|run| run.len).sum()
    }

    /// The runs freed by the current commit, or by the newest one.
    pub(crate) fn fresh_runs(&self) -> impl Iterator<Item = Run> {
        self.fresh.iter().map(|freed| freed.run)
    }

    /// Whether the newest state does not refer to `page`.
    pub(crate) fn is_unused(&self, page: PageId) -> bool {
        page >= self.end || self.unused.contains(page)
    }

    /// A hash of the set of unused pages below `high_water`; never 0.
    pub(crate) fn digest(&self, high_water: PageId) -> u64 {
        self.unused.digest(high_water).max(1)
    }

    #[cfg(test)]
    fn free_pages(&self) -> u64 {
        self.free.pages()
    }

    /// The page after the last one of any kind.
    pub(crate) fn end(&self) -> PageId {
        self.end
    }

    /// The start of the lowest free run of at least `len` pages.
    pub(crate) fn lowest_fit(&self, len: u64) -> Option<PageId> {
        self.free.lowest_fit(len)
    }

    /// The number of free pages below `limit`. Counting stops soon after `enough`.
    pub(crate) fn free_pages_below(&self, limit: PageId, enough: u64) -> u64 {
        self.free.pages_below(limit, enough)
    }

    /// The longest free run that ends at or below `limit`.
    pub(crate) fn longest_below(&self, limit: PageId) -> Option<Run> {
        self.free.longest_below(limit)
    }

    /// The start of the run of free or waiting pages that ends at `end`. Returns `end` if the page before
    /// `end` is in use.
    pub(crate) fn start_of_unused(&self, end: PageId) -> PageId {
        self.unused.start(end)
    }

    /// The end of the run of free or waiting pages that begins at `start`. Returns `start` if that page is in
    /// use.
    pub(crate) fn end_of_unused(&self, start: PageId) -> PageId {
        self.unused.end(start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(start: PageId, len: u64) -> Run {
        Run { start, len }
    }

    #[test]
    fn a_freed_page_waits_one_commit() {
        let mut space = Space::new([], 10);
        space.begin(&[5]);
        space.release(run(4, 1), 6);
        assert_eq!(space.allocate(1, 6).start, 10);
        space.begin(&[6]);
        assert_eq!(space.allocate(1, 7).start, 4);
    }

    #[test]
    fn a_snapshot_keeps_only_what_it_can_reach() {
        let mut space = Space::new([], 10);
        space.begin(&[5]);
        space.release(run(4, 1), 6);
        space.begin(&[5, 6]);
        let young = space.allocate(1, 7);
        assert_eq!(young.start, 10, "5 can reach page 4");
        space.begin(&[5, 7]);
        space.release(young, 8);
        space.begin(&[5, 8]);
        assert_eq!(space.allocate(1, 9), young, "allocated after 5 was taken");
        space.begin(&[9]);
        assert_eq!(space.allocate(1, 10).start, 4);
        assert_eq!(space.unused_pages(), 0);
    }

    /// Regression test: while an old snapshot exists, each commit that shrinks the file must skip all pages
    /// that were moved before. Skipping them used to examine every run.
    #[test]
    fn pending_pages_are_skipped_in_one_step() {
        const END: PageId = 1 << 17;
        let mut space = Space::new((3..END).step_by(2).map(|page| run(page, 1)), END);
        (4..END).step_by(2).for_each(|page| space.release(run(page, 1), 6));
        space.begin(&[5, 6]);
        assert_eq!((space.start_of_unused(END), space.end_of_unused(3)), (3, END));
        let taken = space.allocate(1, 7);
        assert_eq!((taken.start, space.start_of_unused(END), space.start_of_unused(4)), (3, 4, 4));
        space.release(taken, 8);
        assert_eq!(space.start_of_unused(END), 3);
    }

    #[test]
    fn extending_uses_the_free_tail() {
        let mut space = Space::new([run(3, 1), run(7, 3)], 10);
        assert_eq!(space.high_water(), 7);
        assert_eq!(space.allocate(5, 1).start, 7);
        assert_eq!((space.end(), space.high_water()), (12, 12));
        assert_eq!(space.allocate(1, 1).start, 3);
    }

    #[test]
    fn batches_are_contiguous_and_unused_pages_return() {
        let mut space = Space::new([run(3, 2), run(10, 8)], 30);
        space.prepare_batch(5);
        assert_eq!(space.allocate(2, 1).start, 10);
        assert_eq!(space.allocate(2, 1).start, 12);
        space.finish_batch();
        assert_eq!(space.free_pages(), 2 + 4);
        assert_eq!(space.allocate(4, 1).start, 14);
    }

    #[test]
    fn cutting_forgets_the_tail() {
        let mut space = Space::new([run(3, 2), run(20, 10)], 30);
        space.cut(25);
        assert_eq!((space.end(), space.high_water(), space.free_pages()), (25, 20, 7));
        space.cut(20);
        assert_eq!((space.end(), space.high_water(), space.free_pages()), (20, 20, 2));
    }
}
