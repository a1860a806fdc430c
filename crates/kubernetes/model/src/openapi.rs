//! OpenAPI 3 documents for each group and version. `kubectl explain` and `kubectl apply` use them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use crate::{
    catalog::{Catalog, Resource, Schema, Version},
    types::{Field, Kind, TYPES, TypeId},
    version::KUBERNETES_VERSION,
};

const METADATA: &str = "meta.v1.ObjectMeta";

/// `/openapi/v3`: the list of documents. Each URL contains a hash that changes with the document, so that
/// clients can cache it.
pub fn index(catalog: &Catalog) -> Value {
    let mut paths = Map::new();
    for group in &catalog.groups {
        for version in &group.versions {
            let path = match group.name.as_str() {
                "" => format!("api/{}", version.name),
                name => format!("apis/{name}/{}", version.name),
            };
            let url = format!("/openapi/v3/{path}?hash={}", hash(version));
            paths.insert(path, json!({"serverRelativeURL": url}));
        }
    }
    json!({"paths": paths})
}

fn hash(version: &Version) -> String {
    let mut context = ring::digest::Context::new(&ring::digest::SHA256);
    context.update(KUBERNETES_VERSION.as_bytes());
    for resource in &version.resources {
        context.update(resource.plural.as_bytes());
        if let Schema::Custom(schema) = &resource.schema {
            context.update(schema.root.to_string().as_bytes());
        }
    }
    context.finish().as_ref().iter().map(|byte| format!("{byte:02X}")).collect()
}

/// The document of one version.
pub fn document(version: &Version) -> Value {
    let mut paths = Map::new();
    let mut schemas = Schemas::default();
    for resource in &version.resources {
        let name = schemas.resource(resource);
        add_paths(resource, &name, &mut paths);
    }
    // Clients that validate requests look up the options.
    schemas.typed("meta.v1.DeleteOptions");
    json!({
        "openapi": "3.0.0", "info": {"title": "Kubernetes", "version": KUBERNETES_VERSION},
        "paths": paths, "components": {"schemas": schemas.finish()},
    })
}

/// The path of the objects of a resource.
pub fn path(resource: &Resource) -> String {
    let root = match resource.group.as_str() {
        "" => format!("/api/{}", resource.version),
        group => format!("/apis/{group}/{}", resource.version),
    };
    let within = if resource.namespaced { "/namespaces/{namespace}" } else { "" };
    format!("{root}{within}/{}", resource.plural)
}

/// The value of `x-kubernetes-group-version-kind`.
pub fn kind(resource: &Resource) -> Value {
    json!({"group": resource.group, "version": resource.version, "kind": resource.kind})
}

fn add_paths(resource: &Resource, schema: &str, paths: &mut Map<String, Value>) {
    let kind = kind(resource);
    let operation = |action: &str, has_options: bool| {
        let parameter = |name: &str| json!({"name": name, "in": "query", "schema": {"type": "string", "uniqueItems": true}});
        let names: &[&str] = if has_options { &["dryRun", "fieldManager", "fieldValidation"] } else { &[] };
        let answer = json!({"description": "OK", "content": {"application/json": {"schema": {"$ref": reference(schema)}}}});
        json!({"x-kubernetes-action": action, "x-kubernetes-group-version-kind": kind,
            "parameters": names.iter().map(|name| parameter(name)).collect::<Vec<_>>(), "responses": {"200": answer}})
    };
    let mut add = |path: String, operations: &[(&str, &str, &str, bool)]| {
        let own = operations.iter().filter(|(verb, ..)| resource.verbs.contains(verb));
        let entries: Map<String, Value> = own
            .map(|(_, method, action, options)| ((*method).to_owned(), operation(action, *options)))
            .collect();
        if !entries.is_empty() {
            paths.insert(path, Value::Object(entries));
        }
    };
    let list = path(resource);
    add(
        list.clone(),
        &[
            ("list", "get", "list", false),
            ("create", "post", "post", true),
            ("deletecollection", "delete", "deletecollection", false),
        ],
    );
    add(
        format!("{list}/{{name}}"),
        &[
            ("get", "get", "get", false),
            ("update", "put", "put", true),
            ("patch", "patch", "patch", true),
            ("delete", "delete", "delete", false),
        ],
    );
}

fn reference(name: &str) -> String {
    format!("#/components/schemas/{name}")
}

/// The schemas of a document, and those that are still missing.
#[derive(Default)]
struct Schemas {
    written: BTreeMap<String, Value>,
    wanted: BTreeSet<TypeId>,
    done: BTreeSet<TypeId>,
}

impl Schemas {
    fn typed(&mut self, name: &str) -> String {
        if let Some(id) = TYPES.named(name) {
            self.wanted.insert(id);
        }
        public_name(name)
    }

