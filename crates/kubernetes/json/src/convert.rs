//! Makes values of Rust's types.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{Key, Map, Number, Text, Value};

/// What [`json!`](crate::json) can copy into a tree.
pub trait ToValue {
    /// A copy as JSON.
    fn to_value(&self) -> Value;
}

/// Implements `From` and `ToValue` for types that can be cloned.
macro_rules! conversions {
    ($($($type:ty),*: $given:ident => $value:expr;)*) => {$($(
        impl From<$type> for Value {
            #[inline]
            fn from($given: $type) -> Value {
                $value
            }
        }

        impl ToValue for $type {
            fn to_value(&self) -> Value {
                Clone::clone(self).into()
            }
        }
    )*)*};
}
conversions! {
    (): _nothing => Value::Null;
    bool: flag => Value::Bool(flag);
    i16, i32, i64, isize, u8, u16, u32, u64, usize: number => Value::Number(number.into());
    // JSON has no infinite numbers.
    f64: number => Number::from_f64(number).map_or(Value::Null, Value::Number);
    Number: number => Value::Number(number);
    Text: text => Value::String(text);
    String, Cow<'_, str>: text => Value::String(text.into());
    Map: map => Value::Object(map);
}

impl From<&str> for Value {
    #[inline]
    fn from(text: &str) -> Value {
        Value::String(text.into())
    }
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Value {
        value.map_or(Value::Null, Into::into)
    }
}

impl<T: Into<Value>> From<Vec<T>> for Value {
    fn from(list: Vec<T>) -> Value {
        list.into_iter().collect()
    }
}

impl<T: Into<Value>, const N: usize> From<[T; N]> for Value {
    fn from(list: [T; N]) -> Value {
        list.into_iter().collect()
    }
}

impl<T: Clone + Into<Value>> From<&[T]> for Value {
    fn from(list: &[T]) -> Value {
        list.iter().cloned().collect()
    }
}

impl<T: Into<Value>> FromIterator<T> for Value {
    fn from_iter<I: IntoIterator<Item = T>>(elements: I) -> Value {
        Value::Array(elements.into_iter().map(Into::into).collect())
    }
}

impl<K: Into<Key>, V: Into<Value>> FromIterator<(K, V)> for Value {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(members: I) -> Value {
        Value::Object(members.into_iter().map(|(name, value)| (name, value.into())).collect())
    }
}

impl ToValue for Value {
    fn to_value(&self) -> Value {
        self.clone()
    }
}

impl ToValue for str {
    fn to_value(&self) -> Value {
        self.into()
    }
}

impl<T: ToValue> ToValue for Option<T> {
    fn to_value(&self) -> Value {
        self.as_ref().map_or(Value::Null, T::to_value)
    }
}

impl<K: AsRef<str>, V: ToValue> ToValue for BTreeMap<K, V> {
    fn to_value(&self) -> Value {
        self.iter().map(|(name, value)| (name.as_ref(), value.to_value())).collect()
    }
}

impl<T: ToValue, const N: usize> ToValue for [T; N] {
    fn to_value(&self) -> Value {
        self[..].to_value()
    }
}

macro_rules! lists {
    ($($list:ty),*) => {$(
        impl<T: ToValue> ToValue for $list {
            fn to_value(&self) -> Value {
                self.iter().map(T::to_value).collect()
            }
        }
    )*};
}
lists!([T], Vec<T>, BTreeSet<T>);

macro_rules! pointers {
    ($($pointer:ty),*) => {$(
        impl<T: ToValue + ?Sized> ToValue for $pointer {
            fn to_value(&self) -> Value {
                T::to_value(self)
            }
        }
    )*};
}
pointers!(&T, &mut T, Box<T>, Arc<T>);
