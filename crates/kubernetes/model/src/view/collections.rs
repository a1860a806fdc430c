//! Views of lists and maps.

use std::{
    marker::PhantomData,
    ops::{Deref, DerefMut},
};

use kube_json::Value;

use super::{
    change::{NodeMut, ViewMut, fields_of},
    leaves::{Text, TextMut},
    node::{NULL, Node, View},
};
use crate::types::TYPES;

/// Declares the read-only and the mutable view of a collection.
macro_rules! collection {
    ($reading:ident, $changing:ident) => {
        #[derive(Clone, Copy)]
        pub struct $reading<'a, T>(Node<'a>, PhantomData<T>);
        pub struct $changing<'a, T>(NodeMut<'a>, PhantomData<fn() -> T>);

        impl<'a, T: View<'a>> View<'a> for $reading<'a, T> {
            fn wrap(node: Node<'a>) -> Self {
                Self(node, PhantomData)
            }

            fn node(self) -> Node<'a> {
                self.0
            }
        }

        impl<'a, T> Deref for $reading<'a, T> {
            type Target = Node<'a>;

            fn deref(&self) -> &Node<'a> {
                &self.0
            }
        }

        impl<'a, T: ViewMut<'a>> ViewMut<'a> for $changing<'a, T> {
            type Read<'b> = $reading<'b, T::Read<'b>>;
            type Lent<'b> = $changing<'b, T::Lent<'b>>;

            fn wrap(node: NodeMut<'a>) -> Self {
                Self(node, PhantomData)
            }

            fn into_node(self) -> NodeMut<'a> {
                self.0
            }
        }

        impl<'a, T: ViewMut<'a>> $changing<'a, T> {
            /// Reads the value. Paths in the returned view are relative to this value.
            pub fn read(&self) -> $reading<'_, T::Read<'_>> {
                View::wrap(self.0.read())
            }

            /// Lends the view to a function that takes it by value.
            pub fn reborrow(&mut self) -> $changing<'_, T::Lent<'_>> {
                ViewMut::wrap(self.0.reborrow())
            }
        }

        impl<'a, T> Deref for $changing<'a, T> {
            type Target = NodeMut<'a>;

            fn deref(&self) -> &NodeMut<'a> {
                &self.0
            }
        }

        impl<'a, T> DerefMut for $changing<'a, T> {
            fn deref_mut(&mut self) -> &mut NodeMut<'a> {
                &mut self.0
            }
        }
    };
}
collection!(List, ListMut);
collection!(Map, MapMut);

#[expect(clippy::len_without_is_empty, reason = "every view has `is_empty`")]
impl<'a, T: View<'a>> List<'a, T> {
    pub fn len(&self) -> usize {
        self.0.json().as_array().map_or(0, Vec::len)
    }

    /// The element at an index. It is absent if the index is past the end.
    pub fn get(self, index: usize) -> T {
        T::wrap(self.0.element(index))
    }

    pub fn first(self) -> T {
        self.get(0)
    }

    pub fn iter(self) -> Elements<'a, T> {
        Elements { list: self, indexes: 0..self.len() }
    }
}

impl<'a> List<'a, Text<'a>> {
    pub fn texts(self) -> impl Iterator<Item = &'a str> + Clone {
        self.0.json().as_array().into_iter().flatten().map(|text| text.as_str().unwrap_or_default())
    }

    pub fn contains(self, text: &str) -> bool {
        self.texts().any(|own| own == text)
    }
}

/// The elements of a list.
#[derive(Clone)]
pub struct Elements<'a, T> {
    list: List<'a, T>,
    indexes: std::ops::Range<usize>,
}

impl<'a, T: View<'a>> Iterator for Elements<'a, T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.indexes.next().map(|index| self.list.get(index))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.indexes.size_hint()
    }
}

impl<'a, T: View<'a>> DoubleEndedIterator for Elements<'a, T> {
    fn next_back(&mut self) -> Option<T> {
        self.indexes.next_back().map(|index| self.list.get(index))
    }
}

impl<'a, T: View<'a>> ExactSizeIterator for Elements<'a, T> {}

impl<'a, T: View<'a>> IntoIterator for List<'a, T> {
    type Item = T;
    type IntoIter = Elements<'a, T>;

    fn into_iter(self) -> Elements<'a, T> {
        self.iter()
    }
}

#[expect(clippy::len_without_is_empty, reason = "every view has `is_empty`")]
impl<'a, T: View<'a>> Map<'a, T> {
    pub fn len(&self) -> usize {
        self.0.json().as_object().map_or(0, kube_json::Map::len)
    }

    /// The value of a key. It is absent if the map lacks the key.
    pub fn get(self, key: &'a str) -> T {
        T::wrap(self.0.entry(key, self.0.json().get(key).unwrap_or(&NULL)))
    }

    pub fn contains(self, key: &str) -> bool {
        self.0.json().get(key).is_some()
    }

    pub fn keys(self) -> impl Iterator<Item = &'a str> {
        self.0.json().as_object().into_iter().flat_map(|map| map.keys().map(kube_json::Key::as_str))
    }

    pub fn iter(self) -> Entries<'a, T> {
        Entries { map: self, entries: self.0.json().as_object().map(kube_json::Map::iter) }
    }
}

