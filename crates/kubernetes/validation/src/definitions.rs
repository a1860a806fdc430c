//! Converts definitions of custom resources to the resources that are served.

use std::{borrow::Cow, collections::BTreeMap, sync::Arc};

use kube_json::{Value, json};
use kube_model::{
    api::apiextensions_v1::{
        CustomResourceDefinition as Definition, CustomResourceDefinitionNames as Names,
        CustomResourceDefinitionVersion as Version, CustomResourceSubresourceScale as Scale,
    },
    catalog::{Column, Encoding, Resource, ScalePaths, Schema, Storage, Subresource, api_version, by_age},
    custom::{self, Root},
    object::DEPTH_MAX,
    view::{List, Text, View},
    webhook::Converter,
};

use crate::schema::Deferred;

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
    let definition = Definition::of(definition);
    let mut conditions = definition.status().conditions().iter();
    if !conditions.any(|condition| condition.r#type() == "Established" && condition.status() == "True") {
        return Ok(Vec::new());
    }
    let group = definition.spec().group().get();
    let versions = definition.spec().versions();
    let only_validates = definition.spec().preserve_unknown_fields().get();
    // Versions often have the same schema, which can take megabytes.
    let mut distinct: Vec<Arc<Root>> = Vec::new();
    let mut roots = BTreeMap::new();
    for version in versions {
        let mut root = root(version);
        if only_validates {
            // For the field manager and for OpenAPI, this opens all that is below it.
            root.to_mut()["x-kubernetes-preserve-unknown-fields"] = true.into();
        }
        let root = Root::new(&root);
        let index = distinct.iter().position(|known| known.digest() == root.digest()).unwrap_or_else(|| {
            distinct.push(Arc::new(root));
            distinct.len() - 1
        });
        roots.insert(api_version(group, version.name().get()), Arc::clone(&distinct[index]));
    }
    let schemas = Arc::new(if distinct.len() > 1 { roots.clone() } else { BTreeMap::new() });
    let mut validators: BTreeMap<&[u8], Arc<Deferred>> = BTreeMap::new();
    let mut resources = Vec::new();
    for version in versions.iter().filter(|version| version.served().get()) {
        let kept = &roots[&api_version(group, version.name().get())];
        if !validators.contains_key(kept.digest()) {
            let validator = Deferred::new(View::of(&root(version)))
                .map_err(|why| format!("{}: {why}", definition.metadata().name()))?;
            validators.insert(kept.digest(), Arc::new(validator));
        }
        let validator = Arc::clone(&validators[kept.digest()]);
        let schema = custom::Schema {
            root: Arc::clone(kept),
            versions: Arc::clone(&schemas),
            validator,
            only_validates,
        };
        resources.push(resource(definition, version, schema));
    }
    Ok(resources)
}

/// The version in which objects are stored.
pub(crate) fn stored_version(definition: Definition<'_>) -> Option<&str> {
    Some(definition.spec().versions().iter().find(|version| version.storage().get())?.name().get())
}

fn root(version: Version<'_>) -> Cow<'_, Value> {
    match version.schema().open_api_v3_schema().given() {
        Some(root) => Cow::Borrowed(root.json()),
        None => Cow::Owned(json!({"x-kubernetes-preserve-unknown-fields": true})),
    }
}

fn owned<'a>(texts: List<'a, Text<'a>>) -> Vec<String> {
    texts.texts().map(str::to_owned).collect()
}

fn without_dot(path: Text<'_>) -> String {
    path.get().trim_start_matches('.').to_owned()
}

