use kube_json::{Value, json};
use proto::mvccpb::KeyValue;

use super::*;
use crate::{gather::Wanted, objects::DEFINITIONS};

const ALL: [Action; 3] = [Action::BringBack, Action::ChangeBack, Action::Delete];

/// An object whose UID is its name, unless `more` has another.
fn object(id: &str, more: Value) -> Object {
    let name = id.rsplit('/').next().unwrap();
    let mut tree = json!({"apiVersion": "x.io/v1", "kind": "K", "metadata": {"name": name, "uid": name}});
    for (path, value) in more.as_object().unwrap() {
        kube_model::object::set(&mut tree, path, value.clone());
    }
    Object::new(
        "",
        KeyValue {
            key: id.to_owned().into(),
            value: tree.to_string().into(),
            mod_revision: 5,
            ..KeyValue::default()
        },
    )
}

fn plain(id: &str) -> Object {
    object(id, json!({}))
}

fn owned(id: &str, owners: &[&str]) -> Object {
    let owners: Vec<_> =
        owners.iter().map(|uid| json!({"uid": uid, "name": uid, "kind": "K", "controller": true})).collect();
    object(id, json!({"metadata.ownerReferences": owners}))
}

fn encrypted(id: &str, value: &str, create_revision: i64) -> Object {
    Object::new(
        "",
        KeyValue {
            key: id.to_owned().into(),
            value: format!("k8s:enc:{value}").into(),
            create_revision,
            ..KeyValue::default()
        },
    )
}

fn states(earlier: Vec<Object>, live: Vec<Object>) -> States {
    let wanted = |object: Object| (object.pair.key.clone(), Wanted { object, survives: false, shown: None });
    let live = live.into_iter().map(|object| (object.pair.key.clone(), object)).collect();
    States { wanted: earlier.into_iter().map(wanted).collect(), live, ..States::default() }
}

fn plan(states: &States) -> Plan {
    let refusal = |put: &Write| put.value.as_ref().unwrap().ends_with(b"retired").then(String::new);
    let (now, seal) = (Moment::now(), Key::seal);
    Plan::new(
        &Request { actions: &ALL, is_by_key: false, is_of_deletions: true, now, seal, refusal: &refusal },
        states,
    )
}

/// The names in the order of writing, with a bar between groups, and the seconds before each later wave.
fn order(states: &States) -> String {
    let plan = plan(states);
    let names =
        |group: &Vec<usize>| Vec::from_iter(group.iter().map(|index| &plan.steps[*index].name[..])).join(" ");
    let wave = |(delay, groups): (&Duration, &Vec<Vec<usize>>)| {
        format!("{}s: {}", delay.as_secs(), Vec::from_iter(groups.iter().map(names)).join(" | "))
    };
    Vec::from_iter(plan.waves.iter().map(wave)).join("; ")
}

/// The outcome of an object, and the values that are written for it.
fn step(states: &States, key: &[u8]) -> (String, Vec<Value>) {
    let Some(step) = plan(states).steps.into_iter().find(|step| step.key == key) else {
        return ("none".to_owned(), Vec::new());
    };
    let name = match &step.outcome {
        Outcome::Blocked(obstacle) => obstacle.name().to_owned(),
        Outcome::Write(outcome) => format!("{outcome:?}"),
        other => format!("{other:?}"),
    };
    let tree = |put: &Write| serde_json::from_slice(put.value.as_ref().unwrap()).unwrap_or_default();
    (name, step.puts.iter().map(tree).collect())
}

/// The step of the first earlier object, in a namespace that exists.
fn verdict(earlier: Vec<Object>, mut live: Vec<Object>) -> (String, Vec<Value>) {
    let key = earlier[0].pair.key.clone();
    live.push(plain("namespaces/a"));
    step(&states(earlier, live), &key)
}

fn crd(version: &str) -> Object {
    object(
        "apiextensions.k8s.io/customresourcedefinitions/tabs.x.io",
        json!({"spec.versions": [{"name": version}]}),
    )
}

