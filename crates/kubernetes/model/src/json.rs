//! Parses JSON and detects duplicate fields.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use crate::object::PATH_MAX;

/// Maximum number of duplicate fields that are reported.
const DUPLICATES_MAX: usize = 100;

/// A parsed value, with the paths of duplicate fields. The last value of such a field is kept.
#[derive(Debug, Default, PartialEq)]
pub struct Read {
    pub value: Value,
    pub duplicates: Vec<String>,
}

/// # Errors
/// The position and the reason. `serde_json` limits the nesting depth.
pub fn read(bytes: &[u8]) -> Result<Read, serde_json::Error> {
    // Some editors write a byte order mark, which has no meaning in UTF-8.
    let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    let mut found = Found::default();
    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    let value = Node(&mut found).deserialize(&mut deserializer)?;
    deserializer.end()?;
    Ok(Read { value, duplicates: found.duplicates })
}

#[derive(Default)]
struct Found {
    path: String,
    duplicates: Vec<String>,
}

impl Found {
    /// Calls `work` with the path extended by `part`.
    fn within<T>(&mut self, part: fmt::Arguments<'_>, work: impl FnOnce(&mut Found) -> T) -> T {
        let len = self.path.len();
        // Writing to a `String` does not fail.
        let _ = fmt::write(&mut self.path, part);
        let done = work(self);
        self.path.truncate(len);
        done
    }
}

struct Node<'a>(&'a mut Found);

impl<'de> DeserializeSeed<'de> for Node<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Node<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_string<E: Error>(self, value: String) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        loop {
            let part = format_args!("[{}]", list.len());
            match self.0.within(part, |found| access.next_element_seed(Node(found)))? {
                Some(value) => list.push(value),
                None => return Ok(Value::Array(list)),
            }
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut map = Map::new();
        while let Some(key) = access.next_key::<String>()? {
            if self.0.path.len() + key.len() > PATH_MAX {
                return Err(A::Error::custom(format!(
                    "names of fields within each other have {PATH_MAX} bytes at most"
                )));
            }
            let dot = if self.0.path.is_empty() { "" } else { "." };
            let value = self.0.within(format_args!("{dot}{key}"), |found| {
                if found.duplicates.len() < DUPLICATES_MAX && map.contains_key(&key) {
                    found.duplicates.push(found.path.clone());
                }
                access.next_value_seed(Node(found))
            })?;
            map.insert(key, value);
        }
        Ok(Value::Object(map))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn duplicate_fields_are_reported() {
        let text = br#"{"a": 1, "s": {"l": [{"x": 1, "x": null}], "f": 1.5}, "a": 2}"#;
        let read = read(text).unwrap();
        assert_eq!(read.value, json!({"a": 2, "s": {"l": [{"x": null}], "f": 1.5}}));
        assert_eq!(read.duplicates, ["s.l[0].x", "a"]);
    }

    #[test]
    fn bad_input_is_refused() {
        let long = format!("{{\"{}\": 1}}", "a".repeat(PATH_MAX + 1));
        for text in ["", "{", "{} x", "{\"a\":}", &"[".repeat(100_000), &long] {
            assert!(read(text.as_bytes()).is_err());
        }
        assert!(read(b"\xef\xbb\xbf{}").is_ok());
    }
}
