//! An ordered, counted B+tree from key to [`Head`].
//!
//! Leaves and separators are [`Packed`]. For each child, an inner node has totals over the whole subtree
//! ([`Stats`]). They make counting O(log n), and allow a walk to skip subtrees without relevant entries.

mod ahead;
mod run;

use std::ops::ControlFlow;

use super::{
    packed::{Packed, common_len, insert_tight},
    record::Head,
};
use crate::{
    limits::{INNER_CHILDREN_MAX, LEAF_BYTES_MAX, LEAF_ENTRIES_MAX, NODE_ENTRIES_MIN},
    row::{framed_len, stored_len},
};

/// Totals over the entries of a subtree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Stats {
    /// Keys whose newest change is a put.
    pub(super) live: u64,
    /// Framed bytes ([`framed_len`]) of the newest rows of live keys.
    pub(super) framed: u64,
    /// Bytes ([`stored_len`]) of all other rows: older changes and tombstones.
    pub(super) history: u64,
    /// Entries with changes that compaction may remove: older changes, or a tombstone.
    pub(super) aged: u64,
    /// No entry in the subtree has a change with a greater main revision than this.
    pub(super) newest: i64,
}

impl Stats {
    #[inline]
    pub(super) fn of(head: &Head) -> Stats {
        let live = !head.record.tombstone;
        Stats {
            live: u64::from(live),
            framed: if live { framed_len(head.record.row_len) } else { 0 },
            history: head.older_bytes + if live { 0 } else { stored_len(head.record.row_len) },
            aged: u64::from(!live || head.older.is_some()),
            newest: head.record.rev.main,
        }
    }

    /// The change in the totals when an entry is replaced. The differences may be negative, so they wrap around.
    #[inline]
    fn change(old: &Stats, new: &Stats) -> Stats {
        Stats {
            live: new.live.wrapping_sub(old.live),
            framed: new.framed.wrapping_sub(old.framed),
            history: new.history.wrapping_sub(old.history),
            aged: new.aged.wrapping_sub(old.aged),
            newest: new.newest,
        }
    }

    /// Adds entries, or a [`change`](Stats::change). `newest` remains an upper bound.
    #[inline]
    fn add(&mut self, more: &Stats) {
        self.live = self.live.wrapping_add(more.live);
        self.framed = self.framed.wrapping_add(more.framed);
        self.history = self.history.wrapping_add(more.history);
        self.aged = self.aged.wrapping_add(more.aged);
        self.newest = self.newest.max(more.newest);
    }

    fn sum(parts: impl IntoIterator<Item = Stats>) -> Stats {
        let mut sum = Stats::default();
        parts.into_iter().for_each(|part| sum.add(&part));
        sum
    }
}

/// An entry visited by a walk.
pub(super) struct Entry<'a> {
    leaf: &'a Packed,
    position: usize,
    /// The payload in the leaf.
    pub(super) head: Head,
}

impl Entry<'_> {
    /// Writes the key into `key`.
    pub(super) fn read_key(&self, key: &mut Vec<u8>) {
        self.leaf.read_key(self.position, key);
    }
}

/// The B+tree; see the module documentation.
#[derive(Default)]
pub(super) struct Tree {
    root: Node,
    total: Stats,
}

enum Node {
    Leaf(Packed),
    Inner(Box<Inner>),
}

impl Default for Node {
    fn default() -> Node {
        Node::Leaf(Packed::default())
    }
}

/// Has at least two children, except during an operation.
struct Inner {
    /// `separators[i]` is greater than every key of child `i`, and not greater than those of child `i + 1`.
    /// Its payload is empty.
    separators: Packed,
    /// One per child.
    stats: Vec<Stats>,
    children: Vec<Node>,
}

impl Tree {
    /// Totals over all entries.
    pub(super) fn total(&self) -> &Stats {
        &self.total
    }

    /// The entry of `key`.
    pub(super) fn find(&self, key: &[u8]) -> Option<Head> {
        let mut node = &self.root;
        loop {
            match node {
                Node::Inner(inner) => node = &inner.children[inner.child_of(key)],
                Node::Leaf(leaf) => {
                    return leaf.search(key).ok().map(|position| Head::decode(leaf.payload(position)));
                }
            }
        }
    }

    /// Replaces the entry of `key` by the result of `update`, which gets the current one.
    pub(super) fn upsert(&mut self, key: &[u8], update: impl FnOnce(Option<Head>) -> Head) {
        let change = self.root.upsert(key, update);
        self.changed(&change, key);
    }

    /// Updates the totals after a change below the root. Splits the root if inserting `key` has made it too large.
    #[inline]
    fn changed(&mut self, change: &Stats, key: &[u8]) {
        self.total.add(change);
        if self.root.is_too_large() {
            let whole = std::mem::take(&mut self.root);
            let mut root =
                Inner { separators: Packed::default(), stats: vec![self.total], children: vec![whole] };
            root.split_child(0, key);
            self.root = Node::Inner(Box::new(root));
        }
    }