#[test]
fn owners_and_what_workloads_use_come_first() {
    let earlier = vec![
        plain("namespaces/a"),
        plain("deployments/a/web"),
        owned("replicasets/a/web-1", &["web"]),
        owned("pods/a/web-1-x", &["web-1"]),
        owned("configmaps/a/both", &["web", "tab"]),
        plain("configmaps/a/kube-root-ca.crt"),
        plain("serviceaccounts/a/default"),
        plain("serviceaccounts/a/robot"),
        plain("secrets/a/login"),
        plain("persistentvolumeclaims/a/data"),
        plain("x.io/tabs/a/tab"),
        owned("roles/a/hen", &["egg"]),
        owned("roles/a/egg", &["hen"]),
    ];
    assert_eq!(
        order(&states(earlier, vec![crd("v1")])),
        "0s: a kube-root-ca.crt default | robot | login | data | tab | web both web-1 | egg hen"
    );
}

#[test]
fn a_dependent_waits_until_the_garbage_collector_knows_an_owner_that_has_owners() {
    let chain = || vec![plain("x.io/tabs/t"), owned("x.io/tabs/u", &["t"]), owned("clusterroles/v", &["u"])];
    assert_eq!(order(&states(chain(), vec![crd("v1")])), "0s: t u; 2s: v");
    let with_definition = [vec![crd("v1")], chain()].concat();
    assert_eq!(order(&states(with_definition, Vec::new())), "0s: tabs.x.io | t; 2s: u; 35s: v");
}

#[test]
fn dependents_in_several_namespaces_wait_until_the_garbage_collector_knows_their_owner() {
    let ordered = |earlier: &[Object], other| {
        let dependents = vec![owned("roles/a/u", &["t"]), owned(other, &["t"])];
        order(&states([earlier.to_vec(), dependents].concat(), vec![plain("namespaces/a")]))
    };
    let (built_in, custom) = ([plain("clusterroles/t")], [crd("v1"), plain("x.io/tabs/t")]);
    assert_eq!(ordered(&built_in, "roles/a/v"), "0s: t u v");
    assert_eq!(ordered(&built_in, "clusterroles/v"), "0s: t v; 2s: u");
    assert_eq!(ordered(&custom, "roles/a/v"), "0s: tabs.x.io | t; 2s: u | v");
    assert_eq!(ordered(&custom, "clusterroles/v"), "0s: tabs.x.io | t; 35s: v | u");
}

#[test]
fn a_dependent_also_waits_for_a_definition_that_an_earlier_undo_has_written() {
    let ordered = |create_revision| {
        let mut definition = crd("v1");
        definition.pair.create_revision = create_revision;
        let live = vec![definition, plain("clusterroles/s"), owned("x.io/tabs/t", &["s"])];
        order(&states(vec![owned("clusterroles/u", &["t"])], live))
    };
    assert_eq!([ordered(2), ordered(9)], ["0s: u", "35s: u"]);
}

#[test]
fn a_reference_to_a_returned_owner_has_the_version_that_the_garbage_collector_watches() {
    let versions = json!([{"name": "v1", "served": true}, {"name": "v2", "served": true}, {"name": "v3"}]);
    let definition =
        || object(&format!("{DEFINITIONS}/tabs.x.io"), json!({ "spec.versions": versions.clone() }));
    let dependent = |version: &str| {
        object("roles/a/r", json!({"metadata.ownerReferences": [{"apiVersion": version, "uid": "t"}]}))
    };
    let owner = || plain("x.io/tabs/a/t");
    assert_eq!(
        verdict(vec![dependent("x.io/v1"), owner()], vec![definition()]).1,
        [dependent("x.io/v2").tree]
    );
    assert_eq!(
        verdict(vec![dependent("x.io/v1")], vec![definition(), owner()]).1,
        [dependent("x.io/v1").tree]
    );
}

