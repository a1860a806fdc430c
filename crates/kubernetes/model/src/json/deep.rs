//! Parses texts that are nested too deeply for `serde_json`, which stops at 128 levels. Does not recurse.

use kube_json::{Key, Map, Value};
use serde::de::{Error as _, IgnoredAny};
use serde_json::Error;

use super::{
    Found,
    tokens::{Token, Tokens},
};

/// The deepest nesting that `serde_json` parses.
pub(crate) const LIBRARY_DEPTH_MAX: usize = 127;

pub(super) fn is_too_deep_for_library(error: &Error) -> bool {
    error.is_syntax() && error.to_string().starts_with("recursion limit exceeded")
}

/// An object or a list whose end has not been read.
struct Open {
    value: Value,
    /// The name of the field that is being read.
    name: Key,
    /// The length of its own path.
    path_len: usize,
}

pub(super) fn parse(text: &[u8], levels: usize, found: &mut Found) -> Result<Value, Error> {
    // This checks the syntax at any depth.
    serde_json::from_slice::<IgnoredAny>(text)?;
    let mut open: Vec<Open> = Vec::new();
    for token in Tokens(text) {
        if let Some(Open { value: Value::Array(list), path_len, .. }) = open.last()
            && matches!(token, Token::BeginObject | Token::BeginList)
        {
            found.path.truncate(*path_len);
            found.path.push_str(&format!("[{}]", list.len()));
        }
        let value = match token {
            Token::BeginObject | Token::BeginList if open.len() == levels => {
                return Err(Error::custom(format!(
                    "the object is nested too deeply: the limit is {levels} levels"
                )));
            }
            Token::BeginObject | Token::BeginList => {
                let value =
                    if token == Token::BeginList { Value::Array(Vec::new()) } else { Map::new().into() };
                open.push(Open { value, name: Key::default(), path_len: found.path.len() });
                continue;
            }
            Token::Name(quoted) => {
                let Some(object) = open.last_mut() else { break };
                object.name = serde_json::from_slice::<String>(quoted)?.into();
                found.path.truncate(object.path_len);
                found.path.extend([if object.path_len == 0 { "" } else { "." }, object.name.as_str()]);
                found.note(object.value.get(&object.name).is_some());
                continue;
            }
            Token::Scalar(text) => serde_json::from_slice(text)?,
            Token::End => open.pop().map(|ended| ended.value).unwrap_or_default(),
        };
        match open.last_mut() {
            Some(Open { value: Value::Array(list), .. }) => list.push(value),
            Some(Open { value: Value::Object(map), name, .. }) => {
                found.insert(map, std::mem::take(name), value);
            }
            _ => return Ok(value),
        }
    }
    Err(Error::custom("unexpected end of JSON input"))
}
