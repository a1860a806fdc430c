//! A user's flood waits in that user's queue.

use std::sync::atomic::Ordering::SeqCst;

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb as pb;
use tokio::{task::JoinSet, time::timeout};

use super::{
    Harness,
    client::{Client, Outcome, TIMEOUT, framed},
    config,
    flow::until,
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
