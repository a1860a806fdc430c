//! The effects of applied entries, and of one that fails.

use std::{path::Path, pin::pin};

use consensus::{Message, MessageKind};
use node::{Caller, Config, Error, PeerInput, stepping::Part};
use proto::etcdserverpb::{
    AlarmRequest, CompactionRequest, HashRequest, InternalRaftRequest, MemberAddRequest, PutRequest,
    RangeRequest, RequestOp, TxnRequest, WatchCreateRequest, WatchRequest, WatchResponse,
    request_op::Request, watch_request::RequestUnion,
};
use types::raft::Entry;
use vfs::SimDisk;

use crate::stepping::{FakePeers, World, answer, config, poll};

/// Watchers must be notified of changes before a later compaction is announced. Otherwise any that fall behind on those
/// changes wait forever for compacted history, and so do all other watchers that read history.
#[test]
fn watchers_are_notified_before_a_compaction_of_the_same_turn() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    let (input, mut output) = port.open_watch(Caller::default());
    let create = WatchCreateRequest { key: "a".into(), ..WatchCreateRequest::default() };
    input.send(WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    let mut next = |world: &mut World| -> WatchResponse {
        let mut frame = pin!(output.next());
        assert!(poll(&port, &mut frame).is_none());
        world.settle();
        let frame = poll(&port, &mut frame).unwrap().unwrap().unwrap();
        prost::Message::decode(&[frame.head(), frame.body()].concat()[..]).unwrap()
    };
    assert!(next(&mut world).created);
    let mut put = pin!(port.put(Caller::default(), PutRequest { key: "a".into(), ..PutRequest::default() }));
    let compaction = CompactionRequest { revision: 2, physical: false };
    let mut compact = pin!(port.compact(Caller::default(), compaction));
    assert!(poll(&port, &mut put).is_none() && poll(&port, &mut compact).is_none());
    assert_eq!(next(&mut world).events.len(), 1);
    assert!(poll(&port, &mut compact).is_some_and(|answer| answer.is_ok()));
}

