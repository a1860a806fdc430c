//! Validates custom resources against their schema, and fills in default values.

mod costs;
mod expressions;
mod structure;
mod validate;

use std::collections::BTreeMap;

use kube_cel::sizes;
use kube_model::custom::{self, Validator, flag, within, within_field};
use regex::Regex;
use serde_json::Value;

use expressions::Expressions;
use kube_cel::compiled;
use kube_model::{object::list, status::Cause};

/// Maximum number of different regular expressions in a schema.
const PATTERNS_MAX: usize = 500;

const MAP_KEYS: &str = "x-kubernetes-list-map-keys";

/// If an object has one of these errors, its rules are not evaluated.
const UNREADABLE: [&str; 5] = [
    "FieldValueRequired",
    "FieldValueNotSupported",
    "FieldValueTooLong",
    "FieldValueTooMany",
    "FieldValueTypeInvalid",
];

/// The patterns and rules of a schema.
#[derive(Debug, Default)]
struct Compiled {
    patterns: BTreeMap<String, Regex>,
    expressions: Expressions,
    /// Errors in rules that cannot be compiled here. New definitions with such rules are refused, but the
    /// store may have been written by another server.
    unusable: Vec<Cause>,
}

/// # Errors
/// The pattern that cannot be compiled, and why.
pub(crate) fn compile(root: Value) -> Result<custom::Schema, String> {
    Ok(custom::Schema { validator: Box::new(Compiled::new(&root)?), root })
}

impl Compiled {
    fn new(root: &Value) -> Result<Compiled, String> {
        let mut patterns = BTreeMap::new();
        collect(root, &mut patterns)?;
        let mut unusable = Vec::new();
        let expressions = Expressions::read(root, true, "", &mut unusable);
        Ok(Compiled { patterns, expressions, unusable })
    }

    /// Validates an object without the rules of the schema. Values that are the same in `old` are not checked.
    fn check(&self, root: &Value, object: &Value, old: Option<&Value>) -> Vec<Cause> {
        let enums = validate::Enums::default();
        let mut check = validate::Check { enums: &enums, patterns: &self.patterns, causes: Vec::new() };
        check.value(root, object, old, &mut String::new(), true);
        check.causes
    }
}

impl Validator for Compiled {
    fn validate(&self, root: &Value, object: &Value, old: Option<&Value>) -> Vec<Cause> {
        let mut causes = self.check(root, object, old);
        causes.extend(self.unusable.iter().cloned());
        if causes.iter().any(|cause| UNREADABLE.contains(&cause.reason)) {
            if !self.expressions.is_empty() {
                let why = "some validation rules were not checked because the object was invalid; correct the existing errors to complete validation";
                causes.push(Cause::invalid("<nil>", &Value::Null, why));
            }
        } else {
            causes.extend(self.expressions.check(root, object, old));
        }
        causes
    }
}

/// Validates the types, the regular expressions and the rules of a schema. The cost of rules is limited only in new schemas.
pub(crate) fn check(root: &Value, is_new: bool, path: &str, causes: &mut Vec<Cause>) {
    let before = causes.len();
    structure::check(root, path, causes);
    if let Err(why) = collect(root, &mut BTreeMap::new()) {
        causes.push(Cause::invalid(path, &"pattern".into(), &why));
    }
    let rules = Expressions::read(root, true, path, causes);
    if is_new && causes.len() == before {
        costs::check(&rules, root, path, causes);
    }
}

fn collect(schema: &Value, patterns: &mut BTreeMap<String, Regex>) -> Result<(), String> {
    if let Some(pattern) = schema.get("pattern").and_then(Value::as_str) {
        let regex = compiled(pattern)
            .map_err(|error| format!("{pattern:?} is not a supported regular expression: {error}"))?;
        patterns.insert(pattern.to_owned(), regex);
        if patterns.len() > PATTERNS_MAX {
            return Err(format!("a schema has no more than {PATTERNS_MAX} regular expressions"));
        }
    }
    children(schema).try_for_each(|(_, child)| collect(child, patterns))
}

/// The direct subschemas of a schema, with their paths.
pub(crate) fn children(schema: &Value) -> impl Iterator<Item = (String, &Value)> {
    let named = ["properties", "patternProperties", "definitions"].into_iter().flat_map(|word| {
        let map = schema.get(word).and_then(Value::as_object).into_iter().flatten();
        map.map(move |(name, child)| (format!("{word}[{name}]"), child))
    });
    let listed = ["allOf", "anyOf", "oneOf"].into_iter().flat_map(|word| {
        let list = schema.get(word).and_then(Value::as_array).into_iter().flatten();
        list.enumerate().map(move |(at, child)| (format!("{word}[{at}]"), child))
    });
    let single = ["items", "additionalProperties", "not"]
        .into_iter()
        .filter_map(|word| Some((word.to_owned(), schema.get(word).filter(|child| child.is_object())?)));
    named.chain(listed).chain(single)
}

/// The values of the keys that identify an element of a list of type `map`.
fn keys_of(schema: &Value, item: &Value) -> String {
    let keys = list(schema, MAP_KEYS).iter().filter_map(Value::as_str);
    keys.map(|key| item[key].to_string()).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests;
