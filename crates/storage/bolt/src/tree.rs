//! Changes one bucket: puts and deletes modify nodes in memory. Nothing is written before the commit.

use std::sync::Arc;

use crate::{
    error::BoltError,
    format::{PageId, Run, TREE_DEPTH_MAX},
    node::{BRANCH_CHILDREN_MIN, Body, Child, Edge, Item, Node, child_index},
    page::Page,
    snapshot::{BucketRoot, Snapshot},
    store::DeleteFrom,
};

const TOO_DEEP: BoltError = BoltError::Invalid { what: "tree is too deep" };

/// A bucket's tree with the changes since the last commit.
#[derive(Debug)]
pub(crate) struct Tree {
    pub(crate) root: Child,
    /// bbolt's counter for each bucket (`NextSequence`), which we preserve but do not use.
    pub(crate) sequence: u64,
    /// The greatest key; empty when it is not known. A greater key is appended without a search.
    greatest: Vec<u8>,
    /// Pages of removed nodes, which the commit will free.
    pub(crate) orphans: Vec<Run>,
}

/// Whether a delete has found its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Removed {
    Nothing,
    Entry,
}

impl Tree {
    pub(crate) fn empty() -> Tree {
        Tree::with_root(Child::Dirty(Box::new(Node::leaf(Vec::new()))), 0)
    }

    pub(crate) fn open(root: &BucketRoot, sequence: u64) -> Tree {
        let root = match root {
            BucketRoot::Page(id) => Child::Clean(*id),
            BucketRoot::Inline(page) => Child::Dirty(Box::new(Node::from_inline_page(page))),
        };
        Tree::with_root(root, sequence)
    }

    fn with_root(root: Child, sequence: u64) -> Tree {
        Tree { root, sequence, greatest: Vec::new(), orphans: Vec::new() }
    }

    /// Sets `item.key`. After an error, the tree is unchanged.
    ///
    /// # Errors
    /// `Incompatible` when the key is a bucket and `item` is not, or the other way round; any error from
    /// loading a page.
    pub(crate) fn put(&mut self, base: &Snapshot, item: Item) -> Result<(), BoltError> {
        let page_size = base.store().page_size;
        let root = dirty(&mut self.root, base)?;
        let mut edit = Edit { base, page_size, rightmost: true };
        let more = if !self.greatest.is_empty() && item.key > self.greatest {
            let leaf = last_leaf(root, base)?;
            self.greatest.clear();
            self.greatest.extend_from_slice(&item.key);
            if leaf.takes_appended(&item, page_size) {
                leaf.push(item);
                return Ok(());
            }
            edit.append(root, item, 0)?
        } else {
            let key = item.key.clone();
            let more = edit.insert(root, item, 0)?;
            if edit.rightmost {
                self.greatest = key.to_vec();
            }
            more
        };
        if !more.is_empty() {
            self.grow_root(more);
        }
        Ok(())
    }

    /// Adds a new branch above the root and the nodes that were split off it.
    pub(crate) fn grow_root(&mut self, more: Vec<Edge>) {
        let Child::Dirty(old) = std::mem::replace(&mut self.root, Child::Clean(0)) else {
            unreachable!("only a changed root splits");
        };
        let mut edges = vec![old.into_edge()];
        edges.extend(more);
        self.root = Child::Dirty(Box::new(Node::branch(edges)));
    }

    /// Removes `key`. Returns `false` when it does not exist. After an error, the tree is unchanged.
    ///
    /// # Errors
    /// Like [`Tree::put`].
    pub(crate) fn delete(&mut self, base: &Snapshot, key: &[u8]) -> Result<bool, BoltError> {
        if remove_from_child(&mut self.root, base, key, &mut self.orphans, 0)? == Removed::Nothing {
            return Ok(false);
        }
        if self.greatest == key {
            self.greatest.clear();
        }
        let root = dirty(&mut self.root, base)?;
        if !root.is_leaf() && root.count() == 0 {
            root.body = Body::Leaf(Vec::new());
        }
        Ok(true)
    }

    /// The entry of `key`, including uncommitted changes.
    ///
    /// # Errors
    /// Any error from loading a page.
    pub(crate) fn find(&self, base: &Snapshot, key: &[u8]) -> Result<Option<Item>, BoltError> {
        let mut child = &self.root;
        loop {
            match child {
                Child::Clean(id) => return find_clean(base, *id, key),
                Child::Dirty(node) => match &node.body {
                    Body::Leaf(items) => {
                        return Ok(search(items, key).ok().map(|index| items[index].clone()));
                    }
                    Body::Branch(edges) => child = &edges[child_index(edges, key)].child,
                },
            }
        }
    }

