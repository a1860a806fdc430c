//! The code that all read-only views share.

use kube_json::Value;

use super::{
    equality::{has_path, same},
    path::{Path, Trail},
};
use crate::types::{Field, Kind, TYPES, TypeId};

pub(super) static NULL: Value = Value::Null;

/// A read-only view of a value, which may be absent.
pub trait View<'a>: Copy {
    /// The name of the type in `fields.tsv`. Empty for lists, maps and untyped values.
    const TYPE: &'static str = "";

    fn wrap(node: Node<'a>) -> Self;

    /// The same view without its type.
    fn node(self) -> Node<'a>;

    /// Views a whole tree. Paths are relative to its root.
    fn of(value: &'a Value) -> Self {
        Self::wrap(Node::root(value, TYPES.kind_named(Self::TYPE)))
    }

    /// The view, if its value [is set](Node::is_set).
    fn given(self) -> Option<Self> {
        self.node().is_set().then_some(self)
    }

    /// The same value under another path.
    fn at(self, path: &'a Path) -> Self {
        Self::wrap(Node { trail: Trail::starting_at(path), ..self.node() })
    }

    /// The same value as another type.
    fn cast<T: View<'a>>(self) -> T {
        T::wrap(self.node().with_type(T::TYPE))
    }
}

/// A value with its type and its path.
#[derive(Clone, Copy)]
pub struct Node<'a> {
    value: &'a Value,
    kind: &'static Kind,
    /// The last field in the path.
    name: &'static str,
    /// Whether this is a non-pointer field, for which the zero value means "not set".
    is_plain: bool,
    trail: Trail<'a>,
}

impl<'a> View<'a> for Node<'a> {
    fn wrap(node: Node<'a>) -> Self {
        node
    }

    fn node(self) -> Node<'a> {
        self
    }
}

