//! Tests authentication, and permissions that RBAC alone does not describe.

use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    time::{Duration, SystemTime},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::{Value, json};

use crate::apiserver::{Api, assert_refused, until};

const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority(name: &str) -> Authority {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Connects with an administrator's certificate. The returned function requests the namespaces over that connection,
/// with extra headers, and returns the status code.
fn connect(api: &Api, authority: &Authority, until: SystemTime) -> impl FnMut(&str) -> u16 + use<> {
    let mut params = CertificateParams::default();
    let key = KeyPair::generate().unwrap();
    params.distinguished_name.push(DnType::CommonName, "root");
    params.distinguished_name.push(DnType::OrganizationName, "system:masters");
    params.not_after = until.into();
    let files = (api.dir.path().join("root.crt"), api.dir.path().join("root.key"));
    fs::write(&files.0, params.signed_by(&key, authority).unwrap().pem()).unwrap();
    fs::write(&files.1, key.serialize_pem()).unwrap();
    let mut stream = BufReader::new(api.open_as(Some(files)));
    move |headers| {
        write!(stream.get_mut(), "GET /api/v1/namespaces HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n")
            .unwrap();
        let head: Vec<String> =
            (&mut stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
        let length = head
            .iter()
            .find_map(|line| line.to_ascii_lowercase().strip_prefix("content-length: ")?.parse().ok());
        stream.read_exact(&mut vec![0; length.unwrap()]).unwrap();
        head[0].split(' ').nth(1).unwrap().parse().unwrap()
    }
}

#[test]
fn certificates_are_verified_for_each_request() {
    let mut api = Api::start();
    let trusted = authority("trusted");
    let foreign = authority("foreign");
    let file = api.dir.path().join("data/kubernetes/ca.crt");
    let own = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("{own}{}", trusted.pem())).unwrap();
    let after = |seconds: u64| SystemTime::now() + Duration::from_secs(seconds);

    // On a slow machine the certificate can expire before the first request.
    let mut brief = until(|| {
        let mut brief = connect(&api, &trusted, after(2));
        (brief("") == 200).then_some(brief)
    });
    until(|| (brief("") == 401).then_some(()));

    // If the certificate does not verify, the token is used. Its user may not list namespaces.
    let mut stranger = connect(&api, &foreign, after(3600));
    assert_eq!((stranger(""), stranger("Authorization: Bearer jane-token\r\n")), (401, 403));

    let mut lasting = connect(&api, &trusted, after(3600));
    assert_eq!(lasting(""), 200);
    fs::write(&file, own).unwrap();
    until(|| (lasting("") == 401).then_some(()));
    assert_eq!(api.get("/api/v1/namespaces").0, 200);
    drop((brief, stranger, lasting));
    api.stop();
}

/// Gives the user `jane` a cluster-wide permission. The role is named after the verb.
fn grant(api: &Api, verb: &str, group: &str, resource: &str) {
    let rule = json!({"verbs": [verb], "apiGroups": [group], "resources": [resource]});
    api.create(&format!("{RBAC}/clusterroles"), &json!({"metadata": {"name": verb}, "rules": [rule]}));
    let binding = json!({"metadata": {"name": verb}, "roleRef": {"kind": "ClusterRole", "name": verb}, "subjects": [{"kind": "User", "name": "jane"}]});
    api.create(&format!("{RBAC}/clusterrolebindings"), &binding);
    let review = json!({"spec": {"user": "jane", "resourceAttributes": {"verb": verb, "group": group, "resource": resource}}});
    until(|| {
        (api.create("/apis/authorization.k8s.io/v1/subjectaccessreviews", &review)["status"]["allowed"]
            == true)
            .then_some(())
    });
}

fn as_jane(api: &Api, method: &str, path: &str, body: &Value) -> (u16, Value) {
    let kind = if method == "PATCH" { "merge-patch+json" } else { "json" };
    let headers = format!("Authorization: Bearer jane-token\r\nContent-Type: application/{kind}\r\n");
    api.ask(false, method, path, &headers, &body.to_string())
}

#[test]
fn rights_behind_very_many_rules_still_decide() {
    let mut api = Api::start();
    let rule = json!({"verbs": ["list"], "apiGroups": [""], "resources": vec!["x"; 6000]});
    api.create(&format!("{RBAC}/clusterroles"), &json!({"metadata": {"name": "wide"}, "rules": [rule]}));
    for number in 0..20 {
        let subjects = json!([{"kind": "User", "name": "jane"}]);
        let binding = json!({"metadata": {"name": format!("0-{number}")}, "roleRef": {"kind": "ClusterRole", "name": "wide"}, "subjects": subjects});
        api.create(&format!("{RBAC}/clusterrolebindings"), &binding);
    }
    grant(&api, "list", "", "pods");
    let list = |plural: &str| as_jane(&api, "GET", &format!("/api/v1/{plural}"), &Value::Null).0;
    assert_eq!((list("pods"), list("secrets")), (200, 403));
    api.stop();
}

#[test]
fn roles_and_impersonation_grant_no_more_than_in_kubernetes() {
    let mut api = Api::start();
    grant(&api, "patch", "rbac.authorization.k8s.io", "clusterroles");
    let empty = |role: &str| {
        as_jane(
            &api,
            "PATCH",
            &format!("{RBAC}/clusterroles/{role}"),
            &json!({"aggregationRule": null, "rules": null}),
        )
    };
    assert_eq!((empty("view").0, empty("system:heapster").0), (403, 200));

    let paths =
        json!({"metadata": {"name": "paths"}, "rules": [{"verbs": ["get"], "nonResourceURLs": ["/a"]}]});
    assert_refused(
        api.post(&format!("{RBAC}/namespaces/default/roles"), &paths),
        422,
        "namespaced rules cannot apply",
    );
    api.create(&format!("{RBAC}/clusterroles"), &paths);
    let binding = json!({"metadata": {"name": "a"}, "roleRef": {"kind": "ClusterRole", "name": "paths"}, "subjects": [{"kind": "ServiceAccount", "name": "a"}]});
    assert_refused(
        api.post(&format!("{RBAC}/clusterrolebindings"), &binding),
        422,
        "subjects[0].namespace: Required",
    );
    api.create(&format!("{RBAC}/namespaces/default/rolebindings"), &binding);

    grant(&api, "impersonate", "", "serviceaccounts");
    let acting = |name: &str| {
        api.ask(
            false,
            "GET",
            "/api",
            &format!("Authorization: Bearer jane-token\r\nImpersonate-User: {name}\r\n"),
            "",
        )
        .0
    };
    assert_eq!((acting("system:serviceaccount:p:x"), acting("system:serviceaccount:p:x:y")), (200, 403));
    let in_group = |name: &str| {
        api.ask(true, "GET", "/api", &format!("Impersonate-User: u\r\nImpersonate-Group: {name}\r\n"), "").0
    };
    assert_eq!((in_group("others"), in_group("system:unauthenticated")), (200, 403));
    api.stop();
}

#[test]
fn signers_keep_their_bundles_and_decisions() {
    const BUNDLES: &str = "/apis/certificates.k8s.io/v1/clustertrustbundles";
    const REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
    let mut api = Api::start();
    grant(&api, "create", "certificates.k8s.io", "clustertrustbundles");
    let pem = authority("signer").pem();
    let publish = |name: &str, signer: &str| {
        as_jane(
            &api,
            "POST",
            BUNDLES,
            &json!({"metadata": {"name": name}, "spec": {"signerName": signer, "trustBundle": pem}}),
        )
    };
    assert_eq!((publish("plain", "").0, publish("example.com:s:x", "").0), (201, 422));
    assert_refused(
        publish("example.com:s:x", "example.com/s"),
        403,
        "user not permitted to attest for signerName",
    );
    grant(&api, "attest", "certificates.k8s.io", "signers");
    assert_refused(publish("x", "example.com/s"), 422, "must be named with prefix example.com:s:");
    assert_eq!(publish("example.com:s:x", "example.com/s").0, 201);

    let request = CertificateParams::default().serialize_request(&KeyPair::generate().unwrap()).unwrap();
    let request = STANDARD.encode(request.pem().unwrap());
    let spec = json!({"signerName": "example.com/s", "request": request, "usages": ["client auth"]});
    api.create(REQUESTS, &json!({"metadata": {"name": "r"}, "spec": spec}));
    let decide = |kinds: &[&str]| {
        let conditions: Vec<Value> =
            kinds.iter().map(|kind| json!({"type": kind, "status": "True"})).collect();
        api.merge(&format!("{REQUESTS}/r/approval"), &json!({"status": {"conditions": conditions}}))
    };
    assert_eq!(decide(&["Denied"]).0, 200);
    assert_refused(decide(&["Approved"]), 422, "may not remove a condition of type \"Denied\"");
    assert_refused(decide(&["Denied", "Approved"]), 422, "must specify at most one of");
    api.stop();
}
