//! Prefetches the parts of the tree that the next changes need into the CPU cache.
//!
//! Applying a change incurs four cache misses in sequence: the leaf node, the leaf's slots, the key's entry, and the
//! key's older changes. This module takes each step for a whole group of keys, so that their loads overlap.

use std::ops::Range;

use super::{Head, Node, Tree};
use crate::limits::EXPECTED_KEYS_MAX;

impl Tree {
    /// Prefetches the entries of the first [`EXPECTED_KEYS_MAX`] of `keys`. Calls `found` with the entries that exist,
    /// and possibly with neighbours of missing keys.
    pub(in crate::index) fn prefetch(&self, keys: &[&[u8]], mut found: impl FnMut(Head)) {
        let mut nodes = [&self.root; EXPECTED_KEYS_MAX];
        let nodes = &mut nodes[..keys.len().min(EXPECTED_KEYS_MAX)];
        // All leaves are at the same depth.
        while let Some(Node::Inner(_)) = nodes.first() {
            for (node, key) in nodes.iter_mut().zip(keys) {
                let Node::Inner(inner) = node else { continue };
                let child = inner.child_of(key);
                *node = &inner.children[child];
                os::prefetch::value(*node);
                os::prefetch::value(&inner.stats[child]);
            }
        }
        let leaves = || {
            nodes.iter().filter_map(|node| match node {
                Node::Leaf(leaf) => Some(leaf),
                Node::Inner(_) => None,
            })
        };
        leaves().for_each(|leaf| leaf.prefetch_slots());
        let mut candidates: [Range<usize>; EXPECTED_KEYS_MAX] = Default::default();
        for ((leaf, key), candidates) in leaves().zip(keys).zip(&mut candidates) {
            *candidates = leaf.prefetch_entries(key);
        }
        for ((leaf, key), candidates) in leaves().zip(keys).zip(candidates) {
            let position = match candidates.len() {
                0 => None,
                1 => Some(candidates.start),
                _ => leaf.search(key).ok(),
            };
            position.into_iter().for_each(|position| found(Head::decode(leaf.payload(position))));
        }
    }
}
