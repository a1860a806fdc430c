//! What a real member keeps for its callers counts towards the memory budget.

use bytes::Bytes;
use h2::SendStream;
use prost::Message;
use proto::etcdserverpb::{self as pb, watch_request::RequestUnion};

use super::{
    client::{Client, Inbox, framed, soon},
    config,
    member::Running,
};

const WATCH: &str = "/etcdserverpb.Watch/Watch";
const PUT: &str = "/etcdserverpb.KV/Put";
const RANGE: &str = "/etcdserverpb.KV/Range";
const BUDGET: usize = 1_000_000;
/// A tenth of the budget.
const LARGE: usize = 100_000;
const TOO_MANY_REQUESTS: i32 = 8;

fn start() -> Running {
    let mut setup = config();
    setup.limits.bytes_in_flight_max = BUDGET;
    Running::start_with(setup)
}

fn message(request: RequestUnion) -> Bytes {
    framed(&pb::WatchRequest { request_union: Some(request) }.encode_to_vec())
}

fn create(key_len: usize, start_revision: i64) -> Bytes {
    let create =
        pb::WatchCreateRequest { key: vec![b'k'; key_len].into(), start_revision, ..Default::default() };
    message(RequestUnion::CreateRequest(create))
}

fn put(value_len: usize) -> Bytes {
    framed(
        &pb::PutRequest { key: "k".into(), value: vec![1; value_len].into(), ..Default::default() }
            .encode_to_vec(),
    )
}

struct Stream {
    send: SendStream<Bytes>,
    inbox: Inbox,
}

impl Stream {
    /// Opens a stream with a small watcher.
    async fn open(client: &Client) -> Stream {
        let (mut send, response) = client.open(WATCH, &[]).await;
        send.send_data(create(2, 0), false).unwrap();
        let mut inbox = Inbox::open(response).await;
        assert!(!inbox.next::<pb::WatchResponse>().await.unwrap().canceled);
        Stream { send, inbox }
    }

    async fn ask(&mut self, request: Bytes) -> pb::WatchResponse {
        self.send.send_data(request, false).unwrap();
        self.inbox.next().await.unwrap()
    }

    /// Creates large watchers until one is refused, and returns their number.
    async fn fill(&mut self) -> usize {
        for count in 0..BUDGET / LARGE {
            let answer = self.ask(create(LARGE, 0)).await;
            if answer.canceled {
                assert!(answer.cancel_reason.ends_with("etcdserver: too many requests"), "{answer:?}");
                return count;
            }
        }
        panic!("no watcher was refused");
    }
}

#[tokio::test]
async fn watchers_leave_memory_to_other_connections_and_calls() {
    let running = start();
    let greedy = running.client().await;
    let other = running.client().await;
    let mut first = Stream::open(&greedy).await;
    assert_eq!(first.fill().await, 3);
    assert_eq!(Stream::open(&greedy).await.fill().await, 0, "the limit is that of the connection");
    let mut second = Stream::open(&other).await;
    assert_eq!(second.fill().await, 1);
    assert_eq!(other.call(PUT, &[], put(2 * LARGE)).await.outcome.0, 0);

    for watch_id in 1..=3 {
        let cancel = message(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id }));
        assert!(first.ask(cancel).await.canceled);
    }
    assert_eq!(second.fill().await, 2, "a cancelled watcher is not charged");
    drop(second);
    soon(async { while first.ask(create(2 * LARGE, 0)).await.canceled {} }).await;
    drop((first, greedy, other));
    running.stop().await;
}

#[tokio::test]
async fn a_request_is_charged_while_it_waits_for_its_token_without_its_caller() {
    let running = start();
    let token = running.log_in_as_root().await;
    let client = running.client().await;
    let invented = [("token", "invented.40"), ("grpc-timeout", "20m")];
    let mut calls = 0;
    while client.call(PUT, &invented, put(LARGE)).await.outcome.0 != TOO_MANY_REQUESTS {
        calls += 1;
        assert!(calls < 100, "the requests of callers that have left are not charged");
    }
    // Once the log has passed their index, the requests are refused and their memory is free.
    let root = [("token", token.as_str())];
    for _ in 0..40 {
        assert_eq!(client.call(PUT, &root, put(1)).await.outcome.0, 0);
    }
    assert_eq!(client.call(PUT, &root, put(5 * LARGE)).await.outcome.0, 0);
    drop(client);
    running.stop().await;
}

#[tokio::test]
async fn unread_watch_responses_are_charged_but_shared_ones_only_once() {
    let running = start();
    let writer = running.client().await;
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(1000).initial_connection_window_size(1 << 20);
    let slow = running.client_with(builder).await;
    let open = async || {
        let (mut send, response) = slow.open(WATCH, &[]).await;
        send.send_data(create(1, 0), false).unwrap();
        let mut inbox = Inbox::open(response).await;
        assert!(!inbox.next::<pb::WatchResponse>().await.unwrap().canceled);
        Stream { send, inbox }
    };
    let mut sharing = Vec::new();
    for _ in 0..20 {
        sharing.push(open().await);
    }
    assert_eq!(writer.call(PUT, &[], put(LARGE)).await.outcome.0, 0);
    for mut stream in sharing {
        assert_eq!(stream.inbox.next::<pb::WatchResponse>().await.unwrap().events.len(), 1);
    }

    // Together these revisions exceed the budget.
    let mut blocked = open().await;
    for _ in 0..=BUDGET / LARGE {
        assert_eq!(writer.call(PUT, &[], put(LARGE)).await.outcome.0, 0, "other calls keep their reserve");
    }
    assert!(blocked.inbox.next::<pb::WatchResponse>().await.is_err());
    drop((blocked, writer, slow));
    running.stop().await;
}

#[tokio::test]
async fn a_long_value_is_charged_in_full_while_its_reply_is_not_read() {
    let running = start();
    let writer = running.client().await;
    assert_eq!(writer.call(PUT, &[], put(4 * LARGE)).await.outcome.0, 0);
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(1000);
    let slow = running.client_with(builder).await;
    let range = framed(&pb::RangeRequest { key: "k".into(), ..Default::default() }.encode_to_vec());
    let (mut send, response) = slow.open(RANGE, &[]).await;
    send.send_data(range.clone(), true).unwrap();
    let mut unread = Inbox::open(response).await;
    assert_eq!(slow.call(RANGE, &[], range).await.outcome.0, TOO_MANY_REQUESTS);
    assert_eq!(unread.next::<pb::RangeResponse>().await.unwrap().kvs[0].value.len(), 4 * LARGE);
    drop((send, unread, writer, slow));
    running.stop().await;
}
