//! Tokens of service accounts. They are valid only while the account and the object that they are bound to exist.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    time::Duration,
};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use kube_json::{Value, json};
use kube_model::{
    api::{
        authentication_v1::{BoundObjectReference, TokenRequest},
        core_v1::{Pod, Secret, ServiceAccount},
        meta_v1::PartialObjectMetadata,
    },
    clock::Moment,
    object::{list, text},
    random::new_uid,
    status::{Cause, Named, Result, Status},
    view::View,
};
use tokio::sync::watch;

use super::{
    CREDENTIAL, Identity, TokenAuthenticator,
    claims::{Bound, Claims, LEEWAY, LEGACY, Reference},
    common, hash,
    keys::{PublicKey, Signer, public_keys},
    signed_token::SignedToken,
};
use crate::{
    cluster::{BuiltIn, Cluster, METADATA, Pending, WHOLE},
    files::FileError,
    subjects::{account_name, account_user},
    words::owned,
};

/// Lifetime of a token in seconds: the default, and the limits for requests.
const TIME: i64 = 3600;
const TIME_MIN: i64 = 600;
const TIME_MAX: i64 = 1 << 32;
/// The token that admission adds to every pod requests `TIME_OF_PODS`. Such a token is extended to `TIME_EXTENDED`.
const TIME_OF_PODS: i64 = 3607;
const TIME_EXTENDED: i64 = 365 * 24 * 3600;

/// The label that records the day on which a secret's token was last used.
pub const LAST_USED: &str = "kubernetes.io/legacy-token-last-used";
const INVALID_SINCE: &str = "kubernetes.io/legacy-token-invalid-since";

/// The flags for tokens of service accounts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccountSettings {
    /// `--service-account-issuer`: the first one issues tokens; tokens of all of them are accepted.
    pub issuers: Vec<String>,
    /// `--api-audiences`: a token must be valid for one of them.
    pub audiences: Vec<String>,
    /// `--service-account-signing-key-file`; without it the server creates a key.
    pub signing_key: Option<PathBuf>,
    /// `--service-account-key-file`: additional keys whose tokens are accepted.
    pub public_keys: Vec<PathBuf>,
    /// `--service-account-max-token-expiration`; zero for no limit.
    pub lifetime_max: Duration,
    /// `--service-account-extend-token-expiration`, for programs that read their token only once.
    pub extends: bool,
}

/// Signs and verifies tokens.
pub struct ServiceAccounts {
    signer: Signer,
    /// The ID of the signing key in tokens.
    signer_id: String,
    /// Keys whose signatures are accepted.
    known: Vec<PublicKey>,
    settings: AccountSettings,
    used: watch::Sender<BTreeSet<(String, String)>>,
}

impl ServiceAccounts {
    /// Without a signing key in the settings, uses the one in `dir`, which is created if necessary.
    ///
    /// # Errors
    /// When a file has no key that can be used.
    pub fn open(dir: &Path, settings: &AccountSettings) -> std::result::Result<ServiceAccounts, FileError> {
        let signer = match &settings.signing_key {
            Some(path) => Signer::read(path)?,
            None => Signer::own(&dir.join("service-accounts.key"))?,
        };
        let own = signer.public.clone();
        let signer_id = own.id();
        let mut known = vec![own];
        for path in &settings.public_keys {
            known.extend(public_keys(path)?);
        }
        Ok(ServiceAccounts {
            signer,
            signer_id,
            known,
            settings: settings.clone(),
            used: watch::Sender::default(),
        })
    }

    /// The audiences of this server.
    pub(super) fn audiences(&self) -> &[String] {
        &self.settings.audiences
    }

    /// The public keys, for third parties that verify our tokens (RFC 7517).
    pub fn web_keys(&self) -> Value {
        let distinct = self.known.iter().enumerate().filter(|(at, key)| !self.known[..*at].contains(key));
        json!({"keys": distinct.filter_map(|(_, key)| key.web_key()).collect::<Vec<_>>()})
    }

    /// The OpenID Connect discovery document. `None` unless the issuer is a URL that the standard allows.
    pub fn discovery(&self, keys_url: &str) -> Option<Value> {
        let issuer = self
            .settings
            .issuers
            .first()
            .filter(|own| own.starts_with("https://") && !own.contains(['?', '#']))?;
        let keys = self.web_keys();
        let algorithms: BTreeSet<&str> = list(&keys, "keys").iter().map(|key| text(key, "alg")).collect();
        Some(json!({
            "issuer": issuer, "jwks_uri": keys_url, "response_types_supported": ["id_token"],
            "subject_types_supported": ["public"], "id_token_signing_alg_values_supported": algorithms,
        }))
    }

    /// Answers a `TokenRequest` for an account.
    ///
    /// # Errors
    /// When the lifetime is out of range, or the token cannot be bound to the requested object.
    pub async fn issue(&self, cluster: &dyn Cluster, account: &Value, request: &Value) -> Result<Value> {
        let bound = match TokenRequest::of(request).spec().bound_object_ref().given() {
            Some(wanted) => bind(cluster, ServiceAccount::of(account), wanted).await?,
            None => Vec::new(),
        };
        self.answer(account, request, &bound)
    }

