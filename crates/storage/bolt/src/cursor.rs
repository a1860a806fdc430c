//! Reads the entries of one bucket in order.

use std::{collections::VecDeque, sync::Arc};

use bytes::Bytes;

use crate::{
    error::BoltError,
    format::{BUCKET_ELEMENT_FLAG, TREE_DEPTH_MAX},
    leaf_sums::{LeafSum, LeafSums},
    page::{Page, part_below},
    snapshot::{BucketRoot, Snapshot},
};

/// A key and its value, as parts of a page buffer.
pub type EntryRef<'a> = (&'a [u8], &'a [u8]);

/// A position *between* the entries of a bucket, in one committed state.
///
/// [`next`](Cursor::next) returns the entry after the position and moves past it; [`prev`](Cursor::prev) does
/// the same for the entry before it. Nested buckets, which etcd does not use, are skipped. The cursor
/// contains a clone of its [`Snapshot`].
#[derive(Clone, Debug)]
pub struct Cursor {
    snapshot: Snapshot,
    root: Option<BucketRoot>,
    /// The path from the root to a leaf. On a branch, `index` is the child that the path enters. On the leaf,
    /// it is the entry after the position, or `count` at the end of the leaf. If the path is empty, the
    /// position is before the first entry.
    path: Vec<Step>,
    /// Following leaves that were read together with the current one, in order.
    ahead: VecDeque<Arc<Page>>,
    /// Number of consecutive leaves that were read forward since the last seek.
    leaves_in_row: u32,
}

/// After this many consecutive leaves, neighbouring leaves are read together, bypassing the cache.
const READ_AHEAD_AFTER: u32 = 3;

#[derive(Clone, Debug)]
struct Step {
    page: Arc<Page>,
    index: usize,
}

impl Step {
    /// The position before the first entry of a leaf, or after the last one.
    fn in_leaf(page: Arc<Page>, end: End) -> Step {
        let index = match end {
            End::First => 0,
            End::Last => page.count(),
        };
        Step { page, index }
    }
}

/// The beginning or end of a subtree.
#[derive(Clone, Copy)]
enum End {
    First,
    Last,
}

impl Cursor {
    pub(crate) fn new(snapshot: Snapshot, root: Option<BucketRoot>) -> Cursor {
        Cursor { snapshot, root, path: Vec::new(), ahead: VecDeque::new(), leaves_in_row: 0 }
    }

    /// Moves to the position before the first key that is `>= key`.
    ///
    /// # Errors
    /// `Damaged` or `Corrupt` when a page on the path is invalid, `Io`. The position is then before the first
    /// entry.
    pub fn seek(&mut self, key: &[u8]) -> Result<(), BoltError> {
        let mut path = std::mem::take(&mut self.path);
        self.forget();
        let Some(root) = &self.root else { return Ok(()) };
        if path.is_empty() {
            path.push(Step { page: self.snapshot.root_page(root)?, index: 0 });
        }
        // Pages that are also on the previous path are not looked up again.
        let mut depth = 0;
        let mut part = 0.0;
        while !path[depth].page.is_leaf() {
            let step = &mut path[depth];
            check_depth(depth, &step.page)?;
            let (index, span) = step.page.child_near(key);
            part = part_below(span, key);
            let last = std::mem::replace(&mut step.index, index);
            let child = step.page.child(step.index);
            let is_same = step.index == last;
            if !is_same || depth + 1 == path.len() {
                path.truncate(depth + 1);
                path.push(Step { page: self.snapshot.page(child)?, index: 0 });
            }
            depth += 1;
        }
        let leaf = &mut path[depth];
        leaf.index = leaf.page.search_near(key, part).unwrap_or_else(|at| at);
        self.path = path;
        Ok(())
    }

    /// Moves to the end, so that [`prev`](Cursor::prev) returns the last entry.
    ///
    /// # Errors
    /// Like [`Cursor::seek`].
    pub fn seek_last(&mut self) -> Result<(), BoltError> {
        self.forget();
        self.enter_root(End::Last)
    }

    fn forget(&mut self) {
        self.path.clear();
        self.ahead.clear();
        self.leaves_in_row = 0;
    }

