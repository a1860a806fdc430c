//! Tokens of service accounts. They are valid only while the account and the object that they are bound to exist.

use std::path::Path;

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use kube_storage::Entry;
use rcgen::KeyPair;
use rustls_pki_types::{PrivateKeyDer, pem::PemObject};
use serde_json::{Value, json};

use super::{
    User,
    keys::{PublicKey, Signer, public_keys},
};
use crate::{
    certificates,
    clock::Moment,
    codec,
    engine::new_uid,
    object::{is_deleting, list, number, text},
    settings::Settings,
    shared::Shared,
    status::{Cause, Named, Result, Status},
};

/// Lifetime of a token in seconds: the default, and the limits for requests.
const TIME: i64 = 3600;
const TIME_MIN: i64 = 600;
const TIME_MAX: i64 = 1 << 32;
/// How long a token is valid before and after its times, and after the deletion time of its account or bound object, in
/// seconds. Clocks differ. The value is that of Kubernetes.
const LEEWAY: i64 = 60;
/// The issuer of tokens that a controller manager writes into secrets, and the prefix of their claims.
const LEGACY: &str = "kubernetes/serviceaccount";
const LEGACY_CLAIMS: &str = "kubernetes.io/serviceaccount/";
/// Objects that a token can be bound to: kind and resource.
const BOUND: [(&str, &str); 3] = [("Pod", "pods"), ("Secret", "secrets"), ("Node", "nodes")];

/// Signs and verifies tokens.
pub(crate) struct Accounts {
    signer: Signer,
    /// Keys whose signatures are accepted.
    known: Vec<PublicKey>,
    /// Accepted issuers. The first one is the issuer of new tokens.
    issuers: Vec<String>,
    /// The audiences of this server. A token must be valid for one of them.
    audiences: Vec<String>,
    /// Longest lifetime of a new token, in seconds.
    time_max: i64,
}

