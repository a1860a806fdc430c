//! Keys that sign tokens and verify signatures.

use std::path::Path;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use crypto::digest::{SHA256, digest};
use kube_json::{Value, json};
use rcgen::PublicKeyData;
use rustls_pki_types::pem::{PemObject, SectionKind};
use signing::{Algorithm, KeyType, PrivateKey};

use super::signed_token::SignedToken;
use crate::files::{self, FileError};

const NOT_PEM: &str = "this is not PEM: expected base64 between BEGIN and END lines";
const KNOWN: &str =
    "only RSA keys of 2048 bits or more, and keys on the curves P-256 and P-384, can sign tokens";

/// A private key.
pub(super) struct Signer {
    private: PrivateKey,
    pub(super) public: PublicKey,
}

impl Signer {
    /// Reads the first private key in a file.
    pub(super) fn read(path: &Path) -> Result<Signer, FileError> {
        let key = tls::key(path).map_err(|error| match error {
            tls::FileError::Read(_, error) => FileError::new(path, error),
            tls::FileError::Content(_, why) => FileError::new(path, why),
        })?;
        Signer::new(key.secret_der()).ok_or_else(|| FileError::new(path, KNOWN))
    }

    /// The key that this server has created. It is created at the first start.
    pub(super) fn own(path: &Path) -> Result<Signer, FileError> {
        if files::own(path)?.is_none() {
            let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
                .map_err(|error| FileError::new(path, error))?;
            files::write(path, &key.serialize_pem(), 0o600)?;
        }
        Signer::read(path)
    }

    fn new(der: &[u8]) -> Option<Signer> {
        let private = PrivateKey::from_der(der, None)?;
        Some(Signer { public: PublicKey::new(private.public())?, private })
    }

    /// `None` when the system's random number generator fails.
    pub(super) fn sign(&self, text: &[u8]) -> Option<Vec<u8>> {
        self.private.sign(Algorithm::named(self.public.algorithm)?, text)
    }
}

/// A public key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PublicKey {
    key: signing::PublicKey,
    /// The only algorithm that Kubernetes uses with such a key, as the header of a token names it.
    pub(super) algorithm: &'static str,
    in_certificates: &'static rcgen::SignatureAlgorithm,
}

impl PublicKeyData for PublicKey {
    fn der_bytes(&self) -> &[u8] {
        &self.key.bytes
    }

    fn algorithm(&self) -> &'static rcgen::SignatureAlgorithm {
        self.in_certificates
    }
}

impl PublicKey {
    fn new(key: signing::PublicKey) -> Option<PublicKey> {
        let (algorithm, in_certificates) = match key.key_type {
            KeyType::Rsa => ("RS256", &rcgen::PKCS_RSA_SHA256),
            KeyType::P256 => ("ES256", &rcgen::PKCS_ECDSA_P256_SHA256),
            KeyType::P384 => ("ES384", &rcgen::PKCS_ECDSA_P384_SHA384),
            KeyType::Ed25519 => return None,
        };
        Some(PublicKey { key, algorithm, in_certificates })
    }

    pub(super) fn has_signed(&self, token: &SignedToken<'_>) -> bool {
        token.algorithm() == self.algorithm && token.is_signed_by(&self.key)
    }

    /// The key ID in tokens. As in Kubernetes, it is the hash of the key's `SubjectPublicKeyInfo`.
    pub(super) fn id(&self) -> String {
        URL_SAFE_NO_PAD.encode(digest(&SHA256, &self.subject_public_key_info()))
    }

    /// The key as a JSON Web Key (RFC 7518, 6).
    pub(super) fn web_key(&self) -> Option<Value> {
        let text = |bytes: &[u8]| Value::from(URL_SAFE_NO_PAD.encode(bytes));
        let mut key = json!({"use": "sig", "kid": self.id(), "alg": self.algorithm});
        if self.key.key_type == KeyType::Rsa {
            key["kty"] = "RSA".into();
            [key["n"], key["e"]] = self.key.rsa_numbers()?.map(text);
        } else {
            // The first byte says that the point is not compressed.
            let (x, y) = self.key.bytes.get(1..)?.split_at_checked(self.key.bytes.len() / 2)?;
            (key["kty"], key["crv"]) = ("EC".into(), format!("P-{}", x.len() * 8).into());
            [key["x"], key["y"]] = [x, y].map(text);
        }
        Some(key)
    }
}

