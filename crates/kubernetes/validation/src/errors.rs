//! Collects the errors and the warnings of a write, worded as in Kubernetes.
//!
//! The methods here add one error each. `check.rs` has the rules for one field. The other modules have the rules for
//! parts that many kinds share.

mod check;
mod go_values;
mod parts;
pub(crate) mod selector;

use std::collections::{HashMap, HashSet};

pub(crate) use check::Check;
pub(crate) use go_values::{go_struct, in_order};
use kube_json::Value;
use kube_model::{
    names::Format,
    object::memory_of,
    status::Cause,
    view::{Located, Path, Shown, View},
};
pub(crate) use parts::{TEMPLATE_GENERATION, kind_problem};

/// Maximum number of errors in a response.
const REPORTED_MAX: usize = 1000;
/// Maximum memory for the values in all errors. Many errors can show the same large value.
const SHOWN_MAX: usize = 16 << 20;

/// The errors of a write, in the order in which they were found.
#[derive(Debug, Default)]
pub(crate) struct Errors {
    /// Each error, and whether it is firm (counts even if the stored object has it too).
    found: Vec<(Cause, bool)>,
    is_firm: bool,
    shown_bytes: usize,
}

impl Errors {
    pub(crate) fn push(&mut self, cause: Cause) {
        self.found.push((cause, self.is_firm));
    }

    pub(crate) fn len(&self) -> usize {
        self.found.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// Whether there is an error with one of these reasons.
    pub(crate) fn has_any(&self, reasons: &[&str]) -> bool {
        self.found.iter().any(|(cause, _)| reasons.contains(&cause.reason))
    }

    /// Adds errors that count even if the stored object has them, too.
    pub(crate) fn firm(&mut self, rules: impl FnOnce(&mut Errors)) {
        let before = std::mem::replace(&mut self.is_firm, true);
        rules(self);
        self.is_firm = before;
    }

    fn show(&mut self, value: impl Shown) -> Value {
        if self.shown_bytes > SHOWN_MAX {
            return "...".into();
        }
        let value = value.shown();
        self.shown_bytes += memory_of(&value);
        value
    }

    pub(crate) fn required(&mut self, at: impl Located, detail: impl AsRef<str>) {
        self.push(Cause::required(at.location(), detail.as_ref()));
    }

    pub(crate) fn forbidden(&mut self, at: impl Located, detail: impl AsRef<str>) {
        self.push(Cause::forbidden(at.location(), detail.as_ref()));
    }

    pub(crate) fn invalid<'a>(&mut self, view: impl View<'a>, detail: impl AsRef<str>) {
        self.invalid_value(view.node(), view.node(), detail.as_ref());
    }

    pub(crate) fn invalid_value(&mut self, at: impl Located, value: impl Shown, detail: impl AsRef<str>) {
        let value = self.show(value);
        self.push(Cause::invalid(at.location(), &value, detail.as_ref()));
    }

    /// Checks the format of a text that is not the value of a field, such as a key or a part of a value.
    pub(crate) fn format(&mut self, at: impl Located, text: &str, format: Format) {
        let problems = format.problems(text);
        if !problems.is_empty() {
            let at = at.location();
            problems.iter().for_each(|problem| self.invalid_value(&at, text, problem));
        }
    }

    pub(crate) fn unsupported<'a>(&mut self, view: impl View<'a>, known: &[&str]) {
        self.unsupported_value(view.node(), view.node(), known);
    }

    pub(crate) fn unsupported_value(&mut self, at: impl Located, value: impl Shown, known: &[&str]) {
        let value = self.show(value);
        self.push(Cause::unsupported(at.location(), &value, known));
    }

    pub(crate) fn duplicate<'a>(&mut self, view: impl View<'a>) {
        self.duplicate_value(view.node(), view.node());
    }

    pub(crate) fn duplicate_value(&mut self, at: impl Located, value: impl Shown) {
        let value = self.show(value);
        self.push(Cause::duplicate(at.location(), &value));
    }

    pub(crate) fn not_found<'a>(&mut self, view: impl View<'a>) {
        self.not_found_value(view.node(), view.node());
    }

    pub(crate) fn not_found_value(&mut self, at: impl Located, value: impl Shown) {
        let value = self.show(value);
        self.push(Cause::not_found(at.location(), &value));
    }

    pub(crate) fn too_long(&mut self, at: impl Located, max: usize) {
        self.push(Cause::too_long(at.location(), max));
    }

    pub(crate) fn too_many(&mut self, at: impl Located, count: usize, max: usize) {
        self.push(Cause::too_many(at.location(), count, max));
    }

    pub(crate) fn internal(&mut self, at: impl Located, detail: impl AsRef<str>) {
        let message = format!("Internal error: {}", detail.as_ref());
        self.push(Cause { reason: "InternalError", field: at.location().into(), message });
    }

    /// Drops each error that the stored object also has. An element may have moved within its list.
    pub(crate) fn forgive(&mut self, stored: &Errors) {
        let key = |cause: &Cause| (without_indexes(&cause.field), cause.message.clone());
        let mut left: HashMap<(String, String), usize> = HashMap::new();
        for (cause, _) in &stored.found {
            *left.entry(key(cause)).or_default() += 1;
        }
        let is_forgiven = |(cause, is_firm): &(Cause, bool)| {
            let count = left.get_mut(&key(cause));
            count.filter(|count| **count > 0 && !is_firm).map(|count| *count -= 1).is_some()
        };
        let mut forgiven = self.found.iter().map(is_forgiven).collect::<Vec<_>>().into_iter();
        self.found.retain(|_| forgiven.next() != Some(true));
    }

    pub(crate) fn into_causes(self) -> Vec<Cause> {
        let mut seen = HashSet::new();
        let causes = self.found.into_iter().map(|(cause, _)| cause);
        causes
            .filter(|cause| seen.insert((cause.field.clone(), cause.message.clone())))
            .take(REPORTED_MAX)
            .collect()
    }
}

fn without_indexes(field: &str) -> String {
    let parts = field.split_inclusive('[').map(|part| {
        let rest = part.trim_start_matches(|letter: char| letter.is_ascii_digit());
        if rest.starts_with(']') { rest } else { part }
    });
    parts.collect()
}

/// The warnings of a write that is accepted.
#[derive(Debug, Default)]
pub(crate) struct Warnings(Vec<String>);

impl Warnings {
    pub(crate) fn add(&mut self, text: impl AsRef<str>) {
        if self.0.len() < REPORTED_MAX {
            self.0.push(text.as_ref().to_owned());
        }
    }

    /// Adds a warning about a field.
    pub(crate) fn at(&mut self, at: impl Located, text: impl AsRef<str>) {
        let path: Path = at.location();
        self.add(format!("{path}: {}", text.as_ref()));
    }

    pub(crate) fn into_texts(self) -> Vec<String> {
        self.0
    }
}
