//! The ECDSA that `ring` does not support: the curve P-521, on which etcd creates its own keys, and SHA-512 on the others.

use std::{fmt, sync::Arc};

use p521::ecdsa::{
    Signature, SigningKey as Secret, VerifyingKey,
    signature::{Signer as _, hazmat::PrehashVerifier},
};
use pkcs8::{ObjectIdentifier, PrivateKeyInfoRef};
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

/// Length of a field element of P-521, in bytes.
const FIELD_BYTES: usize = 66;
const SECP521R1: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.35");

/// The algorithms for certificate signatures.
pub(crate) static SIGNATURES: [&dyn SignatureVerificationAlgorithm; 5] = [
    &P521_SHA512,
    &Algorithm { signature: alg_id::ECDSA_SHA384, hash: hash::<Sha384>, ..P521_SHA512 },
    &Algorithm { signature: alg_id::ECDSA_SHA256, hash: hash::<Sha256>, ..P521_SHA512 },
    &Algorithm { curve: alg_id::ECDSA_P384, verify: on_p384, ..P521_SHA512 },
    &Algorithm { curve: alg_id::ECDSA_P256, verify: on_p256, ..P521_SHA512 },
];
/// The signature in handshakes.
pub(crate) static HANDSHAKE: [&dyn SignatureVerificationAlgorithm; 1] = [&P521_SHA512];

const P521_SHA512: Algorithm = Algorithm {
    curve: alg_id::ECDSA_P521,
    signature: alg_id::ECDSA_SHA512,
    hash: hash::<Sha512>,
    verify: on_p521,
};

type Verified = Result<(), p521::ecdsa::Error>;

#[derive(Debug)]
struct Algorithm {
    curve: AlgorithmIdentifier,
    signature: AlgorithmIdentifier,
    hash: fn(&[u8]) -> Vec<u8>,
    verify: fn(key: &[u8], hash: &[u8], signature: &[u8]) -> Verified,
}

impl SignatureVerificationAlgorithm for Algorithm {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        (self.verify)(key, &(self.hash)(message), signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.curve
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}

fn hash<D: Digest>(text: &[u8]) -> Vec<u8> {
    D::digest(text).to_vec()
}

fn on_p521(key: &[u8], hash: &[u8], signature: &[u8]) -> Verified {
    VerifyingKey::from_sec1_bytes(key)?.verify_prehash(hash, &Signature::from_der(signature)?)
}

fn on_p384(key: &[u8], hash: &[u8], signature: &[u8]) -> Verified {
    use p384::ecdsa::{Signature, VerifyingKey};
    VerifyingKey::from_sec1_bytes(key)?.verify_prehash(hash, &Signature::from_der(signature)?)
}

fn on_p256(key: &[u8], hash: &[u8], signature: &[u8]) -> Verified {
    use p256::ecdsa::{Signature, VerifyingKey};
    VerifyingKey::from_sec1_bytes(key)?.verify_prehash(hash, &Signature::from_der(signature)?)
}

/// Pads a number to the length of a field element; `None` if it is too long.
fn padded(number: &[u8]) -> Option<[u8; FIELD_BYTES]> {
    let mut bytes = [0; FIELD_BYTES];
    bytes[FIELD_BYTES.checked_sub(number.len())?..].copy_from_slice(number);
    Some(bytes)
}

/// The private key in a file, if it is on P-521.
pub(crate) fn signing_key(key: &PrivateKeyDer<'_>) -> Option<Arc<dyn SigningKey>> {
    let (outer_curve, sec1) = match key {
        PrivateKeyDer::Sec1(key) => (None, key.secret_sec1_der()),
        PrivateKeyDer::Pkcs8(key) => {
            let info: PrivateKeyInfoRef<'_> = der::decode(key.secret_pkcs8_der())?;
            (Some(info.algorithm.parameters_oid().ok()?), info.private_key.as_bytes())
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
        let public = VerifyingKey::from(&*self.secret).to_sec1_point(false);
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
