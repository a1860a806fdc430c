//! Lets the JWT library verify signatures with `ring`, which the server already depends on.

use jsonwebtoken::{
    Algorithm, DecodingKey, DecodingKeyKind,
    crypto::{CryptoProvider, JwtVerifier, KeyUtils},
    errors::ErrorKind,
};
use ring::signature::{self as known, RsaPublicKeyComponents, UnparsedPublicKey};

/// No algorithm here uses a shared secret: a public key could be passed off as that secret.
pub(super) const ALGORITHMS: [Algorithm; 8] = {
    use Algorithm::*;
    [RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384]
};

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::InvalidAlgorithm.into()),
    verifier_factory: |algorithm, key| Ok(Box::new(Verifier(*algorithm, key.clone()))),
    key_utils: KeyUtils::new_unimplemented(),
};

pub(super) fn install() {
    // This fails only if a provider is already installed.
    let _ = PROVIDER.install_default();
}

struct Verifier(Algorithm, DecodingKey);

impl JwtVerifier for Verifier {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}

impl signature::Verifier<Vec<u8>> for Verifier {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> Result<(), signature::Error> {
        let rsa = |how| match self.1.kind() {
            DecodingKeyKind::RsaModulusExponent { n, e } => {
                // Some issuers write the modulus as a signed number.
                RsaPublicKeyComponents { n: n.strip_prefix(&[0]).unwrap_or(n), e: &e[..] }
                    .verify(how, message, signature)
                    .is_ok()
            }
            DecodingKeyKind::SecretOrDer(_) => false,
        };
        let curve = |how| {
            self.1
                .try_get_as_bytes()
                .is_ok_and(|point| UnparsedPublicKey::new(how, point).verify(message, signature).is_ok())
        };
        let is_valid = match self.0 {
            Algorithm::RS256 => rsa(&known::RSA_PKCS1_2048_8192_SHA256),
            Algorithm::RS384 => rsa(&known::RSA_PKCS1_2048_8192_SHA384),
            Algorithm::RS512 => rsa(&known::RSA_PKCS1_2048_8192_SHA512),
            Algorithm::PS256 => rsa(&known::RSA_PSS_2048_8192_SHA256),
            Algorithm::PS384 => rsa(&known::RSA_PSS_2048_8192_SHA384),
            Algorithm::PS512 => rsa(&known::RSA_PSS_2048_8192_SHA512),
            Algorithm::ES256 => curve(&known::ECDSA_P256_SHA256_FIXED),
            Algorithm::ES384 => curve(&known::ECDSA_P384_SHA384_FIXED),
            _ => false,
        };
        if is_valid { Ok(()) } else { Err(signature::Error::new()) }
    }
}
