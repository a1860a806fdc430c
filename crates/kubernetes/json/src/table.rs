//! A map that is sorted by name, and is a plain list while it is small.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, btree_map},
    fmt, slice, vec,
};

/// The name of a member. Up to 24 bytes need no allocation.
pub type Key = compact_str::CompactString;

/// The most entries in a list. An insertion moves the entries behind it, so a longer list would take quadratic time.
const LIST_MAX: usize = 32;
/// The space of a new list. Most objects have no more members.
const FIRST_CAPACITY: usize = 4;

/// Values by name, in the order of their names' bytes.
#[derive(Clone)]
pub struct Table<V>(Form<V>);

#[derive(Clone)]
enum Form<V> {
    List(Vec<(Key, V)>),
    #[expect(clippy::box_collection, reason = "it keeps a table as small as a list")]
    Tree(Box<BTreeMap<Key, V>>),
}

/// Most names differ in their first byte, which is cheaper to compare than a call of `memcmp`.
#[inline]
fn order(one: &str, other: &str) -> Ordering {
    one.as_bytes().first().cmp(&other.as_bytes().first()).then_with(|| one.cmp(other))
}

#[inline]
fn position<V>(list: &[(Key, V)], name: &str) -> Option<usize> {
    let name = name.as_bytes();
    for (index, (own, _)) in list.iter().enumerate() {
        if own.len() == name.len() && own.as_bytes().first() == name.first() && own.as_bytes() == name {
            return Some(index);
        }
    }
    None
}

/// The index of a name, or the index at which it belongs. Names mostly come in order, so the search begins at the end.
fn search<V>(list: &[(Key, V)], name: &str) -> Result<usize, usize> {
    for (index, (own, _)) in list.iter().enumerate().rev() {
        match order(own, name) {
            Ordering::Less => return Err(index + 1),
            Ordering::Equal => return Ok(index),
            Ordering::Greater => {}
        }
    }
    Err(0)
}

impl<V> Table<V> {
    /// An empty table, which has allocated nothing.
    #[must_use]
    pub const fn new() -> Table<V> {
        Table(Form::List(Vec::new()))
    }

    /// The number of entries.
    #[must_use]
    #[inline]
    pub fn len(&self) -> usize {
        match &self.0 {
            Form::List(list) => list.len(),
            Form::Tree(tree) => tree.len(),
        }
    }

    /// Whether there is no entry.
    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The value of a name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&V> {
        match &self.0 {
            Form::List(list) => position(list, name).map(|index| &list[index].1),
            Form::Tree(tree) => tree.get(name),
        }
    }

    /// The value of a name.
    pub fn get_mut(&mut self, name: &str) -> Option<&mut V> {
        match &mut self.0 {
            Form::List(list) => position(list, name).map(|index| &mut list[index].1),
            Form::Tree(tree) => tree.get_mut(name),
        }
    }

    /// Whether a name has a value.
    #[must_use]
    pub fn contains_key(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// Sets the value of a name, and returns the one that it had.
    pub fn insert(&mut self, name: impl Into<Key>, value: V) -> Option<V> {
        let mut value = Some(value);
        let slot = self.get_or_insert_with(name.into(), || value.take().expect("it is called once"));
        value.map(|value| std::mem::replace(slot, value))
    }

    /// The value of a name, which `make` provides if there is none.
    pub fn get_or_insert_with(&mut self, name: Key, make: impl FnOnce() -> V) -> &mut V {
        if let Form::List(list) = &mut self.0
            && list.len() == LIST_MAX
        {
            self.0 = Form::Tree(Box::new(std::mem::take(list).into_iter().collect()));
        }
        match &mut self.0 {
            Form::List(list) => {
                let index = search(list, &name).unwrap_or_else(|index| {
                    if list.capacity() == 0 {
                        list.reserve_exact(FIRST_CAPACITY);
                    }
                    list.insert(index, (name, make()));
                    index
                });
                &mut list[index].1
            }
            Form::Tree(tree) => tree.entry(name).or_insert_with(make),
        }
    }

    /// Removes a name, and returns its value.
    pub fn remove(&mut self, name: &str) -> Option<V> {
        match &mut self.0 {
            Form::List(list) => position(list, name).map(|index| list.remove(index).1),
            Form::Tree(tree) => tree.remove(name),
        }
    }

    /// Removes the entries for which `keeps` is false.
    pub fn retain(&mut self, mut keeps: impl FnMut(&Key, &mut V) -> bool) {
        match &mut self.0 {
            Form::List(list) => list.retain_mut(|(name, value)| keeps(name, value)),
            Form::Tree(tree) => tree.retain(keeps),
        }
    }

    /// Allocates for this many more entries at once, if the table stays a list.
    pub fn reserve(&mut self, more: usize) {
        if let Form::List(list) = &mut self.0 {
            list.reserve_exact(more.min(LIST_MAX - list.len()));
        }
    }

    /// The entries in order.
    #[inline]
    pub fn iter(&self) -> Iter<'_, V> {
        match &self.0 {
            Form::List(list) => Iter::List(list.iter()),
            Form::Tree(tree) => Iter::Tree(tree.iter()),
        }
    }

