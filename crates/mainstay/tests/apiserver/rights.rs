//! Tests the rights that a request needs in addition to its verb, each with and without the right.
//! `contract/authorizer-checks.tsv` lists them.

use std::sync::atomic::{AtomicUsize, Ordering};

use base64::{Engine, engine::general_purpose::STANDARD};
use rcgen::{CertificateParams, KeyPair};
use serde_json::{Value, json};

use crate::apiserver::{Api, assert_refused, until};

const RBAC: &str = "rbac.authorization.k8s.io";
const ADMISSION: &str = "admissionregistration.k8s.io";
const AUTHENTICATION: &str = "authentication.k8s.io";
const CERTIFICATES: &str = "certificates.k8s.io";
const DEVICES: &str = "resource.k8s.io";
const DEFAULT: &str = "/api/v1/namespaces/default";
/// The scope of a right that applies in all namespaces.
pub(crate) const CLUSTER: &str = "";
/// The flags of a cluster with nodes.
pub(crate) const WITH_NODES: &[&str] =
    &["--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction"];

/// A user, whom the administrator impersonates.
pub(crate) struct Caller<'a> {
    api: &'a Api,
    name: String,
    pub(crate) headers: String,
}

impl<'a> Caller<'a> {
    pub(crate) fn new(api: &'a Api, name: &str) -> Caller<'a> {
        Caller { api, name: name.to_owned(), headers: format!("Impersonate-User: {name}\r\n") }
    }

    pub(crate) fn node(api: &'a Api, name: &str) -> Caller<'a> {
        Caller::new(api, &format!("system:node:{name}")).with("Impersonate-Group: system:nodes")
    }

    fn with(mut self, header: &str) -> Caller<'a> {
        self.headers += &format!("{header}\r\n");
        self
    }

    pub(crate) fn grant(&self, namespace: &str, rule: &Value) {
        static ROLES: AtomicUsize = AtomicUsize::new(0);
        let name = format!("granted-{}", ROLES.fetch_add(1, Ordering::Relaxed));
        self.api.create(&group(RBAC, "clusterroles"), &json!({"metadata": {"name": name}, "rules": [rule]}));
        let bindings = match namespace {
            CLUSTER => "clusterrolebindings".to_owned(),
            namespace => format!("namespaces/{namespace}/rolebindings"),
        };
        self.api.create(&group(RBAC, &bindings), &binding(&name, &self.name));
    }

    pub(crate) fn asks(&self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        let kind = match method {
            "PATCH" if path.contains("fieldManager") => "apply-patch+yaml",
            "PATCH" => "merge-patch+json",
            _ => "json",
        };
        let body = if body.is_null() { String::new() } else { body.to_string() };
        self.api.ask(
            true,
            method,
            path,
            &format!("{}Content-Type: application/{kind}\r\n", self.headers),
            &body,
        )
    }

    /// A creation that stores nothing, so that it can be repeated.
    pub(crate) fn tries(&self, path: &str, body: &Value) -> (u16, Value) {
        self.asks("POST", &format!("{path}?dryRun=All"), body)
    }
}

/// `verbs` and `resources` are separated by spaces.
pub(crate) fn rule(verbs: &str, group: &str, resources: &str) -> Value {
    let words = |text: &str| json!(text.split(' ').collect::<Vec<_>>());
    json!({"verbs": words(verbs), "apiGroups": [group], "resources": words(resources)})
}

fn only(name: &str, mut rule: Value) -> Value {
    rule["resourceNames"] = json!([name]);
    rule
}

fn group(name: &str, rest: &str) -> String {
    format!("/apis/{name}/v1/{rest}")
}

fn binding(role: &str, user: &str) -> Value {
    json!({"metadata": {"name": role}, "roleRef": {"kind": "ClusterRole", "name": role}, "subjects": [{"kind": "User", "name": user}]})
}

#[track_caller]
pub(crate) fn assert_done((code, body): (u16, Value)) {
    assert!(matches!(code, 200 | 201), "{code} {body}");
}

/// `family` is `validating` or `mutating`.
fn policy(family: &str, name: &str, kind: &str) -> Value {
    let rule = json!({"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["podtemplates"]});
    let mut spec = match family {
        "validating" => json!({"validations": [{"expression": "true"}]}),
        _ => {
            json!({"reinvocationPolicy": "Never", "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": "[JSONPatch{op: 'test', path: '/kind', value: 'PodTemplate'}]"}}]})
        }
    };
    spec["matchConstraints"] = json!({"resourceRules": [rule]});
    if !kind.is_empty() {
        spec["paramKind"] = json!({"apiVersion": "v1", "kind": kind});
    }
    json!({"metadata": {"name": name}, "spec": spec})
}

