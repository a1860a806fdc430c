//! Lets `webpki`, which reads only X.509 version 3, check the other side's certificate of version 1. OpenSSL 3.0 makes such
//! certificates unless it is given extensions.

use rustls::{DigitallySignedStruct, Error, client::danger::HandshakeSignatureValid, crypto};
use rustls_pki_types::CertificateDer;

use crate::{
    der::{SEQUENCE, element, elements},
    provider::ALGORITHMS,
};

/// The field that version 1 lacks, with the value for version 3.
const VERSION_3: [u8; 5] = [0xa0, 3, 2, 1, 2];
/// Serial number, algorithm, issuer, validity, subject and key (RFC 5280, 4.1).
const FIELDS: usize = 6;

/// A copy that has version 3 and no extensions, and the signature of the original. `None` unless the certificate has
/// exactly the fields of version 1.
pub(crate) fn upgraded(certificate: &[u8]) -> Option<CertificateDer<'static>> {
    let (SEQUENCE, content, []) = element(certificate)? else { return None };
    let (SEQUENCE, fields, signature) = element(content)? else { return None };
    if fields.first() == VERSION_3.first() || elements(fields)?.len() != FIELDS {
        return None;
    }
    Some(sequence(&sequence(&VERSION_3, fields), signature).into())
}

fn sequence(first: &[u8], rest: &[u8]) -> Vec<u8> {
    let len = first.len() + rest.len();
    let digits: Vec<u8> = len.to_be_bytes().into_iter().skip_while(|digit| *digit == 0).collect();
    let long_form: &[u8] = if len < 0x80 { &[] } else { &[0x80 | digits.len() as u8] };
    [&[SEQUENCE], long_form, &digits, first, rest].concat()
}

/// Checks the signature of a handshake, for which only the key in the certificate matters.
pub(crate) fn verify_tls12_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let copy = upgraded(certificate);
    crypto::verify_tls12_signature(message, copy.as_ref().unwrap_or(certificate), signed, &ALGORITHMS)
}

/// The same for TLS 1.3.
pub(crate) fn verify_tls13_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let copy = upgraded(certificate);
    crypto::verify_tls13_signature(message, copy.as_ref().unwrap_or(certificate), signed, &ALGORITHMS)
}
