//! The keys that are attached to a lease.

use std::{
    collections::BTreeSet,
    ops::Bound::{Included, Unbounded},
    sync::Arc,
};

/// An attached key. Its bytes are shared between the lease and the key-to-lease map.
pub type Key = Arc<[u8]>;

/// The keys of a lease. Most leases have one key (a node heartbeat, a lock), which is stored inline. Some have a
/// thousand keys (Kubernetes events), which are stored in a tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Keys {
    /// No keys.
    #[default]
    None,
    /// One key.
    One(Key),
    /// Any number of keys. The set stays in this form when it shrinks. It is copied on write while a reader is listing
    /// it. The number is the total length of the keys.
    Many(Arc<BTreeSet<Key>>, usize),
}

impl Keys {
    /// Adds `key` if it is missing.
    pub(crate) fn insert(&mut self, key: Key) {
        match self {
            Keys::None => *self = Keys::One(key),
            Keys::One(first) if *first == key => {}
            Keys::One(first) => {
                let bytes = first.len() + key.len();
                *self = Keys::Many(Arc::new(BTreeSet::from([first.clone(), key])), bytes);
            }
            Keys::Many(set, bytes) => {
                let len = key.len();
                if Arc::make_mut(set).insert(key) {
                    *bytes += len;
                }
            }
        }
    }

    /// Removes `key` if it exists.
    pub(crate) fn remove(&mut self, key: &[u8]) {
        match self {
            Keys::None => {}
            Keys::One(only) => {
                if **only == *key {
                    *self = Keys::None;
                }
            }
            Keys::Many(set, bytes) => {
                if Arc::make_mut(set).remove(key) {
                    *bytes -= key.len();
                }
            }
        }
    }

    /// The number of keys.
    pub(crate) fn len(&self) -> usize {
        match self {
            Keys::None => 0,
            Keys::One(_) => 1,
            Keys::Many(set, _) => set.len(),
        }
    }

    /// The total length of the keys.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Keys::None => 0,
            Keys::One(key) => key.len(),
            Keys::Many(_, bytes) => *bytes,
        }
    }

    /// The lowest key that is not below `from`.
    pub(crate) fn first(&self, from: &[u8]) -> Option<&Key> {
        match self {
            Keys::None => None,
            Keys::One(key) => (**key >= *from).then_some(key),
            Keys::Many(set, _) => set.range::<[u8], _>((Included(from), Unbounded)).next(),
        }
    }

    /// The keys in byte order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Key> {
        let (one, many) = match self {
            Keys::None => (None, None),
            Keys::One(key) => (Some(key), None),
            Keys::Many(set, _) => (None, Some(set.iter())),
        };
        one.into_iter().chain(many.into_iter().flatten())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grows_from_none_to_a_tree_in_byte_order() {
        let mut keys = Keys::default();
        for key in ["b", "b", "a", "c", "a"] {
            keys.insert(Key::from(key.as_bytes()));
        }
        keys.remove(b"b");
        keys.remove(b"absent");
        let left: Vec<&[u8]> = keys.iter().map(|key| &key[..]).collect();
        assert_eq!(left, [b"a", b"c"]);
        assert_eq!(keys.bytes(), 2);
        keys.remove(b"a");
        keys.remove(b"c");
        assert_eq!(keys.iter().count(), 0);

        let mut one = Keys::One(Key::from(&b"x"[..]));
        one.remove(b"y");
        assert_eq!(one.iter().count(), 1);
        one.remove(b"x");
        assert_eq!(one, Keys::None);
    }
}
