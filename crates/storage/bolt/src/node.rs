//! Tree nodes in memory, which contain the changes since the last commit.

use bytes::Bytes;

use crate::{
    format::{BUCKET_ELEMENT_FLAG, ELEMENT_LEN, PAGE_HEADER_LEN, PageId, Run, pages_for},
    page::Page,
};

/// Maximum length in pages of a leaf that is filled by appending, if it has more than one entry.
const APPENDED_PAGES_MAX: usize = 4;
/// Minimum number of children of a branch. bbolt's rebalancing requires it.
pub(crate) const BRANCH_CHILDREN_MIN: usize = 2;

/// An entry of a leaf. Key and value share the buffer of the caller of `apply`, or of the page that they come
/// from.
#[derive(Clone, Debug)]
pub(crate) struct Item {
    pub(crate) key: Bytes,
    pub(crate) value: Bytes,
    pub(crate) flags: u32,
}

impl Item {
    pub(crate) fn is_bucket(&self) -> bool {
        self.flags & BUCKET_ELEMENT_FLAG != 0
    }

    /// Its size on a page in bytes.
    pub(crate) fn size(&self) -> usize {
        ELEMENT_LEN + self.key.len() + self.value.len()
    }
}

/// A reference to a child of a branch.
#[derive(Debug)]
pub(crate) struct Edge {
    /// Not greater than any key under `child`, and greater than all keys under the previous child. When a
    /// branch is written, this is exactly the first key under `child`, because bbolt expects that.
    pub(crate) key: Bytes,
    pub(crate) child: Child,
}

impl Edge {
    pub(crate) fn size(&self) -> usize {
        ELEMENT_LEN + self.key.len()
    }
}

/// A subtree, either unchanged in the file, or changed.
#[derive(Debug)]
pub(crate) enum Child {
    Clean(PageId),
    Dirty(Box<Node>),
}

#[derive(Debug)]
pub(crate) enum Body {
    Leaf(Vec<Item>),
    Branch(Vec<Edge>),
}

/// A changed page.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) body: Body,
    /// Length on disk. Invariant: page header + sizes of all entries.
    pub(crate) size: usize,
    /// The pages that this node replaces. They are freed when it is written.
    pub(crate) replaces: Option<Run>,
    /// Whether an entry was removed, so that the node may have to be merged.
    pub(crate) shrunk: bool,
}

impl Node {
    pub(crate) fn leaf(items: Vec<Item>) -> Node {
        let size = PAGE_HEADER_LEN + items.iter().map(Item::size).sum::<usize>();
        Node { body: Body::Leaf(items), size, replaces: None, shrunk: false }
    }

    pub(crate) fn branch(edges: Vec<Edge>) -> Node {
        let size = PAGE_HEADER_LEN + edges.iter().map(Edge::size).sum::<usize>();
        Node { body: Body::Branch(edges), size, replaces: None, shrunk: false }
    }

    /// A changeable copy of a page in the file.
    pub(crate) fn from_page(page: &Page, page_size: usize) -> Node {
        Node { replaces: Some(page.run(page_size)), ..Node::from_inline_page(page) }
    }

    /// A changeable copy of an inline page, which is part of a bucket's entry.
    pub(crate) fn from_inline_page(page: &Page) -> Node {
        let all = 0..page.count();
        if page.is_leaf() {
            let item = |index| Item {
                key: page.key_bytes(index),
                value: page.value_bytes(index),
                flags: page.flags(index),
            };
            Node::leaf(all.map(item).collect())
        } else {
            let edge = |index| Edge { key: page.key_bytes(index), child: Child::Clean(page.child(index)) };
            Node::branch(all.map(edge).collect())
        }
    }

    pub(crate) fn is_leaf(&self) -> bool {
        matches!(self.body, Body::Leaf(_))
    }

    pub(crate) fn count(&self) -> usize {
        match &self.body {
            Body::Leaf(items) => items.len(),
            Body::Branch(edges) => edges.len(),
        }
    }

