//! What operators can observe: the log, slow requests, traces, profiles, and the reason for a failed startup.

use std::{fs, net::TcpListener, sync::mpsc::channel, time::Duration};

use bytes::Bytes;
use e2e::{
    TIMEOUT,
    server::{Server, poll, run},
};
use serde_json::Value;

use crate::contract::common::*;

/// Waits for the log line with this message.
fn line(server: &Server, message: &str) -> Value {
    let found = || server.log_lines().into_iter().find(|line| line["msg"] == message);
    poll(found).unwrap_or_else(|| panic!("no line {message:?}:\n{}", server.log()))
}

#[test]
fn the_log_names_the_settings_in_force() {
    let server = Server::start_with(
        &["--snapshot-catchup-entries=77", "--quota-backend-bytes=100000000"],
        &[("NOTIFY_SOCKET", "")],
    );
    let said = line(&server, "starting an etcd server");
    for (key, value) in [
        ("snapshot-catchup-entries", Value::from(77)),
        ("quota-backend-bytes", 100_000_000.into()),
        ("heartbeat-interval", "100ms".into()),
        ("member-initialized", false.into()),
        ("v2-deprecation", "write-only".into()),
    ] {
        assert_eq!(said[key], value, "{key}: {said}");
    }
    let callers: Vec<_> = server.log_lines().iter().map(|line| line["caller"].to_string()).collect();
    assert!(!callers.iter().any(|caller| caller.contains("logging.rs")), "{callers:?}");
    assert!(!server.log().contains("failed to notify systemd"), "{}", server.log());
}

#[test]
fn slow_requests_are_in_the_log() {
    let server = Server::start(&["--warning-unary-request-duration=1ns", "--warning-apply-duration=1ns"]);
    server.client().ok(put("k", "secret"));
    let said = line(&server, "request stats");
    let expected = [
        ("level", Value::from("warn")),
        ("response type", "/etcdserverpb.KV/Put".into()),
        ("request count", 1.into()),
        ("request size", 11.into()),
        ("response count", 0.into()),
        ("request content", "key:\"k\" value_size:6 ".into()),
    ];
    for (key, value) in expected {
        assert_eq!(said[key], value, "{key}: {said}");
    }
    server.client().ok(range("k"));
    let is_range = |line: &Value| line["response type"] == "/etcdserverpb.KV/Range";
    let said = poll(|| server.log_lines().into_iter().find(is_range)).unwrap();
    assert_eq!((&said["response count"], &said["request content"]), (&1.into(), &"key:\"k\"".into()));
    let is_read = |line: &Value| line["prefix"] == "read-only range ";
    let said = poll(|| server.log_lines().into_iter().find(is_read)).unwrap();
    assert_eq!(
        (&said["msg"], &said["request"]),
        (&"apply request took too long".into(), &"key:\"k\"".into())
    );
    assert!(!server.log().contains("secret"));
}

#[test]
fn a_full_log_file_is_rotated() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("logs/etcd.log");
    let outputs = format!("--log-outputs={},stderr", path.display());
    let rotation = r#"--log-rotation-config-json={"maxsize":1,"maxbackups":1,"compress":true}"#;
    let slow = "--warning-unary-request-duration=1ns";
    let server = Server::start(&["--enable-log-rotation", &outputs, rotation, slow]);
    let client = server.client();
    // Each request writes a line of at least 4 KiB.
    let key = "k".repeat(8 << 10);
    let packed = poll(|| {
        client.ok(range(&key));
        let names = fs::read_dir(dir.path().join("logs")).ok()?.flatten().map(|entry| entry.file_name());
        names.filter_map(|name| name.into_string().ok()).find(|name| name.ends_with(".log.gz"))
    });
    assert!(packed.unwrap().starts_with("etcd-20"));
    assert!(fs::metadata(&path).unwrap().len() <= 1 << 20);
}

/// Starts a trace collector. Returns its address, and a channel with the messages that it receives.
fn collector() -> (String, std::sync::mpsc::Receiver<Bytes>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (sender, received) = channel();
    let serve = async move {
        let (socket, _) = listener.accept().await.unwrap();
        let mut connection = h2::server::handshake(socket).await.unwrap();
        while let Some(Ok((request, mut respond))) = connection.accept().await {
            let sender = sender.clone();
            tokio::spawn(async move {
                let mut body = request.into_body();
                let mut message = Vec::new();
                while let Some(Ok(part)) = body.data().await {
                    body.flow_control().release_capacity(part.len()).unwrap();
                    message.extend_from_slice(&part);
                }
                let head =
                    http::Response::builder().header("content-type", "application/grpc").body(()).unwrap();
                let mut reply = respond.send_response(head, false).unwrap();
                reply.send_data(Bytes::from_static(&[0; 5]), false).unwrap();
                let mut trailers = http::HeaderMap::new();
                trailers.insert("grpc-status", http::HeaderValue::from_static("0"));
                reply.send_trailers(trailers).unwrap();
                // The test may have ended.
                let _ = sender.send(message.into());
            });
        }
    };
    std::thread::spawn(move || runtime.block_on(serve));
    (address, received)
}

#[test]
fn calls_are_traced_on_request() {
    let (address, messages) = collector();
    let address = format!("--distributed-tracing-address={address}");
    let server = Server::start(&["--enable-distributed-tracing", &address]);
    server.client().ok(put("unseen", "v"));
    let trace = [0x0a; 16];
    let parent = [0xb7; 8];
    let header = format!("00-{}-{}-01", "0a".repeat(16), "b7".repeat(8));
    server.client().with("traceparent", header.as_bytes()).ok(put("traced", "v"));
    // Batches are sent every five seconds.
    let message = messages.recv_timeout(TIMEOUT.max(Duration::from_secs(10))).unwrap();
    let has = |part: &[u8]| message.windows(part.len()).any(|window| window == part);
    assert!(has(&trace) && has(&parent) && has(b"traced"));
    assert!(has(b"etcdserverpb.KV/Put") && has(b"rpc.response.status_code"));
    assert!(!has(b"unseen"), "this trace was not requested");
}

#[test]
fn an_occupied_port_is_reported_with_advice() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", taken.local_addr().unwrap());
    let exit = run(
        &[
            "--listen-peer-urls=http://127.0.0.1:0",
            &format!("--listen-client-urls={url}"),
            &format!("--advertise-client-urls={url}"),
        ],
        &[],
    );
    let fatal = exit.fatal();
    assert!(fatal["error"].as_str().unwrap().ends_with("bind: address already in use"), "{fatal}");
    assert!(fatal["advice"].as_str().unwrap().contains("another program listens there"), "{fatal}");
}
