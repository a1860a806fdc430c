//! Lists of strings in rules and in messages.

use std::collections::HashSet;

use kube_model::view::{List, Text};

pub(crate) fn owned<'a>(texts: List<'a, Text<'a>>) -> Vec<String> {
    texts.texts().map(str::to_owned).collect()
}

/// Whether a list has a word, or `*`.
pub(crate) fn has_or_any(known: &[String], wanted: &str) -> bool {
    known.iter().any(|word| word == "*" || word == wanted)
}

/// Whether a path matches an entry of `nonResourceURLs`, which can end with `*`.
pub(crate) fn path_matches(pattern: &str, path: &str) -> bool {
    pattern == path || (pattern.ends_with('*') && path.starts_with(pattern.trim_end_matches('*')))
}

/// Formats a single error unchanged, and several errors as `[a, b]`. Duplicates are dropped.
pub(crate) fn listed(errors: &[String]) -> String {
    let mut seen = HashSet::new();
    let distinct: Vec<&str> = errors.iter().map(String::as_str).filter(|error| seen.insert(*error)).collect();
    match distinct[..] {
        [one] => one.to_owned(),
        _ => format!("[{}]", distinct.join(", ")),
    }
}