/// Reads all keys in a file. It can contain public keys, certificates and private keys.
///
/// # Errors
/// When the file has no key, or has an unusable key.
pub(super) fn public_keys(path: &Path) -> Result<Vec<PublicKey>, FileError> {
    let wrong = |why: String| FileError::new(path, why);
    // Keys that were copied from a YAML file are indented.
    let text = files::text(path)?.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    let mut keys = Vec::new();
    for section in <(SectionKind, Vec<u8>)>::pem_slice_iter(text.as_bytes()) {
        // The library's error may contain the key.
        let (kind, der) = section.map_err(|_| wrong(NOT_PEM.to_owned()))?;
        let key = match kind {
            SectionKind::PublicKey | SectionKind::Certificate => {
                signing::PublicKey::from_der(&der).and_then(PublicKey::new)
            }
            SectionKind::PrivateKey | SectionKind::RsaPrivateKey | SectionKind::EcPrivateKey => {
                Signer::new(&der).map(|key| key.public)
            }
            _ => continue,
        };
        keys.push(key.ok_or_else(|| wrong(format!("a key cannot be used: {KNOWN}")))?);
    }
    if keys.is_empty() { Err(wrong("there is no key and no certificate in it".to_owned())) } else { Ok(keys) }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// An RSA key of 2048 bits, created by openssl.
    const RSA_KEY: &str = include_str!("testdata/rsa.key");
    const EC_KEY: &str = include_str!("testdata/ec.key");

    #[test]
    fn keys_of_all_forms_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let certificate = rcgen::CertificateParams::default().self_signed(&pair).unwrap().pem();
        let longer = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap();
        for (secret, public) in [
            (longer.serialize_pem(), longer.public_key_pem()),
            (pair.serialize_pem(), certificate),
            (pair.serialize_pem(), pair.public_key_pem()),
            (RSA_KEY.to_owned(), RSA_KEY.to_owned()),
            (EC_KEY.to_owned(), EC_KEY.to_owned()),
        ] {
            let path = dir.path().join("key");
            fs::write(&path, secret).unwrap();
            let signer = Signer::read(&path).unwrap();
            // Some editors save files with these line endings.
            fs::write(&path, public.replace('\n', "\r\n")).unwrap();
            let keys = public_keys(&path).unwrap();
            assert_eq!(keys, std::slice::from_ref(&signer.public));
            let header = |name: &str| URL_SAFE_NO_PAD.encode(json!({"alg": name}).to_string());
            let name = signer.public.algorithm;
            let signature = signer.sign(format!("{}.text", header(name)).as_bytes()).unwrap();
            let is_valid = |name: &str, claims: &str| {
                let token = format!("{}.{claims}.{}", header(name), URL_SAFE_NO_PAD.encode(&signature));
                keys[0].has_signed(&SignedToken::parse(&token).unwrap())
            };
            assert!(is_valid(name, "text"));
            assert!(!is_valid(name, "other") && !is_valid("none", "text"));
        }
    }

    #[test]
    fn a_key_without_line_ends_is_not_shown_in_the_error() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        fs::write(&path, EC_KEY.replace('\n', "\r")).unwrap();
        assert!(Signer::read(&path).is_ok());
        fs::write(&path, EC_KEY.trim().replace('\n', " ")).unwrap();
        let errors = [Signer::read(&path).err().unwrap(), public_keys(&path).unwrap_err()];
        for error in errors.map(|error| error.to_string()) {
            assert!(EC_KEY.lines().skip(1).all(|line| !error.contains(line)), "{error}");
        }
    }

    #[test]
    fn files_without_a_usable_key_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        let wrong = |text: &str| {
            fs::write(&path, text).unwrap();
            public_keys(&path).unwrap_err().to_string()
        };
        assert!(wrong("").contains("no key and no certificate"));
        assert!(
            wrong("-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n").contains("only RSA keys")
        );
        assert!(
            wrong(&rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap().serialize_pem())
                .contains(KNOWN)
        );
        assert!(public_keys(&dir.path().join("none")).is_err());
    }
}
