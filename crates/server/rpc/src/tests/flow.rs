//! Deadlines, cancellation, flow control and limits.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use prost::Message;
use proto::etcdserverpb::{self as pb, watch_request::RequestUnion};

use super::{
    Harness,
    client::{Client, Inbox, TIMEOUT, collect, framed, soon},
    config,
};

const PUT: &str = "/etcdserverpb.KV/Put";
const RANGE: &str = "/etcdserverpb.KV/Range";
const SNAPSHOT: &str = "/etcdserverpb.Maintenance/Snapshot";
const WATCH: &str = "/etcdserverpb.Watch/Watch";

fn range(key: &str) -> bytes::Bytes {
    framed(&pb::RangeRequest { key: key.as_bytes().to_vec().into(), ..Default::default() }.encode_to_vec())
}

/// Waits until a condition holds.
pub(super) async fn until(mut holds: impl FnMut() -> bool) {
    let wait = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, wait).await.expect("the condition becomes true in time");
}

#[tokio::test]
async fn deadlines_end_calls() {
    let harness = Harness::start(config());
    let client = harness.client().await;
    for path in [PUT, RANGE] {
        let reply = client.call(path, &[("grpc-timeout", "30m")], range("hang")).await;
        assert_eq!(reply.outcome, (4, "context deadline exceeded".into()));
    }
    // The same while the request is incomplete.
    let (_send, response) = client.open(PUT, &[("grpc-timeout", "30m")]).await;
    assert_eq!(collect(soon(response).await.unwrap()).await.outcome.0, 4);
    assert_eq!(harness.knobs.abandoned.load(SeqCst), 2);
}

#[tokio::test]
async fn canceled_calls_are_abandoned() {
    let harness = Harness::start(config());
    let client = harness.client().await;
    let (mut send, response) = client.open(RANGE, &[]).await;
    send.send_data(range("hang"), true).unwrap();
    until(|| harness.knobs.hanging.load(SeqCst) == 1).await;
    send.send_reset(h2::Reason::CANCEL);
    drop(response);
    until(|| harness.knobs.abandoned.load(SeqCst) == 1).await;
    // Closing a connection cancels its calls.
    let (mut send, response) = client.open(RANGE, &[]).await;
    send.send_data(range("hang"), true).unwrap();
    until(|| harness.knobs.hanging.load(SeqCst) == 2).await;
    drop((send, response, client));
    until(|| harness.knobs.abandoned.load(SeqCst) == 2).await;
}

#[tokio::test]
async fn large_ranges_fit_small_windows() {
    let harness = Harness::start(config());
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(10_000).initial_connection_window_size(70_000);
    let client = Client::tcp(harness.port(0), builder).await;
    for rows in [0, 1, 15, 16, 17, 63, 64, 65, 5000] {
        let reply = client.call(RANGE, &[], range(&format!("rows:{rows}"))).await;
        let response: pb::RangeResponse = reply.message();
        assert_eq!(response.kvs.len(), rows);
        assert!(response.kvs.iter().all(|kv| kv.value.len() == 1000));
    }
}

#[tokio::test]
async fn a_client_that_does_not_read_gets_no_further_pieces() {
    let mut config = config();
    config.limits.reader_timeout = Duration::from_millis(200);
    let harness = Harness::start(config);
    let client = harness.client().await;
    let (mut send, response) = client.open(RANGE, &[]).await;
    send.send_data(range("rows:5000"), true).unwrap();
    // The client's window allows 64 KiB. Then the deadline expires, which the server can only report with a reset.
    let mut body = soon(response).await.unwrap().into_body();
    let mut got = 0;
    let error = loop {
        match soon(body.data()).await {
            Some(Ok(chunk)) => got += chunk.len(),
            Some(Err(error)) => break error,
            None => panic!("the message is not complete"),
        }
    };
    assert_eq!(got, 65_535);
    assert_eq!(error.reason(), Some(h2::Reason::INTERNAL_ERROR));
}

