//! `CertificateApproval`, `CertificateSigning`, `ClusterTrustBundleAttest` and `CertificateSubjectRestriction`: to
//! approve or sign a request, or to publish a trust bundle, a user needs that permission on the signer that the object
//! names.

use golang::quote;
use kube_json::Value;
use kube_model::{
    api::certificates_v1::{CertificateSigningRequest, ClusterTrustBundle},
    request::Verb,
    status::Result,
    view::View,
};
use rustls_pki_types::{CertificateSigningRequestDer, pem::PemObject};
use tls::der::element;

use crate::{
    admission::attributes::Attributes, authorization::is_cleanup, cluster::BuiltIn, subjects::MASTERS,
};

const GROUP: &str = "certificates.k8s.io";
pub(super) const REQUESTS: BuiltIn = BuiltIn(GROUP, "certificatesigningrequests");
pub(super) const BUNDLES: BuiltIn = BuiltIn(GROUP, "clustertrustbundles");
const CLIENTS: &str = "kubernetes.io/kube-apiserver-client";
/// The object identifiers 2.5.4.3 and 2.5.4.10.
pub(super) const COMMON_NAME: &[u8] = &[0x55, 0x04, 0x03];
const ORGANIZATION: &[u8] = &[0x55, 0x04, 0x0a];

pub(super) fn approve(attributes: &Attributes<'_>, _: &Value, old: Option<&Value>) -> Result<()> {
    match old.filter(|_| attributes.subresource() == "approval").map(CertificateSigningRequest::of) {
        Some(old) => may(attributes, Verb::Approve, old.spec().signer_name().get()),
        None => Ok(()),
    }
}

pub(super) fn sign(attributes: &Attributes<'_>, request: &Value, old: Option<&Value>) -> Result<()> {
    let old = old.filter(|_| attributes.subresource() == "status").map(CertificateSigningRequest::of);
    match old.filter(|old| !old.status().same(CertificateSigningRequest::of(request).status())) {
        Some(old) => may(attributes, Verb::Sign, old.spec().signer_name().get()),
        None => Ok(()),
    }
}

pub(super) fn attest(attributes: &Attributes<'_>, bundle: &Value, old: Option<&Value>) -> Result<()> {
    match ClusterTrustBundle::of(bundle).spec().signer_name().opt() {
        Some(signer) if !old.is_some_and(|old| is_cleanup(bundle, old)) => {
            may(attributes, Verb::Attest, signer)
        }
        _ => Ok(()),
    }
}

fn may(attributes: &Attributes<'_>, verb: Verb, signer: &str) -> Result<()> {
    let is_allowed = attributes.authorizers.allows_for_signer(attributes.user, &verb, signer);
    let what = if verb == Verb::Attest { "for" } else { "requests with" };
    if is_allowed {
        Ok(())
    } else {
        Err(attributes
            .forbidden(&format!("user not permitted to {verb} {what} signerName {}", quote(signer))))
    }
}

/// Rejects requests for client certificates in the administrators' group.
pub(super) fn restrict(attributes: &Attributes<'_>, request: &Value, _: Option<&Value>) -> Result<()> {
    let spec = CertificateSigningRequest::of(request).spec();
    if !attributes.creates() || spec.signer_name() != CLIENTS {
        return Ok(());
    }
    match names_masters(&spec.request().get()) {
        Some(false) => Ok(()),
        Some(true) => {
            Err(attributes.forbidden(&format!("use of {CLIENTS} signer with {MASTERS} group is not allowed")))
        }
        None => Err(attributes.forbidden("failed to parse CSR: PEM block type must be CERTIFICATE REQUEST")),
    }
}

/// Whether the subject of a request has the administrators' group as an organization. `None` if the request cannot be
/// parsed.
fn names_masters(pem: &[u8]) -> Option<bool> {
    // The string may use two bytes per character and may be NUL-terminated.
    let is_masters = |text: &Vec<u8>| text.iter().copied().filter(|byte| *byte != 0).eq(MASTERS.bytes());
    Some(subject_texts(pem, ORGANIZATION)?.iter().any(is_masters))
}

/// The values of an attribute in the subject of a request. `None` if the request cannot be parsed.
pub(super) fn subject_texts(pem: &[u8], wanted: &[u8]) -> Option<Vec<Vec<u8>>> {
    // With several PEM blocks, a signer could read a different block from the one checked here.
    if String::from_utf8_lossy(pem).matches("-----BEGIN").count() != 1 {
        return None;
    }
    // RFC 2986, 4: the signed part begins with the version and the subject, which is a list of sets of attributes.
    let request = CertificateSigningRequestDer::from_pem_slice(pem).ok()?;
    let signed = contents(contents(&request)?.first()?)?.first().copied()?;
    let mut texts = Vec::new();
    for set in contents(contents(signed)?.get(1)?)? {
        for attribute in contents(set)? {
            let [kind, value, ..] = contents(attribute)?[..] else { return None };
            texts.extend((kind == wanted).then(|| value.to_vec()));
        }
    }
    Some(texts)
}

/// The contents of consecutive DER elements.
fn contents(mut der: &[u8]) -> Option<Vec<&[u8]>> {
    let mut all = Vec::new();
    while !der.is_empty() {
        let (_, content, rest) = element(der)?;
        all.push(content);
        der = rest;
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, DnValue, KeyPair};

    use super::*;

    #[test]
    fn subjects_are_read() {
        let request = |part: DnType, value: DnValue| {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(part, value);
            params.serialize_request(&KeyPair::generate().unwrap()).unwrap().pem().unwrap()
        };
        let masters = request(DnType::OrganizationName, MASTERS.into());
        let others = request(DnType::OrganizationName, "system:masters-of-art".into());
        for (pem, expected) in [
            (format!("a text before\n{masters}"), Some(true)),
            (request(DnType::OrganizationName, DnValue::BmpString(MASTERS.try_into().unwrap())), Some(true)),
            (request(DnType::CommonName, MASTERS.into()), Some(false)),
            (format!("{others}{masters}"), None),
            (others, Some(false)),
            ("%".to_owned(), None),
        ] {
            assert_eq!(names_masters(pem.as_bytes()), expected, "{pem}");
        }
    }
}