/// The keys and values of a map, sorted by key.
pub struct Entries<'a, T> {
    map: Map<'a, T>,
    entries: Option<kube_json::table::Iter<'a, Value>>,
}

impl<'a, T: View<'a>> Iterator for Entries<'a, T> {
    type Item = (&'a str, T);

    fn next(&mut self) -> Option<(&'a str, T)> {
        let (key, value) = self.entries.as_mut()?.next()?;
        Some((key, T::wrap(self.map.0.entry(key, value))))
    }
}

impl<'a, T: View<'a>> IntoIterator for Map<'a, T> {
    type Item = (&'a str, T);
    type IntoIter = Entries<'a, T>;

    fn into_iter(self) -> Entries<'a, T> {
        self.iter()
    }
}

impl<'a> NodeMut<'a> {
    fn into_elements(self) -> Vec<NodeMut<'a>> {
        let kind = self.kind_of_elements();
        let list = if self.json().is_array() { self.into_value().as_array_mut() } else { None };
        list.into_iter().flatten().map(|value| NodeMut::root(value, kind)).collect()
    }

    fn into_entries(self) -> Vec<(&'a str, NodeMut<'a>)> {
        let kind = self.kind_of_elements();
        let map = if self.json().is_object() { self.into_value().as_object_mut() } else { None };
        map.into_iter().flatten().map(|(key, value)| (key.as_str(), NodeMut::root(value, kind))).collect()
    }

    fn append(self, element: Value) -> NodeMut<'a> {
        let kind = self.kind_of_elements();
        let list = self.into_value();
        let mut elements = if let Value::Array(elements) = list.take() { elements } else { Vec::new() };
        let index = elements.len();
        elements.push(element);
        *list = Value::Array(elements);
        NodeMut::root(&mut list[index], kind)
    }

    /// Keeps the list elements or map entries for which `keeps` returns true. For a list, the key passed to `keeps` is
    /// empty.
    fn keep(mut self, keeps: &mut dyn FnMut(&str, Node<'_>) -> bool) {
        let kind = self.kind_of_elements();
        let mut all = self.take();
        match &mut all {
            Value::Array(list) => list.retain(|value| keeps("", Node::detached(value, kind, false))),
            Value::Object(map) => map.retain(|key, value| keeps(key, Node::detached(value, kind, false))),
            _ => {}
        }
        self.set_json(all);
    }
}

impl<'a, T: ViewMut<'a>> ListMut<'a, T> {
    pub fn get(self, index: usize) -> Option<T> {
        let kind = self.0.kind_of_elements();
        self.0.json().get(index)?;
        Some(T::wrap(NodeMut::root(&mut self.0.into_value()[index], kind)))
    }

    /// Appends a zero element, and returns it.
    pub fn push(self) -> T {
        let zero = TYPES.zero_value(self.0.kind_of_elements());
        T::wrap(self.0.append(zero))
    }

    pub fn push_copy<'b>(self, element: impl View<'b>) {
        self.0.append(element.node().json().clone());
    }

    pub fn retain(self, mut keeps: impl for<'b> FnMut(T::Read<'b>) -> bool) {
        self.0.keep(&mut |_, node| keeps(View::wrap(node)));
    }
}

impl<'a> ListMut<'a, TextMut<'a>> {
    pub fn set(mut self, texts: impl IntoIterator<Item = impl AsRef<str>>) {
        self.0.set_json(texts.into_iter().map(|text| Value::from(text.as_ref())).collect());
    }

    pub fn push_text(self, text: &str) {
        self.0.append(text.into());
    }
}

impl<'a, T: ViewMut<'a>> IntoIterator for ListMut<'a, T> {
    type Item = T;
    type IntoIter = std::iter::Map<std::vec::IntoIter<NodeMut<'a>>, fn(NodeMut<'a>) -> T>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_elements().into_iter().map(T::wrap)
    }
}

impl<'a, T: ViewMut<'a>> MapMut<'a, T> {
    /// The value of a key, which is created if the map lacks it.
    pub fn entry(self, key: &str) -> T {
        let kind = self.0.kind_of_elements();
        let value = fields_of(self.0.into_value()).entry(key).or_insert_with(|| TYPES.zero_value(kind));
        T::wrap(NodeMut::root(value, kind))
    }

    pub fn remove(self, key: &str) {
        self.0.keep(&mut |own, _| own != key);
    }

    pub fn retain(self, mut keeps: impl for<'b> FnMut(&str, T::Read<'b>) -> bool) {
        self.0.keep(&mut |key, node| keeps(key, View::wrap(node)));
    }
}

impl<'a> MapMut<'a, TextMut<'a>> {
    pub fn insert(self, key: &str, text: &str) {
        self.entry(key).set(text);
    }
}

impl<'a, T: ViewMut<'a>> IntoIterator for MapMut<'a, T> {
    type Item = (&'a str, T);
    type IntoIter = std::vec::IntoIter<(&'a str, T)>;

    fn into_iter(self) -> Self::IntoIter {
        let entries: Vec<_> =
            self.0.into_entries().into_iter().map(|(key, node)| (key, T::wrap(node))).collect();
        entries.into_iter()
    }
}
