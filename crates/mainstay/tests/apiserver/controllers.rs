//! Tests garbage collection, quotas and limits.

use std::{
    os::unix::process::CommandExt,
    process::{Command, Stdio},
};

use serde_json::{Value, json};

use crate::apiserver::{Api, until};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";

/// Creates a config map with these owners.
fn map(api: &Api, name: &str, owners: &[&Value]) -> Value {
    let owner = |owner: &&Value| {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"],
            "blockOwnerDeletion": true})
    };
    let owners: Vec<Value> = owners.iter().map(owner).collect();
    api.create(MAPS, &json!({"metadata": {"name": name, "ownerReferences": owners}}))
}

fn is_gone(api: &Api, name: &str) -> Option<()> {
    (api.get(&format!("{MAPS}/{name}")).0 == 404).then_some(())
}

#[test]
fn dependents_follow_their_owners() {
    let mut api = Api::start();
    let delete = |name: &str, policy: &str| {
        let options = json!({"kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": policy});
        let (code, answer) = api.admin_asks("DELETE", &format!("{MAPS}/{name}"), "json", &options);
        assert_eq!(code, 200, "{answer}");
    };
    // `Background` deletes all descendants, except one that has another owner.
    let first = map(&api, "first", &[]);
    let other = map(&api, "other", &[]);
    let child = map(&api, "child", &[&first]);
    map(&api, "grandchild", &[&child]);
    map(&api, "shared", &[&first, &other]);
    delete("first", "Background");
    until(|| is_gone(&api, "child").and_then(|()| is_gone(&api, "grandchild")));
    let owners = |name: &str| api.get(&format!("{MAPS}/{name}")).1["metadata"]["ownerReferences"].clone();
    until(|| (owners("shared").as_array()?.len() == 1).then_some(()));
    assert_eq!(owners("shared")[0]["name"], "other");

    // `Orphan` keeps the dependents. With `Foreground`, the owner is deleted last.
    delete("other", "Orphan");
    until(|| is_gone(&api, "other"));
    assert_eq!((api.get(&format!("{MAPS}/shared")).0, owners("shared")), (200, Value::Null));
    let last = map(&api, "last", &[]);
    map(&api, "kept", &[&last]);
    let keep = json!({"metadata": {"finalizers": ["library.example/keep"]}});
    assert_eq!(api.admin_asks("PATCH", &format!("{MAPS}/kept"), "merge-patch+json", &keep).0, 200);
    delete("last", "Foreground");
    until(|| api.get(&format!("{MAPS}/kept")).1["metadata"]["deletionTimestamp"].is_string().then_some(()));
    assert_eq!(api.get(&format!("{MAPS}/last")).0, 200);
    let free = json!({"metadata": {"finalizers": null}});
    assert_eq!(api.admin_asks("PATCH", &format!("{MAPS}/kept"), "merge-patch+json", &free).0, 200);
    until(|| is_gone(&api, "last"));

    // The owner does not wait for a dependent that is kept because of another owner.
    let one = map(&api, "one", &[]);
    let two = map(&api, "two", &[]);
    map(&api, "both", &[&one, &two]);
    delete("one", "Foreground");
    until(|| is_gone(&api, "one"));
    assert_eq!(api.get(&format!("{MAPS}/both")).0, 200);

    // An unreadable object may be a dependent: while it exists, an orphaning deletion in its namespace has to wait.
    let store = |words: &[&str]| {
        let socket = api.dir.path().join("data/kubernetes/store.sock");
        let mut command = Command::new(env!("CARGO_BIN_EXE_mainstay"));
        let command =
            command.arg("etcdctl").arg(format!("--endpoints=unix://{}", socket.display())).args(words);
        assert!(command.stdout(Stdio::null()).status().unwrap().success());
    };
    store(&["put", "/registry/configmaps/default/hidden", "{"]);
    let third = map(&api, "third", &[]);
    let far = "/api/v1/namespaces/kube-public/configmaps";
    map(&api, "orphan", &[&third]);
    api.create(far, &json!({"metadata": {"name": "far"}}));
    delete("third", "Orphan");
    let orphan = json!({"propagationPolicy": "Orphan"});
    assert_eq!(api.admin_asks("DELETE", &format!("{far}/far"), "json", &orphan).0, 200);
    until(|| (api.get(&format!("{far}/far")).0 == 404).then_some(()));
    assert_eq!(api.get(&format!("{MAPS}/third")).0, 200);
    store(&["del", "/registry/configmaps/default/hidden"]);
    until(|| is_gone(&api, "third"));
    assert_eq!((api.get(&format!("{MAPS}/orphan")).0, owners("orphan")), (200, Value::Null));

    // Aggregated roles contain the rules that they grant.
    let (_, role) = api.get("/apis/rbac.authorization.k8s.io/v1/clusterroles/admin");
    assert!(role["rules"].as_array().is_some_and(|rules| rules.len() > 5), "{role}");
    api.stop();
}

