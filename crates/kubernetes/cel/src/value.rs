//! Values in expressions. Objects are not copied: a field is converted to a value when it is accessed.

mod authorizer;
mod format;
mod span;
mod url;
mod version;

pub use self::{
    authorizer::{Authorizer, Judge, Verdict},
    span::schema_duration,
};
pub(crate) use self::{
    format::Format,
    span::{span, span_text},
    url::Url,
    version::Version,
};
use std::{cmp::Ordering, net::IpAddr, rc::Rc};

use base64::{Engine, engine::general_purpose::STANDARD};
use kube_json::{Map as JsonMap, Value};

use super::{
    meter::{Effort, Trouble, all, any, position},
    names::unescaped,
    text::Text,
};
use kube_model::{clock::Moment, quantity::Exact};

pub(super) type Outcome<'v> = Result<Val<'v>, Trouble>;

/// A schema without any information.
pub static ANY: Value = Value::Null;

#[derive(Clone, Debug)]
pub enum Val<'v> {
    Null,
    Bool(bool),
    Int(i64),
    Uint(u64),
    Double(f64),
    Text(Text<'v>),
    Bytes(Rc<Vec<u8>>),
    List(List<'v>),
    Map(Map<'v>),
    Time(Moment),
    /// A duration in nanoseconds.
    Duration(i64),
    Type(&'static str),
    Optional(Option<Rc<Val<'v>>>),
    Quantity(Rc<Exact>),
    Address(IpAddr),
    Network(IpAddr, u8),
    Url(Rc<Url>),
    Format(&'static Format),
    Version(Rc<Version>),
    Authorizer(Rc<Authorizer<'v>>),
    /// The reason why something is not allowed. `None` if it is allowed.
    Decision(Rc<Verdict>),
}

/// Keys with their values.
pub(super) type Entries<'a, 'v> = Box<dyn Iterator<Item = (Val<'v>, Val<'v>)> + 'a>;

#[derive(Clone, Debug)]
pub enum List<'v> {
    Made(Rc<Vec<Val<'v>>>),
    /// A part of an object, with the schema of the list.
    Given(&'v [Value], &'v Value),
}

#[derive(Clone, Debug)]
pub enum Map<'v> {
    /// Created by an expression. The name is the type of a message, and empty for a map.
    Made(&'v str, Rc<Vec<(Val<'v>, Val<'v>)>>),
    /// A part of an object, with its schema.
    Given(&'v JsonMap, &'v Value),
}

fn word<'v>(schema: &'v Value, name: &str) -> &'v str {
    schema.get(name).and_then(Value::as_str).unwrap_or_default()
}

impl<'v> Val<'v> {
    /// Converts a part of an object. The schema distinguishes strings from times.
    pub fn of(value: &'v Value, schema: &'v Value) -> Val<'v> {
        Val::read(value, schema, &Effort::default())
    }

    fn read(value: &'v Value, schema: &'v Value, effort: &Effort) -> Val<'v> {
        match value {
            Value::Null => Val::Null,
            Value::Bool(flag) => Val::Bool(*flag),
            Value::Number(number) if word(schema, "type") == "number" => {
                Val::Double(number.as_f64().unwrap_or_default())
            }
            Value::Number(number) => match (number.as_i64(), number.as_f64()) {
                (Some(number), _) => Val::Int(number),
                (None, Some(number)) if word(schema, "type") == "integer" => Val::Int(number as i64),
                (None, number) => Val::Double(number.unwrap_or_default()),
            },
            Value::String(text) => Val::formatted(text, word(schema, "format"), effort),
            Value::Array(list) => Val::List(List::Given(list, schema)),
            Value::Object(map) => Val::Map(Map::Given(map, schema)),
        }
    }

    fn formatted(text: &'v str, format: &str, effort: &Effort) -> Val<'v> {
        let plain = || Val::Text(Text::Given(text));
        if !format.is_empty() {
            // A field is parsed again on every access, so parsing is charged to the budget.
            effort.record(text.len());
        }
        match format {
            "byte" => STANDARD.decode(text).map_or_else(|_| plain(), |bytes| Val::Bytes(Rc::new(bytes))),
            "date" => Moment::parse(&format!("{text}T00:00:00Z")).map_or_else(plain, Val::Time),
            "date-time" | "datetime" => Moment::parse(text).map_or_else(plain, Val::Time),
            "duration" => schema_duration(text).map_or_else(plain, Val::Duration),
            _ => plain(),
        }
    }

    pub fn text(text: impl Into<Text<'v>>) -> Val<'v> {
        Val::Text(text.into())
    }

    pub fn list(items: Vec<Val<'v>>) -> Val<'v> {
        Val::List(List::Made(Rc::new(items)))
    }

    pub fn map(entries: Vec<(Val<'v>, Val<'v>)>) -> Val<'v> {
        Val::Map(Map::Made("", Rc::new(entries)))
    }

    pub fn some(value: Val<'v>) -> Val<'v> {
        Val::Optional(Some(Rc::new(value)))
    }

    /// The name of the type in `type()` and in errors.
    pub fn kind(&self) -> &'static str {
        match self {
            Val::Null => "null_type",
            Val::Bool(_) => "bool",
            Val::Int(_) => "int",
            Val::Uint(_) => "uint",
            Val::Double(_) => "double",
            Val::Text(_) => "string",
            Val::Bytes(_) => "bytes",
            Val::List(_) => "list",
            Val::Map(_) => "map",
            Val::Time(_) => "google.protobuf.Timestamp",
            Val::Duration(_) => "google.protobuf.Duration",
            Val::Type(_) => "type",
            Val::Optional(_) => "optional_type",
            Val::Quantity(_) => "kubernetes.Quantity",
            Val::Address(_) => "net.IP",
            Val::Network(..) => "net.CIDR",
            Val::Url(_) => "kubernetes.URL",
            Val::Format(_) => "kubernetes.NamedFormat",
            Val::Version(_) => "kubernetes.Semver",
            Val::Authorizer(_) => "kubernetes.authorization.Authorizer",
            Val::Decision(_) => "kubernetes.authorization.Decision",
        }
    }

    /// Whether this is the zero value of its type, such as null, zero or an empty list.
    pub fn is_zero(&self) -> bool {
        match self {
            Val::Null | Val::Optional(None) => true,
            Val::Bool(flag) => !flag,
            Val::Int(number) | Val::Duration(number) => *number == 0,
            Val::Uint(number) => *number == 0,
            Val::Double(number) => *number == 0.0,
            Val::Text(text) => text.is_empty(),
            Val::Bytes(bytes) => bytes.is_empty(),
            Val::List(list) => list.len() == 0,
            Val::Map(map) => map.len() == 0,
            _ => false,
        }
    }

    /// The size in bytes or elements, from which the cost of reading the value is computed.
    pub fn size(&self) -> usize {
        match self {
            Val::Text(text) => text.len(),
            Val::Bytes(bytes) => bytes.len(),
            Val::List(list) => list.len(),
            Val::Map(map) => map.len(),
            Val::Quantity(amount) => amount.precision(),
            _ => 1,
        }
    }

    /// Whether the lists, maps and optional values that the expression has created are nested at most this
    /// deeply.
    pub(super) fn fits(&self, levels: usize, effort: &Effort) -> Result<bool, Trouble> {
        let inner = |value: &Val<'_>| Ok(levels > 0 && value.fits(levels - 1, effort)?);
        effort.charge(0)?;
        match self {
            Val::List(List::Made(items)) => {
                // A policy keeps the results of its variables, so their memory is charged to the budget.
                effort.charge(2 * size_of_val(&items[..]))?;
                all(items.iter(), inner)
            }
            Val::Map(Map::Made(_, entries)) => all(entries.iter().map(|(_, value)| value), inner),
            Val::Optional(Some(value)) => inner(value),
            _ => Ok(true),
        }
    }

    /// The order of two values. `None` if they cannot be compared.
    pub(super) fn order(&self, other: &Val<'_>, effort: &Effort) -> Result<Option<Ordering>, Trouble> {
        effort.charge(self.size().min(other.size()))?;
        Ok(self.rank(other))
    }

    /// Like [`Val::order`], without counting the cost.
    pub(super) fn rank(&self, other: &Val<'_>) -> Option<Ordering> {
        match (self, other) {
            (Val::Bool(a), Val::Bool(b)) => Some(a.cmp(b)),
            (Val::Text(a), Val::Text(b)) => Some(a.as_ref().cmp(b.as_ref())),
            (Val::Bytes(a), Val::Bytes(b)) => Some(a.cmp(b)),
            (Val::Time(a), Val::Time(b)) => Some(a.cmp(b)),
            (Val::Duration(a), Val::Duration(b)) => Some(a.cmp(b)),
            (Val::Quantity(a), Val::Quantity(b)) => Some(a.order(b)),
            _ => numbers(self, other),
        }
    }

    /// Whether two values are equal. Values of different types are never equal, except for numbers.
    pub(super) fn same(&self, other: &Val<'_>, effort: &Effort) -> Result<bool, Trouble> {
        effort.charge(0)?;
        Ok(match (self, other) {
            (Val::Null, Val::Null) => true,
            (Val::Type(a), Val::Type(b)) => a == b,
            (Val::List(a), Val::List(b)) => a.same(b, effort)?,
            (Val::Map(a), Val::Map(b)) => {
                a.len() == b.len()
                    && all(a.entries(effort), |(key, value)| {
                        any(b.get(&key, effort)?, |other| value.same(&other, effort))
                    })?
            }
            (Val::Optional(a), Val::Optional(b)) => match (a, b) {
                (Some(a), Some(b)) => a.same(b, effort)?,
                (None, None) => true,
                _ => false,
            },
            (Val::Address(a), Val::Address(b)) => a == b,
            (Val::Network(a, n), Val::Network(b, m)) => a == b && n == m,
            (Val::Url(a), Val::Url(b)) => a == b,
            (Val::Format(a), Val::Format(b)) => a.name == b.name,
            (Val::Version(a), Val::Version(b)) => a.order(b) == Ordering::Equal,
            _ => self.order(other, effort)? == Some(Ordering::Equal),
        })
    }

    /// The elements of a list with their indexes, or the entries of a map with their keys.
    pub(super) fn entries<'a>(&'a self, effort: &'a Effort) -> Result<Entries<'a, 'v>, Trouble> {
        match self {
            Val::List(list) => Ok(Box::new(
                list.iter(effort).enumerate().map(|(index, item)| (Val::Int(index as i64), item)),
            )),
            Val::Map(map) => Ok(map.entries(effort)),
            other => Err(format!("got '{}', expected iterable type", other.kind()).into()),
        }
    }

    /// The text of a string. `None` for other types.
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Val::Text(text) => Some(text),
            _ => None,
        }
    }
}

/// Compares numbers by value, even if they have different types.
fn numbers(a: &Val<'_>, b: &Val<'_>) -> Option<Ordering> {
    let whole = |value: &Val<'_>| match value {
        Val::Int(number) => Some(i128::from(*number)),
        Val::Uint(number) => Some(i128::from(*number)),
        _ => None,
    };
    let as_float = |value: &Val<'_>| match value {
        Val::Double(number) => Some(*number),
        other => whole(other).map(|number| number as f64),
    };
    match (whole(a), whole(b)) {
        (Some(a), Some(b)) => Some(a.cmp(&b)),
        _ => as_float(a)?.partial_cmp(&as_float(b)?),
    }
}

