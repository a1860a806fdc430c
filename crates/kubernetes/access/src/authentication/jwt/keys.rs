//! The public keys of an issuer. They are fetched when they are needed, so the issuer can run in the cluster itself.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, Instant},
};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use kube_json::Value;
use kube_model::object::{list, text};
use os::IgnorePoison;
use rustls::ClientConfig;
use signing::{KeyType, PublicKey};
use telemetry::log;

use crate::{
    authentication::signed_token::SignedToken,
    outbound::{Egress, Endpoint, Route},
};

/// Minimum time between two fetches, because any client can trigger one with a token that names an unknown key.
const PAUSE: Duration = Duration::from_secs(1);
/// Keys older than this are fetched again, so that a key that the issuer has withdrawn stops working.
const AGE_MAX: Duration = Duration::from_secs(600);

pub(super) struct Keys {
    issuer: String,
    discovery_url: String,
    tls: Arc<ClientConfig>,
    egress: Egress,
    route: Route,
    known: Mutex<Known>,
    /// Held during a fetch.
    fetching: tokio::sync::Mutex<()>,
}

#[derive(Clone, Default)]
struct Known {
    /// The keys, each with its key ID.
    keys: Arc<[(String, PublicKey)]>,
    /// When the last fetch began or ended.
    asked: Option<Instant>,
}

impl Known {
    fn is_older(&self, age: Duration) -> bool {
        self.asked.is_none_or(|asked| asked.elapsed() >= age)
    }

    fn have_signed(&self, token: &SignedToken<'_>) -> bool {
        let mut named = self.keys.iter().filter(|(id, _)| token.key_id().is_none_or(|wanted| wanted == id));
        named.any(|(_, key)| token.is_signed_by(key))
    }
}

impl Keys {
    pub(super) fn new(
        issuer: &str,
        discovery_url: String,
        tls: Arc<ClientConfig>,
        egress: Egress,
        route: Route,
    ) -> Keys {
        let issuer = issuer.to_owned();
        Keys {
            issuer,
            discovery_url,
            tls,
            egress,
            route,
            known: Mutex::default(),
            fetching: Default::default(),
        }
    }

    /// Uses the keys of `old` until they can be fetched, if it has the same source.
    pub(super) fn take_over(&self, old: &Keys) {
        if (&old.issuer, &old.discovery_url) == (&self.issuer, &self.discovery_url) {
            self.known().keys = Arc::clone(&old.known().keys);
        }
    }

    /// Whether one of the keys has signed a token.
    pub(super) async fn have_signed(&self, token: &SignedToken<'_>) -> bool {
        // Signatures are verified on a copy, outside the lock.
        let known = self.known().clone();
        // While one request refreshes stale keys, other requests keep using them.
        if !known.is_older(AGE_MAX) && known.have_signed(token) {
            return true;
        }
        let _guard = self.fetching.lock().await;
        if self.known().is_older(PAUSE) {
            self.known().asked = Some(Instant::now());
            match self.fetch().await {
                Ok(keys) => self.known().keys = keys,
                Err(why) => log!(Warn, "the keys of an issuer cannot be fetched", "error" => why),
            }
            self.known().asked = Some(Instant::now());
        }
        let known = self.known().clone();
        known.have_signed(token)
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().ignore_poison()
    }

    async fn get(&self, url: &str) -> Result<Value, String> {
        Endpoint::document(url, &self.tls, &self.egress, &self.route).await
    }

    async fn fetch(&self) -> Result<Arc<[(String, PublicKey)]>, String> {
        let document = self.get(&self.discovery_url).await?;
        let named = text(&document, "issuer");
        let url = text(&document, "jwks_uri");
        if named != self.issuer {
            return Err(format!("the discovery document of {:?} names the issuer {named:?}", self.issuer));
        }
        if !url.starts_with("https://") {
            return Err(format!(
                "the keys of {named:?} are at {url:?}; this URL must use HTTPS to prevent tampering in transit"
            ));
        }
        let keys = self.get(url).await?;
        // A key of an unknown type must not make the other keys unusable.
        Ok(list(&keys, "keys")
            .iter()
            .filter_map(|own| Some((text(own, "kid").to_owned(), web_key(own)?)))
            .collect())
    }
}

/// Reads a JSON Web Key (RFC 7518, 6).
fn web_key(key: &Value) -> Option<PublicKey> {
    const UNCOMPRESSED: u8 = 4;
    let bytes = |name: &str| URL_SAFE_NO_PAD.decode(key[name].as_str()?).ok();
    let key_type = match (text(key, "kty"), text(key, "crv")) {
        ("RSA", _) => return PublicKey::from_rsa_numbers(&bytes("n")?, &bytes("e")?),
        ("EC", "P-256") => KeyType::P256,
        ("EC", "P-384") => KeyType::P384,
        _ => return None,
    };
    Some(PublicKey { key_type, bytes: [vec![UNCOMPRESSED], bytes("x")?, bytes("y")?].concat() })
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn a_modulus_may_be_a_signed_number_and_a_secret_is_no_key() {
        let rsa = |modulus: &[u8]| {
            web_key(&json!({"kty": "RSA", "n": URL_SAFE_NO_PAD.encode(modulus), "e": "AQAB"}))
        };
        assert_eq!(rsa(&[0, 0x80, 1]).unwrap(), rsa(&[0x80, 1]).unwrap());
        assert_eq!(web_key(&json!({"kty": "oct", "k": "AQAB"})), None);
    }
}
