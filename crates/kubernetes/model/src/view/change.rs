//! The code that all mutable views share. The views leave the tree in the form in which Go would serialize
//! it.

use kube_json::{Map, Value};

use super::node::{NULL, Node, View};
use crate::types::{Field, Kind, TYPES};

/// A mutable view of a value, which may be absent.
pub trait ViewMut<'a>: Sized {
    /// The read-only view of the same type.
    type Read<'b>: View<'b>;
    /// This view with a shorter lifetime.
    type Lent<'b>: ViewMut<'b>;

    fn wrap(node: NodeMut<'a>) -> Self;

    /// The same view without its type.
    fn into_node(self) -> NodeMut<'a>;

    /// Views a whole tree.
    fn of(value: &'a mut Value) -> Self {
        Self::wrap(NodeMut::root(value, TYPES.kind_named(<Self::Read<'a> as View<'a>>::TYPE)))
    }

    /// The same value as another type.
    fn cast<T: ViewMut<'a>>(self) -> T {
        T::wrap(self.into_node())
    }
}

/// A place in a tree, with its type.
pub struct NodeMut<'a> {
    /// The value itself if `field` is `None`. Otherwise the deepest existing struct on the path to the value.
    holder: &'a mut Value,
    /// The structs between `holder` and `field`, which do not exist.
    missing: Vec<&'static Field>,
    field: Option<&'static Field>,
    kind: &'static Kind,
}

impl<'a> ViewMut<'a> for NodeMut<'a> {
    type Read<'b> = Node<'b>;
    type Lent<'b> = NodeMut<'b>;

    fn wrap(node: NodeMut<'a>) -> Self {
        node
    }

    fn into_node(self) -> NodeMut<'a> {
        self
    }
}

impl<'a> NodeMut<'a> {
    pub(super) fn root(holder: &'a mut Value, kind: &'static Kind) -> NodeMut<'a> {
        NodeMut { holder, missing: Vec::new(), field: None, kind }
    }

    /// Lends the view to a function that takes it by value.
    pub fn reborrow(&mut self) -> NodeMut<'_> {
        NodeMut { holder: self.holder, missing: self.missing.clone(), field: self.field, kind: self.kind }
    }

    /// The field in a row of `fields.tsv`. Generated code calls this.
    #[doc(hidden)]
    pub fn child(&mut self, row: u16) -> NodeMut<'_> {
        let field = TYPES.field(row);
        let (holder, missing) = match self.field {
            Some(own) if self.json().is_null() => (&mut *self.holder, [&self.missing[..], &[own]].concat()),
            _ => (self.reborrow().into_value(), Vec::new()),
        };
        NodeMut { holder, missing, field: Some(field), kind: &field.kind }
    }

    pub(super) fn kind_of_elements(&self) -> &'static Kind {
        self.kind.element()
    }

    /// The tree. It is null if the value is absent.
    pub fn json(&self) -> &Value {
        let way = self.missing.iter().copied().chain(self.field);
        way.fold(&*self.holder, |value, field| value.get(field.name).unwrap_or(&NULL))
    }

    /// Reads the value. Paths in the returned view are relative to this value.
    pub fn read(&self) -> Node<'_> {
        Node::detached(self.json(), self.kind, self.field.is_some_and(|field| !field.pointer))
    }

    /// See [`Node::is_set`].
    pub fn is_set(&self) -> bool {
        self.read().is_set()
    }

    /// The value. If it is absent, it is created along with its parent structs.
    pub(super) fn into_value(self) -> &'a mut Value {
        self.missing.into_iter().chain(self.field).fold(self.holder, |holder, field| {
            let value = fields_of(holder).entry(field.name).or_insert(Value::Null);
            if value.is_null() {
                *value = TYPES.zero_value(&field.kind);
            }
            value
        })
    }

    /// Gives a nil pointer the zero value of its type.
    pub fn ensure(&mut self) {
        if self.json().is_null() {
            self.set_json(TYPES.zero_value(self.kind));
        }
    }

    /// Makes a pointer nil, and anything else zero.
    pub fn clear(&mut self) {
        self.take();
    }

    /// Clears the value, and returns what it was.
    pub fn take(&mut self) -> Value {
        if self.json().is_null() {
            return Value::Null;
        }
        let zero = match self.field {
            Some(field) if field.pointer => Value::Null,
            _ => TYPES.zero_value(self.kind),
        };
        self.replace(zero)
    }

    /// Sets the value. Null clears it.
    pub fn set_json(&mut self, value: Value) {
        if value.is_null() { self.clear() } else { drop(self.replace(value)) }
    }

    /// Copies the value of another view.
    pub fn copy_from<'b>(&mut self, other: impl View<'b>) {
        self.set_json(other.node().json().clone());
    }

    fn replace(&mut self, value: Value) -> Value {
        let Some(field) = self.field else { return std::mem::replace(self.holder, value) };
        let fields = fields_of(NodeMut { field: None, ..self.reborrow() }.into_value());
        let before = if field.is_left_out(&value) {
            fields.remove(field.name)
        } else {
            fields.insert(field.name, value)
        };
        before.unwrap_or_default()
    }
}

/// The fields of a value. A value that is not an object is replaced by an object.
pub(super) fn fields_of(value: &mut Value) -> &mut Map {
    match value {
        Value::Object(map) => map,
        other => {
            *other = Value::Object(Map::new());
            fields_of(other)
        }
    }
}
