//! Authentication: identifies the user of a request through a trusted proxy, a client certificate, or a chain of token
//! authenticators.

mod bootstrap;
mod certificate;
mod claims;
mod front_proxy;
mod jwt;
mod keys;
mod service_accounts;
mod signed_token;
mod token_file;
mod token_size;
mod webhook;

use std::sync::Arc;

use http::{HeaderMap, header};
use kube_json::{Value, json};
use kube_model::{
    api::authentication_v1::TokenReview,
    status::{Result, Status},
    user::{User, user_info},
    view::View,
};
use tls::der::Names;

use bootstrap::BootstrapTokens;
pub use certificate::ClientCertificate;
pub use front_proxy::FrontProxy;
pub use jwt::{AuthenticationConfig, OidcFlags};
pub use service_accounts::{AccountSettings, LAST_USED, ServiceAccounts};
pub use token_file::TokenFile;

use crate::{
    ReviewerSettings,
    cluster::{Cluster, Pending},
    files::FileError,
    outbound::Egress,
    subjects::authenticated,
    words::owned,
};

/// Tells the audit log which credential a user presented.
const CREDENTIAL: &str = "authentication.kubernetes.io/credential-id";

/// The user of a token, and the requested audiences for which the token is valid.
struct Identity {
    user: User,
    audiences: Vec<String>,
}

/// Authenticates one kind of bearer token.
trait TokenAuthenticator: Send + Sync {
    /// `None` for a token that this authenticator does not know, or that is valid for none of the audiences.
    fn identify<'a>(
        &'a self,
        cluster: &'a dyn Cluster,
        token: &'a str,
        audiences: &'a [String],
    ) -> Pending<'a, Option<Identity>>;
}

/// The authenticators of a server.
pub struct Authenticators {
    /// In the order in which they are tried.
    of_tokens: Vec<Arc<dyn TokenAuthenticator>>,
    allows_anonymous: bool,
    /// The only paths for anonymous requests; empty for all.
    anonymous_paths: Vec<String>,
    front_proxy: FrontProxy,
    /// The issuers, which are also among `of_tokens`, and the rules for anonymous access in their file.
    configured: Option<(Arc<jwt::Issuers>, Option<jwt::Anonymous>)>,
    /// Issues tokens of service accounts.
    pub accounts: Arc<ServiceAccounts>,
}

impl Authenticators {
    /// `allows_anonymous` says whether requests without credentials are accepted as the anonymous user.
    pub fn new(mut file: TokenFile, accounts: ServiceAccounts, allows_anonymous: bool) -> Authenticators {
        file.audiences = accounts.audiences().to_vec();
        let accounts = Arc::new(accounts);
        let of_tokens: Vec<Arc<dyn TokenAuthenticator>> =
            vec![Arc::new(file), Arc::<ServiceAccounts>::clone(&accounts)];
        Authenticators {
            of_tokens,
            allows_anonymous,
            anonymous_paths: Vec::new(),
            front_proxy: FrontProxy::default(),
            configured: None,
            accounts,
        }
    }

    /// Accepts bootstrap tokens, too.
    pub fn add_bootstrap_tokens(&mut self) {
        self.of_tokens.push(Arc::new(BootstrapTokens(self.accounts.audiences().to_vec())));
    }

    /// Accepts the tokens of these issuers, too.
    pub fn configure(&mut self, config: AuthenticationConfig) {
        if let Some((is_allowed, paths)) = config.anonymous.clone() {
            (self.allows_anonymous, self.anonymous_paths) = (self.allows_anonymous && is_allowed, paths);
        }
        let issuers = Arc::new(jwt::Issuers::new(self.accounts.audiences().to_vec()));
        self.configured = Some((Arc::clone(&issuers), config.anonymous.clone()));
        issuers.set(config);
        self.of_tokens.push(issuers);
    }

