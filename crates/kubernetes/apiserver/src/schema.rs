//! Validates custom resources against their schema, and fills in default values.

mod costs;
mod expressions;
mod shape;
pub(crate) mod sizes;
mod structure;
mod validate;

use std::{collections::BTreeMap, fmt};

use regex::Regex;
use serde_json::Value;

use crate::{cel::compiled, object::list, status::Cause};
use expressions::Expressions;

pub(crate) use shape::{DEFAULTS_MAX, fill_in, prune};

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

/// A schema with compiled expressions.
#[derive(Debug, Default)]
pub(crate) struct Schema {
    /// `openAPIV3Schema`.
    pub(crate) root: Value,
    patterns: BTreeMap<String, Regex>,
    expressions: Expressions,
    /// Errors in rules that cannot be compiled here. New definitions with such rules are refused, but the
    /// store may have been written by another server.
    unusable: Vec<Cause>,
}

impl Schema {
    /// # Errors
    /// The pattern that cannot be compiled, and why.
    pub(crate) fn new(root: Value) -> Result<Schema, String> {
        let mut patterns = BTreeMap::new();
        collect(&root, &mut patterns)?;
        let mut unusable = Vec::new();
        let expressions = Expressions::read(&root, true, "", &mut unusable);
        Ok(Schema { root, patterns, expressions, unusable })
    }

    /// Validates an object without the rules of the schema. Values that are the same in `old` are not checked.
    fn check(&self, object: &Value, old: Option<&Value>) -> Vec<Cause> {
        let enums = validate::Enums::default();
        let mut check = validate::Check { enums: &enums, patterns: &self.patterns, causes: Vec::new() };
        check.value(&self.root, object, old, &mut String::new(), true);
        check.causes
    }

    /// Validates an object, including the rules of the schema. `old` is the object that it replaces.
    pub(crate) fn judge(&self, object: &Value, old: Option<&Value>) -> Vec<Cause> {
        let mut causes = self.check(object, old);
        causes.extend(self.unusable.iter().cloned());
        if causes.iter().any(|cause| UNREADABLE.contains(&cause.reason)) {
            if !self.expressions.is_empty() {
                let why = "some validation rules were not checked because the object was invalid; correct the existing errors to complete validation";
                causes.push(Cause::invalid("<nil>", &Value::Null, why));
            }
        } else {
            causes.extend(self.expressions.check(&self.root, object, old));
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

pub(crate) fn flag(schema: &Value, name: &str) -> bool {
    schema.get(name).and_then(Value::as_bool).unwrap_or_default()
}

/// The values of the keys that identify an element of a list of type `map`.
fn keys_of(schema: &Value, item: &Value) -> String {
    let keys = list(schema, MAP_KEYS).iter().filter_map(Value::as_str);
    keys.map(|key| item[key].to_string()).collect::<Vec<_>>().join(",")
}

/// Calls `work` with the path extended by `part`. The same string is reused: a new one for each element of a
/// long list would take seconds if the path is long.
fn within<T>(path: &mut String, part: fmt::Arguments<'_>, work: impl FnOnce(&mut String) -> T) -> T {
    let len = path.len();
    // Writing to a `String` does not fail.
    let _ = fmt::write(path, part);
    let done = work(path);
    path.truncate(len);
    done
}

fn within_field<T>(path: &mut String, name: &str, work: impl FnOnce(&mut String) -> T) -> T {
    let dot = if path.is_empty() { "" } else { "." };
    within(path, format_args!("{dot}{name}"), work)
}

#[cfg(test)]
mod tests;
