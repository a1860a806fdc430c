//! Tests the Kubernetes API as a client, starting with an empty data directory.

mod access;
mod admission;
mod advisories;
mod audit;
mod backends;
mod controllers;
mod expressions;
mod limits;
// The module that compares references needs all features.
#[cfg(feature = "default")]
mod metrics;
mod overrides;
mod pods;
mod policies;
mod reads;
mod rights;
mod store;
mod webhook;

use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::Arc,
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use rustls::{ClientConnection, StreamOwned, pki_types::ServerName};
use serde_json::{Value, json};
use tls::ClientTls;

/// Maximum time to wait for a response or a change.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum duration of a graceful stop, during which the server waits for open requests.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);

struct Api {
    child: Child,
    address: String,
    dir: tempfile::TempDir,
    flags: Vec<String>,
}

impl Api {
    fn start() -> Api {
        Api::with(&[], &[])
    }

    /// A server with extra flags. It runs in a directory that has these files, given by name and content.
    fn with(files: &[(&str, &str)], flags: &[&str]) -> Api {
        let dir = tempfile::tempdir().unwrap();
        for (name, content) in [("tokens", "jane-token,jane,1,readers\n")].iter().chain(files) {
            fs::write(dir.path().join(name), content).unwrap();
        }
        let flags: Vec<String> = flags.iter().map(|flag| (*flag).to_owned()).collect();
        Api { child: spawn(dir.path(), &flags), address: String::new(), dir, flags }.ready()
    }

    /// Another server on the same store.
    fn beside(&self) -> Api {
        Api::over(&self.store()).ready()
    }

    /// The socket of the store.
    fn store(&self) -> PathBuf {
        self.dir.path().join("data/kubernetes/store.sock")
    }

    /// Runs etcdctl on the store, and returns what it prints.
    fn etcdctl(&self, words: &[&str]) -> String {
        let store = format!("--endpoints=unix://{}", self.store().display());
        let output = Command::new(env!("CARGO_BIN_EXE_mainstay"))
            .args(["etcdctl", &store])
            .args(words)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Starts a server on the store at this socket, and does not wait for it.
    fn over(store: &Path) -> Api {
        let dir = tempfile::tempdir().unwrap();
        let child = program(dir.path())
            .arg(format!("--etcd-servers=unix://{}", store.display()))
            .arg(format!("--cert-dir={}", dir.path().join("data/kubernetes").display()))
            .stderr(fs::File::create(dir.path().join("log")).unwrap())
            .spawn()
            .unwrap();
        Api { child, address: String::new(), dir, flags: Vec::new() }
    }

    fn ready(mut self) -> Api {
        self.address = self.listens();
        // All requests are refused until the default roles exist.
        until(|| (self.ask(false, "GET", "/readyz", "", "").0 == 200).then_some(()));
        self
    }

    /// Waits for the line that contains the address. Returns the address.
    fn listens(&mut self) -> String {
        let mut line = String::new();
        let stdout = self.child.stdout.take().unwrap();
        BufReader::new(stdout).read_line(&mut line).unwrap();
        line.trim().rsplit_once("https://").unwrap_or_else(|| panic!("{line:?}")).1.to_owned()
    }

    fn restart(&mut self) {
        self.stop();
        self.child = spawn(self.dir.path(), &self.flags);
        self.address = self.listens();
    }

    fn stop(&mut self) {
        assert!(starter::child::stop(&mut self.child, STOP_TIMEOUT).expect("the server ends").success());
    }

    fn open(&self, admin: bool) -> StreamOwned<ClientConnection, TcpStream> {
        self.open_as(admin.then(|| self.admin()))
    }

    /// Connects with the files of a certificate and its key.
    fn open_as(&self, identity: Option<(PathBuf, PathBuf)>) -> StreamOwned<ClientConnection, TcpStream> {
        let files = self.dir.path().join("data/kubernetes");
        let tls = ClientTls { ca: Some(files.join("ca.crt")), identity, ..ClientTls::default() };
        let mut config = tls.config().unwrap();
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        let name = ServerName::try_from("localhost").unwrap();
        let connection = ClientConnection::new(Arc::new(config), name).unwrap();
        let socket = TcpStream::connect(&self.address).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        StreamOwned::new(connection, socket)
    }

    /// Extracts the certificate and the key from the configuration for kubectl.
    fn admin(&self) -> (PathBuf, PathBuf) {
        let text = fs::read_to_string(self.dir.path().join("config")).unwrap();
        let write = |field: &str, name: &str| {
            let data = text.lines().find_map(|line| line.trim().strip_prefix(&format!("{field}: "))).unwrap();
            let path = self.dir.path().join(name);
            fs::write(&path, STANDARD.decode(data).unwrap()).unwrap();
            path
        };
        (write("client-certificate-data", "admin.crt"), write("client-key-data", "admin.key"))
    }

    fn send(
        &self,
        admin: bool,
        method: &str,
        path: &str,
        headers: &str,
        body: &str,
    ) -> StreamOwned<ClientConnection, TcpStream> {
        let mut stream = self.open(admin);
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes()).unwrap();
        stream
    }