#[test]
fn a_policy_needs_the_right_to_read_all_its_parameters() {
    let api = Api::start();
    for family in ["validating", "mutating"] {
        let author = Caller::new(&api, family);
        author.grant(CLUSTER, &rule("*", ADMISSION, "*"));
        let policies = group(ADMISSION, &format!("{family}admissionpolicies"));
        let own = format!("{policies}/own");
        let lacks = "must have \"get\" permission on all objects of the referenced paramKind (kind=Secret";
        let secrets = json!({"spec": {"paramKind": {"apiVersion": "v1", "kind": "Secret"}}});
        assert_done(author.asks("POST", &policies, &policy(family, "own", "")));
        author.grant("kube-system", &rule("get", "", "secrets"));
        author.grant(CLUSTER, &only("one", rule("get", "", "secrets")));
        assert_refused(author.tries(&policies, &policy(family, "new", "Secret")), 422, lacks);
        assert_refused(author.asks("PATCH", &own, &secrets), 422, lacks);

        // An update that keeps the kind needs no right.
        api.create(&policies, &policy(family, "given", "Secret"));
        assert_done(author.asks(
            "PATCH",
            &format!("{policies}/given"),
            &json!({"metadata": {"labels": {"a": "b"}}}),
        ));

        author.grant(CLUSTER, &rule("get", "", "secrets"));
        assert_done(author.tries(&policies, &policy(family, "new", "Secret")));
        assert_done(author.asks("PATCH", &own, &secrets));
        assert_refused(author.tries(&policies, &policy(family, "new", "Unknown")), 422, "(kind=Unknown");
        author.grant(CLUSTER, &rule("get", "", "*"));
        assert_done(author.tries(&policies, &policy(family, "new", "Unknown")));
        assert_refused(author.tries(&policies, &policy(family, "a.static.k8s.io", "")), 422, "are reserved");
    }
}

#[test]
fn a_binding_needs_the_right_to_read_its_parameters() {
    let api = Api::start();
    for family in ["validating", "mutating"] {
        let author = Caller::new(&api, family);
        author.grant(CLUSTER, &rule("*", ADMISSION, "*"));
        api.create(&group(ADMISSION, &format!("{family}admissionpolicies")), &policy(family, "p", "Secret"));
        let bindings = group(ADMISSION, &format!("{family}admissionpolicybindings"));
        let bound = |policy: &str, mut reference: Value| {
            reference["parameterNotFoundAction"] = "Allow".into();
            let spec = json!({"policyName": policy, "paramRef": reference, "validationActions": ["Deny"]});
            json!({"metadata": {"name": "b"}, "spec": spec})
        };
        let named = bound("p", json!({"namespace": "kube-system", "name": "s"}));
        let selected = bound("p", json!({"namespace": "kube-system", "selector": {}}));
        let anywhere = bound("p", json!({"name": "s"}));
        let early = bound("later", json!({"namespace": "kube-system", "name": "s"}));
        let relabel =
            || author.asks("PATCH", &format!("{bindings}/b"), &json!({"metadata": {"labels": {"a": "b"}}}));
        let lacks =
            |verb: &str| format!("does not have \"{verb}\" permission on the object referenced by paramRef");

        assert_refused(author.tries(&bindings, &named), 422, &lacks("get"));
        api.create(&bindings, &named);
        assert_refused(relabel(), 422, &lacks("get"));
        author.grant("kube-system", &only("s", rule("get", "", "secrets")));
        assert_done(relabel());
        assert_done(author.asks("DELETE", &format!("{bindings}/b"), &Value::Null));
        assert_done(author.tries(&bindings, &named));

        for (binding, why, scope, right) in [
            (selected, lacks("list"), "kube-system", rule("list", "", "secrets")),
            (anywhere, lacks("get"), CLUSTER, only("s", rule("get", "", "secrets"))),
            (early, "unable to get policy later".to_owned(), "kube-system", rule("get", "*", "*")),
        ] {
            assert_refused(author.tries(&bindings, &binding), 422, &why);
            author.grant(scope, &right);
            assert_done(author.tries(&bindings, &binding));
        }
    }
}

