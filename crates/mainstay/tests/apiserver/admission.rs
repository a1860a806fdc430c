//! Tests admission and conversion webhooks.

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

use crate::apiserver::{Api, until, webhook::Webhook};

const HOOKS: &str = "/apis/admissionregistration.k8s.io/v1";
const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/// The response of the webhook. Depending on the path, it changes, refuses or converts the object, or takes
/// too long.
fn answer(path: &str, question: &Value) -> Value {
    let request = &question["request"];
    let mut response = json!({"uid": request["uid"], "allowed": true});
    match path {
        "/label" => {
            let patch =
                json!([{"op": "add", "path": "/data/seen", "value": request["operation"]}]).to_string();
            response["patch"] = STANDARD.encode(patch).into();
            response["patchType"] = "JSONPatch".into();
            response["warnings"] = json!(["it was labelled"]);
        }
        "/judge" => {
            let object = if request["object"].is_null() { &request["oldObject"] } else { &request["object"] };
            response["allowed"] = (object["data"]["bad"].is_null()).into();
            response["status"] = json!({"code": 403, "reason": "Forbidden", "message": "it is bad"});
        }
        "/hang" => std::thread::sleep(std::time::Duration::from_secs(5)),
        "/convert" => {
            let wanted = &request["desiredAPIVersion"];
            let converted = request["objects"].as_array().unwrap().iter().cloned().map(|mut object| {
                let spec = object["spec"].as_object_mut().unwrap();
                let (from, to) =
                    if wanted == "library.example/v2" { ("title", "name") } else { ("name", "title") };
                if let Some(value) = spec.remove(from) {
                    spec.insert(to.to_owned(), value);
                }
                object["apiVersion"] = wanted.clone();
                object
            });
            let converted: Vec<Value> = converted.collect();
            response = json!({"uid": request["uid"], "result": {"status": "Success"}, "convertedObjects": converted});
        }
        other => panic!("{other}"),
    }
    json!({"kind": question["kind"], "apiVersion": question["apiVersion"], "response": response})
}