    /// Adds the schema of a resource's kind, and returns its name.
    fn resource(&mut self, resource: &Resource) -> String {
        let kind = json!([kind(resource)]);
        let (name, mut schema) = match &resource.schema {
            Schema::BuiltIn(id) => {
                self.done.insert(*id);
                (public_name(TYPES.get(*id).name), self.structure(*id))
            }
            Schema::Custom(schema) => {
                let group: Vec<&str> = resource.group.split('.').rev().collect();
                let mut root = schema.root.clone();
                let metadata = reference(&self.typed(METADATA));
                let properties =
                    root.as_object_mut().map(|root| root.entry("properties").or_insert_with(|| json!({})));
                if let Some(Value::Object(properties)) = properties {
                    properties.insert("apiVersion".to_owned(), json!({"type": "string"}));
                    properties.insert("kind".to_owned(), json!({"type": "string"}));
                    properties.insert("metadata".to_owned(), json!({"allOf": [{"$ref": metadata}]}));
                }
                (format!("{}.{}.{}", group.join("."), resource.version, resource.kind), root)
            }
        };
        schema["x-kubernetes-group-version-kind"] = kind;
        self.written.insert(name.clone(), schema);
        name
    }

    fn structure(&mut self, id: TypeId) -> Value {
        let ty = TYPES.get(id);
        let mut properties = Map::new();
        let mut required = Vec::new();
        for (name, field) in &ty.flat {
            properties.insert((*name).to_owned(), self.field(field));
            if !field.omit && !field.pointer {
                required.push(*name);
            }
        }
        let mut schema = json!({"type": "object", "properties": properties});
        if !required.is_empty() {
            schema["required"] = json!(required);
        }
        schema
    }

    fn field(&mut self, field: &Field) -> Value {
        let mut schema = self.kind(&field.kind);
        let merging = &field.merging;
        for (name, value) in [
            ("x-kubernetes-patch-strategy", merging.strategy),
            ("x-kubernetes-patch-merge-key", merging.key),
            ("x-kubernetes-list-type", merging.list_type),
        ] {
            if !value.is_empty() {
                schema[name] = value.into();
            }
        }
        if !merging.list_keys.is_empty() {
            schema["x-kubernetes-list-map-keys"] = json!(merging.list_keys);
        }
        if let Some(default) = &field.default {
            schema["default"] = default.clone();
        }
        schema
    }

    fn kind(&mut self, kind: &Kind) -> Value {
        match kind {
            Kind::Text | Kind::Quantity => json!({"type": "string"}),
            Kind::Int32 => json!({"type": "integer", "format": "int32"}),
            Kind::Int64 => json!({"type": "integer", "format": "int64"}),
            Kind::Bool => json!({"type": "boolean"}),
            Kind::Float => json!({"type": "number", "format": "double"}),
            Kind::Bytes => json!({"type": "string", "format": "byte"}),
            Kind::IntOrString => {
                json!({"oneOf": [{"type": "integer"}, {"type": "string"}], "format": "int-or-string"})
            }
            Kind::Time | Kind::MicroTime => json!({"type": "string", "format": "date-time"}),
            Kind::Embedded | Kind::SchemaOr(_) => {
                json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
            }
            Kind::List(element) => json!({"type": "array", "items": self.kind(element)}),
            Kind::Map(element) => json!({"type": "object", "additionalProperties": self.kind(element)}),
            Kind::Struct(id) => {
                self.wanted.insert(*id);
                json!({"allOf": [{"$ref": reference(&public_name(TYPES.get(*id).name))}]})
            }
        }
    }

    /// Returns all schemas, including those that are referenced.
    fn finish(mut self) -> BTreeMap<String, Value> {
        while let Some(id) = self.wanted.pop_first() {
            if self.done.insert(id) {
                let schema = self.structure(id);
                self.written.insert(public_name(TYPES.get(id).name), schema);
            }
        }
        self.written
    }
}

/// The public name of a type, such as `io.k8s.api.apps.v1.Deployment`.
fn public_name(name: &str) -> String {
    let package = match name.split('.').next().unwrap_or_default() {
        "meta" => "io.k8s.apimachinery.pkg.apis",
        "apiextensions" => "io.k8s.apiextensions-apiserver.pkg.apis",
        "apiregistration" => "io.k8s.kube-aggregator.pkg.apis",
        _ => "io.k8s.api",
    };
    format!("{package}.{name}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documents_are_complete() {
        let catalog = Catalog::built_in();
        assert!(
            index(&catalog)["paths"]["apis/apps/v1"]["serverRelativeURL"]
                .as_str()
                .unwrap()
                .starts_with("/openapi/v3/apis/apps/v1?hash=")
        );
        let document = document(catalog.version("apps", "v1").unwrap());
        let patch = &document["paths"]["/apis/apps/v1/namespaces/{namespace}/deployments/{name}"]["patch"];
        assert_eq!(patch["x-kubernetes-group-version-kind"]["kind"], "Deployment");
        assert!(
            patch["parameters"]
                .as_array()
                .unwrap()
                .iter()
                .any(|parameter| parameter["name"] == "fieldValidation")
        );
        let schemas = document["components"]["schemas"].as_object().unwrap();
        assert_eq!(
            schemas["io.k8s.api.core.v1.PodSpec"]["properties"]["containers"]["x-kubernetes-patch-merge-key"],
            "name"
        );
        // Every reference must have a target.
        let text = document.to_string();
        for part in text.split("#/components/schemas/").skip(1) {
            let name = part.split('"').next().unwrap();
            assert!(schemas.contains_key(name), "{name}");
        }
    }
}