    fn answer(&self, account: &Value, request: &Value, bound: &[(Bound, Reference)]) -> Result<Value> {
        let spec = TokenRequest::of(request).spec();
        let now = Moment::now().seconds;
        let seconds = self.lifetime(spec.expiration_seconds().get())?;
        let audiences =
            if spec.audiences().is_empty() { self.audiences().to_vec() } else { owned(spec.audiences()) };
        let namespace = ServiceAccount::of(account).metadata().namespace().get();
        let own = Reference::of(account);
        let mut about = json!({"namespace": namespace, "serviceaccount": own.to_json()});
        for (kind, reference) in bound {
            about[kind.claim()] = reference.to_json();
        }
        let is_extended = self.settings.extends
            && seconds == TIME_OF_PODS
            && bound.iter().any(|(kind, _)| *kind == Bound::Pod)
            && audiences.iter().all(|own| self.audiences().contains(own));
        if is_extended {
            about["warnafter"] = (now + seconds).into();
        }
        // The response still reports the short lifetime, so that the kubelet renews the token.
        let expires = now + if is_extended { TIME_EXTENDED } else { seconds };
        let claims = json!({
            "iss": self.settings.issuers.first(), "aud": audiences, "iat": now, "nbf": now, "exp": expires,
            "jti": new_uid()?, "sub": account_name(namespace, &own.name), "kubernetes.io": about,
        });
        let ends = Moment { seconds: now + seconds, nanos: 0 }.text();
        let mut answer = request.clone();
        (answer["kind"], answer["apiVersion"]) = ("TokenRequest".into(), "authentication.k8s.io/v1".into());
        (answer["metadata"]["name"], answer["metadata"]["namespace"]) = (own.name.into(), namespace.into());
        answer["spec"] = json!({"audiences": audiences, "expirationSeconds": seconds, "boundObjectRef": spec.bound_object_ref().json()});
        answer["status"] = json!({"token": self.sign(&claims)?, "expirationTimestamp": ends});
        Ok(answer)
    }

    /// The lifetime of a new token, in seconds. Zero asks for the default.
    fn lifetime(&self, asked: i64) -> Result<i64> {
        let why = match if asked == 0 { TIME } else { asked } {
            ..TIME_MIN => "may not specify a duration less than 10 minutes",
            seconds @ TIME_MIN..=TIME_MAX => {
                let max = i64::try_from(self.settings.lifetime_max.as_secs()).ok().filter(|max| *max > 0);
                return Ok(seconds.min(max.unwrap_or(TIME_MAX)));
            }
            _ => "may not specify a duration larger than 2^32 seconds",
        };
        let cause = Cause::invalid("spec.expirationSeconds", &asked.into(), why);
        Err(Status::invalid(Named { group: "authentication.k8s.io", kind: "TokenRequest" }, "", vec![cause]))
    }

    fn sign(&self, claims: &Value) -> Result<String> {
        let header = json!({"alg": self.signer.public.algorithm, "kid": self.signer_id, "typ": "JWT"});
        let text = [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = self.signer.sign(text.as_bytes());
        let signature = signature.ok_or_else(|| Status::internal("the token cannot be signed"))?;
        Ok(format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }

    /// Whether a legacy token is still backed by its secret. Other tokens need no secret.
    async fn has_secret(&self, cluster: &dyn Cluster, claims: &Claims, token: &str) -> Result<bool> {
        let Some(name) = &claims.secret else { return Ok(true) };
        let is_valid = |secret: &Value| {
            let has_token = holds(secret, token);
            let labels = Secret::of(secret).metadata().labels();
            if has_token && labels.get(LAST_USED) != Moment::now().date().as_str() {
                self.used.send_if_modified(|used| used.insert((claims.namespace.clone(), name.clone())));
            }
            has_token && labels.get(INVALID_SINCE).is_empty()
        };
        Ok(BuiltIn::SECRETS.find(cluster, &claims.namespace, name, WHOLE, &is_valid).await?.is_some())
    }

    /// Waits until a request uses a token whose secret does not have today's date in [`LAST_USED`]. Returns the
    /// namespaces and names of such secrets.
    pub async fn used_secrets(&self) -> BTreeSet<(String, String)> {
        // `self` holds the sender, so the wait cannot fail.
        drop(self.used.subscribe().wait_for(|used| !used.is_empty()).await);
        self.used.send_replace(BTreeSet::new())
    }

    /// Verifies a token. Returns `None` if it is invalid, expired, or for other audiences.
    fn read(&self, token: &str, audiences: &[String], now: i64) -> Option<Claims> {
        let token = SignedToken::parse(token)?;
        if !self.known.iter().any(|key| key.has_signed(&token)) {
            return None;
        }
        let claims = token.claims()?;
        match claims["iss"].as_str()? {
            LEGACY => Claims::legacy(&claims, common(self.audiences(), audiences)?),
            issuer if self.settings.issuers.iter().any(|known| known == issuer) => {
                Claims::read(&claims, audiences, now)
            }
            _ => None,
        }
    }
}

impl TokenAuthenticator for ServiceAccounts {
    fn identify<'a>(
        &'a self,
        cluster: &'a dyn Cluster,
        token: &'a str,
        audiences: &'a [String],
    ) -> Pending<'a, Option<Identity>> {
        Box::pin(async move {
            match self.read(token, audiences, Moment::now().seconds) {
                Some(claims)
                    if self.has_secret(cluster, &claims, token).await?
                        && is_backed(cluster, &claims).await? =>
                {
                    Ok(Some(identity(claims)))
                }
                _ => Ok(None),
            }
        })
    }
}

