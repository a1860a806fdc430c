//! Reads the values of several keys together.
//!
//! A single read waits for memory three times in a row: for the key's element header, for the key, and for
//! the value. This module performs the first two loads for all keys together, so that the waits overlap.

use std::sync::Arc;

use crate::{
    error::BoltError,
    page::{Page, Span, part_below},
    snapshot::Snapshot,
};

/// Maximum number of keys in a group. A CPU can have about this many loads in flight.
pub const GROUP_KEYS_MAX: usize = 16;

/// The leaves of some keys, if they are in memory.
#[derive(Debug, Default)]
pub struct Group {
    /// `None` for a key that seems to be on the same leaf as the previous key.
    leaves: [Option<Arc<Page>>; GROUP_KEYS_MAX],
    /// For each key, the position of its leaf, and its probable position within that leaf.
    locations: [Option<(usize, usize)>; GROUP_KEYS_MAX],
}

impl Snapshot {
    /// Prepares reads of the first [`GROUP_KEYS_MAX`] of `keys`; `None` marks a position that needs no read.
    /// Never waits for the disk, except to find the bucket.
    ///
    /// # Errors
    /// Like [`Snapshot::get`].
    pub fn group<K: AsRef<[u8]>>(
        &self,
        bucket: &str,
        keys: impl Iterator<Item = Option<K>>,
    ) -> Result<Group, BoltError> {
        let mut group = Group::default();
        let Some(root) = self.bucket(bucket.as_bytes())? else { return Ok(group) };
        let mut last: Option<(usize, Span)> = None;
        for (position, key) in keys.take(GROUP_KEYS_MAX).enumerate() {
            let Some(key) = key.as_ref().map(K::as_ref) else { continue };
            let (at, part) = match last.and_then(|(at, span)| Some((at, span.part_below(key)?))) {
                Some(near) => near,
                None => {
                    let found = self.leaf_near(&root, key, |id| Ok(self.store().cache.find(id)))?;
                    let Some((leaf, span)) = found else { continue };
                    group.leaves[position] = Some(leaf);
                    last = span.map(|span| (position, span));
                    (position, part_below(span, key))
                }
            };
            if let Some(leaf) = &group.leaves[at]
                && let Some(index) = leaf.guess(part)
            {
                leaf.prefetch_element(index);
                group.locations[position] = Some((at, index));
            }
        }
        for (leaf, index) in (0..GROUP_KEYS_MAX).filter_map(|position| group.location(position)) {
            os::prefetch::line(leaf.leaf_entry(index).key.as_ptr());
        }
        Ok(group)
    }
}

impl Group {
    /// The value of `key`, which was at `position` in the list of keys. `None` is inconclusive: its leaf may
    /// not have been in memory, or was guessed wrong.
    #[inline]
    pub fn value(&self, position: usize, key: &[u8]) -> Option<&[u8]> {
        let (leaf, index) = self.location(position)?;
        let value = leaf.value_near(key, Some(index))?;
        // The next value is prefetched while the caller copies this one.
        if let Some((leaf, index)) = self.location(position + 1) {
            os::prefetch::value(leaf.leaf_entry(index).value);
        }
        Some(value)
    }

    #[inline]
    fn location(&self, position: usize) -> Option<(&Page, usize)> {
        let (at, index) = (*self.locations.get(position)?)?;
        Some((self.leaves[at].as_deref()?, index))
    }
}
