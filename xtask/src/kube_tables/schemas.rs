//! OpenAPI information about fields, beyond their types. It comes from the release's OpenAPI documents, except for
//! the enums, which come from the Go types.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use anyhow::Result;
use serde_json::Value;

use super::{
    discovery::{Group, file_stem, group_versions},
    items, read_json, row, text,
    types::Types,
};

/// Returns `schemas.tsv`, `unions.tsv` and `returned-types.txt`.
pub(super) fn tables(kubernetes: &Path, groups: &[Group], types: &Types) -> Result<[String; 3]> {
    let mut published = BTreeMap::new();
    let mut returned = BTreeSet::new();
    for (group, version) in group_versions(groups) {
        let file = format!("api/openapi-spec/v3/{}_openapi.json", file_stem(group, version));
        let mut document = read_json(&kubernetes.join(file))?;
        for item in document["paths"].as_object().into_iter().flat_map(|paths| paths.values()) {
            let reply = &item["delete"]["responses"]["200"]["content"]["application/json"]["schema"]["$ref"];
            returned.insert(table_name(text(reply)));
        }
        if let Value::Object(schemas) = document["components"]["schemas"].take() {
            published.extend(schemas.into_iter().map(|(name, schema)| (table_name(&name), schema)));
        }
    }
    let mut fields = row(&["type", "field", "required", "default", "mapType", "enum"]);
    let mut unions = row(&["type", "unions"]);
    for (name, schema) in published.iter().filter(|(name, _)| types.contains(name)) {
        for (field, property) in schema["properties"].as_object().into_iter().flatten() {
            let required = items(&schema["required"]).iter().any(|required| required == field);
            let choices = types.choices(name, field).filter(|choices| !choices.is_empty());
            let cells = [
                if required { "required" } else { "" },
                &property.get("default").map(Value::to_string).unwrap_or_default(),
                text(&property["x-kubernetes-map-type"]),
                &choices.map(|choices| Value::from(choices).to_string()).unwrap_or_default(),
            ];
            if cells.iter().any(|cell| !cell.is_empty()) {
                fields += &row(&[name, field, cells.join("\t").trim_end()]);
            }
        }
        if let Some(own) = schema.get("x-kubernetes-unions") {
            unions += &row(&[name, &own.to_string()]);
        }
    }
    returned.retain(|name| types.contains(name) && name != "meta.v1.Status");
    Ok([fields, unions, returned.iter().map(|name| row(&[name])).collect()])
}

/// `io.k8s.api.core.v1.Pod` is `core.v1.Pod` in the tables.
fn table_name(public: &str) -> String {
    let parts: Vec<&str> = public.split('.').collect();
    parts[parts.len().saturating_sub(3)..].join(".")
}