    /// The first key; `None` for an empty leaf.
    pub(crate) fn first_key(&self) -> Option<&Bytes> {
        match &self.body {
            Body::Leaf(items) => items.first().map(|item| &item.key),
            Body::Branch(edges) => edges.first().map(|edge| &edge.key),
        }
    }

    /// A reference to this node for its parent. The node must not be empty.
    pub(crate) fn into_edge(self) -> Edge {
        let key = self.first_key().cloned().expect("only the root of a tree may be empty");
        Edge { key, child: Child::Dirty(Box::new(self)) }
    }

    /// Whether `item` may be appended to this leaf, or must begin the next one.
    ///
    /// Within one page, entries are appended while they fit. Large entries leave much of a page unused, so the leaf
    /// grows until at most an eighth of its space is wasted, up to [`APPENDED_PAGES_MAX`] pages.
    pub(crate) fn takes_appended(&self, item: &Item, page_size: usize) -> bool {
        let grown = self.size + item.size();
        if grown <= page_size || self.count() == 0 {
            return true;
        }
        let reserved = pages_for(self.size, page_size) as usize * page_size;
        let wasted = reserved - self.size;
        wasted * 8 > reserved && grown <= APPENDED_PAGES_MAX * page_size
    }

    /// Appends an entry to a leaf.
    pub(crate) fn push(&mut self, item: Item) {
        let Body::Leaf(items) = &mut self.body else { unreachable!("entries are in leaves") };
        self.size += item.size();
        items.push(item);
    }

    /// Splits off the entries from `at` on, as a new node.
    fn split_off(&mut self, at: usize) -> Node {
        let right = match &mut self.body {
            Body::Leaf(items) => Node::leaf(items.split_off(at)),
            Body::Branch(edges) => Node::branch(edges.split_off(at)),
        };
        self.size -= right.size - PAGE_HEADER_LEN;
        Node { shrunk: self.shrunk, ..right }
    }

    /// Splits a node that is too large for its page into halves, until each fits or cannot be split. Returns
    /// the nodes to the right of this one, in order.
    pub(crate) fn split(&mut self, page_size: usize) -> Vec<Node> {
        let entries_min = if self.is_leaf() { 1 } else { BRANCH_CHILDREN_MIN };
        if self.size <= page_size || self.count() < 2 * entries_min {
            return Vec::new();
        }
        let at = self.middle().clamp(entries_min, self.count() - entries_min);
        let mut right = self.split_off(at);
        let mut nodes = self.split(page_size);
        let further = right.split(page_size);
        nodes.push(right);
        nodes.extend(further);
        nodes
    }

    /// The entry that contains the middle of all bytes.
    fn middle(&self) -> usize {
        let mut left = PAGE_HEADER_LEN;
        let half = self.size / 2;
        let mut before_half = |size: usize| {
            left += size;
            left <= half
        };
        match &self.body {
            Body::Leaf(items) => items.iter().take_while(|item| before_half(item.size())).count(),
            Body::Branch(edges) => edges.iter().take_while(|edge| before_half(edge.size())).count(),
        }
    }

    /// Appends the entries of `right`, which must be a node of the same kind with greater keys.
    pub(crate) fn absorb(&mut self, right: Node) {
        self.size += right.size - PAGE_HEADER_LEN;
        self.shrunk |= right.shrunk;
        match (&mut self.body, right.body) {
            (Body::Leaf(items), Body::Leaf(more)) => items.extend(more),
            (Body::Branch(edges), Body::Branch(more)) => edges.extend(more),
            _ => unreachable!("a leaf and a branch were merged"),
        }
    }
}

/// The child for `key`.
pub(crate) fn child_index(edges: &[Edge], key: &[u8]) -> usize {
    edges.partition_point(|edge| edge.key[..] <= *key).saturating_sub(1)
}
