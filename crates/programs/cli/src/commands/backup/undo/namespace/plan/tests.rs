use kube_json::{Value, json};
use proto::mvccpb::KeyValue;

use super::{super::objects::Objects, *};

const ALL: [Action; 3] = [Action::BringBack, Action::ChangeBack, Action::Delete];

/// An object whose UID is its name, unless `more` has another.
fn object(id: &str, more: Value) -> Object {
    let name = id.rsplit('/').next().unwrap();
    let mut tree = json!({"apiVersion": "x.io/v1", "kind": "K", "metadata": {"name": name, "uid": name}});
    for (path, value) in more.as_object().unwrap() {
        kube_model::object::set(&mut tree, path, value.clone());
    }
    Object::new(
        id.to_owned(),
        KeyValue { value: tree.to_string().into(), mod_revision: 5, ..KeyValue::default() },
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
        id.to_owned(),
        KeyValue { value: format!("k8s:enc:{value}").into(), create_revision, ..KeyValue::default() },
    )
}

fn states(mut earlier: Vec<Object>, live: Vec<Object>) -> States {
    earlier.insert(0, plain("namespaces/a"));
    let by_id =
        |objects: Vec<Object>| -> Objects { objects.into_iter().map(|own| (own.id.clone(), own)).collect() };
    States { earlier: by_id(earlier), live: by_id(live) }
}

fn with_plan<T>(states: &States, resources: &[&str], look: impl FnOnce(&Plan<'_>) -> T) -> Result<T, String> {
    let catalog = Catalog::built_in();
    let texts: Vec<String> = resources.iter().map(|text| (*text).to_owned()).collect();
    let selection = Selection::parse(&texts, &catalog).map_err(|failed| failed.what)?;
    let request = Request {
        namespace: "a",
        selection: &selection,
        actions: &ALL,
        catalog: &catalog,
        now: Moment::now(),
        refusal: &|put| put.value.ends_with(b"retired").then(String::new),
    };
    Plan::new(&request, states).map(|plan| look(&plan)).map_err(|failed| failed.what)
}

/// The names in the order of writing, with a bar between groups.
fn order(states: &States, resources: &[&str]) -> Result<String, String> {
    with_plan(states, resources, |plan| {
        let names = |group: &Vec<usize>| {
            group.iter().map(|index| plan.steps[*index].object.name()).collect::<Vec<_>>().join(" ")
        };
        plan.groups.iter().map(names).collect::<Vec<_>>().join(" | ")
    })
}

/// The outcome of the first earlier object, and the values that are written for it.
fn verdict(earlier: Vec<Object>, mut live: Vec<Object>) -> (String, Vec<Value>) {
    let id = earlier[0].id.clone();
    live.push(plain("namespaces/a"));
    let look = |plan: &Plan<'_>| {
        let Some(step) = plan.steps.iter().find(|step| step.object.id == id) else {
            return ("none".to_owned(), Vec::new());
        };
        let name = match &step.outcome {
            Outcome::Blocked(obstacle) => obstacle.name().to_owned(),
            other => format!("{other:?}"),
        };
        (name, step.puts.iter().map(|put| serde_json::from_slice(&put.value).unwrap_or_default()).collect())
    };
    with_plan(&states(earlier, live), &[], look).unwrap()
}

fn shop() -> States {
    let earlier = vec![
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
    let names = json!({"spec.versions": [{"name": "v1"}], "spec.names.shortNames": ["tb"]});
    states(earlier, vec![object("apiextensions.k8s.io/customresourcedefinitions/tabs.x.io", names)])
}

#[test]
fn owners_and_what_workloads_use_come_first() {
    assert_eq!(
        order(&shop(), &[]).unwrap(),
        "a default kube-root-ca.crt | robot | login | data | tab | web both web-1 | egg hen"
    );
}

#[test]
fn a_resource_brings_its_dependents_and_its_namespace() {
    assert_eq!(order(&shop(), &["deploy/web"]).unwrap(), "a | web both web-1");
    assert_eq!(order(&shop(), &["Secret", "tb/tab"]).unwrap(), "a | login | tab both");
    assert_eq!(order(&shop(), &["replicasets.apps"]).unwrap(), "a");
    assert!(order(&shop(), &["deployments/other"]).unwrap_err().contains("had no \"deployments/other\""));
    assert!(order(&shop(), &["deployments/"]).unwrap_err().contains("does not accept"));
}

#[test]
fn a_namespace_that_is_being_deleted_is_refused() {
    let ending = || object("namespaces/a", json!({"metadata.deletionTimestamp": "2026-01-01T00:00:00Z"}));
    assert!(order(&states(vec![ending()], Vec::new()), &[]).unwrap_err().contains("already being deleted"));
    assert!(order(&states(Vec::new(), vec![ending()]), &[]).unwrap_err().contains("still being deleted"));
    assert!(order(&States::default(), &[]).unwrap_err().contains("there was no namespace"));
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
    let crd = |version| {
        object(
            "apiextensions.k8s.io/customresourcedefinitions/tabs.x.io",
            json!({"spec.versions": [{"name": version}]}),
        )
    };
    let selecting = object("services/specs/a/web", json!({"spec.selector": {"app": "web"}}));
    let map = |more| object("configmaps/a/m", more);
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
        (vec![encrypted("secrets/a/s", "1", 2)], vec![encrypted("secrets/a/s", "2", 2)], "Pending"),
        (vec![encrypted("secrets/a/s", "1", 2)], vec![encrypted("secrets/a/s", "2", 9)], "unreadable"),
        (vec![encrypted("secrets/a/s", "retired", 2)], vec![], "unreadable"),
        (vec![encrypted("secrets/a/s", "retired", 2)], vec![encrypted("secrets/a/s", "2", 2)], "unreadable"),
        (vec![encrypted("configmaps/a/kube-root-ca.crt", "retired", 2)], vec![], "Recreated"),
        (vec![owned("roles/a/r", &["s"]), encrypted("secrets/a/s", "1", 2)], vec![], "Pending"),
        (vec![owned("roles/a/r", &["s"]), encrypted("secrets/a/s", "retired", 2)], vec![], "owner_gone"),
        (vec![encrypted("services/specs/a/s", "1", 2)], vec![], "unreadable"),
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
