//! Validates values against a schema, with the error messages of Kubernetes.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use regex::Regex;
use serde_json::{Number, Value};

use super::{MAP_KEYS, expressions::by_keys, flag, keys_of, within, within_field};
use kube_model::{clock::Moment, names, names::Format, status::Cause};

/// Maximum number of errors, after which the validation stops. An object can have a million invalid elements.
pub(super) const CAUSES_MAX: usize = 100;

/// Whether a text is an address with the length of its network, such as `10.0.0.0/8`.
fn is_network(text: &str) -> bool {
    let Some((address, length)) = text.split_once('/') else { return false };
    let most = address.parse::<IpAddr>().map(|address| if address.is_ipv4() { 32 } else { 128 });
    most.is_ok_and(|most| length.parse::<u8>().is_ok_and(|length| length <= most))
}

/// An `enum` with more values than this is searched through a set.
const SCANNED_MAX: usize = 16;

/// The values of long enums as JSON, by the address of their list in the schema.
pub(super) type Enums = RefCell<BTreeMap<*const Value, BTreeSet<String>>>;

pub(super) struct Check<'a> {
    pub(super) enums: &'a Enums,
    pub(super) patterns: &'a BTreeMap<String, Regex>,
    pub(super) causes: Vec<Cause>,
}

impl Check<'_> {
    /// `old` is the value that this one replaces.
    pub(super) fn value(
        &mut self,
        schema: &Value,
        value: &Value,
        old: Option<&Value>,
        path: &mut String,
        outermost: bool,
    ) {
        if self.causes.len() >= CAUSES_MAX || (value.is_null() && flag(schema, "nullable")) {
            return;
        }
        // The schema can be stricter than when the object was written. What was invalid before must not prevent
        // other changes, such as the removal of a finalizer.
        if old == Some(value) {
            return;
        }
        if !self.kind(schema, value, path) {
            return;
        }
        self.listed(schema, value, path);
        match value {
            Value::Object(map) => {
                for name in schema
                    .get("required")
                    .and_then(Value::as_array)
                    .into_iter()
                    .flatten()
                    .filter_map(Value::as_str)
                {
                    if self.causes.len() < CAUSES_MAX && !map.contains_key(name) {
                        let missing = within_field(path, name, |path| path.clone());
                        self.causes.push(Cause::required(missing, ""));
                    }
                }
                self.size(schema, map.len(), "Properties", "properties", value, path);
                let properties = schema.get("properties").and_then(Value::as_object);
                let others = schema.get("additionalProperties").filter(|others| others.is_object());
                for (name, value) in map.iter().filter(|(name, _)| !outermost || *name != "metadata") {
                    if let Some(child) = properties.and_then(|properties| properties.get(name)).or(others) {
                        let old = old.and_then(|old| old.get(name));
                        within_field(path, name, |path| self.value(child, value, old, path, false));
                    }
                }
            }
            Value::Array(list) => {
                self.size(schema, list.len(), "Items", "items", value, path);
                self.unique(schema, list, path);
                if let Some(items) = schema.get("items") {
                    let partners = by_keys(schema, old);
                    for (at, value) in list.iter().enumerate() {
                        let old = match partners.is_empty() {
                            true => None,
                            false => partners.get(&keys_of(schema, value)).copied(),
                        };
                        within(path, format_args!("[{at}]"), |path| {
                            self.value(items, value, old, path, false);
                        });
                    }
                }
            }
            Value::String(text) => self.text(schema, text, value, path),
            Value::Number(number) => self.number(schema, number, value, path),
            Value::Bool(_) | Value::Null => {}
        }
        self.combined(schema, value, old, path);
    }

    fn refuse(&mut self, path: &str, value: &Value, rule: &str) {
        self.causes.push(Cause::invalid(path, value, &format!("{path} in body {rule}")));
    }

    /// Checks that the value has the type of the schema.
    fn kind(&mut self, schema: &Value, value: &Value, path: &str) -> bool {
        let Some(wanted) = schema.get("type").and_then(Value::as_str).filter(|wanted| !wanted.is_empty())
        else {
            let either = flag(schema, "x-kubernetes-int-or-string");
            let fits = !either || value.is_string() || value.as_i64().is_some();
            if !fits {
                self.refuse(path, value, "must be of type integer,string");
            }
            return fits;
        };
        let fits = match wanted {
            "object" => value.is_object(),
            "array" => value.is_array(),
            "string" => value.is_string(),
            "boolean" => value.is_boolean(),
            "number" => value.is_number(),
            "integer" => value.as_f64().is_some_and(|number| number.fract() == 0.0),
            _ => true,
        };
        if !fits {
            let found = match value {
                Value::Null => "null",
                Value::Bool(_) => "boolean",
                Value::Number(_) => "number",
                Value::String(_) => "string",
                Value::Array(_) => "array",
                Value::Object(_) => "object",
            };
            let rule = format!("must be of type {wanted}: {found:?}");
            self.causes.push(Cause {
                reason: "FieldValueTypeInvalid",
                ..Cause::invalid(path, &found.into(), &format!("{path} in body {rule}"))
            });
        }
        fits
    }

    fn listed(&mut self, schema: &Value, value: &Value, path: &str) {
        let Some(known) = schema.get("enum").and_then(Value::as_array) else { return };
        let is_known = if known.len() <= SCANNED_MAX {
            known.contains(value)
        } else {
            let mut enums = self.enums.borrow_mut();
            let texts =
                enums.entry(known.as_ptr()).or_insert_with(|| known.iter().map(Value::to_string).collect());
            texts.contains(&value.to_string())
        };
        if !is_known {
            let texts: Vec<String> =
                known.iter().map(|value| value.as_str().map_or(value.to_string(), str::to_owned)).collect();
            let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
            self.causes.push(Cause::unsupported(path, value, &texts));
        }
    }

    fn size(&mut self, schema: &Value, len: usize, word: &str, what: &str, value: &Value, path: &str) {
        let bound = |name: &str| schema.get(format!("{name}{word}")).and_then(Value::as_u64);
        let len = len as u64;
        if let Some(most) = bound("max").filter(|most| len > *most) {
            let message = format!("Too many: {len}: must have at most {most} items");
            self.causes.push(Cause { reason: "FieldValueTooMany", field: path.to_owned(), message });
        }
        if let Some(least) = bound("min").filter(|least| len < *least) {
            self.refuse(path, value, &format!("should have at least {least} {what}"));
        }
    }

    fn unique(&mut self, schema: &Value, list: &[Value], path: &str) {
        let kind = schema.get("x-kubernetes-list-type").and_then(Value::as_str);
        let has_keys = schema.get(MAP_KEYS).is_some_and(Value::is_array);
        let name = |value: &Value| match kind {
            Some("map") if has_keys => Some(keys_of(schema, value)),
            Some("set") => Some(value.to_string()),
            _ => None,
        };
        let mut seen = BTreeSet::new();
        for (at, value) in list.iter().enumerate() {
            if self.causes.len() < CAUSES_MAX && name(value).is_some_and(|name| !seen.insert(name)) {
                self.causes.push(Cause::duplicate(format!("{path}[{at}]"), value));
            }
        }
    }

    fn text(&mut self, schema: &Value, text: &str, value: &Value, path: &str) {
        let bound = |name: &str| {
            schema.get(name).and_then(Value::as_u64).and_then(|bound| usize::try_from(bound).ok())
        };
        let len = text.chars().count();
        if let Some(most) = bound("maxLength").filter(|most| len > *most) {
            self.causes.push(Cause::too_long(path, most));
        }
        if let Some(least) = bound("minLength").filter(|least| len < *least) {
            self.refuse(path, value, &format!("should be at least {least} chars long"));
        }
        let pattern = schema.get("pattern").and_then(Value::as_str);
        if let Some(pattern) =
            pattern.filter(|pattern| self.patterns.get(*pattern).is_some_and(|regex| !regex.is_match(text)))
        {
            self.refuse(path, value, &format!("should match '{pattern}'"));
        }
        let format = schema.get("format").and_then(Value::as_str).unwrap_or_default();
        let fits = match format {
            "date-time" | "datetime" => Moment::parse(text).is_some(),
            "date" => Moment::parse(&format!("{text}T00:00:00Z")).is_some(),
            "ipv4" => text.parse::<std::net::Ipv4Addr>().is_ok(),
            "ipv6" => text.parse::<std::net::Ipv6Addr>().is_ok(),
            "cidr" => is_network(text),
            "uuid" => {
                let digits = text.replace('-', "");
                digits.len() == 32 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
            }
            "k8s-short-name" => names::problem(Format::DnsLabel, text).is_none(),
            "k8s-long-name" => names::problem(Format::DnsSubdomain, text).is_none(),
            "byte" => base64::Engine::decode(&base64::engine::general_purpose::STANDARD, text).is_ok(),
            _ => true,
        };
        if !fits {
            self.refuse(path, value, &format!("must be of type {format}: {text:?}"));
        }
    }

    fn number(&mut self, schema: &Value, number: &Number, value: &Value, path: &str) {
        let Some(number) = number.as_f64() else { return };
        let bound = |name: &str| schema.get(name).and_then(Value::as_f64);
        if let Some(most) = bound("maximum") {
            let exclusive = flag(schema, "exclusiveMaximum");
            if number > most || (exclusive && number == most) {
                let or_equal = if exclusive { "" } else { " or equal to" };
                self.refuse(path, value, &format!("should be less than{or_equal} {most}"));
            }
        }
        if let Some(least) = bound("minimum") {
            let exclusive = flag(schema, "exclusiveMinimum");
            if number < least || (exclusive && number == least) {
                let or_equal = if exclusive { "" } else { " or equal to" };
                self.refuse(path, value, &format!("should be greater than{or_equal} {least}"));
            }
        }
        // The tolerance is for rounding: 0.3 / 0.1 is a little less than 3.
        let is_between = |step: &f64| *step > 0.0 && (number / step - (number / step).round()).abs() > 1e-9;
        if let Some(step) = bound("multipleOf").filter(is_between) {
            self.refuse(path, value, &format!("should be a multiple of {step}"));
        }
        let fits = match schema.get("format").and_then(Value::as_str) {
            Some("int32") => (f64::from(i32::MIN)..=f64::from(i32::MAX)).contains(&number),
            _ => true,
        };
        if !fits {
            self.refuse(path, value, &format!("must be of type int32: {number}"));
        }
    }

    fn combined(&mut self, schema: &Value, value: &Value, old: Option<&Value>, path: &mut String) {
        let list = |word: &str| schema.get(word).and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        let mut faults = |schema: &Value, old: Option<&Value>| {
            let mut check = Check { enums: self.enums, patterns: self.patterns, causes: Vec::new() };
            check.value(schema, value, old, path, false);
            check.causes
        };
        let all: Vec<Cause> =
            list("allOf").iter().flat_map(|schema| faults(schema, old)).take(CAUSES_MAX).collect();
        let any =
            list("anyOf").is_empty() || list("anyOf").iter().any(|schema| faults(schema, old).is_empty());
        // For these, one more schema that fits can be an error. So all parts of the value are checked.
        let one = list("oneOf").iter().filter(|schema| faults(schema, None).is_empty()).count();
        let none = schema.get("not").is_none_or(|schema| !faults(schema, None).is_empty());
        self.causes.extend(all);
        let path = if path.is_empty() { "<nil>" } else { path.as_str() };
        let shown = if value.is_object() { Value::from("object") } else { value.clone() };
        if !any {
            self.refuse(path, &shown, "must validate at least one schema (anyOf)");
        }
        if !list("oneOf").is_empty() && one != 1 {
            let found = if one == 0 { "Found none valid" } else { "Found more than one valid" };
            self.refuse(path, &shown, &format!("must validate one and only one schema (oneOf). {found}"));
        }
        if !none {
            self.refuse(path, &shown, "must not validate the schema (not)");
        }
    }
}
