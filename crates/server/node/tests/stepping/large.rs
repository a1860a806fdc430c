//! Lists and deletions that take many turns.

use std::pin::{Pin, pin};

use consensus::{Message, MessageKind};
use node::{Answered, Caller, ClusterRejection, Error, PeerInput, Port, Rejection, stepping::Part};
use prost::Message as _;
use proto::etcdserverpb::{
    Compare, DeleteRangeRequest, InternalRaftRequest, LeaseKeepAliveRequest, LeaseRevokeRequest,
    LeaseTimeToLiveRequest, MemberPromoteRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    compare::CompareTarget, request_op::Request, response_op::Response,
};
use types::raft::Entry;

use crate::stepping::{World, answer, poll};

/// Runs the member until a call ends.
fn finish<T>(world: &mut World, port: &Port, call: &mut Pin<&mut impl Future<Output = T>>) -> T {
    for _ in 0..10_000 {
        if let Some(result) = poll(port, call) {
            return result;
        }
        world.step();
    }
    panic!("the call does not end");
}

fn op(request: Request) -> RequestOp {
    RequestOp { request: Some(request) }
}

/// Compares the values of all keys, with the result `true`.
fn compare_all() -> Compare {
    Compare {
        key: "k".into(),
        range_end: "l".into(),
        target: CompareTarget::Value.into(),
        ..Compare::default()
    }
}

/// A leader with more keys than it lists in one turn, and a request for all of them.
fn with_many_keys() -> (World, RangeRequest) {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    let put = |n| PutRequest { key: format!("k{n:05}").into(), ..PutRequest::default() };
    let success = (0..9_000).map(|n| RequestOp { request: Some(Request::RequestPut(put(n))) }).collect();
    let mut txn = pin!(port.txn(Caller::default(), TxnRequest { success, ..TxnRequest::default() }));
    finish(&mut world, &port, &mut txn).unwrap();

    let all = RangeRequest { key: "k".into(), range_end: "l".into(), ..RangeRequest::default() };
    (world, RangeRequest { serializable: true, ..all })
}

/// Large lists run round-robin.
#[test]
fn a_large_list_ends_although_new_ones_arrive() {
    let (mut world, all) = with_many_keys();
    let port = world.member.handle().port();
    let request = RangeRequest { keys_only: true, ..all };
    let mut first = pin!(port.range(Caller::default(), request.clone()));
    assert!(poll(&port, &mut first).is_none());
    let mut later = Vec::new();
    let answer = (0..100).find_map(|_| {
        later.push(Box::pin(port.range(Caller::default(), request.clone())));
        assert!(later.last_mut().is_some_and(|call| poll(&port, &mut call.as_mut()).is_none()));
        world.member.turn();
        while world.member.take_jobs(Part::Reader) {
            assert!(!world.member.work(Part::Reader, false));
        }
        poll(&port, &mut first)
    });
    assert_eq!(answer.expect("it is answered").unwrap().count(), 9_000);
}

/// Later entries wait while many keys are deleted. Lease renewals and reads of the earlier state do not wait.
#[test]
fn a_large_deletion_lets_other_calls_run_in_between() {
    let (mut world, all) = with_many_keys();
    let port = world.member.handle().port();
    let ttl = world.grant(&port, 5);
    world.confirm(&port);
    let deletion = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let mut delete = pin!(port.delete_range(Caller::default(), deletion));
    let mut put = pin!(port.put(Caller::default(), PutRequest { key: "k".into(), ..PutRequest::default() }));
    assert!(poll(&port, &mut delete).is_none() && poll(&port, &mut put).is_none());
    let mut turns = 0;
    let deleted = (0..100).find_map(|_| {
        turns += 1;
        let count = RangeRequest { count_only: true, ..all.clone() };
        let mut count = pin!(port.range(Caller::default(), count));
        let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
        assert!(poll(&port, &mut count).is_none() && poll(&port, &mut renewal).is_none());
        world.step();
        assert_eq!(poll(&port, &mut count).unwrap().unwrap().count(), 9_000);
        assert_eq!(poll(&port, &mut renewal).unwrap().unwrap().ttl, ttl);
        poll(&port, &mut delete)
    });
    let deleted = deleted.expect("it ends").unwrap();
    assert!(turns > 9, "{turns}");
    assert_eq!(deleted.deleted, 9_000);
    world.settle();
    let after = poll(&port, &mut put).unwrap().unwrap();
    assert_eq!(after.header.unwrap().revision, deleted.header.unwrap().revision + 1);
}

/// After a pause, a leader asks the others before it renews a lease. The answer confirms an index that is not
/// applied until the deletion finishes, and the lease might expire before then.
#[test]
fn a_confirmed_renewal_does_not_wait_for_a_large_deletion() {
    let (mut world, _) = with_many_keys();
    let port = world.member.handle().port();
    let ttl = world.grant(&port, 5);
    let deletion = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let mut delete = pin!(port.delete_range(Caller::default(), deletion));
    assert!(poll(&port, &mut delete).is_none());
    (0..4).for_each(|_| world.step());
    world.wait(500);
    let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut renewal), None);
    let renewed = (0..4).find_map(|_| {
        world.step();
        poll(&port, &mut renewal)
    });
    assert_eq!(renewed.expect("it is renewed").unwrap().ttl, ttl);
    assert!(poll(&port, &mut delete).is_none(), "the deletion goes on");
}