/// Whether the objects that a token depends on still exist.
async fn is_backed(cluster: &dyn Cluster, claims: &Claims) -> Result<bool> {
    let namespace = claims.namespace.as_str();
    let now = Moment::now().seconds;
    // The node of a bound pod is only informative, and can be deleted before the pod.
    let has_pod = claims.bound.iter().any(|(kind, _)| *kind == Bound::Pod);
    let bound = claims.bound.iter().filter(|(kind, _)| *kind != Bound::Node || !has_pod);
    for (resource, wanted) in bound
        .map(|(kind, wanted)| (kind.resource(), wanted))
        .chain([(BuiltIn::SERVICE_ACCOUNTS, &claims.account)])
    {
        let is_it = |object: &Value| Reference::of(object) == *wanted && !is_over(object, now);
        if resource.find(cluster, namespace, &wanted.name, METADATA, &is_it).await?.is_none() {
            return Ok(false);
        }
    }
    Ok(true)
}

fn identity(claims: Claims) -> Identity {
    let mut user = account_user(&claims.namespace, &claims.account.name);
    user.uid = claims.account.uid;
    if !claims.id.is_empty() {
        user.extra.insert(CREDENTIAL.to_owned(), vec![format!("JTI={}", claims.id)]);
    }
    for (kind, Reference { name, uid }) in claims.bound.into_iter().filter(|(kind, _)| *kind != Bound::Secret)
    {
        for (part, value) in [("name", name), ("uid", uid)] {
            user.extra.insert(format!("authentication.kubernetes.io/{}-{part}", kind.claim()), vec![value]);
        }
    }
    Identity { user, audiences: claims.audiences }
}

/// Whether a secret has this token.
fn holds(secret: &Value, token: &str) -> bool {
    let secret = Secret::of(secret);
    !secret.metadata().deletion_timestamp().is_set()
        && hash(&secret.data().get("token").get()) == hash(token.as_bytes())
}

/// Whether the deletion time of an object has passed by more than the leeway. Until then, a terminating pod
/// still needs its token.
fn is_over(object: &Value, now: i64) -> bool {
    let due = PartialObjectMetadata::of(object).metadata().deletion_timestamp().opt();
    due.is_some_and(|due| due.seconds + LEEWAY < now)
}

/// The objects that a new token is bound to: the requested object and, if that is a pod, its node.
async fn bind(
    cluster: &dyn Cluster,
    account: ServiceAccount<'_>,
    wanted: BoundObjectReference<'_>,
) -> Result<Vec<(Bound, Reference)>> {
    let name = wanted.name().get();
    let version = wanted.api_version().get();
    let Some(kind) =
        Bound::ALL.into_iter().find(|kind| wanted.kind() == kind.kind() && matches!(version, "" | "v1"))
    else {
        return Err(Status::bad_request(format!(
            "cannot bind token to object of type {}{version}, Kind={}",
            if version.contains('/') { "" } else { "/" },
            wanted.kind().get()
        )));
    };
    if name.is_empty() {
        return Err(Status::bad_request("Name parameter required."));
    }
    let found =
        kind.resource().find(cluster, account.metadata().namespace().get(), name, WHOLE, &|_| true).await?;
    let found = found.ok_or_else(|| Status::not_found(Named { group: "", kind: kind.resource().1 }, name))?;
    let reference = Reference::of(&found);
    if let Some(uid) = wanted.uid().opt().filter(|uid| *uid != reference.uid) {
        let why = format!(
            "the UID in the bound object reference ({uid}) does not match the UID in record. The object might have been deleted and then recreated"
        );
        return Err(Status::conflict(Named { group: "", kind: kind.kind() }, name, &why));
    }
    let mut bound = vec![(kind, reference)];
    if kind == Bound::Pod {
        let spec = Pod::of(&found).spec();
        let own = account.metadata().name().get();
        if spec.service_account_name() != own {
            return Err(Status::bad_request(format!(
                "cannot bind token for serviceaccount {own:?} to pod running with different serviceaccount name."
            )));
        }
        if let Some(node) = spec.node_name().opt() {
            let node = BuiltIn::NODES.find(cluster, "", node, METADATA, &|_| true).await?;
            bound.extend(node.map(|node| (Bound::Node, Reference::of(&node))));
        }
    }
    Ok(bound)
}

#[cfg(test)]
mod tests;