#[test]
fn previous_values_on_the_disk_are_left_to_the_reader_thread() {
    const KEYS: usize = 20;
    // The simulated disk reports only every third page as uncached. Small batches spread the rows over such pages.
    let uncached = Config { backend_cache_bytes: 0, ..config() };
    let mut world = World::with(uncached, FakePeers::default(), SimDisk::new());
    world.lead();
    let port = world.member.handle().port();
    let write = |world: &mut World, byte| {
        for key in 0..KEYS {
            let put = PutRequest {
                key: format!("k{key}").into(),
                value: vec![byte; 3000].into(),
                ..PutRequest::default()
            };
            let mut call = pin!(port.put(Caller::default(), put));
            assert!(poll(&port, &mut call).is_none());
            world.wait(20);
            world.settle_parts(&[Part::Log, Part::Backend], &mut answer);
            assert!(poll(&port, &mut call).is_some_and(|answer| answer.is_ok()));
        }
    };
    write(&mut world, 1);
    let (input, mut output) = port.open_watch(Caller::default());
    let create =
        WatchCreateRequest { key: "k".into(), range_end: "l".into(), prev_kv: true, ..Default::default() };
    input.send(WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    write(&mut world, 2);
    let mut arrived = || {
        let frames = std::iter::from_fn(|| output.ready()).map(|frame| [frame.head(), frame.body()].concat());
        let events =
            frames.flat_map(|bytes| <WatchResponse as prost::Message>::decode(&bytes[..]).unwrap().events);
        events.inspect(|event| assert_eq!(event.prev_kv.as_ref().unwrap().value[0], 1)).count()
    };
    let early = arrived();
    assert!(early < KEYS, "the core has read the disk");
    world.settle();
    poll(&port, &mut pin!(async {}));
    assert_eq!(early + arrived(), KEYS);
}

/// Each member raises the alarm for its own file, whichever member accepted the writes, and retries the proposal if it
/// was lost.
#[test]
fn the_quota_alarm_is_proposed_until_it_is_raised() {
    let full = Config { quota_bytes: Some(1), ..config() };
    let mut world = World::with(full, FakePeers::default(), SimDisk::new());
    let term = 5;
    let own = world.own();
    let leader = world.follow(term);
    let index = world.member.figures().unwrap().last_index;
    let put = PutRequest { key: "a".into(), ..PutRequest::default() };
    let request = InternalRaftRequest { put: Some(put.clone()), ..InternalRaftRequest::default() };
    let data = prost::Message::encode_to_vec(&request).into();
    let entries = vec![Entry { term, index: index + 1, data, ..Entry::default() }];
    let kind = MessageKind::Append;
    let log_term = 1;
    let commit = index + 1;
    let append =
        Message { kind, from: leader, to: own, term, log_term, index, commit, entries, ..Message::default() };
    world.member.handle().peer_input(PeerInput::Messages(vec![append]));
    let mut proposals = 0;
    world.settle_with(&mut |message: &Message| {
        proposals += usize::from(message.kind == MessageKind::Propose);
        None
    });
    assert_eq!(proposals, 1, "its proposal goes to the leader, and is lost");
    // That leader is silent now, and this member becomes leader.
    world.wait(10_000);
    world.lead();
    let port = world.member.handle().port();
    let mut refused = pin!(port.put(Caller::default(), put));
    assert!(poll(&port, &mut refused).is_none());
    world.settle();
    assert!(poll(&port, &mut refused).is_some_and(|answer| answer.is_err()));
    let mut alarms = pin!(port.alarm(Caller::default(), AlarmRequest::default()));
    assert!(poll(&port, &mut alarms).is_none());
    world.settle();
    assert_eq!(poll(&port, &mut alarms).unwrap().unwrap().alarms.len(), 1);
}

/// Regression test: an entry fails when it needs a value that the disk cannot read. Its first writes are then
/// in the state, but a read that arrives in the same turn must not return them.
#[test]
fn no_read_returns_part_of_a_failed_entry() {
    let uncached = |seed| Config { backend_cache_bytes: 0, strict_reconfig_check: false, seed, ..config() };
    let caller = Caller::default;
    let value = b"a value that becomes unreadable";
    let put = |key: &'static str| PutRequest { key: key.into(), ..PutRequest::default() };
    let disk = SimDisk::new();
    {
        let mut world = World::with(uncached(0), FakePeers::default(), disk.clone());
        world.lead();
        let port = world.member.handle().port();
        let mut stored = pin!(port.put(caller(), PutRequest { value: value[..].into(), ..put("old") }));
        assert!(poll(&port, &mut stored).is_none());
        world.settle();
        assert!(poll(&port, &mut stored).is_some_and(|answer| answer.is_ok()));
        // The hash makes the member write the value to the file.
        let mut hash = pin!(port.hash(caller(), HashRequest {}));
        assert!(poll(&port, &mut hash).is_none());
        world.settle();
        assert!(poll(&port, &mut hash).is_some_and(|answer| answer.is_ok()));
    }
    // After the restart, the value is only on the disk.
    let disk = disk.kill();
    let mut world = World::with(uncached(1), FakePeers::default(), disk.clone());
    world.lead();
    let path = Path::new("/data/member/snap/db");
    let file = disk.contents(path).unwrap();
    let offsets: Vec<usize> = (0..file.len()).filter(|&at| file[at..].starts_with(value)).collect();
    assert!(!offsets.is_empty());
    offsets.iter().for_each(|&at| disk.break_sector(path, at as u64).unwrap());

    // Entries wait behind a membership change until the log has stored that it is committed.
    let port = world.member.handle().port();
    let learner = MemberAddRequest { peer_ur_ls: vec!["http://d:2380".into()], is_learner: true };
    let mut add = pin!(port.member_add(caller(), learner));
    let writes = [put("new"), PutRequest { ignore_value: true, ..put("old") }];
    let success = writes.map(|put| RequestOp { request: Some(Request::RequestPut(put)) }).to_vec();
    let mut txn = pin!(port.txn(caller(), TxnRequest { success, ..TxnRequest::default() }));
    assert!(poll(&port, &mut add).is_none() && poll(&port, &mut txn).is_none());
    for _ in 0..20 {
        let read = RangeRequest { key: "new".into(), serializable: true, ..RangeRequest::default() };
        let mut read = pin!(port.range(caller(), read));
        assert!(poll(&port, &mut read).is_none());
        world.member.turn();
        match poll(&port, &mut read) {
            Some(Ok(reply)) => assert_eq!(reply.count(), 0, "a part of the transaction"),
            Some(Err(error)) => return assert_eq!(error, Error::Stopped),
            None => {}
        }
        while world.member.take_jobs(Part::Log) {
            assert!(!world.member.work(Part::Log, false));
        }
        let sent = std::mem::take(&mut world.peers.0.lock().unwrap().0);
        let answers = sent.iter().filter_map(answer).collect();
        world.member.handle().peer_input(PeerInput::Messages(answers));
    }
    panic!("the transaction has not failed");
}
