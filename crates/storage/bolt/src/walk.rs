//! Finds the free pages: those that no tree refers to. Neither etcd nor Mainstay writes a freelist, so this is
//! needed unless the side file lists them.

use std::collections::VecDeque;

use crate::{
    error::BoltError,
    format::{
        FIRST_DATA_PAGE, FREELIST_FLAG, LEAF_FLAG, NO_FREELIST, PageHeader, PageId, Run, TREE_DEPTH_MAX,
    },
    meta::Meta,
    page::Page,
    snapshot::{BucketRoot, bucket_root},
    store::Store,
};

/// Which pages are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Depth {
    /// All pages, with a full check. Needed when another program wrote the file, or when checksums are
    /// unknown.
    All,
    /// Branches, and only those leaves that may have overflow pages. Valid for files whose branches have
    /// known checksums, and which were checked completely before.
    Branches,
}

/// The pages that a state refers to.
#[derive(Debug)]
pub(crate) struct Usage {
    used: Bitmap,
    /// The first pages of leaves whose length was not read; a subset of `used`.
    leaves: Bitmap,
    /// Below this page, the overflow pages of `leaves` are also in `used`.
    overflows_end: PageId,
    /// Whether all leaves of each bucket have the same depth, and there are no nested buckets. Only
    /// determined by [`Depth::All`].
    pub(crate) plain: bool,
}

impl Usage {
    /// From a complete check, which says for each page whether a tree or the freelist occupies it.
    pub(crate) fn of_checked(seen: &[bool]) -> Usage {
        let high_water = seen.len() as u64;
        let mut used = Bitmap::new(high_water);
        (0..high_water).filter(|id| *id < FIRST_DATA_PAGE || seen[*id as usize]).for_each(|id| used.set(id));
        Usage { used, leaves: Bitmap::new(high_water), overflows_end: high_water, plain: false }
    }

    /// The unused runs.
    pub(crate) fn free_runs(&self) -> Vec<Run> {
        let mut runs = Vec::new();
        let mut id = FIRST_DATA_PAGE;
        while id < self.used.len {
            let end = (id..self.used.len).find(|p| self.used.has(*p)).unwrap_or(self.used.len);
            if end > id {
                runs.push(Run { start: id, len: end - id });
            }
            id = end.max(id) + 1;
        }
        runs
    }

    /// Whether the page is used by a tree or is a meta page. Overflow pages may be reported as unused until
    /// [`Usage::find_overflows`] has run.
    pub(crate) fn is_used(&self, id: PageId) -> bool {
        self.used.has(id)
    }

    /// Finds the overflow pages of all leaves below `end`, which is at most the high-water mark. After that,
    /// `is_used` is correct for all pages below `end`. If the page after a leaf is used by something else, the leaf
    /// has no overflow pages, so hardly any leaf is read in a compact file. The pages are read in ascending
    /// order.
    ///
    /// # Errors
    /// Like [`usage`]. After an error, the incomplete result must not be used.
    pub(crate) fn find_overflows(&mut self, store: &Store, end: PageId) -> Result<(), BoltError> {
        let high_water = self.used.len;
        self.find_overflows_by(store, end, |id| store.read_verified(Run { start: id, len: 1 }, high_water))
    }

    /// Like [`Usage::find_overflows`]. `read` returns a verified page.
    pub(crate) fn find_overflows_by<P: AsRef<[u8]>>(
        &mut self,
        store: &Store,
        end: PageId,
        read: impl Fn(PageId) -> Result<P, BoltError>,
    ) -> Result<(), BoltError> {
        let high_water = self.used.len;
        for id in self.overflows_end..end {
            if !self.leaves.has(id) || id + 1 == high_water || self.used.has(id + 1) {
                continue;
            }
            let head = read(id)?;
            if PageHeader::read(head.as_ref()).flags != LEAF_FLAG {
                return Err(BoltError::corrupt(id, "leaves of one bucket are at different depths"));
            }
            let len = store.run_len(id, head.as_ref(), high_water)?;
            if len > 1 {
                self.used.mark(Run { start: id + 1, len: len - 1 })?;
            }
        }
        self.overflows_end = self.overflows_end.max(end);
        Ok(())
    }
}

/// Walks over the trees of `meta`.
///
/// # Errors
/// `Corrupt` or `Damaged` when a page is invalid or is referred to twice, `Io`.
pub(crate) fn usage(store: &Store, meta: &Meta, depth: Depth) -> Result<Usage, BoltError> {
    let mut usage = usage_but_overflows(store, meta, depth)?;
    usage.find_overflows(store, meta.high_water)?;
    Ok(usage)
}

