//! Configurations of webhooks, with the error messages of Kubernetes.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{Kind, one_of};
use crate::expressions::check as check_conditions;
use kube_model::{
    names,
    names::Format,
    object::{at, list, number, text},
    selector::Selector,
    status::Cause,
    webhook::{REVIEWS, Url, review},
};

pub(super) const KIND: Kind = Kind {
    check: |configuration, _, causes| {
        let mut names = BTreeSet::new();
        for (index, hook) in list(configuration, "webhooks").iter().enumerate() {
            let path = format!("webhooks[{index}]");
            check_hook(hook, &path, causes);
            let name = text(hook, "name");
            if !name.is_empty() && !names.insert(name) {
                causes.push(Cause::duplicate(format!("{path}.name"), &name.into()));
            }
        }
    },
    ..Kind::PLAIN
};

const OPERATIONS: [&str; 5] = ["*", "CONNECT", "CREATE", "DELETE", "UPDATE"];

fn check_hook(hook: &Value, path: &str, causes: &mut Vec<Cause>) {
    check_name(text(hook, "name"), &format!("{path}.name"), causes);
    for (index, rule) in list(hook, "rules").iter().enumerate() {
        check_rule(rule, &format!("{path}.rules[{index}]"), causes);
    }
    for (part, known) in [
        ("failurePolicy", &["Fail", "Ignore"][..]),
        ("matchPolicy", &["Equivalent", "Exact"]),
        ("sideEffects", &["None", "NoneOnDryRun"]),
        ("reinvocationPolicy", &["IfNeeded", "Never"]),
    ] {
        one_of(hook, part, path, known, causes);
        if part == "sideEffects" && at(hook, part).is_none() {
            let why = format!("must specify one of {}", known.join(", "));
            causes.push(Cause::required(format!("{path}.{part}"), &why));
        }
    }
    if let Some(seconds) = number(hook, "timeoutSeconds").filter(|seconds| !(1..=30).contains(seconds)) {
        let why = "the timeout value must be between 1 and 30 seconds";
        causes.push(Cause::invalid(format!("{path}.timeoutSeconds"), &seconds.into(), why));
    }
    for part in ["namespaceSelector", "objectSelector"] {
        check_selector(hook, part, path, causes);
    }
    check_client(&hook["clientConfig"], &format!("{path}.clientConfig"), causes);
    check_conditions(hook, path, &[], causes);
    check_reviews(hook, &format!("{path}.admissionReviewVersions"), causes);
}

fn check_name(name: &str, path: &str, causes: &mut Vec<Cause>) {
    if name.is_empty() {
        return causes.push(Cause::required(path, ""));
    }
    if let Some(why) = names::problem(Format::DnsSubdomain, name) {
        causes.push(Cause::invalid(path, &name.into(), &why));
    } else if name.split('.').count() < 3 {
        let why = "should be a domain with at least three segments separated by dots";
        causes.push(Cause::invalid(path, &name.into(), why));
    }
}

/// Validates a selector.
pub(super) fn check_selector(holder: &Value, part: &str, path: &str, causes: &mut Vec<Cause>) {
    let Some(selector) = at(holder, part) else { return };
    if Selector::of_object(selector).is_none() {
        for (index, term) in list(selector, "matchExpressions").iter().enumerate() {
            if !matches!(text(term, "operator"), "In" | "NotIn" | "Exists" | "DoesNotExist") {
                let path = format!("{path}.{part}.matchExpressions[{index}].operator");
                causes.push(Cause::invalid(path, &term["operator"], "not a valid selector operator"));
            }
        }
    }
}

/// Validates a rule, which selects the writes that a webhook or a policy applies to.
pub(super) fn check_rule(rule: &Value, path: &str, causes: &mut Vec<Cause>) {
    for (part, what) in
        [("operations", "operations"), ("apiGroups", "API groups"), ("apiVersions", "API versions")]
    {
        let values = list(rule, part);
        if values.is_empty() {
            causes.push(Cause::required(format!("{path}.{part}"), ""));
        }
        if values.len() > 1 && values.iter().any(|value| value == "*") {
            let why = format!("if '*' is present, must not specify other {what}");
            causes.push(Cause::invalid(format!("{path}.{part}"), &rule[part], &why));
        }
    }
    for (index, operation) in list(rule, "operations").iter().enumerate() {
        if !OPERATIONS.iter().any(|known| operation == known) {
            causes.push(Cause::unsupported(format!("{path}.operations[{index}]"), operation, &OPERATIONS));
        }
    }
    for (index, version) in list(rule, "apiVersions").iter().enumerate() {
        if version == "" {
            causes.push(Cause::required(format!("{path}.apiVersions[{index}]"), ""));
        }
    }
    check_resources(rule, &format!("{path}.resources"), causes);
    one_of(rule, "scope", path, &["*", "Cluster", "Namespaced"], causes);
}

