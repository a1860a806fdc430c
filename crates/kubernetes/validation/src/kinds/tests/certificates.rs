//! Rules that need keys and certificates.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use kube_json::{Value, json};
use kube_model::clock::Moment;
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};

use crate::testing::{create, update};

const GROUP: &str = "certificates.k8s.io/v1";
/// The time at which `testing` makes its writes.
const NOW: u32 = 1_800_000_000;

fn request(key: &KeyPair) -> Vec<u8> {
    CertificateParams::default().serialize_request(key).unwrap().der().to_vec()
}

/// A certificate that is valid between two times, in seconds since 1970.
fn certificate(key: &KeyPair, is_ca: IsCa, [start, end]: [u32; 2]) -> String {
    let time = |seconds: u32| date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds.into());
    let mut params = CertificateParams::default();
    (params.is_ca, params.not_before, params.not_after) = (is_ca, time(start), time(end));
    params.self_signed(key).unwrap().pem()
}

#[test]
fn a_signing_request_must_be_signed_with_its_own_key() {
    let errors = |der: Vec<u8>| {
        let text = pem::encode(&pem::Pem::new("CERTIFICATE REQUEST", der));
        let spec = json!({"request": STANDARD.encode(format!("text\n{text}")), "signerName": "a.b/c", "usages": ["any"]});
        create(GROUP, "certificatesigningrequests", json!({"metadata": {"name": "r"}, "spec": spec})).errors
    };
    for scheme in [&rcgen::PKCS_ECDSA_P256_SHA256, &rcgen::PKCS_ECDSA_P384_SHA384, &rcgen::PKCS_ED25519] {
        let mut der = request(&KeyPair::generate_for(scheme).unwrap());
        assert_eq!(errors(der.clone()), [""; 0]);
        *der.last_mut().unwrap() ^= 1;
        assert!(errors(der.clone())[0].ends_with("verification failure"));
        der.pop();
        assert!(errors(der)[0].contains("asn1: structure error"));
    }
}

#[test]
fn a_signer_cannot_decide_or_replace_a_certificate() {
    let text = || STANDARD.encode(certificate(&KeyPair::generate().unwrap(), IsCa::NoCa, [0, 1]));
    let with = |status: Value| json!({"metadata": {"name": "r", "resourceVersion": "1"}, "status": status});
    let write = |new, old| update(GROUP, "certificatesigningrequests/status", with(new), with(old));
    let approved =
        |reason: &str| json!({"conditions": [{"type": "Approved", "status": "True", "reason": reason}]});
    assert_eq!(write(approved("A"), json!({})).fields(), ["status.conditions"]);
    assert_eq!(write(approved("B"), approved("A")).object["status"]["conditions"][0]["reason"], "A");
    assert!(write(json!({"certificate": text()}), json!({})).errors.is_empty());
    assert_eq!(write(json!({"certificate": "YQ=="}), json!({})).fields(), ["status.certificate"]);
    assert_eq!(
        write(json!({"certificate": text()}), json!({"certificate": text()})).fields(),
        ["status.certificate"]
    );
}

#[test]
fn a_bundle_holds_distinct_authorities() {
    let key = KeyPair::generate().unwrap();
    let root = certificate(&key, IsCa::Ca(BasicConstraints::Unconstrained), [0, 1]);
    let errors = |text: String| {
        create(
            GROUP,
            "clustertrustbundles",
            json!({"metadata": {"name": "b"}, "spec": {"trustBundle": text}}),
        )
        .errors
    };
    assert_eq!(errors(format!("a\r\n{}b", root.replace('\n', " \r\n"))), [""; 0]);
    let mut unset = CertificateParams::default();
    (unset.is_ca, unset.not_before) = (IsCa::Ca(BasicConstraints::Unconstrained), date_time_ymd(1, 1, 1));
    assert_eq!(errors(unset.self_signed(&key).unwrap().pem()), [""; 0]);
    assert!(errors(root.repeat(2))[0].ends_with("duplicate trust anchor (indices [0 1])"));
    assert!(
        errors(certificate(&key, IsCa::ExplicitNoCa, [0, 1]))[0].ends_with("does not have the CA bit set")
    );
    assert!(errors(root + &key.serialize_pem())[0].ends_with("entry 1 has bad block type: PRIVATE KEY"));
}

#[test]
fn the_certificate_of_a_pod_must_fit_its_request() {
    let key = KeyPair::generate().unwrap();
    let other = KeyPair::generate().unwrap();
    let meta = json!({"name": "r", "namespace": "n", "resourceVersion": "1"});
    let old = json!({"metadata": meta, "spec": {"stubPKCS10Request": STANDARD.encode(request(&key))}});
    let issue = |key: &KeyPair, [start, refresh, end]: [u32; 3]| {
        let time = |seconds: u32| Moment { seconds: seconds.into(), nanos: 0 }.text();
        let mut new = old.clone();
        new["status"] = json!({
            "conditions": [{"type": "Issued", "status": "True", "reason": "A", "lastTransitionTime": time(NOW)}],
            "certificateChain": certificate(key, IsCa::NoCa, [start, end]),
            "notBefore": time(start), "beginRefreshAt": time(refresh), "notAfter": time(end),
        });
        update(GROUP, "podcertificaterequests/status", new, old.clone()).fields().join(" ")
    };
    assert_eq!(issue(&key, [NOW, NOW + 600, NOW + 3600]), "");
    assert_eq!(issue(&other, [NOW, NOW + 600, NOW + 3600]), "status.certificateChain");
    assert_eq!(issue(&key, [NOW, NOW + 600, NOW + 3599]), "status.certificateChain");
    assert_eq!(issue(&key, [NOW, NOW + 600, NOW + 86_401]), "status.certificateChain");
    assert_eq!(issue(&key, [NOW - 3600, NOW, NOW + 3600]), "status.notBefore");
    assert_eq!(issue(&key, [NOW, NOW + 599, NOW + 3600]), "status.beginRefreshAt");
}

#[test]
fn a_tls_secret_with_another_key_gets_a_warning() {
    let key = KeyPair::generate().unwrap();
    let other = KeyPair::generate().unwrap();
    let warnings = |private: &KeyPair| {
        let data =
            json!({"tls.crt": certificate(&key, IsCa::NoCa, [0, 1]), "tls.key": private.serialize_pem()});
        let meta = json!({"name": "s", "namespace": "n"});
        create("v1", "secrets", json!({"metadata": meta, "type": "kubernetes.io/tls", "stringData": data}))
            .warnings
    };
    assert_eq!(warnings(&key), [""; 0]);
    assert_eq!(warnings(&other), ["tls: private key does not match public key"]);
}