impl<'v> List<'v> {
    pub fn len(&self) -> usize {
        match self {
            List::Made(items) => items.len(),
            List::Given(items, _) => items.len(),
        }
    }

    pub(super) fn get(&self, at: usize, effort: &Effort) -> Option<Val<'v>> {
        match self {
            List::Made(items) => items.get(at).cloned(),
            List::Given(items, schema) => {
                Some(Val::read(items.get(at)?, schema.get("items").unwrap_or(&ANY), effort))
            }
        }
    }

    pub(super) fn iter<'a>(&'a self, effort: &'a Effort) -> impl Iterator<Item = Val<'v>> + 'a {
        (0..self.len()).filter_map(move |at| self.get(at, effort))
    }

    /// The elements, for a caller that has the result of an expression.
    pub fn to_vec(&self) -> Vec<Val<'v>> {
        self.iter(&Effort::default()).collect()
    }

    pub(super) fn contains(&self, wanted: &Val<'_>, effort: &Effort) -> Result<bool, Trouble> {
        any(self.iter(effort), |item| item.same(wanted, effort))
    }

    /// The list type of the schema. In a `set` or `map`, the order of the elements does not matter.
    fn kind(&self) -> &'v str {
        match self {
            List::Made(_) => "",
            List::Given(_, schema) => word(schema, "x-kubernetes-list-type"),
        }
    }

    /// The values of the keys that identify an element of a `map` list.
    fn key(&self, item: &Val<'v>, effort: &Effort) -> Result<Vec<Option<Val<'v>>>, Trouble> {
        let (List::Given(_, schema), Val::Map(map)) = (self, item) else { return Ok(Vec::new()) };
        let keys = schema.get("x-kubernetes-list-map-keys").and_then(Value::as_array).into_iter().flatten();
        keys.map(|key| map.get(&Val::text(key.as_str().unwrap_or_default()), effort)).collect()
    }

    fn same(&self, other: &List<'_>, effort: &Effort) -> Result<bool, Trouble> {
        if self.len() != other.len() {
            return Ok(false);
        }
        if matches!(self.kind(), "set" | "map") {
            // The elements are usually in the same order, so the same position is compared first.
            return all(self.iter(effort).enumerate(), |(at, item)| {
                any(other.get(at, effort).into_iter().chain(other.iter(effort)), |other| {
                    item.same(&other, effort)
                })
            });
        }
        all(self.iter(effort).zip(other.iter(effort)), |(a, b)| a.same(&b, effort))
    }

    /// Concatenates two lists. A `set` has no duplicates, and a `map` list has one element for each key.
    pub(super) fn join(&self, other: &List<'v>, effort: &Effort) -> Result<Vec<Val<'v>>, Trouble> {
        let mut items: Vec<Val<'v>> = self.iter(effort).collect();
        let same_key = |a: &Val<'v>, b: &Val<'v>| {
            all(self.key(a, effort)?.into_iter().zip(self.key(b, effort)?), |pair| match pair {
                (Some(a), Some(b)) => a.same(&b, effort),
                (a, b) => Ok(a.is_none() && b.is_none()),
            })
        };
        for item in other.iter(effort) {
            effort.check()?;
            let known = match self.kind() {
                "set" => position(&items, |known| known.same(&item, effort))?,
                "map" => position(&items, |known| same_key(known, &item))?,
                _ => None,
            };
            match known {
                Some(at) => items[at] = item,
                None => items.push(item),
            }
        }
        Ok(items)
    }
}

impl<'v> Map<'v> {
    pub fn len(&self) -> usize {
        match self {
            Map::Made(_, entries) => entries.len(),
            Map::Given(map, _) => map.len(),
        }
    }

    pub(super) fn get(&self, key: &Val<'_>, effort: &Effort) -> Result<Option<Val<'v>>, Trouble> {
        Ok(match self {
            Map::Made(_, entries) => position(entries.iter(), |(known, _)| known.same(key, effort))?
                .map(|index| entries[index].1.clone()),
            Map::Given(map, schema) => key.as_text().and_then(|name| field(map, schema, name, effort)),
        })
    }

    /// The type of a message; empty for maps.
    pub(super) fn name(&self) -> &'v str {
        match self {
            Map::Made(name, _) => name,
            Map::Given(..) => "",
        }
    }

    /// Whether the schema has named properties, rather than values of a single type.
    pub(super) fn has_fields(&self) -> bool {
        matches!(self, Map::Given(_, schema) if schema.get("properties").is_some())
    }

    pub(super) fn entries<'a>(&'a self, effort: &'a Effort) -> Entries<'a, 'v> {
        match self {
            Map::Made(_, entries) => Box::new(entries.iter().cloned()),
            Map::Given(map, schema) => {
                Box::new(map.keys().filter_map(move |name| {
                    Some((Val::text(name.as_str()), field(map, schema, name, effort)?))
                }))
            }
        }
    }
}

