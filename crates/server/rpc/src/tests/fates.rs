//! A call that has written something never fails with an error that means "no effect".

use std::{sync::Arc, time::Duration};

use node::Error;
use prost::Message;
use proto::{
    etcdserverpb::{self as pb, request_op::Request},
    v3electionpb::CampaignRequest,
    v3lockpb::LockRequest,
};
use types::MemberId;

use super::{
    Harness,
    client::{Client, Inbox, Outcome, TIMEOUT, framed, soon},
    config, denied,
    fake::{self, Knobs},
    http::ask,
    member::Running,
};
use crate::{
    errors::{Code, Reason, Status},
    forward::{AskLeader, Asked, Forward, Repeat},
};

const PUT: &str = "/etcdserverpb.KV/Put";
const RANGE: &str = "/etcdserverpb.KV/Range";
const TXN: &str = "/etcdserverpb.KV/Txn";
const LOCK: &str = "/v3lockpb.Lock/Lock";
const CAMPAIGN: &str = "/v3electionpb.Election/Campaign";

fn outcome(status: &Status) -> Outcome {
    (status.code as i32, status.message.to_string())
}

fn put(key: &'static str, len: usize) -> pb::PutRequest {
    pb::PutRequest { key: key.into(), value: vec![1; len].into(), prev_kv: true, ..Default::default() }
}

fn get(key: &'static str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.into(), ..Default::default() }
}

async fn version(client: &Client, key: &'static str) -> i64 {
    let request = pb::RangeRequest { keys_only: true, ..get(key) };
    client.unary(RANGE, &request).await.message::<pb::RangeResponse>().kvs[0].version
}

#[tokio::test]
async fn a_write_without_memory_for_its_reply_is_not_refused() {
    let mut setup = config();
    // The overdraft is 512 KiB.
    setup.limits.bytes_in_flight_max = 4 << 20;
    let running = Running::start_with(setup);
    let client = running.client().await;
    for request in [put("medium", 300_000), put("large", 900_000), put("json", 900_000), put("read", 900_000)]
    {
        assert_eq!(client.unary(PUT, &request).await.outcome.0, 0);
    }
    // Each reader has its own connection, so that each gets the beginning of its reply.
    let mut unread = Vec::new();
    let refusal = loop {
        let reader = running.client().await;
        let (mut send, response) = reader.open(RANGE, &[]).await;
        send.send_data(framed(&get("read").encode_to_vec()), true).unwrap();
        let response = soon(response).await.unwrap();
        if response.headers().contains_key("grpc-status") {
            break response;
        }
        unread.push((reader, send, response));
        assert!(unread.len() < 100);
    };
    assert_eq!(super::client::outcome(refusal.headers()), outcome(&Status::over_budget()));
    assert_eq!(refusal.headers()["mainstay-fate"], "not-executed");

    let replaced: pb::PutResponse = client.unary(PUT, &put("medium", 1)).await.message();
    assert_eq!(replaced.prev_kv.unwrap().value.len(), 300_000, "the reply has overdrawn the budget");

    let lost = client.unary(PUT, &put("large", 1)).await;
    assert_eq!(lost.outcome, outcome(&Status::reply_lost()));
    assert!(!lost.headers.contains_key("mainstay-fate"));
    assert_eq!(version(&client, "large").await, 2);

    let body = r#"{"key":"anNvbg==","prev_kv":true}"#;
    let head = format!("host: h\r\nconnection: close\r\ncontent-length: {}", body.len());
    let (http, ..) = ask(running.port(), &format!("POST /v3/kv/put HTTP/1.1\r\n{head}\r\n\r\n{body}")).await;
    assert_eq!((http, version(&client, "json").await), (503, 2));

    let op = |request| pb::RequestOp { request: Some(request) };
    let mut txn =
        pb::TxnRequest { success: vec![op(Request::RequestRange(get("read")))], ..Default::default() };
    assert_eq!(client.unary(TXN, &txn).await.outcome, outcome(&Status::over_budget()), "it only reads");
    txn.success.push(op(Request::RequestPut(put("medium", 1))));
    let result = client.unary(TXN, &txn).await.outcome;
    assert!(result.0 == 0 || result == outcome(&Status::reply_lost()), "{result:?}");
    assert_eq!(version(&client, "medium").await, 3);

    drop((unread, refusal, client));
    running.stop().await;
}

#[tokio::test]
async fn a_lock_or_a_campaign_is_not_refused_after_its_first_write() {
    let harness = Harness::start(config());
    let client = harness.client().await;
    for error in [Error::TooManyRequests, Error::NoLeader] {
        let text = error.to_string();
        *harness.knobs.range_error.lock().unwrap() = Some(error);
        let lock = client.unary(LOCK, &LockRequest { name: "a".into(), lease: 7 }).await;
        let candidate = CampaignRequest { name: "b".into(), lease: 7, ..Default::default() };
        for (code, message) in [lock.outcome, client.unary(CAMPAIGN, &candidate).await.outcome] {
            assert!(code == 14 && !message.contains(&text), "{code}: {message}");
        }
    }
}

