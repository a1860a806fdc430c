//! The JSON form of messages for etcd's JSON gateway. It matches Go's protobuf library with the original
//! field names and without unknown fields (contract/http.tsv). It is based on the tables in `schema`, and
//! error texts are the same as in Go.
//!
//! [`Values`] splits a body into JSON values, [`Type::read`] converts a value to a message, and [`Writer`]
//! converts a message that arrives in pieces to JSON. Memory is limited to a small multiple of the input.

mod number;
mod read;
mod scan;
mod token;
mod values;
mod write;

#[cfg(test)]
mod tests;

pub use values::Values;
pub use write::{Style, Writer};

use crate::{
    Malformed,
    schema::{self, Schema},
};

/// Maximum nesting depth of JSON values, as in Go's library.
pub const DEPTH_MAX: usize = 10_000;

/// A message type.
#[derive(Clone, Copy, Debug)]
pub struct Type(&'static Schema);

impl Type {
    /// The full name of the message.
    pub fn name(self) -> &'static str {
        self.0.name
    }

    /// Converts a JSON value to an encoded message.
    ///
    /// # Errors
    /// Fails if the value does not match the type.
    pub fn read(self, json: &[u8]) -> Result<Vec<u8>, Refused> {
        read::message(self.0, json)
    }
}

/// The request and reply types of the method `/SERVICE/METHOD`.
pub fn method(path: &str) -> Option<(Type, Type)> {
    schema::method(path).map(|(request, reply)| (Type(request), Type(reply)))
}

/// Writes a message like Go's `encoding/json` writes the generated struct, which is the output of etcd's
/// tools.
///
/// # Errors
/// Fails if the type is unknown, or if a text is not valid UTF-8.
pub fn as_struct<M: prost::Message + prost::Name>(message: &M) -> Result<String, Malformed> {
    let schema = schema::schema(&M::full_name()).ok_or(Malformed::Wire)?;
    let mut out = Vec::new();
    let mut writer = Writer::new(Type(schema), Style::Struct);
    writer.push(&message.encode_to_vec(), &mut out)?;
    writer.finish(&mut out)?;
    String::from_utf8(out).map_err(|_| Malformed::Text)
}

/// The reason why JSON is refused, with the text of Go's libraries.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Refused(pub(crate) String);

/// Appends a JSON string.
pub fn quote(text: &str, style: Style, out: &mut Vec<u8>) {
    write::quote(text, style, out);
}
