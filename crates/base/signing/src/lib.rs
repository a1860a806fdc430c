//! The keys and signatures of JSON web tokens, for etcd's users, Kubernetes' service accounts and OpenID Connect.
//!
//! `ring` computes the signatures, and the RustCrypto crates parse the keys. Callers read the claims
//! themselves, because etcd and Kubernetes accept different formats.

use crypto::{
    rand::SystemRandom,
    signature::{
        self as known, EcdsaKeyPair, Ed25519KeyPair, KeyPair, RsaEncoding, RsaKeyPair, UnparsedPublicKey,
        VerificationAlgorithm,
    },
};
use pkcs8::{
    ObjectIdentifier, PrivateKeyInfoRef, SubjectPublicKeyInfoRef,
    der::{Decode, Encode, SliceReader, asn1::UintRef},
};

const RSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");
const EC: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
const P256: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.3.1.7");
const P384: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.34");
const ED25519: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");

/// The type of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyType {
    /// RSA, with 2048 bits or more.
    Rsa,
    /// ECDSA on the curve P-256.
    P256,
    /// ECDSA on the curve P-384.
    P384,
    /// Ed25519.
    Ed25519,
}

/// A signature algorithm (RFC 7518, 3.1).
#[derive(Clone, Copy, Debug)]
pub struct Algorithm {
    /// The type of key that the algorithm requires.
    pub key_type: KeyType,
    verification: &'static dyn VerificationAlgorithm,
    padding: Option<&'static dyn RsaEncoding>,
}

impl Algorithm {
    /// The algorithm that the header of a token names.
    pub fn named(name: &str) -> Option<Algorithm> {
        let rsa = |verification, padding| Algorithm {
            key_type: KeyType::Rsa,
            verification,
            padding: Some(padding),
        };
        let curve = |key_type, verification| Algorithm { key_type, verification, padding: None };
        Some(match name {
            "RS256" => rsa(&known::RSA_PKCS1_2048_8192_SHA256, &known::RSA_PKCS1_SHA256),
            "RS384" => rsa(&known::RSA_PKCS1_2048_8192_SHA384, &known::RSA_PKCS1_SHA384),
            "RS512" => rsa(&known::RSA_PKCS1_2048_8192_SHA512, &known::RSA_PKCS1_SHA512),
            "PS256" => rsa(&known::RSA_PSS_2048_8192_SHA256, &known::RSA_PSS_SHA256),
            "PS384" => rsa(&known::RSA_PSS_2048_8192_SHA384, &known::RSA_PSS_SHA384),
            "PS512" => rsa(&known::RSA_PSS_2048_8192_SHA512, &known::RSA_PSS_SHA512),
            "ES256" => curve(KeyType::P256, &known::ECDSA_P256_SHA256_FIXED),
            "ES384" => curve(KeyType::P384, &known::ECDSA_P384_SHA384_FIXED),
            "EdDSA" => curve(KeyType::Ed25519, &known::ED25519),
            _ => return None,
        })
    }
}

/// A key that verifies signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey {
    /// Its type.
    pub key_type: KeyType,
    /// The key's bit string, as stored in a certificate.
    pub bytes: Vec<u8>,
}

impl PublicKey {
    /// Reads a `SubjectPublicKeyInfo`, a certificate, or an RSA key in PKCS #1.
    pub fn from_der(der: &[u8]) -> Option<PublicKey> {
        if pkcs1::RsaPublicKeyRef::from_der(der).is_ok() {
            return Some(PublicKey { key_type: KeyType::Rsa, bytes: der.to_vec() });
        }
        let first = |der| SubjectPublicKeyInfoRef::decode(&mut SliceReader::new(der).ok()?).ok();
        // In a certificate, the key follows the subject.
        let info = first(der).or_else(|| first(tls::der::element(tls::der::from_subject(der)?)?.2))?;
        let key_type = match (info.algorithm.oid, info.algorithm.parameters_oid().ok()) {
            (RSA, _) => KeyType::Rsa,
            (EC, Some(P256)) => KeyType::P256,
            (EC, Some(P384)) => KeyType::P384,
            (ED25519, _) => KeyType::Ed25519,
            _ => return None,
        };
        Some(PublicKey { key_type, bytes: info.subject_public_key.as_bytes()?.to_vec() })
    }

    /// An RSA key from its big-endian numbers, which may have leading zeros.
    pub fn from_rsa_numbers(modulus: &[u8], exponent: &[u8]) -> Option<PublicKey> {
        let key = pkcs1::RsaPublicKeyRef {
            modulus: UintRef::new(modulus).ok()?,
            public_exponent: UintRef::new(exponent).ok()?,
        };
        Some(PublicKey { key_type: KeyType::Rsa, bytes: to_der(&key)? })
    }

