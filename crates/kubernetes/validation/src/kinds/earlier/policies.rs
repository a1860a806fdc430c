//! Admission policies and their bindings, with the error messages of Kubernetes.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{
    Kind, one_of,
    webhooks::{check_rule, check_selector},
};
use crate::expressions::{check as check_conditions, compile as compile_condition, form_of_variables};
use kube_cel::Form;
use kube_model::{
    object::{at, list, set, text},
    status::Cause,
};

/// Maximum number of audit annotations of a policy.
const ANNOTATIONS_MAX: usize = 20;

pub(super) const POLICIES: Kind = Kind {
    prepare: |policy, _| fill_in(policy, "spec.matchConstraints"),
    check: |policy, _, causes| check_policy(&policy["spec"], causes),
    ..Kind::PLAIN
};

pub(super) const BINDINGS: Kind = Kind {
    prepare: |binding, _| fill_in(binding, "spec.matchResources"),
    check: |binding, _, causes| check_binding(&binding["spec"], causes),
    ..Kind::PLAIN
};

/// Sets missing selectors to empty ones, which match everything.
fn fill_in(object: &mut Value, path: &str) {
    if at(object, path).is_none() {
        return;
    }
    for part in ["namespaceSelector", "objectSelector"] {
        let path = format!("{path}.{part}");
        if at(object, &path).is_none() {
            set(object, &path, json!({}));
        }
    }
}

/// Variables that expressions may use, with their types.
pub(super) type Names<'n> = [(&'n str, Form<'n>)];

fn check_policy(spec: &Value, causes: &mut Vec<Cause>) {
    check_frame(spec, check_validations, causes);
}

