//! Tests requests that are passed on, with a kubelet and an aggregated server that answer wrongly.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
};

use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};

use crate::apiserver::{
    Api, TIMEOUT, assert_refused,
    rights::{CLUSTER, Caller, rule},
    until,
    webhook::self_signed,
};

const PODS: &str = "/api/v1/namespaces/default/pods";
const THINGS: &str = "/apis/remote.example/v1/namespaces/default/things";
const UPGRADE: &str = "Connection: Upgrade\r\nUpgrade: SPDY/3.1\r\n";
/// Where every response of the backend points.
const ELSEWHERE: &str = "/elsewhere";
const CODES: [u16; 8] = [101, 200, 204, 301, 302, 307, 308, 403];

/// A server on loopback. A path with the segment `status-CODE` gets that status.
pub(crate) struct Backend {
    pub(crate) port: u16,
    /// The certificate, in PEM.
    pub(crate) ca: String,
    /// The heads of all requests.
    heads: Arc<Mutex<Vec<String>>>,
}

impl Backend {
    pub(crate) fn start() -> Backend {
        let (config, ca) = self_signed();
        let config = Arc::new(config);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let backend = Backend { port: listener.local_addr().unwrap().port(), ca, heads: Arc::default() };
        let heads = Arc::clone(&backend.heads);
        thread::spawn(move || {
            for socket in listener.incoming().map_while(Result::ok) {
                let config = Arc::clone(&config);
                let heads = Arc::clone(&heads);
                // Each connection ends with an error, when the API server closes it.
                thread::spawn(move || drop(serve(socket, config, &heads)));
            }
        });
        backend
    }

    pub(crate) fn has_seen(&self, part: &str) -> bool {
        self.heads.lock().unwrap().iter().any(|head| head.contains(part))
    }

    /// Registers this server as the kubelet of the node `n`, with one pod for each status.
    fn as_kubelet(api: &Api) -> Backend {
        let backend = Backend::start();
        let status = json!({"addresses": [{"type": "InternalIP", "address": "127.0.0.1"}], "daemonEndpoints": {"kubeletEndpoint": {"Port": backend.port}}});
        api.create("/api/v1/nodes", &json!({"metadata": {"name": "n"}, "status": status}));
        for code in CODES {
            let spec = json!({"nodeName": "n", "containers": [{"name": "c", "image": "i"}]});
            api.create(PODS, &json!({"metadata": {"name": format!("status-{code}")}, "spec": spec}));
        }
        backend
    }

    fn as_aggregated(api: &Api) -> Backend {
        let backend = Backend::start();
        let spec = json!({"type": "ExternalName", "externalName": "localhost"});
        api.create("/api/v1/namespaces/default/services", &json!({"metadata": {"name": "s"}, "spec": spec}));
        let spec = json!({"group": "remote.example", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
            "insecureSkipTLSVerify": true, "service": {"namespace": "default", "name": "s", "port": backend.port}});
        api.create(
            "/apis/apiregistration.k8s.io/v1/apiservices",
            &json!({"metadata": {"name": "v1.remote.example"}, "spec": spec}),
        );
        until(|| (api.get(THINGS).0 == 200).then_some(()));
        backend
    }
}

/// Keeps the connection open after each response, as a real server does.
fn serve(socket: TcpStream, config: Arc<ServerConfig>, heads: &Mutex<Vec<String>>) -> io::Result<()> {
    socket.set_read_timeout(Some(TIMEOUT))?;
    let port = socket.local_addr()?.port();
    let connection = ServerConnection::new(config).map_err(io::Error::other)?;
    let mut stream = BufReader::new(StreamOwned::new(connection, socket));
    loop {
        let head = read_head(&mut stream)?;
        let code = head.split_once("/status-").map_or("200", |(_, rest)| &rest[..3]).to_owned();
        let body = if head.starts_with("GET /openapi/v2 ") {
            let list = json!({"get": {"responses": {"200": {"schema": {"$ref": "#/definitions/Things"}}}}});
            json!({"paths": {THINGS: list}, "definitions": {"Things": {"type": "object"}}})
        } else {
            json!({"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": "remote.example/v1", "resources": []})
        };
        let body = body.to_string();
        heads.lock().unwrap().push(head);
        let rest = match code.as_str() {
            "101" => format!("{UPGRADE}\r\n"),
            "204" => "\r\n".to_owned(),
            _ => format!("Content-Type: text/html\r\nContent-Length: {}\r\n\r\n{body}", body.len()),
        };
        write!(
            stream.get_mut(),
            "HTTP/1.1 {code} X\r\nLocation: https://127.0.0.1:{port}{ELSEWHERE}\r\n{rest}"
        )?;
        stream.get_mut().flush()?;
    }
}