    /// Removes the entry of `key`, which must exist.
    pub(super) fn remove(&mut self, key: &[u8]) {
        let change = self.root.remove(key);
        self.total.add(&change);
        if let Node::Inner(inner) = &mut self.root
            && inner.children.len() == 1
        {
            self.root = inner.children.pop().expect("it has one child");
        }
    }

    /// Walks over the entries with `low <= key < high` (`None`: no limit) in key order.
    ///
    /// `whole` is called for each subtree that lies entirely within the range. If it returns `true`, the
    /// subtree is skipped.
    pub(super) fn walk(
        &self,
        low: Option<&[u8]>,
        high: Option<&[u8]>,
        whole: &mut impl FnMut(&Stats) -> bool,
        each: &mut impl FnMut(Entry<'_>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if low.is_none() && high.is_none() && whole(&self.total) {
            return ControlFlow::Continue(());
        }
        self.root.walk(low, high, whole, each)
    }

    /// Memory on the heap in bytes, without the allocator's overhead.
    pub(super) fn heap_bytes(&self) -> usize {
        self.root.heap_bytes()
    }
}

impl Node {
    /// Returns the change of the totals. The node may be too large afterwards.
    fn upsert(&mut self, key: &[u8], update: impl FnOnce(Option<Head>) -> Head) -> Stats {
        match self {
            Node::Leaf(leaf) => upsert_leaf(leaf, key, update),
            Node::Inner(inner) => {
                let child = inner.child_of(key);
                let change = inner.children[child].upsert(key, update);
                inner.changed(child, &change, key);
                change
            }
        }
    }

    fn is_too_large(&self) -> bool {
        match self {
            Node::Leaf(leaf) => {
                leaf.len() > LEAF_ENTRIES_MAX || (leaf.data_len() > LEAF_BYTES_MAX && leaf.len() > 1)
            }
            Node::Inner(inner) => inner.children.len() > INNER_CHILDREN_MAX,
        }
    }

    /// Splits off the right part, after `key` was added. Returns it with its separator.
    fn split(&mut self, key: &[u8]) -> (Vec<u8>, Node) {
        match self {
            Node::Leaf(leaf) => split_leaf(leaf, key),
            Node::Inner(inner) => inner.split(),
        }
    }

    /// Returns the change of the totals.
    fn remove(&mut self, key: &[u8]) -> Stats {
        match self {
            Node::Leaf(leaf) => {
                let position = leaf.search(key).expect("only keys that exist are removed");
                let old = Stats::of(&Head::decode(leaf.payload(position)));
                leaf.remove(position);
                Stats::change(&old, &Stats::default())
            }
            Node::Inner(inner) => inner.remove(key),
        }
    }

    fn walk(
        &self,
        low: Option<&[u8]>,
        high: Option<&[u8]>,
        whole: &mut impl FnMut(&Stats) -> bool,
        each: &mut impl FnMut(Entry<'_>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        match self {
            Node::Leaf(leaf) => {
                let index = |bound: &[u8]| leaf.search(bound).unwrap_or_else(|index| index);
                let last = high.map_or(leaf.len(), index);
                for position in low.map_or(0, index)..last {
                    each(Entry { leaf, position, head: Head::decode(leaf.payload(position)) })?;
                }
                ControlFlow::Continue(())
            }
            Node::Inner(inner) => inner.walk(low, high, whole, each),
        }
    }

    fn stats(&self) -> Stats {
        match self {
            Node::Leaf(leaf) => leaf_stats(leaf),
            Node::Inner(inner) => Stats::sum(inner.stats.iter().copied()),
        }
    }

    /// Number of entries in a leaf, or children.
    fn len(&self) -> usize {
        match self {
            Node::Leaf(leaf) => leaf.len(),
            Node::Inner(inner) => inner.children.len(),
        }
    }

    /// Appends the node `right`, whose keys start at `separator`. Both nodes must be of the same kind.
    fn append(&mut self, separator: &[u8], right: Node) {
        match (self, right) {
            (Node::Leaf(left), Node::Leaf(right)) => left.append(&right),
            (Node::Inner(left), Node::Inner(right)) => {
                left.separators.insert(left.separators.len(), separator, &[]);
                left.separators.append(&right.separators);
                left.stats.extend(right.stats);
                left.children.extend(right.children);
            }
            _ => unreachable!("all leaves are equally deep"),
        }
    }

    /// Whether this node and `right` fit into one.
    fn fits_with(&self, right: &Node) -> bool {
        match (self, right) {
            (Node::Leaf(left), Node::Leaf(right)) => {
                left.len() + right.len() <= LEAF_ENTRIES_MAX * 3 / 4
                    && left.data_len() + right.data_len() <= LEAF_BYTES_MAX / 2
            }
            _ => self.len() + right.len() <= INNER_CHILDREN_MAX * 3 / 4,
        }
    }

