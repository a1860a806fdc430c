//! The JSON tree that holds the objects of Kubernetes. Its methods have the names and meanings of those of
//! `serde_json::Value`, and `serde_json` parses its texts. It differs in how it holds them:
//!
//! - The members of a small object are one sorted list, with short names inside it ([`Table`]). `serde_json` allocates
//!   600 bytes for each object and a block for each name, and a write of a pod has hundreds of both.
//! - A short string is inside its value ([`Text`]). Most strings of an object are short.
//! - A set of fields in `managedFields` stays text until somebody looks inside ([`Packed`]). These sets are about half
//!   of a stored object, and only the field manager reads them.

mod convert;
pub mod go;
mod macros;
mod map;
mod packed;
mod serde_impls;
pub mod table;
#[cfg(test)]
mod tests;
mod text;
mod value;

pub use serde_json::Number;

pub use self::{
    convert::ToValue,
    map::Map,
    packed::{Packed, Part},
    serde_impls::AnyKey,
    table::{Key, Table},
    text::write_string,
    value::{Index, Text, Value},
};
