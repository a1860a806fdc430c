//! Views of strings, numbers and other values without fields. `get` returns the zero value of Go for an absent
//! value; `opt` returns `None` unless the value is set.

use std::fmt;

use base64::{Engine, engine::general_purpose::STANDARD};
use kube_json::Value;

use super::views;
use crate::{clock::Moment, quantity, types::Kind};

views!(Text, TextMut, "string");
views!(Int, IntMut, "int64");
views!(Bool, BoolMut, "bool");
views!(Float, FloatMut, "float64");
views!(Bytes, BytesMut, "bytes");
views!(Quantity, QuantityMut, "api.resource.Quantity");
views!(IntOrString, IntOrStringMut, "util.intstr.IntOrString");
views!(Time, TimeMut, "meta.v1.Time");

/// Declares `get`, `opt`, `set` and `set_default`, given how a value is read from and written to a tree.
macro_rules! leaf {
    ($reading:ident, $changing:ident, $got:ty, $given:ty, $read:expr, $write:expr) => {
        impl<'a> $reading<'a> {
            pub fn get(self) -> $got {
                let read: fn(&'a Value) -> $got = $read;
                read(self.0.json())
            }

            pub fn opt(self) -> Option<$got> {
                self.0.is_set().then(|| self.get())
            }
        }

        impl $changing<'_> {
            pub fn set(&mut self, value: $given) {
                self.0.set_json($write(value));
            }

            /// Sets the value unless it is already set.
            pub fn set_default(&mut self, value: $given) {
                if !self.0.is_set() {
                    self.set(value);
                }
            }
        }
    };
}
leaf!(Text, TextMut, &'a str, &str, |value| value.as_str().unwrap_or_default(), Value::from);
leaf!(Int, IntMut, i64, i64, |value| value.as_i64().unwrap_or_default(), Value::from);
leaf!(Bool, BoolMut, bool, bool, |value| value.as_bool().unwrap_or_default(), Value::from);
leaf!(Float, FloatMut, f64, f64, |value| value.as_f64().unwrap_or_default(), Value::from);
leaf!(Bytes, BytesMut, Vec<u8>, &[u8], decoded, encoded);
leaf!(Quantity, QuantityMut, i128, &str, amount, canonical);
leaf!(IntOrString, IntOrStringMut, IntOr<'a>, impl Into<Value>, int_or_text, Into::into);

fn decoded(value: &Value) -> Vec<u8> {
    STANDARD.decode(value.as_str().unwrap_or_default()).unwrap_or_default()
}

fn encoded(bytes: &[u8]) -> Value {
    STANDARD.encode(bytes).into()
}

fn amount(value: &Value) -> i128 {
    value.as_str().and_then(quantity::billionths).unwrap_or_default()
}

fn canonical(text: &str) -> Value {
    quantity::canonical(text).map_or_else(|| text.into(), Value::from)
}

fn int_or_text(value: &Value) -> IntOr<'_> {
    value.as_str().map_or_else(|| IntOr::Int(value.as_i64().unwrap_or_default()), IntOr::Text)
}

impl Text<'_> {
    pub fn is_any(self, texts: &[&str]) -> bool {
        texts.contains(&self.get())
    }
}

impl PartialEq<&str> for Text<'_> {
    fn eq(&self, text: &&str) -> bool {
        self.get() == *text
    }
}

impl<'b> PartialEq<Text<'b>> for Text<'_> {
    fn eq(&self, other: &Text<'b>) -> bool {
        self.get() == other.get()
    }
}

impl fmt::Display for Text<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.get())
    }
}

#[expect(clippy::len_without_is_empty, reason = "every view has `is_empty`")]
impl Bytes<'_> {
    /// The number of bytes, without decoding them.
    pub fn len(&self) -> usize {
        self.0.json().as_str().unwrap_or_default().trim_end_matches('=').len() * 3 / 4
    }
}

impl<'a> Quantity<'a> {
    pub fn text(self) -> &'a str {
        self.0.json().as_str().unwrap_or("0")
    }

    pub fn is_whole(self) -> bool {
        self.get() % quantity::ONE == 0
    }
}

impl QuantityMut<'_> {
    /// Sets the amount, and keeps the style of the unit.
    pub fn set_billionths(&mut self, amount: i128) {
        let text = quantity::written(amount, self.0.json().as_str().unwrap_or_default());
        self.0.set_json(text.into());
    }
}

/// The value of a field that can be a number or a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IntOr<'a> {
    Int(i64),
    Text(&'a str),
}

impl<'a> IntOrString<'a> {
    /// The number, unless the value is a string or a nil pointer.
    pub fn int(self) -> Option<i64> {
        match self.get() {
            IntOr::Int(number) if !self.0.is_missing() => Some(number),
            _ => None,
        }
    }

    pub fn text(self) -> Option<&'a str> {
        self.0.json().as_str()
    }

    /// The number in a string such as `25%`.
    pub fn percent(self) -> Option<i64> {
        let digits = self.text()?.strip_suffix('%')?;
        let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        is_number.then(|| digits.parse().unwrap_or(i64::MAX))
    }
}

impl Time<'_> {
    pub fn opt(self) -> Option<Moment> {
        self.0.json().as_str().and_then(Moment::parse)
    }
}

impl TimeMut<'_> {
    pub fn set(&mut self, moment: Moment) {
        let is_precise = *self.0.read().field_kind() == Kind::MicroTime;
        self.0.set_json(if is_precise { moment.micro_text() } else { moment.text() }.into());
    }

    /// Sets the time unless it is already set.
    pub fn set_default(&mut self, moment: Moment) {
        if !self.0.is_set() {
            self.set(moment);
        }
    }
}