#[tokio::test]
async fn a_candidate_that_is_rejected_leaves_no_key() {
    let harness = Harness::start(config());
    *harness.knobs.range_error.lock().unwrap() = Some(denied());
    let candidate = CampaignRequest { name: "b".into(), lease: 7, ..Default::default() };
    let reply = harness.client().await.unary(CAMPAIGN, &candidate).await;
    assert_eq!(reply.outcome, (2, "etcdserver: permission denied".into()));
    let txns = harness.knobs.txns.lock().unwrap();
    assert!(matches!(txns[1].success[0].request, Some(Request::RequestDeleteRange(_))), "{txns:?}");
}

/// A leader whose first answers are lost, and which then says that the member is no learner.
struct Promoting(std::sync::Mutex<u32>);

impl AskLeader for Promoting {
    fn renew(&self, _: MemberId, _: i64) -> Asked<i64> {
        Box::pin(async { None })
    }

    fn time_to_live(&self, _: MemberId, _: pb::LeaseTimeToLiveRequest) -> Asked<pb::LeaseTimeToLiveResponse> {
        Box::pin(async { None })
    }

    fn promote(&self, _: MemberId, _: u64, _: Option<String>) -> Asked<Vec<pb::Member>> {
        let mut lost = self.0.lock().unwrap();
        let answer = (*lost == 0).then_some(Err(Reason::MemberNotLearner));
        *lost = lost.saturating_sub(1);
        Box::pin(async { answer })
    }
}

#[tokio::test]
async fn a_forwarded_promotion_is_not_refused_after_an_attempt_without_an_answer() {
    let member = fake::member(&Arc::new(Knobs::default()));
    for (lost, reason) in [(0, Reason::MemberNotLearner), (1, Reason::TimeoutConnectionLost)] {
        let forward =
            Forward { ask: Arc::new(Promoting(lost.into())), timeout: TIMEOUT, member_id: MemberId(1) };
        let own = async || Err(Error::NotLeader);
        let promote = |ask: &dyn AskLeader, leader| ask.promote(leader, 3, None);
        assert_eq!(forward.run(&member.summary, Repeat::Harmful, own, promote).await, Err(reason));
    }
}

/// Regression test: after a certain number of renewals, the end of a stream caused a panic.
#[tokio::test]
async fn a_stop_ends_keepalive_streams_with_a_status_after_any_number_of_renewals() {
    let harness = Harness::start(config());
    let client = harness.client().await;
    let mut streams = Vec::new();
    for renewals in 1..=64 {
        let (mut send, response) = client.open("/etcdserverpb.Lease/LeaseKeepAlive", &[]).await;
        let request = framed(&pb::LeaseKeepAliveRequest { id: 7 }.encode_to_vec());
        send.send_data(request.clone(), false).unwrap();
        let mut replies = Inbox::open(response).await;
        replies.next_bytes().await.unwrap();
        for _ in 1..renewals {
            send.send_data(request.clone(), false).unwrap();
            replies.next_bytes().await.unwrap();
        }
        streams.push((send, replies));
    }
    let server = harness.server;
    let stopped = tokio::task::spawn_blocking(move || server.shutdown(Duration::from_secs(5)));
    for (_, replies) in &mut streams {
        assert_eq!(replies.next_bytes().await, Err(outcome(&Reason::Stopped.status())));
    }
    drop((streams, client));
    stopped.await.unwrap();
}

/// etcd's Go client repeats every call after these two codes, at its next endpoint.
#[test]
fn only_a_write_without_effect_gets_a_code_after_which_it_is_repeated() {
    let is_repeated =
        |error: Error| matches!(Reason::from(error).status().code, Code::DeadlineExceeded | Code::Canceled);
    assert!(Error::Unproposed.has_no_effect() && is_repeated(Error::Unproposed));
    for error in [
        Error::Timeout,
        Error::TimeoutLeaderFailure,
        Error::TimeoutConnectionLost,
        Error::Stopped,
        Error::AppliedButRowsGone,
        Error::AppliedButSortTooLarge,
    ] {
        assert!(!is_repeated(error.clone()), "{error}");
    }
}

#[tokio::test]
async fn a_write_that_found_no_leader_gets_the_error_of_etcd() {
    let harness = Harness::start(config());
    let request = framed(&put("unproposed", 1).encode_to_vec());
    let reply = harness.client().await.call(PUT, &[("user-agent", "grpc-go/1.75.0")], request).await;
    assert_eq!(reply.outcome, (4, "context deadline exceeded".into()));
}

#[tokio::test]
async fn the_member_learns_the_deadline_of_a_write() {
    let harness = Harness::start(config());
    let client = harness.client().await;
    for (headers, has_deadline) in [(&[("grpc-timeout", "1H")][..], true), (&[], false)] {
        client.call(PUT, headers, framed(&put("k", 1).encode_to_vec())).await;
        assert_eq!(harness.knobs.last_caller.lock().unwrap().deadline.is_some(), has_deadline);
    }
}
