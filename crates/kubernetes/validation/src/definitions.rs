//! Converts definitions of custom resources to the resources that are served.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::schema;
use kube_model::{
    catalog::{Column, Encoding, Resource, ScalePaths, Schema, Storage, Subresource, by_age},
    object::{DEPTH_MAX, at, is_deleting, list, name, text, texts},
    webhook::Converter,
};

/// The verbs of custom resources.
pub const VERBS: [&str; 8] =
    ["delete", "deletecollection", "get", "list", "patch", "create", "update", "watch"];
const OF_SUBRESOURCES: [&str; 3] = ["get", "patch", "update"];

/// The resources of a definition, one for each served version. There are none until the definition is
/// established.
///
/// # Errors
/// When a schema is invalid.
pub fn resources(definition: &Value) -> Result<Vec<Resource>, String> {
    if !is_established(definition) {
        return Ok(Vec::new());
    }
    let versions = list(definition, "spec.versions");
    let served = versions.iter().filter(|version| version["served"] == json!(true));
    served.map(|version| resource(definition, version)).collect()
}

/// Whether the resources of a definition are served.
pub fn is_established(definition: &Value) -> bool {
    let conditions = list(definition, "status.conditions");
    conditions.iter().any(|condition| condition["type"] == "Established" && condition["status"] == "True")
}

/// The version in which objects are stored.
pub fn stored_version(definition: &Value) -> &str {
    let versions = list(definition, "spec.versions").iter();
    versions
        .filter(|version| version["storage"] == json!(true))
        .map(|version| text(version, "name"))
        .next()
        .unwrap_or_default()
}

fn resource(definition: &Value, version: &Value) -> Result<Resource, String> {
    let names = |part: &str| {
        let accepted = text(definition, &format!("status.acceptedNames.{part}"));
        if accepted.is_empty() { text(definition, &format!("spec.names.{part}")) } else { accepted }
            .to_owned()
    };
    let group = text(definition, "spec.group").to_owned();
    let (plural, kind) = (names("plural"), names("kind"));
    let has_status = at(version, "subresources.status").is_some();
    let scale = at(version, "subresources.scale").filter(|scale| can_be_scaled(scale)).map(|scale| {
        let path = |name: &str| text(scale, name).trim_start_matches('.').to_owned();
        ScalePaths {
            wanted: path("specReplicasPath"),
            there: path("statusReplicasPath"),
            selector: path("labelSelectorPath"),
        }
    });
    let root = at(version, "schema.openAPIV3Schema")
        .cloned()
        .unwrap_or_else(|| json!({"x-kubernetes-preserve-unknown-fields": true}));
    let subresource = |name: &str, kind: &str, group: &str, version: &str| Subresource {
        name: name.to_owned(),
        kind: kind.to_owned(),
        group: group.to_owned(),
        version: version.to_owned(),
        verbs: OF_SUBRESOURCES.to_vec(),
    };
    let status = has_status.then(|| subresource("status", &kind, "", ""));
    let scaling = scale.as_ref().map(|_| subresource("scale", "Scale", "autoscaling", "v1"));
    let verbs = if is_deleting(definition) {
        vec!["delete", "deletecollection", "get", "list", "watch"]
    } else {
        VERBS.to_vec()
    };
    Ok(Resource {
        version: text(version, "name").to_owned(),
        singular: names("singular"),
        list_kind: names("listKind"),
        namespaced: text(definition, "spec.scope") != "Cluster",
        verbs,
        short_names: texts(definition, "spec.names.shortNames"),
        categories: texts(definition, "spec.names.categories"),
        subresources: status.into_iter().chain(scaling).collect(),
        columns: columns(version),
        selectable: list(version, "selectableFields")
            .iter()
            .map(|field| text(field, "jsonPath").trim_start_matches('.').to_owned())
            .collect(),
        schema: Schema::Custom(Arc::new(
            schema::compile(root).map_err(|why| format!("{}: {why}", name(definition)))?,
        )),
        storage: Storage {
            path: format!("{group}/{plural}"),
            version: stored_version(definition).to_owned(),
            group: group.clone(),
            encoding: Encoding::Json,
            cipher: None,
        },
        deprecation: deprecation(definition, version),
        converter: Converter::of(definition),
        scale,
        definition: Some((
            name(definition).to_owned(),
            text(definition, "metadata.resourceVersion").parse().unwrap_or_default(),
        )),
        group,
        plural,
        kind,
    })
}

/// The warning for clients of a deprecated version; empty for other versions.
fn deprecation(definition: &Value, version: &Value) -> String {
    if version["deprecated"] != json!(true) {
        return String::new();
    }
    if let Some(own) = at(version, "deprecationWarning").and_then(Value::as_str) {
        return own.to_owned();
    }
    let (group, kind) = (text(definition, "spec.group"), text(definition, "spec.names.kind"));
    let own = text(version, "name");
    let others = list(definition, "spec.versions").iter();
    let better = others
        .filter(|other| other["served"] == json!(true) && other["deprecated"] != json!(true))
        .map(|other| text(other, "name"))
        .filter(|other| by_age(other, own).is_lt())
        .min_by(|a, b| by_age(a, b));
    let hint = better.map(|better| format!("; use {group}/{better} {kind}")).unwrap_or_default();
    format!("{group}/{own} {kind} is deprecated{hint}")
}

