//! The OpenAPI 2 document. It only says which kinds support the parameter `fieldValidation`; schemas are in OpenAPI 3. Without
//! this document, kubectl would report a misleading error for lists and unknown kinds.

use serde_json::{Map, Value, json};

use crate::{
    catalog::{Catalog, Resource},
    openapi::{kind, path},
    protobuf::put_bytes,
    version::KUBERNETES_VERSION,
};

/// Media type of the protobuf form.
pub const PROTOBUF: &str = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf";
/// The same type in requests. It is not a valid media type, so clients could not parse it in a response.
const PROTOBUF_ASKED: &str = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf";
const TITLE: &str = "Kubernetes";
const KIND: &str = "x-kubernetes-group-version-kind";
const PARAMETER: &str = "fieldValidation";

/// Whether the client prefers protobuf to JSON.
pub fn wants_protobuf(accept: &str) -> bool {
    let first = accept.split(',').next().unwrap_or_default().split(';').next().unwrap_or_default().trim();
    matches!(first, PROTOBUF | PROTOBUF_ASKED)
}

/// The paths of objects that can be patched, with the kind of each.
fn paths(catalog: &Catalog) -> impl Iterator<Item = (String, &Resource)> {
    let versions = catalog.groups.iter().flat_map(|group| &group.versions);
    let resources = versions.flat_map(|version| &version.resources).map(AsRef::as_ref);
    resources
        .filter(|resource: &&Resource| resource.verbs.contains(&"patch"))
        .map(|resource| (format!("{}/{{name}}", path(resource)), resource))
}

pub fn document(catalog: &Catalog) -> Value {
    let parameter = json!({"name": PARAMETER, "in": "query", "type": "string"});
    let paths: Map<String, Value> = paths(catalog)
        .map(|(path, resource)| {
            let responses = json!({"200": {"description": "OK"}});
            let patch = json!({"parameters": [parameter], "responses": responses, KIND: kind(resource)});
            (path, json!({ "patch": patch }))
        })
        .collect();
    json!({"swagger": "2.0", "info": {"title": TITLE, "version": KUBERNETES_VERSION}, "paths": paths, "definitions": {}})
}

/// Encodes a protobuf message. Each field has a number and its bytes.
fn message(fields: &[(u32, &[u8])]) -> Vec<u8> {
    let mut bytes = Vec::new();
    fields.iter().for_each(|(number, value)| put_bytes(&mut bytes, *number, value));
    bytes
}

/// The document in protobuf, as the message `Document` in gnostic's `OpenAPIv2.proto`.
pub fn encoded(catalog: &Catalog) -> Vec<u8> {
    let parameter = message(&[(2, b"query"), (4, PARAMETER.as_bytes()), (6, b"string")]);
    // A query parameter, among those outside of the body, among parameters and references.
    let parameter = message(&[(1, &message(&[(2, &message(&[(3, &parameter)]))]))]);
    let mut items = Vec::new();
    for (path, resource) in paths(catalog) {
        // The field contains YAML, and JSON is valid YAML.
        let value = message(&[(2, kind(resource).to_string().as_bytes())]);
        let extension = message(&[(1, KIND.as_bytes()), (2, &value)]);
        let operation = message(&[(8, &parameter), (13, &extension)]);
        let item = message(&[(1, path.as_bytes()), (2, &message(&[(8, &operation)]))]);
        put_bytes(&mut items, 2, &item);
    }
    let info = message(&[(1, TITLE.as_bytes()), (2, KUBERNETES_VERSION.as_bytes())]);
    message(&[(1, b"2.0"), (2, &info), (8, &items), (9, &[])])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_name_the_same_paths() {
        let catalog = Catalog::built_in();
        let document = document(&catalog);
        let patch = &document["paths"]["/apis/apps/v1/namespaces/{namespace}/deployments/{name}"]["patch"];
        assert_eq!(patch["parameters"][0]["name"], PARAMETER);
        assert_eq!(patch[KIND]["kind"], "Deployment");
        let bytes = encoded(&catalog);
        let paths = document["paths"].as_object().unwrap();
        assert!(paths.len() > 50);
        for path in paths.keys() {
            assert!(bytes.windows(path.len()).any(|part| part == path.as_bytes()), "{path}");
        }
        assert!(
            wants_protobuf(&format!("{PROTOBUF}, application/json")) && !wants_protobuf("application/json")
        );
    }
}
