//! Clusters of several members, with real threads and an in-memory network.

use std::{
    future::Future,
    pin::pin,
    sync::atomic::{AtomicBool, Ordering},
    task::{Context, Waker},
    thread,
};

use node::{BootError, Caller, ClusterRejection, Error, NodeHandle, PeerAddress, Rejection};
use proto::etcdserverpb::{PutRequest, RangeRequest};
use types::MemberId;

use crate::members::{
    Network, TestMember, assert_equal_hashes, join, leader, member_config, start_cluster, url, wait_for,
};
use crate::support::{get, put, range, run};

const NAMES: [&str; 3] = ["a", "b", "c"];

fn rejected(rejection: ClusterRejection) -> Error {
    Error::Rejected(Rejection::Cluster(rejection))
}

/// Reads a member's own data, without asking the others.
fn own(member: &TestMember, key: &str) -> Option<String> {
    let request = RangeRequest { key: key.to_string().into(), serializable: true, ..Default::default() };
    let reply = range(&member.port, request).unwrap();
    reply.kvs.first().map(|kv| String::from_utf8_lossy(&kv.value).into_owned())
}

#[test]
fn three_members_replicate_and_tolerate_a_failure() {
    let network = Network::default();
    let mut members = start_cluster(&network, &NAMES);
    let ids = members[0].members(true);
    assert_eq!(ids.iter().map(|member| member.name.as_str()).collect::<Vec<_>>().len(), 3);
    assert!(ids.iter().all(|member| NAMES.contains(&member.name.as_str()) && !member.is_learner));
    for (n, member) in members.iter().enumerate() {
        put(&member.port, &format!("k{n}"), "1").unwrap();
        assert_eq!(get(&members[(n + 1) % 3].port, &format!("k{n}")).as_deref(), Some("1"));
    }
    let cluster_version =
        wait_for("the cluster version", || members[1].running().handle().summary().cluster_version());
    assert_eq!(cluster_version, "3.7.0");

    let first = leader(&members);
    members[first].kill(&network);
    let other = (first + 1) % 3;
    // Messages to the old leader are lost.
    let done = wait_for("a write without the old leader", || put(&members[other].port, "after", "1").ok());
    let last = done.header.unwrap().revision;
    let second = leader(&members);
    assert_ne!(first, second);
    assert_eq!(get(&members[other].port, "after").as_deref(), Some("1"));

    members[first].restart(&network);
    members[first].published();
    assert_eq!(get(&members[first].port, "after").as_deref(), Some("1"));
    assert_equal_hashes(&members, last);
    members.iter_mut().for_each(|member| member.stop(&network));
}