impl<'a> Node<'a> {
    fn root(value: &'a Value, kind: &'static Kind) -> Node<'a> {
        Node::detached(value, kind, false)
    }

    pub(super) fn detached(value: &'a Value, kind: &'static Kind, is_plain: bool) -> Node<'a> {
        Node { value, kind, name: "", is_plain, trail: Trail::default() }
    }

    /// Views a tree whose type is known only at run time.
    pub fn of_type(id: TypeId, value: &'a Value) -> Node<'a> {
        Node::root(value, TYPES.kind_named(TYPES.get(id).name))
    }

    fn with_type(self, name: &str) -> Node<'a> {
        if name.is_empty() { self } else { Node { kind: TYPES.kind_named(name), ..self } }
    }

    /// The field in a row of `fields.tsv`. Generated code calls this, with the facts of that row: validation asks for
    /// hundreds of fields, and reading each from the tables would take several cache misses.
    #[doc(hidden)]
    #[inline(never)]
    pub fn child(&self, row: u16, name: &'static str, is_plain: bool) -> Node<'a> {
        Node {
            value: self.value.get(name).unwrap_or(&NULL),
            kind: TYPES.kind_in(row),
            name,
            is_plain,
            trail: self.trail.field(row),
        }
    }

    fn member(&self, field: &'static Field) -> Node<'a> {
        self.child(field.row, field.name, !field.pointer)
    }

    pub(super) fn element(&self, index: usize) -> Node<'a> {
        self.inner(self.value.get(index).unwrap_or(&NULL), self.trail.index(index))
    }

    pub(super) fn entry(&self, key: &'a str, value: &'a Value) -> Node<'a> {
        self.inner(value, self.trail.key(key))
    }

    fn inner(&self, value: &'a Value, trail: Trail<'a>) -> Node<'a> {
        Node { value, kind: self.kind.element(), name: self.name, is_plain: false, trail }
    }

    /// The field at a path such as `metadata.labels`, for paths from tables. `None` if the type has no such field.
    pub fn find(&self, path: &str) -> Option<Node<'a>> {
        path.split('.').try_fold(*self, |node, name| match node.kind {
            Kind::Struct(id) => TYPES.get(*id).flat.get(name).map(|field| node.member(field)),
            _ => None,
        })
    }

    /// The tree. It is null if the value is absent.
    pub fn json(&self) -> &'a Value {
        self.value
    }

    /// Whether Go would see a value: a pointer is not nil, or any other field is not zero.
    pub fn is_set(&self) -> bool {
        let is_zero = || self.is_plain && same(self.kind, self.value, &NULL, &[]);
        !self.is_nil() && !is_zero()
    }

    /// Whether the value is absent or null.
    pub fn is_nil(&self) -> bool {
        self.value.is_null()
    }

    /// Whether there is no value, not even a zero: a nil pointer, or an element that does not exist.
    pub fn is_missing(&self) -> bool {
        self.is_nil() && !self.is_plain
    }

    /// Whether the value is nil, or a string, list or object with nothing in it.
    pub fn is_empty(&self) -> bool {
        match self.value {
            Value::Null => true,
            Value::String(text) => text.is_empty(),
            Value::Array(list) => list.is_empty(),
            Value::Object(map) => map.is_empty(),
            Value::Bool(_) | Value::Number(_) => false,
        }
    }

    /// Whether two values mean the same. A nil list equals an empty one, and quantities are compared by amount.
    pub fn same<'b>(&self, other: impl View<'b>) -> bool {
        self.same_but(other, &[])
    }

    /// Like [`Node::same`], apart from the fields at these paths, which may pass through lists and maps.
    pub fn same_but<'b>(&self, other: impl View<'b>, paths: &[&str]) -> bool {
        self.equals(other.node().value, paths)
    }

    fn equals(&self, other: &Value, paths: &[&str]) -> bool {
        debug_assert!(paths.iter().all(|path| has_path(self.kind, path)), "unknown field in {paths:?}");
        (self.is_plain || self.is_nil() == other.is_null()) && same(self.kind, self.value, other, paths)
    }

    pub fn field_path(&self) -> Path {
        self.trail.path()
    }

    /// The name of the last field in the path.
    pub fn field_name(&self) -> &'static str {
        self.name
    }

    /// The type of the value.
    pub fn field_kind(&self) -> &'static Kind {
        self.kind
    }

    /// The fields of a struct that are set, ordered by protobuf field number.
    pub fn members(&self) -> std::vec::IntoIter<Node<'a>> {
        let mut members = Vec::new();
        self.add_members(self.kind, &mut members);
        members.into_iter()
    }

    fn add_members(&self, kind: &Kind, members: &mut Vec<Node<'a>>) {
        let Kind::Struct(id) = kind else { return };
        for field in &TYPES.get(*id).fields {
            if field.inline {
                self.add_members(&field.kind, members);
            } else {
                members.extend(self.member(field).given());
            }
        }
    }
}

/// Something that an error can be about: a view or a path.
pub trait Located {
    fn location(self) -> Path;
}

impl<'a, V: View<'a>> Located for V {
    fn location(self) -> Path {
        self.node().field_path()
    }
}

impl Located for Path {
    fn location(self) -> Path {
        self
    }
}

impl Located for &Path {
    fn location(self) -> Path {
        self.clone()
    }
}

/// Something that an error can show as its value.
pub trait Shown {
    fn shown(self) -> Value;
}

/// An absent field that is not a pointer is shown as its zero value.
impl<'a, V: View<'a>> Shown for V {
    fn shown(self) -> Value {
        let node = self.node();
        if node.is_nil() && node.is_plain { TYPES.zero_value(node.kind) } else { node.value.clone() }
    }
}

impl<T: Shown> Shown for Vec<T> {
    fn shown(self) -> Value {
        self.into_iter().map(Shown::shown).collect()
    }
}

impl<T: Shown> Shown for Option<T> {
    fn shown(self) -> Value {
        self.map_or(Value::Null, Shown::shown)
    }
}

macro_rules! shown_as_json {
    ($($kind:ty),*) => {
        $(impl Shown for $kind {
            fn shown(self) -> Value {
                kube_json::json!(self)
            }
        })*
    };
}
shown_as_json!(Value, &Value, &str, String, &String, &[&str], bool, i32, i64, u32, u64, usize, f64);