fn read_head(stream: &mut impl BufRead) -> io::Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(head)
}

/// Sends a request as the administrator, and reads one response: its status, and its text in lower case.
fn ask(stream: &mut BufReader<impl Read + Write>, method: &str, path: &str, headers: &str) -> (u16, String) {
    write!(
        stream.get_mut(),
        "{method} {path} HTTP/1.1\r\nHost: localhost\r\n{headers}Content-Length: 0\r\n\r\n"
    )
    .unwrap();
    let head = read_head(stream).unwrap().to_ascii_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or_default()];
    stream.read_exact(&mut body).unwrap();
    (head[9..12].parse().unwrap(), head + &String::from_utf8(body).unwrap())
}

fn ask_once(api: &Api, method: &str, path: &str, headers: &str) -> (u16, String) {
    ask(&mut BufReader::new(api.open(true)), method, path, headers)
}

#[test]
fn a_kubelet_can_only_accept_or_refuse_an_upgrade() {
    let api = Api::start();
    let kubelet = Backend::as_kubelet(&api);
    for subresource in ["exec?command=date&stdout=1", "attach?stdout=1", "portforward?ports=80"] {
        for code in CODES {
            let (status, text) =
                ask_once(&api, "POST", &format!("{PODS}/status-{code}/{subresource}"), UPGRADE);
            if matches!(code, 101 | 403) {
                assert_eq!(status, code, "{text}");
                continue;
            }
            assert!(
                status == 500 && text.contains(&format!("invalid upgrade response: status code {code}")),
                "{text}"
            );
            assert!(!text.contains(ELSEWHERE) && !text.contains("text/html"), "{text}");
        }
    }
    assert!(!kubelet.has_seen(ELSEWHERE));
}

#[test]
fn a_log_is_plain_text_from_the_pod_in_the_path() {
    let api = Api::start();
    let kubelet = Backend::as_kubelet(&api);
    for code in CODES {
        let (status, text) = ask_once(&api, "GET", &format!("{PODS}/status-{code}/log"), "");
        let expected = match code {
            200 | 204 => 200,
            403 => 403,
            _ => 500,
        };
        assert_eq!(status, expected, "{text}");
        assert!(!text.contains(ELSEWHERE) && !text.contains("text/html"), "{text}");
    }
    let log = |query: &str| api.get(&format!("{PODS}/status-200/log?{query}"));
    assert_refused(log("container=../other/c"), 400, "is not valid for pod");
    assert_refused(log("tailLines=-1"), 422, "must be greater than or equal to 0");
    assert!(!kubelet.has_seen(ELSEWHERE) && !kubelet.has_seen("other") && !kubelet.has_seen("tailLines"));
}

#[test]
fn a_refused_upgrade_leaves_no_tunnel() {
    let api = Api::start();
    let kubelet = Backend::as_kubelet(&api);
    let remote = Backend::as_aggregated(&api);
    for path in [format!("{PODS}/status-403/exec?command=date"), format!("{THINGS}/status-403")] {
        let mut stream = BufReader::new(api.open(true));
        assert_eq!(ask(&mut stream, "POST", &path, UPGRADE).0, 403);
        assert_eq!(ask(&mut stream, "GET", "/second", "").0, 404);
    }
    assert!(!kubelet.has_seen("/second") && !remote.has_seen("/second"));
}

#[test]
fn a_terminal_over_get_needs_the_right_to_create() {
    let api = Api::start();
    let _kubelet = Backend::as_kubelet(&api);
    let caller = Caller::new(&api, "u");
    for subresource in ["exec", "attach", "portforward"] {
        let path = format!("{PODS}/status-101/{subresource}");
        let open = || ask_once(&api, "GET", &path, &format!("{UPGRADE}{}", caller.headers)).0;
        caller.grant("default", &rule("get", "", &format!("pods/{subresource}")));
        assert_eq!(open(), 403, "{subresource}");
        caller.grant("default", &rule("create", "", &format!("pods/{subresource}")));
        assert_eq!(open(), 101, "{subresource}");
    }
}

#[test]
fn a_proxy_does_not_reach_the_servers_own_machine() {
    let api = Api::start();
    let kubelet = Backend::as_kubelet(&api);
    for address in ["127.0.0.1", "localhost"] {
        let change = json!({"status": {"addresses": [{"type": "InternalIP", "address": address}]}});
        assert_eq!(api.merge("/api/v1/nodes/n/status", &change).0, 200);
        for node in ["n".to_owned(), format!("n:{}", kubelet.port)] {
            assert_refused(
                api.get(&format!("/api/v1/nodes/{node}/proxy/inside")),
                400,
                "address not allowed",
            );
        }
    }
    assert!(!kubelet.has_seen("/inside"));
}