#[test]
fn the_status_of_a_claim_needs_a_right_for_each_part() {
    let api = Api::start();
    let claims = group(DEVICES, "namespaces/default/resourceclaims");
    let request = json!({"name": "r", "exactly": {"deviceClassName": "d"}});
    api.create(&claims, &json!({"metadata": {"name": "c"}, "spec": {"devices": {"requests": [request]}}}));
    let writer = |name: &str, node: &str| {
        let caller = Caller::new(&api, &format!("system:serviceaccount:default:{name}"));
        caller.grant("default", &rule("patch", DEVICES, "resourceclaims/status"));
        caller.with(&format!("Impersonate-Extra-authentication.kubernetes.io%2Fnode-name: {node}"))
    };
    let set = |caller: &Caller<'_>, status: &Value| {
        caller.asks("PATCH", &format!("{claims}/c/status"), &json!({"status": status}))
    };

    let scheduler = writer("scheduler", "n");
    let result = json!({"request": "r", "driver": "gpu.example.com", "pool": "p", "device": "d"});
    let node = json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n"]}]});
    let allocation = json!({"allocation": {"devices": {"results": [result]}, "nodeSelector": {"nodeSelectorTerms": [node]}}});
    let reservation = json!({"reservedFor": [{"resource": "pods", "name": "p", "uid": "1"}]});
    scheduler.grant("default", &rule("patch", DEVICES, "resourceclaims/binding"));
    scheduler.grant(CLUSTER, &rule("update", DEVICES, "resourceclaims/binding"));
    let lacks_binding = "requires resource=\"resourceclaims/binding\", verb=\"patch\"";
    assert_refused(set(&scheduler, &allocation), 422, lacks_binding);
    scheduler.grant(CLUSTER, &rule("patch", DEVICES, "resourceclaims/binding"));
    assert_done(set(&scheduler, &allocation));

    let near = writer("driver", "n");
    let far = writer("driver", "m");
    assert_refused(set(&near, &reservation), 422, lacks_binding);
    assert_done(set(&scheduler, &reservation));
    let report = json!({"devices": [{"driver": "gpu.example.com", "pool": "p", "device": "d"}]});
    let driver = |name: &str, verb: &str| only(name, rule(verb, DEVICES, "resourceclaims/driver"));
    near.grant("default", &driver("other.example.com", "arbitrary-node:patch"));
    assert_refused(set(&near, &report), 422, "verb=\"[associated-node:patch arbitrary-node:patch]\"");
    near.grant("default", &driver("gpu.example.com", "associated-node:patch"));
    assert_refused(set(&far, &report), 422, "verb=\"[arbitrary-node:patch]\"");
    assert_done(set(&near, &report));
    let withdrawal = json!({"devices": null});
    assert_refused(set(&far, &withdrawal), 422, "changing status.devices requires");
    far.grant("default", &driver("gpu.example.com", "arbitrary-node:patch"));
    assert_done(set(&far, &withdrawal));

    assert_done(set(&near, &report));
    assert_done(set(&scheduler, &json!({"allocation": null, "reservedFor": null})));
}

/// Creates the node `n`, and the pod `p` on it, which runs as the service account `a`. Returns these three.
fn pod_on_node(api: &Api) -> [Value; 3] {
    let node = api.create("/api/v1/nodes", &json!({"metadata": {"name": "n"}}));
    let account = api.create(&format!("{DEFAULT}/serviceaccounts"), &json!({"metadata": {"name": "a"}}));
    api.settle();
    let spec =
        json!({"nodeName": "n", "serviceAccountName": "a", "containers": [{"name": "c", "image": "i"}]});
    let pod = api.create(&format!("{DEFAULT}/pods"), &json!({"metadata": {"name": "p"}, "spec": spec}));
    api.settle();
    [node, pod, account]
}

#[test]
fn a_node_needs_a_right_for_an_audience_that_its_pod_does_not_use() {
    let api = Api::with(&[], WITH_NODES);
    let [_, pod, _] = pod_on_node(&api);
    let kubelet = Caller::node(&api, "n");
    let bound = json!({"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": pod["metadata"]["uid"]});
    let request = json!({"spec": {"audiences": ["vault"], "boundObjectRef": bound}});
    let ask = || kubelet.asks("POST", &format!("{DEFAULT}/serviceaccounts/a/token"), &request);
    kubelet.grant("default", &rule("request-serviceaccounts-token-audience", "", "other"));
    assert_refused(ask(), 403, "not authorized to request tokens for audience \"vault\"");
    kubelet.grant("default", &only("a", rule("request-serviceaccounts-token-audience", "", "vault")));
    assert_done(ask());
}

