//! Checks the complete structure of a file, like `bbolt check`.

pub(crate) mod sweep;

use std::{path::Path, sync::Arc};

use bytes::Bytes;
use vfs::Disk;

use crate::{
    db::{Db, Options},
    error::BoltError,
    format::{
        FIRST_DATA_PAGE, FREELIST_FLAG, META_FLAG, NO_FREELIST, PAGE_HEADER_LEN, PageHeader, PageId, Run,
        TREE_DEPTH_MAX, u64_at,
    },
    meta::Meta,
    page::Page,
    snapshot::{BucketRoot, Snapshot, bucket_root},
    store::Store,
};

/// The check ends after this many problems.
const PROBLEMS_MAX: usize = 1000;
/// In the count field of a freelist page: the first element contains the actual count.
const FREELIST_COUNT_FOLLOWS: u16 = 0xFFFF;

/// A fault in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The number of the page.
    pub page: PageId,
    /// The description of the fault.
    pub what: String,
}

/// Reads every page of the snapshot from disk, and returns all faults: pages that are referred to twice or are out of
/// bounds, invalid elements, keys that are out of order or outside the range in the parent page, wrong checksums, and
/// free pages that are in use.
pub fn check(snapshot: &Snapshot) -> Vec<Problem> {
    check_state(snapshot.store(), snapshot.meta()).0
}

/// Like [`check`], for the state `meta`. Also returns for each page whether the state refers to it.
pub(crate) fn check_state(store: &Store, meta: &Meta) -> (Vec<Problem>, Vec<bool>) {
    let mut check = Check::of(store, meta);
    while let Some(root) = check.buckets.pop() {
        check.subtree(root, None, None, 0);
    }
    check.freelist(meta.freelist);
    (check.problems, check.seen)
}

/// Returns which of the two meta pages are unreadable. One valid meta page is enough, but after an orderly
/// close both are valid.
pub fn check_metas(snapshot: &Snapshot) -> Vec<Problem> {
    let store = snapshot.store();
    let mut problems = Vec::new();
    for id in 0..FIRST_DATA_PAGE {
        let mut page = vec![0; store.page_size];
        let what = match store.file.read_exact_at(&mut page, id * store.page_size as u64) {
            Err(error) => Some(error.to_string()),
            Ok(()) if PageHeader::read(&page).id != id => {
                Some("page header has the wrong page id".to_owned())
            }
            Ok(()) if PageHeader::read(&page).flags != META_FLAG => {
                Some("page is not a meta page".to_owned())
            }
            Ok(()) => Meta::decode(&page).err().map(str::to_owned),
        };
        problems.extend(what.map(|what| Problem { page: id, what }));
    }
    problems
}

/// Like [`check`], only for the page `from` and those below it. The freelist is not checked.
pub fn check_from(snapshot: &Snapshot, from: PageId) -> Vec<Problem> {
    let high_water = snapshot.meta().high_water;
    let mut check = Check { buckets: Vec::new(), ..Check::of(snapshot.store(), snapshot.meta()) };
    if (FIRST_DATA_PAGE..high_water).contains(&from) {
        check.subtree(from, None, None, 0);
        while let Some(root) = check.buckets.pop() {
            check.subtree(root, None, None, 0);
        }
    } else {
        let what = format!("page ID ({from}) out of range [{FIRST_DATA_PAGE}, {high_water})");
        check.report(from, what);
    }
    check.problems
}

/// Like [`check`], for a file that is not open for writing.
///
/// # Errors
/// Like [`Db::open`], if there is no valid state to check.
pub fn check_file(disk: Arc<dyn Disk>, path: &Path, options: Options) -> Result<Vec<Problem>, BoltError> {
    let db = Db::open(disk, path, Options { read_only: true, ..options })?;
    Ok(check(&db.snapshot()))
}

struct Check<'a> {
    store: &'a Store,
    high_water: PageId,
    /// For each page number: whether some tree refers to it.
    seen: Vec<bool>,
    /// Root pages that were not visited yet.
    buckets: Vec<PageId>,
    problems: Vec<Problem>,
}