#[test]
fn a_watch_path_does_nothing_but_watch() {
    let api = Api::start();
    let _kubelet = Backend::as_kubelet(&api);
    let remote = Backend::as_aggregated(&api);
    let reader = Caller::new(&api, "reader");
    reader.grant(CLUSTER, &rule("watch", "*", "*"));
    let pods = "/api/v1/watch/namespaces/default/pods";
    assert_eq!(ask_once(&api, "GET", pods, &reader.headers).0, 200);
    for method in ["GET", "POST", "PUT", "PATCH", "DELETE"] {
        let status = |path: &str| ask_once(&api, method, path, &reader.headers).0;
        assert_eq!(status(&format!("{pods}/status-200/proxy/a")), 404, "{method}");
        assert_eq!(status("/api/v1/watch/nodes/n/proxy/a"), 404, "{method}");
        for path in [pods, &format!("{pods}/status-200"), "/apis/remote.example/v1/watch/things"] {
            assert_eq!(status(path), if method == "GET" { 200 } else { 405 }, "{method} {path}");
        }
    }
    assert!(remote.has_seen("GET /apis/remote.example/v1/watch") && !remote.has_seen("POST"));
}

#[test]
fn the_schemas_of_an_aggregated_server_come_and_go_with_it() {
    let api = Api::start();
    let has_things = || api.get("/openapi/v2").1["definitions"]["Things"].is_object();
    let tag = || {
        let (_, text) = ask_once(&api, "GET", "/openapi/v2", "");
        text.lines().find(|line| line.starts_with("etag: ")).unwrap().to_owned()
    };
    let before = tag();
    let _remote = Backend::as_aggregated(&api);
    until(|| has_things().then_some(()));
    assert_ne!(tag(), before);
    let service = "/apis/apiregistration.k8s.io/v1/apiservices/v1.remote.example";
    assert_eq!(api.admin_asks("DELETE", service, "json", &Value::Null).0, 200);
    until(|| (!has_things()).then_some(()));

    // Kubernetes' own end-to-end tests look for this line.
    for page in ["/healthz", "/livez", "/readyz"] {
        let (_, text) = ask_once(&api, "GET", &format!("{page}?verbose=1"), "");
        assert!(text.contains("[+]poststarthook/apiservice-openapi-controller ok"), "{text}");
    }
}

#[test]
fn an_aggregated_server_cannot_redirect() {
    let api = Api::start();
    let remote = Backend::as_aggregated(&api);
    for code in CODES {
        let path = format!("{THINGS}/status-{code}");
        let (plain, upgraded) = match code {
            101 => (503, 101),
            200 | 204 => (code, 503),
            403 => (403, 403),
            _ => (502, 503),
        };
        for (headers, expected) in [("", plain), (UPGRADE, upgraded)] {
            let (status, text) = ask_once(&api, "GET", &path, headers);
            assert!(status == expected && (status == code || !text.contains(ELSEWHERE)), "{code}: {text}");
        }
    }
    assert!(!remote.has_seen(ELSEWHERE));
}

#[test]
fn an_aggregated_server_gets_the_path_that_was_authorized() {
    let api = Api::start();
    let remote = Backend::as_aggregated(&api);
    let caller = Caller::new(&api, "u");
    caller.grant("default", &rule("get list", "remote.example", "*"));
    let status = |path: &str| caller.asks("GET", path, &Value::Null).0;
    assert_eq!((status(THINGS), status("/openapi/v3/apis/remote.example/v1")), (200, 200));
    for path in [
        "/apis/remote.example/v1//namespaces/default/things/hidden",
        "/apis/remote.example/v1/namespaces/default/things/../../hidden/things",
        "/apis/remote.example/v1/namespaces/default/things/a/b/%2e%2e/hidden",
        "/openapi/v3/apis/remote.example/v1/../../../../../hidden",
        "/openapi/v3/apis/remote.example/v1/hidden",
    ] {
        assert_eq!(status(path), 404, "{path}");
    }
    assert_eq!(status("/apis/remote.example/v1/proxy/namespaces/default/things/hidden"), 403);
    assert!(!remote.has_seen("hidden"));
    assert_eq!(status(&format!("{THINGS}?fieldSelector=metadata.name=a,b=;%zz")), 200);
    assert!(remote.has_seen("?fieldSelector=metadata.name%3Da%2Cb%3D%3B%25zz "));

    let (_, text) = ask_once(&api, "GET", THINGS, "Audit-ID: trace-1\r\n");
    assert!(text.contains("audit-id: trace-1") && remote.has_seen("trace-1"), "{text}");
}
