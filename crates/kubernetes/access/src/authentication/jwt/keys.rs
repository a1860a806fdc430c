//! The public keys of an issuer. They are fetched when they are needed, so the issuer can run in the cluster itself.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use jsonwebtoken::{DecodingKey, Validation, jwk::Jwk};
use kube_model::object::{list, text};
use rustls::ClientConfig;
use serde_json::Value;
use telemetry::log;

use super::signatures;
use crate::outbound::Endpoint;

/// Minimum time between two fetches, because any client can trigger one with a token that names an unknown key.
const PAUSE: Duration = Duration::from_secs(1);
/// Keys older than this are fetched again, so that a key that the issuer has withdrawn stops working.
const AGE_MAX: Duration = Duration::from_secs(600);

pub(super) struct Keys {
    issuer: String,
    discovery: Endpoint,
    tls: Arc<ClientConfig>,
    known: Mutex<Known>,
    /// Held during a fetch.
    fetching: tokio::sync::Mutex<()>,
}

#[derive(Clone, Default)]
struct Known {
    /// The keys, each with its key ID.
    keys: Arc<[(String, DecodingKey)]>,
    /// When the last fetch began or ended.
    asked: Option<Instant>,
}

impl Known {
    fn is_older(&self, age: Duration) -> bool {
        self.asked.is_none_or(|asked| asked.elapsed() >= age)
    }

    fn with_id(&self, id: Option<&str>) -> impl Iterator<Item = &DecodingKey> {
        self.keys
            .iter()
            .filter(move |(own, _)| id.is_none_or(|id| id.is_empty() || id == own))
            .map(|(_, key)| key)
    }
}

impl Keys {
    pub(super) fn new(issuer: &str, discovery: &str, tls: Arc<ClientConfig>) -> Result<Keys, String> {
        signatures::install();
        let discovery = Endpoint::new(discovery, Arc::clone(&tls))?;
        Ok(Keys {
            issuer: issuer.to_owned(),
            discovery,
            tls,
            known: Mutex::default(),
            fetching: tokio::sync::Mutex::default(),
        })
    }

    /// The claims of a token that one of the keys has signed.
    pub(super) async fn verify(
        &self,
        token: &str,
        id: Option<&str>,
        validation: &Validation,
    ) -> Option<Value> {
        let verify = |known: &Known| {
            known
                .with_id(id)
                .find_map(|key| jsonwebtoken::decode(token, key, validation).ok())
                .map(|data| data.claims)
        };
        // Signatures are verified on a copy, outside the lock.
        let known = self.known().clone();
        // While one request refreshes stale keys, other requests keep using them.
        if let Some(claims) = verify(&known).filter(|_| !known.is_older(AGE_MAX)) {
            return Some(claims);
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
        verify(&known)
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn fetch(&self) -> Result<Arc<[(String, DecodingKey)]>, String> {
        let document = self.discovery.call(None).await?;
        let (named, url) = (text(&document, "issuer"), text(&document, "jwks_uri"));
        if named != self.issuer {
            return Err(format!("the discovery document of {:?} names the issuer {named:?}", self.issuer));
        }
        if !url.starts_with("https://") {
            return Err(format!(
                "the keys of {named:?} are at {url:?}; this URL must use HTTPS to prevent tampering in transit"
            ));
        }
        let keys = Endpoint::new(url, Arc::clone(&self.tls))?.call(None).await?;
        // A key of an unknown type must not make the other keys unusable.
        let read =
            |own: &Value| DecodingKey::from_jwk(&serde_json::from_value::<Jwk>(own.clone()).ok()?).ok();
        Ok(list(&keys, "keys")
            .iter()
            .filter_map(|own| Some((text(own, "kid").to_owned(), read(own)?)))
            .collect())
    }
}
