//! The provider of cryptography. No other crate of Mainstay names it.
//!
//! It is `ring`, which the published crates have always used, and which builds quickly. `ring` has no post-quantum key
//! exchange, so that comes from `ml-kem`. Neither is validated under FIPS 140.

mod hybrid;

pub use ring::{aead, digest, hkdf, hmac, pbkdf2, rand, signature};
use rustls::crypto::CryptoProvider;
pub use rustls::crypto::ring::sign::any_supported_type as signing_key;

/// The algorithms for TLS. X25519MLKEM768 is the first key exchange, as in Go.
pub fn tls_provider() -> CryptoProvider {
    let mut provider = rustls::crypto::ring::default_provider();
    provider.kx_groups.insert(0, &hybrid::X25519MlKem768);
    provider
}
