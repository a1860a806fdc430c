//! The entries that stay in memory for other members, and acknowledgements that need no disk.

use std::pin::pin;

use consensus::{Message, MessageKind};
use node::{Caller, Config, PeerInput};
use proto::etcdserverpb::PutRequest;
use types::raft::Entry;
use vfs::SimDisk;

use crate::stepping::{FakePeers, World, answer, config, poll};

const CATCH_UP: u64 = 400;

fn world() -> World {
    World::with(
        Config { snapshot_catchup_entries: CATCH_UP, ..config() },
        FakePeers::default(),
        SimDisk::new(),
    )
}

fn kept(world: &World) -> u64 {
    world.member.entries(0, u64::MAX).len() as u64
}

/// An append of one empty entry, or of none, after the end of the member's log.
fn append(world: &World, leader: u64, entries: u64) -> Message {
    let last = world.member.entries(0, u64::MAX).pop().unwrap();
    let entries =
        (1..=entries).map(|n| Entry { index: last.index + n, term: 2, ..Entry::default() }).collect();
    let message =
        Message { kind: MessageKind::Append, from: leader, to: world.own(), term: 2, ..Message::default() };
    Message { index: last.index, log_term: last.term, commit: last.index, entries, ..message }
}

#[test]
fn a_leader_keeps_only_entries_that_a_member_lacks() {
    let mut world = world();
    world.lead();
    let port = world.member.handle().port();
    let far = world.peers.0.lock().unwrap().1[0].id.0;
    let mut write = |puts, silent| {
        let mut announced = 0;
        for _ in 0..puts {
            let mut call =
                pin!(port.put(Caller::default(), PutRequest { key: "k".into(), ..PutRequest::default() }));
            assert!(poll(&port, &mut call).is_none());
            world.wait(10);
            world.settle_with(&mut |message| {
                announced = if message.kind == MessageKind::Heartbeat { message.index } else { announced };
                answer(message).filter(|_| message.to != silent)
            });
        }
        (kept(&world), world.member.figures().unwrap().last_index - announced)
    };
    assert!(write(CATCH_UP - 50, 0).0 > CATCH_UP - 50, "a new member still gets the whole log");
    let (kept, lacking) = write(CATCH_UP, 0);
    assert!(kept < 130 && lacking < 30, "{kept} {lacking}");
    let (kept, lacking) = write(300, far);
    assert!(kept >= 300 && lacking >= 300, "{kept} {lacking}");
}

#[test]
fn a_follower_drops_early_only_what_its_leader_says_that_all_have() {
    for tells in [false, true] {
        let mut world = world();
        let leader = world.follow(2);
        for _ in 0..2 * CATCH_UP {
            let append = append(&world, leader, 1);
            let index = if tells { append.index } else { 0 };
            let beat = Message { kind: MessageKind::Heartbeat, index, entries: Vec::new(), ..append.clone() };
            world.member.handle().peer_input(PeerInput::Messages(vec![append, beat]));
            world.wait(10);
            world.settle();
        }
        assert!(
            if tells { kept(&world) < 130 } else { kept(&world) >= CATCH_UP },
            "{tells}: {}",
            kept(&world)
        );
    }
}

#[test]
fn an_empty_append_is_acknowledged_at_once_only_if_the_log_is_durable() {
    let mut world = world();
    let leader = world.follow(2);
    // The log thread does not run.
    let mut acknowledges = |entries| {
        let append = append(&world, leader, entries);
        let mut sent = false;
        world.member.handle().peer_input(PeerInput::Messages(vec![append]));
        world.settle_parts(&[], &mut |message| {
            sent |= message.kind == MessageKind::AppendResp;
            None
        });
        sent
    };
    assert_eq!([0, 1, 0].map(&mut acknowledges), [true, false, false]);
}
