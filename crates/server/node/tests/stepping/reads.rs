//! Tests which of the leader's answers confirm a read.

use std::pin::pin;

use consensus::{Message, MessageKind};
use node::{Caller, PeerInput};
use proto::etcdserverpb::RangeRequest;
use vfs::SimDisk;

use crate::stepping::{World, poll};

/// From distant members, an answer takes longer than the interval after which the request is retried.
#[test]
fn a_late_answer_confirms_reads_from_before_its_request() {
    let read = || RangeRequest { key: "a".into(), ..RangeRequest::default() };
    let mut world = World::new();
    let term = 5;
    let own = world.own();
    let leader = world.follow(term);
    let port = world.member.handle().port();
    let answer = |question: Message| {
        let kind = MessageKind::ReadIndexResp;
        let answer =
            Message { kind, from: leader, to: own, term, entries: question.entries, ..Message::default() };
        PeerInput::Messages(vec![answer])
    };
    let mut first = pin!(port.range(Caller::default(), read()));
    assert!(poll(&port, &mut first).is_none());
    let question = world.take_question();
    world.wait(600);
    let mut later = pin!(port.range(Caller::default(), read()));
    assert!(poll(&port, &mut later).is_none());
    assert_ne!(world.take_question().entries, question.entries, "the request is repeated");
    world.member.handle().peer_input(answer(question));
    let next = world.take_question();
    world.settle();
    assert!(poll(&port, &mut first).is_some_and(|answer| answer.is_ok()));
    assert!(poll(&port, &mut later).is_none(), "it may have seen later writes");
    world.member.handle().peer_input(answer(next));
    world.settle();
    assert!(poll(&port, &mut later).is_some_and(|answer| answer.is_ok()));
}

/// A leader that waits for its quorum may keep a request for longer than a killed member needs to restart,
/// and then answers with the index from when the request arrived. The restarted member must not take this for an answer
/// to its own request, because the reader may have seen later writes.
#[test]
fn an_answer_to_a_request_from_before_a_restart_confirms_no_read() {
    let read = || RangeRequest { key: "a".into(), ..RangeRequest::default() };
    let disk = SimDisk::new();
    let term = 5;
    let mut questions = Vec::new();
    let mut disks = vec![disk.clone(), disk];
    for (seed, disk) in disks.drain(..).enumerate() {
        let disk = if seed == 0 { disk } else { disk.kill() };
        let mut world = World::on(disk, seed as u64);
        let leader = world.follow(term);
        let port = world.member.handle().port();
        let mut call = pin!(port.range(Caller::default(), read()));
        assert!(poll(&port, &mut call).is_none());
        questions.push(world.take_question());
        let answer = |question: &Message| Message {
            kind: MessageKind::ReadIndexResp,
            from: leader,
            to: world.own(),
            term,
            entries: question.entries.clone(),
            ..Message::default()
        };
        if seed == 0 {
            continue;
        }
        let old = answer(&questions[0]);
        let new = answer(&questions[1]);
        world.member.handle().peer_input(PeerInput::Messages(vec![old]));
        world.settle();
        assert!(poll(&port, &mut call).is_none(), "answered with the index from before the restart");
        world.member.handle().peer_input(PeerInput::Messages(vec![new]));
        world.settle();
        assert!(poll(&port, &mut call).is_some_and(|answer| answer.is_ok()));
    }
}