/// Like [`usage`], for callers that use [`Usage::find_overflows`] where they need it.
///
/// # Errors
/// Like [`usage`].
pub(crate) fn usage_but_overflows(store: &Store, meta: &Meta, depth: Depth) -> Result<Usage, BoltError> {
    let mut walk = Walk {
        store,
        high_water: meta.high_water,
        used: Bitmap::new(meta.high_water),
        leaves: Bitmap::new(meta.high_water),
        plain: true,
        buckets: VecDeque::new(),
    };
    walk.used.set(0);
    walk.used.set(1);
    walk.freelist(meta)?;
    walk.bucket_fully(meta.root, Nesting::Top)?;
    while let Some(root) = walk.buckets.pop_front() {
        match depth {
            Depth::All => walk.bucket_fully(root, Nesting::Below)?,
            Depth::Branches => walk.bucket_branches(root)?,
        }
    }
    let Walk { used, leaves, plain, .. } = walk;
    Ok(Usage { used, leaves, overflows_end: FIRST_DATA_PAGE, plain })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Nesting {
    /// The root bucket.
    Top,
    Below,
}

struct Walk<'a> {
    store: &'a Store,
    high_water: PageId,
    used: Bitmap,
    /// The first pages of leaves whose length is not known yet; a subset of `used`.
    leaves: Bitmap,
    plain: bool,
    /// Root pages of buckets that were not visited yet.
    buckets: VecDeque<PageId>,
}

impl Walk<'_> {
    fn freelist(&mut self, meta: &Meta) -> Result<(), BoltError> {
        if let Some(run) = freelist_run(self.store, meta)? {
            self.used.mark(run)?;
        }
        Ok(())
    }

    fn bucket_fully(&mut self, root: PageId, nesting: Nesting) -> Result<(), BoltError> {
        let mut stack = vec![(root, 0)];
        let mut leaf_level = None;
        while let Some((id, level)) = stack.pop() {
            let page = self.store.load(id, self.high_water)?;
            self.used.mark(page.run(self.store.page_size))?;
            if !page.is_leaf() {
                if level >= TREE_DEPTH_MAX {
                    return Err(BoltError::corrupt(id, "tree is too deep"));
                }
                // In reverse, so that leaves are read in the order in which they were probably written.
                stack.extend((0..page.count()).rev().map(|index| (page.child(index), level + 1)));
                continue;
            }
            self.plain &= *leaf_level.get_or_insert(level) == level;
            self.nested(&page, nesting)?;
        }
        Ok(())
    }

    fn nested(&mut self, leaf: &Page, nesting: Nesting) -> Result<(), BoltError> {
        for index in 0..leaf.count() {
            if !leaf.is_bucket(index) {
                continue;
            }
            self.plain &= nesting == Nesting::Top;
            // An inline bucket has no pages of its own, and contains no buckets.
            if let BucketRoot::Page(root) = bucket_root(leaf.id(), &leaf.value_bytes(index))? {
                self.buckets.push_back(root);
            }
        }
        Ok(())
    }

    /// Like `bucket_fully`, without reading leaves, for a bucket whose leaves all have the same depth.
    fn bucket_branches(&mut self, root: PageId) -> Result<(), BoltError> {
        let leaf_level = self.leaf_level(root)?;
        let mut stack = vec![(root, 0)];
        while let Some((id, level)) = stack.pop() {
            if level == leaf_level {
                self.used.mark(Run { start: id, len: 1 })?;
                self.leaves.set(id);
                continue;
            }
            let page = self.store.page(id, self.high_water)?;
            if page.is_leaf() {
                return Err(BoltError::corrupt(id, "leaves of one bucket are at different depths"));
            }
            self.used.mark(page.run(self.store.page_size))?;
            stack.extend((0..page.count()).rev().map(|index| (page.child(index), level + 1)));
        }
        Ok(())
    }

    fn leaf_level(&self, root: PageId) -> Result<usize, BoltError> {
        let mut id = root;
        for level in 0..TREE_DEPTH_MAX {
            let page = self.store.page(id, self.high_water)?;
            if page.is_leaf() {
                return Ok(level);
            }
            id = page.child(0);
        }
        Err(BoltError::corrupt(root, "tree is too deep"))
    }
}

/// The position of a freelist written by bbolt. Its content is not needed, because the walk finds the same
/// pages. An unreadable freelist counts as one page.
pub(crate) fn freelist_run(store: &Store, meta: &Meta) -> Result<Option<Run>, BoltError> {
    if meta.freelist == NO_FREELIST {
        return Ok(None);
    }
    let start = meta.freelist;
    let header = store.peek_header(start)?;
    let pages = u64::from(header.overflow) + 1;
    let good = header.id == start && header.flags == FREELIST_FLAG && start + pages <= meta.high_water;
    Ok(Some(Run { start, len: if good { pages } else { 1 } }))
}

#[derive(Debug)]
struct Bitmap {
    words: Vec<u64>,
    len: u64,
}

impl Bitmap {
    /// `len` is at most the number of pages of the file.
    fn new(len: u64) -> Bitmap {
        Bitmap { words: vec![0; (len as usize).div_ceil(64)], len }
    }

    fn has(&self, bit: u64) -> bool {
        self.words[bit as usize / 64] & (1 << (bit % 64)) != 0
    }

    fn set(&mut self, bit: u64) {
        self.words[bit as usize / 64] |= 1 << (bit % 64);
    }

    /// Marks the pages of a run as used.
    fn mark(&mut self, run: Run) -> Result<(), BoltError> {
        if run.start < FIRST_DATA_PAGE || run.end() > self.len {
            return Err(BoltError::corrupt(run.start, "page lies out of bounds"));
        }
        for id in run.start..run.end() {
            if self.has(id) {
                return Err(BoltError::corrupt(id, "page is referred to twice"));
            }
            self.set(id);
        }
        Ok(())
    }
}
