//! A set of free pages, stored as runs. It quickly finds the lowest run of a given length.

use std::collections::{BTreeMap, BTreeSet};

use crate::format::{PageId, Run};

/// One size class per power of two of the run length.
const CLASSES: usize = 64;
/// How many runs are examined in the size class where only some runs are long enough.
const CLASS_SCAN_MAX: usize = 64;

/// Disjoint runs, which are never adjacent.
#[derive(Debug)]
pub(crate) struct FreeRuns {
    len_by_start: BTreeMap<PageId, u64>,
    /// `classes[c]`: the starts of runs with lengths from `2^c` (inclusive) to `2^(c+1)` (exclusive).
    classes: Vec<BTreeSet<PageId>>,
    /// A bit for each class that contains runs.
    filled: u64,
    /// The length and start of each run.
    by_len: BTreeSet<(u64, PageId)>,
    pages: u64,
}

impl Default for FreeRuns {
    fn default() -> FreeRuns {
        FreeRuns {
            len_by_start: BTreeMap::new(),
            classes: vec![BTreeSet::new(); CLASSES],
            filled: 0,
            by_len: BTreeSet::new(),
            pages: 0,
        }
    }
}

impl FreeRuns {
    /// Adds pages that are not in the set, and merges them with adjacent runs.
    pub(crate) fn insert(&mut self, run: Run) {
        let Run { mut start, mut len } = run;
        if let Some((&before, &before_len)) = self.len_by_start.range(..start).next_back() {
            assert!(before + before_len <= start, "page {start} is freed twice");
            if before + before_len == start {
                self.unlink(before, before_len);
                (start, len) = (before, before_len + len);
            }
        }
        if let Some((&after, &after_len)) = self.len_by_start.range(start..).next() {
            assert!(after >= start + len, "page {after} is freed twice");
            if after == start + len {
                self.unlink(after, after_len);
                len += after_len;
            }
        }
        self.link(start, len);
    }

    /// Removes and returns `len` pages from the lowest run that is long enough.
    pub(crate) fn take(&mut self, len: u64) -> Option<PageId> {
        let start = self.lowest_fit(len)?;
        let found = self.len_by_start[&start];
        self.unlink(start, found);
        if found > len {
            self.link(start + len, found - len);
        }
        Some(start)
    }

