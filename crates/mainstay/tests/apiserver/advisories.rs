//! Tests guards whose absence has been an advisory of kube-apiserver. `contract/advisories-kubernetes.tsv` lists them.

use std::{
    fs,
    io::{Read, Write},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::{Value, json};

use crate::apiserver::{
    Api, assert_refused,
    backends::Backend,
    definition,
    rights::{CLUSTER, Caller, WITH_NODES, assert_done, rule},
    spawn, until,
    webhook::Webhook,
};

const DEFAULT: &str = "/api/v1/namespaces/default";
const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const HOOKS: &str = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";

fn named(name: &str) -> Value {
    json!({"metadata": {"name": name}})
}

fn pod(spec: &Value) -> Value {
    let mut merged = kube_json::json!({"containers": [{"name": "c", "image": "i"}]});
    kube_model::patches::merge_patch(&mut merged, &serde_json::from_value(spec.clone()).unwrap());
    json!({"metadata": {"name": "p"}, "spec": merged})
}

fn webhook(resource: &str, config: &Value) -> Value {
    let rule =
        json!({"operations": ["*"], "apiGroups": [""], "apiVersions": ["v1"], "resources": [resource]});
    let hook = json!({"name": "a.b.example", "clientConfig": config, "rules": [rule], "sideEffects": "None", "admissionReviewVersions": ["v1"]});
    json!({"metadata": {"name": "hook"}, "webhooks": [hook]})
}

/// Serves a kind in the group `library.example`.
fn define(api: &Api, plural: &str, kind: &str, scope: &str) {
    let mut own = definition();
    own["metadata"]["name"] = format!("{plural}.library.example").into();
    own["spec"]["names"] = json!({"plural": plural, "kind": kind});
    own["spec"]["scope"] = scope.into();
    api.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &own);
    until(|| (api.get(&format!("/apis/library.example/v1/{plural}")).0 == 200).then_some(()));
}

#[test]
fn a_path_reaches_only_the_objects_that_were_authorized() {
    const LIBRARY: &str = "/apis/library.example/v1";
    let api = Api::start();
    define(&api, "books", "Book", "Namespaced");
    define(&api, "diaries", "Diary", "Namespaced");
    define(&api, "shelves", "Shelf", "Cluster");
    let hidden = |kind: &str| json!({"apiVersion": "library.example/v1", "kind": kind, "metadata": {"name": "hidden"}});
    api.create("/api/v1/namespaces", &named("default-2"));
    api.create(&format!("{LIBRARY}/shelves"), &hidden("Shelf"));
    api.create(&format!("{LIBRARY}/namespaces/default-2/diaries"), &hidden("Diary"));
    api.create("/api/v1/namespaces/default-2/configmaps", &named("hidden"));
    let caller = Caller::new(&api, "u");
    caller.grant("default", &rule("*", "*", "*"));
    caller.grant(CLUSTER, &rule("get list", "library.example", "books"));
    assert_done(caller.asks("GET", MAPS, &Value::Null));
    for path in [
        MAPS.to_owned(),
        format!("{MAPS}?resourceVersion=0"),
        format!("{MAPS}/..%2Fdefault-2%2Fhidden"),
        format!("{LIBRARY}/namespaces/default/shelves"),
        format!("{LIBRARY}/namespaces/default/shelves/hidden"),
        format!("{LIBRARY}/namespaces/../books"),
        format!("{LIBRARY}/namespaces/..%2Fdiaries/books"),
    ] {
        let (_, answer) = caller.asks("GET", &path, &Value::Null);
        assert!(!answer.to_string().contains("\"uid\""), "{path}: {answer}");
    }
    for name in ["..", "../default-2/new"] {
        assert_refused(caller.asks("POST", MAPS, &named(name)), 422, "metadata.name");
    }
}

