//! All keys at one revision.

use std::{ops::Bound, sync::Arc};

use mainstay_client::{Entry, Key, Revision, Value};

/// Keys and their entries. Clones share their unchanged parts.
pub(crate) type Map = rpds::RedBlackTreeMapSync<Key, Arc<Entry>>;

/// Copies an entry into its own memory. Otherwise it would keep the memory of the whole reply allocated.
pub(crate) fn alone(entry: &Entry) -> Entry {
    Entry { key: Key::from(&entry.key[..]), value: Value::from(&entry.value[..]), ..*entry }
}

/// All keys of a [`crate::Cache`] at one revision. It never changes, and cloning it is cheap.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub(crate) revision: Revision,
    pub(crate) restores: u64,
    pub(crate) map: Map,
}

impl Snapshot {
    /// The revision of this state.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// How many restores of the store to an earlier revision the cache had noticed. The revisions of two snapshots can
    /// only be compared if this number is the same.
    #[must_use]
    pub fn restores(&self) -> u64 {
        self.restores
    }

    /// The entry of a key, if it exists.
    #[must_use]
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&Entry> {
        self.map.get(key.as_ref()).map(Arc::as_ref)
    }

    /// The number of keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.map.size()
    }

    /// Whether there are no keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.map.is_empty()
    }

    /// All entries, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.map.values().map(Arc::as_ref)
    }

    /// All entries whose keys start with `prefix`, sorted by key.
    pub fn prefix<'a>(&'a self, prefix: &'a (impl AsRef<[u8]> + ?Sized)) -> impl Iterator<Item = &'a Entry> {
        let prefix = prefix.as_ref();
        let behind = self.map.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
        behind.map(|(_, entry)| entry.as_ref()).take_while(move |entry| entry.key.starts_with(prefix))
    }
}
