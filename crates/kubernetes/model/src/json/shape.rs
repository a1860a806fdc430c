//! Follows the type of a built-in kind through a text, so that the values of unknown fields are never built.

use crate::types::{Kind, TYPES, TypeId};

/// What a place in a document is decoded into.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Shape {
    /// Any value is kept.
    #[default]
    Any,
    /// The value is dropped.
    Unknown,
    Struct(TypeId),
    List(&'static Kind),
    Map(&'static Kind),
}

impl Shape {
    fn of(kind: &'static Kind) -> Shape {
        match kind {
            Kind::Struct(id) => Shape::Struct(*id),
            Kind::List(element) => Shape::List(element),
            Kind::Map(element) => Shape::Map(element),
            _ => Shape::Any,
        }
    }

    /// The shape of a field, if this value is an object.
    pub(crate) fn field(self, name: &str) -> Shape {
        match self {
            Shape::Struct(id) => match TYPES.get(id).flat.get(name) {
                Some(field) => Shape::of(&field.kind),
                // These say which type the document has, so they are needed even where the expected type lacks them.
                None if matches!(name, "apiVersion" | "kind") => Shape::Any,
                None => Shape::Unknown,
            },
            Shape::Map(element) => Shape::of(element),
            Shape::Unknown => Shape::Unknown,
            Shape::Any | Shape::List(_) => Shape::Any,
        }
    }

    /// The shape of an element, if this value is a list.
    pub(crate) fn element(self) -> Shape {
        match self {
            Shape::List(element) => Shape::of(element),
            Shape::Unknown => Shape::Unknown,
            Shape::Any | Shape::Struct(_) | Shape::Map(_) => Shape::Any,
        }
    }
}
