//! Bulk updates. Consecutive ascending keys in the same leaf share one descent of the tree.

use std::iter::Peekable;

use super::{Head, Node, Packed, Stats, Tree, upsert_leaf};

/// The separator after a subtree, as an inner node's separators and a position in them; `None` at the end of the tree.
type End<'a> = Option<(&'a Packed, usize)>;

impl Tree {
    /// Like [`Tree::upsert`] for each key in turn, but faster if they are mostly sorted. `update` also receives the
    /// item paired with the key.
    pub(in crate::index) fn upsert_all<'k, T>(
        &mut self,
        changes: impl Iterator<Item = (&'k [u8], T)>,
        mut update: impl FnMut(T, Option<Head>) -> Head,
    ) {
        let mut changes = changes.peekable();
        while let Some(first) = changes.next() {
            let (change, last) = self.root.upsert_run(first, &mut changes, None, &mut update);
            self.changed(&change, last);
        }
    }
}

impl Node {
    /// Applies the change `first` and the following changes for the same leaf, until the leaf is too large. Returns the
    /// change of the totals, and the last key.
    fn upsert_run<'k, T>(
        &mut self,
        first: (&'k [u8], T),
        more: &mut Peekable<impl Iterator<Item = (&'k [u8], T)>>,
        end: End<'_>,
        update: &mut impl FnMut(T, Option<Head>) -> Head,
    ) -> (Stats, &'k [u8]) {
        if let Node::Inner(inner) = self {
            let child = inner.child_of(first.0);
            let end = if child < inner.separators.len() { Some((&inner.separators, child)) } else { end };
            let (change, last) = inner.children[child].upsert_run(first, more, end, update);
            inner.changed(child, &change, last);
            return (change, last);
        }
        let mut total = Stats::default();
        let mut last = first.0;
        let mut next = Some(first);
        while let (Node::Leaf(leaf), Some((key, with))) = (&mut *self, next) {
            total.add(&upsert_leaf(leaf, key, |head| update(with, head)));
            last = key;
            let fits = |next: &[u8]| next >= key && end.is_none_or(|(of, at)| of.is_before(next, at));
            next = more.next_if(|(next, _)| !self.is_too_large() && fits(next));
        }
        (total, last)
    }
}