    /// Returns the entry after the position, and moves past it; `None` at the end. Key and value are parts of
    /// a page buffer. While they exist, the page stays in memory, and in a long scan also its neighbours (16
    /// pages).
    ///
    /// # Errors
    /// Like [`Cursor::seek`], but the position does not change.
    #[allow(
        clippy::should_implement_trait,
        reason = "unlike Iterator::next it can fail, and it pairs with prev"
    )]
    pub fn next(&mut self) -> Result<Option<(Bytes, Bytes)>, BoltError> {
        while let Some((page, index)) = self.next_element()? {
            if !page.is_bucket(index) {
                return Ok(Some((page.key_bytes(index), page.value_bytes(index))));
            }
        }
        Ok(None)
    }

    /// Like [`next`](Cursor::next), but without reference counting. This is the cheapest way to scan.
    ///
    /// # Errors
    /// Like [`Cursor::seek`].
    pub fn next_ref(&mut self) -> Result<Option<EntryRef<'_>>, BoltError> {
        loop {
            if !self.at_entry()? {
                return Ok(None);
            }
            let step = self.path.last_mut().expect("the position is at an entry");
            step.index += 1;
            if step.page.flags(step.index - 1) & BUCKET_ELEMENT_FLAG == 0 {
                break;
            }
        }
        let step = self.path.last().expect("the position is at an entry");
        let entry = step.page.leaf_entry(step.index - 1);
        Ok(Some((entry.key, entry.value)))
    }

    /// Returns the value of `key` and moves past it, if `key` is on the current leaf at offset `distance`,
    /// where 0 is the entry just before the position. Otherwise returns `None`, and does not move. Costs much
    /// less than [`seek`](Cursor::seek).
    pub fn value_near(&mut self, distance: i64, key: &[u8]) -> Option<&[u8]> {
        let Step { page, index } = self.path.last_mut()?;
        let position = (*index as i64 - 1).checked_add(distance)?;
        let position = usize::try_from(position).ok().filter(|position| *position < page.count())?;
        let entry = page.leaf_entry(position);
        if entry.key != key || entry.is_bucket() {
            return None;
        }
        *index = position + 1;
        Some(entry.value)
    }

    /// Returns the entry before the position, and moves before it; `None` at the start.
    ///
    /// # Errors
    /// Like [`Cursor::seek`], but the position does not change.
    pub fn prev(&mut self) -> Result<Option<(Bytes, Bytes)>, BoltError> {
        while let Some((page, index)) = self.prev_element()? {
            if !page.is_bucket(index) {
                return Ok(Some((page.key_bytes(index), page.value_bytes(index))));
            }
        }
        Ok(None)
    }

    /// Like `next`, but includes nested buckets. Returns the leaf and the position in it.
    pub(crate) fn next_element(&mut self) -> Result<Option<(Arc<Page>, usize)>, BoltError> {
        if !self.at_entry()? {
            return Ok(None);
        }
        let step = self.path.last_mut().expect("the position is at an entry");
        step.index += 1;
        Ok(Some((Arc::clone(&step.page), step.index - 1)))
    }

    fn prev_element(&mut self) -> Result<Option<(Arc<Page>, usize)>, BoltError> {
        loop {
            let Some(step) = self.path.last_mut() else { return Ok(None) };
            if step.index > 0 {
                step.index -= 1;
                return Ok(Some((Arc::clone(&step.page), step.index)));
            }
            let Some(branch) = (0..self.path.len() - 1).rev().find(|at| self.path[*at].index > 0) else {
                return Ok(None);
            };
            let page = &self.path[branch].page;
            let index = self.path[branch].index - 1;
            let child = self.snapshot.page(page.child(index))?;
            self.enter(branch, index, child, End::Last)?;
            self.leaves_in_row = 0;
        }
    }

    /// Makes the last step of the path point to an entry. Moves to the next leaf if the current one has
    /// ended. Returns `false` at the end of the bucket.
    fn at_entry(&mut self) -> Result<bool, BoltError> {
        if self.path.is_empty() {
            self.enter_root(End::First)?;
        }
        loop {
            let Some(step) = self.path.last() else { return Ok(false) };
            if step.index < step.page.count() {
                return Ok(true);
            }
            let behind = |at: &usize| self.path[*at].index + 1 < self.path[*at].page.count();
            let Some(branch) = (0..self.path.len() - 1).rev().find(behind) else { return Ok(false) };
            let index = self.path[branch].index + 1;
            let child = self.next_child(branch, index)?;
            self.enter(branch, index, child, End::First)?;
            self.leaves_in_row = self.leaves_in_row.saturating_add(1);
        }
    }

    /// Child `index` of step `branch`, which is the next one in forward direction.
    fn next_child(&mut self, branch: usize, index: usize) -> Result<Arc<Page>, BoltError> {
        let parent = &self.path[branch].page;
        let id = parent.child(index);
        if branch + 2 < self.path.len() {
            // The child is a branch. `ahead` is left intact, because a `Feeder` may already have delivered
            // the leaves under that branch.
            return self.snapshot.page(id);
        }
        while let Some(page) = self.ahead.pop_front() {
            if page.id() == id {
                return Ok(page);
            }
        }
        if self.leaves_in_row < READ_AHEAD_AFTER {
            return self.snapshot.page(id);
        }
        if let Some(page) = self.snapshot.store().cache.find(id) {
            return Ok(page);
        }
        let fed = self.snapshot.store().feed.leaves_from(self.path[0].page.id(), id);
        let earlier = &self.path[branch + 1].page;
        self.ahead = fed.unwrap_or_else(|| self.snapshot.children_ahead(parent, index, earlier));
        self.ahead.pop_front().map_or_else(|| self.snapshot.page_once(id), Ok)
    }

    fn enter_root(&mut self, end: End) -> Result<(), BoltError> {
        let Some(root) = &self.root else { return Ok(()) };
        let page = self.snapshot.root_page(root)?;
        self.path = self.descend(page, end)?;
        Ok(())
    }

    /// Extends the path from step `branch` through its child `index` to the beginning or end of that subtree.
    fn enter(&mut self, branch: usize, index: usize, child: Arc<Page>, end: End) -> Result<(), BoltError> {
        if child.is_leaf() {
            self.path.truncate(branch + 1);
            self.path[branch].index = index;
            self.path.push(Step::in_leaf(child, end));
            return Ok(());
        }
        let below = self.descend(child, end)?;
        self.path.truncate(branch + 1);
        self.path[branch].index = index;
        self.path.extend(below);
        Ok(())
    }

    fn descend(&self, mut page: Arc<Page>, end: End) -> Result<Vec<Step>, BoltError> {
        let mut path = Vec::new();
        while !page.is_leaf() {
            check_depth(path.len(), &page)?;
            let index = match end {
                End::First => 0,
                End::Last => page.count() - 1,
            };
            let child = self.snapshot.page(page.child(index))?;
            path.push(Step { page, index });
            page = child;
        }
        path.push(Step::in_leaf(page, end));
        Ok(path)
    }
}

