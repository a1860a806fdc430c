//! The space that keys occupy, with their history.

use std::ops::ControlFlow;

use types::KeyRange;

use crate::{Store, Usage};

impl Store {
    /// The space that a range occupies, without recent bytes. Takes O(log n).
    pub fn usage(&self, range: &KeyRange) -> Usage {
        let mut looks = usize::MAX;
        self.usage_in_part(range, i64::MAX, &mut looks).0
    }

    /// Like [`Store::usage`], and counts the rows after revision `since` as recent. For that it visits the parts of
    /// the index that have changed since, and reduces `looks` by the visited entries. If `looks` does not suffice,
    /// returns the key to continue with.
    pub fn usage_in_part(&self, range: &KeyRange, since: i64, looks: &mut usize) -> (Usage, Option<Vec<u8>>) {
        self.index.usage_in_part(range, since, looks)
    }

    /// Calls `each` for the keys of a range that occupy space, including deleted ones, in key order. Stops with the
    /// value of the first `Break`. `since` and `looks` are those of [`Store::usage_in_part`], but `each` decides when
    /// to stop: it gets what remains of `looks`.
    pub fn usage_by_key<T>(
        &self,
        range: &KeyRange,
        since: i64,
        looks: &mut usize,
        each: impl FnMut(&[u8], Usage, usize) -> ControlFlow<T>,
    ) -> Option<T> {
        self.index.usage_by_key(range, since, looks, each)
    }
}