fn configuration(kind: &str, name: &str, hook: Value) -> Value {
    let mut full = json!({
        "name": format!("{name}.library.example"), "sideEffects": "None", "admissionReviewVersions": ["v1"],
        "rules": [{"operations": ["*"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}],
    });
    full.as_object_mut().unwrap().extend(hook.as_object().unwrap().clone());
    json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": name}, "webhooks": [full]})
}

#[test]
fn webhooks_are_called() {
    let mut api = Api::start();
    let webhook = Webhook::start(answer);
    let mutating = format!("{HOOKS}/mutatingwebhookconfigurations");
    let validating = format!("{HOOKS}/validatingwebhookconfigurations");
    let hook = |path: &str| json!({"clientConfig": webhook.config(path)});
    api.create(&mutating, &configuration("MutatingWebhookConfiguration", "label", hook("//label")));
    api.create(&validating, &configuration("ValidatingWebhookConfiguration", "judge", hook("/judge")));
    let map = |name: &str, data: Value| json!({"metadata": {"name": name}, "data": data});

    // A new configuration takes effect after a moment.
    let mut number = 0;
    let first = until(|| {
        number += 1;
        let created = api.create(MAPS, &map(&format!("map-{number}"), json!({"a": "b"})));
        (!created["data"]["seen"].is_null()).then_some(created)
    });
    assert_eq!(first["data"], json!({"a": "b", "seen": "CREATE"}));
    let (path, question) = webhook.asked.iter().next().unwrap();
    let request = &question["request"];
    assert_eq!((path.as_str(), &request["userInfo"]["username"]), ("/label", &json!("admin")));
    assert_eq!(request["resource"], json!({"group": "", "version": "v1", "resource": "configmaps"}));
    assert_eq!((&request["namespace"], &request["dryRun"]), (&json!("default"), &json!(false)));

    let refused = until(|| {
        number += 1;
        let (code, status) =
            api.admin_asks("POST", MAPS, "json", &map(&format!("map-{number}"), json!({"bad": "1"})));
        (code != 201).then_some((code, status))
    });
    assert_eq!(refused.0, 403);
    assert_eq!(
        refused.1["message"],
        "admission webhook \"judge.library.example\" denied the request: it is bad"
    );

    // A webhook that hangs is abandoned after its timeout. The failure policy decides whether the write
    // fails.
    let hanging = |policy: &str| json!({"clientConfig": webhook.config("/hang"), "timeoutSeconds": 1, "failurePolicy": policy});
    let secrets = json!([{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"]}]);
    let mut slow = configuration("ValidatingWebhookConfiguration", "slow", hanging("Fail"));
    slow["webhooks"][0]["rules"] = secrets;
    let slow = api.create(&validating, &slow);
    const SECRETS: &str = "/api/v1/namespaces/default/secrets";
    let status = until(|| {
        number += 1;
        let (code, status) =
            api.admin_asks("POST", SECRETS, "json", &json!({"metadata": {"name": format!("s-{number}")}}));
        (code != 201).then_some(status)
    });
    let message = status["message"].as_str().unwrap();
    assert!(
        message.starts_with("Internal error occurred: failed calling webhook \"slow.library.example\""),
        "{message}"
    );
    assert!(message.ends_with("context deadline exceeded"), "{message}");
    let mut lenient = slow;
    lenient["webhooks"][0]["failurePolicy"] = "Ignore".into();
    assert_eq!(api.admin_asks("PUT", &format!("{validating}/slow"), "json", &lenient).0, 200);
    until(|| {
        number += 1;
        let body = json!({"metadata": {"name": format!("s-{number}")}});
        (api.admin_asks("POST", SECRETS, "json", &body).0 == 201).then_some(())
    });
    // A request has an overall timeout, whatever it waits for.
    let (_, mut patient) = api.get(&format!("{validating}/slow"));
    patient["webhooks"][0]["rules"][0]["operations"] = json!(["DELETE"]);
    patient["webhooks"][0]["timeoutSeconds"] = json!(30);
    assert_eq!(api.admin_asks("PUT", &format!("{validating}/slow"), "json", &patient).0, 200);
    let (code, status) = api.admin_asks("DELETE", &format!("{SECRETS}?timeout=200ms"), "json", &Value::Null);
    assert_eq!((code, &status["reason"]), (504, &json!("Timeout")), "{status}");

    let wrong =
        configuration("MutatingWebhookConfiguration", "wrong", json!({"clientConfig": {"url": "http://a/"}}));
    let (code, status) = api.admin_asks("POST", &mutating, "json", &wrong);
    assert_eq!(
        (code, &status["details"]["causes"][0]["field"]),
        (422, &json!("webhooks[0].clientConfig.url"))
    );
    api.stop();
}

#[test]
fn versions_are_converted() {
    let mut api = Api::start();
    let webhook = Webhook::start(answer);
    let version = |name: &str, field: &str, storage: bool| {
        json!({
        "name": name, "served": true, "storage": storage,
        "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": {"type": "object", "properties": {field: {"type": "string"}}}}}}})
    };
    let mut definition = crate::apiserver::definition();
    definition["spec"]["versions"] = json!([version("v1", "title", true), version("v2", "name", false)]);
    definition["spec"]["versions"][1]["selectableFields"] = json!([{"jsonPath": ".spec.name"}]);
    definition["spec"]["versions"][1]["schema"]["openAPIV3Schema"]["properties"]["note"] =
        json!({"type": "string", "default": "v2"});
    definition["spec"]["conversion"] = json!({"strategy": "Webhook",
        "webhook": {"clientConfig": webhook.config("/convert"), "conversionReviewVersions": ["v1"]}});
    api.create(DEFINITIONS, &definition);
    let books = |version: &str| format!("/apis/library.example/{version}/namespaces/default/books");
    until(|| (api.get(&books("v2")).0 == 200).then_some(()));
    let book = |version: &str, name: &str, spec: Value| {
        json!({
        "apiVersion": format!("library.example/{version}"), "kind": "Book", "metadata": {"name": name}, "spec": spec})
    };
    api.create(&books("v1"), &book("v1", "one", json!({"title": "Emma"})));
    api.create(&books("v2"), &book("v2", "two", json!({"name": "Persuasion"})));
    let (_, one) = api.get(&format!("{}/one", books("v2")));
    assert_eq!(
        (&one["apiVersion"], &one["spec"]),
        (&json!("library.example/v2"), &json!({"name": "Emma"})),
        "{one}"
    );
    assert!(one["note"].is_null(), "only the defaults of the stored version apply: {one}");
    let specs = |version: &str| {
        let (_, list) = api.get(&books(version));
        list["items"].as_array().unwrap().iter().map(|item| item["spec"].clone()).collect::<Vec<_>>()
    };
    assert_eq!(specs("v1"), [json!({"title": "Emma"}), json!({"title": "Persuasion"})]);
    assert_eq!(specs("v2"), [json!({"name": "Emma"}), json!({"name": "Persuasion"})]);
    // Selectors refer to the version in the request.
    let (_, list) = api.get(&format!("{}?fieldSelector=spec.name%3DEmma&limit=2", books("v2")));
    let found = list["items"].as_array().unwrap();
    assert_eq!((found.len(), &list["metadata"]["continue"]), (1, &json!("")), "{list}");
    assert_eq!(found[0]["metadata"]["name"], "one");
    let (code, two) = api.admin_asks(
        "PATCH",
        &format!("{}/one", books("v2")),
        "merge-patch+json",
        &json!({"spec": {"name": "Sanditon"}}),
    );
    assert_eq!((code, &two["spec"]["name"]), (200, &json!("Sanditon")), "{two}");
    assert_eq!(specs("v1")[0], json!({"title": "Sanditon"}));

    // A policy sees its parameters in the version that it names.
    let rule = json!({"expression": "object.data.book != params.spec.?name.orValue('')"});
    let policy =
        json!({"paramKind": {"apiVersion": "library.example/v2", "kind": "Book"}, "validations": [rule]});
    api.enforce(
        "banned",
        "configmaps",
        &policy,
        &json!({"paramRef": {"name": "one", "parameterNotFoundAction": "Deny"}}),
    );
    let read =
        |title: &str| api.post(MAPS, &json!({"metadata": {"generateName": "m"}, "data": {"book": title}})).0;
    assert_eq!((read("Sanditon"), read("Emma")), (422, 201));
    assert_eq!(api.merge(&format!("{}/one", books("v1")), &json!({"spec": {"title": "Emma"}})).0, 200);
    api.settle();
    assert_eq!(read("Sanditon"), 201);
    webhook.asked.try_iter().for_each(drop);
    assert_eq!((read("Emma"), webhook.asked.try_iter().count()), (422, 0), "the converted parameter is kept");
    api.stop();
}
