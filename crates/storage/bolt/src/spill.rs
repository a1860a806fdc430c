//! Encodes changed nodes as pages, and assigns their positions in the file.

use bytes::Bytes;

use crate::{
    format::{
        BRANCH_FLAG, BUCKET_HEADER_LEN, ELEMENT_LEN, LEAF_FLAG, PAGE_HEADER_LEN, PageHeader, PageId, Run,
        Txid, inline_len_max, pages_for, put_u64,
    },
    node::{Body, Child, Edge, Item, Node},
    page::Page,
    space::Space,
    tree::Tree,
};

/// A page that a commit writes, including its overflow pages.
pub(crate) struct NewPage {
    pub(crate) run: Run,
    /// Has the length of the run.
    pub(crate) bytes: Vec<u8>,
}

/// The pages of one commit.
pub(crate) struct Spill<'a> {
    space: &'a mut Space,
    txid: Txid,
    page_size: usize,
    /// In the order of allocation.
    pub(crate) pages: Vec<NewPage>,
}

impl<'a> Spill<'a> {
    pub(crate) fn new(space: &'a mut Space, txid: Txid, page_size: usize) -> Spill<'a> {
        Spill { space, txid, page_size, pages: Vec::new() }
    }

    /// Encodes the changed nodes below `tree`, children first, and marks it as unchanged. Returns its root
    /// page.
    pub(crate) fn tree(&mut self, tree: &mut Tree) -> PageId {
        self.release_orphans(tree);
        self.child(&mut tree.root)
    }

    fn release_orphans(&mut self, tree: &mut Tree) {
        for run in tree.orphans.drain(..) {
            self.space.release(run, self.txid);
        }
    }

    fn child(&mut self, child: &mut Child) -> PageId {
        let node = match child {
            Child::Clean(id) => return *id,
            Child::Dirty(node) => node,
        };
        if let Body::Branch(edges) = &mut node.body {
            edges.iter_mut().for_each(|edge| {
                self.child(&mut edge.child);
            });
        }
        let run = self.space.allocate(pages_for(node.size, self.page_size), self.txid);
        if let Some(old) = node.replaces.take() {
            self.space.release(old, self.txid);
        }
        let len = run.len as usize * self.page_size;
        let mut bytes = Vec::with_capacity(len);
        encode(node, run, &mut bytes);
        bytes.resize(len, 0);
        self.pages.push(NewPage { run, bytes });
        *child = Child::Clean(run.start);
        run.start
    }

    /// The value of a bucket's entry after its pages were encoded: a header, followed by the page if the
    /// bucket is small enough to be inline.
    pub(crate) fn bucket_entry(&mut self, tree: &mut Tree) -> Bytes {
        let inline = match &tree.root {
            Child::Dirty(node) if fits_inline(node, self.page_size) => Some(node.size),
            _ => None,
        };
        let Some(size) = inline else {
            let root = self.tree(tree);
            return Bytes::from(bucket_header(root, tree.sequence));
        };
        self.release_orphans(tree);
        let Child::Dirty(node) = &mut tree.root else { unreachable!("it was matched above") };
        if let Some(old) = node.replaces.take() {
            self.space.release(old, self.txid);
        }
        let mut value = bucket_header(0, tree.sequence);
        value.reserve_exact(size);
        encode(node, Run { start: 0, len: 1 }, &mut value);
        let value = Bytes::from(value);
        // The node is kept, but releases the buffers of its keys and values.
        **node = Node::from_inline_page(&Page::trusted(0, value.slice(BUCKET_HEADER_LEN..)));
        value
    }
}

/// The number of pages that the changed nodes of a tree need.
pub(crate) fn dirty_pages(child: &Child, page_size: usize) -> u64 {
    let Child::Dirty(node) = child else { return 0 };
    let below = match &node.body {
        Body::Leaf(_) => 0,
        Body::Branch(edges) => edges.iter().map(|edge| dirty_pages(&edge.child, page_size)).sum(),
    };
    below + pages_for(node.size, page_size)
}

/// The pages that the changed nodes of a tree replace.
pub(crate) fn replaced_runs(child: &Child, runs: &mut Vec<Run>) {
    let Child::Dirty(node) = child else { return };
    runs.extend(node.replaces);
    if let Body::Branch(edges) = &node.body {
        edges.iter().for_each(|edge| replaced_runs(&edge.child, runs));
    }
}

/// bbolt's rule for inline buckets: a single leaf of at most a quarter of a page, without nested buckets.
pub(crate) fn fits_inline(node: &Node, page_size: usize) -> bool {
    match &node.body {
        Body::Leaf(items) => node.size <= inline_len_max(page_size) && !items.iter().any(Item::is_bucket),
        Body::Branch(_) => false,
    }
}

fn bucket_header(root: PageId, sequence: u64) -> Vec<u8> {
    let mut value = vec![0; BUCKET_HEADER_LEN];
    put_u64(&mut value, 0, root);
    put_u64(&mut value, 8, sequence);
    value
}

/// Appends a node encoded as a page, without trailing zeros. Its children must be unchanged.
fn encode(node: &Node, run: Run, page: &mut Vec<u8>) {
    let start = page.len();
    let count = u16::try_from(node.count()).expect("a node is split long before it has 65,536 entries");
    let flags = if node.is_leaf() { LEAF_FLAG } else { BRANCH_FLAG };
    let overflow = u32::try_from(run.len - 1).expect("a value has at most 2^31 bytes");
    let mut header = [0; PAGE_HEADER_LEN];
    PageHeader { id: run.start, flags, count, overflow }.write(&mut header);
    page.extend_from_slice(&header);
    match &node.body {
        Body::Leaf(items) => encode_items(items, page),
        Body::Branch(edges) => encode_edges(edges, page),
    }
    assert_eq!(page.len() - start, node.size, "a node's size is kept with every change");
}

fn encode_items(items: &[Item], page: &mut Vec<u8>) {
    // From the start of an element to its key.
    let mut distance = items.len() * ELEMENT_LEN;
    for Item { key, value, flags } in items {
        let element = [*flags, length(distance), length(key.len()), length(value.len())];
        page.extend_from_slice(element.map(u32::to_le_bytes).as_flattened());
        distance += key.len() + value.len();
        distance -= ELEMENT_LEN;
    }
    for Item { key, value, .. } in items {
        page.extend_from_slice(key);
        page.extend_from_slice(value);
    }
}

fn encode_edges(edges: &[Edge], page: &mut Vec<u8>) {
    let mut distance = edges.len() * ELEMENT_LEN;
    for Edge { key, child } in edges {
        let Child::Clean(below) = child else { unreachable!("children are spilled first") };
        let lengths = [length(distance), length(key.len())];
        page.extend_from_slice(lengths.map(u32::to_le_bytes).as_flattened());
        page.extend_from_slice(&below.to_le_bytes());
        distance += key.len();
        distance -= ELEMENT_LEN;
    }
    edges.iter().for_each(|edge| page.extend_from_slice(&edge.key));
}

fn length(len: usize) -> u32 {
    u32::try_from(len).expect("keys and values are bounded when applied")
}
