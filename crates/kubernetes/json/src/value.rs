//! A JSON value.

use std::ops;

use crate::{Key, Map, Number};

/// A string. Up to 24 bytes need no allocation.
pub type Text = compact_str::CompactString;

/// A JSON value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "these are the types of JSON")]
pub enum Value {
    #[default]
    Null,
    Bool(bool),
    Number(Number),
    String(Text),
    Array(Vec<Value>),
    Object(Map),
}

/// Defines a method that returns the content of a variant, and one that tests whether the first would.
macro_rules! accessors {
    ($($get:ident, $test:ident: $result:ty, $variant:pat => $content:expr;)*) => {$(
        #[doc = concat!("The content as `", stringify!($result), "`, if it is one.")]
        #[must_use]
        #[inline]
        pub fn $get(&self) -> Option<$result> {
            match self {
                $variant => $content,
                _ => None,
            }
        }

        #[doc = concat!("Whether [`Value::", stringify!($get), "`] has a result.")]
        #[must_use]
        #[inline]
        pub fn $test(&self) -> bool {
            self.$get().is_some()
        }
    )*};
}

impl Value {
    accessors! {
        as_null, is_null: (), Value::Null => Some(());
        as_bool, is_boolean: bool, Value::Bool(value) => Some(*value);
        as_number, is_number: &Number, Value::Number(number) => Some(number);
        as_i64, is_i64: i64, Value::Number(number) => number.as_i64();
        as_u64, is_u64: u64, Value::Number(number) => number.as_u64();
        as_str, is_string: &str, Value::String(text) => Some(text);
        as_array, is_array: &Vec<Value>, Value::Array(list) => Some(list);
        as_object, is_object: &Map, Value::Object(map) => Some(map);
    }

    /// Any number, which may be rounded.
    #[must_use]
    pub fn as_f64(&self) -> Option<f64> {
        self.as_number()?.as_f64()
    }

    /// Whether it is a number that is not held as an integer.
    #[must_use]
    pub fn is_f64(&self) -> bool {
        self.as_number().is_some_and(Number::is_f64)
    }

    /// The elements, if it is a list.
    #[inline]
    pub fn as_array_mut(&mut self) -> Option<&mut Vec<Value>> {
        if let Value::Array(list) = self { Some(list) } else { None }
    }

    /// The members, if it is an object.
    #[inline]
    pub fn as_object_mut(&mut self) -> Option<&mut Map> {
        if let Value::Object(map) = self { Some(map) } else { None }
    }

    /// A member of an object, or an element of a list.
    #[inline]
    pub fn get(&self, index: impl Index) -> Option<&Value> {
        index.find(self)
    }

    /// A member of an object, or an element of a list.
    #[inline]
    pub fn get_mut(&mut self, index: impl Index) -> Option<&mut Value> {
        index.find_mut(self)
    }

    /// Returns the value, and leaves null in its place.
    #[must_use]
    #[inline]
    pub fn take(&mut self) -> Value {
        std::mem::take(self)
    }

    /// The part that a JSON pointer names (RFC 6901).
    #[must_use]
    pub fn pointer(&self, pointer: &str) -> Option<&Value> {
        steps(pointer)?.try_fold(self, |value, step| match value {
            Value::Array(list) => list.get(list_index(&step)?),
            _ => value.get(&step),
        })
    }

    /// The part that a JSON pointer names (RFC 6901).
    pub fn pointer_mut(&mut self, pointer: &str) -> Option<&mut Value> {
        steps(pointer)?.try_fold(self, |value, step| match value {
            Value::Array(list) => list.get_mut(list_index(&step)?),
            _ => value.get_mut(&step),
        })
    }
}

fn steps(pointer: &str) -> Option<impl Iterator<Item = String>> {
    let mut steps = pointer.split('/');
    (steps.next() == Some("")).then(|| steps.map(|step| step.replace("~1", "/").replace("~0", "~")))
}

