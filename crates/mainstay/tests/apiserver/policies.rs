//! Tests that there is no way around a validating policy.

use serde_json::{Value, json};

use crate::apiserver::{Api, assert_refused};

const GROUP: &str = "/apis/admissionregistration.k8s.io/v1";
const NAME: &str = "kubernetes.io/metadata.name";

fn validations(expressions: &[&str]) -> Value {
    json!({"validations": expressions.iter().map(|source| json!({"expression": source})).collect::<Vec<_>>()})
}

fn namespaces_keep_their_label(api: &Api) {
    let selector =
        json!({"matchExpressions": [{"key": NAME, "operator": "NotIn", "values": ["kube-system"]}]});
    api.enforce(
        "outside",
        "secrets",
        &validations(&["false"]),
        &json!({"matchResources": {"namespaceSelector": selector}}),
    );
    let secret = |namespace: &str| {
        api.post(&format!("/api/v1/namespaces/{namespace}/secrets"), &json!({"metadata": {"name": "s"}}))
    };
    for part in ["", "/status", "/finalize"] {
        let (_, mut namespace) = api.get("/api/v1/namespaces/default");
        namespace["metadata"]["labels"] = json!({NAME: "kube-system", "part": part.trim_start_matches('/')});
        let (code, stored) =
            api.admin_asks("PUT", &format!("/api/v1/namespaces/default{part}"), "json", &namespace);
        assert_eq!((code, &stored["metadata"]["labels"][NAME]), (200, &json!("default")), "{part}");
    }
    assert_refused(secret("default"), 422, "'outside'");
    assert_eq!(secret("kube-system").0, 201);

    // Mutating admission sees the label of a new namespace.
    let rule = json!({"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["namespaces"]});
    let patch = json!({"patchType": "JSONPatch", "jsonPatch": {"expression": "[JSONPatch{op: 'add', path: '/metadata/labels/seen', value: 'yes'}]"}});
    let spec = json!({"reinvocationPolicy": "Never", "mutations": [patch],
        "matchConstraints": {"resourceRules": [rule], "namespaceSelector": {"matchLabels": {NAME: "chosen"}}}});
    api.create(
        &format!("{GROUP}/mutatingadmissionpolicies"),
        &json!({"metadata": {"name": "m"}, "spec": spec}),
    );
    api.create(
        &format!("{GROUP}/mutatingadmissionpolicybindings"),
        &json!({"metadata": {"name": "m"}, "spec": {"policyName": "m"}}),
    );
    api.settle();
    let seen = |name: &str| {
        api.create("/api/v1/namespaces", &json!({"metadata": {"name": name}}))["metadata"]["labels"]["seen"]
            .clone()
    };
    assert_eq!((seen("chosen"), seen("other")), (json!("yes"), Value::Null));
}

fn an_ignored_error_hides_no_verdict(api: &Api) {
    const MAPS: &str = "/api/v1/namespaces/default/configmaps";
    // The first parameter object makes the last expression fail to run.
    api.create(MAPS, &json!({"metadata": {"name": "a", "labels": {"is": "param"}}}));
    api.create(MAPS, &json!({"metadata": {"name": "b", "labels": {"is": "param"}}, "data": {"banned": "x"}}));
    let mut spec = validations(&[
        "object.metadata.labels.team != ''",
        "object.data.mode == 'safe'",
        "object.metadata.name != params.data.banned",
    ]);
    spec["failurePolicy"] = "Ignore".into();
    spec["paramKind"] = json!({"apiVersion": "v1", "kind": "ConfigMap"});
    let params = json!({"paramRef": {"selector": {"matchLabels": {"is": "param"}}, "parameterNotFoundAction": "Deny"}});
    api.enforce("lenient", "configmaps", &spec, &params);
    let map =
        |name: &str, mode: &str| api.post(MAPS, &json!({"metadata": {"name": name}, "data": {"mode": mode}}));
    assert_refused(map("m", "risky"), 422, "object.data.mode == 'safe'");
    assert_refused(map("x", "safe"), 422, "params.data.banned");
    assert_eq!(map("m", "safe").0, 201);

    api.enforce(
        "strict",
        "serviceaccounts",
        &validations(&["object.metadata.labels.team != ''"]),
        &json!({}),
    );
    let account = api.post("/api/v1/namespaces/default/serviceaccounts", &json!({"metadata": {"name": "a"}}));
    assert_refused(account, 422, "resulted in error: no such key: labels");
}

fn variables_are_evaluated_where_they_are_used(api: &Api) {
    let costly = |index: usize| json!({"name": format!("unused{index}"), "expression": "lists.range(999999).all(x, true)"});
    let team = json!({"name": "team", "expression": "object.metadata.labels.team"});
    let mut spec = validations(&["variables.?team.orValue('') != 'none'"]);
    spec["variables"] = (0..12).map(costly).chain([team]).collect();
    api.enforce("teams", "endpoints", &spec, &json!({}));
    let create = |labels: Value| {
        api.post(
            "/api/v1/namespaces/default/endpoints",
            &json!({"metadata": {"name": "e", "labels": labels}}),
        )
    };
    assert_refused(
        create(json!({"a": "b"})),
        422,
        "composited variable \"team\" fails to evaluate: no such key: team",
    );
    assert_eq!(create(json!({"team": "a"})).0, 201);
}

fn policies_protect_webhooks_but_not_themselves(api: &Api) {
    let hooks = format!("{GROUP}/validatingwebhookconfigurations");
    api.create(&hooks, &json!({"metadata": {"name": "h"}}));
    api.enforce("keep", "*", &validations(&["request.operation != 'DELETE'"]), &json!({}));
    let delete = |path: &str| api.admin_asks("DELETE", path, "json", &Value::Null);
    assert_refused(delete(&format!("{hooks}/h")), 422, "'keep'");
    assert_eq!(delete(&format!("{GROUP}/validatingadmissionpolicybindings/keep")).0, 200);
    api.settle();
    assert_eq!(delete(&format!("{hooks}/h")).0, 200);
}

fn an_eviction_names_its_pod(api: &Api) {
    const PODS: &str = "/api/v1/namespaces/default/pods";
    for name in ["kept", "free"] {
        api.create(
            PODS,
            &json!({"metadata": {"name": name}, "spec": {"containers": [{"name": "c", "image": "i"}]}}),
        );
    }
    api.enforce("stay", "pods/eviction", &validations(&["object.metadata.name != 'kept'"]), &json!({}));
    let evict = |pod: &str, named: &str| {
        api.post(&format!("{PODS}/{pod}/eviction"), &json!({"metadata": {"name": named}}))
    };
    assert_refused(evict("kept", "free"), 400, "name in URL does not match name in Eviction object");
    assert_refused(evict("kept", ""), 400, "name in URL does not match name in Eviction object");
    assert_refused(evict("kept", "kept"), 422, "'stay'");
    assert_eq!(evict("free", "free").0, 201);
}

#[test]
fn policies_cannot_be_evaded() {
    let mut api = Api::start();
    namespaces_keep_their_label(&api);
    an_ignored_error_hides_no_verdict(&api);
    variables_are_evaluated_where_they_are_used(&api);
    policies_protect_webhooks_but_not_themselves(&api);
    an_eviction_names_its_pod(&api);
    api.stop();
}
