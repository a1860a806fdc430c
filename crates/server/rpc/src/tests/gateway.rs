//! The JSON gateway: how it passes on requests, and how its answers can end.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use bytes::Bytes;
use h2::RecvStream;
use http::{Request, Response};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::{
    Harness,
    client::soon,
    config,
    flow::until,
    http::ask,
    tls::{BOTH, Files, issue},
};
use crate::Tls;

const RANGE: &str = "/v3/kv/range";

/// A POST request over HTTP/1.1.
fn post(path: &str, headers: &str, body: &str) -> String {
    let len = body.len();
    format!("POST {path} HTTP/1.1\r\nhost: h\r\n{headers}content-length: {len}\r\n\r\n{body}")
}

/// The JSON of a range request for the key `text`.
pub(super) fn range(text: &str) -> String {
    use base64::{Engine, engine::general_purpose::STANDARD};
    format!(r#"{{"key":"{}"}}"#, STANDARD.encode(text))
}

async fn send(harness: &Harness, request: &str) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", harness.port(0))).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    stream
}

#[tokio::test]
async fn headers_become_metadata() {
    let harness = Harness::start(config());
    let call = async |headers: &str| {
        let close = format!("connection: close\r\n{headers}");
        ask(harness.port(0), &post("/v3/cluster/member/list", &close, "{}")).await
    };
    let caller = || harness.knobs.last_caller.lock().unwrap().clone();
    let (status, head, body) = call("authorization: Bearer a.1\r\n").await;
    assert_eq!((status, caller().token.as_deref()), (200, Some("a.1")));
    assert!(head.contains("content-type: application/json") && body.starts_with('{'), "{head} {body}");
    call("grpc-metadata-token: b.2\r\nauthorization: a.1\r\n").await;
    assert_eq!(caller().token.as_deref(), Some("b.2"));
    call("token: c.3\r\n").await;
    assert_eq!(caller().token, None, "HTTP clients cannot set gRPC metadata");
    harness.knobs.leaderless.store(true, SeqCst);
    assert_eq!(call("").await.0, 200);
    let (status, _, body) = call("grpc-metadata-hasleader: true\r\n").await;
    assert_eq!((status, body.as_str()), (503, r#"{"code":14,"message":"etcdserver: no leader"}"#));
    let timeout = "grpc-timeout: 50m\r\nconnection: close\r\n";
    let (status, _, body) = ask(harness.port(0), &post(RANGE, timeout, &range("hang"))).await;
    assert_eq!((status, body.as_str()), (504, r#"{"code":4,"message":"context deadline exceeded"}"#));
}

#[tokio::test]
async fn a_disconnected_client_cancels_its_call() {
    let harness = Harness::start(config());
    let stream = send(&harness, &post(RANGE, "", &range("hang"))).await;
    until(|| harness.knobs.hanging.load(SeqCst) == 1).await;
    drop(stream);
    until(|| harness.knobs.abandoned.load(SeqCst) == 1).await;
    let watch = r#"{"create_request":{"key":"NQ=="}}"#;
    let mut stream = send(&harness, &post("/v3/watch", "", watch)).await;
    let mut some = [0; 1000];
    stream.read_exact(&mut some).await.unwrap();
    drop(stream);
    until(|| harness.knobs.watches_closed.load(SeqCst) == 1).await;
}

#[tokio::test]
async fn a_client_that_does_not_read_blocks_no_others() {
    let mut config = config();
    config.limits.reader_timeout = Duration::from_millis(100);
    let harness = Harness::start(config);
    // An endless watch may wait for its client, and only a limited number of frames is produced
    // meanwhile.
    let mut watch = send(&harness, &post("/v3/watch", "", r#"{"create_request":{"key":"MTAwMDA="}}"#)).await;
    until(|| harness.knobs.frames_taken.load(SeqCst) > 10).await;
    // A list that the client does not read is aborted, because it pins a state of the store.
    let mut list = send(&harness, &post(RANGE, "", &range("rows:50000"))).await;
    let mut head = [0; 12];
    soon(list.read_exact(&mut head)).await.unwrap();
    assert_eq!(&head, b"HTTP/1.1 200");
    until(|| harness.server.connections()[0] == 1).await;
    let mut rest = Vec::new();
    // The connection may end with a reset.
    let _ = soon(list.read_to_end(&mut rest)).await;
    assert!(rest.len() < 40_000_000 && !rest.ends_with(b"0\r\n\r\n"), "{} bytes", rest.len());
    let taken = harness.knobs.frames_taken.load(SeqCst);
    assert!(taken < 5_000, "{taken} frames were made for a client that reads none");
    let mut some = vec![0; 20 << 20];
    soon(watch.read_exact(&mut some)).await.unwrap();
    assert!(harness.knobs.frames_taken.load(SeqCst) > taken);
}

/// Sending a byte from time to time does not renew the timeout.
#[tokio::test]
async fn a_request_must_be_finished_in_time() {
    let mut config = config();
    config.limits.sender_timeout = Duration::from_millis(100);
    let harness = Harness::start(config);
    let head = |path: &str| format!("POST {path} HTTP/1.1\r\nhost: h\r\ntransfer-encoding: chunked\r\n\r\n");
    let chunk = |text: &str| format!("{:x}\r\n{text}\r\n", text.len());
    let create = chunk("{\"create_request\":{\"key\":\"bm9uZQ==\"}}\n");
    let mut resting = send(&harness, &(head("/v3/watch") + &create)).await;
    let long = format!("{{{}", " ".repeat(5000));
    for (path, begun) in [("/v3/kv/put", "{"), ("/v3/watch", &long)] {
        let mut stream = send(&harness, &(head(path) + &chunk(begun))).await;
        let (mut reader, mut writer) = stream.split();
        let mut answer = Vec::new();
        let drip = async {
            while writer.write_all(chunk(" ").as_bytes()).await.is_ok() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            // The connection may end with a reset.
            _ = soon(reader.read_to_end(&mut answer)) => {}
            () = drip => {}
        }
        let answer = String::from_utf8(answer).unwrap();
        assert!(
            answer.starts_with("HTTP/1.1 504") && answer.contains("finished in time"),
            "{path}: {answer}"
        );
    }
    // A watch may be idle between its requests.
    resting.write_all(create.as_bytes()).await.unwrap();
    let mut answers = String::new();
    while answers.matches("\"created\"").count() < 2 {
        let mut some = [0; 1000];
        let len = soon(resting.read(&mut some)).await.unwrap();
        assert!(len > 0, "{answers}");
        answers.push_str(std::str::from_utf8(&some[..len]).unwrap());
    }
}

#[tokio::test]
async fn a_failed_list_ends_with_an_incomplete_body() {
    let harness = Harness::start(config());
    let mut stream = send(&harness, &post(RANGE, "", &range("broken"))).await;
    let mut answer = Vec::new();
    let _ = soon(stream.read_to_end(&mut answer)).await;
    assert!(answer.starts_with(b"HTTP/1.1 200") && answer.len() > 200_000);
    assert!(!answer.ends_with(b"0\r\n\r\n"), "the body must be incomplete");
}

#[tokio::test]
async fn streams_are_informed_of_a_shutdown() {
    let harness = Harness::start(config());
    let watch = r#"{"create_request":{"key":"bm9uZQ=="}}"#;
    let mut stream = send(&harness, &post("/v3/watch", "", watch)).await;
    let mut some = [0; 12];
    soon(stream.read_exact(&mut some)).await.unwrap();
    // The server does not wait for the rest of a refused request.
    let mut half = send(&harness, "POST /v3/kv/put HTTP/1.1\r\nhost: h\r\ncontent-length: 9\r\n\r\n{").await;
    until(|| harness.server.connections()[0] == 2).await;
    let stopping = tokio::task::spawn_blocking(move || harness.server.shutdown(Duration::from_secs(10)));
    let mut answer = String::new();
    soon(stream.read_to_string(&mut answer)).await.unwrap();
    let last = r#"{"error":{"code":14,"message":"etcdserver: server stopped"}}"#;
    assert!(answer.contains(last), "{answer}");
    let mut answer = String::new();
    let _ = soon(half.read_to_string(&mut answer)).await;
    assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 503"), "{answer}");
    soon(stopping).await.unwrap();
}

/// A POST over HTTP/2.
async fn call(client: &mut h2::client::SendRequest<Bytes>, path: &str, body: &str) -> Response<RecvStream> {
    let request = Request::post(format!("https://localhost{path}")).body(()).unwrap();
    let (response, mut sender) = client.send_request(request, false).unwrap();
    sender.send_data(Bytes::copy_from_slice(body.as_bytes()), true).unwrap();
    soon(response).await.unwrap()
}

async fn text(mut response: Response<RecvStream>) -> String {
    let mut text = Vec::new();
    while let Some(data) = soon(response.body_mut().data()).await {
        let data = data.unwrap();
        response.body_mut().flow_control().release_capacity(data.len()).unwrap();
        text.extend_from_slice(&data);
    }
    String::from_utf8(text).unwrap()
}

#[tokio::test]
async fn over_http2() {
    let files = Files::new();
    let tls = Tls { trusted_ca: Some(files.path("ca.pem")), client_cert_auth: true, ..files.tls() };
    let mut setup = files.config(tls);
    setup.page_calls = Some(crate::PageCalls { refuse: std::sync::Arc::new(|_, _| None) });
    let harness = Harness::start(setup);
    let alice = issue(&files.ca, "client", "alice");
    let stream = files.connect(harness.port(0), "h2", Some(alice), BOTH).await.unwrap();
    let (mut client, connection) = h2::client::handshake(stream).await.unwrap();
    let connection = tokio::spawn(connection);
    let response = call(&mut client, "/v3/kv/put", r#"{"key":"aw==","value":"dg=="}"#).await;
    assert_eq!(
        (response.status().as_u16(), &response.headers()["content-type"]),
        (200, &"application/json".parse().unwrap())
    );
    assert!(text(response).await.starts_with(r#"{"header":{"cluster_id":"1""#));
    // The name in the certificate does not identify a user here.
    assert_eq!(harness.knobs.last_caller.lock().unwrap().common_name, None);
    let list = text(call(&mut client, RANGE, &range("rows:3000")).await).await;
    let list: serde_json::Value = serde_json::from_str(&list).unwrap();
    assert_eq!(list["kvs"].as_array().unwrap().len(), 3000);
    let response = call(&mut client, RANGE, "{").await;
    assert_eq!(response.status(), 400);
    assert_eq!(text(response).await, r#"{"code":3,"message":"unexpected EOF"}"#);
    let lines = text(call(&mut client, "/v3/lease/keepalive", r#"{"ID":"1"}{"ID":"2"}"#).await).await;
    assert_eq!(lines.lines().filter(|line| line.starts_with(r#"{"result":{"#)).count(), 2, "{lines}");
    // A reset cancels the call.
    let request = Request::post(format!("https://localhost{RANGE}")).body(()).unwrap();
    let (response, mut sender) = client.send_request(request, false).unwrap();
    sender.send_data(range("hang").into(), true).unwrap();
    until(|| harness.knobs.hanging.load(SeqCst) == 1).await;
    sender.send_reset(h2::Reason::CANCEL);
    drop(response);
    until(|| harness.knobs.abandoned.load(SeqCst) == 1).await;
    // A browser's certificate is meant for the built-in page, not for requests from other sites.
    for (origin, status) in [("https://localhost", 200_u16), ("https://other.example", 403)] {
        let request = Request::post(format!("https://localhost{RANGE}")).header("origin", origin);
        let (response, mut sender) = client.send_request(request.body(()).unwrap(), false).unwrap();
        sender.send_data(range("k").into(), true).unwrap();
        assert_eq!(soon(response).await.unwrap().status(), status, "{origin}");
    }
    // With authentication enabled, the client might expect the certificate's name to log it in.
    harness.knobs.auth.store(true, SeqCst);
    let response = call(&mut client, RANGE, &range("k")).await;
    assert_eq!(response.status(), 400);
    assert!(text(response).await.starts_with("CommonName of client sending a request against gateway"));
    connection.abort();
}

#[tokio::test]
async fn calls_from_the_built_in_page_use_the_viewers_identity() {
    let mut setup = config();
    setup.page_calls = Some(crate::PageCalls {
        refuse: std::sync::Arc::new(|_, parts| {
            let mut refusal = Response::new(Bytes::from_static(b"not from the page"));
            *refusal.status_mut() = http::StatusCode::FORBIDDEN;
            (!parts.headers.contains_key("x-page")).then_some(refusal)
        }),
    });
    let harness = Harness::start(setup);
    let call = async |path: &str, headers: &str| {
        ask(harness.port(0), &post(path, &format!("connection: close\r\n{headers}"), "{}")).await
    };
    let (status, _, body) = call("/ui/api/cluster/member/list", "").await;
    assert_eq!((status, body.as_str()), (403, "not from the page"));
    let (status, head, _) = call("/ui/api/cluster/member/list", "x-page: 1\r\nauthorization: a.1\r\n").await;
    assert_eq!(status, 200);
    assert!(!head.contains("access-control"), "{head}");
    assert_eq!(harness.knobs.last_caller.lock().unwrap().token.as_deref(), Some("a.1"));
    assert_eq!(call("/ui/api/nothing", "x-page: 1\r\n").await.0, 404);
}

#[tokio::test]
async fn a_guarded_page_is_for_those_who_may_read_every_key() {
    let mut setup = config();
    setup.routes = serve::Routes::default().page(&[crate::Traffic::All], "/ui/", |_, _| async {
        Response::new(Bytes::from_static(b"shown")).into()
    });
    setup.routes = setup
        .routes
        .clone()
        .page(&[crate::Traffic::All], "/without-a-row", |_, _| async { serve::Answer::text("shown") });
    let harness = Harness::start(setup);
    let get = async |path: &str| {
        ask(harness.port(0), &format!("GET {path} HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n")).await
    };
    assert_eq!(get("/without-a-row").await.0, 404);
    assert_eq!(get("/ui/data/backups").await.2, "shown");
    *harness.knobs.range_error.lock().unwrap() = Some(super::denied());
    let (status, _, body) = get("/ui/data/backups").await;
    assert!(status == 403 && body.contains("permission denied"), "{status} {body}");
    assert_eq!(get("/ui/other").await.2, "shown");
}
