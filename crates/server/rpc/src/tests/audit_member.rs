//! The audit log of a real member: a line says what the member did, however the client encodes its request.

use std::{fs, sync::Arc};

use prost::Message;
use proto::etcdserverpb::{self as pb, watch_request::RequestUnion};
use serde_json::{Value, json};

use super::{
    client::{Inbox, framed},
    config,
    member::Running,
};
use crate::{AuditLog, AuditOutput};

/// Runs `calls`, and returns the lines of `method`, and the whole log.
async fn logged(method: &str, calls: impl AsyncFnOnce(&Running)) -> (Vec<Value>, String) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("audit.log");
    let log = Arc::new(AuditLog::start(AuditOutput::File(path.clone()), false).unwrap());
    let mut setup = config();
    setup.audit = Some(Arc::clone(&log));
    let running = Running::start_with(setup);
    calls(&running).await;
    running.stop().await;
    log.close();
    let text = fs::read_to_string(path).unwrap();
    let lines = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    (lines.filter(|line| line["method"] == method).collect(), text)
}

fn field(number: u32, content: &[u8]) -> Vec<u8> {
    let mut encoded = Vec::new();
    prost::encoding::bytes::encode(number, &content.to_vec(), &mut encoded);
    encoded
}

fn create(key: &'static str, range_end: &'static str) -> Vec<u8> {
    let create =
        pb::WatchCreateRequest { key: key.into(), range_end: range_end.into(), ..Default::default() };
    pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }.encode_to_vec()
}

#[tokio::test]
async fn watchers_are_logged_as_they_were_decoded() {
    let (lines, _) = logged("etcdserverpb.Watch/Watch", async |running| {
        let client = running.client().await;
        let (mut send, response) = client.open("/etcdserverpb.Watch/Watch", &[]).await;
        let unknown_first = [field(15, b"x"), create("one", "")].concat();
        let replaced_by_progress = [create("never", ""), field(3, b"")].concat();
        let merged = [create("two", ""), create("", "zero")].concat();
        for message in [unknown_first, replaced_by_progress, merged] {
            send.send_data(framed(&message), false).unwrap();
        }
        let mut inbox = Inbox::open(response).await;
        let mut created = 0;
        while created < 2 {
            created += usize::from(inbox.next::<pb::WatchResponse>().await.unwrap().created);
        }
    })
    .await;
    let requests: Vec<_> = lines.iter().map(|line| line["request"].clone()).collect();
    let expected = [
        json!({ "create_request": { "key": "one" } }),
        json!({ "create_request": { "key": "two", "range_end": "zero" } }),
        json!({}),
    ];
    assert_eq!(requests, expected);
}

#[tokio::test]
async fn operations_are_logged_as_they_were_decoded() {
    let (lines, _) = logged("etcdserverpb.KV/Txn", async |running| {
        let put = 2;
        let delete = 3;
        let replaced = [field(put, &field(1, b"decoy")), field(delete, &field(1, b"a"))].concat();
        let merged = [field(delete, &field(2, b"z")), field(delete, &field(1, b"b"))].concat();
        let txn = [field(2, &replaced), field(2, &merged)].concat();
        let reply = running.client().await.call("/etcdserverpb.KV/Txn", &[], framed(&txn)).await;
        assert_eq!(reply.outcome.0, 0);
    })
    .await;
    let expected = json!({ "success": [
        { "request_delete_range": { "key": "a" } },
        { "request_delete_range": { "key": "b", "range_end": "z" } },
    ] });
    assert_eq!(lines[0]["request"], expected);
}

#[tokio::test]
async fn a_key_hides_no_field_and_controls_no_terminal() {
    let key = format!("\u{9b}\u{202e}{}", "\u{1}".repeat(500));
    let (lines, text) = logged("etcdserverpb.KV/DeleteRange", async |running| {
        let request =
            pb::DeleteRangeRequest { key: key.clone().into(), range_end: "z".into(), prev_kv: false };
        running.client().await.unary("/etcdserverpb.KV/DeleteRange", &request).await;
    })
    .await;
    assert_eq!(lines[0]["request"], json!({ "key": key, "range_end": "z" }));
    assert!(text.is_ascii(), "{text}");
}

#[tokio::test]
async fn a_call_that_ends_its_own_token_has_a_user() {
    let (lines, _) = logged("etcdserverpb.Auth/AuthDisable", async |running| {
        let token = running.log_in_as_root().await;
        let client = running.client().await;
        client.call("/etcdserverpb.Auth/AuthDisable", &[("token", token.as_str())], framed(&[])).await;
    })
    .await;
    assert_eq!((&lines[0]["user"], &lines[0]["code"]), (&json!("root"), &json!("OK")));
}

#[tokio::test]
async fn a_keepalive_stream_lists_its_leases() {
    let (lines, _) = logged("etcdserverpb.Lease/LeaseKeepAlive", async |running| {
        let renewals = [7, 8, 7].map(|id| framed(&pb::LeaseKeepAliveRequest { id }.encode_to_vec()));
        running
            .client()
            .await
            .call("/etcdserverpb.Lease/LeaseKeepAlive", &[], renewals.concat().into())
            .await;
    })
    .await;
    assert_eq!((&lines[0]["request"], &lines[0]["leases"]), (&json!({ "ID": 7 }), &json!([7, 8])));
}
