//! Tests that requests for huge or deep values are refused, and that the server survives them.

use serde_json::{Value, json};

use crate::apiserver::{Api, assert_refused, definition};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const BOOKS: &str = "/apis/library.example/v1/namespaces/default/books";
const ADMISSION: &str = "/apis/admissionregistration.k8s.io/v1";

fn nested(levels: usize) -> Value {
    (0..levels).fold(json!(1), |value, _| json!([value]))
}

fn book(spec: &Value) -> Value {
    json!({"apiVersion": "library.example/v1", "kind": "Book", "metadata": {"name": "b"}, "spec": spec})
}

fn refuses_patches_that_double_the_depth(api: &Api) {
    api.create(MAPS, &json!({"metadata": {"name": "m"}}));
    let mut operations = vec![json!({"op": "add", "path": "/x", "value": nested(100)})];
    let patch = |operations: &[Value]| {
        api.admin_asks("PATCH", &format!("{MAPS}/m?dryRun=All"), "json-patch+json", &json!(operations))
    };
    assert_eq!(patch(&operations).0, 200);
    for doubling in 0..11 {
        let path = format!("/x{}", "/0".repeat(100 << doubling));
        operations.push(json!({"op": "copy", "from": "/x", "path": path}));
    }
    assert_refused(patch(&operations), 422, "nested too deeply");
}

fn refuses_deep_bodies(api: &Api) {
    let path = format!("{BOOKS}?dryRun=All");
    for kind in ["json", "yaml"] {
        let post = |levels| api.admin_asks("POST", &path, kind, &book(&json!({"x": nested(levels)})));
        assert_eq!((post(118).0, post(119).0), (201, 400), "{kind}");
    }
    assert_refused(api.post(BOOKS, &book(&json!({"x": "x".repeat(2_500_000)}))), 413, "too large");
}

fn refuses_mutations_that_grow_without_end(api: &Api) {
    let deeper =
        format!("Object{{spec: {{'x': {}dyn(object.spec.x){}}}}}", "{'x': ".repeat(50), "}".repeat(50));
    let bytes = "[JSONPatch{op: 'add', path: '/spec/y', value: [bytes(object.spec.text)].map(b, lists.range(1000).map(i, b))}]";
    let apply = json!({"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": deeper}});
    let patch = json!({"patchType": "JSONPatch", "jsonPatch": {"expression": bytes}});
    let policies = format!("{ADMISSION}/mutatingadmissionpolicies");
    let binding = json!({"metadata": {"name": "grow"}, "spec": {"policyName": "grow"}});
    api.create(&format!("{ADMISSION}/mutatingadmissionpolicybindings"), &binding);
    let under = |mutations: Vec<Value>, text_bytes: usize| {
        let rule = json!({"operations": ["CREATE"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["books"]});
        let spec = json!({"reinvocationPolicy": "Never", "matchConstraints": {"resourceRules": [rule]}, "mutations": mutations});
        api.admin_asks("DELETE", &format!("{policies}/grow"), "json", &Value::Null);
        api.create(&policies, &json!({"metadata": {"name": "grow"}, "spec": spec}));
        api.settle();
        api.post(&format!("{BOOKS}?dryRun=All"), &book(&json!({"x": {}, "text": "t".repeat(text_bytes)})))
    };
    let (code, twice) = under(vec![apply.clone(); 2], 0);
    assert!(code == 201 && twice.pointer(&format!("/spec{}", "/x".repeat(101))).is_some(), "{twice}");
    assert_refused(under(vec![apply; 3], 0), 403, "nested too deeply");
    assert_eq!(under(vec![patch.clone()], 10).0, 201);
    assert_refused(under(vec![patch], 10_000), 403, "may produce at most");
}

#[test]
fn huge_and_deep_values_are_refused() {
    let mut api = Api::start();
    refuses_patches_that_double_the_depth(&api);

    let mut library = definition();
    let version = &mut library["spec"]["versions"][0];
    version["schema"]["openAPIV3Schema"] =
        json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let scaled = |levels: usize| {
        let mut library = library.clone();
        library["spec"]["versions"][0]["subresources"]["scale"] = json!({"specReplicasPath": format!(".spec{}", ".a".repeat(levels)), "statusReplicasPath": ".status.a"});
        api.post(DEFINITIONS, &library)
    };
    assert_refused(scaled(200_000), 422, "more levels than an object may have");
    assert_eq!(scaled(3).0, 201);
    crate::apiserver::until(|| (api.get(BOOKS).0 == 200).then_some(()));
    refuses_deep_bodies(&api);
    refuses_mutations_that_grow_without_end(&api);
    api.stop();
}
