//! Finds the most frequent names in a stream, in bounded memory (Metwally, Agrawal, El Abbadi: Efficient
//! Computation of Frequent and Top-k Elements in Data Streams, 2005).

use std::collections::BTreeMap;

/// Maximum number of names that are counted.
const NAMES_MAX: usize = 200;
/// Maximum length of a name in bytes. Longer names are truncated.
pub(crate) const NAME_BYTES_MAX: usize = 256;

/// The counts of a name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    /// An upper bound: a name that replaces another one inherits its count.
    pub(crate) count: u64,
    /// The number of writes since the name was added.
    pub(crate) writes: u64,
}

/// The counts of the most frequent names; see the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sketch {
    names: BTreeMap<Vec<u8>, Tally>,
}

impl Sketch {
    /// Counts a name. If the table is full, a new name replaces the least frequent one.
    pub(crate) fn add(&mut self, name: &[u8], weight: u64, writes: bool) {
        let name = &name[..name.len().min(NAME_BYTES_MAX)];
        if !self.names.contains_key(name) {
            let mut tally = Tally::default();
            if self.names.len() == NAMES_MAX
                && let Some((min, least_tally)) = self.names.iter().min_by_key(|(_, tally)| tally.count)
            {
                tally.count = least_tally.count;
                let min = min.clone();
                self.names.remove(&min);
            }
            self.names.insert(name.to_vec(), tally);
        }
        if let Some(tally) = self.names.get_mut(name) {
            tally.count += weight;
            tally.writes += if writes { weight } else { 0 };
        }
    }

    /// Up to `max` names, the most frequent first.
    pub(crate) fn top(&self, max: usize) -> Vec<(&[u8], Tally)> {
        let mut all: Vec<_> = self.names.iter().map(|(name, tally)| (name.as_slice(), *tally)).collect();
        all.sort_by_key(|(_, tally)| std::cmp::Reverse(tally.count));
        all.truncate(max);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frequent_names_stay_among_many_others() {
        let mut sketch = Sketch::default();
        for round in 0..10_000_u32 {
            sketch.add(b"hot", 1, true);
            sketch.add(&round.to_be_bytes(), 1, false);
        }
        assert_eq!(sketch.names.len(), NAMES_MAX);
        let (name, tally) = sketch.top(3)[0];
        assert_eq!((name, tally.writes), (&b"hot"[..], 10_000));
        assert!(tally.count >= 10_000);
    }

    #[test]
    fn names_are_cut() {
        let mut sketch = Sketch::default();
        sketch.add(&[b'x'; 5000], 1, false);
        assert_eq!(sketch.top(1)[0].0.len(), NAME_BYTES_MAX);
    }
}