/// An index in a pointer has no sign and no leading zero.
fn list_index(step: &str) -> Option<usize> {
    step.parse().ok().filter(|index: &usize| index.to_string() == step)
}

/// A name in an object, or an index in a list.
pub trait Index {
    /// The part of a value that it names.
    fn find<'v>(&self, value: &'v Value) -> Option<&'v Value>;
    /// The part of a value that it names.
    fn find_mut<'v>(&self, value: &'v mut Value) -> Option<&'v mut Value>;
    /// Like [`Index::find_mut`], but a missing member is added, and null becomes an object.
    fn find_or_add<'v>(&self, value: &'v mut Value) -> Option<&'v mut Value> {
        self.find_mut(value)
    }
}

impl Index for usize {
    fn find<'v>(&self, value: &'v Value) -> Option<&'v Value> {
        value.as_array()?.get(*self)
    }

    fn find_mut<'v>(&self, value: &'v mut Value) -> Option<&'v mut Value> {
        value.as_array_mut()?.get_mut(*self)
    }
}

macro_rules! names {
    ($($name:ty),*) => {$(
        impl Index for $name {
            #[inline]
            fn find<'v>(&self, value: &'v Value) -> Option<&'v Value> {
                value.as_object()?.get(self)
            }

            #[inline]
            fn find_mut<'v>(&self, value: &'v mut Value) -> Option<&'v mut Value> {
                value.as_object_mut()?.get_mut(self)
            }

            fn find_or_add<'v>(&self, value: &'v mut Value) -> Option<&'v mut Value> {
                if value.is_null() {
                    *value = Map::new().into();
                }
                Some(value.as_object_mut()?.entry(Key::new(self)).or_insert(Value::Null))
            }
        }
    )*};
}
names!(str, String, Key);

impl<T: Index + ?Sized> Index for &T {
    #[inline]
    fn find<'v>(&self, value: &'v Value) -> Option<&'v Value> {
        T::find(self, value)
    }

    #[inline]
    fn find_mut<'v>(&self, value: &'v mut Value) -> Option<&'v mut Value> {
        T::find_mut(self, value)
    }

    fn find_or_add<'v>(&self, value: &'v mut Value) -> Option<&'v mut Value> {
        T::find_or_add(self, value)
    }
}

/// A missing part is null.
impl<I: Index> ops::Index<I> for Value {
    type Output = Value;

    #[inline]
    fn index(&self, index: I) -> &Value {
        index.find(self).unwrap_or(&Value::Null)
    }
}

/// Panics if the value has the wrong type, or a list is too short.
impl<I: Index> ops::IndexMut<I> for Value {
    fn index_mut(&mut self, index: I) -> &mut Value {
        index.find_or_add(self).expect("the value can have such a part")
    }
}

/// Compares values with Rust's types. `$get` is the accessor, and `$other` is converted to its result.
macro_rules! comparisons {
    ($($type:ty, $get:ident, $other:ident => $converted:expr;)*) => {$(
        impl PartialEq<$type> for Value {
            fn eq(&self, $other: &$type) -> bool {
                self.$get().is_some_and(|own| Some(own) == $converted)
            }
        }

        impl PartialEq<Value> for $type {
            fn eq(&self, value: &Value) -> bool {
                *value == *self
            }
        }
    )*};
}
comparisons! {
    str, as_str, text => Some(text);
    &str, as_str, text => Some(*text);
    String, as_str, text => Some(text.as_str());
    bool, as_bool, flag => Some(*flag);
    i32, as_i64, number => Some((*number).into());
    i64, as_i64, number => Some(*number);
    u16, as_u64, number => Some((*number).into());
    u64, as_u64, number => Some(*number);
    usize, as_u64, number => (*number).try_into().ok();
    f64, as_f64, number => Some(*number);
}

macro_rules! comparisons_of_references {
    ($($type:ty),*) => {$(
        impl PartialEq<$type> for &Value {
            fn eq(&self, other: &$type) -> bool {
                **self == *other
            }
        }
    )*};
}
comparisons_of_references!(bool, i32, i64);