/// The claims of a token with a valid signature.
#[derive(Debug, PartialEq)]
struct Bearer {
    namespace: String,
    account: Reference,
    /// The objects that the token is bound to.
    bound: Vec<(&'static str, Reference)>,
    id: String,
    /// For a token without an expiry: the secret that must still contain it.
    secret: Option<String>,
    /// Those of the requested audiences that the token is valid for.
    audiences: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
struct Reference {
    name: String,
    uid: String,
}

impl Reference {
    fn read(value: &Value) -> Reference {
        Reference { name: text(value, "name").to_owned(), uid: text(value, "uid").to_owned() }
    }

    fn of(object: &Value) -> Reference {
        Reference::read(&object["metadata"])
    }

    fn to_json(&self) -> Value {
        json!({"name": self.name, "uid": self.uid})
    }
}

impl Accounts {
    /// Uses the keys of the settings. Without a signing key, uses the one in `dir`, which is created if
    /// necessary.
    ///
    /// # Errors
    /// Names the file that cannot be used, and the reason.
    pub(crate) fn open(dir: &Path, settings: &Settings) -> std::result::Result<Accounts, String> {
        let key = match &settings.signing_key {
            Some(path) => tls::key(path).map_err(|error| error.to_string())?,
            None => own_key(&dir.join("service-accounts.key"))?,
        };
        let signer = Signer::new(&key).map_err(|why| match &settings.signing_key {
            Some(path) => format!("{}: {why}", path.display()),
            None => why,
        })?;
        let mut known = vec![signer.public()];
        for path in &settings.account_keys {
            known.extend(public_keys(path)?);
        }
        let (issuers, audiences) = (settings.issuers.clone(), settings.audiences.clone());
        let time_max = match settings.token_time_max.as_secs() {
            0 => TIME_MAX,
            seconds => i64::try_from(seconds).unwrap_or(TIME_MAX),
        };
        Ok(Accounts { signer, known, issuers, audiences, time_max })
    }

    /// The audiences of this server.
    pub(crate) fn audiences(&self) -> &[String] {
        &self.audiences
    }

    /// Answers a `TokenRequest` for an account.
    pub(crate) async fn issue(&self, shared: &Shared, account: &Value, request: &Value) -> Result<Value> {
        let bound = &request["spec"]["boundObjectRef"];
        let bound = if bound.is_null() { Vec::new() } else { bind(shared, account, bound).await? };
        self.answer(account, request, &bound)
    }

    fn answer(&self, account: &Value, request: &Value, bound: &[(&str, Reference)]) -> Result<Value> {
        let now = Moment::now().seconds;
        let seconds =
            number(request, "spec.expirationSeconds").filter(|seconds| *seconds != 0).unwrap_or(TIME);
        if !(TIME_MIN..=TIME_MAX).contains(&seconds) {
            let why = match seconds < TIME_MIN {
                true => "may not specify a duration less than 10 minutes",
                false => "may not specify a duration larger than 2^32 seconds",
            };
            let cause = Cause::invalid("spec.expirationSeconds", &seconds.into(), why);
            let requests = Named { group: "authentication.k8s.io", kind: "TokenRequest" };
            return Err(Status::invalid(requests, "", vec![cause]));
        }
        let seconds = seconds.min(self.time_max);
        let audiences = match list(request, "spec.audiences") {
            [] => self.audiences.iter().map(|audience| json!(audience)).collect(),
            wanted => wanted.to_vec(),
        };
        let namespace = text(account, "metadata.namespace");
        let own = Reference::of(account);
        let mut about = json!({"namespace": namespace, "serviceaccount": own.to_json()});
        for (kind, reference) in bound {
            about[kind.to_ascii_lowercase()] = reference.to_json();
        }
        let claims = json!({
            "iss": self.issuers.first(), "aud": audiences, "iat": now, "nbf": now, "exp": now + seconds,
            "jti": new_uid()?, "sub": format!("system:serviceaccount:{namespace}:{}", own.name), "kubernetes.io": about,
        });
        let ends = Moment { seconds: now + seconds, nanos: 0 }.text();
        Ok(json!({
            "kind": "TokenRequest", "apiVersion": "authentication.k8s.io/v1",
            "metadata": {"name": own.name, "namespace": namespace},
            "spec": {"audiences": audiences, "expirationSeconds": seconds, "boundObjectRef": request["spec"]["boundObjectRef"]},
            "status": {"token": self.sign(&claims)?, "expirationTimestamp": ends},
        }))
    }

    fn sign(&self, claims: &Value) -> Result<String> {
        let header = json!({"alg": self.signer.algorithm().name(), "typ": "JWT"});
        let text = [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = self.signer.sign(text.as_bytes());
        let signature = signature.ok_or_else(|| Status::internal("the token cannot be signed"))?;
        Ok(format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }

    /// Verifies a token. Returns `None` if it is invalid, expired, or for other audiences.
    fn read(&self, token: &str, audiences: &[String], now: i64) -> Option<Bearer> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let part = |text: &str| serde_json::from_slice::<Value>(&URL_SAFE_NO_PAD.decode(text).ok()?).ok();
        let header = part(header)?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        let algorithm = text(&header, "alg");
        if !self.known.iter().any(|key| key.has_signed(algorithm, signed.as_bytes(), &signature)) {
            return None;
        }
        let claims = part(claims)?;
        if claims["iss"] == LEGACY {
            return self.legacy(&claims, audiences);
        }
        let is_for = |audience: &&String| match &claims["aud"] {
            Value::Array(list) => list.iter().any(|meant| *meant == ***audience),
            one => *one == ***audience,
        };
        let audiences: Vec<String> = audiences.iter().filter(is_for).cloned().collect();
        let ours = self.issuers.iter().any(|issuer| claims["iss"] == **issuer) && !audiences.is_empty();
        let time = claims["nbf"].as_i64()? <= now + LEEWAY && now - LEEWAY <= claims["exp"].as_i64()?;
        let about = &claims["kubernetes.io"];
        let bound = BOUND
            .iter()
            .filter_map(|(kind, _)| Some((*kind, Reference::read(about.get(kind.to_ascii_lowercase())?))));
        (ours && time).then(|| Bearer {
            namespace: text(about, "namespace").to_owned(),
            account: Reference::read(&about["serviceaccount"]),
            bound: bound.collect(),
            id: text(&claims, "jti").to_owned(),
            secret: None,
            audiences,
        })
    }

    /// Reads the claims of a token from a secret. It has no audiences, and is valid for those of this server.
    fn legacy(&self, claims: &Value, audiences: &[String]) -> Option<Bearer> {
        let claim = |name: &str| claims[format!("{LEGACY_CLAIMS}{name}")].as_str().map(str::to_owned);
        let (namespace, secret) = (claim("namespace")?, claim("secret.name")?);
        let account = Reference { name: claim("service-account.name")?, uid: claim("service-account.uid")? };
        let audiences: Vec<String> =
            audiences.iter().filter(|audience| self.audiences.contains(audience)).cloned().collect();
        let fits = claims["sub"] == format!("system:serviceaccount:{namespace}:{}", account.name)
            && !audiences.is_empty();
        fits.then_some(Bearer {
            namespace,
            account,
            bound: Vec::new(),
            id: String::new(),
            secret: Some(secret),
            audiences,
        })
    }

    /// The user of a token, and the audiences that the token is valid for. `None` if the token is invalid, or
    /// if the account or a bound object was deleted.
    pub(crate) async fn user(
        &self,
        shared: &Shared,
        token: &str,
        audiences: &[String],
    ) -> Result<Option<(User, Vec<String>)>> {
        let Some(bearer) = self.read(token, audiences, Moment::now().seconds) else { return Ok(None) };
        let Bearer { namespace, account, bound, id, secret, audiences } = bearer;
        if let Some(name) = secret
            && find(shared, "secrets", &namespace, &name, |secret| holds(secret, token)).await?.is_none()
        {
            return Ok(None);
        }
        if !is_there(shared, "serviceaccounts", &namespace, &account).await? {
            return Ok(None);
        }
        let mut user = User {
            name: format!("system:serviceaccount:{namespace}:{}", account.name),
            uid: account.uid,
            groups: vec![
                "system:serviceaccounts".to_owned(),
                format!("system:serviceaccounts:{namespace}"),
                "system:authenticated".to_owned(),
            ],
            ..User::default()
        };
        let mut tell = |what: &str, text: String| {
            user.extra.insert(format!("authentication.kubernetes.io/{what}"), vec![text]);
        };
        if !id.is_empty() {
            tell("credential-id", format!("JTI={id}"));
        }
        let has_pod = bound.iter().any(|(kind, _)| *kind == "Pod");
        for (kind, reference) in bound {
            // The node of a bound pod is only informative, and can be deleted before the pod.
            let counts = kind != "Node" || !has_pod;
            if counts && !is_there(shared, place(kind), &namespace, &reference).await? {
                return Ok(None);
            }
            if kind != "Secret" {
                let kind = kind.to_ascii_lowercase();
                tell(&format!("{kind}-name"), reference.name);
                tell(&format!("{kind}-uid"), reference.uid);
            }
        }
        Ok(Some((user, audiences)))
    }
}

/// Whether a secret keeps a token valid.
fn holds(secret: &Value, token: &str) -> bool {
    let is_revoked = secret["metadata"]["labels"]["kubernetes.io/legacy-token-invalid-since"]
        .as_str()
        .is_some_and(|since| !since.is_empty());
    // Compares hashes, so that the response time says nothing about the stored token.
    let hash = |text: &str| ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    !is_revoked
        && !is_deleting(secret)
        && hash(text(secret, "data.token")).as_ref() == hash(&STANDARD.encode(token)).as_ref()
}

/// The resource of a kind in `BOUND`.
fn place(kind: &str) -> &'static str {
    BOUND.iter().find(|(known, _)| *known == kind).map(|(_, plural)| *plural).unwrap_or_default()
}

/// The signing key that this server has created. It is created at the first start.
fn own_key(path: &Path) -> std::result::Result<PrivateKeyDer<'static>, String> {
    let pem = match certificates::read(path).map_err(|error| error.to_string())? {
        Some(pem) => pem,
        None => {
            let pem = KeyPair::generate().map_err(|error| error.to_string())?.serialize_pem();
            certificates::write(path, &pem, 0o600).map_err(|error| error.to_string())?;
            pem
        }
    };
    PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|error| format!("{}: {error}", path.display()))
}

