//! `CertificateApproval`, `CertificateSigning`, `ClusterTrustBundleAttest` and `CertificateSubjectRestriction`: to approve or
//! sign a request, or to publish a trust bundle, a user needs the right to do so for its signer.

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::Value;

use super::{Asked, Operation};
use crate::{
    auth::{MASTERS, authorize, is_cleanup},
    object::{at, text},
    request::Target,
    status::Result,
};

const GROUP: &str = "certificates.k8s.io";
const CLIENTS: &str = "kubernetes.io/kube-apiserver-client";

fn is_part(asked: &Asked<'_>, part: &str) -> bool {
    let resource = asked.resource();
    (resource.group.as_str(), resource.plural.as_str()) == (GROUP, "certificatesigningrequests")
        && asked.subresource() == part
        && asked.operation == Operation::Update
}

pub(super) fn approve(asked: &Asked<'_>, request: &Value, _: Option<&Value>) -> Result<()> {
    if is_part(asked, "approval") { may(asked, request, "approve") } else { Ok(()) }
}

pub(super) fn sign(asked: &Asked<'_>, request: &Value, old: Option<&Value>) -> Result<()> {
    let changes = |path: &str| old.is_some_and(|old| at(old, path) != at(request, path));
    let signs = is_part(asked, "status") && (changes("status.certificate") || changes("status.conditions"));
    if signs { may(asked, request, "sign") } else { Ok(()) }
}

pub(super) fn attest(asked: &Asked<'_>, bundle: &Value, old: Option<&Value>) -> Result<()> {
    let attests = asked.is_for(GROUP, "clustertrustbundles")
        && !text(bundle, "spec.signerName").is_empty()
        && !old.is_some_and(|old| is_cleanup(bundle, old));
    if attests { may(asked, bundle, "attest") } else { Ok(()) }
}

fn may(asked: &Asked<'_>, request: &Value, verb: &'static str) -> Result<()> {
    let signer = text(request, "spec.signerName");
    let domain = signer.split('/').next().unwrap_or_default();
    let allowed = [signer.to_owned(), format!("{domain}/*")].into_iter().any(|name| {
        let target = Target {
            verb: verb.into(),
            is_resource: true,
            group: GROUP.to_owned(),
            version: "*".to_owned(),
            resource: "signers".to_owned(),
            name,
            ..Target::default()
        };
        authorize(asked.call.shared, asked.call.user, &target).is_ok()
    });
    let what = if verb == "attest" { "for" } else { "requests with" };
    match allowed {
        true => Ok(()),
        false => Err(asked.refusal(&format!("user not permitted to {verb} {what} signerName {signer:?}"))),
    }
}

/// Refuses requests for client certificates with the group of administrators.
pub(super) fn restrict(asked: &Asked<'_>, request: &Value, _: Option<&Value>) -> Result<()> {
    if !asked.creates(GROUP, "certificatesigningrequests") || text(request, "spec.signerName") != CLIENTS {
        return Ok(());
    }
    let Some(bytes) = bytes_of(text(request, "spec.request")) else {
        return Err(asked.refusal("failed to parse CSR: PEM block type must be CERTIFICATE REQUEST"));
    };
    if names_masters(&bytes) {
        return Err(asked.refusal(&format!("use of {CLIENTS} signer with {MASTERS} group is not allowed")));
    }
    Ok(())
}

/// Decodes a request, which is PEM in base64. It must contain a single PEM block; otherwise a signer could
/// read another block than the one that is checked here.
fn bytes_of(request: &str) -> Option<Vec<u8>> {
    const BEGIN: &str = "-----BEGIN CERTIFICATE REQUEST-----";
    let pem = String::from_utf8(STANDARD.decode(request).ok()?).ok()?;
    let (before, block) = pem.split_once(BEGIN)?;
    let (body, behind) = block.split_once("-----END CERTIFICATE REQUEST-----")?;
    let body: String = body.split_ascii_whitespace().collect();
    let is_only = !before.contains("-----BEGIN") && !behind.contains("-----BEGIN");
    STANDARD.decode(body).ok().filter(|_| is_only)
}

/// Whether the subject of a request contains the organization of administrators.
fn names_masters(request: &[u8]) -> bool {
    // The encoding of an organization: object identifier, string type, length, and the text. The text can
    // have two bytes per character.
    let organization = [0x06, 0x03, 0x55, 0x04, 0x0a];
    let behind = organization.len() + 2;
    let wide: Vec<u8> = MASTERS.bytes().flat_map(|letter| [0, letter]).collect();
    [MASTERS.as_bytes(), &wide].into_iter().any(|text| {
        request.windows(behind + text.len()).any(|part| {
            part.starts_with(&organization)
                && usize::from(part[behind - 1]) == text.len()
                && part[behind..] == *text
        })
    })
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;

    #[test]
    fn subjects_are_read() {
        let request = |organization: &str| {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::OrganizationName, organization);
            params.serialize_request(&KeyPair::generate().unwrap()).unwrap().pem().unwrap()
        };
        let is_refused =
            |pem: &str| bytes_of(&STANDARD.encode(pem)).is_none_or(|bytes| names_masters(&bytes));
        let (masters, others) = (request("system:masters"), request("system:masters-of-art"));
        assert!(is_refused(&masters) && is_refused(&format!("a text before\n{masters}")));
        assert!(!is_refused(&others) && is_refused(&(others + &masters)));
        assert!(bytes_of("%").is_none());
    }
}
