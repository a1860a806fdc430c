//! Reads an `AuthorizationConfiguration`.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use kube_json::Value;
use kube_model::{names::Format, object::text, yaml};

use super::{Mode, conditions::Conditions, webhook::Policy};
use crate::{
    ReviewerSettings,
    files::{self, FileError, check_fields},
};

const KIND: &str = "AuthorizationConfiguration";
/// The limits and defaults of Kubernetes.
const CONDITIONS_MAX: usize = 64;
const TIMEOUT_MAX: Duration = Duration::from_secs(30);
const KEEPS_YES: Duration = Duration::from_secs(300);
const KEEPS_NO: Duration = Duration::from_secs(30);

pub(super) enum Entry {
    Mode(Mode),
    /// A webhook with its name.
    Webhook(String, ReviewerSettings, Policy),
}

/// The authorizers in their order.
pub(super) fn read(path: &Path) -> Result<Vec<Entry>, FileError> {
    yaml::read(files::text(path)?.as_bytes())
        .and_then(|config| parse(&config))
        .map_err(|why| FileError::new(path, why))
}

fn parse(config: &Value) -> Result<Vec<Entry>, String> {
    let version = text(config, "apiVersion").strip_prefix("apiserver.config.k8s.io/");
    if text(config, "kind") != KIND || !matches!(version, Some("v1" | "v1beta1" | "v1alpha1")) {
        return Err(format!("it is not an {KIND} (apiserver.config.k8s.io/v1)"));
    }
    check_fields(config, &["kind", "apiVersion", "authorizers"])?;
    let all = config["authorizers"].as_array().filter(|all| !all.is_empty());
    let all = all.ok_or("authorizers must be a list with at least one element")?;
    let entry = |(at, own): (usize, &Value)| {
        let entry = if all[..at].iter().any(|other| other["name"] == own["name"]) {
            Err(format!("the name {} occurs twice", own["name"]))
        } else {
            authorizer(own)
        };
        entry.map_err(|why| format!("authorizers[{at}]: {why}"))
    };
    all.iter().enumerate().map(entry).collect()
}

fn authorizer(own: &Value) -> Result<Entry, String> {
    check_fields(own, &["type", "name", "webhook"])?;
    let name = text(own, "name");
    if !Format::DnsSubdomain.fits(name) {
        return Err("name must consist of lowercase letters, digits, '-' and '.'".to_owned());
    }
    let mode = match text(own, "type") {
        "Webhook" => return webhook(name, &own["webhook"]).map_err(|why| format!("webhook: {why}")),
        "RBAC" => Mode::Rbac,
        "Node" => Mode::Node,
        "AlwaysAllow" => Mode::AlwaysAllow,
        "AlwaysDeny" => Mode::AlwaysDeny,
        _ => return Err("type must be Node, RBAC, Webhook, AlwaysAllow or AlwaysDeny".to_owned()),
    };
    if name != mode.name() {
        return Err(format!("for this type, the name must be {}", mode.name()));
    }
    if own["webhook"].is_null() {
        Ok(Entry::Mode(mode))
    } else {
        Err("webhook requires type: Webhook".to_owned())
    }
}

fn webhook(name: &str, own: &Value) -> Result<Entry, String> {
    const FIELDS: [&str; 10] = [
        "authorizedTTL",
        "unauthorizedTTL",
        "cacheAuthorizedRequests",
        "cacheUnauthorizedRequests",
        "timeout",
        "subjectAccessReviewVersion",
        "matchConditionSubjectAccessReviewVersion",
        "failurePolicy",
        "connectionInfo",
        "matchConditions",
    ];
    check_fields(own, &FIELDS)?;
    let keeps = |time: &str, switch: &str, default: Duration| {
        let time = duration(own, time)?.unwrap_or(default);
        match own[switch] {
            Value::Null | Value::Bool(true) => Ok(time),
            Value::Bool(false) => Ok(Duration::ZERO),
            _ => Err(format!("{switch} must be true or false")),
        }
    };
    let settings = ReviewerSettings {
        config: kubeconfig(&own["connectionInfo"]).map_err(|why| format!("connectionInfo: {why}"))?,
        version: one_of(own, "subjectAccessReviewVersion", &["v1", "v1beta1"])?,
        keeps_yes: keeps("authorizedTTL", "cacheAuthorizedRequests", KEEPS_YES)?,
        keeps_no: keeps("unauthorizedTTL", "cacheUnauthorizedRequests", KEEPS_NO)?,
    };
    let timeout = duration(own, "timeout")?.filter(|time| *time <= TIMEOUT_MAX);
    let policy = Policy {
        timeout: Some(timeout.ok_or("timeout is required, and must be at most 30s")?),
        denies_on_failure: one_of(own, "failurePolicy", &["NoOpinion", "Deny"])? == "Deny",
        conditions: conditions(own)?,
    };
    Ok(Entry::Webhook(name.to_owned(), settings, policy))
}

fn kubeconfig(own: &Value) -> Result<PathBuf, String> {
    check_fields(own, &["type", "kubeConfigFile"])?;
    one_of(own, "type", &["KubeConfigFile"])?;
    let path = Some(PathBuf::from(text(own, "kubeConfigFile"))).filter(|path| path.is_absolute());
    path.ok_or_else(|| "kubeConfigFile must be an absolute path".to_owned())
}

fn conditions(own: &Value) -> Result<Conditions, String> {
    const VERSION: &str = "matchConditionSubjectAccessReviewVersion";
    let all = match &own["matchConditions"] {
        Value::Null => &[][..],
        Value::Array(all) if all.len() <= CONDITIONS_MAX => all,
        _ => return Err(format!("matchConditions must be a list of at most {CONDITIONS_MAX} elements")),
    };
    if !all.is_empty() || !(own[VERSION].is_null() || own[VERSION] == "") {
        one_of(own, VERSION, &["v1"])?;
    }
    let mut conditions = Conditions::default();
    for (at, one) in all.iter().enumerate() {
        let added = if all[..at].contains(one) {
            Err("the expression occurs twice".to_owned())
        } else {
            check_fields(one, &["expression"]).and_then(|()| conditions.add(text(one, "expression")))
        };
        added.map_err(|why| format!("matchConditions[{at}]: {why}"))?;
    }
    Ok(conditions)
}

fn one_of(holder: &Value, field: &str, words: &[&'static str]) -> Result<&'static str, String> {
    let found = words.iter().find(|word| holder[field] == **word);
    found.copied().ok_or_else(|| format!("{field} must be {}", words.join(" or ")))
}

/// `None` if it is absent or zero.
fn duration(holder: &Value, field: &str) -> Result<Option<Duration>, String> {
    let Some(value) = holder.get(field) else { return Ok(None) };
    let time = value.as_str().and_then(golang::duration::parse_length);
    let time = time.ok_or_else(|| format!("{field} must be a duration such as 30s"))?;
    Ok(Some(time).filter(|time| !time.is_zero()))
}
