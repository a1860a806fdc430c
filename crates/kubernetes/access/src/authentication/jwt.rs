//! OpenID Connect tokens, and other JSON Web Tokens whose issuer publishes its keys the same way.

mod config;
mod keys;
mod mapping;

use std::sync::{Arc, RwLock};

use kube_json::Value;
use kube_model::{clock::Moment, user::User};
use os::IgnorePoison;

pub use self::config::{AuthenticationConfig, OidcFlags};
use self::{keys::Keys, mapping::Mapping};
use super::{Identity, TokenAuthenticator, common, signed_token::SignedToken};
use crate::cluster::{Cluster, Pending};

/// How far the issuer's clock may be ahead, in seconds. A token that has expired gets no such grace.
const EARLY_MAX: i64 = 60;

/// One issuer of tokens.
struct Issuer {
    url: String,
    /// A token must be issued for one of these audiences.
    audiences: Vec<String>,
    algorithms: Vec<&'static str>,
    keys: Keys,
    mapping: Mapping,
}

/// Whether anonymous requests are allowed, and the paths that they are limited to (empty for all paths).
pub(super) type Anonymous = (bool, Vec<String>);

pub(super) struct Issuers {
    current: RwLock<Arc<Vec<Issuer>>>,
    /// The audiences of this server.
    audiences: Vec<String>,
}

impl TokenAuthenticator for Issuers {
    fn identify<'a>(
        &'a self,
        _: &'a dyn Cluster,
        token: &'a str,
        audiences: &'a [String],
    ) -> Pending<'a, Option<Identity>> {
        Box::pin(async move {
            let user = self.user(token).await;
            Ok(user
                .zip(common(&self.audiences, audiences))
                .map(|(user, audiences)| Identity { user, audiences }))
        })
    }
}

impl Issuers {
    pub(super) fn new(audiences: Vec<String>) -> Issuers {
        Issuers { current: RwLock::default(), audiences }
    }

    /// An issuer that stays keeps its keys, because it may be down just now.
    pub(super) fn set(&self, config: AuthenticationConfig) {
        let mut current = self.current.write().ignore_poison();
        for issuer in &config.issuers {
            current.iter().for_each(|old| issuer.keys.take_over(&old.keys));
        }
        *current = Arc::new(config.issuers);
    }

    async fn user(&self, token: &str) -> Option<User> {
        // The unverified contents of the token are used only to select a configured issuer and one of its keys.
        let token = SignedToken::parse(token)?;
        let mut claims = token.claims()?;
        let issuers = Arc::clone(&self.current.read().ignore_poison());
        let issuer = issuers
            .iter()
            .find(|own| claims["iss"] == own.url && own.algorithms.contains(&token.algorithm()))?;
        let is_well_formed = (claims["sub"].is_string() || claims["sub"].is_null())
            && (claims["iat"].is_number() || claims["iat"].is_null());
        // Checked first, so that an expired token does not wait for the issuer's keys.
        if !is_well_formed
            || !is_for(&claims, &issuer.audiences)
            || !is_current(&claims, Moment::now().seconds)
        {
            return None;
        }
        // Fetching the keys can take a while.
        if !issuer.keys.have_signed(&token).await || !is_current(&claims, Moment::now().seconds) {
            return None;
        }
        make_doubles(&mut claims);
        issuer.mapping.user(&claims)
    }
}

/// Whether a token is issued for one of these audiences. Its `aud` is a string or a list of strings.
fn is_for(claims: &Value, audiences: &[String]) -> bool {
    let named = claims["aud"].as_array().map_or(std::slice::from_ref(&claims["aud"]), Vec::as_slice);
    named.iter().all(Value::is_string) && audiences.iter().any(|own| named.iter().any(|name| name == own))
}

/// Whether `now` is within the validity period of a token. Fractions of seconds are dropped, as in Kubernetes.
fn is_current(claims: &Value, now: i64) -> bool {
    let seconds = |claim: &str| claims[claim].as_f64().map(|time| time as i64);
    let has_begun = claims["nbf"].is_null() || seconds("nbf").is_some_and(|start| start <= now + EARLY_MAX);
    has_begun && seconds("exp").is_some_and(|end| end > now)
}

/// In Kubernetes' expressions, every number in a claim is a double. Otherwise `claims.exp - claims.nbf` would fail when
/// only one of the two has a fraction.
fn make_doubles(claims: &mut Value) {
    match claims {
        Value::Number(number) => *claims = number.as_f64().into(),
        Value::Array(items) => items.iter_mut().for_each(make_doubles),
        Value::Object(fields) => fields.values_mut().for_each(make_doubles),
        Value::Null | Value::Bool(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn a_token_may_be_a_minute_early_and_never_late() {
        for (claims, expected) in [
            (json!({"exp": 1001}), true),
            (json!({"exp": 1001.5, "nbf": 1060.5}), true),
            (json!({"exp": 2000, "nbf": 1061}), false),
            (json!({"exp": 2000, "nbf": "soon"}), false),
            (json!({"exp": 1000.5}), false),
            (json!({"nbf": 900}), false),
        ] {
            assert_eq!(is_current(&claims, 1000), expected, "{claims}");
        }
    }

    #[test]
    fn a_token_must_name_one_of_the_audiences() {
        for (audience, expected) in [
            (json!("b"), true),
            (json!(["c", "a"]), true),
            (json!("c"), false),
            (json!([]), false),
            (json!(["a", 1]), false),
            (Value::Null, false),
        ] {
            assert_eq!(is_for(&json!({"aud": audience}), &["a".into(), "b".into()]), expected, "{audience}");
        }
    }

    #[test]
    fn rules_calculate_with_whole_and_fractional_times() {
        let config = json!({
            "claimMappings": {"username": {"claim": "sub", "prefix": ""}},
            "claimValidationRules": [{"expression": "claims.exp - claims.nbf <= 3600"}],
        });
        let mapping = Mapping::read(&config).unwrap();
        for (end, expected) in [(json!(2000), true), (json!(2000.5), true), (json!(4600.5), false)] {
            let mut claims = json!({"sub": "jane", "nbf": 1000, "exp": end});
            make_doubles(&mut claims);
            assert_eq!(mapping.user(&claims).is_some(), expected, "{claims}");
        }
    }
}