    /// The whole response, with its headers.
    fn exchange(&self, admin: bool, method: &str, path: &str, headers: &str, body: &str) -> String {
        let mut stream = self.send(admin, method, path, headers, body);
        let mut answer = Vec::new();
        // A server can close the connection without a TLS alert.
        let _ = stream.read_to_end(&mut answer);
        String::from_utf8(answer).unwrap()
    }

    fn ask(&self, admin: bool, method: &str, path: &str, headers: &str, body: &str) -> (u16, Value) {
        let text = self.exchange(admin, method, path, headers, body);
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or_else(|| panic!("{text:?}"));
        let code = head.split(' ').nth(1).unwrap().parse().unwrap();
        (code, serde_json::from_str(body).unwrap_or_else(|_| body.into()))
    }

    fn admin_asks(&self, method: &str, path: &str, kind: &str, body: &Value) -> (u16, Value) {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        self.ask(true, method, path, &format!("Content-Type: application/{kind}\r\n"), &body)
    }

    fn create(&self, path: &str, body: &Value) -> Value {
        let (code, object) = self.admin_asks("POST", path, "json", body);
        assert_eq!(code, 201, "{object}");
        object
    }

    fn post(&self, path: &str, body: &Value) -> (u16, Value) {
        self.admin_asks("POST", path, "json", body)
    }

    fn merge(&self, path: &str, change: &Value) -> (u16, Value) {
        self.admin_asks("PATCH", path, "merge-patch+json", change)
    }

    /// Creates a validating policy for all writes of a resource, and a binding. `spec` and `bound` are merged into their
    /// specs.
    fn enforce(&self, name: &str, resource: &str, spec: &Value, bound: &Value) {
        const GROUP: &str = "/apis/admissionregistration.k8s.io/v1";
        let rule =
            json!({"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": [resource]});
        for (plural, mut whole, more) in [
            ("validatingadmissionpolicies", json!({"matchConstraints": {"resourceRules": [rule]}}), spec),
            (
                "validatingadmissionpolicybindings",
                json!({"policyName": name, "validationActions": ["Deny"]}),
                bound,
            ),
        ] {
            whole.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            self.create(&format!("{GROUP}/{plural}"), &json!({"metadata": {"name": name}, "spec": whole}));
        }
        self.settle();
    }

    /// Waits until the server's cache has all earlier writes, as a list request does.
    fn settle(&self) {
        assert_eq!(self.get("/api/v1/nodes").0, 200);
    }

    fn get(&self, path: &str) -> (u16, Value) {
        self.admin_asks("GET", path, "json", &Value::Null)
    }
}

impl Drop for Api {
    fn drop(&mut self) {
        starter::child::kill(&mut self.child);
    }
}