/// Regression test: calls that need all committed entries were refused when a deletion took longer than a second.
/// Renewals are still refused, because a waiting renewal blocks later answers on its stream.
#[test]
fn calls_wait_longer_than_a_second_for_a_large_deletion() {
    let (mut world, _) = with_many_keys();
    let port = world.member.handle().port();
    world.grant(&port, 60);
    world.confirm(&port);
    let deletion = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let mut delete = pin!(port.delete_range(Caller::default(), deletion));
    assert!(poll(&port, &mut delete).is_none());
    (0..3).for_each(|_| world.step());
    let query = LeaseTimeToLiveRequest { id: 7, keys: false };
    let mut left = pin!(port.lease_time_to_live(Caller::default(), query));
    let mut promotion = pin!(port.member_promote(Caller::default(), MemberPromoteRequest { id: 1 }));
    let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 8 }));
    assert!(poll(&port, &mut left).is_none() && poll(&port, &mut promotion).is_none());
    assert_eq!(poll(&port, &mut renewal), None);
    world.step();
    for _ in 0..2 {
        world.wait(600);
        world.step();
    }
    assert!(poll(&port, &mut delete).is_none(), "the deletion goes on");
    assert_eq!(poll(&port, &mut left), None);
    assert_eq!(poll(&port, &mut promotion), None);
    assert_eq!(poll(&port, &mut renewal), Some(Err(Error::TimeoutWaitApplied)));
    (0..10).for_each(|_| world.step());
    assert!(poll(&port, &mut delete).is_some_and(|answer| answer.is_ok()));
    assert_eq!(poll(&port, &mut left).unwrap().unwrap().granted_ttl, 60);
    let unknown = Error::Rejected(Rejection::Cluster(ClusterRejection::IdNotFound));
    assert_eq!(poll(&port, &mut promotion), Some(Err(unknown)));
}

/// A lease loses its keys in batches, so they must not be listed until the deletion has finished.
#[test]
fn the_keys_of_a_lease_are_not_listed_during_a_large_deletion() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    world.grant(&port, 60);
    let attached = |n| PutRequest { key: format!("k{n:05}").into(), lease: 7, ..PutRequest::default() };
    let success = (0..2_500).map(|n| RequestOp { request: Some(Request::RequestPut(attached(n))) }).collect();
    let mut txn = pin!(port.txn(Caller::default(), TxnRequest { success, ..TxnRequest::default() }));
    finish(&mut world, &port, &mut txn).unwrap();

    let other = PutRequest { key: "other".into(), ..PutRequest::default() };
    let mut put = pin!(port.put(Caller::default(), other));
    let deletion = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let mut delete = pin!(port.delete_range(Caller::default(), deletion));
    assert!(poll(&port, &mut put).is_none() && poll(&port, &mut delete).is_none());
    world.member.turn();
    while world.member.take_jobs(Part::Log) {
        assert!(!world.member.work(Part::Log, false));
    }
    // When the list is requested, only the put is committed. Both entries are then applied in the same turn.
    let sent = std::mem::take(&mut world.peers.0.lock().unwrap().0);
    let both = sent.iter().find(|message| message.entries.len() == 2).and_then(answer).unwrap();
    let first = Message { index: both.index - 1, ..both.clone() };
    world.member.handle().peer_input(PeerInput::Messages(vec![first]));
    let query = LeaseTimeToLiveRequest { id: 7, keys: true };
    let mut list = pin!(port.lease_time_to_live(Caller::default(), query));
    assert!(poll(&port, &mut list).is_none());
    world.member.handle().peer_input(PeerInput::Messages(vec![both]));
    world.member.turn();
    assert!(poll(&port, &mut put).is_some_and(|answer| answer.is_ok()));
    assert!(poll(&port, &mut delete).is_none(), "only a part is deleted");
    assert!(poll(&port, &mut list).is_none());
    (0..4).for_each(|_| world.step());
    assert_eq!(poll(&port, &mut delete).unwrap().unwrap().deleted, 2_500);
    assert!(poll(&port, &mut list).unwrap().unwrap().keys.is_empty());
}

