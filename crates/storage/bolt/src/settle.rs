//! Prepares a tree for a commit: merges small nodes, splits large ones, and corrects the keys in branches.

use crate::{
    error::BoltError,
    format::{PAGE_HEADER_LEN, Run},
    node::{BRANCH_CHILDREN_MIN, Body, Child, Edge, Node},
    snapshot::Snapshot,
    tree::{Tree, dirty},
};

/// A changed node that fills less than `1 / SMALL_PART` of a page is merged even if its neighbour must be read first
/// (25 % in bbolt by default).
const SMALL_PART: usize = 4;

/// Changes a tree into the form in which it can be written.
///
/// # Errors
/// Fails if a neighbour cannot be loaded for a necessary merge. The tree remains valid and complete.
pub(crate) fn settle(tree: &mut Tree, base: &Snapshot) -> Result<(), BoltError> {
    let page_size = base.store().page_size;
    let Child::Dirty(root) = &mut tree.root else { return Ok(()) };
    let mut settler = Settler { base, page_size, orphans: &mut tree.orphans };
    let settled = settler.node(root);
    if !root.is_leaf() {
        let more = root.split(page_size);
        if !more.is_empty() {
            tree.grow_root(more.into_iter().map(Node::into_edge).collect());
        }
    }
    collapse_root(tree);
    settled
}

/// A root branch with a single child is replaced by that child.
fn collapse_root(tree: &mut Tree) {
    loop {
        let Child::Dirty(root) = &mut tree.root else { return };
        let Body::Branch(edges) = &mut root.body else { return };
        if edges.len() > 1 {
            return;
        }
        let only = edges.pop().expect("a branch has a child");
        tree.orphans.extend(root.replaces);
        tree.root = only.child;
    }
}

struct Settler<'a> {
    base: &'a Snapshot,
    page_size: usize,
    orphans: &'a mut Vec<Run>,
}

impl Settler<'_> {
    /// Prepares everything below `node`. The node itself may still be too large or too small.
    fn node(&mut self, node: &mut Node) -> Result<(), BoltError> {
        let Body::Branch(edges) = &mut node.body else { return Ok(()) };
        let mut result = Ok(());
        let mut has_shrunk = false;
        for edge in edges.iter_mut() {
            if let Child::Dirty(child) = &mut edge.child {
                result = result.and(self.node(child));
                has_shrunk |= child.shrunk;
                let first = child.first_key().expect("only the root of a tree may be empty");
                if edge.key != *first {
                    edge.key = first.clone();
                }
            }
        }
        if has_shrunk {
            self.merge_changed(edges);
        }
        result = result.and(self.merge_small(edges));
        split_large(edges, self.page_size);
        // The size is updated even after an error, because it must always be correct.
        node.size = PAGE_HEADER_LEN + edges.iter().map(Edge::size).sum::<usize>();
        result
    }

    /// Merges neighbouring leaves that are both changed and fit on one page, if entries were removed from
    /// either.
    fn merge_changed(&mut self, edges: &mut Vec<Edge>) {
        let mut kept: Vec<Edge> = Vec::with_capacity(edges.len());
        for edge in edges.drain(..) {
            match (kept.last_mut().map(|left| &mut left.child), edge.child) {
                (Some(Child::Dirty(left)), Child::Dirty(right)) if self.worth_merging(left, &right) => {
                    self.orphans.extend(right.replaces);
                    left.absorb(*right);
                }
                (_, child) => kept.push(Edge { key: edge.key, child }),
            }
        }
        *edges = kept;
    }

    fn worth_merging(&self, left: &Node, right: &Node) -> bool {
        (left.shrunk || right.shrunk)
            && left.is_leaf()
            && right.is_leaf()
            && left.size + right.size - PAGE_HEADER_LEN <= self.page_size
    }

    /// Merges very small nodes with a neighbour, even if the neighbour must be read first.
    fn merge_small(&mut self, edges: &mut Vec<Edge>) -> Result<(), BoltError> {
        let mut index = 0;
        while index < edges.len() && edges.len() > 1 {
            let need = self.need(&edges[index].child);
            let left = if index > 0 { index - 1 } else { index };
            let merged = match need {
                Need::None => false,
                Need::Optional => self.merge_if_fits(edges, left).unwrap_or(false),
                Need::Required => {
                    self.merge(edges, left)?;
                    true
                }
            };
            // The merged node is checked again.
            index = if merged { left } else { index + 1 };
        }
        Ok(())
    }

    fn need(&self, child: &Child) -> Need {
        match child {
            Child::Dirty(node) if !node.is_leaf() && node.count() < BRANCH_CHILDREN_MIN => Need::Required,
            Child::Dirty(node) if node.shrunk && node.size * SMALL_PART < self.page_size => Need::Optional,
            _ => Need::None,
        }
    }

    /// Merges children `left` and `left + 1` if both fit on one page. Skipped if one of them cannot be read.
    fn merge_if_fits(&mut self, edges: &mut Vec<Edge>, left: usize) -> Result<bool, BoltError> {
        let a = self.size_of(&edges[left].child)?;
        let b = self.size_of(&edges[left + 1].child)?;
        let fits = a.0 == b.0 && a.1 + b.1 - PAGE_HEADER_LEN <= self.page_size;
        if fits {
            self.merge(edges, left)?;
        }
        Ok(fits)
    }

    /// Whether it is a leaf, and its length on disk.
    fn size_of(&self, child: &Child) -> Result<(bool, usize), BoltError> {
        Ok(match child {
            Child::Dirty(node) => (node.is_leaf(), node.size),
            Child::Clean(id) => {
                let page = self.base.page(*id)?;
                (page.is_leaf(), page.used_len())
            }
        })
    }

    /// Merges children `left` and `left + 1`. A merged branch is prepared again, because its children may
    /// have new neighbours. The result may be larger than a page; the caller then splits it.
    fn merge(&mut self, edges: &mut Vec<Edge>, left: usize) -> Result<(), BoltError> {
        let right_is_leaf = dirty(&mut edges[left + 1].child, self.base)?.is_leaf();
        let node = dirty(&mut edges[left].child, self.base)?;
        if node.is_leaf() != right_is_leaf {
            let page = node.replaces.map_or(0, |run| run.start);
            return Err(BoltError::corrupt(page, "leaves of one bucket are at different depths"));
        }
        let Child::Dirty(right) = edges.remove(left + 1).child else {
            unreachable!("it was just made dirty")
        };
        let Child::Dirty(node) = &mut edges[left].child else { unreachable!("it was just made dirty") };
        self.orphans.extend(right.replaces);
        node.absorb(*right);
        if let Body::Branch(below) = &mut node.body {
            let merged = self.merge_small(below);
            split_large(below, self.page_size);
            node.size = PAGE_HEADER_LEN + below.iter().map(Edge::size).sum::<usize>();
            merged?;
        }
        Ok(())
    }
}

enum Need {
    None,
    /// Merging is useful, but not necessary.
    Optional,
    /// Merging is necessary, because bbolt cannot work with the node otherwise.
    Required,
}

/// Splits changed children that are larger than their page.
fn split_large(edges: &mut Vec<Edge>, page_size: usize) {
    let mut index = 0;
    while index < edges.len() {
        let more = match &mut edges[index].child {
            // Leaves are split when entries are added, and some are intentionally longer than a page.
            Child::Dirty(node) if !node.is_leaf() => node.split(page_size),
            _ => Vec::new(),
        };
        let count = more.len();
        if count > 0 {
            edges.splice(index + 1..index + 1, more.into_iter().map(Node::into_edge));
        }
        index += 1 + count;
    }
}
