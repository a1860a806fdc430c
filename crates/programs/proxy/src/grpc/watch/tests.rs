//! Tests the hub against a small model of etcd. The model sends events in random order and in random pieces,
//! and breaks the stream.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use proptest::prelude::*;
use prost::Message;
use proto::{
    etcdserverpb::{
        ResponseHeader, WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest,
        WatchResponse, watch_request::RequestUnion,
    },
    mvccpb::{Event, KeyValue, event::EventType},
};
use serve::Code;
use tokio::sync::mpsc::UnboundedReceiver;

use super::{ClientId, Hub, Identity, Next, SessionId};
use crate::grpc::namespace::Namespace;

/// A write: its key, and whether it is a deletion. The first write has revision 2.
type Write = (u8, bool);

#[derive(Default)]
struct Etcd {
    writes: Vec<Write>,
    requests: Option<UnboundedReceiver<Bytes>>,
    /// By watch id: the request, and the next revision to send.
    watches: BTreeMap<i64, (WatchCreateRequest, i64)>,
    replies: VecDeque<WatchResponse>,
}

impl Etcd {
    fn revision(&self) -> i64 {
        self.writes.len() as i64 + 1
    }

    fn header(&self) -> Option<ResponseHeader> {
        Some(ResponseHeader { revision: self.revision(), ..Default::default() })
    }

    /// Reads the pending requests.
    fn read(&mut self) {
        while let Some(Ok(message)) = self.requests.as_mut().map(UnboundedReceiver::try_recv) {
            let request = WatchRequest::decode(message).expect("a request").request_union.expect("a kind");
            let reply = WatchResponse { header: self.header(), ..Default::default() };
            match request {
                RequestUnion::CreateRequest(create) => {
                    let next = match create.start_revision {
                        0 => self.revision() + 1,
                        start => start.max(2),
                    };
                    self.replies.push_back(WatchResponse {
                        watch_id: create.watch_id,
                        created: true,
                        ..reply
                    });
                    self.watches.insert(create.watch_id, (create, next));
                }
                RequestUnion::CancelRequest(cancel) => {
                    self.watches.remove(&cancel.watch_id);
                    self.replies.push_back(WatchResponse {
                        watch_id: cancel.watch_id,
                        canceled: true,
                        ..reply
                    });
                }
                RequestUnion::ProgressRequest(_) => {
                    while self.send_events(usize::MAX, 0) {}
                    self.replies.push_back(WatchResponse { watch_id: -1, ..reply });
                }
            }
        }
    }

    /// Sends at most `count` events to one watch that is behind. `choice` selects the watch.
    fn send_events(&mut self, count: usize, choice: usize) -> bool {
        let revision = self.revision();
        let header = self.header();
        let mut behind: Vec<_> = self.watches.iter_mut().filter(|(_, (_, next))| *next <= revision).collect();
        if behind.is_empty() {
            return false;
        }
        let at = choice % behind.len();
        let (id, (request, next)) = &mut behind[at];
        let mut events = Vec::new();
        while *next <= revision && events.len() < count {
            let (key, deletes) = self.writes[(*next - 2) as usize];
            if covers(request, key) {
                events.push(event(key, deletes, *next, request.prev_kv));
            }
            *next += 1;
        }
        if !events.is_empty() {
            self.replies.push_back(WatchResponse { header, watch_id: **id, events, ..Default::default() });
        }
        true
    }
}

fn covers(request: &WatchCreateRequest, key: u8) -> bool {
    match &request.range_end[..] {
        [] => request.key[..] == [key],
        end => request.key[..] <= [key][..] && [key][..] < *end,
    }
}

