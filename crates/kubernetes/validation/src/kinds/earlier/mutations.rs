//! Mutating admission policies and their bindings, with the error messages of Kubernetes.

use serde_json::Value;

use super::{
    Kind, one_of,
    policies::{self, Names, check_bound, check_frame, expression},
};
use kube_cel::MUTATING;
use kube_model::{
    object::{at, list, text},
    status::Cause,
};

pub(super) const POLICIES: Kind =
    Kind { check: |policy, _, causes| check_policy(&policy["spec"], causes), ..policies::POLICIES };

pub(super) const BINDINGS: Kind =
    Kind { check: |binding, _, causes| check_binding(&binding["spec"], causes), ..policies::BINDINGS };

fn check_policy(spec: &Value, causes: &mut Vec<Cause>) {
    check_frame(spec, check_mutations, causes);
    check_operations(spec, "matchConstraints", causes);
    if text(spec, "reinvocationPolicy").is_empty() {
        causes.push(Cause::required("spec.reinvocationPolicy", ""));
    } else {
        one_of(spec, "reinvocationPolicy", "spec", &["IfNeeded", "Never"], causes);
    }
}

/// Deletions cannot be mutated.
fn check_operations(spec: &Value, part: &str, causes: &mut Vec<Cause>) {
    let rules = at(spec, part).map(|resources| list(resources, "resourceRules")).unwrap_or_default();
    for operation in rules.iter().flat_map(|rule| list(rule, "operations")) {
        let known = ["*", "CONNECT", "CREATE", "UPDATE"];
        if !known.iter().any(|known| operation == known) {
            let path = format!("spec.{part}.resourceRules.operations");
            causes.push(Cause::unsupported(path, operation, &known));
        }
    }
}

fn check_mutations(spec: &Value, others: &Names<'_>, causes: &mut Vec<Cause>) {
    let mutations = list(spec, "mutations");
    if mutations.is_empty() {
        causes.push(Cause::required("spec.mutations", "mutations must contain at least one item"));
    }
    let others: Vec<_> = others.iter().copied().chain(MUTATING).collect();
    for (index, mutation) in mutations.iter().enumerate() {
        let path = format!("spec.mutations[{index}]");
        let kind = text(mutation, "patchType");
        let (own, other, result) = match kind {
            "ApplyConfiguration" => ("applyConfiguration", "jsonPatch", "Object"),
            "JSONPatch" => ("jsonPatch", "applyConfiguration", "list(JSONPatch)"),
            "" => {
                causes.push(Cause::required(format!("{path}.patchType"), ""));
                continue;
            }
            _ => {
                one_of(mutation, "patchType", &path, &["ApplyConfiguration", "JSONPatch"], causes);
                continue;
            }
        };
        match at(mutation, own) {
            Some(holder) => {
                expression(holder, "expression", &format!("{path}.{own}"), (&others, result), causes);
            }
            None => {
                let why = format!("must be specified when patchType is {kind}");
                causes.push(Cause::required(format!("{path}.{own}"), &why));
            }
        }
        if let Some(value) = at(mutation, other) {
            let why = format!("must not be specified when patchType is {kind}");
            causes.push(Cause::invalid(format!("{path}.{other}"), value, &why));
        }
    }
}

fn check_binding(spec: &Value, causes: &mut Vec<Cause>) {
    check_bound(spec, causes);
    check_operations(spec, "matchResources", causes);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fields(spec: &Value) -> Vec<String> {
        let mut causes = Vec::new();
        check_policy(spec, &mut causes);
        causes.into_iter().map(|cause| cause.field).collect()
    }

    #[test]
    fn policies_are_validated() {
        let rule = json!({"operations": ["CREATE"], "apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments"]});
        let good = json!({"failurePolicy": "Fail", "reinvocationPolicy": "Never", "matchConstraints": {"resourceRules": [rule]},
            "mutations": [{"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": "Object{spec: Object.spec{replicas: 1}}"}}]});
        assert!(fields(&good).is_empty());
        for (path, value, field) in [
            (
                "/mutations/0/applyConfiguration/expression",
                json!("{'a': 1}"),
                "spec.mutations[0].applyConfiguration.expression",
            ),
            ("/mutations/0/patchType", json!("JSONPatch"), "spec.mutations[0].jsonPatch"),
            ("/mutations", json!([]), "spec.mutations"),
            ("/reinvocationPolicy", json!("Always"), "spec.reinvocationPolicy"),
            (
                "/matchConstraints/resourceRules/0/operations/0",
                json!("DELETE"),
                "spec.matchConstraints.resourceRules.operations",
            ),
        ] {
            let mut spec = good.clone();
            *spec.pointer_mut(path).unwrap() = value;
            assert_eq!(fields(&spec).first().map(String::as_str), Some(field), "{path}");
        }
    }
}