#[test]
fn a_survivor_gets_back_the_references_to_owners_that_exist() {
    let survivor = |owners: Value| object("clusterroles/s", json!({"metadata.ownerReferences": owners}));
    let (one, other) = (json!({"uid": "one", "controller": true}), json!({"uid": "other"}));
    let relinked = |mut earlier: Vec<Object>, now: Value| {
        earlier.push(survivor(json!([one.clone(), other.clone()])));
        let mut states = states(earlier, vec![survivor(now)]);
        states.wanted.get_mut(&b"clusterroles/s"[..]).unwrap().survives = true;
        step(&states, b"clusterroles/s")
    };
    let owner = || vec![plain("clusterroles/one")];
    assert_eq!(
        relinked(owner(), json!([other.clone()])).1,
        [survivor(json!([one.clone(), other.clone()])).tree]
    );
    assert_eq!(relinked(Vec::new(), json!([other.clone()])).0, "none");
    assert_eq!(relinked(owner(), json!([{"uid": "new", "controller": true}])).0, "fixed");
}

#[test]
fn an_object_returns_without_the_owners_that_are_known_to_be_missing() {
    let earlier = vec![owned("clusterroles/s", &["live", "gone", "elsewhere"])];
    let mut states = states(earlier, vec![plain("clusterroles/live")]);
    states.located = ["live", "gone"].map(str::to_owned).into();
    assert_eq!(step(&states, b"clusterroles/s").1, [owned("clusterroles/s", &["live", "elsewhere"]).tree]);
}

#[test]
fn nothing_returns_into_what_is_missing_or_being_deleted() {
    let ending = |id| object(id, json!({"metadata.deletionTimestamp": "2026-01-01T00:00:00Z"}));
    for (earlier, live) in
        [(vec![], vec![]), (vec![], vec![ending("namespaces/a")]), (vec![ending("namespaces/a")], vec![])]
    {
        let earlier = [earlier, vec![plain("secrets/a/s")]].concat();
        assert_eq!(step(&states(earlier, live), b"secrets/a/s").0, "namespace_gone");
    }
}

