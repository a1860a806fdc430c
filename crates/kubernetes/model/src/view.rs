//! Typed views of objects, which stay JSON trees.
//!
//! [`crate::api`] has two views for each built-in type, with a method for each field. A misspelt field does not
//! compile. Navigation never fails: the fields of an absent struct are absent. A read-only view tracks its path, for
//! use in errors. A mutable view creates missing parent structs only when a value is set.
//!
//! ```text
//! let image: &str = Pod::of(&object).spec().containers().first().image().get();
//! PodMut::of(&mut object).spec().security_context().run_as_user().set_default(1000);
//! ```

mod change;
mod collections;
mod equality;
mod leaves;
mod node;
mod path;

pub use change::{NodeMut, ViewMut};
pub use collections::{Elements, Entries, List, ListMut, Map, MapMut};
pub use leaves::{
    Bool, BoolMut, Bytes, BytesMut, Float, FloatMut, Int, IntMut, IntOr, IntOrString, IntOrStringMut,
    Quantity, QuantityMut, Text, TextMut, Time, TimeMut,
};
pub use node::{Located, Node, Shown, View};
pub use path::Path;

/// Declares the read-only and the mutable view of a type.
macro_rules! views {
    ($reading:ident, $changing:ident, $name:literal) => {
        #[derive(Clone, Copy)]
        pub struct $reading<'a>($crate::view::Node<'a>);
        pub struct $changing<'a>($crate::view::NodeMut<'a>);

        impl<'a> $crate::view::View<'a> for $reading<'a> {
            const TYPE: &'static str = $name;
            #[inline]
            fn wrap(node: $crate::view::Node<'a>) -> Self {
                Self(node)
            }
            #[inline]
            fn node(self) -> $crate::view::Node<'a> {
                self.0
            }
        }

        impl<'a> std::ops::Deref for $reading<'a> {
            type Target = $crate::view::Node<'a>;
            #[inline]
            fn deref(&self) -> &Self::Target {
                &self.0
            }
        }

        impl<'a> $crate::view::ViewMut<'a> for $changing<'a> {
            type Read<'b> = $reading<'b>;
            type Lent<'b> = $changing<'b>;
            #[inline]
            fn wrap(node: $crate::view::NodeMut<'a>) -> Self {
                Self(node)
            }
            #[inline]
            fn into_node(self) -> $crate::view::NodeMut<'a> {
                self.0
            }
        }

        impl $changing<'_> {
            /// Reads the value. Paths in the returned view are relative to this value.
            #[inline]
            pub fn read(&self) -> $reading<'_> {
                $reading(self.0.read())
            }

            /// Lends the view to a function that takes it by value.
            #[inline]
            pub fn reborrow(&mut self) -> $changing<'_> {
                $changing(self.0.reborrow())
            }
        }

        impl<'a> std::ops::Deref for $changing<'a> {
            type Target = $crate::view::NodeMut<'a>;
            #[inline]
            fn deref(&self) -> &Self::Target {
                &self.0
            }
        }

        impl std::ops::DerefMut for $changing<'_> {
            #[inline]
            fn deref_mut(&mut self) -> &mut Self::Target {
                &mut self.0
            }
        }
    };
}
pub(crate) use views;

#[cfg(test)]
mod tests;
