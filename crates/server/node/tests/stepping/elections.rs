//! Votes, ids, and the end of a leadership.

use std::{sync::Arc, time::Instant};

use consensus::{Message, MessageKind};
use node::{
    Config, PeerAddress, PeerInput, RunningCluster,
    replace::Note,
    stepping::{ManualClock, Part, Stepped},
};
use types::{ClusterId, MemberId};
use vfs::SimDisk;

use crate::stepping::{Delay, FakePeers, World, answer, config};

#[test]
fn the_first_election_may_come_before_its_timeout() {
    for advance in [true, false] {
        let wins_early = |seed| {
            let config =
                Config { seed, election_ticks: 100, initial_election_tick_advance: advance, ..config() };
            let peers = FakePeers(Arc::default(), Some(Instant::now()), Delay::default(), Arc::default());
            let mut world = World::with(config, peers, SimDisk::new());
            for _ in 0..100 {
                world.settle();
                world.wait(100);
            }
            world.leads()
        };
        assert_eq!([0, 1, 2].map(wins_early), [advance; 3]);
    }
}

/// Regression test: a member won a term with the votes of both others before its own vote was durable. After
/// a power loss it won the same term again, with other entries.
#[test]
fn votes_are_requested_after_the_term_is_durable() {
    let mut world = World::new();
    world.settle();
    let term = world.member.figures().unwrap().term;
    let sent = |world: &World| std::mem::take(&mut world.peers.0.lock().unwrap().0);
    let asks = |sent: &[Message]| sent.iter().any(|message| message.kind == MessageKind::Vote);
    for _ in 0..100 {
        world.wait(50);
        world.member.turn();
        let sent = sent(&world);
        assert!(!asks(&sent), "{sent:?}");
        let answers = sent.iter().filter_map(answer).collect();
        world.member.handle().peer_input(PeerInput::Messages(answers));
        if world.member.figures().unwrap().term > term {
            break;
        }
    }
    assert!(world.member.figures().unwrap().term > term, "it campaigns");
    while world.member.take_jobs(Part::Log) {
        assert!(!world.member.work(Part::Log, false));
    }
    world.member.turn();
    let sent = sent(&world);
    assert!(asks(&sent), "{sent:?}");
}

/// Regression test: a stopping leader that loses its leadership, without knowing the new leader, has nothing
/// to do until its timeout. The core used to busy-loop at that point, until its next housekeeping.
#[test]
fn a_stopping_leader_sleeps_until_its_timeout() {
    let mut world = World::behind(
        FakePeers(Arc::default(), Some(Instant::now()), Delay::default(), Arc::default()),
        SimDisk::new(),
        0,
    );
    world.lead();
    world.wait(130);
    world.settle();
    world.member.stop();
    world.member.turn();
    let from = world.peers.0.lock().unwrap().1[0].id.0;
    let to = world.own();
    let figures = world.member.figures().unwrap();
    let term = figures.term + 1;
    let index = figures.last_index;
    let log_term = figures.term;
    let vote = Message { kind: MessageKind::Vote, from, to, term, index, log_term, ..Message::default() };
    // The other member was asked to campaign, so it does not wait until the leader is silent.
    let vote = Message { context: b"CampaignTransfer"[..].into(), ..vote };
    world.member.handle().peer_input(PeerInput::Messages(vec![vote]));
    world.member.turn();
    assert_eq!(world.member.figures().unwrap().leader, 0);
    let begun = world.time.now();
    while let Some(due) = world.member.next_wake() {
        assert!(due > world.time.now(), "it wants a turn at once, {:?} after", due.since(begun));
        world.time.set(due, due.0 / 1_000_000);
        world.member.turn();
        assert!(due.since(begun) < 2 * config().request_timeout(), "it stops");
    }
    assert!(world.time.now().since(begun) > config().request_timeout() / 2, "it waited");
}

/// The member has lost its votes and its log, whatever its flags say about joining.
#[test]
fn a_member_that_lost_its_disk_cannot_start_with_its_old_id() {
    let mut world = World::new();
    world.settle();
    let handle = world.member.handle();
    let summary = handle.summary();
    let others = world.peers.0.lock().unwrap().1.clone();
    let own = PeerAddress { id: summary.member_id, urls: vec!["http://a:2380".into()] };
    let members = [vec![own], others].concat();
    for join_existing in [false, true] {
        let start = |started: Vec<MemberId>| {
            let running =
                RunningCluster { id: summary.cluster_id, members: members.clone(), started, origin: None };
            let config = Config { join_existing, running_cluster: Some(running), ..config() };
            let peers = Box::new(FakePeers::default());
            Stepped::start(config, Arc::new(SimDisk::new()), ManualClock::default(), |_| Ok(peers))
        };
        let refused = start(vec![summary.member_id]).err().expect("it is known").to_string();
        let wanted = format!("member {} has already been bootstrapped", summary.member_id);
        assert!(refused.starts_with(&wanted), "{refused}");
        assert!(
            start(members[1..].iter().map(|member| member.id).collect()).is_ok(),
            "the other members do not know it"
        );
    }
}

/// After a restore or a recovery, the other members' ids differ from the ids derived from the flags.
#[test]
fn no_cluster_is_created_while_a_peer_answers_for_another() {
    for (url, started, remedy) in [
        ("http://a:2380", vec![MemberId(77)], "start it with --replace-lost-member"),
        ("http://a:2380", Vec::new(), "start with --replace-lost-member"),
        ("http://b:2380", vec![MemberId(77)], "start with --join http://b:2380"),
    ] {
        let members = vec![PeerAddress { id: MemberId(77), urls: vec![url.into()] }];
        let running = RunningCluster { id: ClusterId(5), members, started, origin: None };
        let config = Config { running_cluster: Some(running), ..config() };
        let disk = Arc::new(SimDisk::new());
        let data_dir = config.data_dir.clone();
        let peers = |_| Ok(Box::new(FakePeers::default()) as _);
        let refused = Stepped::start(config, disk.clone(), ManualClock::default(), peers).err().unwrap();
        assert!(refused.to_string().contains(remedy), "{refused}");
        assert_eq!(refused.needs_replacement(), url == "http://a:2380");
        assert!(!vfs::Disk::exists(&*disk, &data_dir).unwrap(), "a refused start has written");
    }
}

/// The flags still describe the original cluster, in which the member had another id.
#[test]
fn a_readded_member_keeps_its_new_id_while_its_log_is_empty() {
    let mut world = World::new();
    world.settle();
    let lost = world.member.handle().summary();
    let given = MemberId(77);
    let others = world.peers.0.lock().unwrap().1.clone();
    let own = PeerAddress { id: given, urls: vec!["http://a:2380".into()] };
    let members = [vec![own], others].concat();
    let start = |disk: &SimDisk, join_existing| {
        let running = RunningCluster {
            id: lost.cluster_id,
            members: members.clone(),
            started: Vec::new(),
            origin: None,
        };
        let config = Config { join_existing, running_cluster: Some(running), ..config() };
        let disk = Arc::new(disk.clone());
        Stepped::start(config, disk, ManualClock::default(), |_| Ok(Box::new(FakePeers::default())))
    };
    let disk = SimDisk::new();
    assert!(
        start(&disk, false).is_err_and(|error| error.has_lost_log()),
        "it would create the cluster again"
    );
    Note::of(&config(), &disk).add(lost.member_id).unwrap();
    let begun = start(&disk, true).unwrap();
    assert_eq!(begun.handle().summary().member_id, given);
    let disk = disk.kill();
    drop(begun);
    assert_eq!(start(&disk, false).unwrap().handle().summary().member_id, given);
}