/// An object of the core group. It comes from the cache if the UID matches, otherwise from the store, since
/// the cache can be behind.
async fn find(
    shared: &Shared,
    plural: &str,
    namespace: &str,
    name: &str,
    fits: impl Fn(&Value) -> bool,
) -> Result<Option<Value>> {
    let catalog = shared.catalog();
    let resource = catalog.resource("", "v1", plural).ok_or_else(Status::unknown_path)?;
    if name.is_empty() || name.contains('/') || namespace.contains('/') {
        return Ok(None);
    }
    let namespace = if resource.namespaced { namespace } else { "" };
    let key = shared.store.key(&resource.storage, namespace, name);
    let load = |entry: &Entry| codec::load(resource, &entry.value, entry.mod_revision.0);
    let known = shared.store.cache.any().get(&key).and_then(|entry| load(entry).ok()).filter(&fits);
    if known.is_some() {
        return Ok(known);
    }
    let entry = shared.store.get(key).await?;
    Ok(entry.as_ref().map(load).transpose()?.filter(fits))
}

/// Whether the deletion time of an object has passed by more than the leeway. Until then, a terminating pod
/// still needs its token.
fn is_over(object: &Value, now: i64) -> bool {
    let due = Moment::parse(text(object, "metadata.deletionTimestamp"));
    due.is_some_and(|due| due.seconds + LEEWAY < now)
}

