//! The settings of `PodSecurity`: the standards of namespaces without labels, and who is exempt.

use std::collections::BTreeSet;

use kube_json::Value;
use kube_model::names::Format;

use crate::{
    admission::config::{check_type, items, word},
    files::check_fields,
    pod_security::{Level, Standard, Version},
};

const VERSIONS: [&str; 3] = [
    "pod-security.admission.config.k8s.io/v1",
    "pod-security.admission.config.k8s.io/v1beta1",
    "pod-security.admission.config.k8s.io/v1alpha1",
];

#[derive(Debug, Default)]
pub(in crate::admission) struct SecuritySettings {
    /// The standards of the modes `enforce`, `audit` and `warn`.
    pub(in crate::admission) defaults: [Standard; 3],
    pub(in crate::admission) exempt_users: BTreeSet<String>,
    pub(in crate::admission) exempt_namespaces: BTreeSet<String>,
    pub(in crate::admission) exempt_runtime_classes: BTreeSet<String>,
}

impl SecuritySettings {
    pub(super) fn read(content: &Value) -> Result<SecuritySettings, String> {
        check_type(content, "PodSecurityConfiguration", &VERSIONS, &["defaults", "exemptions"])?;
        let part = |name: &str, fields: &[&str]| match &content[name] {
            Value::Null => Ok(&content[name]),
            part => check_fields(part, fields).map(|()| part).map_err(|why| format!("{name}: {why}")),
        };
        let defaults = part(
            "defaults",
            &["enforce", "enforce-version", "audit", "audit-version", "warn", "warn-version"],
        )?;
        let exemptions = part("exemptions", &["usernames", "namespaces", "runtimeClasses"])?;
        Ok(SecuritySettings {
            defaults: [
                standard(defaults, "enforce")?,
                standard(defaults, "audit")?,
                standard(defaults, "warn")?,
            ],
            exempt_users: names(exemptions, "usernames", Format::Any)?,
            exempt_namespaces: names(exemptions, "namespaces", Format::DnsLabel)?,
            exempt_runtime_classes: names(exemptions, "runtimeClasses", Format::DnsSubdomain)?,
        })
    }
}

fn standard(defaults: &Value, mode: &str) -> Result<Standard, String> {
    let level = match word(defaults, mode)? {
        "" => Level::Privileged,
        text => Level::parse(text).ok_or_else(|| {
            format!("defaults.{mode} must be privileged, baseline or restricted, not {text:?}")
        })?,
    };
    let version = match word(defaults, &format!("{mode}-version"))? {
        "" => Version::Latest,
        text => Version::parse(text)
            .ok_or_else(|| format!("defaults.{mode}-version must be latest or like v1.34, not {text:?}"))?,
    };
    Ok(Standard { level, version })
}

fn names(exemptions: &Value, field: &str, format: Format) -> Result<BTreeSet<String>, String> {
    let mut names = BTreeSet::new();
    for item in items(exemptions, field)? {
        let name = item.as_str().filter(|name| !name.is_empty() && format.fits(name));
        let name = name.ok_or_else(|| format!("exemptions.{field}: {item} is not a valid name"))?;
        if !names.insert(name.to_owned()) {
            return Err(format!("exemptions.{field}: {item} occurs twice"));
        }
    }
    Ok(names)
}
