//! Tests a server whose events and pods are in another store.

use std::{
    io::{BufRead, BufReader},
    process::Stdio,
};

use serde_json::{Value, json};

use crate::apiserver::{Api, assert_refused, program, until};

const SPACE: &str = "/api/v1/namespaces/a";

/// A server whose store is used by the server under test, and the flag that selects this store.
fn other_store() -> (Api, String) {
    // With the same prefix, this server would garbage-collect the pods, because it does not know their owners.
    let other = Api::with(&[], &["--etcd-prefix=/unused"]);
    let flag =
        format!("--etcd-servers-overrides=/events#unix://{0},/pods#unix://{0}", other.store().display());
    (other, flag)
}

fn pod(name: &str, owner: &Value) -> Value {
    let owner =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": owner["metadata"]["uid"]});
    json!({"metadata": {"name": name, "ownerReferences": [owner]}, "spec": {"containers": [{"name": "c", "image": "i"}]}})
}

#[test]
fn quotas_watches_and_controllers_reach_into_another_store() {
    let (mut other, flag) = other_store();
    let api = Api::with(&[], &[&flag, "--disable-admission-plugins=ServiceAccount"]);
    let [maps, pods, events, quotas] =
        ["configmaps", "pods", "events", "resourcequotas"].map(|plural| format!("{SPACE}/{plural}"));
    api.create("/api/v1/namespaces", &json!({"metadata": {"name": "a"}}));
    let owner = api.create(&maps, &json!({"metadata": {"name": "owner"}}));
    api.create(&quotas, &json!({"metadata": {"name": "q"}, "spec": {"hard": {"pods": "1"}}}));
    api.create(&events, &json!({"metadata": {"name": "e"}, "involvedObject": {"namespace": "a"}}));
    let listed = api.get(&pods).1["metadata"]["resourceVersion"].as_str().unwrap().to_owned();
    api.create(&pods, &pod("first", &owner));
    assert_refused(api.post(&pods, &pod("second", &owner)), 403, "exceeded quota");
    let keys = |api: &Api| {
        ["events", "pods"].map(|path| {
            api.etcdctl(&["get", "--prefix", "--keys-only", &format!("/registry/{path}/")]).trim().to_owned()
        })
    };
    assert_eq!([keys(&other), keys(&api)], [["/registry/events/a/e", "/registry/pods/a/first"], ["", ""]]);

    assert_eq!(api.admin_asks("DELETE", &format!("{maps}/owner"), "json", &Value::Null).0, 200);
    let watch = api.send(true, "GET", &format!("{pods}?watch=true&resourceVersion={listed}"), "", "");
    let seen = BufReader::new(watch)
        .lines()
        .map_while(Result::ok)
        .filter_map(|line| serde_json::from_str::<Value>(&line).ok());
    let mut kinds = seen.filter_map(|event| event.get("type").cloned());
    assert!(kinds.next().unwrap() == "ADDED" && kinds.any(|kind| kind == "DELETED"));
    let owner = api.create(&maps, &json!({"metadata": {"name": "owner"}}));
    until(|| (api.post(&pods, &pod("second", &owner)).0 == 201).then_some(()));
    assert_eq!(api.admin_asks("DELETE", SPACE, "json", &Value::Null).0, 200);
    until(|| (api.get(SPACE).0 == 404).then_some(()));
    assert_eq!(keys(&other), ["", ""]);

    assert_eq!(api.get("/readyz/etcd-override-readiness-0").0, 200);
    other.stop();
    assert_eq!(
        ["/readyz/etcd-override-readiness-0", "/readyz/etcd-readiness"].map(|path| api.get(path).0),
        [500, 200]
    );
}

#[test]
fn each_health_check_of_a_silent_store_has_its_own_timeout() {
    // If a check used the other check's timeout, the store's client would give up first, with a different message.
    for (health, ready, check) in [("1s", "1h", "etcd-override-0"), ("1h", "1s", "etcd-override-readiness-0")]
    {
        let (mut other, flag) = other_store();
        let timeouts =
            [format!("--etcd-healthcheck-timeout={health}"), format!("--etcd-readycheck-timeout={ready}")];
        let api = Api::with(&[], &[&flag, &timeouts[0], &timeouts[1]]);
        other.stop();
        let answer = api.exchange(true, "GET", &format!("/readyz/{check}"), "", "");
        assert!(answer.contains("the store did not answer in time"), "{answer}");
    }
}

#[test]
fn pods_are_not_left_behind_in_the_main_store() {
    let ((_other, flag), api) =
        (other_store(), Api::with(&[], &["--disable-admission-plugins=ServiceAccount"]));
    let spec = json!({"containers": [{"name": "c", "image": "i"}]});
    api.create("/api/v1/namespaces/default/pods", &json!({"metadata": {"name": "p"}, "spec": spec}));
    let dir = tempfile::tempdir().unwrap();
    let flags = [format!("--etcd-servers=unix://{}", api.store().display()), flag, "--cert-dir=.".to_owned()];
    let mut child = program(dir.path()).args(flags).stderr(Stdio::piped()).spawn().unwrap();
    let started = BufReader::new(child.stdout.take().unwrap()).lines().next();
    if started.is_some() {
        child.kill().unwrap();
    }
    let log = String::from_utf8(child.wait_with_output().unwrap().stderr).unwrap();
    assert!(started.is_none() && log.contains("no keys below /registry/pods/"), "{log}");
}
