//! The provider of cryptography. No other crate of Mainstay names it.
//!
//! It is `ring`, which the published crates have always used, and which builds quickly. `ring` has no post-quantum key
//! exchange, so that comes from `ml-kem`. Neither is validated under FIPS 140.

mod hybrid;

pub use ring::{aead, digest, hkdf, hmac, pbkdf2, rand, signature};
pub use rustls::crypto::ring::sign::any_supported_type as signing_key;
use rustls::crypto::{CryptoProvider, ring::kx_group};

/// The algorithms for TLS. X25519MLKEM768 is the first key exchange, unless `GODEBUG` has `tlsmlkem=0`, as in Go. Its
/// key share makes the first message span two packets, which some firewalls drop.
pub fn tls_provider() -> CryptoProvider {
    provider_for(&std::env::var_os("GODEBUG").unwrap_or_default().to_string_lossy())
}

fn provider_for(godebug: &str) -> CryptoProvider {
    #[expect(deprecated, reason = "it lacks a post-quantum key exchange, which is added here")]
    let mut provider = rustls::crypto::ring::default_provider();
    // The library would begin with the slowest.
    provider.kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    if godebug.rsplit(',').find_map(|setting| setting.strip_prefix("tlsmlkem=")) != Some("0") {
        provider.kx_groups.insert(0, &hybrid::X25519MlKem768);
    }
    provider
}

#[cfg(test)]
mod tests {
    use rustls::NamedGroup;

    use super::*;

    #[test]
    fn the_last_setting_decides_about_the_hybrid() {
        for (godebug, first) in [
            ("", NamedGroup::X25519MLKEM768),
            ("tlsmlkem=0", NamedGroup::X25519),
            ("http2client=0,tlsmlkem=1,tlsmlkem=0,x=1", NamedGroup::X25519),
            ("tlsmlkem=0,tlsmlkem=1", NamedGroup::X25519MLKEM768),
            ("tlssecpmlkem=0", NamedGroup::X25519MLKEM768),
        ] {
            assert_eq!(provider_for(godebug).kx_groups[0].name(), first, "{godebug}");
        }
    }
}
