//! Tests a server whose store is unavailable, or lacks what the server needs.

use std::{
    fs,
    io::{self, BufRead, BufReader},
    net::Shutdown,
    os::unix::net::{UnixListener, UnixStream},
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    thread,
};

use serde_json::{Value, json};

use crate::apiserver::{Api, until};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";

/// Forwards connections to a store. It holds the open connections, or `None` while it drops all connections.
#[derive(Clone)]
struct Relay(Arc<Mutex<Option<Vec<UnixStream>>>>);

impl Relay {
    fn start(path: &Path, store: PathBuf) -> Relay {
        let relay = Relay(Arc::new(Mutex::new(Some(Vec::new()))));
        let listener = UnixListener::bind(path).unwrap();
        let shared = relay.clone();
        thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                if let (Some(open), Ok(server)) =
                    (&mut *shared.0.lock().unwrap(), UnixStream::connect(&store))
                {
                    for (from, to) in [(&client, &server), (&server, &client)] {
                        let mut from = from.try_clone().unwrap();
                        let mut to = to.try_clone().unwrap();
                        thread::spawn(move || io::copy(&mut from, &mut to));
                    }
                    open.extend([client, server]);
                }
            }
        });
        relay
    }

    fn cut(&self) {
        for stream in self.0.lock().unwrap().take().unwrap() {
            let _ = stream.shutdown(Shutdown::Both);
        }
    }

    fn mend(&self) {
        *self.0.lock().unwrap() = Some(Vec::new());
    }
}

fn revision(object: &Value) -> &str {
    object["metadata"]["resourceVersion"].as_str().unwrap()
}

fn watch(api: &Api, after: &str) -> impl Iterator<Item = Value> + use<> {
    let stream = api.send(true, "GET", &format!("{MAPS}?watch=true&resourceVersion={after}"), "", "");
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    lines.filter_map(|line| serde_json::from_str::<Value>(&line).ok()).filter(Value::is_object)
}

#[test]
fn watches_end_when_the_server_has_missed_revisions() {
    let first = Api::start();
    let socket = first.dir.path().join("relay");
    let relay = Relay::start(&socket, first.store());
    let second = Api::over(&socket).ready();
    let map = |name: &str| first.create(MAPS, &json!({"metadata": {"name": name}}));
    let (begin, _) = (map("a"), map("b"));
    let mut events = watch(&second, revision(&begin));
    assert_eq!(events.next().unwrap()["object"]["metadata"]["name"], "b");

    relay.cut();
    map("c");
    assert_eq!(first.admin_asks("DELETE", &format!("{MAPS}/a"), "json", &Value::Null).0, 200);
    let last = map("d");
    first.etcdctl(&["compact", revision(&last)]);
    relay.mend();
    let end = events.next().unwrap();
    assert_eq!((&end["type"], &end["object"]["code"]), (&json!("ERROR"), &json!(410)), "{end}");

    let (_, list) = until(|| Some(second.get(MAPS)).filter(|(code, _)| *code == 200));
    let mut events = watch(&second, revision(&list));
    map("e");
    assert_eq!(events.next().unwrap()["object"]["metadata"]["name"], "e");
}

#[test]
fn a_watch_resumes_at_a_server_that_has_started_later() {
    let first = Api::start();
    let map = |name: &str| first.create(MAPS, &json!({"metadata": {"name": name}}));
    let compacted = map("a");
    let begin = map("b");
    assert_eq!(first.merge(&format!("{MAPS}/b"), &json!({"data": {"a": "1"}})).0, 200);
    assert_eq!(first.admin_asks("DELETE", &format!("{MAPS}/a"), "json", &Value::Null).0, 200);
    first.etcdctl(&["compact", revision(&begin)]);
    let second = first.beside();
    map("c");
    let events = |api: &Api| watch(api, revision(&begin)).take(3).collect::<Vec<_>>();
    assert_eq!(events(&second), events(&first));
    assert_eq!(watch(&second, revision(&compacted)).next().unwrap()["object"]["code"], 410);
}