    /// Replaces the issuers that [`Authenticators::configure`] has set.
    ///
    /// # Errors
    /// When the rules for anonymous access differ. The issuers then stay as they are.
    pub fn reconfigure(&self, config: AuthenticationConfig) -> std::result::Result<(), &'static str> {
        match &self.configured {
            Some((issuers, anonymous)) if *anonymous == config.anonymous => {
                issuers.set(config);
                Ok(())
            }
            _ => Err("anonymous can only be changed by a restart"),
        }
    }

    /// Asks a webhook about tokens that no earlier authenticator recognizes.
    ///
    /// # Errors
    /// When the webhook's configuration file cannot be used.
    pub fn add_webhook(
        &mut self,
        settings: &ReviewerSettings,
        egress: &Egress,
    ) -> std::result::Result<(), FileError> {
        self.of_tokens.push(Arc::new(webhook::TokenWebhook::open(
            settings,
            self.accounts.audiences().to_vec(),
            egress,
        )?));
        Ok(())
    }

    /// Trusts the headers of these proxies.
    pub fn trust(&mut self, front_proxy: FrontProxy) {
        self.front_proxy = front_proxy;
    }

    /// The user that a proxy names in the headers, if that proxy is allowed. The proxy's certificate must have been
    /// verified against the proxy CAs.
    pub fn named_by(&self, proxy: &Names, headers: &HeaderMap) -> Option<User> {
        self.front_proxy.user(proxy, headers).map(authenticated)
    }

    /// The user of a request. A valid certificate takes precedence over a token.
    ///
    /// # Errors
    /// `Unauthorized` if all credentials are invalid, or if there are none and anonymous requests are disabled.
    pub async fn authenticate(
        &self,
        cluster: &dyn Cluster,
        certificate: ClientCertificate<'_>,
        headers: &HeaderMap,
        path: &str,
    ) -> Result<User> {
        if let Some(user) = certificate.user() {
            return Ok(user);
        }
        let user = match (bearer(headers), certificate) {
            (Some(token), _) => {
                self.identify(cluster, token, self.accounts.audiences()).await?.map(|known| known.user)
            }
            (None, ClientCertificate::Invalid) => None,
            (None, _) => {
                let is_open =
                    self.anonymous_paths.is_empty() || self.anonymous_paths.iter().any(|own| own == path);
                (self.allows_anonymous && is_open).then(User::anonymous)
            }
        };
        user.ok_or_else(Status::unauthorized)
    }

    /// The status of a `TokenReview`.
    ///
    /// # Errors
    /// When the objects that a token is bound to cannot be read.
    pub async fn review(&self, cluster: &dyn Cluster, review: &Value) -> Result<Value> {
        let spec = TokenReview::of(review).spec();
        let wanted = owned(spec.audiences());
        let wanted = if wanted.is_empty() { self.accounts.audiences() } else { &wanted };
        Ok(match self.identify(cluster, spec.token().get(), wanted).await? {
            Some(known) => {
                json!({"authenticated": true, "user": user_info(&known.user), "audiences": known.audiences})
            }
            None => {
                json!({"user": {}, "error": "invalid bearer token"})
            }
        })
    }

    async fn identify(
        &self,
        cluster: &dyn Cluster,
        token: &str,
        audiences: &[String],
    ) -> Result<Option<Identity>> {
        if token_size::is_too_costly(token) {
            return Ok(None);
        }
        for authenticator in &self.of_tokens {
            if let Some(Identity { user, audiences }) =
                authenticator.identify(cluster, token, audiences).await?
            {
                return Ok(Some(Identity { user: authenticated(user), audiences }));
            }
        }
        Ok(None)
    }
}

/// The audiences that are in both lists, if there are any.
fn common(own: &[String], wanted: &[String]) -> Option<Vec<String>> {
    Some(wanted.iter().filter(|name| own.contains(name)).cloned().collect())
        .filter(|both: &Vec<_>| !both.is_empty())
}

fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim()).filter(|token| !token.is_empty())
}

/// Secrets are compared by hash, so that response times do not reveal how much of a guess was correct.
fn hash(secret: &[u8]) -> Vec<u8> {
    crypto::digest::digest(&crypto::digest::SHA256, secret).as_ref().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        subjects::MASTERS,
        testing::{Objects, run},
    };

    pub(super) fn account_settings() -> AccountSettings {
        let issuers = vec!["https://issuer".to_owned()];
        AccountSettings { audiences: issuers.clone(), issuers, ..AccountSettings::default() }
    }

    #[test]
    fn certificates_come_before_tokens() {
        let dir = tempfile::tempdir().unwrap();
        let user = |allows_anonymous: bool, certificate: ClientCertificate<'_>, token: &str| {
            let file = TokenFile::parse("s3cret,jane,7,\"dev,ops\"").unwrap();
            let accounts = ServiceAccounts::open(dir.path(), &account_settings()).unwrap();
            let headers =
                HeaderMap::from_iter([(header::AUTHORIZATION, format!("Bearer {token}").parse().unwrap())]);
            let all = Authenticators::new(file, accounts, allows_anonymous);
            let user = run(all.authenticate(&Objects::default(), certificate, &headers, "/"));
            user.map(|user| format!("{} {}", user.name, user.groups.join(" "))).map_err(|status| status.code)
        };
        let names = Names {
            common_name: Some("admin".into()),
            organizations: vec![MASTERS.into()],
            ..Default::default()
        };
        let absent = ClientCertificate::Absent;
        let invalid = ClientCertificate::Invalid;
        assert_eq!(user(true, absent, "s3cret").unwrap(), "jane dev ops system:authenticated");
        assert_eq!(user(true, invalid, "s3cret").unwrap(), "jane dev ops system:authenticated");
        assert_eq!(
            user(true, ClientCertificate::Valid { names: &names, uid: "" }, "wrong").unwrap(),
            "admin system:masters system:authenticated"
        );
        assert_eq!(user(true, absent, "").unwrap(), "system:anonymous system:unauthenticated");
        assert_eq!(
            [user(true, absent, "wrong"), user(false, absent, ""), user(true, invalid, "")],
            [Err(401), Err(401), Err(401)]
        );
    }
}