#[test]
fn pod_certificates_need_rights_for_their_signer() {
    let api = Api::with(&[], WITH_NODES);
    let [node, pod, account] = pod_on_node(&api);
    let requests = group(CERTIFICATES, "namespaces/default/podcertificaterequests");
    let stub = CertificateParams::default().serialize_request(&KeyPair::generate().unwrap()).unwrap();
    let request = json!({"metadata": {"name": "r"}, "spec": {
        "signerName": "example.com/s", "stubPKCS10Request": STANDARD.encode(stub.der()),
        "nodeName": "n", "nodeUID": node["metadata"]["uid"], "podName": "p", "podUID": pod["metadata"]["uid"],
        "serviceAccountName": "a", "serviceAccountUID": account["metadata"]["uid"],
    }});
    let kubelet = Caller::node(&api, "n");
    let verb = "request-serviceaccounts-podcertificate-signer";
    kubelet.grant("default", &only("other", rule(verb, CERTIFICATES, "example.com:s")));
    assert_refused(kubelet.asks("POST", &requests, &request), 403, "does not mount a podCertificate");
    kubelet.grant("default", &only("a", rule(verb, CERTIFICATES, "example.com:s")));
    assert_done(kubelet.asks("POST", &requests, &request));

    let signer = Caller::new(&api, "signer");
    signer.grant("default", &rule("patch", CERTIFICATES, "podcertificaterequests/status"));
    signer.grant(CLUSTER, &only("other.example/*", rule("sign", CERTIFICATES, "signers")));
    let denied = json!({"type": "Denied", "status": "True", "reason": "No", "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let deny = || {
        signer.asks("PATCH", &format!("{requests}/r/status"), &json!({"status": {"conditions": [denied]}}))
    };
    assert_refused(deny(), 422, "User \"signer\" is not permitted to \"sign\" for signer \"example.com/s\"");
    signer.grant(CLUSTER, &only("example.com/*", rule("sign", CERTIFICATES, "signers")));
    assert_done(deny());
}

#[test]
fn approving_and_signing_need_rights_for_the_signer() {
    let api = Api::start();
    let requests = group(CERTIFICATES, "certificatesigningrequests");
    let request = CertificateParams::default().serialize_request(&KeyPair::generate().unwrap()).unwrap();
    let spec = json!({"signerName": "example.com/s", "request": STANDARD.encode(request.pem().unwrap()), "usages": ["client auth"]});
    api.create(&requests, &json!({"metadata": {"name": "r"}, "spec": spec}));
    let caller = Caller::new(&api, "u");
    caller.grant(CLUSTER, &rule("patch", CERTIFICATES, "*/approval */status"));
    let mut conditions = Vec::new();
    for (verb, subresource, condition) in [("approve", "approval", "Approved"), ("sign", "status", "Failed")]
    {
        conditions.push(json!({"type": condition, "status": "True"}));
        let change = json!({"status": {"conditions": conditions}});
        let write = || caller.asks("PATCH", &format!("{requests}/r/{subresource}"), &change);
        caller.grant(CLUSTER, &only("example.com/other", rule(verb, CERTIFICATES, "signers")));
        assert_refused(write(), 403, &format!("user not permitted to {verb} requests"));
        caller.grant(CLUSTER, &only("example.com/s", rule(verb, CERTIFICATES, "signers")));
        assert_done(write());
    }
}

#[test]
fn owner_references_need_rights_if_the_plugin_is_on() {
    let maps = format!("{DEFAULT}/configmaps");
    let owned = |kind: &str, blocks: bool| {
        let owner =
            json!({"apiVersion": "v1", "kind": kind, "name": "o", "uid": "1", "blockOwnerDeletion": blocks});
        json!({"metadata": {"name": "new", "ownerReferences": [owner]}})
    };
    let plain = Api::start();
    let caller = Caller::new(&plain, "u");
    caller.grant("default", &rule("create", "", "configmaps"));
    assert_done(caller.tries(&maps, &owned("Pod", true)));

    let api = Api::with(&[], &["--enable-admission-plugins=OwnerReferencesPermissionEnforcement"]);
    let caller = Caller::new(&api, "u");
    caller.grant("default", &rule("create patch", "", "configmaps"));
    assert_done(caller.tries(&maps, &owned("Pod", false)));
    assert_refused(caller.tries(&maps, &owned("Pod", true)), 403, "you can't set finalizers on");
    caller.grant("default", &only("o", rule("update", "", "pods/finalizers")));
    assert_done(caller.tries(&maps, &owned("Pod", true)));
    assert_refused(caller.tries(&maps, &owned("Unknown", true)), 403, "cannot find RESTMapping");
    caller.grant(CLUSTER, &rule("update", "*", "*/finalizers"));
    assert_done(caller.tries(&maps, &owned("Unknown", true)));

    api.create(&maps, &json!({"metadata": {"name": "new"}}));
    let change = |change: &Value| caller.asks("PATCH", &format!("{maps}/new?dryRun=All"), change);
    assert_done(change(&json!({"data": {"a": "b"}})));
    assert_refused(change(&owned("Pod", false)), 403, "a resource you can't delete");
    caller.grant("default", &only("new", rule("delete", "", "configmaps")));
    assert_done(change(&owned("Pod", false)));
}

#[test]
fn roles_and_bindings_grant_only_what_their_author_may() {
    let api = Api::start();
    let role = |name: &str, resource: &str| json!({"metadata": {"name": name}, "rules": [rule("get", "", resource)]});
    for resource in ["secrets", "pods"] {
        api.create(&group(RBAC, "clusterroles"), &role(resource, resource));
    }
    for (scope, prefix, roles) in
        [("default", "namespaces/default/role", "roles"), (CLUSTER, "clusterrole", "clusterroles")]
    {
        let caller = Caller::new(&api, roles);
        caller.grant(scope, &rule("create patch", RBAC, "*"));
        caller.grant(scope, &rule("get", "", "pods"));
        let of_roles = group(RBAC, &format!("{prefix}s"));
        let of_bindings = group(RBAC, &format!("{prefix}bindings"));
        assert_done(caller.asks("POST", &of_roles, &role("own", "pods")));
        assert_done(caller.tries(&of_bindings, &binding("pods", "other")));
        api.create(&of_bindings, &binding("secrets", "other"));
        let mut second = binding("secrets", "other");
        second["metadata"]["name"] = "second".into();
        let of_role = [
            ("POST", of_roles.clone(), role("new", "secrets")),
            ("PATCH", format!("{of_roles}/own"), role("own", "secrets")),
        ];
        let of_binding = [
            ("POST", of_bindings.clone(), second),
            ("PATCH", format!("{of_bindings}/secrets"), binding("secrets", "third")),
        ];
        for (writes, right) in [
            (of_role, rule("escalate", RBAC, roles)),
            (of_binding, only("secrets", rule("bind", RBAC, "clusterroles"))),
        ] {
            for (method, path, body) in &writes {
                assert_refused(caller.asks(method, path, body), 403, "not currently held");
            }
            caller.grant(scope, &right);
            for (method, path, body) in &writes {
                assert_done(caller.asks(method, path, body));
            }
        }
    }
}

#[test]
fn an_aggregation_rule_needs_all_rights_or_escalate() {
    let api = Api::start();
    let selectors = json!([{"matchLabels": {"a": "b"}}]);
    let role = json!({"metadata": {"name": "all"}, "aggregationRule": {"clusterRoleSelectors": selectors}});
    let all_paths = json!({"verbs": ["*"], "nonResourceURLs": ["*"]});
    for (name, first, last) in [
        ("owner", rule("*", "other.example", "*"), rule("escalate", RBAC, "clusterroles")),
        ("administrator", all_paths, rule("*", "*", "*")),
    ] {
        let caller = Caller::new(&api, name);
        caller.grant(CLUSTER, &rule("create", RBAC, "clusterroles"));
        caller.grant(CLUSTER, &first);
        assert_refused(caller.tries(&group(RBAC, "clusterroles"), &role), 403, "to use the aggregationRule");
        caller.grant(CLUSTER, &last);
        assert_done(caller.tries(&group(RBAC, "clusterroles"), &role));
    }
}

#[test]
fn an_update_that_creates_needs_the_right_to_create() {
    let api = Api::start();
    let caller = Caller::new(&api, "u");
    caller.grant("default", &rule("update patch", "", "services services/status"));
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "s"}, "spec": {"type": "ExternalName", "externalName": "a.example"}});
    let write = |method: &str, rest: &str| {
        caller.asks(method, &format!("{DEFAULT}/services/s{rest}dryRun=All"), &service)
    };
    let whole = [("PUT", "?"), ("PATCH", "?fieldManager=test&")];
    for (method, rest) in whole {
        assert_refused(write(method, rest), 403, "cannot create resource \"services\"");
    }
    caller.grant("default", &rule("create", "", "services"));
    for (method, rest) in whole {
        assert_done(write(method, rest));
    }
    assert_refused(write("PUT", "/status?"), 403, "cannot create resource \"services/status\"");
    caller.grant("default", &rule("create", "", "services/status"));
    assert_done(write("PUT", "/status?"));
}