async fn is_there(shared: &Shared, plural: &str, namespace: &str, wanted: &Reference) -> Result<bool> {
    let now = Moment::now().seconds;
    let is_it = |object: &Value| Reference::of(object) == *wanted && !is_over(object, now);
    Ok(find(shared, plural, namespace, &wanted.name, is_it).await?.is_some())
}

/// The objects that a new token is bound to: the requested one, and the node of a pod.
async fn bind(shared: &Shared, account: &Value, wanted: &Value) -> Result<Vec<(&'static str, Reference)>> {
    let (kind, name, uid) = (text(wanted, "kind"), text(wanted, "name"), text(wanted, "uid"));
    let known = BOUND.iter().find(|(known, _)| *known == kind && text(wanted, "apiVersion") == "v1");
    let Some((kind, plural)) = known else {
        return Err(Status::bad_request(format!(
            "cannot bind token to object of type {:?}, {kind:?}: take a Pod, Secret or Node of \"v1\"",
            text(wanted, "apiVersion")
        )));
    };
    let found = find(shared, plural, text(account, "metadata.namespace"), name, |_| true).await?;
    let found = found.ok_or_else(|| Status::not_found(Named { group: "", kind: plural }, name))?;
    let reference = Reference::of(&found);
    if !uid.is_empty() && uid != reference.uid {
        let why = format!(
            "the UID in the bound object reference ({uid}) does not match the UID in record. The object might have been deleted and then recreated"
        );
        return Err(Status::conflict(Named { group: "", kind }, name, &why));
    }
    let mut bound = vec![(*kind, reference)];
    if *kind == "Pod" {
        let own = text(account, "metadata.name");
        if text(&found, "spec.serviceAccountName") != own {
            return Err(Status::bad_request(format!(
                "cannot bind token for serviceaccount {own:?} to pod running with different serviceaccount name."
            )));
        }
        let node = text(&found, "spec.nodeName");
        let node = if node.is_empty() { None } else { find(shared, "nodes", "", node, |_| true).await? };
        bound.extend(node.map(|node| ("Node", Reference::of(&node))));
    }
    Ok(bound)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{Command, Program};

    fn open(dir: &Path, words: &[&str]) -> std::result::Result<Accounts, String> {
        let mut all = vec!["--data-dir=d".to_owned(), "--service-account-issuer=https://issuer".to_owned()];
        all.extend(words.iter().map(|word| (*word).to_owned()));
        match Settings::parse(Program::Mainstay, &all)? {
            Command::Serve(settings) => Accounts::open(dir, &settings),
            other => panic!("{other:?}"),
        }
    }

    fn issue(accounts: &Accounts, request: Value) -> Result<String> {
        let account = json!({"metadata": {"namespace": "n", "name": "a", "uid": "u"}});
        let pod = Reference { name: "p".into(), uid: "v".into() };
        accounts
            .answer(&account, &request, &[("Pod", pod)])
            .map(|answer| text(&answer, "status.token").to_owned())
    }

    #[test]
    fn tokens_are_verified() {
        let dir = tempfile::tempdir().unwrap();
        let accounts = open(dir.path(), &[]).unwrap();
        let ours = accounts.audiences().to_vec();
        let token = issue(&accounts, json!({})).unwrap();
        let now = Moment::now().seconds;
        let bearer = accounts.read(&token, &ours, now).unwrap();
        assert_eq!((bearer.namespace.as_str(), bearer.account.name.as_str()), ("n", "a"));
        assert_eq!((bearer.bound[0].0, bearer.bound[0].1.uid.as_str()), ("Pod", "v"));
        assert_eq!((bearer.audiences, bearer.id.len()), (ours.clone(), 36));
        // The key is kept. Another server has another key.
        assert!(open(dir.path(), &[]).unwrap().read(&token, &ours, now).is_some());
        let other = tempfile::tempdir().unwrap();
        let stranger = open(other.path(), &[]).unwrap();
        assert!(stranger.read(&token, &ours, now).is_none());
        // The other server can be configured to accept the key.
        let key = format!("--service-account-key-file={}", dir.path().join("service-accounts.key").display());
        assert!(open(other.path(), &[&key]).unwrap().read(&token, &ours, now).is_some());
        let elsewhere = issue(&accounts, json!({"spec": {"audiences": ["others"]}})).unwrap();
        assert_eq!(accounts.read(&elsewhere, &ours, now), None);
        assert!(accounts.read(&elsewhere, &["more".to_owned(), "others".to_owned()], now).is_some());
        let mut forged = token.clone();
        let place = token.len() - 4;
        forged.replace_range(place..=place, if token.as_bytes()[place] == b'A' { "B" } else { "A" });
        let unsigned =
            format!("{}.{}.", URL_SAFE_NO_PAD.encode("{\"alg\":\"none\"}"), token.split('.').nth(1).unwrap());
        let wrong = [forged.as_str(), unsigned.as_str(), "", "a.b.c", "x"];
        assert!(wrong.into_iter().all(|token| accounts.read(token, &ours, now).is_none()));
        assert!(issue(&accounts, json!({"spec": {"expirationSeconds": 5}})).is_err());
    }

    #[test]
    fn long_lifetimes_are_shortened() {
        let dir = tempfile::tempdir().unwrap();
        let accounts = open(dir.path(), &["--service-account-max-token-expiration=2h"]).unwrap();
        let account = json!({"metadata": {"namespace": "n", "name": "a", "uid": "u"}});
        for (asked, given) in [(0, TIME), (7200, 7200), (7201, 7200), (TIME_MAX, 7200)] {
            let request = json!({"spec": {"expirationSeconds": asked}});
            let answer = accounts.answer(&account, &request, &[]).unwrap();
            assert_eq!(number(&answer, "spec.expirationSeconds"), Some(given), "{asked}");
        }
    }

    #[test]
    fn a_terminating_pod_keeps_its_token() {
        let due = Moment::parse("2026-12-21T08:30:00Z").unwrap().seconds;
        let pod = json!({"metadata": {"deletionTimestamp": "2026-12-21T08:30:00Z"}});
        assert!(!is_over(&pod, due - 30) && !is_over(&pod, due + LEEWAY) && is_over(&pod, due + LEEWAY + 1));
        assert!(!is_over(&json!({"metadata": {}}), due));
    }

    #[test]
    fn missing_key_files_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        for flag in ["--service-account-key-file=/none.key", "--service-account-signing-key-file=/none.key"] {
            assert!(open(dir.path(), &[flag]).err().unwrap().contains("/none.key"));
        }
    }

    #[test]
    fn clocks_may_differ_by_a_minute() {
        let dir = tempfile::tempdir().unwrap();
        let accounts = open(dir.path(), &[]).unwrap();
        let token = accounts
            .sign(&json!({"iss": "https://issuer", "aud": "https://issuer", "nbf": 1000, "exp": 2000}))
            .unwrap();
        let valid =
            [939, 940, 2060, 2061].map(|now| accounts.read(&token, accounts.audiences(), now).is_some());
        assert_eq!(valid, [false, true, true, false]);
    }

    #[test]
    fn a_legacy_token_is_valid_while_its_secret_holds_it() {
        let dir = tempfile::tempdir().unwrap();
        let accounts = open(dir.path(), &[]).unwrap();
        let signed = |subject: &str| {
            let mut claims = json!({"iss": LEGACY, "sub": format!("system:serviceaccount:{subject}")});
            for (name, value) in [
                ("namespace", "n"),
                ("secret.name", "s"),
                ("service-account.name", "a"),
                ("service-account.uid", "u"),
            ] {
                claims[format!("{LEGACY_CLAIMS}{name}")] = value.into();
            }
            accounts.sign(&claims).unwrap()
        };
        let token = signed("n:a");
        assert_eq!(accounts.read(&token, accounts.audiences(), 0).unwrap().secret.as_deref(), Some("s"));
        assert_eq!(accounts.read(&token, &["others".to_owned()], 0), None);
        assert_eq!(accounts.read(&signed("n:b"), accounts.audiences(), 0), None);
        let secret =
            |metadata: Value| json!({"metadata": metadata, "data": {"token": STANDARD.encode(&token)}});
        assert!(holds(&secret(json!({})), &token) && !holds(&secret(json!({})), "other"));
        assert!(!holds(&secret(json!({"deletionTimestamp": "2026-01-01T00:00:00Z"})), &token));
        assert!(!holds(
            &secret(json!({"labels": {"kubernetes.io/legacy-token-invalid-since": "2026-01-01"}})),
            &token
        ));
    }
}
