//! Compares the values of the Helm chart: their names, the types that they accept, and their defaults.

use std::{collections::BTreeSet, fs};

use compat::recorded;
use serde_json::Value;

#[test]
fn chart_values_stay() {
    let read = |name: &str| fs::read_to_string(e2e::root().join("packaging/chart").join(name)).unwrap();
    let schema: Value = serde_json::from_str(&read("values.schema.json")).unwrap();
    let defaults: Value = serde_saphyr::from_str(&read("values.yaml")).unwrap();
    let mut offered = BTreeSet::new();
    let mut ahead = vec![(String::new(), &schema, &defaults)];
    while let Some((path, rule, default)) = ahead.pop() {
        let rule = match rule["$ref"].as_str() {
            Some(reference) => schema.pointer(reference.trim_start_matches('#')).unwrap(),
            None => rule,
        };
        if let Some(children) = rule["properties"].as_object() {
            ahead
                .extend(children.iter().map(|(name, rule)| (format!("{path}.{name}"), rule, &default[name])));
            continue;
        }
        for choice in one_or_many(&rule["type"]).iter().chain(one_or_many(&rule["enum"])) {
            offered.insert(format!("{path} accepts {choice}"));
        }
        offered.insert(format!("{path} default {default}"));
    }
    assert!(offered.contains(".storage.size default \"8Gi\""), "the values were not read: {offered:?}");
    recorded::hold("chart", &offered);
}

fn one_or_many(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(many) => many,
        one => std::slice::from_ref(one),
    }
}
