//! The elliptic curve P-521, which `ring` does not support. etcd creates its own certificates with such keys.

use std::{fmt, sync::Arc};

use p521::ecdsa::{
    Signature, SigningKey as Secret, VerifyingKey,
    signature::{Signer as _, hazmat::PrehashVerifier},
};
use pkcs8::{ObjectIdentifier, PrivateKeyInfo};
use rustls::{
    Error, SignatureAlgorithm, SignatureScheme,
    sign::{Signer, SigningKey, public_key_to_spki},
};
use rustls_pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
    SubjectPublicKeyInfoDer, alg_id,
};
use sec1::EcPrivateKey;
use sha2::{Digest, Sha256, Sha384, Sha512};

use crate::der;

/// Length of a field element, in bytes.
const FIELD_BYTES: usize = 66;
const SECP521R1: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.35");

/// The algorithms for certificate signatures, one per hash function.
pub(crate) static SIGNATURES: [&dyn SignatureVerificationAlgorithm; 3] =
    [&P521_SHA512, &P521_SHA384, &P521_SHA256];
/// The signature in handshakes.
pub(crate) static HANDSHAKE: [&dyn SignatureVerificationAlgorithm; 1] = [&P521_SHA512];

static P521_SHA512: Algorithm =
    Algorithm { signature: alg_id::ECDSA_SHA512, hash: |text| Sha512::digest(text).to_vec() };
static P521_SHA384: Algorithm =
    Algorithm { signature: alg_id::ECDSA_SHA384, hash: |text| Sha384::digest(text).to_vec() };
static P521_SHA256: Algorithm =
    Algorithm { signature: alg_id::ECDSA_SHA256, hash: |text| Sha256::digest(text).to_vec() };

#[derive(Debug)]
struct Algorithm {
    signature: AlgorithmIdentifier,
    hash: fn(&[u8]) -> Vec<u8>,
}

impl SignatureVerificationAlgorithm for Algorithm {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let key = VerifyingKey::from_sec1_bytes(key).map_err(|_| InvalidSignature)?;
        let signature = Signature::from_der(signature).map_err(|_| InvalidSignature)?;
        let hash = padded(&(self.hash)(message)).ok_or(InvalidSignature)?;
        key.verify_prehash(&hash, &signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P521
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}

/// Pads a number to the length of a field element; `None` if it is too long.
fn padded(number: &[u8]) -> Option<[u8; FIELD_BYTES]> {
    let mut bytes = [0; FIELD_BYTES];
    bytes[FIELD_BYTES.checked_sub(number.len())?..].copy_from_slice(number);
    Some(bytes)
}

/// The private key in a file, if it belongs to this curve.
pub(crate) fn signing_key(key: &PrivateKeyDer<'_>) -> Option<Arc<dyn SigningKey>> {
    let (outer_curve, sec1) = match key {
        PrivateKeyDer::Sec1(key) => (None, key.secret_sec1_der()),
        PrivateKeyDer::Pkcs8(key) => {
            let info: PrivateKeyInfo<'_> = der::decode(key.secret_pkcs8_der())?;
            (Some(info.algorithm.parameters_oid().ok()?), info.private_key)
        }
        _ => return None,
    };
    let key: EcPrivateKey<'_> = der::decode(sec1)?;
    outer_curve.or_else(|| key.parameters?.named_curve()).filter(|curve| *curve == SECP521R1)?;
    Some(Arc::new(Key { secret: Arc::new(Secret::from_slice(&padded(key.private_key)?).ok()?) }))
}

#[derive(Clone)]
struct Key {
    secret: Arc<Secret>,
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(P-521)")
    }
}

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let is_offered = offered.contains(&SignatureScheme::ECDSA_NISTP521_SHA512);
        is_offered.then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        let public = VerifyingKey::from(&*self.secret).to_encoded_point(false);
        Some(public_key_to_spki(&alg_id::ECDSA_P521, public.as_bytes()))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature: Signature =
            self.secret.try_sign(message).map_err(|error| Error::General(error.to_string()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}