/// Clients enforce deadlines by their own clocks, which may be slightly behind.
#[tokio::test]
async fn a_reply_that_has_begun_is_completed_after_the_deadline() {
    let harness = Harness::start(config());
    let client = harness.client().await;
    let (mut send, response) = client.open(RANGE, &[("grpc-timeout", "500m")]).await;
    let deadline = tokio::time::Instant::now() + Duration::from_millis(500);
    send.send_data(range("rows:500"), true).unwrap();
    let mut body = soon(response).await.unwrap().into_body();
    let mut got = soon(body.data()).await.unwrap().unwrap().len();
    tokio::time::sleep_until(deadline + Duration::from_millis(50)).await;
    body.flow_control().release_capacity(got).unwrap();
    while let Some(chunk) = soon(body.data()).await {
        let len = chunk.unwrap().len();
        got += len;
        body.flow_control().release_capacity(len).unwrap();
    }
    assert!(got > 500_000, "{got}");
    assert_eq!(soon(body.trailers()).await.unwrap().unwrap()["grpc-status"], "0");
}

/// The call is aborted even if it has no deadline, because the data is kept in memory for the client.
#[tokio::test]
async fn a_client_that_stops_reading_a_large_range_loses_the_call() {
    let mut config = config();
    config.limits.reader_timeout = Duration::from_millis(200);
    let harness = Harness::start(config);
    let client = harness.client().await;
    let list = range("rows:5000");
    let calls = [(RANGE, list.clone()), ("/etcdserverpb.KV/RangeStream", list), (SNAPSHOT, framed(&[]))];
    for (path, request) in calls {
        let (mut send, response) = client.open(path, &[]).await;
        let begun = std::time::Instant::now();
        send.send_data(request, true).unwrap();
        let mut body = soon(response).await.unwrap().into_body();
        // The window stays closed. The server cannot distinguish this from a client that does not read.
        let error = loop {
            match soon(body.data()).await {
                Some(Ok(_)) => {}
                Some(Err(error)) => break error,
                None => panic!("the message is not complete"),
            }
        };
        assert_eq!(error.reason(), Some(h2::Reason::INTERNAL_ERROR), "{path}");
        assert!(path != SNAPSHOT || begun.elapsed() >= Duration::from_secs(2));
    }
    // A slow client is served as long as it continues to read.
    let (mut send, response) = client.open(RANGE, &[]).await;
    send.send_data(range("rows:500"), true).unwrap();
    let mut body = soon(response).await.unwrap().into_body();
    let mut got = 0;
    while let Some(chunk) = soon(body.data()).await {
        let len = chunk.unwrap().len();
        got += len;
        body.flow_control().release_capacity(len).unwrap();
    }
    assert!(got > 500_000);
}

/// Small replies are kept in memory for their clients too.
#[tokio::test]
async fn a_client_that_reads_no_reply_loses_the_call() {
    let mut config = config();
    config.limits.reader_timeout = Duration::from_millis(50);
    let harness = Harness::start(config);
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(0);
    let client = Client::tcp(harness.port(0), builder).await;
    for path in [RANGE, PUT] {
        let (mut send, response) = client.open(path, &[]).await;
        send.send_data(range("rows:1"), true).unwrap();
        let reply = soon(collect(soon(response).await.unwrap())).await;
        assert_eq!(reply.outcome, (14, "etcdserver: request timed out".into()), "{path}");
    }
}

/// Otherwise, a few incomplete messages could occupy the whole budget.
#[tokio::test]
async fn a_message_must_be_finished_in_time() {
    let mut config = config();
    config.limits.bytes_in_flight_max = 15_000;
    config.limits.sender_timeout = Duration::from_millis(100);
    let harness = Harness::start(config);
    let client = harness.client().await;
    let create = pb::WatchCreateRequest { key: "k".into(), ..Default::default() };
    let mut create =
        pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }.encode_to_vec();
    // An unknown field, because a long key would be charged for the life of its watcher.
    prost::encoding::bytes::encode(15, &vec![0; 6_000], &mut create);
    let create = framed(&create);
    // A watch may be idle between its requests, and keeps no memory for the last one.
    let (mut watch, response) = client.open(WATCH, &[]).await;
    watch.send_data(create.clone(), false).unwrap();
    let mut inbox = Inbox::open(response).await;
    assert!(inbox.next::<pb::WatchResponse>().await.unwrap().created);
    let put = pb::PutRequest { key: "a".into(), value: vec![1; 10_000].into(), ..Default::default() };
    let put = framed(&put.encode_to_vec());
    for (path, message) in [(PUT, &put), (WATCH, &create)] {
        let (mut send, response) = client.open(path, &[]).await;
        send.send_data(message.slice(..message.len() - 1), false).unwrap();
        let reply = soon(collect(soon(response).await.unwrap())).await;
        let late = (4, "the request message was not finished in time".into());
        assert_eq!(reply.outcome, late, "{path}");
        assert_eq!(client.call(PUT, &[], put.clone()).await.outcome.0, 0);
    }
    watch.send_data(create, false).unwrap();
    assert!(inbox.next::<pb::WatchResponse>().await.unwrap().created);
}