#[test]
fn a_server_is_not_ready_until_the_system_objects_exist() {
    const CLASS: &str = "/apis/scheduling.k8s.io/v1/priorityclasses/system-node-critical";
    let mut api = Api::start();
    assert_eq!(api.etcdctl(&["del", "/registry/priorityclasses/system-node-critical"]), "1\n");
    api.enforce("none", "priorityclasses", &json!({"validations": [{"expression": "false"}]}), &json!({}));
    api.flags.push("--livez-grace-period=1h".to_owned());
    api.restart();
    let reason = || api.get("/readyz/poststarthook/start-system-objects").1;
    until(|| reason().as_str().unwrap().contains("ValidatingAdmissionPolicy 'none'").then_some(()));
    assert_eq!((api.get("/readyz").0, api.get(CLASS).0), (500, 404));
    let hook = |page: &str| api.get(&format!("/{page}/poststarthook/rbac/bootstrap-roles")).0;
    assert_eq!(["healthz", "readyz", "livez"].map(hook), [500, 500, 200]);
    assert_eq!(api.get("/readyz?exclude=poststarthook/start-system-objects").0, 200);
    let binding = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings/none";
    assert_eq!(api.admin_asks("DELETE", binding, "json", &Value::Null).0, 200);
    until(|| (api.get("/readyz").0 == 200).then_some(()));
    assert_eq!(api.get(CLASS).0, 200);
    api.stop();
}

#[test]
fn a_server_waits_for_its_store() {
    let first = Api::start();
    let socket = first.dir.path().join("relay");
    let [mut stopped, patient] = [Api::over(&socket), Api::over(&socket)];
    for api in [&stopped, &patient] {
        until(|| {
            fs::read_to_string(api.dir.path().join("log"))
                .unwrap()
                .contains("waiting for the store")
                .then_some(())
        });
    }
    stopped.stop();
    Relay::start(&socket, first.store());
    patient.ready().stop();
}

#[test]
fn the_address_comes_first_and_can_be_used_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log");
    let mut command = crate::apiserver::program(dir.path());
    let child = command.arg("--data-dir=data").stderr(fs::File::create(&log).unwrap()).spawn().unwrap();
    let mut api = Api { child, address: String::new(), dir, flags: Vec::new() };
    api.address = api.listens();
    api.create(MAPS, &json!({"metadata": {"name": "first"}}));
    let published = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication";
    let published = until(|| Some(api.get(published)).filter(|(code, _)| *code == 200)).1;
    let authority = fs::read_to_string(api.dir.path().join("data/kubernetes/ca.crt")).unwrap();
    assert_eq!(published["data"]["client-ca-file"], authority);
    // A client that hangs up during its handshake.
    std::io::Write::write_all(&mut std::net::TcpStream::connect(&api.address).unwrap(), &[0x16]).unwrap();
    let log = until(|| fs::read_to_string(&log).ok().filter(|log| log.contains("rejected connection")));
    assert!(!log.contains(r#""level":"info""#), "{log}");
}

#[test]
fn the_own_store_is_encrypted_and_backed_up_by_the_flags_of_a_member() {
    const SECRET: &str = "a-word-that-must-not-be-on-the-disk";
    let outside = tempfile::tempdir().unwrap();
    let run = |line: &str| {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_mainstay"));
        command.args(line.split(' ')).current_dir(outside.path()).output().unwrap()
    };
    assert!(run("encryption new-key data.key").status.success());
    let flags = [("encryption-key-file", "data.key"), ("backup-to", "backup")]
        .map(|(flag, name)| format!("--{flag}={}", outside.path().join(name).display()));
    let mut api = Api::with(&[], &[&flags[0], &flags[1], "--backup-encrypt-to=none"]);
    api.create(MAPS, &json!({"metadata": {"name": "kept"}, "data": {"word": SECRET}}));
    let read = || run("get /registry/configmaps/default/kept --from backup").stdout;
    until(|| String::from_utf8_lossy(&read()).contains(SECRET).then_some(()));
    api.stop();
    let database = fs::read(api.dir.path().join("data/member/snap/db")).unwrap();
    assert!(!String::from_utf8_lossy(&database).contains(SECRET));

    assert!(!run("restore --from backup --data-dir restored").status.success());
    assert!(run("restore --from backup --data-dir restored --plaintext").status.success());
    let member = api.dir.path().join("data/member");
    fs::remove_dir_all(&member).unwrap();
    fs::rename(outside.path().join("restored/member"), member).unwrap();
    api.child = super::spawn(api.dir.path(), &[]);
    let api = api.ready();
    assert_eq!(api.get(&format!("{MAPS}/kept")).1["data"]["word"], SECRET);
}
