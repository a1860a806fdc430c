//! Kinds that create pods from a template.

use serde_json::{Value, json};

use super::{
    Kind, fixed, one_of,
    pods::{check_spec, finish_spec},
    strategies::{check_daemon_set, check_deployment, not_negative},
};
use kube_model::{
    conversion::name_claims,
    object::{at, list, set, text},
    status::Cause,
};

pub(super) const REPLICA_SETS: Kind = Kind {
    prepare: |object, _| finish_spec(&mut object["spec"]["template"]["spec"]),
    check: |object, old, causes| {
        not_negative(&object["spec"], "spec", &["replicas", "minReadySeconds"], causes);
        check_pods(object, old, "deployment", causes);
    },
    ..Kind::PLAIN
};

pub(super) const DEPLOYMENTS: Kind = Kind {
    check: |object, old, causes| {
        not_negative(&object["spec"], "spec", &["replicas"], causes);
        check_pods(object, old, "deployment", causes);
        check_deployment(object, causes);
    },
    ..REPLICA_SETS
};

/// Counts the changes of a daemon set's template.
const TEMPLATES: &str = "deprecated.daemonset.template.generation";

pub(super) const DAEMON_SETS: Kind = Kind {
    prepare: |object, old| {
        finish_spec(&mut object["spec"]["template"]["spec"]);
        let count = old.map_or(1, |old| {
            let count =
                old["metadata"]["annotations"][TEMPLATES].as_str().and_then(|count| count.parse().ok());
            let is_new = old["spec"]["template"] != object["spec"]["template"];
            count.unwrap_or(1) + i64::from(is_new)
        });
        object["metadata"]["annotations"][TEMPLATES] = count.to_string().into();
    },
    check: |object, old, causes| {
        check_pods(object, old, "daemonset", causes);
        check_daemon_set(object, causes);
    },
    ..Kind::PLAIN
};

pub(super) const POD_TEMPLATES: Kind = Kind {
    prepare: |object, _| finish_spec(&mut object["template"]["spec"]),
    check: |object, _, causes| check_template(object, "template", causes),
    ..Kind::PLAIN
};

pub(super) const STATEFUL_SETS: Kind = Kind {
    prepare: |object, _| {
        finish_spec(&mut object["spec"]["template"]["spec"]);
        name_claims(object);
    },
    check: |object, old, causes| {
        let known = ["OrderedReady", "Parallel"];
        one_of(&object["spec"], "podManagementPolicy", "spec", &known, causes);
        not_negative(&object["spec"], "spec", &["replicas", "minReadySeconds"], causes);
        // The pods have a volume for each claim.
        let mut with_claims = object.clone();
        let claims = list(object, "spec.volumeClaimTemplates").iter();
        let mut volumes: Vec<Value> =
            claims.map(|claim| json!({"name": text(claim, "metadata.name")})).collect();
        volumes.extend(list(object, "spec.template.spec.volumes").iter().cloned());
        set(&mut with_claims, "spec.template.spec.volumes", volumes);
        check_pods(&with_claims, old, "statefulset", causes);
        for part in ["spec.volumeClaimTemplates", "spec.serviceName", "spec.podManagementPolicy"] {
            fixed(object, old, part, causes);
        }
    },
    ..REPLICA_SETS
};

pub(super) const REPLICATION_CONTROLLERS: Kind = Kind {
    prepare: |object, _| {
        finish_spec(&mut object["spec"]["template"]["spec"]);
        // The selector and the labels default to the labels of the template.
        if let Some(labels) = at(object, "spec.template.metadata.labels").cloned() {
            for path in ["spec.selector", "metadata.labels"] {
                if at(object, path).is_none() {
                    set(object, path, labels.clone());
                }
            }
        }
    },
    check: |object, _, causes| check_template(object, "spec.template", causes),
    ..Kind::PLAIN
};

