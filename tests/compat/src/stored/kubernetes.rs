//! The API server stores that releases have written.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use e2e::{TIMEOUT, binary, server::poll};
use rustls::{ClientConnection, StreamOwned, pki_types::ServerName};
use serde_json::{Value, json};
use starter::Process;
use tempfile::TempDir;
use tls::ClientTls;

use super::{FIRST_RELEASE, Stored, TEST_KEY};

const NAME: &str = "apiserver";
/// The release that accepted many objects which Kubernetes refuses.
pub const LENIENT_RELEASE: &str = "76e8b561";
/// The token of an administrator.
const TOKEN: &str = "test-token";
/// Secrets are encrypted with the key "TEST KEY, TEST KEY, TEST KEY, 32".
const ENCRYPTION: &str = "apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - aescbc: {keys: [{name: test, secret: VEVTVCBLRVksIFRFU1QgS0VZLCBURVNUIEtFWSwgMzI=}]}
";
const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/// The stores of all releases, with the names of their folders.
pub fn of_all_releases() -> Vec<(String, Stored)> {
    super::named(NAME, &[FIRST_RELEASE])
}

/// Creates the store of a release with the current binary. Its description has one line for each object: the
/// path, a space, and the object.
///
/// # Panics
/// Panics if an object is refused.
pub fn store(release: &str) {
    store_objects(&Stored::new(release, NAME), objects());
}

/// A store with objects that only `LENIENT_RELEASE` has accepted.
pub fn with_invalid_objects() -> Stored {
    Stored::new(LENIENT_RELEASE, "apiserver-invalid")
}

/// Like [`store`], for arbitrary objects, each with its collection path.
///
/// # Panics
/// Panics if an object is refused.
pub fn store_objects(stored: &Stored, objects: Vec<(&str, Value)>) {
    let dir = TempDir::new().expect("a directory");
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).expect("it can be written");
    write("TEST-KEYS.txt", &format!("Each key and token in this directory is a {TEST_KEY}\n"));
    write("test-tokens.csv", &format!("{TOKEN},admin,1,system:masters\n"));
    write("test-encryption.yaml", ENCRYPTION);
    let api = Api::start(dir.path());
    let mut paths = Vec::new();
    for (list, object) in objects {
        // Custom resources are served a moment after their definition.
        let created =
            poll(|| Some(api.request("POST", list, &object.to_string())).filter(|(code, _)| *code != 404));
        assert!(matches!(created, Some((201, _))), "{list}: {created:?}");
        paths.push(format!("{list}/{}", object["metadata"]["name"].as_str().expect("objects have names")));
    }
    let describe = |path: &String| {
        let mut object = api.get(path);
        if path.starts_with(DEFINITIONS) {
            // The server may write the status of a definition again when it starts.
            let metadata = object["metadata"].as_object_mut().expect("objects have metadata");
            metadata.retain(|name, _| !["resourceVersion", "managedFields"].contains(&name.as_str()));
        }
        format!("{path} {object}\n")
    };
    let facts: String = paths.iter().map(describe).collect();
    super::stop(api.process);
    stored.pack(dir.path(), &facts);
}

