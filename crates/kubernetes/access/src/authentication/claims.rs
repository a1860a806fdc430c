//! The claims in a token of a service account.

use kube_json::{Value, json};
use kube_model::{api::meta_v1::PartialObjectMetadata, view::View};

use crate::{cluster::BuiltIn, subjects::account_name};

/// Tolerance for clock skew, in seconds, as in Kubernetes. It applies to both ends of a token's validity period, and to
/// the deletion time of its account or bound object.
pub(super) const LEEWAY: i64 = 60;
/// The issuer of tokens that a controller manager writes into secrets, and the prefix of their claims.
pub(super) const LEGACY: &str = "kubernetes/serviceaccount";
pub(super) const LEGACY_CLAIMS: &str = "kubernetes.io/serviceaccount/";

/// The kinds that a token can be bound to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bound {
    Pod,
    Secret,
    Node,
}

impl Bound {
    pub(super) const ALL: [Bound; 3] = [Bound::Pod, Bound::Secret, Bound::Node];

    pub(super) fn resource(self) -> BuiltIn {
        match self {
            Bound::Pod => BuiltIn::PODS,
            Bound::Secret => BuiltIn::SECRETS,
            Bound::Node => BuiltIn::NODES,
        }
    }

    pub(super) fn kind(self) -> &'static str {
        match self {
            Bound::Pod => "Pod",
            Bound::Secret => "Secret",
            Bound::Node => "Node",
        }
    }

    /// The name of its claim.
    pub(super) fn claim(self) -> String {
        self.kind().to_ascii_lowercase()
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Reference {
    pub(super) name: String,
    pub(super) uid: String,
}

impl Reference {
    pub(super) fn of(object: &Value) -> Reference {
        let metadata = PartialObjectMetadata::of(object).metadata();
        Reference { name: metadata.name().get().to_owned(), uid: metadata.uid().get().to_owned() }
    }

    fn read(claim: &Value) -> Reference {
        Reference { name: text(&claim["name"]), uid: text(&claim["uid"]) }
    }

    pub(super) fn to_json(&self) -> Value {
        json!({"name": self.name, "uid": self.uid})
    }
}

fn text(claim: &Value) -> String {
    claim.as_str().unwrap_or_default().to_owned()
}

/// The claims of a token with a valid signature.
#[derive(Debug, PartialEq)]
pub(super) struct Claims {
    pub(super) namespace: String,
    pub(super) account: Reference,
    pub(super) bound: Vec<(Bound, Reference)>,
    pub(super) id: String,
    /// For a token without an expiry: the secret that must still contain it.
    pub(super) secret: Option<String>,
    /// The requested audiences for which the token is valid.
    pub(super) audiences: Vec<String>,
}

impl Claims {
    /// `None` if the token is not valid at this time, or is not valid for any of the audiences.
    pub(super) fn read(claims: &Value, audiences: &[String], now: i64) -> Option<Claims> {
        let is_for = |audience: &&String| match &claims["aud"] {
            Value::Array(list) => list.iter().any(|meant| *meant == ***audience),
            one => *one == ***audience,
        };
        let audiences: Vec<String> = audiences.iter().filter(is_for).cloned().collect();
        let issued = if claims["iat"].is_null() { now } else { claims["iat"].as_i64()? };
        let start = claims["nbf"].as_i64()?.max(issued);
        let is_current = start <= now + LEEWAY && now - LEEWAY <= claims["exp"].as_i64()?;
        let about = &claims["kubernetes.io"];
        let bound =
            Bound::ALL.into_iter().filter_map(|kind| Some((kind, Reference::read(about.get(kind.claim())?))));
        (is_current && !audiences.is_empty()).then(|| Claims {
            namespace: text(&about["namespace"]),
            account: Reference::read(&about["serviceaccount"]),
            bound: bound.collect(),
            id: text(&claims["jti"]),
            secret: None,
            audiences,
        })
    }

    /// Reads the claims of a token that is stored in a secret. Such a token names no audiences, so it is treated as
    /// valid for `audiences`.
    pub(super) fn legacy(claims: &Value, audiences: Vec<String>) -> Option<Claims> {
        let claim = |name: &str| claims[format!("{LEGACY_CLAIMS}{name}")].as_str().map(str::to_owned);
        let namespace = claim("namespace")?;
        let secret = claim("secret.name")?;
        let account = Reference { name: claim("service-account.name")?, uid: claim("service-account.uid")? };
        let fits = claims["sub"] == account_name(&namespace, &account.name) && !audiences.is_empty();
        fits.then_some(Claims {
            namespace,
            account,
            bound: Vec::new(),
            id: String::new(),
            secret: Some(secret),
            audiences,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_from_the_future_is_refused() {
        let is_valid = |issued: Value| {
            let claims = json!({"aud": "a", "nbf": 900, "exp": 5000, "iat": issued});
            Claims::read(&claims, &["a".to_owned()], 1000).is_some()
        };
        assert_eq!(
            [json!(1060), Value::Null, json!(1061), json!("900")].map(is_valid),
            [true, true, false, false]
        );
    }
}
