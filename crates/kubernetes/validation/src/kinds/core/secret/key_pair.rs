//! Whether the certificate and the key of a TLS secret can be used together.

use rustls::pki_types::PrivateKeyDer;

use crate::x509::{self, Certificate, PublicKey};

/// # Errors
/// The error that a Go program would report when loading the pair. If the key's size or curve is not supported here,
/// the pair is accepted.
pub(super) fn check(certificates: &[u8], keys: &[u8]) -> Result<(), String> {
    let is_key = |label: &str| label == "PRIVATE KEY" || label.ends_with(" PRIVATE KEY");
    let leaf = first_block(certificates, |label| label == "CERTIFICATE").map_err(|labels| match &labels[..] {
        [] => "tls: failed to find any PEM data in certificate input".to_owned(),
        [only] if is_key(only) => "tls: failed to find certificate PEM data in certificate input, but did find a private key; PEM inputs may have been switched".to_owned(),
        _ => format!("tls: failed to find \"CERTIFICATE\" PEM block in certificate input {}", skipped(&labels)),
    })?;
    let key = first_block(keys, is_key).map_err(|labels| match &labels[..] {
        [] => "tls: failed to find any PEM data in key input".to_owned(),
        [only] if only == "CERTIFICATE" => {
            "tls: found a certificate rather than a key in the PEM for the private key".to_owned()
        }
        _ => format!(
            "tls: failed to find PEM block with type ending in \"PRIVATE KEY\" in key input {}",
            skipped(&labels)
        ),
    })?;
    let wanted = Certificate::parse(&leaf)?.public_key;
    let key = PrivateKeyDer::try_from(key).map_err(|_| "tls: failed to parse private key")?;
    let found = crypto::signing_key(&key).ok().and_then(|key| PublicKey::parse(&key.public_key()?));
    match found {
        Some(found) if !found.is_of_same_algorithm(&wanted) => {
            Err("tls: private key type does not match public key type".to_owned())
        }
        Some(found) if found != wanted => Err("tls: private key does not match public key".to_owned()),
        _ => Ok(()),
    }
}

/// The contents of the first PEM block with a matching label, or else the labels that were found.
fn first_block(text: &[u8], fits: impl Fn(&str) -> bool) -> Result<Vec<u8>, Vec<String>> {
    let mut labels = Vec::new();
    for block in x509::blocks(text) {
        if fits(block.tag()) {
            return Ok(block.into_contents());
        }
        labels.push(block.tag().to_owned());
    }
    Err(labels)
}

fn skipped(labels: &[String]) -> String {
    format!("after skipping PEM blocks of the following types: [{}]", labels.join(" "))
}