#[test]
fn admission_sees_the_result_of_each_kind_of_patch() {
    let api = Api::start();
    api.create(MAPS, &named("m"));
    let validation = json!({"expression": "!has(object.data) || object.data.a != 'bad'"});
    api.enforce("p", "configmaps", &json!({"validations": [validation]}), &json!({}));
    for (value, expected) in [("bad", 422), ("good", 200)] {
        let whole =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "m"}, "data": {"a": value}});
        let operations = json!([{"op": "add", "path": "/data", "value": whole["data"]}]);
        for (kind, patch) in [
            ("json-patch+json", &operations),
            ("merge-patch+json", &whole),
            ("strategic-merge-patch+json", &whole),
            ("apply-patch+yaml", &whole),
        ] {
            let path = format!("{MAPS}/m?fieldManager=test&dryRun=All");
            assert_eq!(api.admin_asks("PATCH", &path, kind, patch).0, expected, "{kind}");
        }
    }
    let test = json!({"op": "test", "path": "/kind", "value": "ConfigMap"});
    let long = api.admin_asks("PATCH", &format!("{MAPS}/m"), "json-patch+json", &json!(vec![test; 10_001]));
    assert_refused(long, 413, "maximum operations");
}

#[test]
fn the_user_comes_from_the_first_certificate_of_a_chain() {
    let api = Api::start();
    let subject = |name: &str, organization: &str, is_ca: IsCa| {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.distinguished_name.push(DnType::OrganizationName, organization);
        params.is_ca = is_ca;
        params
    };
    let authority = |name: &str| subject(name, "system:masters", IsCa::Ca(BasicConstraints::Unconstrained));
    let root = CertifiedIssuer::self_signed(authority("root"), KeyPair::generate().unwrap()).unwrap();
    let middle = CertifiedIssuer::signed_by(authority("admin"), KeyPair::generate().unwrap(), &root).unwrap();
    let mut leaf = subject("leaf", "team", IsCa::NoCa);
    leaf.distinguished_name.push(DnType::CustomDnType(vec![1, 3, 6, 1, 4, 1, 57683, 2]), "uid-7");
    let key = KeyPair::generate().unwrap();
    let trusted = api.dir.path().join("data/kubernetes/ca.crt");
    fs::write(&trusted, fs::read_to_string(&trusted).unwrap() + &root.pem()).unwrap();
    let files = (api.dir.path().join("leaf.crt"), api.dir.path().join("leaf.key"));
    fs::write(&files.0, leaf.signed_by(&key, &middle).unwrap().pem() + &middle.pem()).unwrap();
    fs::write(&files.1, key.serialize_pem()).unwrap();

    let review: Value = until(|| {
        let mut stream = api.open_as(Some(files.clone()));
        let head =
            "Host: localhost\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: 2";
        write!(
            stream,
            "POST /apis/authentication.k8s.io/v1/selfsubjectreviews HTTP/1.1\r\n{head}\r\n\r\n{{}}"
        )
        .unwrap();
        let mut answer = Vec::new();
        // A server can close the connection without a TLS alert.
        let _ = stream.read_to_end(&mut answer);
        let answer = String::from_utf8(answer).unwrap();
        serde_json::from_str(answer.strip_prefix("HTTP/1.1 201")?.split_once("\r\n\r\n")?.1).ok()
    });
    let user = &review["status"]["userInfo"];
    assert_eq!((&user["username"], &user["uid"]), (&json!("leaf"), &json!("uid-7")));
    assert_eq!(user["groups"], json!(["team", "system:authenticated"]));
}

#[test]
fn a_header_with_a_space_before_its_colon_is_refused() {
    let api = Api::start();
    assert_eq!(api.ask(false, "GET", "/version", "X-Remote-User: admin\r\n", "").0, 200);
    assert_eq!(api.ask(false, "GET", "/version", "X-Remote-User : admin\r\n", "").0, 400);
}

#[test]
fn tokens_reach_neither_logs_nor_metrics() {
    const POLICY: &str = "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: RequestResponse}]}";
    let mut api = Api::with(&[("policy", POLICY)], &["--audit-policy-file=policy", "--audit-log-path=audit"]);
    api.stop();
    let dir = api.dir.path().to_owned();
    let mut command = crate::apiserver::program(&dir);
    command.args(["--data-dir=data", "--token-auth-file=tokens", "--v=1"]).args(&api.flags);
    api.child = command.stderr(fs::File::create(dir.join("log")).unwrap()).spawn().unwrap();
    let mut api = api.ready();
    for (token, expected) in [("jane-token", 403), ("wrong-token", 401)] {
        assert_eq!(
            api.ask(false, "GET", MAPS, &format!("Authorization: Bearer {token}\r\n"), "").0,
            expected
        );
    }
    let metrics = api.exchange(true, "GET", "/metrics", "", "");
    api.stop();
    let [log, audit] = ["log", "audit"].map(|name| fs::read_to_string(dir.join(name)).unwrap());
    assert!(!log.is_empty() && audit.contains("\"jane\""));
    for text in [log, audit, metrics] {
        assert!(!text.contains("jane-token") && !text.contains("wrong-token"), "{text}");
    }
}