fn check_resources(rule: &Value, path: &str, causes: &mut Vec<Cause>) {
    let resources: Vec<&str> = list(rule, "resources").iter().filter_map(Value::as_str).collect();
    if resources.is_empty() {
        causes.push(Cause::required(path, ""));
    }
    for (index, resource) in resources.iter().enumerate() {
        let here = format!("{path}[{index}]");
        if resource.is_empty() {
            causes.push(Cause::required(here, ""));
            continue;
        }
        let Some((plural, part)) = resource.split_once('/') else { continue };
        for wider in [format!("{plural}/*"), format!("*/{part}")] {
            if resources[..index].contains(&wider.as_str()) {
                let why = format!("if '{wider}' is present, must not specify {resource}");
                causes.push(Cause::invalid(here.clone(), &(*resource).into(), &why));
            }
        }
    }
    if resources.len() > 1 && resources.contains(&"*/*") {
        let why = "if '*/*' is present, must not specify other resources";
        causes.push(Cause::invalid(path, &rule["resources"], why));
    }
    let plain = resources.iter().any(|resource| *resource != "*" && !resource.contains('/'));
    if resources.contains(&"*") && plain {
        let why = "if '*' is present, must not specify other resources without subresources";
        causes.push(Cause::invalid(path, &rule["resources"], why));
    }
}

/// Validates the address of an admission or conversion webhook.
pub(super) fn check_client(config: &Value, path: &str, causes: &mut Vec<Cause>) {
    match (at(config, "url").and_then(Value::as_str), at(config, "service")) {
        (Some(url), None) => check_url(url, &format!("{path}.url"), causes),
        (None, Some(service)) => check_service(service, &format!("{path}.service"), causes),
        _ => causes.push(Cause::required(path, "exactly one of url or service is required")),
    }
}

/// Validates how the objects of a definition are converted.
pub(super) fn check_conversion(definition: &Value, causes: &mut Vec<Cause>) {
    let Some(conversion) = at(definition, "spec.conversion") else { return };
    let path = "spec.conversion";
    match text(conversion, "strategy") {
        "None" if at(conversion, "webhook").is_some() => {
            let why = "should not be set when strategy is not set to Webhook";
            causes.push(Cause::forbidden(format!("{path}.webhook"), why));
        }
        "None" => {}
        "Webhook" => {
            match at(conversion, "webhook.clientConfig") {
                Some(config) => check_client(config, &format!("{path}.webhookClientConfig"), causes),
                None => {
                    let why = "required when strategy is set to Webhook";
                    causes.push(Cause::required(format!("{path}.webhookClientConfig"), why));
                }
            }
            let here = format!("{path}.conversionReviewVersions");
            let versions = list(conversion, "webhook.conversionReviewVersions");
            if versions.is_empty() {
                causes.push(Cause::required(here, ""));
            } else if review(versions).is_none() {
                let why = format!("must include at least one of {}", REVIEWS.join(", "));
                causes.push(Cause::invalid(here, &versions.to_vec().into(), &why));
            }
        }
        "" => causes.push(Cause::required(format!("{path}.strategy"), "")),
        other => {
            causes.push(Cause::unsupported(format!("{path}.strategy"), &other.into(), &["None", "Webhook"]));
        }
    }
}

fn check_url(url: &str, path: &str, causes: &mut Vec<Cause>) {
    const FORM: &str = "; desired format: https://host[/path]";
    let mut refuse = |value: &str, why: &str| causes.push(Cause::invalid(path, &value.into(), why));
    let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
    if scheme != "https" {
        refuse(scheme, &format!("'https' is the only allowed URL scheme{FORM}"));
    }
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    if authority.is_empty() {
        refuse("", &format!("host must be provided{FORM}"));
    }
    if let Some((user, _)) = authority.rsplit_once('@') {
        refuse(user, "user information is not permitted in the URL");
    }
    if let Some((_, fragment)) = rest.split_once('#').filter(|(_, fragment)| !fragment.is_empty()) {
        refuse(fragment, "fragments are not permitted in the URL");
    }
    let before = rest.split('#').next().unwrap_or_default();
    if let Some((_, query)) = before.split_once('?').filter(|(_, query)| !query.is_empty()) {
        refuse(query, "query parameters are not permitted in the URL");
    }
    if scheme == "https" && !authority.is_empty() && Url::read(url).is_err() {
        causes.push(Cause::required(path, &format!("url must be a valid URL: parse {url:?}{FORM}")));
    }
}