#[test]
fn deleting_an_unreadable_object_needs_its_own_right() {
    let api = Api::start();
    api.etcdctl(&["put", "/registry/configmaps/default/m", "damaged"]);
    let caller = Caller::new(&api, "u");
    let path = format!("{DEFAULT}/configmaps/m?ignoreStoreReadErrorWithClusterBreakingPotential=true");
    let verb = "unsafe-delete-ignore-read-errors";
    caller.grant("default", &rule("delete", "", "configmaps"));
    caller.grant("default", &only("other", rule(verb, "", "configmaps")));
    assert_refused(caller.asks("DELETE", &path, &Value::Null), 403, verb);
    caller.grant("default", &only("m", rule(verb, "", "configmaps")));
    assert_done(caller.asks("DELETE", &path, &Value::Null));
    assert_eq!(api.get(&format!("{DEFAULT}/configmaps/m")).0, 404);
}

/// Asks who the user is, with a token and headers of impersonation.
fn who_am_i(api: &Api, token: &str, headers: &str) -> (u16, Value) {
    let headers = format!("Authorization: Bearer {token}\r\nContent-Type: application/json\r\n{headers}");
    api.ask(false, "POST", &group(AUTHENTICATION, "selfsubjectreviews"), &headers, "{}")
}

#[test]
fn each_part_of_an_impersonated_user_needs_a_right() {
    let api = Api::start();
    let jane = Caller::new(&api, "jane");
    let mut headers = String::new();
    for (header, group, resource) in [
        ("User", "", "users"),
        ("Group", "", "groups"),
        ("Uid", AUTHENTICATION, "uids"),
        ("Extra-Scope", AUTHENTICATION, "userextras/scope"),
    ] {
        headers += &format!("Impersonate-{header}: x\r\n");
        jane.grant(CLUSTER, &only("y", rule("impersonate", group, resource)));
        assert_refused(
            who_am_i(&api, "jane-token", &headers),
            403,
            &format!("impersonate resource {resource:?}"),
        );
        jane.grant(CLUSTER, &only("x", rule("impersonate", group, resource)));
        assert_done(who_am_i(&api, "jane-token", &headers));
    }
}