fn event(key: u8, deletes: bool, revision: i64, prev: bool) -> Event {
    let pair = |revision| KeyValue { key: vec![key].into(), mod_revision: revision, ..Default::default() };
    let kind = if deletes { EventType::Delete } else { EventType::Put };
    Event { r#type: kind.into(), kv: Some(pair(revision)), prev_kv: prev.then(|| pair(revision - 1)) }
}

/// A hub with one session, the model of etcd, and the replies that clients have received.
struct World {
    hub: Hub,
    etcd: Etcd,
    session: SessionId,
    clients: Vec<ClientId>,
    received: BTreeMap<(usize, i64), Vec<WatchResponse>>,
}

impl World {
    fn new(clients: usize) -> World {
        let mut hub = Hub::new(Namespace::default());
        let opened: Vec<_> = (0..clients).map(|_| hub.open(Identity::default())).collect();
        let session = opened[0].2.expect("the first opens the session");
        assert!(opened[1..].iter().all(|(.., begun)| begun.is_none()), "the others share it");
        let clients = opened.into_iter().map(|(id, ..)| id).collect();
        let mut world = World { hub, etcd: Etcd::default(), session, clients, received: BTreeMap::new() };
        world.connect();
        world
    }

    /// Breaks the stream to etcd, if there is one, and opens a new one.
    fn connect(&mut self) {
        self.hub.disconnected(self.session, None);
        let requests = self.hub.connect(self.session).expect("the session has clients");
        self.etcd.requests = Some(requests);
        self.etcd.watches.clear();
        self.etcd.replies.clear();
    }

    fn create(&mut self, client: usize, request: WatchCreateRequest) {
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(request)) };
        self.hub.ask(self.clients[client], request);
    }

    /// Passes some of etcd's replies to the hub.
    fn receive(&mut self, count: usize) {
        for _ in 0..count {
            let Some(reply) = self.etcd.replies.pop_front() else { return };
            self.hub.receive(self.session, reply.encode_to_vec().into()).expect("a reply");
        }
    }

    fn take(&mut self, client: usize) {
        while let Next::Reply(reply) = self.hub.take(self.clients[client]) {
            let reply = WatchResponse::decode(reply).expect("a reply");
            self.received.entry((client, reply.watch_id)).or_default().push(reply);
        }
    }

    /// Continues until no requests or replies are pending.
    fn settle(&mut self) {
        for _ in 0..1000 {
            self.etcd.read();
            let sent = self.etcd.send_events(usize::MAX, 0);
            let quiet = !sent && self.etcd.replies.is_empty();
            self.receive(usize::MAX);
            (0..self.clients.len()).for_each(|client| self.take(client));
            if quiet {
                return;
            }
        }
        panic!("no end");
    }

    fn events(&self, client: usize, watcher: i64) -> Vec<(u8, bool, i64)> {
        let replies = self.received.get(&(client, watcher)).into_iter().flatten();
        let plain = |event: &Event| {
            let pair = event.kv.as_ref().expect("a pair");
            (pair.key[0], event.r#type != i32::from(EventType::Put), pair.mod_revision)
        };
        replies.flat_map(|reply| &reply.events).map(plain).collect()
    }
}

fn watch(key: u8, end: u8, start: i64) -> WatchCreateRequest {
    let range_end = if end == 0 { Bytes::new() } else { vec![end].into() };
    WatchCreateRequest { key: vec![key].into(), range_end, start_revision: start, ..Default::default() }
}

#[test]
fn watchers_of_a_range_share_one_watch() {
    let mut world = World::new(3);
    for client in 0..3 {
        world.create(client, watch(1, 0, 0));
        world.settle();
        world.etcd.writes.push((1, false));
        world.settle();
    }
    assert_eq!(world.etcd.watches.len(), 1);
    assert_eq!(world.hub.coalesced(), 2);
    for client in 0..3 {
        let expected: Vec<_> = (client as i64 + 2..5).map(|revision| (1, false, revision)).collect();
        assert_eq!(world.events(client, 0), expected, "client {client}");
    }
    world.hub.close(world.clients[0]);
    world.hub.close(world.clients[1]);
    world.settle();
    assert_eq!((world.etcd.watches.len(), world.hub.coalesced()), (1, 0));
    world.hub.close(world.clients[2]);
    assert!(world.hub.connect(world.session).is_none(), "nobody needs the session");
}

#[test]
fn a_watcher_from_now_on_gets_nothing_older() {
    let mut world = World::new(2);
    world.create(0, watch(1, 0, 0));
    world.etcd.read();
    world.etcd.writes.push((1, false));
    // The first watch exists at etcd, but the proxy has not read the reply yet.
    world.create(1, watch(1, 0, 0));
    world.settle();
    assert_eq!((world.events(0, 0), world.events(1, 0)), (vec![(1, false, 2)], Vec::new()));
    assert_eq!(world.etcd.watches.len(), 1, "they share one all the same");
}

