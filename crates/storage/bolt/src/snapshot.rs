//! A committed state whose pages are protected from the writer.

use std::{
    collections::VecDeque,
    fmt,
    sync::{Arc, OnceLock, atomic::Ordering},
};

use bytes::Bytes;

use crate::{
    branches::Branches,
    error::BoltError,
    format::{BUCKET_HEADER_LEN, PageId, Run, TREE_DEPTH_MAX, Txid, u64_at},
    meta::Meta,
    page::{Page, Span, part_below},
    store::Store,
};

/// Maximum number of pages that are read together. They share a buffer, so holding on to one value keeps all
/// these pages in memory.
const READ_AHEAD_PAGES: u64 = 16;

/// One committed state of the database.
///
/// Cloning is cheap. While any clone exists, no page of this state is reused, so a long-lived snapshot makes
/// the file grow. Readers and the writer never wait for each other.
#[derive(Clone)]
pub struct Snapshot {
    pinned: Arc<Pinned>,
}

struct Pinned {
    store: Arc<Store>,
    meta: Meta,
    /// All buckets, if they fit on one page, as in every file of etcd. Loaded on first use.
    buckets: OnceLock<Vec<(Bytes, BucketRoot)>>,
    branches: Branches,
}

impl Drop for Pinned {
    fn drop(&mut self) {
        self.store.remove_reader(self.meta.txid);
    }
}

/// A leaf, and the span of its keys if that is known.
type Leaf = (Arc<Page>, Option<Span>);

/// The root of a bucket's tree.
#[derive(Clone, Debug)]
pub(crate) enum BucketRoot {
    Page(PageId),
    /// The only leaf of an inline bucket.
    Inline(Arc<Page>),
}

impl Snapshot {
    /// Creates a snapshot of the state `meta`.
    pub(crate) fn new(store: Arc<Store>, meta: Meta) -> Snapshot {
        store.add_reader(meta.txid, meta.high_water);
        let pinned = Pinned { store, meta, buckets: OnceLock::new(), branches: Branches::default() };
        Snapshot { pinned: Arc::new(pinned) }
    }

    pub(crate) fn store(&self) -> &Arc<Store> {
        &self.pinned.store
    }

    pub(crate) fn meta(&self) -> &Meta {
        &self.pinned.meta
    }

    /// The number of the commit that created this state.
    pub fn txid(&self) -> Txid {
        self.pinned.meta.txid
    }

    /// Number of existing snapshots of the database, for all states. A snapshot and its clones count as one.
    pub fn readers(&self) -> u64 {
        self.pinned.store.reader_count()
    }

    /// Whether a reader of any state has found damage since the file was opened.
    pub fn has_met_damage(&self) -> bool {
        self.pinned.store.has_met_damage.load(Ordering::Relaxed)
    }

    /// Records damage that only the caller can recognize, for [`Snapshot::has_met_damage`].
    pub fn report_damage(&self) {
        self.pinned.store.has_met_damage.store(true, Ordering::Relaxed);
    }

    /// Size of this state in bytes, including free pages (`Tx.Size` in bbolt).
    pub fn size(&self) -> u64 {
        self.pinned.meta.file_len()
    }

    /// The value of `key`, or `None` when the bucket or the key is absent.
    ///
    /// The value is part of a page buffer. While it exists, that page (at least 4 KiB) stays in memory.
    ///
    /// # Errors
    /// `Damaged` or `Corrupt` when a page on the path is invalid, `Io`.
    pub fn get(&self, bucket: &str, key: &[u8]) -> Result<Option<Bytes>, BoltError> {
        self.find(bucket, key, |id| self.page(id).map(Some), |page, value| page.slice_ref(value))
    }

    /// Passes the value of `key` to `read`, and returns its result; `None` when the bucket or the key is
    /// absent. Costs less than [`Snapshot::get`], because it does not touch the page's reference count.
    ///
    /// # Errors
    /// Like [`Snapshot::get`].
    pub fn read<T>(
        &self,
        bucket: &str,
        key: &[u8],
        read: impl FnOnce(&[u8]) -> T,
    ) -> Result<Option<T>, BoltError> {
        self.find(bucket, key, |id| self.page(id).map(Some), |_, value| read(value))
    }

    /// Like [`Snapshot::get`], but only if the required pages are in memory. Otherwise returns `None`, as for
    /// a missing key.
    ///
    /// # Errors
    /// Like [`Snapshot::get`].
    pub fn get_at_hand(&self, bucket: &str, key: &[u8]) -> Result<Option<Bytes>, BoltError> {
        let cache = &self.pinned.store.cache;
        self.find(bucket, key, |id| Ok(cache.find(id)), |page, value| page.slice_ref(value))
    }

    /// Like [`Snapshot::get_at_hand`], but also uses pages in the OS page cache. So the result may differ between two
    /// members in the same state.
    ///
    /// # Errors
    /// Like [`Snapshot::get`].
    pub fn get_cached(&self, bucket: &str, key: &[u8]) -> Result<Option<Bytes>, BoltError> {
        let load = |id| self.pinned.store.cached_page(id, self.pinned.meta.high_water);
        self.find(bucket, key, load, |page, value| page.slice_ref(value))
    }

    /// Passes the value of `key` to `read`, with the buffer that contains it. `load` returns a page by its
    /// number, or `None` to end the search.
    fn find<T>(
        &self,
        bucket: &str,
        key: &[u8],
        load: impl Fn(PageId) -> Result<Option<Arc<Page>>, BoltError>,
        read: impl FnOnce(&Bytes, &[u8]) -> T,
    ) -> Result<Option<T>, BoltError> {
        let Some(root) = self.bucket(bucket.as_bytes())? else { return Ok(None) };
        let Some((leaf, span)) = self.leaf_near(&root, key, load)? else { return Ok(None) };
        Ok(leaf.value_near(key, leaf.guess(part_below(span, key))).map(|value| read(leaf.bytes(), value)))
    }