#[test]
fn a_constrained_impersonation_needs_both_rights() {
    const POLICY: &str = "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata}]}";
    let api = Api::with(&[("policy", POLICY)], &["--audit-policy-file=policy", "--audit-log-path=log"]);
    pod_on_node(&api);
    let request = json!({"spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": "p"}}});
    let issued = api.create(&format!("{DEFAULT}/serviceaccounts/a/token"), &request);
    let token = issued["status"]["token"].as_str().unwrap();
    let caller = Caller::new(&api, "system:serviceaccount:default:a");
    let act = |user: &str| who_am_i(&api, token, &format!("Impersonate-User: {user}\r\n"));
    // Each user is still refused after the modes before its own were granted.
    for (mode, resource, user) in [
        ("associated-node", "nodes", "system:node:n"),
        ("arbitrary-node", "nodes", "system:node:other"),
        ("serviceaccount", "serviceaccounts", "system:serviceaccount:default:b"),
        ("user-info", "users", "someone"),
    ] {
        let verb = format!("impersonate-on:{mode}:create");
        assert_eq!(act(user).0, 403, "{mode}");
        caller.grant(CLUSTER, &rule(&verb, AUTHENTICATION, "selfsubjectreviews"));
        assert_eq!(act(user).0, 403, "{mode}");
        caller.grant(CLUSTER, &rule(&format!("impersonate:{mode}"), AUTHENTICATION, resource));
        assert_eq!(act(user).1["status"]["userInfo"]["username"], user, "{mode}");
        let log = std::fs::read_to_string(api.dir.path().join("log")).unwrap();
        assert!(log.contains(&format!(r#"{{"impersonationConstraint":"impersonate:{mode}"}}"#)), "{mode}");
        let other_request = format!("Authorization: Bearer {token}\r\nImpersonate-User: {user}\r\n");
        assert_eq!(api.ask(false, "GET", "/api", &other_request, "").0, 403, "{mode}");
    }
    caller.grant(CLUSTER, &rule("impersonate:user-info", AUTHENTICATION, "groups"));
    let in_group = |name: &str| act(&format!("someone\r\nImpersonate-Group: {name}")).0;
    assert_eq!((in_group("team"), in_group("system:masters")), (201, 403));
}

#[test]
fn reviews_report_what_the_authorizer_decides() {
    let api = Api::start();
    let caller = Caller::new(&api, "u");
    let reviews = |rest: &str| group("authorization.k8s.io", rest);
    let wanted = json!({"namespace": "default", "verb": "get", "resource": "secrets"});
    let of_user = json!({"spec": {"user": "u", "resourceAttributes": wanted}});
    let answers = || {
        let own = caller.asks(
            "POST",
            &reviews("selfsubjectaccessreviews"),
            &json!({"spec": {"resourceAttributes": wanted}}),
        );
        let rules = caller.asks(
            "POST",
            &reviews("selfsubjectrulesreviews"),
            &json!({"spec": {"namespace": "default"}}),
        );
        [
            api.create(&reviews("subjectaccessreviews"), &of_user)["status"]["allowed"] == true,
            api.create(&reviews("namespaces/default/localsubjectaccessreviews"), &of_user)["status"]["allowed"]
                == true,
            own.1["status"]["allowed"] == true,
            rules.1["status"]["resourceRules"].to_string().contains("secrets"),
        ]
    };
    caller.grant("kube-system", &rule("get", "", "secrets"));
    assert_eq!(answers(), [false; 4]);
    caller.grant("default", &rule("get", "", "secrets"));
    assert_eq!(answers(), [true; 4]);
}

#[test]
fn expressions_ask_the_authorizer() {
    let api = Api::with(&[], WITH_NODES);
    let checks = [
        ("path", "authorizer.path('/special').check('get').reason().contains('granted-')"),
        ("resource", "authorizer.group('').resource('secrets').namespace('default').check('get').allowed()"),
        ("request", "authorizer.requestResource.check('approve').allowed()"),
        ("account", "authorizer.serviceAccount('default', 'a').path('/api').check('get').allowed()"),
        (
            "selector",
            "authorizer.group('').resource('pods').fieldSelector('spec.nodeName=n').check('list').allowed()",
        ),
    ];
    let validations: Vec<Value> = checks
        .iter()
        .map(|(name, check)| json!({"expression": format!("object.metadata.name != '{name}' || {check}"), "message": "no right"}))
        .collect();
    api.enforce("p", "configmaps", &json!({"validations": validations}), &json!({}));
    let maps = format!("{DEFAULT}/configmaps");
    let named = |name: &str| json!({"metadata": {"name": name}});
    let caller = Caller::new(&api, "u");
    let account = Caller::new(&api, "system:serviceaccount:default:a");
    caller.grant("default", &rule("create", "", "configmaps"));
    until(|| (caller.tries(&maps, &named("path")).0 == 422).then_some(()));
    let path = |path: &str| json!({"verbs": ["get"], "nonResourceURLs": [path]});
    for (name, holder, right) in [
        ("path", &caller, path("/special")),
        ("resource", &caller, rule("get", "", "secrets")),
        ("request", &caller, only("request", rule("approve", "", "configmaps"))),
        // All authenticated users may read this path, but the account of an expression is not in their group.
        ("account", &account, path("/api")),
    ] {
        assert_refused(caller.tries(&maps, &named(name)), 422, "no right");
        holder.grant(CLUSTER, &right);
        assert_done(caller.tries(&maps, &named(name)));
    }
    for (node, expected) in [("n", 201), ("other", 422)] {
        let kubelet = Caller::node(&api, node);
        kubelet.grant("default", &rule("create", "", "configmaps"));
        assert_eq!(kubelet.tries(&maps, &named("selector")).0, expected, "{node}");
    }
}
