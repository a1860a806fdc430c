//! Certificates, signing requests and keys, in the fields of objects that are validated.

use std::sync::LazyLock;

use base64::{Engine, prelude::BASE64_STANDARD};
use kube_json::Value;
use kube_model::object::set;

use super::{objects::EXAMPLES, writes::write};
use crate::Target;

const SEEDS: &str = include_str!("certificates.pem");
/// A certificate and its key.
static PAIR: LazyLock<[&str; 2]> = LazyLock::new(|| ["CERTIFICATE", "EC PRIVATE KEY"].map(block));

pub(crate) const X509: Target = Target {
    name: "kube-x509",
    what: "certificates, signing requests with their signatures, and keys, in DER or PEM",
    run,
    seeds: || {
        let der = |block: &&str| {
            let lines: String = block.lines().filter(|line| !line.starts_with("-----")).collect();
            BASE64_STANDARD.decode(lines).unwrap()
        };
        blocks()
            .iter()
            .map(der)
            .chain([block("CERTIFICATE").into(), block("CERTIFICATE REQUEST").into()])
            .collect()
    },
    memory: |input| 100 * input.len() + (256 << 10),
    len_max: 2 << 10,
};

fn blocks() -> Vec<&'static str> {
    let block = |(start, _)| {
        let rest = &SEEDS[start..];
        &rest[..rest.find("\n-----BEGIN").unwrap_or(rest.len())]
    };
    SEEDS.match_indices("-----BEGIN").map(block).collect()
}

/// The first seed that is a PEM block with this label.
fn block(label: &str) -> &'static str {
    blocks().into_iter().find(|block| block.starts_with(&format!("-----BEGIN {label}-"))).unwrap()
}

fn run(input: &[u8]) {
    let pem = |label: &str| {
        if input.starts_with(b"-") {
            String::from_utf8_lossy(input).into_owned()
        } else {
            format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64_STANDARD.encode(input))
        }
    };
    let encoded = |text: &str| BASE64_STANDARD.encode(text);
    let certificate = pem("CERTIFICATE");
    let key = pem("PRIVATE KEY");
    written("CertificateSigningRequest", "", |object| {
        set(object, "spec.request", encoded(&pem("CERTIFICATE REQUEST")));
    });
    written("CertificateSigningRequest", "status", |object| {
        set(object, "status.certificate", encoded(&certificate));
    });
    written("ClusterTrustBundle", "", |object| set(object, "spec.trustBundle", certificate.as_str()));
    for (certificate, key) in [(certificate.as_str(), PAIR[1]), (PAIR[0], key.as_str())] {
        written("Secret", "", |object| {
            object["type"] = "kubernetes.io/tls".into();
            object["data"] = Value::from_iter([("tls.crt", encoded(certificate)), ("tls.key", encoded(key))]);
        });
    }
}

/// Applies `change` to the example of `kind`, then creates the object or writes it to `subresource`.
fn written(kind: &str, subresource: &str, change: impl FnOnce(&mut Value)) {
    let (resource, example) = EXAMPLES.iter().find(|(resource, _)| resource.kind == kind).unwrap();
    let mut object = example.clone();
    let mut old = example.clone();
    change(&mut object);
    old["status"] = Value::Null;
    write(resource, subresource, object, (!subresource.is_empty()).then_some(&old)).unwrap();
}
