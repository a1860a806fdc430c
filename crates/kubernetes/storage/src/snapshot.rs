//! States of the cache. They never change, and cloning them is cheap.

use std::sync::Arc;

use mainstay_client::{Entry, Key, Revision};

use crate::{
    keys::{end_of, resource_prefix},
    object::Object,
    tree::Tree,
};

/// The objects of one resource.
#[derive(Clone, Debug, Default)]
pub struct Objects {
    pub(crate) tree: Tree,
    pub(crate) last_change: Revision,
}

impl Objects {
    /// A revision that advances with each change to these objects.
    pub fn last_change(&self) -> Revision {
        self.last_change
    }

    /// Whether the two are copies of one state.
    pub fn is_same(&self, other: &Objects) -> bool {
        self.tree.is_same(&other.tree)
    }

    /// The object with a key.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&Arc<Object>> {
        self.tree.get(key.as_ref())
    }

    /// A copy that contains only this key.
    pub fn only(&self, key: &str) -> Objects {
        let mut tree = Tree::default();
        self.get(key).and_then(|object| tree.insert(Arc::clone(object)));
        Objects { tree, last_change: self.last_change }
    }

    /// The objects whose keys begin with `prefix` and are not less than `start`, sorted by key.
    pub fn range<'a>(
        &'a self,
        prefix: &'a [u8],
        start: &[u8],
    ) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        self.tree.from(start.max(prefix)).take_while(move |object| object.key.starts_with(prefix))
    }

    /// The length of [`Objects::range`], in logarithmic time. The prefix ends with a slash.
    pub fn count(&self, prefix: &[u8], start: &[u8]) -> usize {
        self.tree.rank(&end_of(prefix)).saturating_sub(self.tree.rank(start.max(prefix)))
    }

    /// Calls `changed` with the old and the new object of each key that has changed since an older state. The running
    /// time depends on the number of changes, and barely on the number of objects.
    pub fn changes_since<'a>(
        &'a self,
        older: &'a Objects,
        mut changed: impl FnMut(Option<&'a Object>, Option<&'a Object>),
    ) {
        self.tree.compare(&older.tree, &mut changed);
    }
}

/// Objects by the key prefix of their resource.
pub(crate) type Resources = rpds::RedBlackTreeMapSync<Key, Objects>;

/// All objects at one revision.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub(crate) revision: Revision,
    /// The length of the prefix of all keys.
    pub(crate) root: usize,
    /// A resource without objects does not stay in this map for long.
    pub(crate) resources: Resources,
}

impl Snapshot {
    /// The revision of this state.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The objects of the resource that a key or a prefix belongs to.
    pub fn objects(&self, key: impl AsRef<[u8]>) -> Objects {
        self.find(key.as_ref()).cloned().unwrap_or_default()
    }

    fn find(&self, key: &[u8]) -> Option<&Objects> {
        self.resources.get(resource_prefix(self.root, key))
    }

    /// The entry of a key.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&Entry> {
        self.find(key.as_ref())?.get(key).map(|object| &***object)
    }

    /// The entries of one resource whose keys begin with `prefix`, sorted by key.
    pub fn prefix<'a>(&'a self, prefix: &'a (impl AsRef<[u8]> + ?Sized)) -> impl Iterator<Item = &'a Entry> {
        let prefix = prefix.as_ref();
        self.find(prefix)
            .into_iter()
            .flat_map(|objects| objects.range(prefix, prefix))
            .map(|object| &***object)
    }

    /// The entries of all resources.
    pub fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.resources.values().flat_map(|objects| objects.tree.from(&[])).map(|object| &***object)
    }

    /// Whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }
}
