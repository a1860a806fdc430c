//! Checks flags, feature gates and `--runtime-config`.

use golang::{duration, parse_bool};

use super::report::Report;
use crate::settings::{Settings, treatment, why_ignored};

/// The values with which a flag that is not implemented asks for what happens anyway.
const FULFILLED: [(&str, &str); 15] = [
    ("aggregator-reject-forwarding-redirect", "true"),
    ("audit-log-format", "json"),
    ("audit-log-truncate-enabled", "false"),
    ("audit-log-version", "audit.k8s.io/v1"),
    ("audit-webhook-truncate-enabled", "false"),
    ("audit-webhook-version", "audit.k8s.io/v1"),
    ("disable-http2-serving", "false"),
    ("emulation-forward-compatible", "false"),
    ("enable-garbage-collector", "true"),
    ("enable-logs-handler", "false"),
    ("runtime-config-emulation-forward-compatible", "false"),
    ("service-account-lookup", "true"),
    ("shutdown-send-retry-after", "false"),
    ("shutdown-watch-termination-grace-period", "0s"),
    ("storage-media-type", "application/vnd.kubernetes.protobuf"),
];
/// Flags whose effect is missing, and on which no request depends.
const HARMLESS: [&str; 3] = ["kubelet-timeout", "logging-format", "vmodule"];

pub(super) fn check(settings: &Settings, given: &[(String, String)], report: &mut Report) {
    let unused = given.iter().filter(|(flag, _)| treatment(flag) != Some("works"));
    for (flag, _) in unused.filter(|(flag, value)| !value.is_empty() && !is_fulfilled(flag, value)) {
        let why = why_ignored(flag).unwrap_or_default();
        match treatment(flag) {
            Some("ignored") => report.note(format!("--{flag} is not needed: {why}")),
            _ if HARMLESS.contains(&flag.as_str()) => {
                report.note(format!("--{flag} would have no effect: {why}"));
            }
            Some("refused") => report.difference("flags", format!("--{flag} would stop the start: {why}")),
            _ => report.difference("flags", format!("--{flag} would have no effect: {why}")),
        }
    }
    for entry in &settings.ignored {
        match entry.split('=').next() {
            Some("runtime-config") => {}
            Some("emulated-version") => {
                report.difference("releases", format!("--{entry} names a release that cannot be served"));
            }
            Some("enable-admission-plugins" | "admission-control") => {
                report.difference(
                    "plugins",
                    format!("--{entry} would stop the start: there is no such plugin here"),
                );
            }
            Some("audit-policy-file") => {
                report.note(format!("--{entry} has no effect, as in kube-apiserver"));
            }
            _ => report.difference("gates", format!("--{entry} would have no effect")),
        }
    }
    for key in settings.runtime_config.unserved() {
        report.difference(
            "beta",
            format!("--runtime-config turns on {key}, but no alpha or beta API is served"),
        );
    }
    if settings.accounts.signing_key.is_none() {
        report.note("there is no --service-account-signing-key-file: the tokens that kube-apiserver has issued need its keys");
    }
}

/// Compares values as Go reads them: Ansible writes `True`, and a duration of zero needs no unit.
fn is_fulfilled(flag: &str, value: &str) -> bool {
    let is_same = |usual: &str| {
        usual == value
            || parse_bool(usual).is_some_and(|usual| parse_bool(value) == Some(usual))
            || duration::parse(usual).is_ok_and(|usual| duration::parse(value) == Ok(usual))
    };
    FULFILLED.iter().any(|(name, usual)| *name == flag && is_same(usual))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_the_usual_value_is_fulfilled() {
        let lookup = |value| is_fulfilled("service-account-lookup", value);
        assert_eq!(
            ["true", "True", "1", "False", "0", "yes"].map(lookup),
            [true, true, true, false, false, false]
        );
        let grace = |value| is_fulfilled("shutdown-watch-termination-grace-period", value);
        assert_eq!(["0", "0m", "1s"].map(grace), [true, true, false]);
    }
}