    /// The start of the lowest run of at least `len` pages; `None` only when there is none. The size class of
    /// `len` may also contain shorter runs, and only its lowest few runs are examined. If none of them is
    /// long enough, the result is the shortest sufficient run, which may not be the lowest.
    pub(crate) fn lowest_fit(&self, len: u64) -> Option<PageId> {
        if len == 0 {
            return None;
        }
        let mixed = class_of(len);
        let fits = |start: &&PageId| self.len_by_start[*start] >= len;
        let in_mixed = self.classes[mixed].iter().take(CLASS_SCAN_MAX).find(fits).copied();
        let in_mixed = in_mixed.or_else(|| self.by_len.range((len, 0)..).next().map(|(_, start)| *start));
        let above =
            self.filled_from(mixed + 1).filter_map(|class| self.classes[class].first().copied()).min();
        match (in_mixed, above) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        }
    }

    /// The longest run that ends at or below `limit`; the lowest one if several are equally long.
    pub(crate) fn longest_below(&self, limit: PageId) -> Option<Run> {
        let below = self.len_by_start.range(..limit).map(|(start, len)| Run { start: *start, len: *len });
        below.filter(|run| run.end() <= limit).rev().max_by_key(|run| run.len)
    }

    /// Whether `page` is in a run.
    pub(crate) fn contains(&self, page: PageId) -> bool {
        self.len_by_start.range(..=page).next_back().is_some_and(|(start, len)| page < start + len)
    }

    /// Removes a run from the set.
    pub(crate) fn remove(&mut self, run: Run) {
        assert_eq!(self.len_by_start.get(&run.start), Some(&run.len), "no such free run");
        self.unlink(run.start, run.len);
    }

    /// The run that ends at `end`.
    pub(crate) fn tail(&self, end: PageId) -> Option<Run> {
        let (&start, &len) = self.len_by_start.range(..end).next_back()?;
        (start + len == end).then_some(Run { start, len })
    }

    /// Removes all pages from `start` on.
    pub(crate) fn remove_from(&mut self, start: PageId) {
        if let Some((&before, &len)) = self.len_by_start.range(..start).next_back()
            && before + len > start
        {
            self.unlink(before, len);
            self.link(before, start - before);
        }
        let beyond: Vec<(PageId, u64)> = self.len_by_start.range(start..).map(|(s, l)| (*s, *l)).collect();
        beyond.into_iter().for_each(|(start, len)| self.unlink(start, len));
    }

    /// The number of pages in the set.
    pub(crate) fn pages(&self) -> u64 {
        self.pages
    }

    /// The number of pages below `limit`. Counting stops soon after `enough`.
    pub(crate) fn pages_below(&self, limit: PageId, enough: u64) -> u64 {
        let mut pages = 0;
        for (start, len) in self.len_by_start.range(..limit) {
            pages += (*len).min(limit - start);
            if pages >= enough {
                break;
            }
        }
        pages
    }

    /// The classes from `first` on that contain runs.
    fn filled_from(&self, first: usize) -> impl Iterator<Item = usize> {
        let mut left = self.filled & u64::MAX.checked_shl(first as u32).unwrap_or(0);
        std::iter::from_fn(move || {
            let class = left.trailing_zeros() as usize;
            left &= left.wrapping_sub(1);
            (class < CLASSES).then_some(class)
        })
    }

    fn link(&mut self, start: PageId, len: u64) {
        self.len_by_start.insert(start, len);
        self.classes[class_of(len)].insert(start);
        self.filled |= 1 << class_of(len);
        self.by_len.insert((len, start));
        self.pages += len;
    }

    fn unlink(&mut self, start: PageId, len: u64) {
        self.len_by_start.remove(&start);
        let class = class_of(len);
        self.classes[class].remove(&start);
        if self.classes[class].is_empty() {
            self.filled &= !(1 << class);
        }
        self.by_len.remove(&(len, start));
        self.pages -= len;
    }
}

fn class_of(len: u64) -> usize {
    len.ilog2() as usize
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_run_after_many_short_ones_is_found() {
        let mut runs = FreeRuns::default();
        (0..100).for_each(|n| runs.insert(Run { start: n * 1000, len: 256 }));
        (100..200).for_each(|n| runs.insert(Run { start: n * 1000, len: 360 }));
        assert_eq!(runs.take(350), Some(100_000));
        assert_eq!(runs.take(361), None);
    }

    proptest! {
        #[test]
        fn agrees_with_a_set_of_pages(ops in proptest::collection::vec((any::<bool>(), 0u64..60, 1u64..9), 1..80)) {
            let mut runs = FreeRuns::default();
            let mut model: BTreeSet<PageId> = BTreeSet::new();
            for (insert, at, len) in ops {
                if insert {
                    if (at..at + len).any(|p| model.contains(&p)) {
                        continue;
                    }
                    runs.insert(Run { start: at, len });
                    model.extend(at..at + len);
                } else {
                    let expected = (0..80).find(|s| (*s..*s + len).all(|p| model.contains(&p)));
                    prop_assert_eq!(runs.lowest_fit(len), expected);
                    prop_assert_eq!(runs.take(len), expected);
                    (0..len).for_each(|i| { model.remove(&(expected.unwrap_or(1000) + i)); });
                }
                prop_assert_eq!(runs.pages(), model.len() as u64);
                let below = model.range(..30).count() as u64;
                prop_assert_eq!(runs.pages_below(30, u64::MAX), below);
                prop_assert_eq!(runs.pages_below(30, 4) >= 4, below >= 4);
            }
            runs.remove_from(25);
            model.retain(|p| *p < 25);
            prop_assert_eq!(runs.pages(), model.len() as u64);
            let tail = runs.tail(25).map_or(0, |run| run.len);
            prop_assert_eq!(tail, (0..25).rev().take_while(|p| model.contains(p)).count() as u64);
        }
    }
}