/// Without a quorum nothing is acknowledged. Proposals made without a leader wait for the next one.
#[test]
fn a_minority_acknowledges_nothing_until_it_is_connected_again() {
    let network = Network::default();
    let mut members = start_cluster(&network, &NAMES);
    let old = leader(&members);
    network.cut(members[old].id);
    let b = (old + 1) % 3;
    let c = (old + 2) % 3;
    wait_for("a write of the majority", || put(&members[b].port, "k", "majority").ok());
    wait_for("the old leader to step down", || (members[old].status().leader == 0).then_some(()));
    let request = PutRequest { key: "late".into(), value: "v".into(), ..Default::default() };
    let port = members[old].port.clone();
    let mut call = pin!(port.put(Caller::default(), request));
    assert!(call.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    // Answers arrive in order, so a refusal of the write would have arrived by now.
    assert_eq!(own(&members[old], "k"), None, "a serializable read returns old data");
    assert!(call.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    network.mend(members[old].id);
    run(&port, call).unwrap();
    assert_eq!(get(&members[c].port, "late").as_deref(), Some("v"));
    assert_eq!(own(&members[old], "k").as_deref(), Some("majority"));
    members.iter_mut().for_each(|member| member.stop(&network));
}

/// Leadership moves several times, and finally the leader stops, while clients write through every member.
/// Raft drops some of the proposals, but no call fails.
#[test]
fn no_write_is_lost_while_leadership_moves() {
    let network = Network::default();
    let mut members = start_cluster(&network, &NAMES);
    let over = AtomicBool::new(false);
    let write = |handle: NodeHandle| {
        let port = handle.port();
        let mut written = 0;
        while !over.load(Ordering::Relaxed) {
            match put(&port, "k", "1") {
                Ok(_) => written += 1,
                Err(error) => return (written, Some(error)),
            }
        }
        (written, None)
    };
    thread::scope(|scope| {
        let writers: Vec<_> = members
            .iter()
            .map(|member| (member.id, member.running().handle()))
            .map(|(id, handle)| (id, scope.spawn(|| write(handle))))
            .collect();
        for _ in 0..20 {
            let old = leader(&members);
            members[old].move_leader(members[(old + 1) % 3].id).unwrap();
        }
        let old = leader(&members);
        let stopped = members[old].id;
        members[old].stop(&network);
        put(&members[(old + 1) % 3].port, "k", "1").unwrap();
        put(&members[(old + 2) % 3].port, "k", "1").unwrap();
        over.store(true, Ordering::Relaxed);
        for (id, writer) in writers {
            let (written, error) = writer.join().unwrap();
            assert!(written > 0);
            assert_eq!(error, (id == stopped).then_some(Error::Stopped), "after {written} writes");
        }
    });
    for member in members.iter_mut().filter(|member| member.running.is_some()) {
        member.stop(&network);
    }
}

#[test]
fn a_learner_joins_is_promoted_and_replaces_the_leader() {
    let network = Network::default();
    let mut members = start_cluster(&network, &NAMES);
    put(&members[0].port, "k", "1").unwrap();
    let old = leader(&members);
    let added = members[(old + 1) % 3].add(&url("d"), true).unwrap();
    let learner = added.member.unwrap();
    assert!(learner.is_learner && learner.name.is_empty() && added.members.len() == 4);
    assert_eq!(added.members.iter().filter(|member| member.is_learner).count(), 1);
    let header = added.header.unwrap();
    assert_eq!((header.revision, header.member_id), (0, members[(old + 1) % 3].id.0));

    let id = MemberId(learner.id);
    assert_eq!(members[old].add(&url("e"), true), Err(rejected(ClusterRejection::TooManyLearners)));
    assert_eq!(members[old].add(&url("a"), false), Err(rejected(ClusterRejection::PeerUrlExists)));
    assert_eq!(members[old].promote(id), Err(Error::LearnerNotReady));
    assert_eq!(members[old].promote(MemberId(5)), Err(rejected(ClusterRejection::IdNotFound)));
    assert_eq!(members[old].promote(members[old].id), Err(rejected(ClusterRejection::NotLearner)));
    assert_eq!(members[(old + 1) % 3].promote(id), Err(Error::NotLeader), "the leader has to be asked");
    assert_eq!(members[old].move_leader(id), Err(Error::BadLeaderTransferee));

    let d = join(&network, "d", &[&members[old]]);
    assert_eq!(d.id, id);
    d.published();
    assert!(d.running().handle().summary().is_learner() && d.status().is_learner);
    assert_eq!(own(&d, "k").as_deref(), Some("1"));
    assert_eq!(network.peers_of(id).len(), 3);
    members.push(d);

    let promoted = wait_for("the learner to be ready", || members[old].promote(id).ok());
    assert!(promoted.members.iter().all(|member| !member.is_learner));
    wait_for("the learner to know", || (!members[3].running().handle().summary().is_learner()).then_some(()));

    // The leader removes itself and stops, and the others elect a new one.
    let gone = members[old].id;
    assert_eq!(members[old].remove(gone).unwrap().members.len(), 3);
    wait_for("the removed member to stop", || members[old].running().has_ended().then_some(()));
    members[old].stop(&network);
    let next = leader(&members);
    put(&members[next].port, "k", "2").unwrap();
    assert_eq!(get(&members[3].port, "k").as_deref(), Some("2"));
    let wanted: Vec<PeerAddress> = members[next]
        .members(true)
        .into_iter()
        .filter(|member| member.id != members[next].id.0)
        .map(|member| PeerAddress { id: MemberId(member.id), urls: member.peer_ur_ls })
        .collect();
    assert_eq!(network.peers_of(members[next].id), wanted);
    assert_eq!(members[next].remove(gone), Err(rejected(ClusterRejection::IdRemoved)));

    // It cannot start again.
    let refused =
        node::start(members[old].config.clone(), std::sync::Arc::new(members[old].disk.clone())).unwrap_err();
    assert!(matches!(&refused, BootError::Removed), "{refused}");
    members.remove(old);
    members.iter_mut().for_each(|member| member.stop(&network));
}

/// A member that loses power at any point while joining resumes the join after a restart.
#[test]
fn a_joining_member_survives_power_loss() {
    let network = Network::default();
    let mut members = start_cluster(&network, &["a"]);
    for n in 0..50 {
        put(&members[0].port, &format!("k{n}"), "v").unwrap();
    }
    members[0].add(&url("b"), true).unwrap();
    // No messages reach it, so its log is empty when the power fails.
    let mut b = join(&network, "b", &[&members[0]]);
    network.cut(b.id);
    b.kill(&network);
    // The settings only matter for a member without a log.
    b.config.running_cluster = None;
    b.restart(&network);
    b.published();
    b.kill(&network);
    b.restart(&network);
    b.published();
    assert_eq!(own(&b, "k49").as_deref(), Some("v"));
    let id = b.id;
    wait_for("the learner to be ready", || members[0].promote(id).ok());
    members.push(b);
    put(&members[1].port, "k", "quorum of two").unwrap();
    // One of two voters can be removed while both are running.
    members[0].remove(id).unwrap();
    put(&members[0].port, "k", "quorum of one").unwrap();
    members.iter_mut().for_each(|member| member.stop(&network));
}

/// `--strict-reconfig-check` (contract/semantics.md 8.3).
#[test]
fn changes_that_endanger_the_quorum_are_refused() {
    let network = Network::default();
    let mut members = start_cluster(&network, &NAMES);
    let lead = leader(&members);
    let down = (lead + 1) % 3;
    let other = (lead + 2) % 3;
    network.cut(members[down].id);
    assert_eq!(members[lead].add(&url("d"), false), Err(Error::Unhealthy));
    assert_eq!(members[lead].add(&url("d"), true), Err(Error::Unhealthy), "for learners, too");
    assert_eq!(members[lead].remove(members[other].id), Err(Error::Unhealthy));
    assert_eq!(members[lead].remove(members[lead].id), Err(Error::Unhealthy));
    members[lead].remove(members[down].id).expect("a member that is down protects nothing");
    network.mend(members[down].id);

    // Two members remain. The third, added below, counts as down because it never starts.
    assert_eq!(members[lead].members(true).len(), 2);
    let added = members[lead].add(&url("d"), false).unwrap().member.unwrap();
    assert_eq!(members[lead].add(&url("e"), false), Err(Error::NotEnoughStarted));
    assert_eq!(members[lead].remove(members[other].id), Err(Error::NotEnoughStarted));
    members[lead].remove(MemberId(added.id)).unwrap();
    members.iter_mut().for_each(|member| member.stop(&network));
}

#[test]
fn without_the_check_such_changes_are_accepted() {
    let network = Network::default();
    let start = |name: &&str| {
        let config = node::Config { strict_reconfig_check: false, ..member_config(name, &NAMES) };
        TestMember::start(&network, config, vfs::SimDisk::new())
    };
    let mut members: Vec<TestMember> = NAMES.iter().map(start).collect();
    members.iter().for_each(TestMember::published);
    let lead = leader(&members);
    network.cut(members[(lead + 1) % 3].id);
    let added = members[lead].add(&url("d"), false).unwrap();
    assert_eq!(added.members.len(), 4);
    network.mend(members[(lead + 1) % 3].id);
    members.iter_mut().for_each(|member| member.stop(&network));
}

#[test]
fn the_last_voter_cannot_be_removed() {
    let network = Network::default();
    let config = node::Config { strict_reconfig_check: false, ..member_config("a", &["a"]) };
    let mut a = TestMember::start(&network, config, vfs::SimDisk::new());
    a.published();
    assert_eq!(a.remove(a.id), Err(Error::NotEnoughStarted));
    put(&a.port, "k", "1").unwrap();
    a.stop(&network);
}

#[test]
fn leadership_moves_when_asked_and_when_the_leader_stops() {
    let network = Network::default();
    let mut members = start_cluster(&network, &NAMES);
    let old = leader(&members);
    let next = (old + 1) % 3;
    assert_eq!(members[next].move_leader(members[next].id), Err(Error::NotLeader));
    members[old].move_leader(members[old].id).unwrap();
    members[old].move_leader(members[next].id).unwrap();
    assert_eq!(
        members[old].status().leader,
        members[next].id.0,
        "the answer comes when the new leader leads"
    );
    let term = members[next].status().raft_term;
    members[next].stop(&network);
    let last = leader(&members);
    put(&members[last].port, "k", "1").unwrap();
    assert_eq!(members[last].status().raft_term, term + 1, "transferred without a failed election");
    members.iter_mut().filter(|member| member.running.is_some()).for_each(|member| member.stop(&network));
}

/// A conf change takes effect only when the commit index that covers it is durable. A member that restarts
/// with an older configuration could otherwise count votes of members that were removed.
#[test]
fn a_change_is_applied_when_its_commit_is_durable() {
    let network = Network::default();
    let mut members = start_cluster(&network, &["a"]);
    for n in 0..10 {
        let is_learner = true;
        let added = members[0].add(&url(&format!("l{n}")), is_learner).unwrap().member.unwrap();
        let image = members[0].disk.crash(vfs::CrashPlan::LoseUnsynced);
        let found = wal::read(&image, "/data/member/wal".as_ref(), None).unwrap();
        let change =
            found.entries.iter().rev().find(|entry| entry.kind == types::raft::EntryKind::ConfChange);
        let change = change.expect("the change is in the log");
        let text = String::from_utf8_lossy(&change.data).into_owned();
        assert!(text.contains(&added.id.to_string()), "{text}");
        assert!(found.hard_state.commit >= change.index, "{:?} before {}", found.hard_state, change.index);
        members[0].remove(MemberId(added.id)).unwrap();
    }
    members[0].stop(&network);
}
