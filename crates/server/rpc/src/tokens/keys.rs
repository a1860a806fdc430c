//! Keys for signing tokens, from the files that etcd accepts.

use crypto::hmac;
use signing::{Algorithm, KeyType, PrivateKey, PublicKey};

/// Keys for signed tokens: the contents of the files.
#[derive(Clone, Debug, Default)]
pub struct SigningKeys {
    /// `pub-key`.
    pub public: Option<Vec<u8>>,
    /// `priv-key`. For HS methods, this is the secret itself.
    pub private: Option<Vec<u8>>,
}

/// Why the keys are unusable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The method is unknown.
    #[error("auth: invalid auth options")]
    Method,
    /// A method that etcd has, but Mainstay does not support.
    #[error("auth: sign-method {0} is not supported")]
    Unsupported(String),
    /// A key is missing. HS methods need the private key.
    #[error("auth: missing key data")]
    Missing,
    /// The two keys do not belong together.
    #[error("auth: public and private keys don't match")]
    Mismatch,
    /// A file does not contain a key for the method.
    #[error("auth: {0} holds no key for sign-method {1}")]
    NoKey(&'static str, String),
}

/// The keys for one method.
pub(super) enum Key {
    Shared(hmac::Key),
    /// Without a private key, tokens can only be verified.
    Pair(Algorithm, PublicKey, Option<PrivateKey>),
}

impl Key {
    /// Loads the keys for a method, which is named as in tokens.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub(super) fn new(method: &str, keys: &SigningKeys) -> Result<Key, KeyError> {
        match method {
            "HS256" => hmac_key(hmac::HMAC_SHA256, keys),
            "HS384" => hmac_key(hmac::HMAC_SHA384, keys),
            "HS512" => hmac_key(hmac::HMAC_SHA512, keys),
            "ES512" | "none" => Err(KeyError::Unsupported(method.into())),
            _ => pair(method, keys),
        }
    }

    /// Whether tokens can be signed, not only verified.
    pub(super) fn signs(&self) -> bool {
        !matches!(self, Key::Pair(.., None))
    }

    /// Whether signing is slow.
    pub(super) fn signs_slowly(&self) -> bool {
        matches!(self, Key::Pair(Algorithm { key_type: KeyType::Rsa, .. }, _, Some(_)))
    }

    /// The signature of a message; `None` without a secret, or when the system provides no random numbers.
    pub(super) fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        match self {
            Key::Shared(key) => Some(hmac::sign(key, message).as_ref().to_vec()),
            Key::Pair(algorithm, _, private) => private.as_ref()?.sign(*algorithm, message),
        }
    }

    /// Whether the signature was made with this key.
    pub(super) fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        match self {
            Key::Shared(key) => hmac::verify(key, message, signature).is_ok(),
            Key::Pair(algorithm, public, _) => public.verifies(*algorithm, message, signature),
        }
    }
}

fn hmac_key(algorithm: hmac::Algorithm, keys: &SigningKeys) -> Result<Key, KeyError> {
    let secret = keys.private.as_deref().filter(|secret| !secret.is_empty()).ok_or(KeyError::Missing)?;
    Ok(Key::Shared(hmac::Key::new(algorithm, secret)))
}

fn pair(method: &str, keys: &SigningKeys) -> Result<Key, KeyError> {
    let algorithm = Algorithm::named(method).ok_or(KeyError::Method)?;
    let fits = |key: &PublicKey| key.key_type == algorithm.key_type;
    let given = der_of(keys.public.as_ref(), "pub-key", method, |der| PublicKey::from_der(der).filter(fits))?;
    let private = der_of(keys.private.as_ref(), "priv-key", method, |der| {
        PrivateKey::from_der(der, given.as_ref()).filter(|key| fits(&key.public()))
    })?;
    match (private.as_ref().map(PrivateKey::public), given) {
        (Some(own), Some(given)) if own != given => Err(KeyError::Mismatch),
        (own, given) => Ok(Key::Pair(algorithm, own.or(given).ok_or(KeyError::Missing)?, private)),
    }
}

/// The DER data in a file. An empty file counts as absent.
fn der_of<T>(
    file: Option<&Vec<u8>>,
    option: &'static str,
    method: &str,
    parse: impl FnOnce(&[u8]) -> Option<T>,
) -> Result<Option<T>, KeyError> {
    let Some(file) = file.filter(|file| !file.is_empty()) else { return Ok(None) };
    let parsed = first_block(file).and_then(|der| parse(&der));
    parsed.map(Some).ok_or_else(|| KeyError::NoKey(option, method.into()))
}

/// The content of the first block of a PEM file, whatever its label, as in Go. A block with headers is refused, because
/// only encrypted blocks have them.
fn first_block(text: &[u8]) -> Option<Vec<u8>> {
    pem::parse(text).ok().filter(|block| block.headers().iter().next().is_none()).map(pem::Pem::into_contents)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_block_is_used() {
        let text = b"x\n-----BEGIN A B-----\r\nAQID\r\nBA==\r\n-----END A B-----\n-----BEGIN C-----\nBQ==\n-----END C-----\n";
        assert_eq!(first_block(text), Some(vec![1, 2, 3, 4]));
        for wrong in [
            &b""[..],
            b"-----BEGIN A-----",
            b"-----BEGIN A-----\nAQID\n-----END B-----",
            b"-----BEGIN A-----\n?\n-----END A-----",
            b"-----BEGIN A-----\nProc-Type: 4,ENCRYPTED\n\nAQID\n-----END A-----",
            b"\xff",
        ] {
            assert_eq!(first_block(wrong), None);
        }
    }
}
