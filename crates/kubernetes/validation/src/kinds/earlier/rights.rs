//! Roles and their bindings.

use serde_json::{Value, json};

use super::Kind;
use kube_model::{
    object::{list, set, text},
    status::Cause,
};

const GROUP: &str = "rbac.authorization.k8s.io";

pub(super) const ROLES: Kind = Kind {
    check: |role, _, causes| {
        for (index, rule) in list(role, "rules").iter().enumerate() {
            let path = format!("rules[{index}]");
            let none = |part: &str| list(rule, part).is_empty();
            if none("verbs") {
                causes.push(Cause::required(format!("{path}.verbs"), ""));
            }
            if !none("nonResourceURLs") {
                if role["kind"] == "Role" {
                    let why = "namespaced rules cannot apply to non-resource URLs";
                    causes.push(Cause::invalid(
                        format!("{path}.nonResourceURLs"),
                        &rule["nonResourceURLs"],
                        why,
                    ));
                }
                if !none("apiGroups") || !none("resources") || !none("resourceNames") {
                    let why = "rules cannot apply to both regular resources and non-resource URLs";
                    causes.push(Cause::invalid(
                        format!("{path}.nonResourceURLs"),
                        &rule["nonResourceURLs"],
                        why,
                    ));
                }
                continue;
            }
            for (part, why) in [
                ("apiGroups", "resource rules must supply at least one api group"),
                ("resources", "resource rules must supply at least one resource"),
            ] {
                if none(part) {
                    causes.push(Cause::required(format!("{path}.{part}"), why));
                }
            }
        }
    },
    ..Kind::PLAIN
};

pub(super) const BINDINGS: Kind = Kind {
    prepare: |binding, _| {
        if text(binding, "roleRef.apiGroup").is_empty() {
            set(binding, "roleRef.apiGroup", GROUP);
        }
        for subject in binding["subjects"].as_array_mut().into_iter().flatten() {
            if text(subject, "apiGroup").is_empty() && subject["kind"] != json!("ServiceAccount") {
                set(subject, "apiGroup", GROUP);
            }
        }
    },
    check: |binding, old, causes| {
        let kind = text(binding, "roleRef.kind");
        let known: &[&str] = match text(binding, "kind") {
            "ClusterRoleBinding" => &["ClusterRole"],
            _ => &["Role", "ClusterRole"],
        };
        if !known.contains(&kind) {
            causes.push(Cause::unsupported("roleRef.kind", &kind.into(), known));
        }
        if text(binding, "roleRef.name").is_empty() {
            causes.push(Cause::required("roleRef.name", ""));
        }
        if old.is_some_and(|old| old["roleRef"] != binding["roleRef"]) {
            causes.push(Cause::invalid("roleRef", &binding["roleRef"], "field is immutable"));
        }
        for (index, subject) in list(binding, "subjects").iter().enumerate() {
            let path = format!("subjects[{index}]");
            if text(subject, "name").is_empty() {
                causes.push(Cause::required(format!("{path}.name"), ""));
            }
            let kind = text(subject, "kind");
            if kind == "ServiceAccount"
                && binding["kind"] == "ClusterRoleBinding"
                && text(subject, "namespace").is_empty()
            {
                causes.push(Cause::required(format!("{path}.namespace"), ""));
            }
            if !matches!(kind, "User" | "Group" | "ServiceAccount") {
                causes.push(Cause::unsupported(
                    format!("{path}.kind"),
                    &Value::from(kind),
                    &["Group", "ServiceAccount", "User"],
                ));
            }
        }
    },
    ..Kind::PLAIN
};
