//! OpenID Connect tokens, and other JSON Web Tokens whose issuer publishes its keys the same way.

mod config;
mod keys;
mod mapping;
mod signatures;

use jsonwebtoken::{Algorithm, Validation, dangerous::insecure_decode};
use kube_model::{clock::Moment, user::User};
use serde_json::Value;

pub use self::config::{AuthenticationConfig, OidcFlags};
use self::{keys::Keys, mapping::Mapping};
use super::{Identity, TokenAuthenticator, common};
use crate::cluster::{Cluster, Pending};

/// How far the issuer's clock may be ahead, in seconds. A token that has expired gets no such grace.
const EARLY_MAX: u64 = 300;

/// One issuer of tokens.
struct Issuer {
    url: String,
    /// A token must be issued for one of these audiences.
    audiences: Vec<String>,
    algorithms: Vec<Algorithm>,
    keys: Keys,
    mapping: Mapping,
}

/// The issuers, and the audiences of this server.
pub(super) struct Issuers(Vec<Issuer>, Vec<String>);

impl TokenAuthenticator for Issuers {
    fn identify<'a>(
        &'a self,
        _: &'a dyn Cluster,
        token: &'a str,
        audiences: &'a [String],
    ) -> Pending<'a, Option<Identity>> {
        Box::pin(async move {
            let user = self.user(token).await;
            Ok(user.zip(common(&self.1, audiences)).map(|(user, audiences)| Identity { user, audiences }))
        })
    }
}

impl Issuers {
    async fn user(&self, token: &str) -> Option<User> {
        // The unverified contents of the token are used only to select a configured issuer and one of its keys.
        let said = insecure_decode::<Value>(token).ok()?;
        let issuer = self
            .0
            .iter()
            .find(|own| said.claims["iss"] == own.url && own.algorithms.contains(&said.header.alg))?;
        let mut validation = Validation::new(said.header.alg);
        validation.set_audience(&issuer.audiences);
        validation.set_required_spec_claims(&["exp", "aud"]);
        (validation.validate_nbf, validation.leeway) = (true, EARLY_MAX);
        let claims = issuer.keys.verify(token, said.header.kid.as_deref(), &validation).await?;
        let is_well_formed = (claims["sub"].is_string() || claims["sub"].is_null())
            && (claims["iat"].is_number() || claims["iat"].is_null());
        (is_well_formed && claims["exp"].as_f64()? > Moment::now().seconds as f64)
            .then(|| issuer.mapping.user(&claims))?
    }
}