fn spawn(dir: &Path, flags: &[String]) -> Child {
    let tokens = format!("--token-auth-file={}", dir.join("tokens").display());
    let data = format!("--data-dir={}", dir.join("data").display());
    program(dir).args([data, tokens]).args(flags).spawn().unwrap()
}

fn program(dir: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_mainstay"));
    starter::child::end_with_parent(&mut command);
    command.args(["apiserver", "--secure-port=0"]).stdout(Stdio::piped()).current_dir(dir);
    command.arg(format!("--write-kubeconfig={}", dir.join("config").display()));
    command
}

/// Waits until `look` returns a value.
fn until<T>(look: impl FnMut() -> Option<T>) -> T {
    starter::poll_every(Duration::from_millis(20), TIMEOUT, look).expect("it did not come")
}

/// Checks the code of a refusal, and a part of its message.
#[track_caller]
fn assert_refused((code, status): (u16, Value), expected: u16, part: &str) {
    let message = status["message"].as_str().unwrap_or_default();
    assert!(code == expected && message.contains(part), "{code} {:.2000}", status.to_string());
}

fn definition() -> Value {
    json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "books.library.example"},
        "spec": {"group": "library.example", "scope": "Namespaced", "names": {"plural": "books", "kind": "Book"}, "versions": [{
            "name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
            "schema": {"openAPIV3Schema": {"type": "object", "properties": {
                "spec": {"type": "object", "required": ["title"], "properties": {"title": {"type": "string"}, "copies": {"type": "integer", "default": 1}}},
                "status": {"type": "object", "properties": {"read": {"type": "boolean"}}}}}},
            "additionalPrinterColumns": [{"name": "Title", "type": "string", "jsonPath": ".spec.title"}]}]}})
}

#[test]
fn custom_resources_can_be_created_changed_and_deleted() {
    let mut api = Api::start();
    assert_eq!(api.ask(false, "GET", "/healthz", "", ""), (200, "ok".into()));

    const BOOKS: &str = "/apis/library.example/v1/namespaces/default/books";
    api.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &definition());
    until(|| (api.get("/apis/library.example/v1").0 == 200).then_some(()));
    let book = |title: Value| json!({"apiVersion": "library.example/v1", "kind": "Book", "metadata": {"name": "first"}, "spec": {"title": title, "x": 1}});
    let (code, status) = api.admin_asks("POST", BOOKS, "json", &book(json!(5)));
    assert_eq!((code, &status["details"]["causes"][0]["field"]), (422, &json!("spec.title")), "{status}");
    let first = api.create(BOOKS, &book(json!("Emma")));
    assert_eq!(first["spec"], json!({"title": "Emma", "copies": 1}));
    assert_eq!(api.admin_asks("POST", BOOKS, "json", &book(json!("Emma"))).0, 409);

    // First changes only the status, then tries to replace the object with a stale copy.
    let (code, read) = api.admin_asks(
        "PATCH",
        &format!("{BOOKS}/first/status"),
        "merge-patch+json",
        &json!({"status": {"read": true}}),
    );
    assert_eq!(
        (code, &read["status"]["read"], &read["metadata"]["generation"]),
        (200, &json!(true), &json!(1)),
        "{read}"
    );
    let (code, stale) = api.admin_asks("PUT", &format!("{BOOKS}/first"), "json", &first);
    assert_eq!((code, &stale["reason"]), (409, &json!("Conflict")));

    let (_, table) =
        api.ask(true, "GET", BOOKS, "Accept: application/json;as=Table;v=v1;g=meta.k8s.io\r\n", "");
    assert_eq!(table["rows"][0]["cells"], json!(["first", "Emma"]));

    // The object is the same after a restart.
    let before = api.get(&format!("{BOOKS}/first")).1;
    api.restart();
    until(|| (api.get(&format!("{BOOKS}/first")).0 == 200).then_some(()));
    assert_eq!(api.get(&format!("{BOOKS}/first")).1, before);

    // Deleting a definition deletes its objects, even if a client has removed the finalizer. Clients can still
    // remove the finalizers of the objects.
    const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    let hold = |finalizers: Value| {
        let change = json!({"metadata": {"finalizers": finalizers}});
        api.admin_asks("PATCH", &format!("{BOOKS}/first"), "merge-patch+json", &change)
    };
    assert_eq!(hold(json!(["example.com/held"])).0, 200);
    let own = format!("{DEFINITIONS}/books.library.example");
    let free = json!({"metadata": {"finalizers": null}});
    assert_eq!(api.admin_asks("PATCH", &own, "merge-patch+json", &free).0, 200);
    assert_eq!(api.admin_asks("DELETE", &own, "json", &Value::Null).0, 200);
    assert_eq!(hold(Value::Null).0, 200);
    until(|| (api.get(BOOKS).0 == 404).then_some(()));
    api.create(DEFINITIONS, &definition());
    let books = until(|| Some(api.get(BOOKS)).filter(|(code, _)| *code == 200));
    assert_eq!(books.1["items"], json!([]));

    // A deleted object does not come back when a client sends a server-side apply with the object's old UID.
    let mut gone = book(json!("Emma"));
    gone["metadata"]["uid"] = first["metadata"]["uid"].clone();
    gone["spec"] = json!({"title": "Emma"});
    let path = format!("{BOOKS}/first?fieldManager=test");
    assert_eq!(api.admin_asks("PATCH", &path, "apply-patch+yaml", &gone).0, 409);

    let mut second = book(json!("Emma"));
    second["metadata"]["name"] = "second".into();
    api.create(BOOKS, &book(json!("Emma")));
    api.create(BOOKS, &second);
    assert_eq!(api.admin_asks("DELETE", &format!("{BOOKS}?limit=1"), "json", &Value::Null).0, 200);
    assert_eq!(api.get(BOOKS).1["items"].as_array().unwrap().len(), 1);
    api.stop();
}

