//! The positions of all unused pages, free or waiting.

use crate::format::{PageId, Run};

/// Pages per bitmap word.
const WORD: u64 = 64;

/// A set of pages as a bitmap, because the set may consist of very many short runs, and a search for a used
/// page must skip them quickly. Allocation uses `FreeRuns` instead.
#[derive(Debug, Default)]
pub(crate) struct Unused {
    /// Page 0 is the lowest bit of the first word. Pages after the last word are not in the set.
    words: Vec<u64>,
}

impl Unused {
    pub(crate) fn insert(&mut self, run: Run) {
        let words = run.end().div_ceil(WORD) as usize;
        if self.words.len() < words {
            self.words.resize(words, 0);
        }
        for page in run.start..run.end() {
            self.words[(page / WORD) as usize] |= 1 << (page % WORD);
        }
    }

    pub(crate) fn remove(&mut self, run: Run) {
        for page in run.start..run.end() {
            if let Some(word) = self.words.get_mut((page / WORD) as usize) {
                *word &= !(1 << (page % WORD));
            }
        }
    }

    pub(crate) fn contains(&self, page: PageId) -> bool {
        self.word(page / WORD) >> (page % WORD) & 1 == 1
    }

    /// A hash of the pages below `end`. Each step can be reversed, so a difference in one word always shows.
    pub(crate) fn digest(&self, end: PageId) -> u64 {
        let last = self.word(end / WORD) & ((1 << (end % WORD)) - 1);
        let words = (0..end / WORD).map(|index| self.word(index)).chain([last]);
        words.fold(!end, |hash, word| (hash ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29))
    }

    fn word(&self, index: u64) -> u64 {
        self.words.get(index as usize).copied().unwrap_or(0)
    }

    /// The lowest page from which all pages up to `end` are in the set; `end` when the page before it is not.
    pub(crate) fn start(&self, end: PageId) -> PageId {
        let mut start = end;
        while start > 0 {
            let last = start - 1;
            let word = self.word(last / WORD);
            // Shifted so that `last` is the highest bit, and the low bits are filled with zeros.
            let from_last = word << (WORD - 1 - last % WORD);
            let found = u64::from(from_last.leading_ones());
            start -= found;
            if found <= last % WORD {
                break;
            }
        }
        start
    }

    /// The lowest page at or after `start` that is not in the set.
    pub(crate) fn end(&self, start: PageId) -> PageId {
        let mut end = start;
        while let Some(word) = self.words.get((end / WORD) as usize) {
            let bit = end % WORD;
            let found = u64::from((*word >> bit).trailing_ones());
            end += found;
            if bit + found < WORD {
                break;
            }
        }
        end
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn agrees_with_a_set_of_pages(ops in proptest::collection::vec((any::<bool>(), 0u64..200, 1u64..90), 1..20)) {
            let mut unused = Unused::default();
            let mut model: BTreeSet<PageId> = BTreeSet::new();
            for (insert, start, len) in ops {
                let run = Run { start, len };
                if insert {
                    unused.insert(run);
                    model.extend(start..run.end());
                } else {
                    unused.remove(run);
                    model.retain(|page| !(start..run.end()).contains(page));
                }
            }
            for page in 0..400u64 {
                let before = (0..page).rev().take_while(|other| model.contains(other)).count() as u64;
                prop_assert_eq!(unused.start(page), page - before);
                let behind = (page..400).take_while(|other| model.contains(other)).count() as u64;
                prop_assert_eq!(unused.end(page), page + behind);
            }
        }
    }
}