#[test]
fn what_cannot_return_is_found() {
    let service = |id, address, port| {
        object(id, json!({"spec.clusterIPs": [address], "spec.ports": [{"nodePort": port}]}))
    };
    let web = || service("services/specs/a/web", "10.0.0.5", 30_001);
    let record = |namespace| {
        object(
            "ipaddresses/10.0.0.5",
            json!({"spec.parentRef": {"resource": "services", "namespace": namespace, "name": "web"}}),
        )
    };
    let claim = || object("persistentvolumeclaims/a/data", json!({"spec.volumeName": "v"}));
    let volume = |uid, policy| {
        let spec = json!({"claimRef": {"uid": uid}, "persistentVolumeReclaimPolicy": policy});
        object("persistentvolumes/v", json!({"spec": spec, "status.phase": "Released"}))
    };
    let selecting = object("services/specs/a/web", json!({"spec.selector": {"app": "web"}}));
    let job =
        |status| object("jobs/a/j", json!({"status.conditions": [{"type": "Complete", "status": status}]}));
    let map = |more| object("configmaps/a/m", more);
    let role_of = |version: &str, kind: &str| {
        let owner = json!({"apiVersion": version, "kind": kind, "name": "s", "uid": "s"});
        object("roles/a/r", json!({"metadata.ownerReferences": [owner]}))
    };
    for (earlier, live, expected) in [
        (vec![web()], vec![service("services/specs/b/x", "10.0.0.6", 30_002)], "Pending"),
        (vec![web()], vec![service("services/specs/b/x", "10.0.0.5", 30_002)], "address_taken"),
        (vec![web()], vec![service("services/specs/b/x", "10.0.0.005", 30_002)], "address_taken"),
        (
            vec![service("services/specs/a/web", "::ffff:10.0.0.5", 30_001)],
            vec![record("b")],
            "address_taken",
        ),
        (vec![web()], vec![service("services/specs/b/x", "10.0.0.6", 30_001)], "port_taken"),
        (vec![web()], vec![record("a")], "Pending"),
        (vec![web()], vec![record("b")], "address_taken"),
        (vec![web()], vec![service("services/specs/a/web", "10.0.0.5", 30_002)], "fixed"),
        (vec![claim()], vec![volume("data", "Retain")], "Pending"),
        (vec![claim()], vec![volume("data", "Delete")], "volume_gone"),
        (vec![claim()], vec![volume("other", "Retain")], "volume_taken"),
        (vec![claim()], vec![], "volume_gone"),
        (vec![volume("data", "Delete")], vec![], "owner_gone"),
        (vec![volume("data", "Retain")], vec![], "Pending"),
        (vec![plain("x.io/tabs/a/t"), crd("v1")], vec![], "Pending"),
        (vec![plain("x.io/tabs/a/t")], vec![crd("v1")], "Pending"),
        (vec![plain("x.io/tabs/a/t")], vec![crd("v2")], "version_gone"),
        (vec![plain("x.io/tabs/a/t")], vec![], "definition_gone"),
        (vec![owned("secrets/a/s", &["t"]), plain("x.io/tabs/a/t")], vec![], "owner_gone"),
        (vec![owned("secrets/a/s", &["node"])], vec![plain("minions/node")], "Pending"),
        (
            vec![owned("secrets/a/s", &["p"]), owned("pods/a/p", &["r"]), plain("replicasets/a/r")],
            vec![],
            "Recreated",
        ),
        (vec![plain("services/endpoints/a/web"), selecting], vec![], "Recreated"),
        (vec![plain("services/endpoints/a/web"), web()], vec![], "Pending"),
        (vec![map(json!({"metadata.deletionTimestamp": "x"}))], vec![], "WasDeleting"),
        (vec![map(json!({}))], vec![map(json!({"metadata.deletionTimestamp": "x"}))], "is_deleting"),
        (vec![map(json!({}))], vec![map(json!({"metadata.uid": "new"}))], "replaced"),
        (vec![map(json!({}))], vec![map(json!({"status.a": 1, "metadata.finalizers": ["f"]}))], "none"),
        (vec![map(json!({}))], vec![map(json!({"immutable": true}))], "fixed"),
        (vec![encrypted("secrets/a/s", "1", 2)], vec![], "Pending"),
        (vec![encrypted("secrets/a/s", "1", 2)], vec![encrypted("secrets/a/s", "1", 9)], "none"),
        (vec![encrypted("secrets/a/s", "1", 2)], vec![encrypted("secrets/a/s", "2", 2)], "unreadable"),
        (vec![encrypted("secrets/a/s", "1", 2)], vec![encrypted("secrets/a/s", "2", 9)], "unreadable"),
        (vec![encrypted("secrets/a/s", "retired", 2)], vec![], "unreadable"),
        (vec![encrypted("secrets/a/s", "retired", 2)], vec![encrypted("secrets/a/s", "2", 2)], "unreadable"),
        (vec![encrypted("configmaps/a/kube-root-ca.crt", "retired", 2)], vec![], "Recreated"),
        (vec![role_of("v1", "Secret"), encrypted("secrets/a/s", "1", 2)], vec![], "Pending"),
        (vec![role_of("v1", "Secret"), encrypted("secrets/a/s", "retired", 2)], vec![], "owner_gone"),
        (vec![role_of("v1", "Secret")], vec![encrypted("secrets/b/s", "1", 2)], "owner_gone"),
        (vec![role_of("apps/v1", "Deployment")], vec![encrypted("secrets/a/s", "1", 2)], "owner_gone"),
        (vec![role_of("x.io/v1", "Tab")], vec![encrypted("x.io/tabs/s", "1", 2)], "Pending"),
        (vec![encrypted("services/specs/a/s", "1", 2)], vec![], "unreadable"),
        (vec![encrypted("secrets/a/sh.helm.release.v1.web.v1", "1", 2)], vec![], "unreadable"),
        (
            vec![encrypted("secrets/a/sh.helm.release.v1.web.v1", "1", 2), plain("namespaces/a")],
            vec![],
            "Pending",
        ),
        (vec![job("False")], vec![], "Pending"),
        (vec![job("True")], vec![], "Finished"),
        (vec![owned("configmaps/a/m", &["j"]), job("True")], vec![], "Finished"),
        (vec![plain("volumeattachments/v")], vec![], "Recreated"),
    ] {
        let case = format!("{earlier:?}\n{live:?}");
        assert_eq!(verdict(earlier, live).0, expected, "{case}");
    }
}