impl<'a> Check<'a> {
    fn of(store: &'a Store, meta: &Meta) -> Check<'a> {
        Check {
            store,
            high_water: meta.high_water,
            seen: vec![false; meta.high_water as usize],
            buckets: vec![meta.root],
            problems: Vec::new(),
        }
    }

    fn report(&mut self, page: PageId, what: impl Into<String>) {
        if self.problems.len() < PROBLEMS_MAX {
            self.problems.push(Problem { page, what: what.into() });
        }
    }

    /// Checks the pages below `id`. All keys must be `>= low` and `< high`.
    fn subtree(&mut self, id: PageId, low: Option<&Bytes>, high: Option<&Bytes>, level: usize) {
        let Some(page) = self.load(id) else { return };
        if !self.page(&page, low.map(|key| &key[..]), high.map(|key| &key[..]), level) || page.is_leaf() {
            return;
        }
        let keys: Vec<Bytes> = (0..page.count()).map(|index| page.key_bytes(index)).collect();
        for (index, key) in keys.iter().enumerate() {
            self.subtree(page.child(index), Some(key), keys.get(index + 1).or(high), level + 1);
        }
    }

    fn load(&mut self, id: PageId) -> Option<Page> {
        self.store.load(id, self.high_water).map_err(|error| self.report(id, error.to_string())).ok()
    }

    /// Checks one page. Returns whether its elements may be followed.
    fn page(&mut self, page: &Page, low: Option<&[u8]>, high: Option<&[u8]>, level: usize) -> bool {
        if !self.mark(page.run(self.store.page_size)) {
            return false;
        }
        if level > TREE_DEPTH_MAX {
            self.report(page.id(), "tree is too deep");
            return false;
        }
        self.key_range(page, low, high);
        if page.is_leaf() {
            self.nested(page);
        } else if page.count() < 2 {
            self.report(page.id(), "branch has fewer than two children");
        }
        true
    }

    fn mark(&mut self, run: Run) -> bool {
        let pages = run.start as usize..run.end() as usize;
        if self.seen[pages.clone()].iter().any(|seen| *seen) {
            self.report(run.start, "page is referred to twice");
            return false;
        }
        self.seen[pages].fill(true);
        true
    }

    fn key_range(&mut self, page: &Page, low: Option<&[u8]>, high: Option<&[u8]>) {
        let Some(last) = page.count().checked_sub(1) else {
            if low.is_some() {
                self.report(page.id(), "leaf below a branch is empty");
            }
            return;
        };
        if low.is_some_and(|low| page.key(0) != low) {
            self.report(page.id(), "first key differs from the key in the parent");
        }
        if high.is_some_and(|high| page.key(last) >= high) {
            self.report(page.id(), "last key belongs to a later page");
        }
    }

    fn nested(&mut self, leaf: &Page) {
        for index in 0..leaf.count() {
            if !leaf.is_bucket(index) {
                continue;
            }
            match bucket_root(leaf.id(), &leaf.value_bytes(index)) {
                Ok(BucketRoot::Page(root)) => self.buckets.push(root),
                Ok(BucketRoot::Inline(_)) => {}
                Err(error) => self.report(leaf.id(), error.to_string()),
            }
        }
    }

    /// A freelist written by bbolt must list exactly the unused pages.
    fn freelist(&mut self, start: PageId) {
        if start == NO_FREELIST {
            return;
        }
        let ids = match self.freelist_ids(start) {
            Ok(ids) => ids,
            Err(error) => return self.report(start, error.to_string()),
        };
        let mut free = vec![false; self.seen.len()];
        for id in ids {
            match free.get_mut(id as usize) {
                Some(free) if id >= FIRST_DATA_PAGE => {
                    if std::mem::replace(free, true) {
                        self.report(id, "page is listed twice in the freelist");
                    }
                }
                _ => self.report(id, "free page lies out of bounds"),
            }
        }
        for id in FIRST_DATA_PAGE..self.high_water {
            match (self.seen[id as usize], free[id as usize]) {
                (true, true) => self.report(id, "page is free and in use"),
                (false, false) => self.report(id, "page is neither free nor in use"),
                _ => {}
            }
        }
    }

    fn freelist_ids(&mut self, start: PageId) -> Result<Vec<PageId>, BoltError> {
        let head = self.store.read_verified(Run { start, len: 1 }, self.high_water)?;
        let header = PageHeader::read(&head);
        if header.id != start || header.flags != FREELIST_FLAG {
            return Err(BoltError::corrupt(start, "page is not a freelist"));
        }
        let run = Run { start, len: u64::from(header.overflow) + 1 };
        let bytes = self.store.read_verified(run, self.high_water)?;
        self.mark(run);
        let entry = |index: usize| {
            let at = PAGE_HEADER_LEN.checked_add(index.checked_mul(8)?)?;
            (at + 8 <= bytes.len()).then(|| u64_at(&bytes, at))
        };
        let (first, count) = match header.count {
            FREELIST_COUNT_FOLLOWS => (1, entry(0).unwrap_or(0)),
            count => (0, u64::from(count)),
        };
        let ids: Option<Vec<PageId>> = (count <= bytes.len() as u64)
            .then(|| (first..first + count as usize).map(entry).collect())
            .flatten();
        ids.ok_or(BoltError::corrupt(start, "freelist reaches beyond its pages"))
    }
}
