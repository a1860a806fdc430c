//! The compact form of a JSON Web Token (RFC 7515, 7.1).

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use kube_json::Value;
use signing::{Algorithm, PublicKey};

/// A token whose signature has not been verified.
pub(super) struct SignedToken<'a> {
    header: Value,
    /// Still encoded, so that a caller can check the signature first.
    claims: &'a str,
    /// The text that the signature covers.
    signed: &'a str,
    signature: Vec<u8>,
}

impl<'a> SignedToken<'a> {
    /// `None` if it is malformed, or demands an extension of the format: none is supported.
    pub(super) fn parse(token: &'a str) -> Option<SignedToken<'a>> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let header = object(header).filter(|header| header["crit"].is_null())?;
        Some(SignedToken { header, claims, signed, signature: URL_SAFE_NO_PAD.decode(signature).ok()? })
    }

    /// The name of the algorithm that the sender claims to have used.
    pub(super) fn algorithm(&self) -> &str {
        self.header["alg"].as_str().unwrap_or_default()
    }

    /// `None` if the token names no key.
    pub(super) fn key_id(&self) -> Option<&str> {
        self.header["kid"].as_str().filter(|id| !id.is_empty())
    }

    /// The claims. They prove nothing until a trusted key has verified the signature.
    pub(super) fn claims(&self) -> Option<Value> {
        object(self.claims)
    }

    pub(super) fn is_signed_by(&self, key: &PublicKey) -> bool {
        Algorithm::named(self.algorithm())
            .is_some_and(|algorithm| key.verifies(algorithm, self.signed.as_bytes(), &self.signature))
    }
}

fn object(part: &str) -> Option<Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok().filter(Value::is_object)
}

#[cfg(test)]
mod tests {
    use kube_json::json;
    use signing::PrivateKey;

    use super::*;

    #[test]
    fn only_the_signed_text_with_the_keys_algorithm_is_accepted() {
        let key = PrivateKey::from_der(
            &rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().serialize_der(),
            None,
        )
        .unwrap();
        let token = |header: Value| {
            let text = format!("{}.e30", URL_SAFE_NO_PAD.encode(header.to_string()));
            let signature = key.sign(Algorithm::named("ES256").unwrap(), text.as_bytes()).unwrap();
            format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature))
        };
        let is_valid =
            |token: &str| SignedToken::parse(token).is_some_and(|own| own.is_signed_by(&key.public()));
        let valid = token(json!({"alg": "ES256"}));
        assert!(is_valid(&valid));
        assert!(!is_valid(&valid.replace(".e30.", ".eyJhIjoxfQ.")));
        for header in [
            json!({"alg": "none"}),
            json!({"alg": "HS256"}),
            json!({"alg": "ES384"}),
            json!({}),
            json!({"alg": "ES256", "crit": ["x"]}),
        ] {
            assert!(!is_valid(&token(header.clone())), "{header}");
        }
    }
}