#[test]
fn clients_cannot_add_labels_to_metrics() {
    let api = Api::start();
    for path in [
        MAPS,
        "/api/v1/chosen",
        "/api/v1/nodes/n/chosen",
        "/apis/chosen/v1/things",
        "/healthz/chosen",
        "/chosen",
    ] {
        for method in ["GET", "chosen"] {
            let headers = "User-Agent: chosen\r\nAccept: application/chosen, */*\r\n";
            api.exchange(true, method, &format!("{path}?dryRun=chosen"), headers, "");
        }
    }
    let metrics = api.exchange(true, "GET", "/metrics", "", "");
    assert!(metrics.contains("resource=\"configmaps\"") && !metrics.contains("chosen"), "{metrics}");
}

#[test]
fn external_addresses_can_be_denied() {
    let services = format!("{DEFAULT}/services");
    let service = |name: &str, addresses: &[&str]| json!({"metadata": {"name": name}, "spec": {"ports": [{"port": 80}], "externalIPs": addresses}});
    let mut api = Api::start();
    api.create(&services, &service("old", &["192.0.2.1", "192.0.2.2"]));
    api.stop();
    api.flags.push("--enable-admission-plugins=DenyServiceExternalIPs".to_owned());
    api.child = spawn(api.dir.path(), &api.flags);
    let api = api.ready();
    assert_refused(
        api.post(&services, &service("new", &["192.0.2.1"])),
        403,
        "Use of external IPs is denied",
    );
    api.create(&services, &service("new", &[]));
    let keep = |addresses: &[&str]| {
        api.merge(&format!("{services}/old"), &json!({"spec": {"externalIPs": addresses}})).0
    };
    assert_eq!((keep(&["192.0.2.1", "192.0.2.3"]), keep(&["192.0.2.1"])), (403, 200));
}

#[test]
fn the_redirect_of_a_webhook_is_not_followed() {
    let api = Api::start();
    let backend = Backend::start();
    let url = format!("https://127.0.0.1:{}/status-307", backend.port);
    api.create(HOOKS, &webhook("configmaps", &json!({"url": url, "caBundle": STANDARD.encode(&backend.ca)})));
    api.settle();
    assert_refused(api.post(MAPS, &named("m")), 500, "failed calling webhook");
    assert!(backend.has_seen("/status-307") && !backend.has_seen("/elsewhere"));
}

#[test]
fn a_webhook_sees_the_stored_node_as_the_old_one() {
    let api = Api::start();
    let hook = Webhook::start(
        |_, review| json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": {"uid": review["request"]["uid"], "allowed": true}}),
    );
    let stored = api.create("/api/v1/nodes", &json!({"metadata": {"name": "n", "labels": {"a": "old"}}}));
    api.create(HOOKS, &webhook("nodes", &hook.config("/")));
    api.settle();
    let spec = json!({"unschedulable": true, "podCIDR": "192.0.2.0/24", "taints": [{"key": "a", "effect": "NoSchedule"}]});
    assert_done(api.merge("/api/v1/nodes/n", &json!({"metadata": {"labels": {"a": "new"}}, "spec": spec})));
    let (_, review) = hook.asked.try_recv().unwrap();
    let old = &review["request"]["oldObject"];
    assert_eq!((&old["spec"], &old["metadata"]["labels"]), (&stored["spec"], &stored["metadata"]["labels"]));
}

#[test]
fn endpoints_cannot_point_into_a_node_or_be_written_by_editors() {
    const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices";
    let api = Api::start();
    let slice = |kind: &str, address: &str| json!({"metadata": {"name": "s"}, "addressType": kind, "endpoints": [{"addresses": [address]}]});
    let try_slice = |slice: &Value| api.post(&format!("{SLICES}?dryRun=All"), slice);
    assert_done(try_slice(&slice("IPv4", "192.0.2.1")));
    for (kind, address) in
        [("IPv4", "127.0.0.1"), ("IPv4", "169.254.0.1"), ("IPv6", "::1"), ("IPv6", "fe80::1")]
    {
        assert_refused(try_slice(&slice(kind, address)), 422, "may not be in the");
    }

    let binding = json!({"metadata": {"name": "b"}, "roleRef": {"kind": "ClusterRole", "name": "admin"}, "subjects": [{"kind": "User", "name": "u"}]});
    api.create("/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings", &binding);
    let editor = Caller::new(&api, "u");
    until(|| (editor.tries(MAPS, &named("m")).0 == 201).then_some(()));
    assert_eq!(editor.tries(SLICES, &slice("IPv4", "192.0.2.1")).0, 403);
    assert_eq!(editor.tries(&format!("{DEFAULT}/endpoints"), &named("e")).0, 403);
}

