//! Access to private decoders for `tests/fuzz`, each as a function of bytes.
#![allow(clippy::missing_panics_doc, reason = "the fuzzer looks for panics")]

use rustls_pki_types::CertificateDer;

use crate::{chain, curve, der, issued, names::CertNames, pem, provider::provider, verifier::Verifier};

/// Decodes everything that is read from a certificate.
pub fn certificate(bytes: &[u8]) {
    let _ = der::names(bytes);
    let _ = der::from_subject(bytes);
    chain::decode(bytes);
    let _ = (issued::key_since(bytes), issued::has_signed(bytes, bytes));
    let _ = chain::unusable(bytes);
}

/// Decodes a file with certificates, a key, or revocation lists of `ca`.
pub fn tls_file(bytes: &[u8], ca: &CertificateDer<'static>) {
    if let Ok(certificates) = pem::certificates_in(bytes) {
        let _ = Verifier::new(certificates, &[], CertNames::default());
    }
    if let Ok(key) = pem::key_in(bytes) {
        let _ = curve::signing_key(&key);
        let _ = provider().key_provider.load_private_key(key);
    }
    if let Ok(revocations) = pem::revocations_in(bytes) {
        let _ = Verifier::new(vec![ca.clone()], &revocations, CertNames::default());
    }
}