    /// The entries in order.
    #[inline]
    pub fn iter_mut(&mut self) -> IterMut<'_, V> {
        match &mut self.0 {
            Form::List(list) => IterMut::List(list.iter_mut()),
            Form::Tree(tree) => IterMut::Tree(tree.iter_mut()),
        }
    }

    /// The names in order.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &Key> + ExactSizeIterator + Clone {
        self.iter().map(|(name, _)| name)
    }

    /// The values in the order of their names.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + ExactSizeIterator + Clone {
        self.iter().map(|(_, value)| value)
    }

    /// The values in the order of their names.
    pub fn values_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut V> + ExactSizeIterator {
        self.iter_mut().map(|(_, value)| value)
    }
}

impl<V> Default for Table<V> {
    fn default() -> Table<V> {
        Table::new()
    }
}

impl<V: PartialEq> PartialEq for Table<V> {
    fn eq(&self, other: &Table<V>) -> bool {
        self.len() == other.len() && self.iter().eq(other)
    }
}

impl<V: Eq> Eq for Table<V> {}

impl<V: fmt::Debug> fmt::Debug for Table<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: Into<Key>, V> Extend<(K, V)> for Table<V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        let entries = entries.into_iter();
        self.reserve(entries.size_hint().0);
        for (name, value) in entries {
            self.insert(name, value);
        }
    }
}

impl<K: Into<Key>, V> FromIterator<(K, V)> for Table<V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Table<V> {
        let mut table = Table::new();
        table.extend(entries);
        table
    }
}

/// Defines an iterator over both forms of a table. `$entry` converts an element of the list to an item.
macro_rules! iterator {
    ($name:ident<$($life:lifetime)?>, $list:ty, $tree:ty, $item:ty, $entry:expr) => {
        /// The entries of a [`Table`].
        #[derive(Debug)]
        #[expect(missing_docs, reason = "the variants are the forms of a table")]
        pub enum $name<$($life,)? V> {
            List($list),
            Tree($tree),
        }

        impl<$($life,)? V> Iterator for $name<$($life,)? V> {
            type Item = $item;

            #[inline]
            fn next(&mut self) -> Option<$item> {
                match self {
                    $name::List(list) => list.next().map($entry),
                    $name::Tree(tree) => tree.next(),
                }
            }

            fn size_hint(&self) -> (usize, Option<usize>) {
                match self {
                    $name::List(list) => list.size_hint(),
                    $name::Tree(tree) => tree.size_hint(),
                }
            }
        }

        impl<$($life,)? V> DoubleEndedIterator for $name<$($life,)? V> {
            fn next_back(&mut self) -> Option<$item> {
                match self {
                    $name::List(list) => list.next_back().map($entry),
                    $name::Tree(tree) => tree.next_back(),
                }
            }
        }

        impl<$($life,)? V> ExactSizeIterator for $name<$($life,)? V> {}
    };
}

iterator!(Iter<'a>, slice::Iter<'a, (Key, V)>, btree_map::Iter<'a, Key, V>, (&'a Key, &'a V), |(
    name,
    value,
)| (
    name, value
));
iterator!(
    IterMut<'a>,
    slice::IterMut<'a, (Key, V)>,
    btree_map::IterMut<'a, Key, V>,
    (&'a Key, &'a mut V),
    |(name, value)| (&*name, value)
);
iterator!(IntoIter<>, vec::IntoIter<(Key, V)>, btree_map::IntoIter<Key, V>, (Key, V), |entry| entry);

impl<V> Clone for Iter<'_, V> {
    fn clone(&self) -> Self {
        match self {
            Iter::List(list) => Iter::List(list.clone()),
            Iter::Tree(tree) => Iter::Tree(tree.clone()),
        }
    }
}

impl<'a, V> IntoIterator for &'a Table<V> {
    type Item = (&'a Key, &'a V);
    type IntoIter = Iter<'a, V>;

    fn into_iter(self) -> Iter<'a, V> {
        self.iter()
    }
}

impl<'a, V> IntoIterator for &'a mut Table<V> {
    type Item = (&'a Key, &'a mut V);
    type IntoIter = IterMut<'a, V>;

    fn into_iter(self) -> IterMut<'a, V> {
        self.iter_mut()
    }
}

impl<V> IntoIterator for Table<V> {
    type Item = (Key, V);
    type IntoIter = IntoIter<V>;

    fn into_iter(self) -> IntoIter<V> {
        match self.0 {
            Form::List(list) => IntoIter::List(list.into_iter()),
            Form::Tree(tree) => IntoIter::Tree(tree.into_iter()),
        }
    }
}