#[test]
fn a_pod_without_a_controller_starts_again() {
    let pod = |phase| {
        object("pods/a/p", json!({"status": {"phase": phase, "podIP": "10.1.0.1", "qosClass": "Burstable"}}))
    };
    assert_eq!(
        verdict(vec![pod("Running")], Vec::new()).1[0]["status"],
        json!({"phase": "Pending", "qosClass": "Burstable"})
    );
    assert_eq!(verdict(vec![pod("Succeeded")], Vec::new()).1, [pod("Succeeded").tree]);
}

#[test]
fn a_change_is_undone_as_a_new_generation() {
    let deployment = |replicas, generation: i64| {
        let annotations = json!({"deployment.kubernetes.io/revision": generation.min(2).to_string()});
        let more = json!({"spec.replicas": replicas, "status.seen": generation.min(2), "metadata.generation": generation, "metadata.annotations": annotations});
        object("deployments/a/web", more)
    };
    assert_eq!(verdict(vec![deployment(3, 1)], vec![deployment(0, 2)]).1, [deployment(3, 3).tree]);
    assert_eq!(verdict(vec![deployment(3, 1)], vec![deployment(3, 3)]).0, "none");
}

#[test]
fn only_listed_fields_are_changed_back() {
    let deleting = json!({"spec.persistentVolumeClaimRetentionPolicy.whenScaled": "Delete"});
    let token = json!({"type": "kubernetes.io/service-account-token"});
    let (low, high, none) = (|| json!(1), || json!(2), || json!({}));
    for (id, common, path, earlier, live, is_allowed) in [
        ("configmaps/a/m", none(), "data.a", low(), high(), true),
        ("configmaps/a/m", none(), "metadata.labels.a", low(), high(), true),
        ("configmaps/a/m", none(), "metadata.ownerReferences", json!([{"uid": "o"}]), json!([]), false),
        ("secrets/a/s", json!({"type": "Opaque"}), "data.a", low(), high(), true),
        ("secrets/a/s", token, "metadata.annotations.a", low(), high(), false),
        (
            "persistentvolumes/v",
            none(),
            "spec.persistentVolumeReclaimPolicy",
            json!("Delete"),
            json!("Retain"),
            false,
        ),
        ("persistentvolumes/v", none(), "metadata.annotations.a", low(), high(), false),
        ("persistentvolumeclaims/a/c", none(), "spec.resources.requests.storage", low(), high(), false),
        (
            "apiextensions.k8s.io/customresourcedefinitions/t.x.io",
            none(),
            "spec.versions",
            json!([1]),
            json!([1, 2]),
            false,
        ),
        ("x.io/tabs/a/t", none(), "spec.size", low(), high(), false),
        ("statefulsets/a/s", none(), "spec.replicas", low(), high(), true),
        ("statefulsets/a/s", deleting.clone(), "spec.replicas", high(), low(), true),
        ("statefulsets/a/s", deleting, "spec.replicas", low(), high(), false),
        ("deployments/a/d", none(), "spec.revisionHistoryLimit", low(), high(), false),
        ("deployments/a/d", none(), "spec.templates", low(), high(), false),
        (
            "horizontalpodautoscalers/a/h",
            json!({"spec.scaleTargetRef.kind": "StatefulSet"}),
            "spec.maxReplicas",
            low(),
            high(),
            false,
        ),
        (
            "services/specs/a/s",
            json!({"spec.type": "LoadBalancer"}),
            "metadata.annotations.a",
            low(),
            high(),
            false,
        ),
    ] {
        let version = |value| {
            let mut more = common.clone();
            more[path] = value;
            object(id, more)
        };
        let steps = plan(&states(vec![version(earlier)], vec![version(live)])).steps;
        let expected =
            if is_allowed { Outcome::PENDING } else { Obstacle::Fixed(vec![path.to_owned()]).into() };
        assert_eq!(steps[0].outcome, expected, "{id} {path}");
    }
}

#[test]
fn the_template_of_a_daemon_set_is_changed_back_as_a_new_one() {
    let set = |image: &str, count: &str| {
        let annotations = json!({"deprecated.daemonset.template.generation": count});
        object("daemonsets/a/d", json!({"spec.template.image": image, "metadata.annotations": annotations}))
    };
    assert_eq!(verdict(vec![set("a", "1")], vec![set("b", "2")]).1, [set("a", "3").tree]);
}