/// A cursor that only moves forward, and can therefore pass a leaf without reading it.
#[derive(Debug)]
pub struct Scan(Cursor);

impl Scan {
    /// Continues at the position of `cursor`.
    pub fn new(cursor: Cursor) -> Scan {
        Scan(cursor)
    }

    /// See [`Cursor::next`].
    ///
    /// # Errors
    /// Like [`Cursor::seek`].
    pub fn next_entry(&mut self) -> Result<Option<(Bytes, Bytes)>, BoltError> {
        self.0.next()
    }

    /// At the end of a leaf, passes the next one if `wants` agrees, and returns its sum. `wants` gets the leaf's first
    /// key, the key after its last, and its sum if it need not be read. That takes `may_recall`, and a leaf that was
    /// written or summed since the file was opened. After `None`, the position is unchanged.
    ///
    /// # Errors
    /// Like [`Cursor::seek`].
    pub fn sum_leaf(
        &mut self,
        may_recall: bool,
        wants: impl FnOnce(&[u8], &[u8], Option<LeafSum>) -> bool,
    ) -> Result<Option<LeafSum>, BoltError> {
        let cursor = &mut self.0;
        let [.., parent, leaf] = &cursor.path[..] else { return Ok(None) };
        let (branch, next) = (cursor.path.len() - 2, parent.index + 1);
        if leaf.index < leaf.page.count() || next + 1 >= parent.page.count() {
            return Ok(None);
        }
        let id = parent.page.child(next);
        let known = may_recall.then(|| cursor.snapshot.store().leaf_sums.find(id)).flatten();
        if !LeafSums::has_room_for(id) || !wants(parent.page.key(next), parent.page.key(next + 1), known) {
            return Ok(None);
        }
        if let Some(sum) = known {
            // The path keeps the earlier leaf, whose end is now the end of this one.
            cursor.path[branch].index = next;
            cursor.ahead.clear();
            cursor.leaves_in_row = 0;
            return Ok(Some(sum));
        }
        let page = cursor.next_child(branch, next)?;
        let Some(sum) = cursor.snapshot.store().leaf_sums.record(&page) else { return Ok(None) };
        cursor.enter(branch, next, page, End::Last)?;
        cursor.leaves_in_row = cursor.leaves_in_row.saturating_add(1);
        Ok(Some(sum))
    }
}

fn check_depth(depth: usize, page: &Page) -> Result<(), BoltError> {
    if depth >= TREE_DEPTH_MAX {
        return Err(BoltError::corrupt(page.id(), "tree is too deep"));
    }
    Ok(())
}

impl Snapshot {
    /// A cursor before the first key of `bucket`. A missing bucket is treated as an empty one.
    ///
    /// # Errors
    /// Like [`Snapshot::get`].
    pub fn cursor(&self, bucket: &str) -> Result<Cursor, BoltError> {
        let root = self.bucket(bucket.as_bytes())?;
        Ok(Cursor::new(self.clone(), root))
    }

    /// The names of all top-level buckets, in order. Invalid UTF-8 is shown as replacement characters.
    ///
    /// # Errors
    /// Like [`Snapshot::get`].
    pub fn buckets(&self) -> Result<Vec<String>, BoltError> {
        let mut names = Vec::new();
        let mut cursor = Cursor::new(self.clone(), Some(BucketRoot::Page(self.meta().root)));
        while let Some((page, index)) = cursor.next_element()? {
            if page.is_bucket(index) {
                names.push(String::from_utf8_lossy(page.key(index)).into_owned());
            }
        }
        Ok(names)
    }
}