#[test]
fn a_mount_stays_within_its_volume() {
    let api = Api::start();
    let mount = |field: &str, path: &str| {
        let container = json!({"name": "c", "image": "i", "volumeMounts": [{"name": "v", "mountPath": "/v", field: path}]});
        let spec = json!({"volumes": [{"name": "v"}], "containers": [container]});
        api.post(&format!("{DEFAULT}/pods?dryRun=All"), &pod(&spec)).0
    };
    for field in ["subPath", "subPathExpr"] {
        assert_eq!(["a/b", "a/../../b", "/a"].map(|path| mount(field, path)), [201, 422, 422], "{field}");
    }
}

#[test]
fn every_kind_of_container_is_admitted() {
    let api = Api::start();
    let account = json!({"metadata": {"name": "narrow", "annotations": {"kubernetes.io/enforce-mountable-secrets": "true"}}, "secrets": [{"name": "listed"}]});
    api.create(&format!("{DEFAULT}/serviceaccounts"), &account);
    assert_done(api.merge(
        DEFAULT,
        &json!({"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "baseline"}}}),
    ));
    api.settle();
    let pods = format!("{DEFAULT}/pods");
    api.create(&pods, &pod(&json!({"serviceAccountName": "narrow"})));
    let variable = |secret: &str| json!({"env": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": secret, "key": "a"}}}]});
    let variables = |secret: &str| json!({"envFrom": [{"secretRef": {"name": secret}}]});
    let capability = |name: &str| json!({"securityContext": {"capabilities": {"add": [name]}}});
    for list in ["containers", "initContainers", "ephemeralContainers"] {
        let add = |mut container: Value| {
            container["name"] = "added".into();
            container["image"] = "i".into();
            let spec = json!({"serviceAccountName": "narrow", list: [container]});
            if list == "ephemeralContainers" {
                return api
                    .merge(&format!("{pods}/p/ephemeralcontainers?dryRun=All"), &json!({"spec": spec}));
            }
            let mut pod = pod(&spec);
            pod["metadata"]["name"] = "new".into();
            api.post(&format!("{pods}?dryRun=All"), &pod)
        };
        for (allowed, refused, why) in [
            (variable("listed"), variable("other"), "does not reference"),
            (variables("listed"), variables("other"), "does not reference"),
            (capability("CHOWN"), capability("SYS_ADMIN"), "violates PodSecurity"),
        ] {
            assert_done(add(allowed));
            assert_refused(add(refused), 403, why);
        }
    }
}

#[test]
fn a_node_can_neither_claim_devices_nor_have_itself_deleted() {
    let api = Api::with(&[], WITH_NODES);
    let node = api.create("/api/v1/nodes", &named("n"));
    api.settle();
    let kubelet = Caller::node(&api, "n");
    let owners = json!([{"apiVersion": "v1", "kind": "Node", "name": "n", "uid": node["metadata"]["uid"], "controller": true}]);
    let mirror = |spec: &Value| {
        let mut pod = pod(spec);
        pod["metadata"] = json!({"name": "p", "annotations": {"kubernetes.io/config.mirror": "m"}, "ownerReferences": owners});
        pod["spec"]["nodeName"] = "n".into();
        kubelet.tries(&format!("{DEFAULT}/pods"), &pod)
    };
    assert_done(mirror(&json!({})));
    let claims = json!({"resourceClaims": [{"name": "c", "resourceClaimName": "of-others"}]});
    assert_refused(mirror(&claims), 403, "reference resourceclaims");

    for path in ["/api/v1/nodes/n", "/api/v1/nodes/n/status"] {
        let change = |metadata: Value| kubelet.asks("PATCH", path, &json!({"metadata": metadata}));
        assert_done(change(json!({"annotations": {"a": "b"}})));
        assert_refused(
            change(json!({"ownerReferences": owners})),
            403,
            "not allowed to modify ownerReferences",
        );
    }
}
