//! The findings of the doctor.

use serde_json::{Value, json};

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    /// Nothing needs to be done.
    Note,
    /// This will become a problem.
    Warn,
    /// A problem exists.
    Fail,
}

impl Weight {
    /// The name in lower case.
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// A problem and its remedy.
#[derive(Debug)]
pub struct Finding {
    /// Its severity.
    pub weight: Weight,
    /// The problem.
    pub what: String,
    /// The affected members or pages; equal findings are merged. Empty if the whole cluster is affected.
    pub at: Vec<String>,
    /// Its consequence.
    pub why: &'static str,
    /// The remedy.
    pub next: String,
}

impl Finding {
    /// The problem and the affected members.
    pub fn title(&self) -> String {
        if self.at.is_empty() { self.what.clone() } else { format!("{} ({})", self.what, self.at.join(", ")) }
    }
}

/// Merges findings that differ only in the affected members, and puts the worst first.
pub fn ranked(found: Vec<Finding>) -> Vec<Finding> {
    let mut all: Vec<Finding> = Vec::new();
    for finding in found {
        let equal = |other: &&mut Finding| (&other.what, &other.next) == (&finding.what, &finding.next);
        match all.iter_mut().find(equal) {
            Some(other) => other.at.extend(finding.at),
            None => all.push(finding),
        }
    }
    all.sort_by_key(|finding| std::cmp::Reverse(finding.weight));
    all
}

/// The [`ranked`] findings, as objects with `weight`, `what`, `at`, `why` and `next`.
pub fn document(found: Vec<Finding>) -> Value {
    let object = |Finding { weight, what, at, why, next }| json!({ "weight": weight.name(), "what": what, "at": at, "why": why, "next": next });
    ranked(found).into_iter().map(object).collect()
}