fn columns(version: &Value) -> Vec<Column> {
    let name = Column {
        name: "Name".to_owned(),
        kind: "string".to_owned(),
        format: "name".to_owned(),
        description: String::new(),
        priority: 0,
        cell: ".metadata.name".to_owned(),
    };
    let own = list(version, "additionalPrinterColumns").iter().map(|column| Column {
        name: text(column, "name").to_owned(),
        kind: text(column, "type").to_owned(),
        format: text(column, "format").to_owned(),
        description: text(column, "description").to_owned(),
        priority: column["priority"].as_i64().unwrap_or_default(),
        cell: text(column, "jsonPath").to_owned(),
    });
    let mut columns: Vec<Column> = std::iter::once(name.clone()).chain(own).collect();
    if columns.len() == 1 {
        columns.push(Column {
            name: "Age".to_owned(),
            kind: "date".to_owned(),
            format: String::new(),
            cell: ".metadata.creationTimestamp".to_owned(),
            ..name
        });
    }
    columns
}

/// Whether an object can have the field that a write to the subresource `scale` creates.
pub fn can_be_scaled(scale: &Value) -> bool {
    text(scale, "specReplicasPath").matches('.').count() < DEPTH_MAX
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube_model::{
        catalog::Catalog,
        codec::{has_old_version, load, store},
    };

    #[test]
    fn a_definition_is_served() {
        let mut definition = json!({
            "metadata": {"name": "tabs.example.com"},
            "spec": {"group": "example.com", "scope": "Namespaced",
                "names": {"plural": "tabs", "singular": "tab", "kind": "Tab", "listKind": "TabList", "shortNames": ["tb"]},
                "versions": [
                    {"name": "v1beta1", "served": true, "storage": false, "schema": {"openAPIV3Schema": {"type": "object"}}},
                    {"name": "v1", "served": true, "storage": true, "subresources": {"status": {}, "scale": {"specReplicasPath": ".spec.n", "statusReplicasPath": ".status.n"}}},
                    {"name": "v0", "served": false, "storage": false},
                ]},
        });
        assert!(resources(&definition).unwrap().is_empty());
        definition["status"] = json!({"conditions": [{"type": "Established", "status": "True"}]});
        let catalog = Catalog::with(&Catalog::built_in(), resources(&definition).unwrap());
        let group = catalog.group("example.com").unwrap();
        assert_eq!(
            group.versions.iter().map(|version| version.name.as_str()).collect::<Vec<_>>(),
            ["v1", "v1beta1"]
        );
        let tabs = catalog.resource("example.com", "v1", "tabs").unwrap();
        assert_eq!((tabs.storage.path.as_str(), tabs.storage.version.as_str()), ("example.com/tabs", "v1"));
        assert_eq!(
            tabs.subresources.iter().map(|sub| sub.name.as_str()).collect::<Vec<_>>(),
            ["status", "scale"]
        );
        assert_eq!(tabs.columns[1].name, "Age");
        assert!(crate::Rules::of(tabs).conditional);
    }

    #[test]
    fn fields_that_a_schema_has_lost_are_not_shown() {
        let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"a": {"type": "string"}}}});
        let definition = json!({
            "spec": {"group": "example.com", "scope": "Cluster", "names": {"plural": "tabs", "kind": "Tab"},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}]},
            "status": {"conditions": [{"type": "Established", "status": "True"}]},
        });
        let tabs = &resources(&definition).unwrap()[0];
        let object = load(tabs, br#"{"apiVersion": "example.com/v1", "a": "b", "lost": 1}"#, 7).unwrap();
        assert_eq!((&object["a"], object.get("lost")), (&json!("b"), None));
    }

    #[test]
    fn objects_in_an_old_version_are_recognized() {
        let definition = json!({
            "spec": {"group": "example.com", "scope": "Cluster", "names": {"plural": "tabs", "kind": "Tab"},
                "versions": [{"name": "v1", "served": true}, {"name": "v2", "served": true, "storage": true}]},
            "status": {"conditions": [{"type": "Established", "status": "True"}]},
        });
        for tabs in resources(&definition).unwrap() {
            let tab = json!({"apiVersion": tabs.api_version(), "metadata": {"name": "a"}});
            let stored = store(&tabs, &tab).unwrap();
            assert!(!has_old_version(&tabs, &stored).unwrap(), "{}", tabs.version);
            assert!(has_old_version(&tabs, br#"{"apiVersion": "example.com/v1"}"#).unwrap());
        }
        let pods = Catalog::built_in().resource("", "v1", "pods").unwrap().clone();
        assert!(!has_old_version(&pods, b"k8s\0").unwrap());
    }

    #[test]
    fn clients_of_deprecated_versions_get_a_warning() {
        let definition = json!({"spec": {"group": "example.com", "names": {"kind": "Tab"}, "versions": [
            {"name": "v1", "served": true},
            {"name": "v1beta1", "served": true, "deprecated": true},
            {"name": "v1alpha1", "served": true, "deprecated": true, "deprecationWarning": "too old"},
        ]}});
        let texts = definition["spec"]["versions"].as_array().unwrap().iter();
        let texts: Vec<String> = texts.map(|version| deprecation(&definition, version)).collect();
        assert_eq!(texts, ["", "example.com/v1beta1 Tab is deprecated; use example.com/v1 Tab", "too old"]);
    }
}
