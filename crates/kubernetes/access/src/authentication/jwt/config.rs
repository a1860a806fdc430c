//! Reads an `AuthenticationConfiguration`, or the older flags for one issuer.

use std::path::{Path, PathBuf};

use kube_json::{Value, json};
use kube_model::{
    object::{list, text},
    yaml,
};

use super::{Anonymous, Issuer, keys::Keys, mapping::Mapping};
use crate::{
    files::{self, FileError, check_fields},
    outbound::{Egress, Route, Trust},
};

const KIND: &str = "AuthenticationConfiguration";
/// No algorithm here uses a shared secret: a public key could be passed off as that secret.
const ALGORITHMS: [&str; 8] = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384"];

/// The `--oidc-*` flags. Each field is named after its flag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "each field is named after its flag")]
pub struct OidcFlags {
    pub issuer_url: String,
    pub client_id: String,
    pub ca_file: Option<PathBuf>,
    pub username_claim: String,
    pub username_prefix: String,
    pub groups_claim: String,
    pub groups_prefix: String,
    pub required_claims: Vec<String>,
    pub signing_algs: Vec<String>,
}

/// Token issuers, and the rules for anonymous access.
#[derive(Default)]
pub struct AuthenticationConfig {
    pub(super) issuers: Vec<Issuer>,
    pub(in crate::authentication) anonymous: Option<Anonymous>,
}

impl AuthenticationConfig {
    /// # Errors
    /// Names the field that is wrong.
    pub fn read(path: &Path, egress: &Egress) -> Result<AuthenticationConfig, FileError> {
        yaml::read(files::text(path)?.as_bytes())
            .and_then(|config| parse(&config, egress))
            .map_err(|why| FileError::new(path, why))
    }

    /// # Errors
    /// Says what is wrong with a flag.
    pub fn of_flags(flags: &OidcFlags, egress: &Egress) -> Result<AuthenticationConfig, String> {
        let authorities =
            flags.ca_file.as_deref().map(files::text).transpose().map_err(|error| error.to_string())?;
        let prefix = match flags.username_prefix.as_str() {
            "" if flags.username_claim != "email" => format!("{}#", flags.issuer_url),
            "-" => String::new(),
            prefix => prefix.to_owned(),
        };
        let rule = |pair: &String| {
            let (claim, value) =
                pair.split_once('=').ok_or_else(|| format!("{pair:?} must be CLAIM=VALUE"))?;
            Ok::<_, String>(json!({"claim": claim.trim(), "requiredValue": value.trim()}))
        };
        let config = json!({
            "issuer": {"url": flags.issuer_url, "audiences": [flags.client_id], "certificateAuthority": authorities.map(|text| text + "\n")},
            "claimValidationRules": flags.required_claims.iter().map(rule).collect::<Result<Vec<_>, _>>()?,
            "claimMappings": {
                "username": {"claim": flags.username_claim, "prefix": prefix},
                "groups": {"claim": flags.groups_claim, "prefix": flags.groups_prefix},
            },
        });
        let algorithm = |name: &String| {
            let known = ALGORITHMS.into_iter().find(|own| own == name);
            known.ok_or_else(|| format!("the algorithm {name:?} is not one of [{}]", ALGORITHMS.join(", ")))
        };
        let algorithms: Vec<&str> = flags.signing_algs.iter().map(algorithm).collect::<Result<_, _>>()?;
        let algorithms = if algorithms.is_empty() { vec!["RS256"] } else { algorithms };
        Ok(AuthenticationConfig {
            issuers: vec![Issuer { algorithms, ..issuer(&config, egress)? }],
            anonymous: None,
        })
    }
}

