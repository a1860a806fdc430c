//! Compares the page's tables of Kubernetes types with those of the API server. The page's tables contain the part
//! that a browser needs: names, numbers and types of stored fields. `UPDATE_TABLES=1` regenerates them.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    path::Path,
};

/// A field of a type: its number, its name, and its own type.
type Field<'a> = (u32, &'a str, String);

/// The rows of a table after its header.
fn rows(text: &str) -> impl Iterator<Item = Vec<&str>> {
    text.lines().skip(1).map(|line| line.split('\t').collect())
}

/// All kinds by API version, with the names that objects use for themselves.
fn kinds(table: &str) -> String {
    let line = |row: Vec<&str>| {
        let [group, version, kind, name] = row[..] else { panic!("{row:?}") };
        let slash = if group.is_empty() { "" } else { "/" };
        format!("{group}{slash}{version}\t{kind}\t{name}\n")
    };
    rows(table).map(line).collect()
}

/// The types that occur in stored objects: a line with the name of the type, then a line for each field.
fn fields(table: &str, kinds: &str) -> String {
    let mut types: BTreeMap<&str, Vec<Field<'_>>> = BTreeMap::new();
    for row in rows(table) {
        let fields = types.entry(row[0]).or_default();
        // Fields without a number are not stored.
        if let Ok(number) = row[4].parse() {
            fields.push((number, row[1], row[2].replace('?', "")));
        }
    }
    types.values_mut().for_each(|fields| fields.sort());
    let mut wanted: Vec<&str> = rows(kinds).map(|row| row[3]).collect();
    let mut found = BTreeSet::new();
    while let Some(name) = wanted.pop() {
        if let Some(fields) = types.get(name)
            && found.insert(name)
        {
            let inner = fields.iter().map(|(.., kind)| kind.trim_start_matches("map[string]"));
            wanted.extend(inner.map(|kind| kind.trim_start_matches("[]")));
        }
    }
    let mut text = String::new();
    for (name, fields) in &types {
        if found.contains(name) {
            text.push_str(&format!("{name}\n"));
            text.extend(fields.iter().map(|(number, field, kind)| format!("\t{number}\t{field}\t{kind}\n")));
        }
    }
    text
}

#[test]
fn tables_are_those_of_the_api_server() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let file = |name: &str| fs::read_to_string(root.join("../../kubernetes/model/data").join(name)).unwrap();
    let read = |name: &str| file(name) + file(&format!("stored-{name}")).split_once('\n').unwrap().1;
    let all_kinds = read("kinds.tsv");
    for (name, new) in
        [("kinds.tsv", kinds(&all_kinds)), ("fields.tsv", fields(&read("fields.tsv"), &all_kinds))]
    {
        let path = root.join("assets/kubernetes").join(name);
        if env::var_os("UPDATE_TABLES").is_some() {
            fs::write(&path, &new).unwrap();
        }
        let old = fs::read_to_string(&path).unwrap();
        assert!(
            old == new,
            "{} differs from the API server's tables: UPDATE_TABLES=1 writes it again",
            path.display()
        );
    }
}
