//! The authentication and authorization flags.

use std::path::PathBuf;

use kube_access::{ReviewerSettings, authentication::OidcFlags, authorization::Mode};

use super::given::Given;

/// Where the issuers of tokens are configured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Issuers {
    /// `--authentication-config`.
    File(PathBuf),
    /// The flags that begin with `--oidc-`.
    Flags(Box<OidcFlags>),
}

pub(super) fn issuers(given: &mut Given) -> Result<Option<Issuers>, String> {
    let has_flags = given
        .0
        .iter()
        .any(|(name, values)| name.starts_with("oidc-") && values.iter().any(|value| !value.is_empty()));
    let flags = OidcFlags {
        issuer_url: given.text("oidc-issuer-url", ""),
        client_id: given.text("oidc-client-id", ""),
        ca_file: given.path("oidc-ca-file"),
        username_claim: given.text("oidc-username-claim", "sub"),
        username_prefix: given.text("oidc-username-prefix", ""),
        groups_claim: given.text("oidc-groups-claim", ""),
        groups_prefix: given.text("oidc-groups-prefix", ""),
        required_claims: given.repeated("oidc-required-claim"),
        signing_algs: given.list("oidc-signing-algs"),
    };
    match given.path("authentication-config") {
        Some(_) if has_flags => {
            Err("--authentication-config and --oidc-* flags are mutually exclusive".to_owned())
        }
        Some(path) => Ok(Some(Issuers::File(path))),
        None if !has_flags => Ok(None),
        None if flags.issuer_url.is_empty() || flags.client_id.is_empty() => {
            Err("the flags --oidc-* need --oidc-issuer-url and --oidc-client-id".to_owned())
        }
        None => Ok(Some(Issuers::Flags(Box::new(flags)))),
    }
}

pub(super) fn token_webhook(given: &mut Given) -> Result<Option<ReviewerSettings>, String> {
    let Some(config) = given.path("authentication-token-webhook-config-file") else { return Ok(None) };
    let time = given.time("authentication-token-webhook-cache-ttl", "2m0s")?;
    Ok(Some(ReviewerSettings {
        config,
        version: version(given, "authentication-token-webhook-version")?,
        keeps_yes: time,
        keeps_no: time,
    }))
}

fn version(given: &mut Given, flag: &str) -> Result<&'static str, String> {
    let text = given.text(flag, "v1beta1");
    ["v1", "v1beta1"]
        .into_iter()
        .find(|own| *own == text)
        .ok_or_else(|| format!("--{flag} must be v1 or v1beta1, not {text:?}"))
}

/// There are no modes when `--authorization-config` is given.
pub(super) fn modes(given: &mut Given, default: &str) -> Result<Vec<Mode>, String> {
    const FILE: &str = "authorization-webhook-config-file";
    if given.0.get("authorization-config").and_then(|paths| paths.last()).is_some_and(|path| !path.is_empty())
    {
        let other = given
            .0
            .keys()
            .find(|name| *name == "authorization-mode" || name.starts_with("authorization-webhook-"));
        return other.map_or(Ok(Vec::new()), |name| {
            Err(format!("--authorization-config and --{name} are mutually exclusive"))
        });
    }
    let mut modes = Vec::new();
    let mut config = given.path(FILE);
    for name in given.text("authorization-mode", default).split(',') {
        modes.push(match name.trim() {
            "RBAC" => Mode::Rbac,
            "Node" => Mode::Node,
            "AlwaysAllow" => Mode::AlwaysAllow,
            "AlwaysDeny" => Mode::AlwaysDeny,
            "Webhook" => Mode::Webhook(ReviewerSettings {
                config: config
                    .take()
                    .ok_or_else(|| format!("--authorization-mode=Webhook needs --{FILE}"))?,
                version: version(given, "authorization-webhook-version")?,
                keeps_yes: given.time("authorization-webhook-cache-authorized-ttl", "5m0s")?,
                keeps_no: given.time("authorization-webhook-cache-unauthorized-ttl", "30s")?,
            }),
            other => return Err(format!("--authorization-mode {other:?} is not supported: use RBAC")),
        });
    }
    config.map_or(Ok(modes), |_| Err(format!("--{FILE} needs Webhook in --authorization-mode")))
}