fn parse(config: &Value, egress: &Egress) -> Result<AuthenticationConfig, String> {
    let version = text(config, "apiVersion").strip_prefix("apiserver.config.k8s.io/");
    if text(config, "kind") != KIND || !matches!(version, Some("v1" | "v1beta1" | "v1alpha1")) {
        return Err(format!("it is not an {KIND} (apiserver.config.k8s.io/v1)"));
    }
    check_fields(config, &["kind", "apiVersion", "jwt", "anonymous"])?;
    if !config["jwt"].is_array() && !config["jwt"].is_null() {
        return Err("jwt must be a list".to_owned());
    }
    let mut issuers: Vec<Issuer> = Vec::new();
    for (at, own) in list(config, "jwt").iter().enumerate() {
        let issuer = issuer(own, egress).map_err(|why| format!("jwt[{at}]: {why}"))?;
        if issuers.iter().any(|other| other.url == issuer.url) {
            return Err(format!("jwt[{at}]: the issuer {:?} occurs twice", issuer.url));
        }
        issuers.push(issuer);
    }
    let anonymous = Some(&config["anonymous"]).filter(|own| !own.is_null()).map(anonymous).transpose();
    Ok(AuthenticationConfig { issuers, anonymous: anonymous.map_err(|why| format!("anonymous: {why}"))? })
}

fn anonymous(config: &Value) -> Result<Anonymous, String> {
    check_fields(config, &["enabled", "conditions"])?;
    let path = |own: &Value| check_fields(own, &["path"]).map(|()| text(own, "path").to_owned());
    let paths = list(config, "conditions").iter().map(path).collect::<Result<Vec<_>, _>>()?;
    match (&config["enabled"], &config["conditions"]) {
        (Value::Bool(true), Value::Null | Value::Array(_)) => Ok((true, paths)),
        (Value::Bool(false) | Value::Null, Value::Null | Value::Array(_)) if paths.is_empty() => {
            Ok((false, paths))
        }
        _ => Err("conditions must be a list of paths and requires enabled: true".to_owned()),
    }
}

fn issuer(config: &Value, egress: &Egress) -> Result<Issuer, String> {
    check_fields(config, &["issuer", "claimValidationRules", "claimMappings", "userValidationRules"])?;
    let own = &config["issuer"];
    check_fields(
        own,
        &[
            "url",
            "discoveryURL",
            "certificateAuthority",
            "audiences",
            "audienceMatchPolicy",
            "egressSelectorType",
        ],
    )
    .map_err(|why| format!("issuer: {why}"))?;
    let url = text(own, "url");
    let discovery = match text(own, "discoveryURL") {
        "" => format!("{}/.well-known/openid-configuration", url.trim_end_matches('/')),
        discovery => discovery.to_owned(),
    };
    if let Some(wrong) = [url, &discovery]
        .into_iter()
        .find(|url| !url.starts_with("https://") || url.contains(['?', '#', '@']))
    {
        return Err(format!(
            "the URL {wrong:?} must begin with https://, and have no user, query or fragment"
        ));
    }
    let audiences: Option<Vec<String>> = list(own, "audiences")
        .iter()
        .map(|own| own.as_str().filter(|text| !text.is_empty()).map(str::to_owned))
        .collect();
    let audiences =
        audiences.filter(|all| !all.is_empty()).ok_or("issuer.audiences needs at least one client ID")?;
    if !matches!((text(own, "audienceMatchPolicy"), audiences.len()), ("MatchAny", _) | ("", 1)) {
        return Err("issuer.audienceMatchPolicy must be MatchAny".to_owned());
    }
    let tls = Trust::Pem(text(own, "certificateAuthority").as_bytes()).config(None)?;
    let route = match text(own, "egressSelectorType") {
        "" => Route::Direct,
        "cluster" => egress.cluster.clone(),
        "controlplane" => egress.control_plane.clone(),
        other => {
            return Err(format!("issuer.egressSelectorType must be controlplane or cluster, not {other:?}"));
        }
    };
    Ok(Issuer {
        url: url.to_owned(),
        audiences,
        algorithms: ALGORITHMS.into(),
        keys: Keys::new(url, discovery.clone(), tls, egress.clone(), route),
        mapping: Mapping::read(config)?,
    })
}