/// Users cannot grant permissions that they do not have. Permission to update does not include permission to create.
fn keeps_rights_apart(api: &Api, maps: &str) {
    const ROLES: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/roles";
    const BINDINGS: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings";
    let rule = |group: &str, resource: &str, verb: &str| json!({"apiGroups": [group], "resources": [resource], "verbs": [verb]});
    let binding = |role: &str| json!({"metadata": {"name": role}, "roleRef": {"kind": "Role", "name": role}, "subjects": [{"kind": "User", "name": "jane"}]});
    let weak = [rule("rbac.authorization.k8s.io", "rolebindings", "create"), rule("", "configmaps", "patch")];
    api.create(ROLES, &json!({"metadata": {"name": "strong"}, "rules": [rule("", "secrets", "get")]}));
    api.create(ROLES, &json!({"metadata": {"name": "weak"}, "rules": weak}));
    api.create(BINDINGS, &binding("weak"));
    let jane_sends = |method: &str, path: &str, kind: &str, body: &Value| {
        let headers = format!("Authorization: Bearer jane-token\r\nContent-Type: application/{kind}\r\n");
        api.ask(false, method, path, &headers, &body.to_string()).0
    };
    let one = format!("{maps}/one");
    until(|| (jane_sends("PATCH", &one, "merge-patch+json", &json!({})) == 200).then_some(()));
    assert_eq!(jane_sends("POST", BINDINGS, "json", &binding("strong")), 403);
    assert_eq!(jane_sends("POST", BINDINGS, "json", &binding("to-come")), 404);
    let new = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "new"}});
    let path = format!("{maps}/new?fieldManager=test");
    assert_eq!(jane_sends("PATCH", &path, "apply-patch+yaml", &new), 403);
}

