//! Other forms of objects: tables, and metadata only.

use serde_json::{Value, json};

use crate::{
    catalog::{Column, Resource, Schema},
    cells,
    clock::Moment,
    jsonpath,
    media::View,
    object::copy,
};

/// Converts an object to the form that the client requests.
pub(crate) fn one(resource: &Resource, view: View, object: Value, with_columns: bool) -> Value {
    match view {
        View::Whole | View::Discovery => object,
        View::Metadata => metadata(&object),
        View::Table => {
            let mut of_table = json!({});
            copy(&object, &mut of_table, "metadata.resourceVersion");
            let of_table = of_table["metadata"].take();
            table(resource, &[object], if of_table.is_null() { json!({}) } else { of_table }, with_columns)
        }
    }
}

/// Converts a list to the form that the client requests.
pub(crate) fn list(resource: &Resource, view: View, items: Vec<Value>, of_list: Value) -> Value {
    match view {
        View::Table => table(resource, &items, of_list, true),
        View::Metadata => json!({
            "kind": "PartialObjectMetadataList", "apiVersion": "meta.k8s.io/v1", "metadata": of_list,
            "items": items.iter().map(metadata).collect::<Vec<_>>(),
        }),
        View::Whole | View::Discovery => {
            // In a list of a built-in kind, the items have neither `kind` nor `apiVersion`.
            let strip = matches!(resource.schema, Schema::BuiltIn(_));
            let bare = |mut item: Value| {
                if let (true, Value::Object(map)) = (strip, &mut item) {
                    map.remove("kind");
                    map.remove("apiVersion");
                }
                item
            };
            json!({
                "kind": resource.list_kind, "apiVersion": resource.api_version(), "metadata": of_list,
                "items": items.into_iter().map(bare).collect::<Vec<_>>(),
            })
        }
    }
}

fn metadata(object: &Value) -> Value {
    let metadata = object.get("metadata").cloned().unwrap_or_else(|| json!({}));
    json!({"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": metadata})
}

fn table(resource: &Resource, items: &[Value], of_list: Value, with_columns: bool) -> Value {
    let now = Moment::now();
    let definition = |column: &Column| {
        json!({"name": column.name, "type": column.kind, "format": column.format,
            "description": column.description, "priority": column.priority})
    };
    let columns: Vec<Value> =
        if with_columns { resource.columns.iter().map(definition).collect() } else { Vec::new() };
    let row = |object: &Value| {
        let cells: Vec<Value> =
            resource.columns.iter().map(|column| cell(resource, column, object, now)).collect();
        json!({"cells": cells, "object": metadata(object)})
    };
    let rows: Vec<Value> = items.iter().map(row).collect();
    json!({"kind": "Table", "apiVersion": "meta.k8s.io/v1", "metadata": of_list, "columnDefinitions": columns, "rows": rows})
}

fn cell(resource: &Resource, column: &Column, object: &Value, now: Moment) -> Value {
    if matches!(resource.schema, Schema::BuiltIn(_)) {
        return cells::cell(&column.cell, object, now);
    }
    let found = jsonpath::find(object, &column.cell).filter(|value| !value.is_null());
    match (column.kind.as_str(), found) {
        ("date", found) => cells::age(found, now).into(),
        (_, None) => Value::Null,
        ("string", Some(value)) if !value.is_string() => value.to_string().into(),
        (_, Some(value)) => value.clone(),
    }
}

/// Whether the user agent is a tool for people. Such clients get indented JSON.
pub(crate) fn is_for_people(agent: &str) -> bool {
    ["curl/", "Wget/", "Mozilla/"].iter().any(|tool| agent.starts_with(tool))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        catalog::Catalog,
        object::{at, text},
    };

    #[test]
    fn tables() {
        let catalog = Catalog::built_in();
        let maps = catalog.resource("", "v1", "configmaps").unwrap();
        let object = json!({"kind": "ConfigMap", "apiVersion": "v1", "metadata": {"name": "a", "resourceVersion": "7"}, "data": {"x": "y"}});
        let table = one(maps, View::Table, object.clone(), true);
        assert_eq!(table["rows"][0]["cells"], json!(["a", 1, "<unknown>"]));
        assert_eq!(table["rows"][0]["object"]["kind"], "PartialObjectMetadata");
        assert_eq!(
            (&table["metadata"]["resourceVersion"], table["columnDefinitions"].as_array().unwrap().len()),
            (&json!("7"), 3)
        );
        let whole = list(maps, View::Whole, vec![object], json!({"resourceVersion": "9"}));
        assert_eq!((&whole["kind"], text(&whole, "apiVersion")), (&json!("ConfigMapList"), "v1"));
        assert!(at(&whole["items"][0], "kind").is_none());
    }
}