    /// Marks the page `target` and its ancestors as changed, if it is on the path to `key`. Returns how many
    /// pages became dirty; 0 when the page was not found or was dirty before.
    ///
    /// # Errors
    /// Any error from loading a page.
    pub(crate) fn touch(&mut self, base: &Snapshot, key: &[u8], target: PageId) -> Result<u64, BoltError> {
        if !leads_to(&self.root, base, key, target)? {
            return Ok(0);
        }
        let page_size = base.store().page_size;
        let mut pages = 0;
        let mut child = &mut self.root;
        loop {
            let done = matches!(child, Child::Clean(id) if *id == target);
            if let Child::Clean(id) = child {
                pages += base.page(*id)?.run(page_size).len;
            }
            let node = dirty(child, base)?;
            match &mut node.body {
                Body::Branch(edges) if !done => {
                    let index = child_index(edges, key);
                    child = &mut edges[index].child;
                }
                _ => return Ok(pages),
            }
        }
    }
}

/// Converts `child` to a mutable node.
pub(crate) fn dirty<'a>(child: &'a mut Child, base: &Snapshot) -> Result<&'a mut Node, BoltError> {
    if let Child::Clean(id) = child {
        let node = Node::from_page(&*base.page_once(*id)?, base.store().page_size);
        *child = Child::Dirty(Box::new(node));
    }
    match child {
        Child::Dirty(node) => Ok(node),
        Child::Clean(_) => unreachable!("it was just replaced"),
    }
}

/// The last leaf below `node`, made mutable.
fn last_leaf<'a>(mut node: &'a mut Node, base: &Snapshot) -> Result<&'a mut Node, BoltError> {
    for _ in 0..=TREE_DEPTH_MAX {
        if node.is_leaf() {
            return Ok(node);
        }
        let Body::Branch(edges) = &mut node.body else { unreachable!("it is not a leaf") };
        node = dirty(&mut edges.last_mut().expect("a branch has children").child, base)?;
    }
    Err(TOO_DEEP)
}

fn search(items: &[Item], key: &[u8]) -> Result<usize, usize> {
    items.binary_search_by(|item| item.key[..].cmp(key))
}

fn check_depth(level: usize) -> Result<(), BoltError> {
    if level > TREE_DEPTH_MAX {
        return Err(TOO_DEEP);
    }
    Ok(())
}

fn incompatible(key: &[u8]) -> BoltError {
    BoltError::Incompatible { name: String::from_utf8_lossy(key).into_owned() }
}

/// The state of a put while it descends the tree.
struct Edit<'a> {
    base: &'a Snapshot,
    page_size: usize,
    /// Whether the new entry is the last one of the tree.
    rightmost: bool,
}

impl Edit<'_> {
    /// Adds an entry after all others. Returns new siblings that must follow `node`. Nodes are filled
    /// completely instead of being split in half.
    fn append(&mut self, node: &mut Node, item: Item, level: usize) -> Result<Vec<Edge>, BoltError> {
        check_depth(level)?;
        match &mut node.body {
            Body::Leaf(_) => Ok(self.append_to_leaf(node, item)),
            Body::Branch(edges) => {
                let last = edges.last_mut().expect("a branch has children");
                let more = self.append(dirty(&mut last.child, self.base)?, item, level + 1)?;
                Ok(if more.is_empty() { more } else { self.append_to_branch(node, more) })
            }
        }
    }

    fn append_to_leaf(&self, node: &mut Node, item: Item) -> Vec<Edge> {
        if node.takes_appended(&item, self.page_size) {
            node.push(item);
            return Vec::new();
        }
        // The next leaf will probably have as many entries.
        let mut items = Vec::with_capacity(node.count());
        items.push(item);
        vec![Node::leaf(items).into_edge()]
    }

    fn append_to_branch(&self, node: &mut Node, more: Vec<Edge>) -> Vec<Edge> {
        let Body::Branch(edges) = &mut node.body else { unreachable!("the caller matched a branch") };
        node.size += more.iter().map(Edge::size).sum::<usize>();
        edges.extend(more);
        if node.size <= self.page_size || edges.len() < 2 * BRANCH_CHILDREN_MIN {
            return Vec::new();
        }
        // Only the newest children are moved to the new branch, so the old one remains full.
        let right = Node::branch(edges.split_off(edges.len() - BRANCH_CHILDREN_MIN));
        node.size -= right.size - crate::format::PAGE_HEADER_LEN;
        vec![right.into_edge()]
    }

    /// Adds or replaces an entry at any position. Returns new siblings that must follow `node`.
    fn insert(&mut self, node: &mut Node, item: Item, level: usize) -> Result<Vec<Edge>, BoltError> {
        check_depth(level)?;
        match &mut node.body {
            Body::Leaf(_) => self.insert_into_leaf(node, item),
            Body::Branch(edges) => {
                let index = child_index(edges, &item.key);
                self.rightmost &= index + 1 == edges.len();
                let key = item.key.clone();
                let more = self.insert(dirty(&mut edges[index].child, self.base)?, item, level + 1)?;
                if key < edges[index].key {
                    node.size = node.size - edges[index].key.len() + key.len();
                    edges[index].key = key;
                }
                node.size += more.iter().map(Edge::size).sum::<usize>();
                edges.splice(index + 1..index + 1, more);
                Ok(node.split(self.page_size).into_iter().map(Node::into_edge).collect())
            }
        }
    }

    fn insert_into_leaf(&mut self, node: &mut Node, item: Item) -> Result<Vec<Edge>, BoltError> {
        let Body::Leaf(items) = &mut node.body else { unreachable!("the caller matched a leaf") };
        let position = search(items, &item.key);
        let last = items.len();
        self.rightmost &= position == Err(last) || position == Ok(last.wrapping_sub(1));
        match position {
            Ok(index) => {
                let old = &mut items[index];
                if old.is_bucket() != item.is_bucket() {
                    return Err(incompatible(&item.key));
                }
                node.size = node.size - old.size() + item.size();
                // The old key is kept: it is equal, and may share the buffer of the page.
                old.value = item.value;
            }
            Err(index) if index == last && self.rightmost => return Ok(self.append_to_leaf(node, item)),
            Err(index) => {
                node.size += item.size();
                items.insert(index, item);
            }
        }
        Ok(node.split(self.page_size).into_iter().map(Node::into_edge).collect())
    }
}