    /// The modulus and the exponent of an RSA key, without leading zeros.
    pub fn rsa_numbers(&self) -> Option<[&[u8]; 2]> {
        let key = pkcs1::RsaPublicKeyRef::from_der(&self.bytes).ok()?;
        Some([key.modulus.as_bytes(), key.public_exponent.as_bytes()])
    }

    /// Whether the signature was made with the private half of this key.
    pub fn verifies(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        algorithm.key_type == self.key_type
            && UnparsedPublicKey::new(algorithm.verification, &self.bytes).verify(message, signature).is_ok()
    }
}

/// A key that signs.
#[derive(Debug)]
pub struct PrivateKey(Box<Pair>);

#[derive(Debug)]
enum Pair {
    Rsa(RsaKeyPair),
    Curve(KeyType, EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

impl PrivateKey {
    /// Reads PKCS #8, PKCS #1 or SEC1. `public` is used if an elliptic curve key lacks its public half.
    pub fn from_der(der: &[u8], public: Option<&PublicKey>) -> Option<PrivateKey> {
        let rsa = RsaKeyPair::from_der(der).or_else(|_| RsaKeyPair::from_pkcs8(der)).map(Pair::Rsa);
        let pair = rsa.or_else(|_| Ed25519KeyPair::from_pkcs8_maybe_unchecked(der).map(Pair::Ed25519));
        pair.ok().or_else(|| on_curve(der, public)).map(|pair| PrivateKey(Box::new(pair)))
    }

    /// The matching public key.
    pub fn public(&self) -> PublicKey {
        let (key_type, bytes) = match &*self.0 {
            Pair::Rsa(pair) => (KeyType::Rsa, pair.public_key().as_ref()),
            Pair::Curve(key_type, pair) => (*key_type, pair.public_key().as_ref()),
            Pair::Ed25519(pair) => (KeyType::Ed25519, pair.public_key().as_ref()),
        };
        PublicKey { key_type, bytes: bytes.to_vec() }
    }

    /// The algorithm must match the type of the key. `None` when the system provides no random numbers.
    pub fn sign(&self, algorithm: Algorithm, message: &[u8]) -> Option<Vec<u8>> {
        let random = SystemRandom::new();
        match &*self.0 {
            Pair::Rsa(pair) => {
                let mut signature = vec![0; pair.public().modulus_len()];
                pair.sign(algorithm.padding?, &random, message, &mut signature).ok().map(|()| signature)
            }
            Pair::Curve(_, pair) => Some(pair.sign(&random, message).ok()?.as_ref().to_vec()),
            Pair::Ed25519(pair) => Some(pair.sign(message).as_ref().to_vec()),
        }
    }
}

/// Rewrites an elliptic curve key from PKCS #8 to SEC1, which then names the curve itself.
pub fn to_sec1(der: &[u8]) -> Option<Vec<u8>> {
    let info = PrivateKeyInfoRef::from_der(der).ok().filter(|info| info.algorithm.oid == EC)?;
    let mut key = sec1::EcPrivateKey::from_der(info.private_key.as_bytes()).ok()?;
    key.parameters = Some(sec1::EcParameters::NamedCurve(info.algorithm.parameters_oid().ok()?));
    to_der(&key)
}

fn to_der(value: &impl Encode) -> Option<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(value.encoded_len().ok()?).ok()?];
    value.encode_to_slice(&mut bytes).ok()?;
    Some(bytes)
}

fn on_curve(der: &[u8], public: Option<&PublicKey>) -> Option<Pair> {
    let wrapped = PrivateKeyInfoRef::from_der(der).ok().filter(|info| info.algorithm.oid == EC);
    let key = sec1::EcPrivateKey::from_der(wrapped.map_or(der, |info| info.private_key.as_bytes())).ok()?;
    let point = key.public_key.or(public.map(|public| &public.bytes[..]))?;
    // A point is a format byte and two coordinates. `ring` checks that it matches the secret on that curve.
    let length = point.len() / 2;
    let (key_type, algorithm) = match length {
        32 => (KeyType::P256, &known::ECDSA_P256_SHA256_FIXED_SIGNING),
        48 => (KeyType::P384, &known::ECDSA_P384_SHA384_FIXED_SIGNING),
        _ => return None,
    };
    // Old versions of OpenSSL leave out leading zeros.
    let secret = [&vec![0; length.checked_sub(key.private_key.len())?][..], key.private_key].concat();
    let pair = EcdsaKeyPair::from_private_key_and_public_key(algorithm, &secret, point, &SystemRandom::new());
    pair.ok().map(|pair| Pair::Curve(key_type, pair))
}
