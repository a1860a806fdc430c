//! Tests the audit log.

use std::fs;

use serde_json::{Value, json};

use crate::apiserver::{Api, assert_refused};

const POLICY: &str = "
apiVersion: audit.k8s.io/v1
kind: Policy
rules:
- {level: None, users: ['system:kube-proxy', 'system:anonymous']}
- {level: Metadata, resources: [{group: '', resources: ['secrets/*']}]}
- {level: Metadata, resources: [{group: '*', resources: [configmaps], resourceNames: [private]}]}
- {level: RequestResponse}
";
const SECRETS: &str = "/api/v1/namespaces/default/secrets";
const MAPS: &str = "/api/v1/namespaces/default/configmaps";

#[test]
fn the_log_has_each_request_and_no_secret() {
    let mut api = Api::with(&[("policy", POLICY)], &["--audit-policy-file=policy", "--audit-log-path=log"]);
    let log = || fs::read_to_string(api.dir.path().join("log")).unwrap();
    let last = || serde_json::from_str::<Value>(log().lines().last().unwrap()).unwrap();

    api.create(SECRETS, &json!({"metadata": {"name": "s"}, "data": {"a": "c2VjcmV0"}}));
    assert_eq!((&last()["level"], &last()["objectRef"]["name"]), (&json!("Metadata"), &json!("s")));
    for (name, value) in [("private", "hidden"), ("public", "shown")] {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"a": value}});
        let path = format!("{MAPS}/{name}?fieldManager=test");
        assert_eq!(api.admin_asks("PATCH", &path, "apply-patch+yaml", &map).0, 201);
        let (_, list) = api.get(&format!("{MAPS}?fieldSelector=metadata.name%3D{name}"));
        assert_eq!(list["items"][0]["data"]["a"], value);
    }
    assert!(log().contains("shown") && !log().contains("hidden") && !log().contains("c2VjcmV0"), "{}", log());

    // A list and a large object are logged whole, before their responses.
    let (_, list) = api.get(&format!("{MAPS}?fieldSelector=metadata.name%3Dpublic"));
    assert_eq!(last()["responseObject"], list);
    let large = json!({"metadata": {"name": "large"}, "data": {"a": "x".repeat(600_000)}});
    let (_, large) = api.post(&format!("{MAPS}?dryRun=All"), &large);
    assert!(last()["responseObject"] == large && last()["requestObject"]["data"] == large["data"]);

    let headers = "Impersonate-User: system:kube-proxy\r\nImpersonate-Group: system:masters\r\nX-Forwarded-For: 192.0.2.1\r\n";
    let response = api.exchange(true, "DELETE", &format!("{SECRETS}/s"), headers, "");
    let line = last();
    assert_eq!((&line["verb"], &line["user"]["username"]), (&json!("delete"), &json!("admin")), "{line}");
    assert_eq!(line["impersonatedUser"]["username"], "system:kube-proxy");
    assert_eq!(line["sourceIPs"], json!(["192.0.2.1", "127.0.0.1"]));
    assert!(response.contains(line["auditID"].as_str().unwrap()), "{response}");

    // The logged decision is the authorizer's, even if admission refuses the request.
    let decision = || last()["annotations"]["authorization.k8s.io/decision"].clone();
    assert_eq!(api.admin_asks("DELETE", "/api/v1/namespaces/default", "json", &Value::Null).0, 403);
    assert_eq!(decision(), "allow");
    assert_eq!(api.ask(false, "GET", SECRETS, "Authorization: Bearer jane-token\r\n", "").0, 403);
    assert_eq!(decision(), "forbid");
    assert_eq!(log().matches("RequestReceived\"").count(), log().matches("ResponseComplete").count());
    api.stop();
}

#[test]
fn in_strict_mode_a_request_that_cannot_be_logged_is_not_served() {
    let flags =
        ["--audit-policy-file=policy", "--audit-log-mode=blocking-strict", "--audit-log-path=/dev/full"];
    let mut api = Api::with(&[("policy", POLICY)], &flags);
    assert_refused(api.post(MAPS, &json!({"metadata": {"name": "m"}})), 500, "failed to store audit event");
    api.flags.push("--audit-log-path=log".to_owned());
    api.restart();
    assert_eq!(api.get(&format!("{MAPS}/m")).0, 404);
    let log = fs::read_to_string(api.dir.path().join("log")).unwrap();
    let stages: Vec<Value> =
        log.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["stage"].clone()).collect();
    assert_eq!(stages, ["RequestReceived", "ResponseComplete"]);
    api.stop();
}

#[test]
fn the_log_has_each_body_as_it_was_decoded() {
    let api = Api::with(&[("policy", POLICY)], &["--audit-policy-file=policy", "--audit-log-path=log"]);
    let log = || fs::read_to_string(api.dir.path().join("log")).unwrap();
    let last = || serde_json::from_str::<Value>(log().lines().last().unwrap()).unwrap();
    let own = format!("{MAPS}/m");
    api.create(MAPS, &json!({"metadata": {"name": "m"}, "data": {"a": "1"}, "unknown": "hidden"}));
    assert_eq!(last()["requestObject"]["data"], json!({"a": "1"}));

    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "m"}, "stringData": {"a": "hidden"}});
    for (method, path, kind) in [
        ("POST", "/api/v1/namespaces/default/pods", "json"),
        ("PUT", &own, "json"),
        ("PATCH", &format!("{own}?fieldManager=test"), "apply-patch+yaml"),
        ("DELETE", &own, "json"),
    ] {
        assert_eq!(api.admin_asks(method, path, kind, &secret).0, 400, "{method}");
    }
    assert!(!log().contains("hidden"), "{}", log());

    // JSON and YAML read these texts differently.
    for text in [r#"{"data": {"a": "\ud83d\ude00"}}"#, "{\"data\": {\"a\": \"x\u{85}y\"}}"] {
        let (_, patched) =
            api.ask(true, "PATCH", &own, "Content-Type: application/merge-patch+json\r\n", text);
        assert_eq!(last()["requestObject"], json!({"data": patched["data"]}), "{text}");
    }

    api.exchange(true, "GET", &format!("https://other.example{own}"), "Audit-ID: trace-1\r\n", "");
    assert_eq!((&last()["auditID"], &last()["requestURI"]), (&json!("trace-1"), &json!(own)));
    assert_eq!(
        api.admin_asks("DELETE", &own, "json", &json!({"gracePeriodSeconds": 5, "a": "hidden"})).0,
        200
    );
    assert_eq!(
        last()["requestObject"],
        json!({"kind": "DeleteOptions", "apiVersion": "v1", "gracePeriodSeconds": 5})
    );
}
