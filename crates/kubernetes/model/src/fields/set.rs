//! Sets of fields in the format of `fieldsV1`, such as `{"f:spec": {"f:replicas": {}}}`.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

/// The fields below a part of an object. The keys are the names in the format: `f:NAME`, `k:{KEYS}` or
/// `v:VALUE`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Set(pub BTreeMap<String, Part>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Part {
    /// Whether the field itself is in the set, and not only fields below it.
    pub member: bool,
    pub below: Set,
}

/// Marks a field that is in the set itself, if fields below it are as well.
const SELF: &str = ".";

impl Set {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn insert(&mut self, path: &[String]) {
        let Some((last, way)) = path.split_last() else { return };
        let holder = way.iter().fold(self, |set, part| &mut set.0.entry(part.clone()).or_default().below);
        holder.0.entry(last.clone()).or_default().member = true;
    }

    pub(crate) fn union(mut self, other: &Set) -> Set {
        for (name, theirs) in &other.0 {
            let part = self.0.entry(name.clone()).or_default();
            part.member |= theirs.member;
            part.below = std::mem::take(&mut part.below).union(&theirs.below);
        }
        self
    }

    /// The fields that are in both sets.
    pub(crate) fn intersection(&self, other: &Set) -> Set {
        self.combine(other, |mine, theirs| mine && theirs, |_| Set::default())
    }

    /// The fields that are only in this set.
    pub(crate) fn difference(&self, other: &Set) -> Set {
        self.combine(other, |mine, theirs| mine && !theirs, Set::clone)
    }

    fn combine(&self, other: &Set, member: fn(bool, bool) -> bool, alone: fn(&Set) -> Set) -> Set {
        let mut result = Set::default();
        for (name, mine) in &self.0 {
            let part = match other.0.get(name) {
                Some(theirs) => Part {
                    member: member(mine.member, theirs.member),
                    below: mine.below.combine(&theirs.below, member, alone),
                },
                None => Part { member: member(mine.member, false), below: alone(&mine.below) },
            };
            if part.member || !part.below.is_empty() {
                result.0.insert(name.clone(), part);
            }
        }
        result
    }

    /// Removes a field and everything below it.
    pub(crate) fn without(&mut self, path: &[&str]) {
        match path {
            [] => {}
            [last] => drop(self.0.remove(&format!("f:{last}"))),
            [first, rest @ ..] => {
                let name = format!("f:{first}");
                if let Some(part) = self.0.get_mut(&name) {
                    part.below.without(rest);
                    if !part.member && part.below.is_empty() {
                        self.0.remove(&name);
                    }
                }
            }
        }
    }

    /// Removes a field itself, but keeps the fields below it.
    pub(crate) fn without_itself(&mut self, name: &str) {
        if let Some(part) = self.0.get_mut(name) {
            part.member = false;
            if part.below.is_empty() {
                self.0.remove(name);
            }
        }
    }

    /// Adds the named fields that contain a field of the set.
    pub(crate) fn with_holders(&self) -> Set {
        let parts = self.0.iter().map(|(name, part)| {
            let member = part.member || name.starts_with("f:");
            (name.clone(), Part { member, below: part.below.with_holders() })
        });
        Set(parts.collect())
    }

    /// The paths of the fields as errors show them, such as `.spec.replicas`.
    pub(crate) fn paths(&self) -> Vec<String> {
        let mut paths = Vec::new();
        self.collect("", &mut paths);
        paths
    }

    fn collect(&self, before: &str, paths: &mut Vec<String>) {
        for (name, part) in &self.0 {
            let shown = match name.split_once(':') {
                Some(("f", name)) => format!("{before}.{name}"),
                Some(("k", keys)) => {
                    let keys: Map<String, Value> = serde_json::from_str(keys).unwrap_or_default();
                    let keys: Vec<String> =
                        keys.iter().map(|(key, value)| format!("{key}={value}")).collect();
                    format!("{before}[{}]", keys.join(","))
                }
                Some(("v", value)) => format!("{before}[={value}]"),
                _ => format!("{before}[{}]", name.trim_start_matches("i:")),
            };
            if part.member {
                paths.push(shown.clone());
            }
            part.below.collect(&shown, paths);
        }
    }

    pub(crate) fn to_json(&self) -> Value {
        let parts = self.0.iter().map(|(name, part)| {
            let mut below = part.below.to_json();
            // An empty object already means that the field itself is in the set.
            if let (true, false, Value::Object(map)) = (part.member, part.below.is_empty(), &mut below) {
                map.insert(SELF.to_owned(), Value::Object(Map::new()));
            }
            (name.clone(), below)
        });
        Value::Object(parts.collect())
    }

    /// Reads a set. Unknown forms of names are kept.
    pub(crate) fn from_json(json: &Value) -> Set {
        let Value::Object(map) = json else { return Set::default() };
        let parts = map.iter().filter(|(name, _)| *name != SELF).map(|(name, below)| {
            let is_leaf = below.as_object().is_none_or(|map| map.is_empty() || map.contains_key(SELF));
            (name.clone(), Part { member: is_leaf, below: Set::from_json(below) })
        });
        Set(parts.collect())
    }
}