/// Objects in each encoding of the store, with their collection paths.
fn objects() -> Vec<(&'static str, Value)> {
    let named =
        |name: &str| json!({"name": name, "labels": {"app": "shop"}, "annotations": {"note": "grüße"}});
    let pod = json!({"containers": [{"name": "web", "image": "web:1", "ports": [{"containerPort": 80}],
        "env": [{"name": "A", "value": "1"}], "resources": {"limits": {"cpu": "500m", "memory": "64Mi"}}}]});
    let schema = json!({"type": "object", "properties": {"spec": {"type": "object", "required": ["title"],
        "x-kubernetes-validations": [{"rule": "self.copies >= 0"}],
        "properties": {"title": {"type": "string"}, "copies": {"type": "integer", "default": 1}}}}});
    vec![
        ("/api/v1/namespaces", json!({"apiVersion": "v1", "kind": "Namespace", "metadata": named("shop")})),
        (
            "/api/v1/namespaces/shop/configmaps",
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": named("settings"),
            "data": {"text": "one\ntwo"}, "binaryData": {"bytes": "AP8KDQ=="}}),
        ),
        (
            "/api/v1/namespaces/shop/secrets",
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": named("login"),
            "stringData": {"password": "for tests only"}}),
        ),
        (
            "/api/v1/namespaces/shop/serviceaccounts",
            json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": named("web")}),
        ),
        (
            "/api/v1/namespaces/shop/services",
            json!({"apiVersion": "v1", "kind": "Service", "metadata": named("web"),
            "spec": {"type": "NodePort", "selector": {"app": "shop"}, "ports": [{"port": 80, "targetPort": "http"}]}}),
        ),
        (
            "/apis/apps/v1/namespaces/shop/deployments",
            json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": named("web"),
            "spec": {"replicas": 2, "selector": {"matchLabels": {"app": "shop"}},
                "template": {"metadata": {"labels": {"app": "shop"}}, "spec": pod}}}),
        ),
        (
            "/apis/rbac.authorization.k8s.io/v1/clusterroles",
            json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole",
            "metadata": named("reader"), "rules": [{"apiGroups": ["library.example"], "resources": ["books"], "verbs": ["get", "list"]}]}),
        ),
        (
            "/apis/coordination.k8s.io/v1/namespaces/shop/leases",
            json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": named("leader"), "spec": {"holderIdentity": "web-1", "renewTime": "2026-01-02T03:04:05.678901Z"}}),
        ),
        (
            DEFINITIONS,
            json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": named("books.library.example"),
            "spec": {"group": "library.example", "scope": "Namespaced", "names": {"plural": "books", "kind": "Book"},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}]}}),
        ),
        (
            "/apis/library.example/v1/namespaces/shop/books",
            json!({"apiVersion": "library.example/v1", "kind": "Book",
            "metadata": named("first"), "spec": {"title": "Emma"}}),
        ),
    ]
}

/// A running API server.
pub struct Api {
    process: Process,
    address: String,
    authority: PathBuf,
}

impl Api {
    /// Starts the current binary with the files in `dir`, and waits until it is ready.
    ///
    /// # Panics
    /// Panics if that fails.
    pub fn start(dir: &Path) -> Api {
        let mut command = Command::new(binary::mainstay());
        command.env_clear().current_dir(dir).args([
            "apiserver",
            "--secure-port=0",
            "--bind-address=127.0.0.1",
        ]);
        command.arg(format!("--data-dir={}", dir.join("data").display()));
        command
            .args(["--token-auth-file=test-tokens.csv", "--encryption-provider-config=test-encryption.yaml"]);
        let mut process = Process::start(&mut command).expect("it starts");
        let address = process.wait_for_line(TIMEOUT, "is served at https://").expect("it listens");
        let api = Api { process, address, authority: dir.join("data/kubernetes/ca.crt") };
        poll(|| (api.request("GET", "/readyz", "").0 == 200).then_some(())).expect("it becomes ready");
        api
    }

    /// Reads an object or a list.
    ///
    /// # Panics
    /// Panics if it does not appear.
    pub fn get(&self, path: &str) -> Value {
        let found = poll(|| Some(self.request("GET", path, "")).filter(|(code, _)| *code != 404));
        let Some((200, body)) = &found else { panic!("{path}: {found:?}") };
        serde_json::from_str(body).unwrap_or_else(|e| panic!("{path}: {e}: {body}"))
    }

    /// Returns the status and the body. Uses HTTP/1.0, so that the body is not chunked.
    ///
    /// # Panics
    /// Panics if the server does not answer.
    pub fn request(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let tls = ClientTls { ca: Some(self.authority.clone()), ..ClientTls::default() };
        let mut config = tls.config().expect("the server has written its authority");
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        let name = ServerName::try_from("localhost").expect("it is a name");
        let connection = ClientConnection::new(Arc::new(config), name).expect("the settings are valid");
        let socket = TcpStream::connect(&self.address).expect("the server listens");
        socket.set_read_timeout(Some(TIMEOUT)).expect("the timeout is not zero");
        let mut stream = StreamOwned::new(connection, socket);
        let head = format!(
            "{method} {path} HTTP/1.0\r\nHost: localhost\r\nAuthorization: Bearer {TOKEN}\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all((head + body).as_bytes()).expect("the request is sent");
        let mut answer = Vec::new();
        // A server can close the connection without a TLS alert.
        let _ = stream.read_to_end(&mut answer);
        let text = String::from_utf8_lossy(&answer);
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or_else(|| panic!("{path}: {text:?}"));
        let code = head.split(' ').nth(1).and_then(|code| code.parse().ok());
        (code.unwrap_or_else(|| panic!("{path}: {head}")), body.to_owned())
    }
}