/// Each open call takes memory. If a call has only one request, clients send it together with the headers,
/// but a stream may be idle at first: Go's client opens its keepalive stream long before using it.
#[tokio::test]
async fn a_single_request_must_begin_in_time() {
    let mut config = config();
    config.limits.sender_timeout = Duration::from_millis(50);
    let harness = Harness::start(config);
    let client = harness.client().await;
    let (mut watch, watching) = client.open(WATCH, &[]).await;
    for path in [PUT, SNAPSHOT] {
        let (_send, response) = client.open(path, &[]).await;
        let reply = soon(collect(soon(response).await.unwrap())).await;
        let late = (4, "the request message was not finished in time".into());
        assert_eq!(reply.outcome, late, "{path}");
    }
    let create = pb::WatchCreateRequest { key: "k".into(), ..Default::default() };
    let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    watch.send_data(framed(&create.encode_to_vec()), false).unwrap();
    let mut inbox = Inbox::open(watching).await;
    assert!(inbox.next::<pb::WatchResponse>().await.unwrap().created);
}

#[tokio::test]
async fn a_failure_in_the_middle_of_a_message_resets() {
    let harness = Harness::start(config());
    let client = harness.client().await;
    let (mut send, response) = client.open(RANGE, &[]).await;
    send.send_data(range("broken"), true).unwrap();
    let mut inbox = Inbox::open(response).await;
    let (code, text) = inbox.next::<pb::RangeResponse>().await.unwrap_err();
    assert_eq!(code, -1);
    assert!(text.contains("internal error"), "{text}");
}

#[tokio::test]
async fn the_memory_budget_refuses() {
    let mut config = config();
    config.limits.bytes_in_flight_max = 150_000;
    let harness = Harness::start(config);
    let client = harness.client().await;
    let big = pb::PutRequest { key: "a".into(), value: vec![1; 200_000].into(), ..Default::default() };
    let (mut send, response) = client.open(PUT, &[]).await;
    send.reserve_capacity(300_000);
    send.send_data(framed(&big.encode_to_vec()), true).unwrap();
    let refused = (8, "etcdserver: too many requests".to_owned());
    assert_eq!(collect(soon(response).await.unwrap()).await.outcome, refused);
    assert_eq!(client.call(RANGE, &[], range("rows:500")).await.outcome, refused);
    assert_eq!(client.call(RANGE, &[], range("rows:10")).await.outcome.0, 0);
    // Requests count as they arrive, with the size of the received part.
    let mut halves = Vec::new();
    for _ in 0..8 {
        let (mut send, response) = client.open(PUT, &[]).await;
        send.send_data(framed(&big.encode_to_vec()).slice(..20_000), false).unwrap();
        halves.push((send, Box::pin(response)));
    }
    let responses = halves.iter_mut().map(|(_, response)| response);
    let (first, ..) = soon(futures_util::future::select_all(responses)).await;
    assert_eq!(collect(first.unwrap()).await.outcome, refused);
}

/// Small replies count too, because a client may leave many of them unread.
#[tokio::test]
async fn the_memory_budget_counts_small_replies() {
    let mut config = config();
    config.limits.bytes_in_flight_max = 150_000;
    let harness = Harness::start(config);
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(0);
    let client = Client::tcp(harness.port(0), builder).await;
    let mut waiting = Vec::new();
    let refused = loop {
        assert!(waiting.len() < 1000, "every reply is made");
        let (mut send, response) = client.open(RANGE, &[]).await;
        send.send_data(range("rows:10"), true).unwrap();
        let response = soon(response).await.unwrap();
        if response.headers().contains_key("grpc-status") {
            break response;
        }
        waiting.push((send, response));
    };
    assert_eq!(refused.headers()["grpc-status"], "8");
    assert!((10..16).contains(&waiting.len()), "{} replies of 10 KB", waiting.len());
}

