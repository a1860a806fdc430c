//! Tests spans as a collector receives them.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

use std::{
    sync::{Arc, mpsc::channel},
    time::{Duration, SystemTime},
};

use bytes::{BufMut, Bytes, BytesMut};
use telemetry::span::{Attribute, Parent, Scope, Span, SpanIds, Tracer, within};
use tokio::net::TcpListener;
use traces::{Exporter, Identity};

/// Starts a collector that accepts one request. Returns its address, and a function that waits for the
/// message.
fn collector() -> (String, impl FnOnce() -> (String, Bytes)) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (sender, received) = channel();
    let serve = async move {
        let (socket, _) = listener.accept().await.unwrap();
        let mut connection = h2::server::handshake(socket).await.unwrap();
        let (request, mut respond) = connection.accept().await.unwrap().unwrap();
        assert_eq!(request.headers()["tenant"], "shop");
        let path = request.uri().path().to_owned();
        let mut body = request.into_body();
        let read = async {
            let mut message = BytesMut::new();
            while let Some(part) = body.data().await {
                let part = part.unwrap();
                body.flow_control().release_capacity(part.len()).unwrap();
                message.put(part);
            }
            let head = http::Response::builder().header("content-type", "application/grpc").body(()).unwrap();
            let mut reply = respond.send_response(head, false).unwrap();
            reply.send_data(Bytes::from_static(&[0; 5]), false).unwrap();
            let mut trailers = http::HeaderMap::new();
            trailers.insert("grpc-status", http::HeaderValue::from_static("0"));
            reply.send_trailers(trailers).unwrap();
            sender.send((path, message.freeze())).unwrap();
            // The connection is driven until the client closes it.
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = read => {}
            _ = async { while connection.accept().await.is_some() {} } => {}
        }
    };
    std::thread::spawn(move || runtime.block_on(serve));
    (address, move || received.recv_timeout(Duration::from_secs(20)).unwrap())
}

fn span(scope: Scope, ids: SpanIds, parent: Parent, name: &str) -> Span {
    let now = SystemTime::now();
    Span {
        scope,
        ids,
        parent,
        name: name.into(),
        start: now,
        end: now + Duration::from_millis(3),
        attributes: vec![("key", Attribute::Text("k".into()))],
        events: vec![("Send raft proposal", now)],
        error: None,
    }
}

#[test]
fn spans_are_sent_to_the_collector() {
    let (address, request) = collector();
    let (tracer, finished) = Tracer::new(1_000_000);
    let tracer = Arc::new(tracer);
    let identity = Identity::new("etcd", "m1", |_| Some("tenant=shop".into()));
    let exporter = Exporter::start(&address, identity, Arc::clone(&tracer), finished).unwrap();
    let (ids, parent) = tracer.follow(None).unwrap();
    let (inner, outer) = within(ids);
    tracer.finish(span(Scope::Member, inner, outer, "put"));
    tracer.finish(span(Scope::Calls, ids, parent, "etcdserverpb.KV/Put"));
    exporter.close();
    let (path, message) = request();
    assert_eq!(path, "/opentelemetry.proto.collector.trace.v1.TraceService/Export");
    let contains = |part: &[u8]| message.windows(part.len()).any(|window| window == part);
    for text in
        ["service.instance.id", "m1", "etcd", "shop", "put", "etcdserverpb.KV/Put", "Send raft proposal"]
    {
        assert!(contains(text.as_bytes()), "{text}");
    }
    // Field 4 with eight bytes is the parent of the inner span.
    assert!(contains(&[&[0x22, 8][..], &ids.span].concat()));
}

#[test]
fn a_silent_collector_does_not_hold_up_the_end() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (tracer, finished) = Tracer::new(1_000_000);
    let tracer = Arc::new(tracer);
    let identity = Identity::new("etcd", "", |_| None);
    let address = listener.local_addr().unwrap().to_string();
    let exporter = Exporter::start(&address, identity, Arc::clone(&tracer), finished).unwrap();
    let (ids, parent) = tracer.follow(None).unwrap();
    // More than a batch, so that the first request is sent immediately.
    (0..600).for_each(|_| tracer.finish(span(Scope::Calls, ids, parent, "etcdserverpb.KV/Put")));
    let _connection = listener.accept().unwrap();
    exporter.close();
    assert!(Arc::strong_count(&tracer) > 1, "it has waited for the end of the thread that sends");
}

#[test]
fn an_address_without_a_port_is_refused() {
    let (tracer, finished) = Tracer::new(0);
    let identity = Identity::new("etcd", "", |_| None);
    let refused = Exporter::start("localhost", identity, Arc::new(tracer), finished).unwrap_err();
    assert_eq!(
        refused.to_string(),
        "\"localhost\" is not the address of a collector: HOST:PORT, dns:///HOST:PORT or unix:PATH"
    );
}