#[test]
fn ids_progress_and_cancels_are_etcds() {
    let mut world = World::new(1);
    let chosen = WatchCreateRequest { watch_id: 7, progress_notify: true, ..watch(1, 0, 0) };
    world.create(0, chosen.clone());
    world.create(0, chosen);
    world.settle();
    let refused = &world.received[&(0, -1)][0];
    assert!(refused.created && refused.canceled);
    assert_eq!(refused.cancel_reason, "mvcc: duplicate watch ID provided on the WatchStream");
    let ask = |request| WatchRequest { request_union: Some(request) };
    let client = world.clients[0];
    world.etcd.writes.push((1, false));
    world.hub.ask(client, ask(RequestUnion::ProgressRequest(WatchProgressRequest {})));
    world.settle();
    assert_eq!(world.received[&(0, -1)][1].header.map(|header| header.revision), Some(2));
    assert_eq!(world.events(0, 7), [(1, false, 2)], "told before the progress");
    // A progress notification that was not requested.
    let id = *world.etcd.watches.keys().next().expect("a watch");
    let header = world.etcd.header();
    world.etcd.replies.push_back(WatchResponse { header, watch_id: id, ..Default::default() });
    world.settle();
    let last = |world: &World| world.received[&(0, 7)].last().cloned().expect("a reply");
    assert!(last(&world).events.is_empty() && !last(&world).canceled);
    world.hub.ask(client, ask(RequestUnion::CancelRequest(WatchCancelRequest { watch_id: 7 })));
    world.settle();
    assert!(last(&world).canceled);
    assert!(world.etcd.watches.is_empty());
}

#[test]
fn refusals_and_compactions_are_reported() {
    let mut world = World::new(2);
    world.create(0, watch(1, 0, 1));
    world.create(1, watch(1, 0, 9));
    world.settle();
    // The second watcher joined the first one's watch or has its own; both are canceled.
    let ids: Vec<i64> = world.etcd.watches.keys().copied().collect();
    for watch_id in ids {
        let compacted = WatchResponse { watch_id, canceled: true, compact_revision: 5, ..Default::default() };
        world.etcd.watches.remove(&watch_id);
        world.etcd.replies.push_back(compacted);
    }
    world.settle();
    let last = world.received[&(0, 0)].last().expect("a reply");
    assert_eq!((last.canceled, last.compact_revision), (true, 5));
    assert_eq!(world.received[&(1, 0)].len(), 1, "it begins after what is compacted, and goes on");
    assert_eq!(world.etcd.watches.len(), 1);
    // The expired token is detected when the stream breaks.
    world.connect();
    let refused = WatchResponse {
        watch_id: -1,
        created: true,
        canceled: true,
        cancel_reason: "etcdserver: invalid auth token".into(),
        ..Default::default()
    };
    world.hub.receive(world.session, refused.encode_to_vec().into()).expect("a reply");
    let ended = world.hub.take(world.clients[1]);
    assert_eq!(ended, Next::Ended(Code::Unavailable, "etcdserver: invalid auth token".into()));
    // A new watch is refused at its first attempt.
    world.create(0, watch(2, 0, 0));
    world.hub.receive(world.session, refused.encode_to_vec().into()).expect("a reply");
    world.take(0);
    assert_eq!(
        world.received[&(0, -1)].last(),
        Some(&WatchResponse { header: Some(Default::default()), ..refused })
    );
}

#[test]
fn progress_waits_for_a_watch_that_is_created_again() {
    let mut world = World::new(1);
    world.create(0, watch(1, 0, 9));
    world.settle();
    let progress = RequestUnion::ProgressRequest(WatchProgressRequest {});
    world.hub.ask(world.clients[0], WatchRequest { request_union: Some(progress) });
    world.etcd.read();
    // The watch is canceled before the reply arrives, and another one replaces it.
    let watch_id = *world.etcd.watches.keys().next().expect("a watch");
    world.etcd.watches.remove(&watch_id);
    let canceled = WatchResponse { watch_id, canceled: true, compact_revision: 5, ..Default::default() };
    world.etcd.replies.push_front(canceled);
    world.receive(2);
    world.take(0);
    assert_eq!(world.received.get(&(0, -1)), None, "the answer is not about the new one");
    world.settle();
    assert_eq!(world.received[&(0, -1)].len(), 1);
}

#[test]
fn requests_of_a_client_that_does_not_read_wait() {
    let mut world = World::new(1);
    let client = world.clients[0];
    let chosen = WatchCreateRequest { watch_id: 7, ..watch(1, 0, 0) };
    let held_up = (0..100_000).any(|_| {
        world.create(0, chosen.clone());
        !world.hub.takes_requests(client)
    });
    assert!(held_up, "refusals wait without a bound");
    world.take(0);
    assert!(world.hub.takes_requests(client));
}

