//! Tests pods, workloads and storage against the verdicts of kube-apiserver 1.37.2.
//!
//! `verdicts.tsv` covers rules that span fields or writes, which a single invalid field does not trigger. Each row has
//! the name of an object in `objects.json`, a verdict, and a series of writes. The verdict is for the last write: the
//! fields and kinds of the errors, or the number of warnings. A write is a list of `path=JSON`; an update begins with
//! its subresource.

use std::collections::BTreeSet;

use kube_json::{Value, json};

use crate::testing::{Outcome, create, update};

fn base(name: &str) -> (String, Value) {
    let objects: Value = serde_json::from_str(include_str!("objects.json")).unwrap();
    let mut object = objects[name]["object"].clone();
    object["metadata"]["uid"] = "u".into();
    (objects[name]["resource"].as_str().unwrap().to_owned(), object)
}

fn edit(object: &mut Value, changes: &str) {
    for (path, value) in changes.split(" ; ").filter_map(|change| change.split_once('=')) {
        let slot = path.split('.').fold(&mut *object, |holder, step| match step.parse::<usize>() {
            Ok(index) => {
                let mut list = holder.as_array().cloned().unwrap_or_default();
                list.resize(list.len().max(index + 1), json!({}));
                *holder = list.into();
                &mut holder[index]
            }
            Err(_) => &mut holder[step],
        });
        *slot = serde_json::from_str(value).unwrap();
    }
}

/// Creates an object with the first write, and updates it with the others.
fn run(name: &str, writes: &[&str]) -> Outcome {
    let (resource, mut object) = base(name);
    let version = object["apiVersion"].as_str().unwrap().to_owned();
    edit(&mut object, writes.first().copied().unwrap_or_default());
    writes.iter().skip(1).fold(create(&version, &resource, object), |before, write| {
        assert_eq!(before.errors, [""; 0], "{writes:?}");
        let (part, changes) = write.split_once(' ').unwrap_or((write, ""));
        let mut object = before.object.clone();
        edit(&mut object, changes);
        update(&version, format!("{resource}{part}").trim_end_matches('/'), object, before.object)
    })
}

fn verdict(outcome: &Outcome) -> String {
    let errors = outcome.errors.iter().filter_map(|error| {
        let (field, message) = error.split_once(": ")?;
        Some(format!("{field} {}", message.split([' ', ':']).next()?))
    });
    match (Vec::from_iter(errors.collect::<BTreeSet<_>>()), BTreeSet::from_iter(&outcome.warnings).len()) {
        (errors, 0) if errors.is_empty() => "accepted".to_owned(),
        (errors, warnings) if errors.is_empty() => format!("accepted with {warnings} warnings"),
        (errors, _) => errors.join(" | "),
    }
}

#[test]
fn verdicts_are_those_of_kubernetes() {
    let differences = include_str!("verdicts.tsv").lines().skip(1).filter_map(|row| {
        let columns: Vec<&str> = row.split('\t').collect();
        let ours = verdict(&run(columns[0], &columns[2..]));
        (ours != columns[1]).then(|| format!("{row}\nours: {ours}\n"))
    });
    let differences: String = differences.collect();
    assert!(differences.is_empty(), "{differences}");
}