/// Validates the selector and the pod template. The pods must always be restarted.
fn check_pods(object: &Value, old: Option<&Value>, kind: &str, causes: &mut Vec<Cause>) {
    check_selector(object, kind, causes);
    check_template(object, "spec.template", causes);
    let policy = text(object, "spec.template.spec.restartPolicy");
    if policy != "Always" {
        causes.push(Cause::unsupported("spec.template.spec.restartPolicy", &policy.into(), &["Always"]));
    }
    fixed(object, old, "spec.selector", causes);
}

fn check_selector(object: &Value, kind: &str, causes: &mut Vec<Cause>) {
    let Some(selector) = at(object, "spec.selector") else {
        return causes.push(Cause::required("spec.selector", ""));
    };
    let labels = at(object, "spec.template.metadata.labels");
    let wanted = at(selector, "matchLabels").and_then(Value::as_object);
    let none = wanted.is_none_or(|wanted| wanted.is_empty()) && at(selector, "matchExpressions").is_none();
    if none {
        causes.push(Cause::invalid(
            "spec.selector",
            selector,
            &format!("empty selector is invalid for {kind}"),
        ));
    }
    let fits = wanted
        .into_iter()
        .flatten()
        .all(|(name, value)| labels.and_then(|labels| labels.get(name)) == Some(value));
    if !fits {
        let shown = labels.cloned().unwrap_or_else(|| json!({}));
        causes.push(Cause::invalid(
            "spec.template.metadata.labels",
            &shown,
            "`selector` does not match template `labels`",
        ));
    }
}

pub(super) fn check_template(object: &Value, path: &str, causes: &mut Vec<Cause>) {
    let nothing = json!({});
    check_spec(at(object, &format!("{path}.spec")).unwrap_or(&nothing), &format!("{path}.spec"), causes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selector_fits_its_template() {
        let mut object = json!({"spec": {"strategy": {"type": "Recreate"}, "selector": {"matchLabels": {"a": "b"}}, "template": {"metadata": {"labels": {"a": "b", "c": "d"}},
            "spec": {"restartPolicy": "Always", "containers": [{"name": "c", "image": "i"}]}}}});
        let fields = |object: &Value, old: Option<&Value>| {
            let mut causes = Vec::new();
            (DEPLOYMENTS.check)(object, old, &mut causes);
            causes.into_iter().map(|cause| cause.field).collect::<Vec<_>>()
        };
        assert!(fields(&object, None).is_empty());
        let old = object.clone();
        object["spec"]["selector"]["matchLabels"]["a"] = "x".into();
        assert_eq!(fields(&object, Some(&old)), ["spec.template.metadata.labels", "spec.selector"]);
    }

    #[test]
    fn volumes_of_claims_can_be_mounted() {
        let mounts = json!([{"name": "data", "mountPath": "/data"}]);
        let set = json!({"spec": {"podManagementPolicy": "Parallel", "selector": {"matchLabels": {"a": "b"}},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
            "template": {"metadata": {"labels": {"a": "b"}},
                "spec": {"restartPolicy": "Always", "containers": [{"name": "c", "image": "i", "volumeMounts": mounts}]}}}});
        let mut causes = Vec::new();
        (STATEFUL_SETS.check)(&set, None, &mut causes);
        assert_eq!(causes, []);
    }

    #[test]
    fn daemon_sets_count_their_templates() {
        let mut set = json!({"metadata": {}, "spec": {"template": {"spec": {"containers": []}}}});
        (DAEMON_SETS.prepare)(&mut set, None);
        let old = set.clone();
        (DAEMON_SETS.prepare)(&mut set, Some(&old));
        assert_eq!(set, old);
        set["spec"]["template"]["metadata"] = json!({"labels": {"a": "b"}});
        (DAEMON_SETS.prepare)(&mut set, Some(&old));
        assert_eq!(set["metadata"]["annotations"][TEMPLATES], "2");
    }
}
