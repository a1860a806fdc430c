//! Which key a certificate has, which key has signed it, and since when. Names decide none of this: a tool that replaces
//! an authority often gives the new one the same name.

use crypto::digest::{SHA256, digest};

use crate::{
    der::{Certificate, SEQUENCE, element, elements},
    provider::ALGORITHMS,
};

const BIT_STRING: u8 = 0x03;
/// The start of the serial numbers that contain a time (docs/format/trust.md).
const DATED: [u8; 4] = *b"Msk1";

/// Identifies the public key of a certificate; `None` if the certificate is invalid.
pub fn key_id(certificate: &[u8]) -> Option<String> {
    Some(fingerprint(Certificate::parse(certificate)?.public_key))
}

/// Whether two certificates are for one key.
pub fn has_same_key(one: &[u8], other: &[u8]) -> bool {
    key_id(one).is_some_and(|key| Some(key) == key_id(other))
}

/// The first half of the SHA-256, in hex.
pub fn fingerprint(bytes: &[u8]) -> String {
    digest(&SHA256, bytes).as_ref()[..16].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The serial number, without leading zeros.
pub fn serial(certificate: &[u8]) -> Option<&[u8]> {
    Some(unpadded(Certificate::parse(certificate)?.serial))
}

/// A number without its leading zeros.
pub fn unpadded(mut number: &[u8]) -> &[u8] {
    while let [0, _, ..] = number {
        number = &number[1..];
    }
    number
}

/// A serial number from which [`key_since`] reads `since`.
pub fn dated_serial(since: u64, random: [u8; 10]) -> Vec<u8> {
    [&DATED, &since.to_be_bytes()[2..], &random].concat()
}

/// When the key got its first certificate, in milliseconds since 1970. A renewal keeps this time, so that it cannot lift a
/// bar. For the certificates of other tools it is the start of their validity.
pub fn key_since(certificate: &[u8]) -> Option<u64> {
    let fields = Certificate::parse(certificate)?;
    Some(match fields.serial.strip_prefix(&DATED).filter(|rest| rest.len() == 16) {
        Some(rest) => rest[..6].iter().fold(0, |time, byte| time << 8 | u64::from(*byte)),
        None => u64::try_from(fields.not_before()?).unwrap_or(0) * 1000,
    })
}

/// Whether the key of `authority` has signed a certificate. Only for an algorithm that no handshake accepts, such as
/// SHA-1, the name must do.
pub fn has_signed(authority: &[u8], certificate: &[u8]) -> bool {
    let (Some(authority), Some(fields), Some(signed)) =
        (Certificate::parse(authority), Certificate::parse(certificate), Signed::parse(certificate))
    else {
        return false;
    };
    let is_supported = ALGORITHMS.all.iter().any(|known| *known.signature_alg_id() == *signed.algorithm);
    fields.issuer == authority.subject && (!is_supported || signed.is_by(&authority))
}

/// The outer structure of a certificate or a revocation list (RFC 5280, 4.1.1 and 5.1.1).
pub(crate) struct Signed<'a> {
    message: &'a [u8],
    algorithm: &'a [u8],
    signature: &'a [u8],
}

impl<'a> Signed<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Signed<'a>> {
        let (SEQUENCE, content, _) = element(bytes)? else { return None };
        let (SEQUENCE, _, after) = element(content)? else { return None };
        let [(SEQUENCE, algorithm), (BIT_STRING, [0, signature @ ..])] = elements(after)?[..] else {
            return None;
        };
        Some(Signed { message: &content[..content.len() - after.len()], algorithm, signature })
    }

    pub(crate) fn is_by(&self, authority: &Certificate<'_>) -> bool {
        let parts = elements(authority.public_key).unwrap_or_default();
        let [(SEQUENCE, kind), (BIT_STRING, [0, key @ ..])] = parts[..] else { return false };
        ALGORITHMS.all.iter().any(|known| {
            *known.signature_alg_id() == *self.algorithm
                && *known.public_key_alg_id() == *kind
                && known.verify_signature(key, self.message, self.signature).is_ok()
        })
    }
}
