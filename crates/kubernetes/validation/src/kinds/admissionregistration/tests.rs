use kube_json::{Value, json};

use crate::testing::{Outcome, create, update};

const VERSION: &str = "admissionregistration.k8s.io/v1";

fn policy(expression: &str) -> Value {
    let rule =
        json!({"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]});
    json!({"metadata": {"name": "a"}, "spec": {"matchConstraints": {"resourceRules": [rule]},
        "variables": [{"name": "count", "expression": "size(object.spec.containers)"}],
        "validations": [{"expression": expression}]}})
}

#[test]
fn expressions_have_the_types_of_their_variables() {
    let errors =
        |expression| create(VERSION, "validatingadmissionpolicies", policy(expression)).errors.join("");
    assert_eq!(errors("variables.count < 3 && request.name != ''"), "");
    assert!(errors("variables.count").ends_with("must evaluate to bool but got int"));
    assert!(errors("object.spec.hostPID").ends_with("must evaluate to bool but got dyn"));
    assert!(errors("params.a == 1").contains("undeclared reference to 'params'"));
}

#[test]
fn a_stored_expression_may_stay_but_not_be_replaced_by_another_wrong_one() {
    let errors =
        |new| update(VERSION, "validatingadmissionpolicies", policy(new), policy("object.a")).errors.len();
    assert_eq!([errors("object.a"), errors("object.b")], [0, 1]);
}

fn with_condition(expression: &str) -> Outcome {
    let hook = json!({"name": "a.b.c", "clientConfig": {"url": "https://a"}, "sideEffects": "None",
        "admissionReviewVersions": ["v1"], "matchConditions": [{"name": "a", "expression": expression}]});
    create(VERSION, "validatingwebhookconfigurations", json!({"metadata": {"name": "a"}, "webhooks": [hook]}))
}

/// The file lists expressions with the type that kube-apiserver inferred, or `-` if it rejected them.
#[test]
fn types_are_those_that_kubernetes_finds() {
    let rows = kube_model::tables::rows(include_str!("testdata/types.tsv"));
    let wrong = rows.filter_map(|row| {
        let errors = with_condition(row.get(0)).errors;
        let found = errors
            .first()
            .map_or("bool", |error| error.split_once(" but got ").map_or("-", |(_, found)| found));
        (found != row.get(1)).then(|| format!("{}: {found} instead of {}", row.get(0), row.get(1)))
    });
    assert_eq!(wrong.collect::<Vec<_>>(), [""; 0]);
}