/// Removes `key` from the subtree `child`, which remains unchanged if the key does not exist. Empty nodes
/// below `child` are removed; `child` itself may become empty.
fn remove_from_child(
    child: &mut Child,
    base: &Snapshot,
    key: &[u8],
    orphans: &mut Vec<Run>,
    level: usize,
) -> Result<Removed, BoltError> {
    check_depth(level)?;
    match child {
        Child::Dirty(node) => remove(node, base, key, orphans, level),
        Child::Clean(id) => {
            let page = match base.store().page_to_delete_from(*id, key, base.meta().high_water)? {
                DeleteFrom::Page(page) => page,
                DeleteFrom::Leaf(run) => {
                    let empty = Node { replaces: Some(run), shrunk: true, ..Node::leaf(Vec::new()) };
                    *child = Child::Dirty(Box::new(empty));
                    return Ok(Removed::Entry);
                }
            };
            if page.is_leaf() && page.search(key).is_err() {
                return Ok(Removed::Nothing);
            }
            let mut node = Node::from_page(&page, base.store().page_size);
            let removed = remove(&mut node, base, key, orphans, level)?;
            if removed == Removed::Entry {
                *child = Child::Dirty(Box::new(node));
            }
            Ok(removed)
        }
    }
}

fn remove(
    node: &mut Node,
    base: &Snapshot,
    key: &[u8],
    orphans: &mut Vec<Run>,
    level: usize,
) -> Result<Removed, BoltError> {
    match &mut node.body {
        Body::Leaf(items) => {
            let Ok(index) = search(items, key) else { return Ok(Removed::Nothing) };
            if items[index].is_bucket() {
                return Err(incompatible(key));
            }
            node.size -= items.remove(index).size();
        }
        Body::Branch(edges) => {
            if edges.is_empty() {
                return Ok(Removed::Nothing);
            }
            let index = child_index(edges, key);
            let child = &mut edges[index].child;
            if remove_from_child(child, base, key, orphans, level + 1)? == Removed::Nothing {
                return Ok(Removed::Nothing);
            }
            if let Child::Dirty(below) = child
                && below.count() == 0
            {
                orphans.extend(below.replaces);
                node.size -= edges.remove(index).size();
            }
        }
    }
    node.shrunk = true;
    Ok(Removed::Entry)
}

fn find_clean(base: &Snapshot, id: PageId, key: &[u8]) -> Result<Option<Item>, BoltError> {
    let leaf = base.leaf_of(&BucketRoot::Page(id), key)?;
    Ok(leaf.search(key).ok().map(|index| Item {
        key: leaf.key_bytes(index),
        value: leaf.value_bytes(index),
        flags: leaf.flags(index),
    }))
}

/// Whether the path to `key` contains the unchanged page `target`.
fn leads_to(root: &Child, base: &Snapshot, key: &[u8], target: PageId) -> Result<bool, BoltError> {
    let mut child = root;
    let mut id = loop {
        match child {
            Child::Clean(id) => break *id,
            Child::Dirty(node) => match &node.body {
                Body::Leaf(_) => return Ok(false),
                Body::Branch(edges) if edges.is_empty() => return Ok(false),
                Body::Branch(edges) => child = &edges[child_index(edges, key)].child,
            },
        }
    };
    for _ in 0..TREE_DEPTH_MAX {
        if id == target {
            return Ok(true);
        }
        let page: Arc<Page> = base.page(id)?;
        if page.is_leaf() {
            return Ok(false);
        }
        id = page.child(page.child_index(key));
    }
    Err(BoltError::corrupt(id, "tree is too deep"))
}