#[test]
fn defaults_and_derived_fields_are_set() {
    let whole =
        r#"spec.resources={"limits":{"memory":"2Gi"}} ; spec.containers.0.resources={"limits":{"cpu":"3"}}"#;
    let spread = r#"metadata.labels={"a":"b"} ; spec.topologySpreadConstraints=[{"maxSkew":1,"topologyKey":"z","whenUnsatisfiable":"DoNotSchedule","labelSelector":{},"matchLabelKeys":["a"]}]"#;
    let source = r#"spec.dataSource={"kind":"PersistentVolumeClaim","name":"a"}"#;
    let cases: [(&str, &[&str], &str, Value); 18] = [
        ("Pod", &[r#"spec.containers.0.image="i""#], "/spec/containers/0/imagePullPolicy", json!("Always")),
        (
            "Pod",
            &[r#"spec.containers.0.image="I""#],
            "/spec/containers/0/imagePullPolicy",
            json!("IfNotPresent"),
        ),
        (
            "Pod",
            &[r#"spec.containers.0.resources.limits={"cpu":"0.0001"}"#],
            "/spec/containers/0/resources/requests/cpu",
            json!("1m"),
        ),
        ("Pod", &[r#"spec.volumes=[{"name":"v"}]"#], "/spec/volumes/0/emptyDir", json!({})),
        (
            "Pod",
            &[r#"spec.hostNetwork=true ; spec.containers.0.ports.0.containerPort=7"#],
            "/spec/containers/0/ports/0/hostPort",
            json!(7),
        ),
        (
            "Pod",
            &[r#"spec.schedulingGates.0.name="a""#],
            "/status/conditions/0/reason",
            json!("SchedulingGated"),
        ),
        ("Pod", &[r#"spec.schedulingGroup.podGroupName="a""#], "/spec/schedulingGroup", Value::Null),
        ("Pod", &[whole], "/spec/resources/requests", json!({"cpu": "3", "memory": "2Gi"})),
        ("Pod", &[whole], "/status/qosClass", json!("Guaranteed")),
        (
            "Pod",
            &[spread],
            "/spec/topologySpreadConstraints/0/labelSelector/matchExpressions/0/values",
            json!(["b"]),
        ),
        ("Pod", &["", r#"/status status.podIP="192.0.2.1""#], "/status/podIPs", json!([{"ip": "192.0.2.1"}])),
        (
            "Deployment",
            &["spec.strategy.rollingUpdate.maxUnavailable=0"],
            "/spec/strategy/rollingUpdate/maxSurge",
            json!("25%"),
        ),
        (
            "DaemonSet",
            &["", r#"/ spec.template.spec.containers.0.image="j""#],
            "/metadata/annotations/deprecated.daemonset.template.generation",
            json!("2"),
        ),
        ("Job", &["spec.parallelism=2"], "/spec/completions", Value::Null),
        ("Job", &[], "/spec/selector/matchLabels", json!({"batch.kubernetes.io/controller-uid": "u"})),
        ("CronJob", &[], "/spec/jobTemplate/spec/backoffLimit", Value::Null),
        (
            "HorizontalPodAutoscaler",
            &["spec.behavior={}"],
            "/spec/behavior/scaleDown/policies/0/value",
            json!(100),
        ),
        ("PersistentVolumeClaim", &[source], "/spec/dataSourceRef/name", json!("a")),
    ];
    for (name, writes, pointer, expected) in cases {
        let outcome = run(name, writes);
        assert_eq!(outcome.errors, [""; 0], "{writes:?}");
        assert_eq!(outcome.object.pointer(pointer).unwrap_or(&Value::Null), &expected, "{writes:?}");
    }
}

#[test]
fn a_refused_change_is_shown_as_a_diff() {
    let errors = run("Pod", &["", r#"/ spec.nodeName="a""#]).errors;
    assert!(
        errors[0].contains("\n- \"NodeName\": \"\",\n+ \"NodeName\": \"a\",\n  \"HostNetwork\": false,"),
        "{errors:?}"
    );
}

/// Earlier releases stored such objects.
#[test]
fn an_invalid_object_can_be_changed_in_its_valid_fields() {
    for (name, fault, change, new_fault) in [
        (
            "Pod",
            r#"spec.volumes=[{"name":"a.b"}]"#,
            r#"spec.containers.0.image="j:1""#,
            r#"spec.containers.0.image="""#,
        ),
        ("StatefulSet", "spec.volumeClaimTemplates=[{}]", "spec.replicas=2", "spec.replicas=-1"),
        (
            "Job",
            r#"spec.template.spec.containers.0.lifecycle.stopSignal="SIGINT""#,
            "spec.backoffLimit=2",
            "spec.parallelism=-1",
        ),
        ("CronJob", r#"spec.timeZone="Europe/Berln""#, "spec.suspend=true", r#"spec.timeZone="Mars""#),
        (
            "PersistentVolumeClaim",
            r#"spec.dataSource={"kind":"X","name":"a"}"#,
            r#"spec.volumeName="v""#,
            "spec.accessModes=[]",
        ),
    ] {
        let (resource, mut old) = base(name);
        edit(&mut old, fault);
        let errors_after = |change: &str| {
            let mut new = old.clone();
            edit(&mut new, change);
            update(old["apiVersion"].as_str().unwrap(), &resource, new, old.clone()).errors
        };
        assert_eq!(errors_after(change), [""; 0], "{name}");
        assert_ne!(errors_after(new_fault), [""; 0], "{name}");
    }
}