/// An update can keep the node port of a service. Once the service is deleted, a new service can reuse the port.
fn keeps_node_ports(api: &Api) {
    const SERVICES: &str = "/api/v1/namespaces/default/services";
    let service = |port: &Value| json!({"metadata": {"name": "web"}, "spec": {"type": "NodePort", "ports": [{"port": 80, "nodePort": port}]}});
    let mut first = api.create(SERVICES, &service(&json!(0)));
    let port = first["spec"]["ports"][0]["nodePort"].clone();
    first["metadata"]["labels"] = json!({"a": "b"});
    let web = format!("{SERVICES}/web");
    let (code, second) = api.admin_asks("PUT", &web, "json", &first);
    assert_eq!((code, &second["spec"]["ports"][0]["nodePort"]), (200, &port), "{second}");
    assert_eq!(api.admin_asks("DELETE", &web, "json", &Value::Null).0, 200);
    api.create(SERVICES, &service(&port));
}

#[test]
fn built_in_kinds_are_watched_and_guarded() {
    let mut api = Api::start();
    const MAPS: &str = "/api/v1/namespaces/default/configmaps";
    let map = |name: &str| json!({"metadata": {"name": name, "labels": {"of": "test"}}, "data": {"a": "b"}});
    api.create(MAPS, &map("one"));
    let (_, list) = api.get(&format!("{MAPS}?labelSelector=of%3Dtest"));
    let revision = list["metadata"]["resourceVersion"].as_str().unwrap();
    let path =
        format!("{MAPS}?watch=true&labelSelector=of%3Dtest&resourceVersion={revision}&timeoutSeconds=15");
    let watch = api.send(true, "GET", &path, "", "");
    api.create(MAPS, &map("two"));
    let (code, _) = api.admin_asks(
        "PATCH",
        &format!("{MAPS}/one"),
        "merge-patch+json",
        &json!({"metadata": {"labels": null}}),
    );
    assert_eq!(code, 200);
    let events = BufReader::new(watch).lines().map_while(Result::ok);
    let events = events.filter_map(|line| serde_json::from_str::<Value>(&line).ok()).filter(Value::is_object);
    let received: Vec<_> = events
        .take(2)
        .map(|event| (event["type"].clone(), event["object"]["metadata"]["name"].clone()))
        .collect();
    assert_eq!(received, [(json!("ADDED"), json!("two")), (json!("DELETED"), json!("one"))]);

    // All pages of a list show the same state.
    let (_, page) = api.get(&format!("{MAPS}?limit=1"));
    let next = page["metadata"]["continue"].as_str().unwrap();
    api.create(MAPS, &map("three"));
    let (_, rest) = api.get(&format!("{MAPS}?continue={next}"));
    assert_eq!(rest["items"].as_array().unwrap().len(), 1);

    // Users only have the permissions that a role grants.
    let as_jane = |path: &str| api.ask(false, "GET", path, "Authorization: Bearer jane-token\r\n", "");
    let (code, status) = as_jane(MAPS);
    assert_eq!(code, 403);
    let text = "configmaps is forbidden: User \"jane\" cannot list resource \"configmaps\" in API group \"\" in the namespace \"default\"";
    assert_eq!(status["message"], text);
    assert_eq!(api.ask(false, "GET", MAPS, "Authorization: Bearer wrong\r\n", "").0, 401);
    api.create(
        "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings",
        &json!({"metadata": {"name": "readers"}, "roleRef": {"kind": "ClusterRole", "name": "view"}, "subjects": [{"kind": "Group", "name": "readers"}]}),
    );
    until(|| (as_jane(MAPS).0 == 200).then_some(()));
    assert_eq!(as_jane("/api/v1/namespaces/default/secrets").0, 403);

    keeps_rights_apart(&api, MAPS);
    keeps_node_ports(&api);

    // Deleting a namespace deletes its objects.
    api.create("/api/v1/namespaces", &json!({"metadata": {"name": "short"}}));
    api.create("/api/v1/namespaces/short/configmaps", &map("one"));
    assert_eq!(api.admin_asks("DELETE", "/api/v1/namespaces/short", "json", &Value::Null).0, 200);
    until(|| (api.get("/api/v1/namespaces/short").0 == 404).then_some(()));
    api.stop();
}
