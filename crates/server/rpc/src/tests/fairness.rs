//! A user's flood waits in that user's queue.

use std::sync::atomic::Ordering::SeqCst;

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb as pb;
use tokio::{task::JoinSet, time::timeout};

use super::{
    Harness,
    client::{Client, Inbox, Outcome, TIMEOUT, framed},
    config,
    flow::until,
    streams::{WATCH, create},
};

const PUT: &str = "/etcdserverpb.KV/Put";
const RANGE: &str = "/etcdserverpb.KV/Range";

fn put(key: &'static str, len: usize) -> Bytes {
    let request = pb::PutRequest { key: key.into(), value: vec![0; len].into(), ..Default::default() };
    framed(&request.encode_to_vec())
}

fn list(key: &'static str) -> Bytes {
    framed(&pb::RangeRequest { key: key.into(), range_end: "z".into(), ..Default::default() }.encode_to_vec())
}

/// Sends a request of the user `a` on each of four connections.
async fn flood(harness: &Harness, path: &'static str, request: &Bytes) -> JoinSet<Outcome> {
    let mut calls = JoinSet::new();
    for _ in 0..4 {
        let client = harness.client().await;
        let request = request.clone();
        calls.spawn(async move { call(&client, path, "of-a", request).await });
    }
    calls
}

async fn call(client: &Client, path: &str, token: &str, request: Bytes) -> Outcome {
    client.call(path, &[("token", token)], request).await.outcome
}

#[tokio::test]
async fn a_single_user_does_not_wait() {
    let harness = Harness::start(config());
    let _calls = flood(&harness, PUT, &put("hang", 600 << 10)).await;
    until(|| harness.knobs.hanging.load(SeqCst) == 4).await;
}

#[tokio::test]
async fn beside_others_a_user_has_one_large_request_in_the_member_and_the_rest_is_refused_in_the_end() {
    let harness = Harness::start(config());
    let client = harness.client().await;
    assert_eq!(call(&client, PUT, "of-b", put("b", 1)).await.0, 0);
    let mut puts = flood(&harness, PUT, &put("hang", 600 << 10)).await;
    until(|| harness.knobs.hanging.load(SeqCst) == 1).await;
    // The queue, which the puts keep alive, learns how large this user's lists are.
    assert_eq!(call(&client, RANGE, "of-a", list("rows:2000")).await.0, 0);
    let mut lists = flood(&harness, RANGE, &list("hang")).await;
    until(|| harness.knobs.hanging.load(SeqCst) == 2).await;
    assert_eq!(call(&client, PUT, "of-b", put("b", 600 << 10)).await.0, 0);
    assert_eq!(call(&client, RANGE, "of-b", list("rows:2000")).await.0, 0);
    for calls in [&mut puts, &mut lists] {
        for _ in 0..3 {
            let ended = timeout(TIMEOUT, calls.join_next()).await.expect("a waiting call is refused");
            assert_eq!(ended.unwrap().unwrap().1, "etcdserver: too many requests");
        }
    }
    assert_eq!(harness.knobs.hanging.load(SeqCst), 2);
    drop((puts, lists));
    assert_eq!(call(&client, PUT, "of-a", put("a", 600 << 10)).await.0, 0, "a call that ends makes room");
}

/// The user `a` sends these watch requests after a call of `other`, and reads 2,000 responses. Returns the most requests and
/// events that the thread has handled without looking at its other connections.
async fn longest_watch_burst(other: &str, requests: Bytes) -> u64 {
    let harness = Harness::start(config());
    harness.knobs.measures_bursts.store(true, SeqCst);
    let client = harness.client().await;
    assert_eq!(call(&client, PUT, other, put("b", 1)).await.0, 0);
    let (mut send, response) = client.open(WATCH, &[("token", "of-a")]).await;
    send.send_data(requests, false).unwrap();
    let mut inbox = Inbox::open(response).await;
    for _ in 0..2000 {
        inbox.next::<pb::WatchResponse>().await.unwrap();
    }
    harness.knobs.longest_watch_burst.load(SeqCst)
}

#[tokio::test]
async fn only_beside_others_do_events_and_new_watches_take_turns() {
    // A turn has 128 responses or 16 new watches, and a burst can span the end of one turn and the next.
    for (requests, turn) in [(create("1"), 128), (create("none").repeat(2000).into(), 16)] {
        let alone = longest_watch_burst("of-a", requests.clone()).await;
        let queued = longest_watch_burst("of-b", requests).await;
        assert!(queued < 3 * turn && 3 * turn < alone, "{alone} alone, {queued} beside another user");
    }
}