#[test]
fn the_queue_of_a_client_that_does_not_read_is_bounded() {
    let mut world = World::new(2);
    for client in 0..2 {
        world.create(client, watch(1, 0, 0));
    }
    world.settle();
    let large = |revision| {
        let mut event = event(1, false, revision, false);
        event.kv.as_mut().expect("a pair").value = vec![0; 1 << 20].into();
        event
    };
    for revision in 2..32 {
        world.etcd.writes.push((1, false));
        let id = *world.etcd.watches.keys().next().expect("a watch");
        let header = world.etcd.header();
        let reply =
            WatchResponse { header, watch_id: id, events: vec![large(revision)], ..Default::default() };
        world.etcd.watches.values_mut().for_each(|(_, next)| *next = revision + 1);
        world.hub.receive(world.session, reply.encode_to_vec().into()).expect("a reply");
        world.take(0);
    }
    assert_eq!(world.events(0, 0).len(), 30);
    let mut waiting = 0;
    while let Next::Reply(reply) = world.hub.take(world.clients[1]) {
        waiting += 1;
        let reply = WatchResponse::decode(reply).expect("a reply");
        world.received.entry((1, reply.watch_id)).or_default().push(reply);
    }
    assert!(waiting <= 5, "{waiting} replies of 1 MiB waited");
    world.settle();
    assert_eq!(world.events(1, 0), world.events(0, 0), "it gets the rest once it reads");
    assert_eq!(world.etcd.watches.len(), 1, "and shares the watch again");
}

#[derive(Clone, Debug)]
enum Step {
    Write(Write),
    Create { client: usize, key: u8, end: u8, back: i64, no_puts: bool, prev_kv: bool },
    Read,
    Send { count: usize, choice: usize },
    Receive(usize),
    Take(usize),
    Break,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (1..4_u8, any::<bool>()).prop_map(Step::Write),
        3 => (0..3_usize, 1..4_u8, 0..5_u8, -3..8_i64, any::<bool>(), any::<bool>()).prop_map(
            |(client, key, end, back, no_puts, prev_kv)| Step::Create { client, key, end, back, no_puts, prev_kv }
        ),
        4 => Just(Step::Read),
        6 => (1..4_usize, 0..8_usize).prop_map(|(count, choice)| Step::Send { count, choice }),
        6 => (1..5_usize).prop_map(Step::Receive),
        2 => (0..3_usize).prop_map(Step::Take),
        1 => Just(Step::Break),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

    /// Each watcher gets every event that it has requested exactly once and in order. This must not depend on
    /// shared sources or broken streams.
    #[test]
    fn watchers_get_each_event_once(steps in proptest::collection::vec(step(), 1..80)) {
        let mut world = World::new(3);
        let mut asked: Vec<Vec<WatchCreateRequest>> = vec![Vec::new(); 3];
        for step in steps {
            match step {
                Step::Write(write) => world.etcd.writes.push(write),
                Step::Create { client, key, end, back, no_puts, prev_kv } => {
                    let end = if end > key { end } else { 0 };
                    // One watch in eleven starts now. The others start up to seven revisions back or three ahead.
                    let start = if back == 0 { 0 } else { (world.etcd.revision() - back).max(1) };
                    let filters = if no_puts { vec![0] } else { Vec::new() };
                    let request = WatchCreateRequest { filters, prev_kv, ..watch(key, end, start) };
                    asked[client].push(request.clone());
                    world.create(client, request);
                }
                Step::Read => world.etcd.read(),
                Step::Send { count, choice } => drop(world.etcd.send_events(count, choice)),
                Step::Receive(count) => world.receive(count),
                Step::Take(client) => world.take(client),
                Step::Break => world.connect(),
            }
        }
        world.settle();
        for (client, requests) in asked.iter().enumerate() {
            for (id, request) in requests.iter().enumerate() {
                let replies = &world.received[&(client, id as i64)];
                prop_assert_eq!(replies.iter().filter(|reply| reply.created).count(), 1);
                prop_assert!(replies[0].created, "the first says that it exists");
                let start = match request.start_revision {
                    0 => replies[0].header.map_or(0, |header| header.revision) + 1,
                    start => start,
                };
                let writes = world.etcd.writes.iter().enumerate().map(|(at, write)| (write, at as i64 + 2));
                let wanted = writes.filter(|((key, deletes), revision)| {
                    *revision >= start && covers(request, *key) && (*deletes || request.filters.is_empty())
                });
                let wanted: Vec<_> = wanted.map(|((key, deletes), revision)| (*key, *deletes, revision)).collect();
                prop_assert_eq!(world.events(client, id as i64), wanted);
                let with_prev = replies.iter().flat_map(|reply| &reply.events).all(|e| e.prev_kv.is_some());
                prop_assert!(with_prev || !request.prev_kv);
            }
        }
        let ranges: std::collections::BTreeSet<_> =
            asked.iter().flatten().map(|request| (&request.key, &request.range_end, request.prev_kv)).collect();
        // After a last event for each watcher, there are no more sources than there were watchers.
        prop_assert!(world.etcd.watches.len() <= asked.iter().flatten().count().max(ranges.len()));
    }
}
