//! Verifies the signature of a signing request.

use crypto::{
    digest,
    signature::{self as schemes, UnparsedPublicKey, VerificationAlgorithm},
};
use p256::ecdsa::signature::hazmat::PrehashVerifier;
use x509_cert::{
    AlgorithmIdentifier,
    der::{
        Reader, SliceReader,
        asn1::ContextSpecific,
        oid::db::{rfc5912 as oid, rfc8410::ID_ED_25519},
    },
    spki::ObjectIdentifier,
};

use super::{Algorithm, Curve, PublicKey};

const UNIMPLEMENTED: &str = "x509: cannot verify signature: algorithm unimplemented";
const ECDSA_WITH_SHA_1: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.4.1");

pub(super) fn verify(
    key: &PublicKey,
    scheme: &AlgorithmIdentifier,
    message: &[u8],
    signature: &[u8],
) -> Result<(), &'static str> {
    let by_ring = |scheme| UnparsedPublicKey::new(scheme, &key.bytes).verify(message, signature).is_ok();
    let (is_valid, failure) = match key.algorithm {
        Algorithm::Rsa { .. } => {
            (by_ring(rsa_scheme(scheme).ok_or(UNIMPLEMENTED)?), "crypto/rsa: verification error")
        }
        Algorithm::Ed25519 if scheme.oid == ID_ED_25519 => {
            (by_ring(&schemes::ED25519), "x509: Ed25519 verification failure")
        }
        Algorithm::Ecdsa(curve) => {
            let hash = digest::digest(ecdsa_hash(scheme.oid).ok_or(UNIMPLEMENTED)?, message);
            (ecdsa(curve, &key.bytes, hash.as_ref(), signature).is_ok(), "x509: ECDSA verification failure")
        }
        Algorithm::Ed25519 | Algorithm::Unknown => return Err(UNIMPLEMENTED),
    };
    if is_valid { Ok(()) } else { Err(failure) }
}

fn rsa_scheme(scheme: &AlgorithmIdentifier) -> Option<&'static dyn VerificationAlgorithm> {
    Some(match scheme.oid {
        oid::SHA_1_WITH_RSA_ENCRYPTION => &schemes::RSA_PKCS1_1024_8192_SHA1_FOR_LEGACY_USE_ONLY,
        oid::SHA_256_WITH_RSA_ENCRYPTION => &schemes::RSA_PKCS1_1024_8192_SHA256_FOR_LEGACY_USE_ONLY,
        oid::SHA_384_WITH_RSA_ENCRYPTION => &schemes::RSA_PKCS1_2048_8192_SHA384,
        oid::SHA_512_WITH_RSA_ENCRYPTION => &schemes::RSA_PKCS1_1024_8192_SHA512_FOR_LEGACY_USE_ONLY,
        oid::ID_RSASSA_PSS => {
            // The first parameter names the hash function.
            let mut parameters = SliceReader::new(scheme.parameters.as_ref()?.value()).ok()?;
            match parameters.decode::<ContextSpecific<AlgorithmIdentifier>>().ok()?.value.oid {
                oid::ID_SHA_256 => &schemes::RSA_PSS_2048_8192_SHA256,
                oid::ID_SHA_384 => &schemes::RSA_PSS_2048_8192_SHA384,
                oid::ID_SHA_512 => &schemes::RSA_PSS_2048_8192_SHA512,
                _ => return None,
            }
        }
        _ => return None,
    })
}

fn ecdsa_hash(scheme: ObjectIdentifier) -> Option<&'static digest::Algorithm> {
    Some(match scheme {
        ECDSA_WITH_SHA_1 => &digest::SHA1_FOR_LEGACY_USE_ONLY,
        oid::ECDSA_WITH_SHA_256 => &digest::SHA256,
        oid::ECDSA_WITH_SHA_384 => &digest::SHA384,
        oid::ECDSA_WITH_SHA_512 => &digest::SHA512,
        _ => return None,
    })
}

/// A signing request can combine any curve with any hash function, which `ring` does not support.
fn ecdsa(curve: Curve, key: &[u8], hash: &[u8], signature: &[u8]) -> Result<(), p256::ecdsa::Error> {
    macro_rules! on {
        ($library:ident) => {{
            let signature = $library::ecdsa::Signature::from_der(signature)?;
            $library::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(hash, &signature)
        }};
    }
    match curve {
        Curve::P224 => on!(p224),
        Curve::P256 => on!(p256),
        Curve::P384 => on!(p384),
        Curve::P521 => on!(p521),
    }
}
