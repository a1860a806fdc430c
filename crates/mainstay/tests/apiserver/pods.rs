//! Tests the restrictions of pods.

use std::io::Write;

use serde_json::{Value, json};

use crate::apiserver::{Api, assert_refused, until};

const NAMESPACE: &str = "/api/v1/namespaces/default";
const PODS: &str = "/api/v1/namespaces/default/pods";

/// A pod with one container. The fields of `spec` are added to its spec.
fn pod(name: &str, spec: &Value) -> Value {
    let mut pod = json!({"metadata": {"name": name}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    pod["spec"].as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
    pod
}

fn deployment(template: &Value) -> Value {
    let labels = json!({"app": "d"});
    json!({"metadata": {"name": "d"},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": template["spec"]}}})
}

#[test]
fn pod_security_standards_are_enforced() {
    const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
    let mut api = Api::start();
    let on_host = |name: &str| pod(name, &json!({"hostPID": true}));
    api.create(PODS, &on_host("old"));
    api.settle();
    let label = |name: &str, value: &str| json!({"metadata": {"labels": {format!("pod-security.kubernetes.io/{name}"): value}}});
    let raw = |method: &str, path: &str, kind: &str, body: &Value| {
        api.exchange(true, method, path, &format!("Content-Type: application/{kind}\r\n"), &body.to_string())
    };
    assert_refused(
        api.merge(NAMESPACE, &label("enforce-version", "1.30")),
        422,
        "must be \"latest\" or \"v1.x\"",
    );
    let response = raw("PATCH", NAMESPACE, "merge-patch+json", &label("enforce", "baseline"));
    assert!(response.contains("299 - \"old: host namespaces\""), "{response}");
    api.settle();

    assert_refused(
        api.post(PODS, &on_host("new")),
        403,
        "violates PodSecurity \"baseline:latest\": host namespaces",
    );
    let response = raw("POST", DEPLOYMENTS, "json", &deployment(&on_host("")));
    assert!(
        response.starts_with("HTTP/1.1 201") && response.contains("would violate PodSecurity"),
        "{response}"
    );
    let old = format!("{PODS}/old");
    assert_eq!(api.merge(&old, &json!({"spec": {"activeDeadlineSeconds": 50}})).0, 200);
    let image = json!([{"op": "replace", "path": "/spec/containers/0/image", "value": "j"}]);
    assert_refused(api.admin_asks("PATCH", &old, "json-patch+json", &image), 403, "host namespaces");

    api.create(PODS, &pod("plain", &json!({})));
    let unconfined = json!({"metadata": {"annotations": {"container.apparmor.security.beta.kubernetes.io/c": "unconfined"}}});
    for part in ["", "/status"] {
        assert_refused(
            api.merge(&format!("{PODS}/plain{part}"), &unconfined),
            422,
            "may not add AppArmor annotations",
        );
    }
    let debugger = json!({"spec": {"ephemeralContainers": [{"name": "e", "image": "i", "securityContext": {"privileged": true}}]}});
    assert_refused(api.merge(&format!("{PODS}/plain/ephemeralcontainers"), &debugger), 403, "privileged");

    // An invalid Pod Security level can only be set through a subresource, and counts as the
    // strictest level.
    assert_eq!(api.merge(&format!("{NAMESPACE}/status"), &label("enforce", "none")).0, 200);
    api.settle();
    assert_refused(api.post(PODS, &pod("other", &json!({}))), 403, "restricted:latest");
    api.stop();
}

#[test]
fn quotas_cannot_be_exceeded() {
    const QUOTAS: &str = "/api/v1/namespaces/default/resourcequotas";
    let mut api = Api::start();
    api.create(QUOTAS, &json!({"metadata": {"name": "cpu"}, "spec": {"hard": {"requests.cpu": "1"}}}));
    api.create(
        QUOTAS,
        &json!({"metadata": {"name": "ending"}, "spec": {"hard": {"pods": "1"}, "scopes": ["Terminating"]}}),
    );
    api.settle();
    let containers = |requests: Value| json!({"containers": [{"name": "c", "image": "i", "resources": {"requests": requests}}]});
    api.create(PODS, &pod("a", &containers(json!({"cpu": "100m", "memory": "1Mi"}))));
    let resize =
        |requests: Value| api.merge(&format!("{PODS}/a/resize"), &json!({"spec": containers(requests)}));
    assert_refused(resize(json!({"cpu": "-9", "memory": "1Mi"})), 422, "must be greater than or equal to 0");
    assert_refused(resize(json!({"memory": "1Mi"})), 422, "resource requests cannot be removed");
    assert_refused(
        resize(json!({"cpu": "1", "memory": "1Mi", "ephemeral-storage": "1"})),
        422,
        "only cpu and memory",
    );
    assert_refused(resize(json!({"cpu": "2", "memory": "1Mi"})), 403, "exceeded quota: cpu");
    assert_eq!(resize(json!({"cpu": "500m", "memory": "1Mi"})).0, 200);

    let whole = |cpu: &str| {
        let mut spec = containers(json!({"cpu": "100m"}));
        spec["resources"] = json!({"requests": {"cpu": cpu}});
        api.post(PODS, &pod("b", &spec))
    };
    assert_refused(whole("50"), 403, "exceeded quota: cpu");
    assert_refused(whole("1m"), 422, "aggregate container requests");
    assert_eq!(whole("500m").0, 201);

    let end =
        |name: &str| api.merge(&format!("{PODS}/{name}"), &json!({"spec": {"activeDeadlineSeconds": 50}}));
    assert_eq!(end("a").0, 200);
    assert_refused(end("b"), 403, "exceeded quota: ending");
    api.stop();
}

#[test]
fn flags_restrict_pods_apis_and_requests() {
    let mut api = Api::start();
    let container = |name: &str, privileged: bool| json!({"name": name, "image": "i", "securityContext": {"privileged": privileged}});
    let with = |name: &str, privileged: bool| pod(name, &json!({"containers": [container("c", privileged)]}));
    api.create(PODS, &with("old", true));
    assert_eq!(api.get("/apis/batch/v1/jobs").0, 200);
    let editor = json!({"metadata": {"name": "jane"}, "roleRef": {"kind": "ClusterRole", "name": "edit"}, "subjects": [{"kind": "User", "name": "jane"}]});
    api.create("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &editor);

    let flags = [
        "--allow-privileged=false",
        "--runtime-config=batch/v1=false,rbac.authorization.k8s.io/v1=false",
        "--max-mutating-requests-inflight=1",
        "--enable-priority-and-fairness=false",
    ];
    api.flags = flags.map(str::to_owned).into();
    api.restart();
    until(|| (api.get("/readyz").0 == 200).then_some(()));
    assert_refused(
        api.post(PODS, &with("new", true)),
        422,
        "containers[0].securityContext.privileged: Forbidden: disallowed by cluster policy",
    );
    let deployments = "/apis/apps/v1/namespaces/default/deployments";
    assert_refused(api.post(deployments, &deployment(&with("", true))), 422, "disallowed by cluster policy");
    api.create(PODS, &with("new", false));
    let debugger = json!({"spec": {"ephemeralContainers": [container("e", true)]}});
    assert_refused(
        api.merge(&format!("{PODS}/new/ephemeralcontainers"), &debugger),
        422,
        "disallowed by cluster policy",
    );
    assert_eq!(api.merge(&format!("{PODS}/old"), &json!({"spec": {"activeDeadlineSeconds": 5}})).0, 200);
    assert_eq!(api.admin_asks("DELETE", &format!("{PODS}/old"), "json", &Value::Null).0, 200);

    assert_eq!(
        (api.get("/apis/batch/v1/jobs").0, api.get("/apis/batch").0, api.get("/apis/apps").0),
        (404, 404, 200)
    );

    // A write whose body does not arrive holds the only slot.
    const JANE: &str = "Authorization: Bearer jane-token\r\nContent-Type: application/merge-patch+json\r\n";
    let write = || api.ask(false, "PATCH", &format!("{PODS}/new"), JANE, "{}").0;
    let mut slow = api.open(false);
    let head = format!("PATCH {PODS}/new HTTP/1.1\r\nHost: localhost\r\n{JANE}Content-Length: 2\r\n");
    write!(slow, "{head}Expect: 100-continue\r\n\r\n").unwrap();
    // The server asks for the body once the request has its slot.
    std::io::Read::read_exact(&mut slow, &mut [0; 12]).unwrap();
    let begun = std::time::Instant::now();
    assert_eq!(write(), 429);
    assert!(begun.elapsed().as_secs() < 15, "the refusal has waited for a quarter of the timeout");
    assert_eq!(
        (api.ask(false, "GET", PODS, JANE, "").0, api.merge(&format!("{PODS}/new"), &json!({})).0),
        (200, 200)
    );
    drop(slow);
    until(|| (write() == 200).then_some(()));
    api.stop();
}

#[test]
fn pods_get_only_the_secrets_and_devices_that_they_may() {
    let mut api = Api::start();
    let dry = format!("{PODS}?dryRun=All");
    let volume = |secret: &str| json!({"volumes": [{"name": "v", "secret": {"secretName": secret}}]});
    let variables = |secret: &str| json!({"containers": [{"name": "c", "image": "i", "envFrom": [{"secretRef": {"name": secret}}]}]});
    let pulled = |secret: &str| json!({"imagePullSecrets": [{"name": secret}]});
    let mirror = |spec: &Value| {
        let mut pod = pod("p", spec);
        pod["metadata"]["annotations"] = json!({"kubernetes.io/config.mirror": "m"});
        pod["spec"]["nodeName"] = "n".into();
        api.post(&dry, &pod)
    };
    assert_eq!(mirror(&json!({})).0, 201);
    assert_refused(mirror(&json!({"serviceAccountName": "none"})), 403, "may not reference service accounts");

    let listed = json!([{"name": "listed"}]);
    let account = json!({"metadata": {"name": "narrow", "annotations": {"kubernetes.io/enforce-mountable-secrets": "true"}}, "secrets": listed, "imagePullSecrets": listed});
    api.create(&format!("{NAMESPACE}/serviceaccounts"), &account);
    api.settle();
    let narrow = |mut spec: Value| {
        spec["serviceAccountName"] = "narrow".into();
        api.post(&dry, &pod("p", &spec))
    };
    for spec in [&volume as &dyn Fn(&str) -> Value, &variables, &pulled] {
        assert_refused(mirror(&spec("listed")), 403, "a mirror pod may not reference secrets");
        assert_refused(narrow(spec("other")), 403, "service account narrow does not reference");
        assert_eq!((narrow(spec("listed")).0, api.post(&dry, &pod("p", &spec("other"))).0), (201, 201));
    }

    let claim = json!({"metadata": {"name": "c"}, "spec": {"devices": {"requests": [{"name": "r", "exactly": {"deviceClassName": "d", "adminAccess": true}}]}}});
    let claims = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims";
    assert_refused(api.post(claims, &claim), 422, "admin access to devices requires");
    assert_eq!(
        api.merge(
            NAMESPACE,
            &json!({"metadata": {"labels": {"resource.kubernetes.io/admin-access": "true"}}})
        )
        .0,
        200
    );
    api.settle();
    api.create(claims, &claim);
    api.stop();
}