    /// The leaf for `key`. For `load` see [`Snapshot::find`].
    #[inline]
    pub(crate) fn leaf_near(
        &self,
        root: &BucketRoot,
        key: &[u8],
        load: impl Fn(PageId) -> Result<Option<Arc<Page>>, BoltError>,
    ) -> Result<Option<Leaf>, BoltError> {
        let (mut id, mut span) = match root {
            BucketRoot::Page(id) => (*id, None),
            BucketRoot::Inline(leaf) => return Ok(Some((Arc::clone(leaf), None))),
        };
        let child = |branch: &Page| {
            let (index, span) = branch.child_near(key);
            (branch.child(index), span)
        };
        for _ in 0..TREE_DEPTH_MAX {
            if let Some(branch) = self.pinned.branches.find(id) {
                (id, span) = child(branch);
                continue;
            }
            let Some(page) = load(id)? else { return Ok(None) };
            if page.is_leaf() {
                return Ok(Some((page, span)));
            }
            (id, span) = child(&page);
            self.pinned.branches.keep(page);
        }
        Err(BoltError::corrupt(id, "tree is too deep"))
    }

    pub(crate) fn page(&self, id: PageId) -> Result<Arc<Page>, BoltError> {
        self.pinned.store.page(id, self.pinned.meta.high_water)
    }

    /// See [`Store::page_once`].
    pub(crate) fn page_once(&self, id: PageId) -> Result<Arc<Page>, BoltError> {
        self.pinned.store.page_once(id, self.pinned.meta.high_water)
    }

    /// The children of `parent` from `index` on, as far as they are neighbours in the file; see
    /// [`Store::load_neighbours`]. Only a child's own header has its length, so they are taken to be no longer than
    /// `earlier`, the page that was read before them. Reading ahead is skipped for a single child.
    pub(crate) fn children_ahead(&self, parent: &Page, index: usize, earlier: &Page) -> VecDeque<Arc<Page>> {
        let Pinned { store, meta, .. } = &*self.pinned;
        let (start, pages) = (parent.child(index), earlier.run(store.page_size).len);
        let follows = |next: &usize| {
            let (before, id) = (parent.child(next - 1), parent.child(*next));
            before < id && id <= before + pages && id + pages <= start + READ_AHEAD_PAGES
        };
        let Some(last) = (index + 1..parent.count()).take_while(follows).last() else {
            return VecDeque::new();
        };
        let run = Run { start, len: (parent.child(last) + pages).min(meta.high_water) - start };
        store.load_neighbours(run, (index..=last).map(|index| parent.child(index)), meta.high_water)
    }

    pub(crate) fn root_page(&self, root: &BucketRoot) -> Result<Arc<Page>, BoltError> {
        match root {
            BucketRoot::Page(id) => self.page(*id),
            BucketRoot::Inline(page) => Ok(Arc::clone(page)),
        }
    }

    /// The leaf under `root` for `key`.
    pub(crate) fn leaf_of(&self, root: &BucketRoot, key: &[u8]) -> Result<Arc<Page>, BoltError> {
        let mut page = self.root_page(root)?;
        for _ in 0..TREE_DEPTH_MAX {
            if page.is_leaf() {
                return Ok(page);
            }
            page = self.page(page.child(page.child_index(key)))?;
        }
        Err(BoltError::corrupt(page.id(), "tree is too deep"))
    }

    /// The root of the top-level bucket `name`.
    pub(crate) fn bucket(&self, name: &[u8]) -> Result<Option<BucketRoot>, BoltError> {
        if let Some(all) = self.pinned.buckets.get() {
            return Ok(all.iter().find(|(n, _)| n == name).map(|(_, root)| root.clone()));
        }
        let top = self.page(self.pinned.meta.root)?;
        if top.is_leaf() {
            let mut all = (0..top.count())
                .filter(|index| top.is_bucket(*index))
                .map(|index| Ok((top.key_bytes(index), bucket_root(top.id(), &top.value_bytes(index))?)))
                .collect::<Result<Vec<_>, BoltError>>()?;
            // Most reads are of large buckets, so put those first.
            all.sort_by_key(|(_, root)| matches!(root, BucketRoot::Inline(_)));
            let found = all.iter().find(|(n, _)| n == name).map(|(_, root)| root.clone());
            // Another thread may have set it first, to the same value.
            let _ = self.pinned.buckets.set(all);
            return Ok(found);
        }
        let leaf = self.leaf_of(&BucketRoot::Page(self.pinned.meta.root), name)?;
        let found = leaf.search(name).ok().filter(|index| leaf.is_bucket(*index));
        found.map(|index| bucket_root(leaf.id(), &leaf.value_bytes(index))).transpose()
    }
}

/// Parses the value of a bucket's entry on page `holder`.
pub(crate) fn bucket_root(holder: PageId, value: &Bytes) -> Result<BucketRoot, BoltError> {
    if value.len() < BUCKET_HEADER_LEN {
        return Err(BoltError::corrupt(holder, "bucket entry is cut off"));
    }
    match u64_at(value, 0) {
        0 => Ok(BucketRoot::Inline(Arc::new(Page::parse_inline(holder, value)?))),
        root => Ok(BucketRoot::Page(root)),
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Snapshot").field("meta", self.meta()).finish_non_exhaustive()
    }
}
