//! Tests validation rules in CRDs, and admission policies.

use serde_json::{Value, json};

use crate::apiserver::{Api, definition, until};

const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const BOOKS: &str = "/apis/library.example/v1/namespaces/default/books";
const POLICIES: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies";
const BINDINGS: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings";

/// A policy mutates what users create: first with an apply configuration, then with a patch that sees the result.
fn completes_objects(api: &Api) {
    const GROUP: &str = "/apis/admissionregistration.k8s.io/v1";
    const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments?dryRun=All";
    let containers = "object.spec.template.spec.containers.map(c, Object.spec.template.spec.containers{name: c.name, imagePullPolicy: 'Never'})";
    let config = format!(
        "Object{{spec: Object.spec{{replicas: 3, template: Object.spec.template{{spec: Object.spec.template.spec{{containers: {containers}}}}}}}}}"
    );
    let patch = "[JSONPatch{op: 'add', path: '/metadata/labels/' + jsonpatch.escapeKey('library.example/size'), value: string(object.spec.replicas)}]";
    let policy = |config: &str| {
        json!({"metadata": {"name": "complete"}, "spec": {"reinvocationPolicy": "Never",
        "matchConstraints": {"resourceRules": [{"operations": ["CREATE"], "apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments"]}]},
        "mutations": [{"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": config}},
            {"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}]}})
    };
    let mut policy_now = api.create(&format!("{GROUP}/mutatingadmissionpolicies"), &policy(&config));
    let binding = json!({"metadata": {"name": "complete"}, "spec": {"policyName": "complete"}});
    api.create(&format!("{GROUP}/mutatingadmissionpolicybindings"), &binding);
    let labels = json!({"app": "web"});
    let web = json!({"metadata": {"name": "web", "labels": labels}, "spec": {"selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "web:1"}]}}}});
    let created = until(|| {
        let created = api.create(DEPLOYMENTS, &web);
        (created["spec"]["replicas"] == 3).then_some(created)
    });
    let container = &created["spec"]["template"]["spec"]["containers"][0];
    assert_eq!((&container["image"], &container["imagePullPolicy"]), (&json!("web:1"), &json!("Never")));
    assert_eq!(created["metadata"]["labels"], json!({"app": "web", "library.example/size": "3"}));

    // If a mutation cannot be merged into the object, the write is refused.
    policy_now["spec"] =
        policy("Object{spec: Object.spec{selector: Object.spec.selector{}}}")["spec"].clone();
    let path = format!("{GROUP}/mutatingadmissionpolicies/complete");
    assert_eq!(api.admin_asks("PUT", &path, "json", &policy_now).0, 200);
    let (code, status) =
        until(|| Some(api.admin_asks("POST", DEPLOYMENTS, "json", &web)).filter(|(code, _)| *code != 201));
    let why = "policy 'complete' with binding 'complete' denied request: error applying patch: invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: .spec.selector";
    assert_eq!((code, &status["message"]), (403, &json!(why)));
    assert_eq!(api.admin_asks("DELETE", &path, "json", &Value::Null).0, 200);
}

#[test]
fn validation_rules_of_definitions_are_enforced() {
    let mut api = Api::start();
    let mut library = definition();
    let spec = "/spec/versions/0/schema/openAPIV3Schema/properties/spec";
    let rules = |rules: Value| {
        let mut library = library.clone();
        library.pointer_mut(spec).unwrap()["x-kubernetes-validations"] = rules;
        library
    };
    let (code, status) =
        api.admin_asks("POST", DEFINITIONS, "json", &rules(json!([{"rule": "self.pages > 1"}])));
    assert_eq!(code, 422);
    assert!(status["message"].as_str().unwrap().contains("undefined field 'pages'"), "{status}");
    library = rules(json!([
        {"rule": "self.copies < 100", "messageExpression": "'%d copies are too many'.format([self.copies])"},
        {"rule": "self.title == oldSelf.title", "message": "a title stays", "reason": "FieldValueForbidden", "fieldPath": ".title"}]));
    api.create(DEFINITIONS, &library);
    until(|| (api.get(BOOKS).0 == 200).then_some(()));
    let book = |title: &str, copies: i64| {
        json!({"apiVersion": "library.example/v1", "kind": "Book", "metadata": {"name": "first"},
        "spec": {"title": title, "copies": copies}})
    };
    let (code, status) = api.admin_asks("POST", BOOKS, "json", &book("Emma", 200));
    assert_eq!(
        (code, &status["message"]),
        (
            422,
            &json!("Book.library.example \"first\" is invalid: spec: Invalid value: 200 copies are too many")
        )
    );
    api.create(BOOKS, &book("Emma", 5));
    let change =
        |change: Value| api.admin_asks("PATCH", &format!("{BOOKS}/first"), "merge-patch+json", &change);
    let (code, status) = change(json!({"spec": {"title": "Persuasion"}}));
    assert_eq!((code, &status["details"]["causes"][0]["field"]), (422, &json!("spec.title")), "{status}");
    assert_eq!(change(json!({"spec": {"copies": 6}})).0, 200);

    // A policy adds further restrictions where it is bound.
    let policy = json!({"metadata": {"name": "few-copies"}, "spec": {
        "matchConstraints": {"resourceRules": [{"operations": ["CREATE", "UPDATE"], "apiGroups": ["library.example"], "apiVersions": ["*"], "resources": ["books"]}]},
        "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"},
        "variables": [{"name": "most", "expression": "int(params.data.most)"}],
        "validations": [{"expression": "object.spec.copies <= variables.most || authorizer.group('').resource('nodes').check('delete').allowed() && request.dryRun",
            "messageExpression": "'at most ' + string(variables.most)"}]}});
    api.create(POLICIES, &policy);
    api.create(
        "/api/v1/namespaces/default/configmaps",
        &json!({"metadata": {"name": "library"}, "data": {"most": "10"}}),
    );
    api.create(BINDINGS, &json!({"metadata": {"name": "here"}, "spec": {"policyName": "few-copies", "validationActions": ["Deny"],
        "paramRef": {"name": "library", "parameterNotFoundAction": "Deny"}}}));
    let (code, status) =
        until(|| Some(change(json!({"spec": {"copies": 50}}))).filter(|(code, _)| *code != 200));
    let why = "books.library.example \"first\" is forbidden: ValidatingAdmissionPolicy 'few-copies' with binding 'here' denied request: at most 10";
    assert_eq!((code, &status["message"], &status["reason"]), (422, &json!(why), &json!("Invalid")));
    assert_eq!(
        api.admin_asks(
            "PATCH",
            &format!("{BOOKS}/first?dryRun=All"),
            "merge-patch+json",
            &json!({"spec": {"copies": 60}})
        )
        .0,
        200
    );
    completes_objects(&api);
    api.stop();
}
