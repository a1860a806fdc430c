//! Renewals and revocations of leases while the leader changes or pauses.

use std::pin::pin;

use consensus::{Message, MessageKind};
use node::{Caller, Error, PeerInput};
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseTimeToLiveRequest, MoveLeaderRequest};
use types::Moment;

use crate::stepping::{World, answer, poll};

/// Regression test: after a pause, a leader may receive all missed messages in one turn: first one from a new
/// leader, and then a renewal. It must not renew the lease, even though its lease store still considers it
/// the leader.
#[test]
fn a_paused_leader_renews_no_lease_once_it_knows_another_leader() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    assert_eq!(world.grant(&port, 60), 60);
    let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut renewal), None);
    world.settle();
    assert_eq!(poll(&port, &mut renewal).unwrap().unwrap().ttl, 60, "a leader renews");

    world.wait(5_000);
    let own = world.member.handle().summary().member_id.0;
    let other = world.peers.0.lock().unwrap().1[0].id.0;
    let term = world.member.figures().unwrap().term + 1;
    let news = Message { kind: MessageKind::Heartbeat, from: other, to: own, term, ..Message::default() };
    world.member.handle().peer_input(PeerInput::Messages(vec![news]));
    let mut late = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut late), None);
    world.member.turn();
    assert!(!world.leads());
    assert_eq!(poll(&port, &mut late), Some(Err(Error::NotPrimary)));
}

/// Messages that were missed during a pause may arrive later than the first turn after the pause.
#[test]
fn a_paused_leader_asks_before_it_renews() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    assert_eq!(world.grant(&port, 60), 60);
    world.wait(5_000);
    world.member.turn();
    assert!(world.leads(), "it does not know of another leader yet");
    let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut renewal), None);
    world.member.turn();
    assert_eq!(poll(&port, &mut renewal), None, "another may lead by now");
    world.settle();
    assert_eq!(poll(&port, &mut renewal).unwrap().unwrap().ttl, 60, "the others still follow it");
}

/// Regression test: a large delete kept the core busy for seconds. The renewals that arrived meanwhile came
/// too late, although their clients had sent them in time.
#[test]
fn a_long_turn_ends_no_lease() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    let ttl = world.grant(&port, 2);
    // The next heartbeat is due, and the turn that sends it takes long.
    world.wait(100);
    let later = Moment(world.time.now().0 + 10_000_000_000);
    *world.peers.2.lock().unwrap() = Some((world.time.clone(), later));
    world.member.turn();
    assert_eq!(world.time.now(), later);
    let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut renewal), None);
    world.settle();
    assert_eq!(poll(&port, &mut renewal).unwrap().unwrap().ttl, ttl);

    for _ in 0..=20 * ttl + 20 {
        world.wait(50);
        world.settle();
    }
    let mut late = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut late), None);
    world.settle();
    assert_eq!(poll(&port, &mut late).unwrap().unwrap().ttl, 0, "it ends without renewals");
}

/// Regression test: the renewal of an expired lease waits for the revocation. If another member becomes
/// leader first, it restarts the lease's TTL. The lease would then expire on the new leader while the client waits on
/// the old one.
#[test]
fn a_former_leader_keeps_no_renewals_waiting() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    let ttl = world.grant(&port, 2);
    // The followers answer heartbeats but not appends, so the revocation is not committed.
    let mut heartbeats =
        |message: &Message| answer(message).filter(|_| message.kind == MessageKind::Heartbeat);
    for _ in 0..=20 * ttl {
        world.wait(50);
        world.settle_with(&mut heartbeats);
    }
    let mut renewal = pin!(port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 }));
    assert_eq!(poll(&port, &mut renewal), None);
    world.member.turn();
    assert!(world.leads());
    assert_eq!(poll(&port, &mut renewal), None, "it waits for the revocation");

    let from = world.peers.0.lock().unwrap().1[0].id.0;
    let term = world.member.figures().unwrap().term + 1;
    let news = Message { kind: MessageKind::Heartbeat, from, to: world.own(), term, ..Message::default() };
    world.member.handle().peer_input(PeerInput::Messages(vec![news]));
    world.member.turn();
    assert_eq!(poll(&port, &mut renewal), Some(Err(Error::NotPrimary)));
}

/// Regression test: raft accepts no proposals during a leadership transfer. Revocations of expired leases used to wait
/// until the transfer was over and then go to the next leader, which had renewed the leases by then.
#[test]
fn lease_revocations_are_not_forwarded_to_the_next_leader() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    let ttl = world.grant(&port, 2);
    world.wait(1000 * ttl as u64);
    let target_id = world.peers.0.lock().unwrap().1[0].id.0;
    let mut transfer = pin!(port.move_leader(Caller::default(), MoveLeaderRequest { target_id }));
    assert_eq!(poll(&port, &mut transfer), None);
    // First run the heartbeat that follows the start of the transfer, then the next lease check.
    world.member.turn();
    world.wait(600);
    world.member.turn();
    assert!(world.leads(), "the other has not taken over yet");
    world.peers.0.lock().unwrap().0.clear();
    let term = world.member.figures().unwrap().term + 1;
    let news = Message {
        kind: MessageKind::Heartbeat,
        from: target_id,
        to: world.own(),
        term,
        ..Message::default()
    };
    world.member.handle().peer_input(PeerInput::Messages(vec![news]));
    world.member.turn();
    let sent = std::mem::take(&mut world.peers.0.lock().unwrap().0);
    assert!(sent.iter().any(|message| message.kind == MessageKind::HeartbeatResp), "it follows: {sent:?}");
    assert!(sent.iter().all(|message| message.kind != MessageKind::Propose), "{sent:?}");
}

/// After a transfer or a falsely detected failure, a successor is elected at once, and the old leader may not
/// learn of it. The successor adds one election timeout to each lease.
#[test]
fn a_leader_renews_alone_for_half_an_election_timeout() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    world.grant(&port, 60);
    let renew = || port.lease_keep_alive(Caller::default(), LeaseKeepAliveRequest { id: 7 });
    world.confirm(&port);
    for (millis, is_answered) in [(250, true), (249, true), (1, false)] {
        world.wait(millis);
        let mut renewal = pin!(renew());
        assert_eq!(poll(&port, &mut renewal), None);
        world.settle_with(&mut |_| None);
        assert_eq!((poll(&port, &mut renewal).is_some(), world.leads()), (is_answered, true));
    }
}

#[test]
fn a_pause_of_the_leader_moves_deadlines_by_its_length() {
    let mut world = World::new();
    world.lead();
    let port = world.member.handle().port();
    assert_eq!(world.grant(&port, 5), 5);
    let mut seconds_left_after = |pauses: u32, millis| {
        for _ in 0..pauses {
            world.wait(millis);
            world.settle();
        }
        let ask = LeaseTimeToLiveRequest { id: 7, keys: false };
        let mut call = pin!(port.lease_time_to_live(Caller::default(), ask));
        assert_eq!(poll(&port, &mut call), None);
        world.settle();
        poll(&port, &mut call).unwrap().unwrap().ttl
    };
    assert_eq!(seconds_left_after(25, 100), 2);
    assert_eq!(seconds_left_after(1, 8_000), 2, "neither expired nor renewed");
    assert_eq!(seconds_left_after(13, 8_000), -1, "pauses do not keep it alive");
}
