//! A cache of verified pages by page number, with a limited size.
//!
//! The page number alone is a sufficient key although pages are rewritten: the writer reuses a page only when
//! no snapshot can reach its old content, and it replaces or removes the cached copy before the new state is
//! published.
//!
//! Commits put their pages here, because most of them are soon read. The cache begins small, and grows with
//! each page that readers miss for the second time. Pages that are read only once (by a scan, or to fetch the
//! previous value for an update) are not worth caching here in addition to the OS page cache. The cache
//! shrinks again when repeated misses become rare, and when its owner calls [`Cache::drop_unused`].

mod index;

use std::sync::{Arc, Mutex, MutexGuard};

use crate::{format::PageId, page::Page};
use index::PageIndex;
use os::IgnorePoison;

const SHARDS: usize = 16;
/// The cache shrinks by this fraction of the pages that it evicts, and grows by each page that readers miss
/// again. So it stays at its maximum size unless repeated misses are rare.
const SHRINK_FRACTION: usize = 8;
/// The minimum size of the cache, as a fraction of the maximum.
const SMALLEST_FRACTION: usize = 16;
/// Number of cache misses that a shard remembers. All shards together remember more pages than a member's
/// cache can hold.
const MISSED_MAX: usize = 1024;

/// A sharded second-chance (CLOCK) cache that can be used on any thread.
#[derive(Debug)]
pub(crate) struct Cache {
    shards: Vec<Mutex<Shard>>,
}

#[derive(Debug, Default)]
struct Shard {
    pages: PageIndex<Cached>,
    /// The pages in the order in which the clock hand passes them; [`VACANT`] where there is none.
    clock: Vec<PageId>,
    /// The vacant slots in `clock`.
    vacant: Vec<usize>,
    /// Position of the clock hand in `clock`.
    hand: usize,
    /// Total length of the pages. Invariant: at most `bytes_max`.
    bytes: usize,
    /// The current capacity of the shard in bytes, at most `bytes_max`.
    size: usize,
    bytes_max: usize,
    /// Pages that were missed since they were written. Each page maps to one slot, which it shares with other pages.
    missed: Vec<PageId>,
}

/// Marks an empty slot. Page 0 is a meta page, which is never cached.
const VACANT: PageId = 0;

#[derive(Debug, Default)]
struct Cached {
    /// `None` only in unused parts of the index.
    page: Option<Arc<Page>>,
    /// Its slot in the clock.
    index: usize,
    /// Set by a hit, and cleared when the hand passes.
    used: bool,
}

impl Cache {
    /// A cache for at most `bytes_max` bytes of pages, not counting its own structures; 0 disables it.
    pub(crate) fn new(bytes_max: usize) -> Cache {
        let bytes_max = bytes_max / SHARDS;
        let size = bytes_max / SMALLEST_FRACTION;
        let shard =
            || Mutex::new(Shard { size, bytes_max, missed: vec![VACANT; MISSED_MAX], ..Shard::default() });
        Cache { shards: std::iter::repeat_with(shard).take(SHARDS).collect() }
    }

    pub(crate) fn find(&self, id: PageId) -> Option<Arc<Page>> {
        self.shard(id).find(id)
    }

    /// Adds or replaces a page. One that is too large for its shard is not stored, and an older copy is
    /// removed.
    pub(crate) fn insert(&self, page: Arc<Page>) {
        let mut shard = self.shard(page.id());
        if *shard.missed(page.id()) == page.id() {
            *shard.missed(page.id()) = VACANT;
        }
        shard.insert(page);
    }

    /// Like [`Cache::insert`], for a page that a reader did not find here.
    pub(crate) fn insert_missed(&self, page: Arc<Page>) {
        let mut shard = self.shard(page.id());
        if std::mem::replace(shard.missed(page.id()), page.id()) == page.id() {
            shard.size = (shard.size + page.bytes().len()).min(shard.bytes_max);
        }
        shard.insert(page);
    }

    /// Shrinks towards the minimum size, by dropping pages that were not used since the last call.
    pub(crate) fn drop_unused(&self) {
        for shard in &self.shards {
            shard.lock().ignore_poison().drop_unused();
        }
    }

    fn shard(&self, id: PageId) -> MutexGuard<'_, Shard> {
        // Neighbouring pages go to different shards. A poisoned lock is harmless.
        let index = (id % SHARDS as u64) as usize;
        self.shards[index].lock().ignore_poison()
    }
}

impl Shard {
    fn missed(&mut self, id: PageId) -> &mut PageId {
        &mut self.missed[id as usize / SHARDS % MISSED_MAX]
    }

    fn find(&mut self, id: PageId) -> Option<Arc<Page>> {
        let cached = self.pages.find(id)?;
        cached.used = true;
        cached.page.clone()
    }

