//! The differential tests (the judge) compare the documents with kube-apiserver's. These tests need no server.

use std::sync::Arc;

use kube_json::{Value, json};

use super::{v2, v3};
use crate::catalog::Catalog;

fn assert_references_resolve(text: &[u8], prefix: &str, schemas: &Value) {
    let text = std::str::from_utf8(text).unwrap();
    assert!(text.contains(prefix));
    for part in text.split(prefix).skip(1) {
        let name = part.split('"').next().unwrap();
        assert!(schemas.get(name).is_some(), "{name}");
    }
}

#[test]
fn version_3_has_schemas_and_operations() {
    let catalog = Catalog::built_in();
    let text = v3::document("apps", catalog.version("apps", "v1").unwrap());
    let document: Value = serde_json::from_slice(&text).unwrap();
    let schemas = &document["components"]["schemas"];
    assert_references_resolve(&text, "#/components/schemas/", schemas);
    assert_eq!(
        schemas["io.k8s.api.apps.v1.DeploymentSpec"]["required"],
        Value::from(["selector", "template"])
    );
    let strategy = &schemas["io.k8s.api.apps.v1.DeploymentStrategy"];
    assert_eq!(strategy["properties"]["type"]["enum"], Value::from(["Recreate", "RollingUpdate"]));
    let item = &document["paths"]["/apis/apps/v1/namespaces/{namespace}/deployments/{name}"];
    assert_eq!(item["patch"]["parameters"][2]["name"], "fieldValidation");
    assert!(item["get"].get("parameters").is_none());
}

#[test]
fn version_2_has_every_kind() {
    let catalog = Catalog::built_in();
    let text = v2::document(&catalog, &[]);
    let document: Value = serde_json::from_slice(&text).unwrap();
    assert_references_resolve(&text, "#/definitions/", &document["definitions"]);
    let described: Vec<&Value> =
        document["definitions"].as_object().unwrap().values().map(|schema| &schema[super::KIND][0]).collect();
    for resource in catalog.preferred() {
        let kind = super::kind(&resource.group, &resource.version, &resource.kind);
        assert!(described.contains(&&kind), "{kind}");
    }
    assert!(v2::wants_protobuf(&format!("{}, application/json", v2::PROTOBUF)));
    assert!(!v2::wants_protobuf("application/json"));
}

#[test]
fn version_2_takes_only_its_own_group_from_an_aggregated_server() {
    const META: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";
    const THINGS: &str = "/apis/remote.example/v1/things";
    let to = |name: &str| json!({"$ref": format!("#/definitions/{name}")});
    let returns = |name: &str| json!({"parameters": [{"$ref": "#/parameters/limit"}], "get": {"responses": {"200": {"schema": to(name)}}}});
    let mut remote = json!({
        "paths": {(THINGS): returns("Thing"), "/apis/apps/v1/others": returns("Other")},
        "parameters": {"limit": {"name": "limit", "in": "query", "type": "integer", "description": "long".repeat(99)}},
        "definitions": {
            "Thing": {"properties": {"metadata": to(META), "parts": {"items": to("Thing")}, "$ref": {"type": "string"}}},
            "Other": {},
            (META): {"type": "string"},
        },
    });
    let of = |remote: &Value| v2::Foreign::of(remote, "remote.example", "v1");
    let foreign = of(&remote).unwrap();
    let catalog = Catalog::built_in();
    let text = v2::document(&catalog, &[&foreign, &foreign]);
    let document: Value = serde_json::from_slice(&text).unwrap();
    assert_references_resolve(&text, "#/definitions/", &document["definitions"]);
    assert_eq!(document["definitions"]["Thing"], remote["definitions"]["Thing"]);
    assert_eq!(document["definitions"][META]["type"], "object");
    assert_eq!(document["paths"][THINGS]["parameters"][0]["name"], "limit");
    for form in [text, v2::encoded(&catalog, &[&foreign, &foreign])] {
        let form = String::from_utf8_lossy(&form);
        assert_eq!([THINGS, "/others", "#/parameters/"].map(|part| form.matches(part).count()), [1, 0, 0]);
    }

    const KINDS: &str = "x-kubernetes-group-version-kind";
    remote["definitions"]["Thing"][KINDS] = json!([{"group": "apps"}, {"group": "remote.example"}]);
    assert_eq!(of(&remote).unwrap().definitions["Thing"][KINDS], json!([{"group": "remote.example"}]));
    for lost in [to("Lost"), json!({"$ref": "https://elsewhere.test/a"})] {
        remote["definitions"]["Thing"]["properties"]["lost"] = lost;
        assert!(of(&remote).unwrap_err().contains("cannot be resolved"));
    }
    for odd in [json!(null), json!([1]), json!({"paths": 1, "parameters": {"a": 1}, "definitions": []})] {
        assert!(of(&odd).unwrap().paths.is_empty());
    }
}

#[test]
fn the_hash_changes_with_the_document() {
    let mut catalog = Catalog::built_in();
    let url = |catalog: &Catalog| v3::index(catalog)["paths"]["api/v1"]["serverRelativeURL"].clone();
    let before = url(&catalog);
    assert!(before.as_str().unwrap().starts_with("/openapi/v3/api/v1?hash="));
    assert_eq!(url(&catalog), before);
    let pods = catalog.groups[0].versions[0].resources.iter_mut().find(|own| own.plural == "pods").unwrap();
    Arc::make_mut(pods).subresources.pop();
    assert_ne!(url(&catalog), before);
}