    fn heap_bytes(&self) -> usize {
        match self {
            Node::Leaf(leaf) => leaf.heap_bytes(),
            Node::Inner(inner) => {
                size_of::<Inner>()
                    + inner.separators.heap_bytes()
                    + inner.stats.capacity() * size_of::<Stats>()
                    + inner.children.capacity() * size_of::<Node>()
                    + inner.children.iter().map(Node::heap_bytes).sum::<usize>()
            }
        }
    }
}

impl Inner {
    /// The child for `key`.
    fn child_of(&self, key: &[u8]) -> usize {
        match self.separators.search(key) {
            Ok(position) => position + 1,
            Err(position) => position,
        }
    }

    /// Adds a change to a child's totals. Splits the child if inserting `key` has made it too large.
    #[inline]
    fn changed(&mut self, child: usize, change: &Stats, key: &[u8]) {
        self.stats[child].add(change);
        if self.children[child].is_too_large() {
            self.split_child(child, key);
        }
    }

    /// Splits a child to which `key` was added, and adds the right part after it.
    fn split_child(&mut self, child: usize, key: &[u8]) {
        let (separator, right) = self.children[child].split(key);
        let right_stats = right.stats();
        self.stats[child] = Stats::change(&right_stats, &self.stats[child]);
        insert_tight(&mut self.stats, child + 1, right_stats);
        insert_tight(&mut self.children, child + 1, right);
        self.separators.insert(child, &separator, &[]);
    }

    fn split(&mut self) -> (Vec<u8>, Node) {
        let at = self.children.len() / 2;
        let separators = self.separators.split_off(at);
        let separator = self.separators.key(at - 1);
        self.separators.remove(at - 1);
        let stats = self.stats.split_off(at);
        let children = self.children.split_off(at);
        self.stats.shrink_to_fit();
        self.children.shrink_to_fit();
        (separator, Node::Inner(Box::new(Inner { separators, stats, children })))
    }

    fn remove(&mut self, key: &[u8]) -> Stats {
        let child = self.child_of(key);
        let change = self.children[child].remove(key);
        self.stats[child].add(&change);
        if self.children[child].len() < NODE_ENTRIES_MIN {
            self.join_around(child);
        }
        change
    }

    /// Merges a small child with a neighbour if both fit into one node. Removes an empty child.
    fn join_around(&mut self, child: usize) {
        if self.children.len() == 1 {
            return;
        }
        let left = if child == 0 { 0 } else { child - 1 };
        let right = left + 1;
        if !self.children[left].fits_with(&self.children[right]) && self.children[child].len() > 0 {
            return;
        }
        let separator = self.separators.key(left);
        self.separators.remove(left);
        self.stats.remove(right);
        let right = self.children.remove(right);
        if self.children[left].len() == 0 {
            self.children[left] = right;
        } else if right.len() > 0 {
            self.children[left].append(&separator, right);
        }
        self.stats[left] = self.children[left].stats();
    }

    fn walk(
        &self,
        low: Option<&[u8]>,
        high: Option<&[u8]>,
        whole: &mut impl FnMut(&Stats) -> bool,
        each: &mut impl FnMut(Entry<'_>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let first = low.map_or(0, |low| self.child_of(low));
        let last = high.map_or(self.children.len() - 1, |high| self.child_of(high));
        for child in first..=last {
            let low = low.filter(|_| child == first);
            let high = high.filter(|_| child == last);
            if low.is_none() && high.is_none() && whole(&self.stats[child]) {
                continue;
            }
            self.children[child].walk(low, high, whole, each)?;
        }
        ControlFlow::Continue(())
    }
}

/// Returns the change of the totals.
fn upsert_leaf(leaf: &mut Packed, key: &[u8], update: impl FnOnce(Option<Head>) -> Head) -> Stats {
    match leaf.search(key) {
        Ok(position) => {
            let old = Head::decode(leaf.payload(position));
            let new = update(Some(old));
            leaf.set_payload(position, &new.encode());
            Stats::change(&Stats::of(&old), &Stats::of(&new))
        }
        Err(position) => {
            let new = update(None);
            leaf.insert(position, key, &new.encode());
            Stats::of(&new)
        }
    }
}

fn split_leaf(leaf: &mut Packed, key: &[u8]) -> (Vec<u8>, Node) {
    // An insert at the end is usually followed by more ascending keys. Splitting in the middle would then leave each
    // leaf half empty.
    let last = leaf.len() - 1;
    let at = if leaf.search(key) == Ok(last) { last } else { leaf.middle() };
    let right = leaf.split_off(at);
    let below = leaf.key(leaf.len() - 1);
    let mut separator = right.key(0);
    // The shortest separator greater than `below`. It is never longer than the first key of the right half.
    separator.truncate(common_len(&below, &separator) + 1);
    (separator, Node::Leaf(right))
}

fn leaf_stats(leaf: &Packed) -> Stats {
    Stats::sum((0..leaf.len()).map(|position| Stats::of(&Head::decode(leaf.payload(position)))))
}

#[cfg(test)]
mod tests;
