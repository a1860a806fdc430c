//! JSON in which no object repeats a field. `serde_json` would keep the last one without a word. It would also forget the
//! order of the fields, which alone tells a pair of etcdctl from one of ours.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// The field that is added to an object that begins like a pair of etcdctl. Ours have their fields in alphabetical order.
pub(super) const OF_ETCDCTL: &str = "\0etcdctl";

/// A document without repeated fields.
pub(super) struct Unambiguous(pub(super) Value);

impl<'de> Deserialize<'de> for Unambiguous {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Unambiguous, D::Error> {
        deserializer.deserialize_any(Builder(None)).map(Unambiguous)
    }
}

/// Reads the next document, and gives it to `take`. An array is given element by element, and then as an empty one.
pub(super) fn read_in_parts<'de, D: Deserializer<'de>>(
    deserializer: D,
    take: &mut dyn FnMut(Value),
) -> Result<(), D::Error> {
    deserializer.deserialize_any(Builder(Some(take))).map(take)
}

/// With what takes the elements, if the value is an array.
struct Builder<'a>(Option<&'a mut dyn FnMut(Value)>);

macro_rules! scalars {
    ($($method:ident: $kind:ty),+) => {
        $(fn $method<E>(self, scalar: $kind) -> Result<Value, E> {
            Ok(scalar.into())
        })+
    };
}

impl<'de> Visitor<'de> for Builder<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    scalars!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_f64: f64, visit_str: &str);

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Value, A::Error> {
        let mut all = Vec::new();
        while let Some(Unambiguous(item)) = items.next_element()? {
            match &mut self.0 {
                Some(take) => take(item),
                None => all.push(item),
            }
        }
        Ok(Value::Array(all))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let mut all = Map::new();
        while let Some((name, Unambiguous(value))) = fields.next_entry::<String, _>()? {
            if all.contains_key(&name) {
                return Err(A::Error::custom(format!("the field {name:?} is repeated")));
            }
            if name == "create_revision" && all.len() == 1 && all.contains_key("key") {
                all.insert(OF_ETCDCTL.to_owned(), Value::Null);
            }
            all.insert(name, value);
        }
        Ok(Value::Object(all))
    }
}