/// Validates the common parts of policies. `last` validates the rest, with the variables that its expressions may use.
pub(super) fn check_frame(
    spec: &Value,
    last: fn(&Value, &Names<'_>, &mut Vec<Cause>),
    causes: &mut Vec<Cause>,
) {
    one_of(spec, "failurePolicy", "spec", &["Fail", "Ignore"], causes);
    if let Some(kind) = at(spec, "paramKind") {
        for part in ["apiVersion", "kind"] {
            if text(kind, part).is_empty() {
                causes.push(Cause::required(format!("spec.paramKind.{part}"), ""));
            }
        }
    }
    match at(spec, "matchConstraints") {
        None => causes.push(Cause::required("spec.matchConstraints", "")),
        Some(resources) => {
            check_resources(resources, "spec.matchConstraints", causes);
            if list(resources, "resourceRules").is_empty() {
                causes.push(Cause::required("spec.matchConstraints.resourceRules", ""));
            }
        }
    }
    let params = at(spec, "paramKind").map(|_| ("params", Form::Any));
    let names: Vec<&str> = list(spec, "variables").iter().map(|variable| text(variable, "name")).collect();
    for (index, variable) in list(spec, "variables").iter().enumerate() {
        let form = form_of_variables(names[..index].iter().copied());
        let others: Vec<_> = params.into_iter().chain([("variables", Form::Schema(&form))]).collect();
        expression(variable, "expression", &format!("spec.variables[{index}]"), (&others, ""), causes);
        if names[..index].contains(&names[index]) {
            causes.push(Cause::duplicate(format!("spec.variables[{index}].name"), &names[index].into()));
        }
    }
    let form = form_of_variables(names.into_iter());
    let others: Vec<_> = params.into_iter().chain([("variables", Form::Schema(&form))]).collect();
    check_conditions(spec, "spec", &others, causes);
    last(spec, &others, causes);
}

fn check_validations(spec: &Value, others: &Names<'_>, causes: &mut Vec<Cause>) {
    let (validations, annotations) = (list(spec, "validations"), list(spec, "auditAnnotations"));
    if validations.is_empty() && annotations.is_empty() {
        let why = "validations or auditAnnotations must contain at least one item";
        causes.push(Cause::required("spec.validations", why));
        causes.push(Cause::required("spec.auditAnnotations", why));
    }
    for (index, validation) in validations.iter().enumerate() {
        let path = format!("spec.validations[{index}]");
        expression(validation, "expression", &path, (others, "bool"), causes);
        if at(validation, "messageExpression").is_some() {
            expression(validation, "messageExpression", &path, (others, "string"), causes);
        }
        if text(validation, "message").trim().contains(['\n', '\r']) {
            let why = "message must not contain line breaks";
            causes.push(Cause::invalid(format!("{path}.message"), &validation["message"], why));
        }
        let reasons = ["Forbidden", "Invalid", "RequestEntityTooLarge"];
        one_of(validation, "reason", &path, &reasons, causes);
    }
    if annotations.len() > ANNOTATIONS_MAX {
        let why = format!("must not have more than {ANNOTATIONS_MAX} auditAnnotations");
        causes.push(Cause::invalid("spec.auditAnnotations", &json!(annotations), &why));
    }
    for (index, annotation) in annotations.iter().enumerate() {
        expression(
            annotation,
            "valueExpression",
            &format!("spec.auditAnnotations[{index}]"),
            (others, ""),
            causes,
        );
    }
}

pub(super) fn expression(
    holder: &Value,
    part: &str,
    path: &str,
    (others, kind): (&Names<'_>, &str),
    causes: &mut Vec<Cause>,
) {
    let path = format!("{path}.{part}");
    match text(holder, part).trim() {
        "" => causes.push(Cause::required(path, &format!("{part} is not specified"))),
        source => {
            if let Err(why) = compile_condition(source, others, kind) {
                causes.push(Cause::invalid(path, &holder[part], &why));
            }
        }
    }
}

fn check_resources(resources: &Value, path: &str, causes: &mut Vec<Cause>) {
    for part in ["namespaceSelector", "objectSelector"] {
        check_selector(resources, part, path, causes);
    }
    for part in ["resourceRules", "excludeResourceRules"] {
        for (index, rule) in list(resources, part).iter().enumerate() {
            check_rule(rule, &format!("{path}.{part}[{index}]"), causes);
        }
    }
}

fn check_binding(spec: &Value, causes: &mut Vec<Cause>) {
    check_bound(spec, causes);
    check_actions(spec, causes);
}

/// Validates the common parts of bindings.
pub(super) fn check_bound(spec: &Value, causes: &mut Vec<Cause>) {
    if text(spec, "policyName").is_empty() {
        causes.push(Cause::required("spec.policyName", ""));
    }
    if let Some(params) = at(spec, "paramRef") {
        match (text(params, "name").is_empty(), at(params, "selector").is_none()) {
            (false, false) => {
                let why = "name and selector are mutually exclusive";
                causes.push(Cause::forbidden("spec.paramRef.name", why));
            }
            (true, true) => {
                causes.push(Cause::required("spec.paramRef", "one of name or selector must be specified"));
            }
            _ => {}
        }
        if at(params, "parameterNotFoundAction").is_none() {
            causes.push(Cause::required("spec.paramRef.parameterNotFoundAction", ""));
        }
        one_of(params, "parameterNotFoundAction", "spec.paramRef", &["Allow", "Deny"], causes);
    }
    if let Some(resources) = at(spec, "matchResources") {
        check_resources(resources, "spec.matchResources", causes);
    }
}

fn check_actions(spec: &Value, causes: &mut Vec<Cause>) {
    let (path, known) = ("spec.validationActions", ["Audit", "Deny", "Warn"]);
    let mut actions = BTreeSet::new();
    for (index, action) in list(spec, "validationActions").iter().enumerate() {
        let word = action.as_str().unwrap_or_default();
        if !known.contains(&word) {
            causes.push(Cause::unsupported(format!("{path}[{index}]"), action, &known));
        } else if !actions.insert(word) {
            causes.push(Cause::duplicate(format!("{path}[{index}]"), action));
        }
    }
    if actions.is_empty() {
        causes.push(Cause::required(path, "at least one validation action is required"));
    }
    if actions.contains("Deny") && actions.contains("Warn") {
        let why = "must not contain both Deny and Warn (repeating the same validation failure information in the API response and headers serves no purpose)";
        causes.push(Cause::invalid(path, &spec["validationActions"], why));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(check: fn(&Value, &mut Vec<Cause>), spec: &Value) -> Vec<String> {
        let mut causes = Vec::new();
        check(spec, &mut causes);
        causes.into_iter().map(|cause| cause.field).collect()
    }

    #[test]
    fn policies_are_validated() {
        let rule = json!({"operations": ["CREATE"], "apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments"]});
        let good = json!({"failurePolicy": "Fail", "matchConstraints": {"resourceRules": [rule]},
            "variables": [{"name": "replicas", "expression": "object.spec.replicas"}, {"name": "many", "expression": "variables.replicas > 5"}],
            "matchConditions": [{"name": "not-system", "expression": "!request.userInfo.username.startsWith('system:')"}],
            "validations": [{"expression": "!variables.many", "messageExpression": "'has ' + string(variables.replicas)"}]});
        assert!(fields(check_policy, &good).is_empty());
        for (path, value, field) in [
            ("/validations/0/expression", json!("variables.other"), "spec.validations[0].expression"),
            ("/validations/0/expression", json!("params.x == 1"), "spec.validations[0].expression"),
            ("/validations/0/expression", json!("1"), "spec.validations[0].expression"),
            ("/validations", json!([]), "spec.validations"),
            ("/variables/0/expression", json!("variables.many"), "spec.variables[0].expression"),
            ("/matchConditions/0/expression", json!("object.a +"), "spec.matchConditions[0].expression"),
            ("/matchConstraints", json!({}), "spec.matchConstraints.resourceRules"),
            ("/failurePolicy", json!("Perhaps"), "spec.failurePolicy"),
        ] {
            let mut spec = good.clone();
            *spec.pointer_mut(path).unwrap() = value;
            assert_eq!(fields(check_policy, &spec).first().map(String::as_str), Some(field), "{path}");
        }
        let binding = json!({"policyName": "p", "validationActions": ["Deny"]});
        assert!(fields(check_binding, &binding).is_empty());
        assert_eq!(
            fields(check_binding, &json!({"validationActions": ["Deny", "Warn"], "paramRef": {}})),
            [
                "spec.policyName",
                "spec.paramRef",
                "spec.paramRef.parameterNotFoundAction",
                "spec.validationActions"
            ]
        );
    }
}
