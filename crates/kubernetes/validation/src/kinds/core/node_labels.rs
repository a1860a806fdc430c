//! Deprecated node labels and their replacements.

use kube_model::api::core_v1::NodeSelectorTerm;

use crate::prelude::*;

/// A label, the release that deprecated it, and its successor.
const RENAMED: [(&str, &str, &str); 5] = [
    ("beta.kubernetes.io/arch", "v1.14", "kubernetes.io/arch"),
    ("beta.kubernetes.io/os", "v1.14", "kubernetes.io/os"),
    ("beta.kubernetes.io/instance-type", "v1.17", "node.kubernetes.io/instance-type"),
    ("failure-domain.beta.kubernetes.io/region", "v1.17", "topology.kubernetes.io/region"),
    ("failure-domain.beta.kubernetes.io/zone", "v1.17", "topology.kubernetes.io/zone"),
];

/// The label that replaces a beta label.
pub(crate) fn successor(key: &str) -> Option<&'static str> {
    RENAMED.iter().find(|(old, ..)| *old == key).map(|(.., new)| *new)
}

/// The advice for a deprecated label.
pub(crate) fn deprecation(key: &str) -> Option<String> {
    if key == "node-role.kubernetes.io/master" {
        return Some(r#"use "node-role.kubernetes.io/control-plane" instead"#.to_owned());
    }
    let (_, release, new) = RENAMED.iter().find(|(old, ..)| *old == key)?;
    Some(format!("deprecated since {release}; use {new:?} instead"))
}

/// Warns of a field that holds a deprecated label.
pub(crate) fn warn_of_key(key: Text<'_>, w: &mut Warnings) {
    if let Some(advice) = deprecation(key.get()) {
        w.at(key, format!("{key} is {advice}"));
    }
}

pub(crate) fn warn_of_term(term: NodeSelectorTerm<'_>, w: &mut Warnings) {
    for expression in term.match_expressions() {
        warn_of_key(expression.key(), w);
        for value in expression.values() {
            for problem in Format::LabelValue.problems(value.get()) {
                w.at(value, format!("{value} is invalid, {problem}"));
            }
        }
    }
}
