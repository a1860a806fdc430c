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

fn nested_text(levels: usize) -> String {
    format!("{}1{}", "[".repeat(levels), "]".repeat(levels))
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
        let post = |levels: usize| {
            let body = book(&json!({"x": "X"})).to_string().replace("\"X\"", &nested_text(levels));
            api.ask(true, "POST", &path, &format!("Content-Type: application/{kind}\r\n"), &body).0
        };
        assert_eq!((post(998), post(999)), (201, 400), "{kind}");
    }
    assert_refused(api.post(BOOKS, &book(&json!({"x": "x".repeat(2_500_000)}))), 413, "too large");
}

/// Kubernetes stores objects with up to 10,000 levels.
fn serves_deep_stored_objects(api: &Api) {
    for (levels, patched) in [(130, 200), (9990, 400)] {
        let spec = format!("{}1{}", r#"{"a":"#.repeat(levels), "}".repeat(levels));
        let mut stored = book(&json!("X"));
        stored["metadata"] = json!({"name": "b", "namespace": "default", "uid": "u", "generation": 1});
        let stored = stored.to_string().replace("\"X\"", &spec);
        api.etcdctl(&["put", "/registry/library.example/books/default/b", &stored]);
        let own = format!("{BOOKS}/b");
        for path in [BOOKS, &own] {
            for accepted in ["json", "json;as=Table;v=v1;g=meta.k8s.io"] {
                assert_eq!(
                    api.ask(true, "GET", path, &format!("Accept: application/{accepted}\r\n"), "").0,
                    200
                );
            }
        }
        let (code, reply) = api.merge(&own, &json!({"metadata": {"labels": {"a": "b"}}}));
        assert_eq!(code, patched, "{:.500}", reply.to_string());
        assert_eq!(api.admin_asks("DELETE", &own, "json", &Value::Null).0, 200);
    }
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
    assert_refused(under(vec![apply; 20], 0), 403, "nested too deeply");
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
    serves_deep_stored_objects(&api);
    refuses_mutations_that_grow_without_end(&api);
    api.stop();
}

#[test]
fn metrics_forget_what_was_deleted() {
    const FLOWS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";
    let api = Api::start();
    let hooks = format!("{ADMISSION}/validatingwebhookconfigurations");
    let rule =
        json!({"operations": ["CREATE"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["books"]});
    // No connection is attempted, because the service does not exist.
    let hook = json!({"name": "hook.gone.example", "rules": [rule], "failurePolicy": "Ignore", "sideEffects": "None",
        "admissionReviewVersions": ["v1"], "clientConfig": {"service": {"namespace": "default", "name": "none"}}});
    api.create(&hooks, &json!({"metadata": {"name": "gone"}, "webhooks": [hook]}));
    api.create(
        FLOWS,
        &json!({"metadata": {"name": "gone"}, "spec": {"priorityLevelConfiguration": {"name": "catch-all"}}}),
    );
    api.create(DEFINITIONS, &definition());
    crate::apiserver::until(|| (api.post(BOOKS, &book(&json!({"title": "Emma"}))).0 == 201).then_some(()));
    assert_eq!(api.get(&format!("{MAPS}/absent")).0, 404);
    let shown = || {
        let page = api.exchange(true, "GET", "/metrics", "", "");
        assert!(
            page.lines()
                .any(|line| line.contains("code=\"404\"") && line.contains("resource=\"configmaps\""))
        );
        [r#"resource="books""#, r#"name="hook.gone.example""#, r#"flow_schema="gone""#]
            .map(|label| page.contains(label))
    };
    crate::apiserver::until(|| (shown() == [true; 3]).then_some(()));
    for path in
        [format!("{hooks}/gone"), format!("{FLOWS}/gone"), format!("{DEFINITIONS}/books.library.example")]
    {
        assert_eq!(api.admin_asks("DELETE", &path, "json", &Value::Null).0, 200);
    }
    crate::apiserver::until(|| (shown() == [false; 3]).then_some(()));
}
