//! Unusable endpoints that are listed before a usable one.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use client::{Client, Endpoint, Settings, fetch};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
    sync::Notify,
};

use crate::client::{key, put, run, settings, with_server, with_users};

#[test]
fn a_silent_endpoint_delays_no_request() {
    with_server(&["--bcrypt-cost=4"], async |address| {
        let login = with_users(&address).await;
        // The operating system accepts connections on this socket, but no program answers.
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoints = vec![silent.local_addr().unwrap().to_string(), address];
        let client = Client::open(&Settings { endpoints, ..login }).await.unwrap();
        client.put(put("a", "1")).await.unwrap();
    });
}

#[test]
fn the_next_endpoint_replaces_a_learner() {
    with_server(&[], async |address| {
        let asked = Arc::new(Notify::new());
        let learner = learner(Arc::clone(&asked)).await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let voter = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            // The voter only answers after the learner was asked, so the client reaches the learner first.
            asked.notified().await;
            loop {
                let (mut client, _) = listener.accept().await.unwrap();
                let mut server = TcpStream::connect(&address).await.unwrap();
                tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
            }
        });
        let client = Client::open(&settings(&[&learner, &voter])).await.unwrap();
        client.put(put("a", "1")).await.unwrap();
        assert_eq!(client.range(key("a")).await.unwrap().count, 1);

        let alone = Client::open(&settings(&[&learner])).await.unwrap();
        let error = alone.put(put("a", "2")).await.unwrap_err();
        assert!(error.is(REFUSAL), "{error:?}");
    });
}

/// A client that authenticates by certificate has no token to renew. If a change to users makes its request
/// fail, the request is retried.
#[test]
fn a_request_with_outdated_permissions_is_repeated() {
    with_server(&[], async |_| {
        let asked = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&asked);
        let server = refusing("3", OUTDATED, move || _ = count.fetch_add(1, Ordering::Relaxed)).await;
        let client = Client::open(&settings(&[&server])).await.unwrap();
        let error = client.put(put("a", "1")).await.unwrap_err();
        assert!(error.is(OUTDATED), "{error:?}");
        assert_eq!(asked.load(Ordering::Relaxed), 101);

        let token = Some("of somebody else".to_owned());
        let client = Client::open(&Settings { token, ..settings(&[&server]) }).await.unwrap();
        client.put(put("a", "1")).await.unwrap_err();
        assert_eq!(asked.load(Ordering::Relaxed), 102);
    });
}

#[test]
fn pages_are_requested_with_the_token() {
    run(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = Endpoint::parse(&listener.local_addr().unwrap().to_string(), false).unwrap();
        let answering = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                socket.read_buf(&mut request).await.unwrap();
            }
            socket.write_all(b"HTTP/1.0 200 OK\r\n\r\npage").await.unwrap();
            String::from_utf8(request).unwrap()
        };
        let with_token = Settings { token: Some("abc.7".to_owned()), ..Settings::default() };
        let (request, page) = tokio::join!(answering, fetch(&endpoint, &with_token, "/metrics"));
        assert_eq!(page.unwrap(), "page");
        assert!(request.contains("\r\nAuthorization: abc.7\r\n"), "{request}");

        let split = Settings { token: Some("a\r\nb: c".to_owned()), ..Settings::default() };
        let text = fetch(&endpoint, &split, "/metrics").await.unwrap_err().to_string();
        assert!(text.contains("token"), "{text}");
    });
}

const OUTDATED: &str = "etcdserver: revision of auth store is old";
const REFUSAL: &str = "etcdserver: rpc not supported for learner";

/// Starts a listener that refuses everything, like a learner, and signals requests.
async fn learner(asked: Arc<Notify>) -> String {
    refusing("9", REFUSAL, move || asked.notify_one()).await
}

/// Starts a server that refuses everything with this code and text.
async fn refusing(
    code: &'static str,
    text: &'static str,
    asked: impl Fn() + Clone + Send + 'static,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        loop {
            let (socket, _) = listener.accept().await.unwrap();
            tokio::spawn(refuse(socket, code, text, asked.clone()));
        }
    });
    address
}

async fn refuse(socket: TcpStream, code: &'static str, text: &'static str, asked: impl Fn()) {
    let Ok(mut connection) = h2::server::handshake(socket).await else { return };
    // Dropping a request would reset its stream.
    let mut requests = Vec::new();
    while let Some(Ok((request, mut answer))) = connection.accept().await {
        requests.push(request);
        let refusal = http::Response::builder()
            .header("content-type", "application/grpc")
            .header("grpc-status", code)
            .header("grpc-message", text);
        answer.send_response(refusal.body(()).unwrap(), true).unwrap();
        asked();
    }
}
