//! A JSON object.

use std::{
    fmt,
    ops::{Deref, DerefMut},
    sync::Arc,
};

use crate::{Key, Packed, Table, Value, table};

/// A JSON object. It has the methods of a [`Table`].
#[derive(Clone)]
pub struct Map(Form);

#[derive(Clone)]
enum Form {
    Members(Table<Value>),
    Packed(Arc<Packed>),
}

impl Map {
    /// An object without members.
    #[must_use]
    pub const fn new() -> Map {
        Map(Form::Members(Table::new()))
    }

    /// The object's text, if it is kept as text. Code that visits whole trees asks for this first, because any look at
    /// the members unpacks them.
    #[must_use]
    #[inline]
    pub fn packed(&self) -> Option<&Packed> {
        match &self.0 {
            Form::Members(_) => None,
            Form::Packed(packed) => Some(packed),
        }
    }

    /// The number of members.
    #[must_use]
    pub fn len(&self) -> usize {
        (**self).len()
    }

    /// The members in the order of their names.
    #[inline]
    pub fn iter(&self) -> table::Iter<'_, Value> {
        (**self).iter()
    }

    /// Whether there is no member.
    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        matches!(&self.0, Form::Members(members) if members.is_empty())
    }

    /// The place of a member, which may be absent.
    pub fn entry(&mut self, name: impl Into<Key>) -> Entry<'_> {
        Entry { members: self, name: name.into() }
    }
}

/// The result of [`Map::entry`].
#[derive(Debug)]
pub struct Entry<'a> {
    members: &'a mut Table<Value>,
    name: Key,
}

impl<'a> Entry<'a> {
    pub fn or_insert(self, value: Value) -> &'a mut Value {
        self.or_insert_with(|| value)
    }

    pub fn or_insert_with(self, make: impl FnOnce() -> Value) -> &'a mut Value {
        self.members.get_or_insert_with(self.name, make)
    }
}

impl Deref for Map {
    type Target = Table<Value>;

    #[inline]
    fn deref(&self) -> &Table<Value> {
        match &self.0 {
            Form::Members(members) => members,
            Form::Packed(packed) => packed.members(),
        }
    }
}

impl DerefMut for Map {
    #[inline]
    fn deref_mut(&mut self) -> &mut Table<Value> {
        if let Form::Packed(packed) = &self.0 {
            self.0 = Form::Members(packed.unpack());
        }
        match &mut self.0 {
            Form::Members(members) => members,
            Form::Packed(_) => unreachable!("it has just been unpacked"),
        }
    }
}

impl Default for Map {
    fn default() -> Map {
        Map::new()
    }
}

impl From<Table<Value>> for Map {
    fn from(members: Table<Value>) -> Map {
        Map(Form::Members(members))
    }
}

impl From<Packed> for Map {
    fn from(packed: Packed) -> Map {
        Map(Form::Packed(Arc::new(packed)))
    }
}

impl PartialEq for Map {
    fn eq(&self, other: &Map) -> bool {
        match (self.packed(), other.packed()) {
            // The members of a packed object are in order, and each name has one spelling.
            (Some(one), Some(other)) => one.text() == other.text(),
            _ => **self == **other,
        }
    }
}

impl Eq for Map {}

impl fmt::Debug for Map {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

impl<K: Into<Key>> FromIterator<(K, Value)> for Map {
    fn from_iter<I: IntoIterator<Item = (K, Value)>>(members: I) -> Map {
        Table::from_iter(members).into()
    }
}

impl<'a> IntoIterator for &'a Map {
    type Item = (&'a Key, &'a Value);
    type IntoIter = table::Iter<'a, Value>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a> IntoIterator for &'a mut Map {
    type Item = (&'a Key, &'a mut Value);
    type IntoIter = table::IterMut<'a, Value>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl IntoIterator for Map {
    type Item = (Key, Value);
    type IntoIter = table::IntoIter<Value>;

    fn into_iter(mut self) -> Self::IntoIter {
        std::mem::take(&mut *self).into_iter()
    }
}