    fn insert(&mut self, page: Arc<Page>) {
        self.remove(page.id());
        let len = page.bytes().len();
        if len > self.bytes_max / 2 {
            return;
        }
        let before = self.bytes;
        // There is always room for two pages, so that a new page does not evict a page that is in use.
        while self.bytes + len > self.size.max(2 * len) {
            self.evict_one();
        }
        let dropped = before - self.bytes;
        let smallest = self.bytes_max / SMALLEST_FRACTION;
        self.size = self.size.saturating_sub(dropped / SHRINK_FRACTION).max(smallest);
        self.bytes += len;
        let index = self.vacant.pop().unwrap_or_else(|| {
            self.clock.push(VACANT);
            self.clock.len() - 1
        });
        let id = page.id();
        self.clock[index] = id;
        self.pages.insert(id, Cached { page: Some(page), index, used: false });
    }

    fn remove(&mut self, id: PageId) {
        let Some(Cached { page: Some(page), index, .. }) = self.pages.remove(id) else { return };
        self.bytes -= page.bytes().len();
        self.clock[index] = VACANT;
        self.vacant.push(index);
    }

    fn drop_unused(&mut self) {
        let smallest = self.bytes_max / SMALLEST_FRACTION;
        for index in 0..self.clock.len() {
            let id = self.clock[index];
            let is_unused = self.pages.find(id).is_some_and(|cached| !std::mem::take(&mut cached.used));
            if is_unused && self.bytes > smallest {
                self.remove(id);
            }
        }
        self.size = self.size.min(self.bytes).max(smallest);
    }

    /// Drops the next page that was not used since the hand last passed it. This takes at most two rounds.
    /// There is at least one page, because `bytes` is greater than 0.
    fn evict_one(&mut self) {
        loop {
            let index = self.hand % self.clock.len();
            self.hand = index + 1;
            let id = self.clock[index];
            // A vacant slot has no page in the index.
            if let Some(cached) = self.pages.find(id)
                && !std::mem::take(&mut cached.used)
            {
                self.remove(id);
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::format::{LEAF_FLAG, PageHeader};

    fn page(id: PageId, pages: usize) -> Arc<Page> {
        let mut buf = vec![0; 1024 * pages];
        PageHeader { id, flags: LEAF_FLAG, count: 0, overflow: pages as u32 - 1 }.write(&mut buf);
        Arc::new(Page::trusted(id, Bytes::from(buf)))
    }

    fn bytes_held(cache: &Cache) -> usize {
        cache.shards.iter().map(|s| s.lock().unwrap().bytes).sum()
    }

    #[test]
    fn stays_within_its_bound_and_keeps_what_is_used() {
        let cache = Cache::new(16 * 4 * 1024);
        let hot = 5;
        cache.insert(page(hot, 1));
        for id in 16..1000 {
            assert!(cache.find(hot).is_some(), "evicted before {id}");
            cache.insert(page(id, 1));
            assert!(bytes_held(&cache) <= 16 * 4 * 1024);
        }
        assert!(cache.find(999).is_some() && cache.find(16).is_none());
    }

    #[test]
    fn pages_that_are_no_longer_used_are_dropped() {
        let cache = Cache::new(16 * 64 * 1024);
        for _ in 0..3 {
            (16..1_040).for_each(|id| cache.insert_missed(page(id, 1)));
        }
        assert!((16..1_040).all(|id| cache.find(id).is_some()));
        cache.drop_unused();
        assert_eq!(bytes_held(&cache), 16 * 64 * 1024);

        assert!((16..176).all(|id| cache.find(id).is_some()));
        cache.drop_unused();
        assert_eq!(bytes_held(&cache), 16 * 10 * 1024);
        assert!((16..176).all(|id| cache.find(id).is_some()));

        cache.drop_unused();
        cache.drop_unused();
        (2_000..4_000).for_each(|id| cache.insert(page(id, 1)));
        assert_eq!(bytes_held(&cache), 16 * 4 * 1024);
    }

    #[test]
    fn replacing_by_a_page_that_is_too_large_removes() {
        let cache = Cache::new(16 * 4 * 1024);
        cache.insert(page(3, 2));
        assert_eq!(cache.find(3).unwrap().bytes().len(), 2048);
        cache.insert(page(3, 3));
        assert!(cache.find(3).is_none());
        assert_eq!(bytes_held(&cache), 0);
    }

    #[test]
    fn only_pages_that_are_missed_twice_take_much_memory() {
        let cache = Cache::new(16 * 64 * 1024);
        let miss = || (16..2_016).for_each(|id| cache.insert_missed(page(id, 1)));
        for _ in 0..2 {
            (16..20_016).for_each(|id| cache.insert(page(id, 1)));
            assert_eq!(bytes_held(&cache), 16 * 4 * 1024);
            miss();
            assert_eq!(bytes_held(&cache), 16 * 4 * 1024);
            miss();
            assert_eq!(bytes_held(&cache), 16 * 64 * 1024);
        }
    }

    #[test]
    fn zero_bytes_caches_nothing() {
        let cache = Cache::new(0);
        cache.insert(page(3, 1));
        assert!(cache.find(3).is_none());
    }
}