/// Calls that have only begun count too: each keeps a copy of its token, although a client sends the token
/// only once per connection.
#[tokio::test]
async fn the_memory_budget_counts_open_calls() {
    let mut config = config();
    config.limits.bytes_in_flight_max = 150_000;
    let harness = Harness::start(config);
    let client = harness.client().await;
    let token = "t".repeat(3_900);
    let mut open = Vec::new();
    for _ in 0..50 {
        let (send, response) = client.open(PUT, &[("token", token.as_str())]).await;
        open.push((send, Box::pin(response)));
    }
    let responses = open.iter_mut().map(|(_, response)| response);
    let (first, ..) = soon(futures_util::future::select_all(responses)).await;
    let refused = (8, "etcdserver: too many requests".to_owned());
    assert_eq!(collect(first.unwrap()).await.outcome, refused);
    drop(open);
    // All memory is released once the server has noticed the end of the calls.
    soon(async { while client.call(RANGE, &[], range("rows:10")).await.outcome.0 != 0 {} }).await;
}

/// An idle stream never times out, so its client could lock out other clients indefinitely.
#[tokio::test]
async fn silent_streams_of_one_connection_leave_memory_to_others() {
    let mut config = config();
    config.limits.bytes_in_flight_max = 60_000;
    let harness = Harness::start(config);
    let client = harness.client().await;
    let other = harness.client().await;
    let mut silent = Vec::new();
    for _ in 0..50 {
        let (send, response) = client.open(WATCH, &[]).await;
        silent.push((send, Box::pin(response)));
    }
    let responses = silent.iter_mut().map(|(_, response)| response);
    let (first, ..) = soon(futures_util::future::select_all(responses)).await;
    let refused = (8, "etcdserver: too many requests".to_owned());
    assert_eq!(collect(first.unwrap()).await.outcome, refused);
    assert_eq!(other.call(RANGE, &[], range("rows:10")).await.outcome.0, 0);
}

/// While a client reads a snapshot, the budget is charged for the whole block that contains the current piece.
#[tokio::test]
async fn the_memory_budget_counts_snapshots_to_their_end() {
    let mut config = config();
    config.limits.bytes_in_flight_max = 3 << 20;
    let harness = Harness::start(config);
    let client = harness.client().await;
    let (mut send, response) = client.open(SNAPSHOT, &[]).await;
    send.send_data(framed(&[]), true).unwrap();
    let mut body = soon(response).await.unwrap().into_body();
    let mut got = 0;
    while got < 65_535 {
        got += soon(body.data()).await.unwrap().unwrap().len();
    }
    let refused = client.call(SNAPSHOT, &[], framed(&[])).await;
    assert_eq!(refused.outcome, (8, "etcdserver: too many requests".to_owned()));
}

#[tokio::test]
async fn streams_per_connection_are_bounded_when_asked() {
    let mut config = config();
    config.limits.streams_max = 3;
    let harness = Harness::start(config);
    let client = harness.client().await;
    let mut open = Vec::new();
    for _ in 0..3 {
        let (mut send, response) = client.open(RANGE, &[]).await;
        send.send_data(range("hang"), true).unwrap();
        open.push((send, response));
    }
    until(|| harness.knobs.hanging.load(SeqCst) == 3).await;
    let (mut send, response) = client.open(RANGE, &[]).await;
    send.send_data(range("rows:1"), true).unwrap();
    drop(open.pop());
    assert_eq!(collect(soon(response).await.unwrap()).await.outcome.0, 0);
}

#[tokio::test]
async fn connections_wait_for_a_place() {
    let mut config = config();
    config.limits.connections_max = 1;
    let harness = Harness::start(config);
    let first = harness.client().await;
    assert_eq!(first.call(RANGE, &[], range("rows:1")).await.outcome.0, 0);
    let second = harness.client().await;
    let (mut send, response) = second.open(RANGE, &[]).await;
    send.send_data(range("rows:1"), true).unwrap();
    let mut response = Box::pin(response);
    tokio::time::timeout(Duration::from_millis(50), &mut response).await.expect_err("no place yet");
    drop(first);
    assert_eq!(collect(soon(response).await.unwrap()).await.outcome.0, 0);
}
