mod effort;

use std::cell::RefCell;

use kube_json::json;
use kube_model::{request::Target, user::User};

use super::*;
use crate::{
    authorization::{Authorizers, Effort, Mode},
    testing::{Objects, resource, run},
};

#[derive(Default)]
struct Noted(RefCell<Vec<String>>);

impl Notes for Noted {
    fn warn(&self, warning: &str) {
        self.0.borrow_mut().push(warning.to_owned());
    }

    fn annotate(&self, key: &str, value: &str) {
        self.0.borrow_mut().push(format!("{key}: {value}"));
    }
}

/// Admits a new pod. Returns it with the notes, or the message of the refusal.
fn admit(
    objects: &Objects,
    disabled: &[&str],
    spec: Value,
) -> std::result::Result<(Value, Vec<String>), String> {
    admit_by(&chain(disabled), objects, spec, None)
}

fn chain(disabled: &[&str]) -> Admission {
    let disabled: Vec<String> = disabled.iter().chain(&OPTIONAL).map(|name| (*name).to_owned()).collect();
    Admission::new(&disabled, PluginSettings::new(true, [300; 2]), Arc::default())
}

fn admit_by(
    admission: &Admission,
    objects: &Objects,
    spec: Value,
    effort: Option<&Effort>,
) -> std::result::Result<(Value, Vec<String>), String> {
    let notes = Noted::default();
    let request = Request {
        cluster: objects,
        authorizers: &Authorizers::new(&[Mode::Rbac], &Default::default()).unwrap(),
        notes: &notes,
        user: &User::anonymous(),
        target: &Target { namespace: "n".into(), ..Target::default() },
        resource: resource("", "pods"),
        operation: Operation::Create,
        name: "p",
        dry_run: false,
        options: &|| Value::Null,
        effort,
    };
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec});
    let admitted = run(async {
        admission.mutate(&request, &mut pod, None).await?;
        admission.validate(&request, Some(&pod), None).await
    });
    admitted.map(|()| (pod, notes.0.take())).map_err(|status| status.message)
}

#[test]
fn a_pod_needs_the_labels_of_its_namespace() {
    let objects = Objects::default();
    let spec = json!({"hostPID": true});
    assert!(admit(&objects, &[], spec.clone()).unwrap_err().contains("not found"));
    objects.put(
        "namespaces",
        json!({"metadata": {"name": "n", "labels": {"pod-security.kubernetes.io/enforce": "baseline"}}}),
    );
    assert!(admit(&objects, &[], spec.clone()).unwrap_err().contains("host namespaces"));
    assert!(
        objects
            .steps
            .lock()
            .unwrap()
            .ends_with(&["Plugin(\"PodSecurity\") refused".to_owned(), "Phase refused".to_owned()])
    );
    assert_eq!(admit(&objects, &["PodSecurity"], spec).unwrap().0["spec"]["serviceAccountName"], "default");
}

/// Earlier releases could store such policies.
#[test]
fn a_policy_that_cannot_be_read_refuses() {
    let objects = Objects::default();
    objects.put("namespaces", json!({"metadata": {"name": "n"}}));
    let rule = json!({"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"], "operations": ["*"]});
    let constraints = json!({"resourceRules": [rule], "objectSelector": {"matchExpressions": [{"key": "a", "operator": "Near"}]}});
    let policy = json!({"matchConstraints": constraints, "validations": [{"expression": "1 +"}]});
    objects.put("validatingadmissionpolicies", json!({"metadata": {"name": "p"}, "spec": policy}));
    assert!(admit(&objects, &[], json!({})).is_ok());
    let binding =
        json!({"metadata": {"name": "b"}, "spec": {"policyName": "p", "validationActions": ["Deny"]}});
    objects.put("validatingadmissionpolicybindings", binding);
    assert!(
        admit(&objects, &[], json!({}))
            .unwrap_err()
            .contains("ValidatingAdmissionPolicy 'p' with binding 'b' denied")
    );
    assert!(admit(&objects, &[VALIDATING_POLICIES], json!({})).is_ok());
}

#[test]
fn what_a_pod_depends_on_refuses_while_it_is_unreadable() {
    let rule = json!({"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"], "operations": ["*"]});
    let policy = json!({
        "failurePolicy": "Ignore", "matchConstraints": {"resourceRules": [rule]},
        "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"},
    });
    let binding = |reference: Value| json!({"policyName": "default", "paramRef": reference});
    let specs = [
        ("configmaps", "n", json!({})),
        ("limitranges", "n", json!({})),
        ("mutatingadmissionpolicies", "", policy.clone()),
        ("mutatingadmissionpolicybindings", "", binding(json!({"selector": {}}))),
        ("mutatingwebhookconfigurations", "", json!({})),
        ("priorityclasses", "", json!({})),
        ("serviceaccounts", "n", json!({})),
        ("validatingadmissionpolicies", "", policy),
        ("validatingadmissionpolicybindings", "", binding(json!({"name": "default"}))),
        ("validatingwebhookconfigurations", "", json!({})),
    ];
    let objects = Objects::default();
    objects.put("namespaces", json!({"metadata": {"name": "n"}}));
    for (plural, namespace, spec) in &specs {
        objects.put(plural, json!({"metadata": {"name": "default", "namespace": namespace}, "spec": spec}));
    }
    for plural in specs.iter().map(|(plural, ..)| *plural).chain(["namespaces"]) {
        objects.set_readable(plural, false);
        // Each plugin reads the parameters on its own.
        let others: &[&str] =
            if plural == "configmaps" { &[MUTATING_POLICIES, VALIDATING_POLICIES] } else { &[""] };
        for disabled in others {
            let refusal = admit(&objects, &[disabled], json!({})).unwrap_err();
            assert!(refusal.contains(&format!("depends on /{plural}/")), "{plural}: {refusal}");
        }
        objects.set_readable(plural, true);
        assert_eq!(admit(&objects, &[], json!({})).err(), None, "{plural}");
    }
}
