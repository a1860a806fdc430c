//! Tests rules that span fields, and rules for updates. The differential tests (the judge) make one field invalid at a
//! time, and so rarely trigger these rules.

mod certificates;

use kube_json::{Value, json};
use kube_model::{catalog::split_api_version, patches::merge_patch, yaml};

use crate::testing::{CATALOG, create, update};

/// A line without indentation has a version, a resource and an object. Each line below it has three parts: the
/// operation (`create`, `update` or a subresource), a merge patch for that object, and, after `=>`, the fields that
/// kube-apiserver 1.37 refuses.
const VERDICTS: &str = include_str!("tests/verdicts.txt");

/// `patch` has the members of a map in YAML's flow style.
fn patched(mut object: Value, patch: &str) -> Value {
    merge_patch(&mut object, &yaml::read(format!("patch: {{{patch}}}").as_bytes()).unwrap()["patch"]);
    object
}

#[test]
fn verdicts_are_those_of_kubernetes() {
    let mut version = "";
    let mut plural = "";
    let mut base = Value::Null;
    let mut differences = Vec::new();
    for line in VERDICTS.lines().filter(|line| !line.is_empty()) {
        let Some((case, expected)) = line.trim_start().split_once(" =>") else {
            let words: Vec<&str> = line.splitn(3, ' ').collect();
            (version, plural) = (words[0], words[1]);
            let resource = CATALOG.resource(split_api_version(version).0, "v1", plural).unwrap();
            let namespace = if resource.namespaced { "n" } else { "" };
            base = patched(
                json!({"metadata": {"name": "a", "namespace": namespace, "resourceVersion": "1"}}),
                words[2],
            );
            continue;
        };
        let (verb, patch) = case.split_once(' ').unwrap();
        let new = patched(base.clone(), patch);
        let outcome = match verb {
            "create" => create(version, plural, new),
            "update" => update(version, plural, new, base.clone()),
            subresource => update(version, &format!("{plural}/{subresource}"), new, base.clone()),
        };
        let mut fields = outcome.fields();
        fields.sort_unstable();
        fields.dedup();
        if fields.join(" ") != expected.trim() {
            differences.push(format!("{plural} {line}: {:?}", outcome.errors));
        }
    }
    assert!(differences.is_empty(), "{differences:#?}");
}