fn resource<'a>(definition: Definition<'a>, version: Version<'a>, schema: custom::Schema) -> Resource {
    let metadata = definition.metadata();
    let spec = definition.spec();
    let name = |part: fn(Names<'a>) -> Text<'a>| {
        part(definition.status().accepted_names()).opt().unwrap_or(part(spec.names()).get()).to_owned()
    };
    let group = spec.group().to_string();
    let plural = name(Names::plural);
    let kind = name(Names::kind);
    let scale = version.subresources().scale().given().filter(|scale| can_be_scaled(*scale)).map(|scale| {
        ScalePaths {
            wanted: without_dot(scale.spec_replicas_path()),
            there: without_dot(scale.status_replicas_path()),
            selector: without_dot(scale.label_selector_path()),
        }
    });
    let subresource = |name: &str, kind: &str, group: &str, version: &str| Subresource {
        name: name.to_owned(),
        kind: kind.to_owned(),
        group: group.to_owned(),
        version: version.to_owned(),
        verbs: OF_SUBRESOURCES.to_vec(),
    };
    let status = version.subresources().status().given().map(|_| subresource("status", &kind, "", ""));
    let scaling = scale.as_ref().map(|_| subresource("scale", "Scale", "autoscaling", "v1"));
    let verbs = if metadata.deletion_timestamp().is_set() {
        vec!["delete", "deletecollection", "get", "list", "watch"]
    } else {
        VERBS.to_vec()
    };
    Resource {
        version: version.name().to_string(),
        singular: name(Names::singular),
        list_kind: name(Names::list_kind),
        namespaced: spec.scope() != "Cluster",
        verbs,
        short_names: owned(match definition.status().accepted_names().given() {
            Some(accepted) => accepted.short_names(),
            None => spec.names().short_names(),
        }),
        categories: owned(spec.names().categories()),
        subresources: status.into_iter().chain(scaling).collect(),
        columns: columns(version),
        selectable: version.selectable_fields().iter().map(|field| without_dot(field.json_path())).collect(),
        schema: Schema::Custom(Arc::new(schema)),
        storage: Storage {
            path: format!("{group}/{plural}"),
            version: stored_version(definition).unwrap_or_default().to_owned(),
            group: group.clone(),
            encoding: Encoding::Json,
            cipher: None,
        },
        deprecation: deprecation(definition, version),
        converter: Converter::of(definition.json()),
        scale,
        definition: Some((
            metadata.name().to_string(),
            metadata.resource_version().get().parse().unwrap_or_default(),
        )),
        group,
        plural,
        kind,
    }
}

/// The warning for clients of a deprecated version; empty for other versions.
fn deprecation(definition: Definition<'_>, version: Version<'_>) -> String {
    if !version.deprecated().get() {
        return String::new();
    }
    if let Some(own) = version.deprecation_warning().opt() {
        return own.to_owned();
    }
    let group = definition.spec().group();
    let kind = definition.spec().names().kind();
    let own = version.name().get();
    let better = definition
        .spec()
        .versions()
        .iter()
        .filter(|other| other.served().get() && !other.deprecated().get())
        .map(|other| other.name().get())
        .filter(|other| by_age(other, own).is_lt())
        .min_by(|a, b| by_age(a, b));
    let hint = better.map(|better| format!("; use {group}/{better} {kind}")).unwrap_or_default();
    format!("{group}/{own} {kind} is deprecated{hint}")
}

fn columns(version: Version<'_>) -> Vec<Column> {
    let name = Column {
        name: "Name".to_owned(),
        kind: "string".to_owned(),
        format: "name".to_owned(),
        description: String::new(),
        priority: 0,
        cell: ".metadata.name".to_owned(),
    };
    let own = version.additional_printer_columns().iter().map(|column| Column {
        name: column.name().to_string(),
        kind: column.r#type().to_string(),
        format: column.format().to_string(),
        description: column.description().to_string(),
        priority: column.priority().get(),
        cell: column.json_path().to_string(),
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

/// Whether the replicas field, which a write to the `scale` subresource creates, is within an object's depth
/// limit.
pub(crate) fn can_be_scaled(scale: Scale<'_>) -> bool {
    scale.spec_replicas_path().get().matches('.').count() < DEPTH_MAX
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube_model::{
        catalog::Catalog,
        codec::{Raw, has_same_content, load, store},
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
        let object =
            load(tabs, Raw::bare(br#"{"apiVersion": "example.com/v1", "a": "b", "lost": 1}"#, 7)).unwrap();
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
            let stored = store(&tabs, "", &tab).unwrap();
            let is_in = |version: &str| {
                let bytes = json!({"apiVersion": version}).to_string();
                has_same_content(&tabs, Raw::bare(&stored, 1), Raw::bare(bytes.as_bytes(), 1)).unwrap()
            };
            assert!(is_in("example.com/v2") && !is_in("example.com/v1"), "{}", tabs.version);
        }
    }

    #[test]
    fn clients_of_deprecated_versions_get_a_warning() {
        let definition = json!({"spec": {"group": "example.com", "names": {"kind": "Tab"}, "versions": [
            {"name": "v1", "served": true},
            {"name": "v1beta1", "served": true, "deprecated": true},
            {"name": "v1alpha1", "served": true, "deprecated": true, "deprecationWarning": "too old"},
        ]}});
        let texts = definition["spec"]["versions"].as_array().unwrap().iter();
        let texts: Vec<String> =
            texts.map(|version| deprecation(View::of(&definition), View::of(version))).collect();
        assert_eq!(texts, ["", "example.com/v1beta1 Tab is deprecated; use example.com/v1 Tab", "too old"]);
    }
}
