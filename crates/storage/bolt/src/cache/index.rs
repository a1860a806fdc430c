//! Maps page numbers to values, as a hash table with linear probing. It is several times faster than an
//! ordered map, and in contrast to the standard library's hash map, its behaviour is deterministic.

use crate::format::PageId;

/// Marks an empty position. Page 0 is a meta page, which is never cached.
const EMPTY: PageId = 0;
const CAPACITY_MIN: usize = 16;

/// At most half full.
#[derive(Debug, Default)]
pub(super) struct PageIndex<T> {
    /// Length 0 or a power of two. Each page is next to its value, so that a look-up loads one cache line.
    entries: Vec<(PageId, T)>,
    len: usize,
}

impl<T: Default> PageIndex<T> {
    pub(super) fn find(&mut self, id: PageId) -> Option<&mut T> {
        let at = self.position(id)?;
        Some(&mut self.entries[at].1)
    }

    /// Adds a page that is not in the table.
    pub(super) fn insert(&mut self, id: PageId, value: T) {
        assert_ne!(id, EMPTY, "page 0 is not cached");
        if (self.len + 1) * 2 > self.entries.len() {
            self.grow();
        }
        let mut at = self.home(id);
        while self.entries[at].0 != EMPTY {
            at = self.after(at);
        }
        self.entries[at] = (id, value);
        self.len += 1;
    }

    pub(super) fn remove(&mut self, id: PageId) -> Option<T> {
        let mut hole = self.position(id)?;
        let value = std::mem::take(&mut self.entries[hole].1);
        // Moves later entries into the gap, unless they would then be before their home position. So no
        // tombstones are needed.
        let mut at = self.after(hole);
        while self.entries[at].0 != EMPTY {
            let home = self.home(self.entries[at].0);
            if self.distance(home, at) >= self.distance(hole, at) {
                self.entries.swap(hole, at);
                hole = at;
            }
            at = self.after(at);
        }
        self.entries[hole].0 = EMPTY;
        self.len -= 1;
        Some(value)
    }

    fn position(&self, id: PageId) -> Option<usize> {
        if self.entries.is_empty() {
            return None;
        }
        let mut at = self.home(id);
        loop {
            match self.entries[at].0 {
                EMPTY => return None,
                key if key == id => return Some(at),
                _ => at = self.after(at),
            }
        }
    }

    fn grow(&mut self) {
        let capacity = (self.entries.len() * 2).max(CAPACITY_MIN);
        let vacant = std::iter::repeat_with(|| (EMPTY, T::default())).take(capacity).collect();
        let entries = std::mem::replace(&mut self.entries, vacant);
        self.len = 0;
        for (id, value) in entries {
            if id != EMPTY {
                self.insert(id, value);
            }
        }
    }

    fn home(&self, id: PageId) -> usize {
        // Fibonacci hashing, which spreads neighbouring pages.
        let mixed = id.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (mixed >> (64 - self.entries.len().ilog2())) as usize
    }

    fn after(&self, at: usize) -> usize {
        (at + 1) & (self.entries.len() - 1)
    }

    /// The distance from `from` forward to `to`.
    fn distance(&self, from: usize, to: usize) -> usize {
        to.wrapping_sub(from) & (self.entries.len() - 1)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn agrees_with_a_map(ops in proptest::collection::vec((any::<bool>(), 1_u64..60, 0_usize..1000), 1..300)) {
            let mut index = PageIndex::default();
            let mut model = BTreeMap::new();
            for (insert, id, position) in ops {
                if !insert {
                    prop_assert_eq!(index.remove(id), model.remove(&id));
                } else if let std::collections::btree_map::Entry::Vacant(vacant) = model.entry(id) {
                    index.insert(id, position);
                    vacant.insert(position);
                }
                prop_assert!((1..60).all(|id| index.find(id).copied() == model.get(&id).copied()));
            }
        }
    }
}
