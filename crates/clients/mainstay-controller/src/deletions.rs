//! Deleted keys that this process has not processed. A new leader finds all other work in its informers, but a deleted
//! key is no longer there.

use std::collections::BTreeMap;

use mainstay_client::Key;

/// Maximum number of keys. A process that does not lead cannot know which of them the leader has processed, so it keeps
/// the newest.
const KEYS_MAX: usize = 10_000;

/// The position of a deletion among all deletions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sequence(u64);

#[derive(Debug, Default)]
pub(crate) struct Deletions {
    /// Invariant: the two maps are inverses of each other.
    by_key: BTreeMap<Key, Sequence>,
    in_order: BTreeMap<Sequence, Key>,
    last: Sequence,
}

impl Deletions {
    pub(crate) fn add(&mut self, key: Key) {
        self.remove(&key, self.last);
        self.last.0 += 1;
        self.by_key.insert(key.clone(), self.last);
        self.in_order.insert(self.last, key);
        if self.in_order.len() > KEYS_MAX
            && let Some((_, oldest)) = self.in_order.pop_first()
        {
            self.by_key.remove(&oldest);
        }
    }

    /// The newest deletion. Work that starts now sees all deletions up to it.
    pub(crate) fn last(&self) -> Sequence {
        self.last
    }

    /// Removes a key that was processed, unless it has been deleted again after `seen`.
    pub(crate) fn remove(&mut self, key: &Key, seen: Sequence) {
        if let Some(sequence) = self.by_key.get(key).copied().filter(|sequence| *sequence <= seen) {
            self.by_key.remove(key);
            self.in_order.remove(&sequence);
        }
    }

    /// The keys, newest first: those are the least likely to have been processed by another leader.
    pub(crate) fn keys(&self) -> Vec<Key> {
        self.in_order.values().rev().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_only_settles_the_deletions_before_it() {
        let mut deletions = Deletions::default();
        deletions.add("a".into());
        deletions.add("b".into());
        let seen = deletions.last();
        deletions.add("a".into());
        assert_eq!(deletions.keys(), ["a", "b"].map(Key::from));
        deletions.remove(&"a".into(), seen);
        deletions.remove(&"b".into(), seen);
        assert_eq!(deletions.keys(), [Key::from("a")]);
    }

    #[test]
    fn the_oldest_keys_are_dropped() {
        let mut deletions = Deletions::default();
        (0..=KEYS_MAX).for_each(|number| deletions.add(number.to_string().into()));
        assert_eq!((deletions.keys().last(), deletions.by_key.len()), (Some(&"1".into()), KEYS_MAX));
    }
}