/// Regression test: the core did nothing else until a transaction had ended, and lost its leadership.
#[test]
fn a_large_transaction_lets_other_calls_run_in_between() {
    let deletion = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: true };
    for writes in [false, true] {
        let (mut world, all) = with_many_keys();
        let port = world.member.handle().port();
        let ttl = world.grant(&port, 5);
        world.confirm(&port);
        let mut success = vec![op(Request::RequestRange(all.clone()))];
        success.extend(writes.then(|| op(Request::RequestDeleteRange(deletion.clone()))));
        let request = TxnRequest { compare: vec![compare_all(); 3], success, failure: Vec::new() };
        let mut txn = pin!(port.txn(Caller::default(), request));
        let mut turns = 0;
        let reply = loop {
            if let Some(reply) = poll(&port, &mut txn) {
                break reply.unwrap();
            }
            turns += 1;
            assert!(turns < 200, "it ends");
            let one = RangeRequest { key: "k00000".into(), serializable: true, ..RangeRequest::default() };
            let mut get = pin!(port.range(Caller::default(), one));
            let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
            assert!(poll(&port, &mut get).is_none() && poll(&port, &mut renewal).is_none());
            world.step();
            let count = poll(&port, &mut get).unwrap().unwrap().count();
            assert!(count == 1 || writes, "{count}");
            assert_eq!(poll(&port, &mut renewal).unwrap().unwrap().ttl, ttl);
        };
        assert!(reply.succeeded && turns > 12, "{turns}");
        for response in reply.responses {
            match response.response.unwrap() {
                Response::ResponseRange(range) => assert_eq!((range.kvs.len(), range.count), (9_000, 9_000)),
                Response::ResponseDeleteRange(done) => {
                    assert_eq!((done.prev_kvs.len(), done.deleted), (9_000, 9_000));
                }
                other => panic!("{other:?}"),
            }
        }
    }
}

#[test]
fn a_large_read_ends_when_its_caller_is_gone() {
    let (mut world, _) = with_many_keys();
    let port = world.member.handle().port();
    let is_busy =
        |world: &World| world.member.has_inputs() || world.member.next_wake() <= Some(world.time.now());
    let step = |world: &mut World| {
        world.member.turn();
        while world.member.take_jobs(Part::Reader) {
            assert!(!world.member.work(Part::Reader, false));
        }
    };
    world.settle();
    let request = TxnRequest { compare: vec![compare_all(); 100], ..TxnRequest::default() };
    let mut txn = Box::pin(port.txn(Caller::default(), request));
    assert!(poll(&port, &mut txn.as_mut()).is_none());
    (0..10).for_each(|_| step(&mut world));
    assert!(is_busy(&world));
    drop(txn);
    poll(&port, &mut pin!(std::future::pending::<()>()));
    (0..3).for_each(|_| step(&mut world));
    assert!(!is_busy(&world));
}

/// Regression test: the first entry of an earlier term started the leases of a new leader, which then renewed a lease
/// whose revocation was next in its log.
#[test]
fn a_new_leader_renews_no_lease_before_it_has_applied_the_earlier_terms() {
    let (mut world, _) = with_many_keys();
    let port = world.member.handle().port();
    world.grant(&port, 60);
    let deletion = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let requests = [
        InternalRaftRequest::default(),
        InternalRaftRequest { delete_range: Some(deletion), ..Default::default() },
        InternalRaftRequest { lease_revoke: Some(LeaseRevokeRequest { id: 7 }), ..Default::default() },
    ];
    let before = world.member.figures().unwrap();
    let term = before.term + 1;
    let entry = |(index, request): (u64, InternalRaftRequest)| Entry {
        index,
        term,
        data: request.encode_to_vec().into(),
        ..Entry::default()
    };
    // Another leader sends these entries, and is lost before it says that they are committed.
    let append = Message {
        kind: MessageKind::Append,
        from: world.peers.0.lock().unwrap().1[0].id.0,
        to: world.own(),
        term,
        index: before.last_index,
        log_term: before.term,
        commit: before.commit,
        entries: (before.last_index + 1..).zip(requests).map(entry).collect(),
        ..Message::default()
    };
    world.member.handle().peer_input(PeerInput::Messages(vec![append]));
    world.step();
    let mut renewals = Vec::new();
    for _ in 0..200 {
        renewals.push(Box::pin(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 })));
        let _ = poll(&port, &mut pin!(std::future::pending::<()>()));
        world.wait(if world.leads() { 1 } else { 50 });
        world.step();
    }
    world.settle();
    let answers: Vec<_> = renewals.iter_mut().map(|renewal| poll(&port, &mut renewal.as_mut())).collect();
    let ttls: Vec<i64> = answers.into_iter().flatten().flatten().map(|reply| reply.ttl).collect();
    assert!(!ttls.is_empty() && ttls.iter().all(|ttl| *ttl == 0), "{ttls:?}");
}

/// Regression test: such a deletion failed with "compacted", like a range that is read too slowly.
#[test]
fn a_deletion_whose_reply_is_read_too_slowly_is_not_refused() {
    let (mut world, _) = with_many_keys();
    let port = world.member.handle().port();
    let deletion = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: true };
    let answer =
        finish(&mut world, &port, &mut pin!(port.delete_range_streamed(Caller::default(), deletion)));
    let answer = answer.unwrap();
    assert!(matches!(answer, Answered::Streamed(_)));
    for _ in 0..130 {
        world.wait(500);
        world.settle();
    }
    let rest = finish(&mut world, &port, &mut pin!(answer.collect()));
    assert_eq!(rest.map(|reply| reply.deleted), Err(Error::AppliedButRowsGone));
}
