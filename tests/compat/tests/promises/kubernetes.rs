//! Checks that the API server reads the objects that earlier releases have stored.

use compat::{
    calls::holds,
    stored::kubernetes::{self, Api},
};
use serde_json::{Value, json};

#[test]
fn stored_objects_are_read_whole() {
    if let Some(release) = compat::recording() {
        kubernetes::store(&release);
    }
    for (release, stored) in kubernetes::of_all_releases() {
        let dir = stored.unpack();
        let expected = stored.expected();
        assert!(expected.contains("CustomResourceDefinition"), "{release}: the description is incomplete");
        let api = Api::start(dir.path());
        for (path, was) in expected.lines().map(|line| line.split_once(' ').unwrap()) {
            let (was, is): (Value, _) = (serde_json::from_str(was).unwrap(), api.get(path));
            assert!(holds(&was, &is), "{release}, {path}:\nwas {was}\nis  {is}");
            let list = api.get(path.rsplit_once('/').unwrap().0);
            let is_it = |item: &Value| holds(&was["metadata"], &item["metadata"]);
            assert!(list["items"].as_array().unwrap().iter().any(is_it), "{release}, {path}: not in {list}");
        }
    }
}

/// Each object with its collection path. Objects with a finalizer need one more update before they are gone.
fn invalid_objects() -> Vec<(&'static str, Value)> {
    let metadata = json!({"name": "old", "finalizers": ["example.com/hold"]});
    let affinity = json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 0, "preference": {}}]}});
    let pod = json!({"containers": [{"name": "web", "image": "web:1"}], "affinity": affinity});
    let spec = json!({"type": "object", "properties": {"owner": {"type": "string", "format": "email"},
        "title": {"type": "string"},
        "cover": {"type": "object", "x-kubernetes-embedded-resource": true, "x-kubernetes-preserve-unknown-fields": true}}});
    let schema = json!({"type": "object", "properties": {"spec": spec}});
    let column = json!({"name": "Size", "type": "huge", "jsonPath": ".spec.size"});
    vec![
        ("/api/v1/namespaces/default/pods", json!({"metadata": metadata, "spec": pod})),
        (
            "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
            json!({"metadata": {"name": "books.library.example"},
            "spec": {"group": "library.example", "scope": "Cluster", "names": {"plural": "books", "kind": "Book"},
                "versions": [{"name": "v1", "served": true, "storage": true, "additionalPrinterColumns": [column], "schema": {"openAPIV3Schema": schema}}]}}),
        ),
        (
            "/apis/library.example/v1/books",
            json!({"apiVersion": "library.example/v1", "kind": "Book", "metadata": metadata, "spec": {"owner": "a b@c", "cover": {"apiVersion": "v1", "kind": 1}}}),
        ),
    ]
}

#[test]
fn stored_invalid_objects_can_be_read_changed_and_deleted() {
    let stored = kubernetes::with_invalid_objects();
    if compat::recording().is_some_and(|release| release == kubernetes::LENIENT_RELEASE) {
        // That release accepts the invalid objects, so it cannot pass the rest of the test.
        return kubernetes::store_objects(&stored, invalid_objects());
    }
    let dir = stored.unpack();
    let expected = stored.expected();
    let api = Api::start(dir.path());
    assert_eq!(expected.lines().count(), invalid_objects().len());
    // In reverse order, so that the custom resource comes before its definition.
    for ((list, sent), line) in invalid_objects().into_iter().rev().zip(expected.lines().rev()) {
        let (path, was) = line.split_once(' ').unwrap();
        let mut object = api.get(path);
        assert!(holds(&serde_json::from_str(was).unwrap(), &object), "{path}:\nwas {was}\nis  {object}");
        assert!([400, 422].contains(&api.request("POST", list, &sent.to_string()).0), "{path} is valid");

        object["metadata"]["labels"] = json!({"not valid": ""});
        assert_eq!(api.request("PUT", path, &object.to_string()).0, 422, "{path} got another fault");
        object["metadata"]["labels"] = json!({"a": "b"});
        match object["kind"].as_str().unwrap() {
            "Pod" => object["spec"]["containers"][0]["image"] = "web:2".into(),
            "Book" => object["spec"]["title"] = "Emma".into(),
            _ => object["spec"]["names"]["shortNames"] = json!(["bk"]),
        }
        let changed = api.request("PUT", path, &object.to_string());
        assert_eq!(changed.0, 200, "{path}: {changed:?}");
        assert!(holds(&object["spec"], &api.get(path)["spec"]), "{path} is unchanged");

        assert_eq!(api.request("DELETE", path, "").0, 200, "{path}");
        if sent["metadata"]["finalizers"].is_array() {
            let mut object = api.get(path);
            object["metadata"]["finalizers"] = json!([]);
            assert_eq!(api.request("PUT", path, &object.to_string()).0, 200, "{path}");
        }
        e2e::server::poll(|| (api.request("GET", path, "").0 == 404).then_some(())).expect("it disappears");
    }
}