#[test]
fn namespaces_have_limits() {
    let mut api = Api::start();
    const SPACE: &str = "/api/v1/namespaces/small";
    api.create(
        "/api/v1/namespaces",
        &json!({"metadata": {"name": "small", "labels": {"pod-security.kubernetes.io/enforce": "baseline"}}}),
    );
    api.create(
        &format!("{SPACE}/resourcequotas"),
        &json!({"metadata": {"name": "quota"}, "spec": {"hard": {"pods": "1", "requests.cpu": "1"}}}),
    );
    let range = json!({"metadata": {"name": "range"}, "spec": {"limits": [{"type": "Container", "defaultRequest": {"cpu": "500m"}, "max": {"cpu": "2"}, "default": {"cpu": "1"}}]}});
    api.create(&format!("{SPACE}/limitranges"), &range);
    let pods = format!("{SPACE}/pods");
    let pod = |name: &str, spec: Value| {
        let mut pod =
            json!({"metadata": {"name": name}, "spec": {"containers": [{"name": "c", "image": "i:1"}]}});
        pod["spec"].as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
        pod
    };
    let one = until(|| {
        let (code, answer) = api.admin_asks("POST", &pods, "json", &pod("one", json!({})));
        (code == 201).then_some(answer)
    });
    assert_eq!(
        one["spec"]["containers"][0]["resources"],
        json!({"requests": {"cpu": "500m"}, "limits": {"cpu": "1"}})
    );
    assert_eq!(
        (&one["spec"]["serviceAccountName"], &one["spec"]["priority"]),
        (&json!("default"), &json!(0))
    );
    assert_eq!(one["spec"]["tolerations"].as_array().unwrap().len(), 2);
    let refused = |name: &str, spec: Value| {
        let (code, status) = api.admin_asks("POST", &pods, "json", &pod(name, spec));
        assert_eq!(code, 403, "{status}");
        status["message"].as_str().unwrap().to_owned()
    };
    assert_eq!(
        refused("two", json!({})),
        "pods \"two\" is forbidden: exceeded quota: quota, requested: pods=1, used: pods=1, limited: pods=1"
    );
    assert!(
        refused("three", json!({"hostNetwork": true}))
            .contains("violates PodSecurity \"baseline:latest\": host namespaces (hostNetwork=true)")
    );
    let large = json!({"containers": [{"name": "c", "image": "i:1", "resources": {"limits": {"cpu": "3"}}}]});
    assert!(refused("four", large).contains("maximum cpu usage per Container is 2, but limit is 3"));
    two_servers_keep_one_quota(&api);
    let quota = || api.get(&format!("{SPACE}/resourcequotas/quota")).1["status"]["used"].clone();
    until(|| (quota() == json!({"pods": "1", "requests.cpu": "500m"})).then_some(()));
    api.stop();
}

