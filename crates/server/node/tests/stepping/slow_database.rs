//! A database whose commits are slow or never end, while the log works.

use std::{pin::pin, sync::Arc, time::Instant};

use consensus::{Message, MessageKind};
use node::{Caller, Config, Outage, PeerInput, Standing, stepping::Part};
use prost::Message as _;
use proto::etcdserverpb::{InternalRaftRequest, PutRequest, RequestOp, TxnRequest, request_op::Request};
use types::raft::Entry;
use vfs::SimDisk;

use crate::stepping::{Delay, FakePeers, World, answer, config, poll};

const WITHOUT_BACKEND: [Part; 4] = [Part::Log, Part::Segments, Part::Side, Part::Reader];
const BUDGET: u64 = 25_000;

/// A leader whose database has everything.
fn leader(config: Config) -> World {
    let peers = FakePeers(Arc::default(), Some(Instant::now()), Delay::default(), Arc::default());
    let mut world = World::with(config, peers, SimDisk::new());
    world.lead();
    world
}

fn put(key: &str, bytes: usize) -> PutRequest {
    PutRequest { key: key.to_owned().into(), value: vec![b'v'; bytes].into(), ..PutRequest::default() }
}

fn entry(request: InternalRaftRequest) -> Entry {
    Entry { data: request.encode_to_vec().into(), ..Entry::default() }
}

/// An entry that takes two fifths of [`BUDGET`].
fn large_put(key: &str) -> Entry {
    entry(InternalRaftRequest { put: Some(put(key, 10_000)), ..Default::default() })
}

/// A message from the first of the other members.
fn from_other(world: &World, kind: MessageKind, term: u64) -> Message {
    let from = world.peers.0.lock().unwrap().1[0].id.0;
    Message { kind, from, to: world.own(), term, ..Message::default() }
}

fn receive(world: &World, message: Message) {
    world.member.handle().peer_input(PeerInput::Messages(vec![message]));
}

/// The milliseconds after which a hung commit has made the member unable to serve, and after which it has handed over.
fn hang(world: &mut World, millis: u64) -> (Option<u64>, Option<u64>) {
    let port = world.member.handle().port();
    let mut call = pin!(port.put(Caller::default(), put("k", 1)));
    assert!(poll(&port, &mut call).is_none());
    let (mut out_at, mut handed_over_at) = (None, None);
    for at in (0..millis).step_by(100) {
        world.settle_parts(&WITHOUT_BACKEND, &mut |message| {
            handed_over_at = handed_over_at.or((message.kind == MessageKind::TimeoutNow).then_some(at));
            answer(message)
        });
        let handle = world.member.handle();
        let is_out = handle.summary().outages().current() == Some(Outage::StalledDisk);
        assert_eq!(handle.summary().disk_stalled().is_some(), is_out);
        out_at = out_at.or(is_out.then_some(at));
        world.wait(100);
    }
    (out_at, handed_over_at)
}

fn recover(world: &mut World) {
    for _ in 0..2 {
        world.settle();
        world.wait(100);
    }
    let handle = world.member.handle();
    assert_eq!((handle.summary().outages().current(), handle.summary().disk_stalled()), (None, None));
}

#[test]
fn a_leader_with_a_hung_database_cannot_serve_and_hands_over() {
    let mut world = leader(config());
    assert_eq!(hang(&mut world, 9000), (Some(7100), Some(7100)));
    recover(&mut world);
}

#[test]
fn a_quorum_of_slow_databases_serves_until_one_is_hung() {
    let mut world = leader(config());
    *world.peers.3.lock().unwrap() = Some(Standing { priority: 0, quorum_round_trip: None, is_fit: false });
    for _ in 0..3 {
        assert_eq!(hang(&mut world, 14_000), (None, None));
        recover(&mut world);
    }
    assert_eq!(hang(&mut world, 20_000), (Some(15_100), None));
    recover(&mut world);
}

#[test]
fn a_lone_member_reports_a_hung_database_but_not_its_own_pause() {
    let mut world = leader(Config { initial_cluster: "a=http://a:2380".into(), ..config() });
    assert_eq!(hang(&mut world, 1000), (None, None));
    world.wait(60_000);
    assert_eq!(hang(&mut world, 20_000), (Some(14_100), None));
    recover(&mut world);
}

/// The second case has no quorum for entries, so nothing is applied.
#[test]
fn forwarded_writes_wait_within_the_budget_of_the_leader() {
    for is_committed in [true, false] {
        let mut world = leader(Config { unflushed_bytes_max: BUDGET, ..config() });
        let before = world.member.figures().unwrap();
        for number in 1001..=1010 {
            let proposal = from_other(&world, MessageKind::Propose, before.term);
            receive(&world, Message { index: number, entries: vec![large_put("k")], ..proposal });
            // This must not close the numbers of the proposals that wait.
            let response = from_other(&world, MessageKind::HeartbeatResp, before.term);
            receive(&world, Message { index: number, ..response });
            world.settle_parts(&WITHOUT_BACKEND, &mut |message| {
                answer(message).filter(|_| is_committed || message.kind != MessageKind::Append)
            });
        }
        assert_eq!(world.member.figures().unwrap().last_index, before.last_index + 3);
        for _ in 0..10 {
            world.wait(100);
            world.settle();
        }
        assert_eq!(world.member.figures().unwrap().revision, before.revision + 10);
    }
}

#[test]
fn a_follower_takes_no_entries_beyond_its_budget() {
    let config = Config { unflushed_bytes_max: BUDGET, ..config() };
    let mut world = World::with(config, FakePeers::default(), SimDisk::new());
    world.follow(2);
    let first = world.member.figures().unwrap().last_index;
    let append = |world: &mut World, parts: &[Part]| {
        let index = world.member.figures().unwrap().last_index;
        let entries = vec![Entry { index: index + 1, term: 2, ..large_put("k") }];
        let log_term = if index == first { 1 } else { 2 };
        let append = from_other(world, MessageKind::Append, 2);
        receive(world, Message { index, log_term, entries, commit: index + 1, ..append });
        world.settle_parts(parts, &mut |_| None);
        world.member.figures().unwrap().last_index - first
    };
    assert_eq!([(); 5].map(|()| append(&mut world, &WITHOUT_BACKEND)), [1, 2, 3, 3, 3]);
    world.settle();
    assert_eq!(append(&mut world, &Part::ALL), 4);
}

#[test]
fn kept_values_of_several_transactions_do_not_add_up() {
    let mut world = leader(Config { unflushed_bytes_max: BUDGET, ..config() });
    let proposal = from_other(&world, MessageKind::Propose, 0);
    receive(&world, Message { entries: vec![large_put("a"), large_put("b")], ..proposal.clone() });
    for _ in 0..3 {
        world.settle();
        world.wait(100);
    }
    let before = world.member.figures().unwrap().revision;
    let keep = |key| RequestOp {
        request: Some(Request::RequestPut(PutRequest { ignore_value: true, ..put(key, 0) })),
    };
    let txn = TxnRequest { success: vec![keep("a"), keep("b")], ..TxnRequest::default() };
    let entries = vec![entry(InternalRaftRequest { txn: Some(txn), ..Default::default() }); 8];
    receive(&world, Message { entries, ..proposal });
    for (parts, applied) in [(&WITHOUT_BACKEND[..], 2), (&Part::ALL[..], 8)] {
        for _ in 0..20 {
            world.settle_parts(parts, &mut answer);
            world.wait(10);
        }
        assert_eq!(world.member.figures().unwrap().revision, before + applied);
    }
}