/// A field of a part of an object.
fn field<'v>(map: &'v JsonMap, schema: &'v Value, name: &str, effort: &Effort) -> Option<Val<'v>> {
    let properties = schema.get("properties").and_then(Value::as_object);
    let named = |name: &str| {
        let value = map.get(name)?;
        let known = properties.and_then(|properties| properties.get(name));
        let others = schema.get("additionalProperties").filter(|others| others.is_object());
        Some(Val::read(value, known.or(others).unwrap_or(&ANY), effort))
    };
    named(name).or_else(|| {
        // Property names can be escaped, but ordinary map keys cannot.
        let name = unescaped(name)?;
        properties?.get(&name)?;
        named(&name)
    })
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn values_follow_the_schema() {
        let schema = json!({"properties": {"n": {"type": "number"}, "t": {"type": "string", "format": "date-time"},
            "a-b": {"type": "integer"}, "s": {"x-kubernetes-list-type": "set"}}});
        let object = json!({"n": 1, "t": "2026-12-21T00:00:00Z", "a-b": 2, "s": [1, 2]});
        let Val::Map(map) = Val::of(&object, &schema) else { panic!() };
        let effort = &Effort::default();
        let get = |name: &str| map.get(&Val::text(name.to_owned()), effort).unwrap().unwrap();
        assert!(matches!(get("n"), Val::Double(_)) && matches!(get("t"), Val::Time(_)));
        assert!(matches!(get("a__dash__b"), Val::Int(2)) && matches!(get("a-b"), Val::Int(2)));
        let (Val::List(set), two) = (get("s"), json!([2, 1])) else { panic!() };
        assert!(Val::List(set.clone()).same(&Val::of(&two, &ANY), effort).unwrap());
        assert_eq!(set.join(&List::Given(two.as_array().unwrap(), &ANY), effort).unwrap().len(), 2);
    }

    #[test]
    fn numbers_of_different_types_can_be_equal() {
        let effort = &Effort::default();
        let same = |a: Val<'_>, b: Val<'_>| a.same(&b, effort).unwrap();
        assert!(same(Val::Int(1), Val::Double(1.0)) && same(Val::Uint(1), Val::Int(1)));
        assert!(!same(Val::Int(1), Val::text("1")) && !same(Val::Double(f64::NAN), Val::Double(f64::NAN)));
        assert_eq!(Val::Int(-1).order(&Val::Uint(u64::MAX), effort), Ok(Some(Ordering::Less)));
        assert_eq!(Val::Int(1).order(&Val::Bool(true), effort), Ok(None));
    }

    #[test]
    fn a_comparison_beyond_the_budget_fails_instead_of_answering() {
        let meter = crate::meter::Meter::new(1, crate::Patterns::new());
        let list = Val::list(vec![Val::Null; 100]);
        assert_eq!(list.same(&list, &meter.effort), Err(Trouble::Cost));
    }
}
