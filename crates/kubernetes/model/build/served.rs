//! Generates an enum for each group, with a variant for each resource and subresource that can be written.

use std::collections::BTreeMap;

/// `resources` are the rows of `resources.tsv`.
pub(crate) fn generate(resources: &[Vec<&str>]) -> String {
    // The variant names, keyed by group and then by resource and subresource.
    let mut groups: BTreeMap<&str, BTreeMap<(&str, &str), String>> = BTreeMap::new();
    let mut kind = "";
    for row in resources {
        let (plural, subresource) = row[2].split_once('/').unwrap_or((row[2], ""));
        if subresource.is_empty() {
            kind = row[3];
        }
        let is_written = row[6].split(',').any(|verb| matches!(verb, "create" | "update"));
        // Requests with options, such as `exec`, open a connection and carry no object.
        if is_written && !row[3].ends_with("Options") {
            let variant = format!("{kind}{}", capitalized(subresource));
            groups.entry(row[0]).or_default().insert((plural, subresource), variant);
        }
    }
    let mut enums = String::new();
    let mut all = String::new();
    let mut arms = String::new();
    for (group, variants) in &groups {
        let name = capitalized(group.split('.').next().filter(|word| !word.is_empty()).unwrap_or("core"));
        let list: Vec<&str> = variants.values().map(String::as_str).collect();
        enums += &format!("#[derive(Clone, Copy)]\npub enum {name} {{ {} }}\n", list.join(", "));
        all += &format!("    {name}({name}),\n");
        for ((plural, subresource), variant) in variants {
            arms += &format!(
                "        ({group:?}, {plural:?}, {subresource:?}) => Served::{name}({name}::{variant}),\n"
            );
        }
    }
    format!(
        "{enums}#[derive(Clone, Copy)]\npub enum Served {{\n{all}}}\n\
         pub fn find(group: &str, plural: &str, subresource: &str) -> Option<Served> {{\n    \
         Some(match (group, plural, subresource) {{\n{arms}        _ => return None,\n    }})\n}}\n"
    )
}

fn capitalized(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect()
}
