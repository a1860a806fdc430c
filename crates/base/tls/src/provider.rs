//! The cryptography for TLS: the provider's algorithms plus the curve P-521.

use std::sync::{Arc, LazyLock};

use rustls::{
    Error, SignatureScheme,
    crypto::{CryptoProvider, KeyProvider, WebPkiSupportedAlgorithms},
    sign::SigningKey,
};
use rustls_pki_types::PrivateKeyDer;

use crate::curve;

/// The cryptography for all connections.
pub fn provider() -> CryptoProvider {
    CryptoProvider {
        signature_verification_algorithms: *ALGORITHMS,
        key_provider: &Keys,
        ..crypto::tls_provider()
    }
}

/// The supported signatures.
pub(crate) static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| {
    let provided = crypto::tls_provider().signature_verification_algorithms;
    let mut mapping = provided.mapping.to_vec();
    mapping.push((SignatureScheme::ECDSA_NISTP521_SHA512, &curve::HANDSHAKE));
    WebPkiSupportedAlgorithms {
        all: [provided.all, &curve::SIGNATURES].concat().leak(),
        mapping: mapping.leak(),
    }
});

#[derive(Debug)]
struct Keys;

impl KeyProvider for Keys {
    fn load_private_key(&self, key: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        match curve::signing_key(&key) {
            Some(key) => Ok(key),
            None => crypto::signing_key(&key),
        }
    }
}
