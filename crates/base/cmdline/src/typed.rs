//! Typed flag names. A tool uses one constant per flag both to declare and to read it, so a misspelt name or
//! a wrong type does not compile.

use std::fmt;

use crate::flag::{Flag, Kind, Value};

/// The name of a flag with a known type.
pub trait Typed: Copy + AsRef<str> {
    /// The type of the flag's value.
    type Value<'a>;

    /// `None` for a value of another type.
    fn of(value: &Value) -> Option<Self::Value<'_>>;
}

macro_rules! typed {
    ($name:ident, $kind:ident, $zero:literal, $read:ty, $pattern:pat => $value:expr) => {
        typed!($name, $kind, $zero, $read, $pattern => $value, has_units: false);
    };
    ($name:ident, $kind:ident, $zero:literal, $read:ty, $pattern:pat => $value:expr, has_units: $has_units:literal) => {
        #[doc = concat!("The name of a flag of [`Kind::", stringify!($kind), "`]. [`Flag::has_units`] is ", $has_units, ".")]
        #[derive(Clone, Copy, Debug)]
        pub struct $name(pub &'static str);

        impl $name {
            /// Declares the flag with this description. Its default is zero or empty.
            pub const fn help(self, help: &'static str) -> Flag {
                Flag { has_units: $has_units, ..Flag::new(self.0, Kind::$kind, $zero, help) }
            }
        }

        impl Typed for $name {
            type Value<'a> = $read;

            fn of(value: &Value) -> Option<Self::Value<'_>> {
                if let $pattern = value { Some($value) } else { None }
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.0)
            }
        }
    };
}

typed!(Bool, Bool, "false", bool, Value::Bool(value) => *value);
typed!(Int, Int, "0", i64, Value::Int(value) => *value);
typed!(Uint, Uint, "0", u64, Value::Uint(value) => *value);
typed!(Uint32, Uint32, "0", u64, Value::Uint(value) => *value);
typed!(Nanos, Duration, "0s", i64, Value::Duration(value) => *value);
typed!(Size, Int, "0", i64, Value::Int(value) => *value, has_units: true);
typed!(Period, Duration, "0s", i64, Value::Duration(value) => *value, has_units: true);
typed!(Text, Text, "", &'a str, Value::Text(value) => value.as_str());
typed!(List, List, "", &'a [String], Value::List(value) => value.as_slice());
typed!(Repeated, Repeated, "", &'a [String], Value::List(value) => value.as_slice());