/// Both servers create objects concurrently until the shared quota is used up.
fn two_servers_keep_one_quota(api: &Api) {
    const FEW: &str = "/api/v1/namespaces/few";
    api.create("/api/v1/namespaces", &json!({"metadata": {"name": "few"}}));
    let limit = json!({"metadata": {"name": "limit"}, "spec": {"hard": {"configmaps": "5"}}});
    api.create(&format!("{FEW}/resourcequotas"), &limit);
    let other = api.beside();
    let made = std::thread::scope(|scope| {
        let fill = |api: &Api, whose: &str| {
            let create = |n: usize| {
                let object = json!({"metadata": {"name": format!("{whose}-{n}")}});
                let (code, status) = api.admin_asks("POST", &format!("{FEW}/configmaps"), "json", &object);
                assert!(matches!(code, 201 | 403), "{status}");
                code == 201
            };
            (0..8).filter(|n| create(*n)).count()
        };
        let theirs = scope.spawn(move || fill(&other, "theirs"));
        fill(api, "ours") + theirs.join().unwrap()
    });
    assert_eq!(made, 5, "the quota allows 5");
    let used = || api.get(&format!("{FEW}/resourcequotas/limit")).1["status"]["used"].clone();
    until(|| (used() == json!({"configmaps": "5"})).then_some(()));
}

#[test]
fn a_variable_turns_the_controllers_of_kube_apiserver_on() {
    let start = |dir: &std::path::Path, value: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_mainstay"));
        starter::child::end_with_parent(&mut command)
            .arg0("kube-apiserver")
            .env("MAINSTAY_CONTROLLERS", value)
            .current_dir(dir)
            .stdout(Stdio::piped());
        command.args(["--bind-address=127.0.0.1", "--secure-port=0", "--authorization-mode=RBAC"]);
        command.args(["--data-dir=data", "--write-kubeconfig=config"]).spawn().unwrap()
    };
    let dir = tempfile::tempdir().unwrap();
    assert!(!start(dir.path(), "please").wait().unwrap().success());
    let mut api =
        Api { child: start(dir.path(), ""), address: String::new(), dir, flags: Vec::new() }.ready();
    let owner = map(&api, "owner", &[]);
    map(&api, "dependent", &[&owner]);
    assert_eq!(api.admin_asks("DELETE", &format!("{MAPS}/owner"), "json", &Value::Null).0, 200);
    let account = "/api/v1/namespaces/default/serviceaccounts/default";
    assert_eq!((is_gone(&api, "dependent"), api.get(account).0), (None, 404));
    api.stop();
    api.child = start(api.dir.path(), "true");
    let api = api.ready();
    until(|| is_gone(&api, "dependent").filter(|()| api.get(account).0 == 200));
}

#[test]
fn kube_apiserver_does_not_take_an_older_store_for_its_own_release() {
    let start = |dir: &std::path::Path, release: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_mainstay"));
        starter::child::end_with_parent(&mut command).arg0("kube-apiserver").current_dir(dir);
        command.env("MAINSTAY_KUBERNETES_VERSION", release).stdout(Stdio::piped());
        command.args([
            "--bind-address=127.0.0.1",
            "--secure-port=0",
            "--data-dir=data",
            "--write-kubeconfig=config",
            "--authorization-mode=RBAC",
        ]);
        command
    };
    let serve = |dir: tempfile::TempDir, release: &str| {
        let child = start(dir.path(), release).spawn().unwrap();
        let mut api = Api { child, address: String::new(), dir, flags: Vec::new() }.ready();
        api.stop();
        std::mem::replace(&mut api.dir, tempfile::tempdir().unwrap())
    };
    let mut dir = tempfile::tempdir().unwrap();
    for older in ["1.34", "1.36"] {
        dir = serve(dir, older);
        let refused = start(dir.path(), "").output().unwrap();
        let said = String::from_utf8_lossy(&refused.stderr);
        assert!(!refused.status.success() && said.contains("release is not named"), "{older}: {said}");
    }
    serve(serve(dir, "1.37"), "");
}
