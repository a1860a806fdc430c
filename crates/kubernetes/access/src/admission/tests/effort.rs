//! With a small effort, admission either gives the result that it gives without a limit, or gives up.

use super::*;

fn rule(plural: &str) -> Value {
    json!({"apiGroups": ["*"], "apiVersions": ["*"], "resources": [plural], "operations": ["*"]})
}

/// Whether a small effort is enough for a pod under these objects, once they are compiled.
fn is_quick(configuration: impl IntoIterator<Item = (&'static str, Value)>) -> bool {
    let objects = Objects::default();
    objects.put("namespaces", json!({"metadata": {"name": "n"}}));
    configuration.into_iter().for_each(|(plural, object)| objects.put(plural, object));
    let admission = chain(&[]);
    let attempt = || {
        objects.steps.lock().unwrap().clear();
        let effort = Effort::small();
        let result = admit_by(&admission, &objects, json!({}), Some(&effort));
        if !effort.is_spent() {
            return Some(result);
        }
        assert!(result.is_err(), "{result:?}");
        let steps = objects.steps.lock().unwrap();
        assert!(
            steps.iter().all(|step| step.ends_with("passed") && !step.starts_with("Webhook")),
            "{steps:?}"
        );
        None
    };
    assert_eq!(attempt(), None, "nothing is compiled yet");
    let expected = admit_by(&admission, &objects, json!({}), None);
    attempt().inspect(|result| assert_eq!(*result, expected)).is_some()
}

/// A policy with its binding. Its failures are ignored, so an error for lack of effort would admit the pod.
fn policy(is_mutating: bool, plural: &str, mut spec: Value) -> [(&'static str, Value); 2] {
    spec["matchConstraints"] = json!({"resourceRules": [rule(plural)]});
    spec["failurePolicy"] = "Ignore".into();
    let binding = json!({"policyName": "p", "validationActions": ["Deny"], "paramRef": {"selector": {}}});
    let (policies, bindings) = if is_mutating {
        ("mutatingadmissionpolicies", "mutatingadmissionpolicybindings")
    } else {
        ("validatingadmissionpolicies", "validatingadmissionpolicybindings")
    };
    [(policies, spec), (bindings, binding)]
        .map(|(plural, spec)| (plural, json!({"metadata": {"name": "p"}, "spec": spec})))
}

#[test]
fn only_cheap_expressions_are_quick() {
    let costly = "!lists.range(200).all(a, lists.range(200).all(b, a + b >= 0))";
    for (expression, expected) in [
        ("object.metadata.name == 'p'", true),
        ("object.spec.tolerations.all(one, one.key == 'other')", true),
        (costly, false),
        ("object.metadata.name.matches('^q')", false),
        ("authorizer.path('/').check('get').allowed() || true", false),
        ("object.missing == 1", false),
    ] {
        let own = json!([{"name": "v", "expression": expression}]);
        for spec in [
            json!({"validations": own}),
            json!({"matchConditions": own, "validations": [{"expression": "false"}]}),
            json!({"variables": own, "validations": [{"expression": "variables.v"}]}),
        ] {
            assert_eq!(is_quick(policy(false, "pods", spec.clone())), expected, "{spec}");
            assert!(is_quick(policy(false, "nodes", spec.clone())), "{spec}");
        }
    }
    let many: Value = (0..20_000).map(|_| json!({"expression": "1 < 2"})).collect();
    assert!(!is_quick(policy(false, "pods", json!({ "validations": many }))));
}

#[test]
fn parameters_and_mutations_are_not_quick() {
    let with_parameters = json!({"paramKind": {"apiVersion": "v1", "kind": "ConfigMap"}});
    for (plural, expected) in [("pods", false), ("nodes", true)] {
        assert_eq!(is_quick(policy(false, plural, with_parameters.clone())), expected);
        assert_eq!(is_quick(policy(true, plural, json!({}))), expected);
    }
}

#[test]
fn webhooks_are_quick_if_they_are_few_and_not_called() {
    for plural in ["mutatingwebhookconfigurations", "validatingwebhookconfigurations"] {
        let hooks = |count: usize, matched: &str| {
            // The service does not exist, so nothing is ever sent.
            let hook = json!({
                "name": "h", "rules": [rule(matched)], "failurePolicy": "Ignore", "admissionReviewVersions": ["v1"],
                "clientConfig": {"service": {"name": "s", "namespace": "n"}},
            });
            [(plural, json!({"metadata": {"name": "c"}, "webhooks": vec![hook; count]}))]
        };
        assert!(is_quick(hooks(50, "nodes")));
        assert!(!is_quick(hooks(1_000, "nodes")));
        assert!(!is_quick(hooks(1, "pods")));
    }
}