fn check_service(service: &Value, path: &str, causes: &mut Vec<Cause>) {
    for part in ["name", "namespace"] {
        if text(service, part).is_empty() {
            causes.push(Cause::required(format!("{path}.{part}"), &format!("service {part} is required")));
        }
    }
    if number(service, "port").is_some_and(|port| !(1..=65535).contains(&port)) {
        let why = "port is not valid: must be between 1 and 65535, inclusive";
        causes.push(Cause::invalid(format!("{path}.port"), &service["port"], why));
    }
    let given = text(service, "path");
    let here = format!("{path}.path");
    match given {
        "" | "/" => return,
        "//" => return causes.push(Cause::invalid(here, &given.into(), "segment[0] may not be empty")),
        _ if !given.starts_with('/') => {
            causes.push(Cause::invalid(here.clone(), &given.into(), "must start with a '/'"));
        }
        _ => {}
    }
    let steps = given.strip_prefix('/').unwrap_or(given);
    for (index, step) in steps.strip_suffix('/').unwrap_or(steps).split('/').enumerate() {
        let why = match step {
            "" => Some(format!("segment[{index}] may not be empty")),
            step => names::problem(Format::DnsSubdomain, step).map(|why| format!("segment[{index}]: {why}")),
        };
        causes.extend(why.map(|why| Cause::invalid(here.clone(), &given.into(), &why)));
    }
}

fn check_reviews(hook: &Value, path: &str, causes: &mut Vec<Cause>) {
    let versions = list(hook, "admissionReviewVersions");
    if versions.is_empty() {
        let why = format!("must specify one of {}", REVIEWS.join(", "));
        return causes.push(Cause::required(path, &why));
    }
    for (index, version) in versions.iter().enumerate() {
        if versions[..index].contains(version) {
            causes.push(Cause::invalid(format!("{path}[{index}]"), version, "duplicate version"));
        }
    }
    if review(versions).is_none() {
        let why = format!("must include at least one of {}", REVIEWS.join(", "));
        causes.push(Cause::invalid(path, &versions.to_vec().into(), &why));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fields(hook: Value) -> Vec<String> {
        let mut causes = Vec::new();
        (KIND.check)(&json!({"webhooks": [hook]}), None, &mut causes);
        causes.into_iter().map(|cause| cause.field.replace("webhooks[0].", "")).collect()
    }

    #[test]
    fn conversions_are_validated() {
        let fields = |conversion: Value| {
            let mut causes = Vec::new();
            check_conversion(&json!({"spec": {"conversion": conversion}}), &mut causes);
            causes.into_iter().map(|cause| cause.field.replace("spec.conversion.", "")).collect::<Vec<_>>()
        };
        let webhook = json!({"clientConfig": {"url": "https://a/c"}, "conversionReviewVersions": ["v1"]});
        assert!(fields(json!({"strategy": "None"})).is_empty());
        assert!(fields(json!({"strategy": "Webhook", "webhook": webhook})).is_empty());
        assert_eq!(fields(json!({"strategy": "None", "webhook": webhook})), ["webhook"]);
        assert_eq!(
            fields(json!({"strategy": "Webhook"})),
            ["webhookClientConfig", "conversionReviewVersions"]
        );
        assert_eq!(fields(json!({"strategy": "Other"})), ["strategy"]);
    }

    #[test]
    fn webhooks_are_validated() {
        let good = json!({"name": "a.b.c", "sideEffects": "None", "admissionReviewVersions": ["v1"], "failurePolicy": "Fail",
            "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods", "pods/status"], "scope": "*"}],
            "clientConfig": {"url": "https://127.0.0.1:8443/validate"}});
        assert!(fields(good.clone()).is_empty());
        for (path, value, field) in [
            ("/name", json!("a.b"), "name"),
            ("/name", json!("A.b.c"), "name"),
            ("/sideEffects", json!("Some"), "sideEffects"),
            ("/sideEffects", json!(null), "sideEffects"),
            ("/failurePolicy", json!("Maybe"), "failurePolicy"),
            ("/admissionReviewVersions", json!([]), "admissionReviewVersions"),
            ("/admissionReviewVersions", json!(["v9"]), "admissionReviewVersions"),
            ("/rules/0/operations", json!(["*", "CREATE"]), "rules[0].operations"),
            ("/rules/0/operations", json!(["READ"]), "rules[0].operations[0]"),
            ("/rules/0/resources", json!(["pods/*", "pods/status"]), "rules[0].resources[1]"),
            ("/rules/0/resources", json!(["*", "pods"]), "rules[0].resources"),
            ("/rules/0/scope", json!("Here"), "rules[0].scope"),
            ("/clientConfig", json!({}), "clientConfig"),
            ("/clientConfig/url", json!("http://a/"), "clientConfig.url"),
            ("/clientConfig/url", json!("https://"), "clientConfig.url"),
            ("/clientConfig/url", json!("https://u:p@a/"), "clientConfig.url"),
            ("/clientConfig/url", json!("https://a/?x=y"), "clientConfig.url"),
            (
                "/clientConfig",
                json!({"service": {"name": "s", "namespace": "n", "path": "x"}}),
                "clientConfig.service.path",
            ),
            ("/clientConfig", json!({"service": {"name": "s"}}), "clientConfig.service.namespace"),
        ] {
            let mut hook = good.clone();
            *hook.pointer_mut(path).unwrap() = value.clone();
            assert_eq!(fields(hook), [field], "{path} {value}");
        }
    }
}
