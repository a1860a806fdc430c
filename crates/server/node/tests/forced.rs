//! `--force-new-cluster`: the remaining member of a cluster continues alone.

use std::{
    pin::pin,
    task::{Context, Waker},
};

use node::Caller;
use proto::etcdserverpb::{PutRequest, RangeRequest};

use crate::members::{Network, TestMember, join, leader, start_cluster, url, wait_for};
use crate::support::{get, put, range};

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Two of three members are lost for good. The third has an entry that was never committed.
fn survivor(network: &Network) -> TestMember {
    let mut members = start_cluster(network, &NAMES);
    for n in 0..5 {
        put(&members[0].port, &format!("k{n}"), "1").unwrap();
    }
    let at = leader(&members);
    let revision = members[at].status().header.unwrap().revision;
    wait_for("all writes on the survivor", || (revision_of(&members[at]) == revision).then_some(()));
    network.cut(members[at].id);
    let request = PutRequest { key: "unheard".into(), value: "v".into(), ..Default::default() };
    let port = members[at].port.clone();
    let mut call = pin!(port.put(Caller::default(), request));
    assert!(call.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
    // Answers arrive in order, so the core has accepted the write, and an orderly stop writes it to the log.
    assert_eq!(revision_of(&members[at]), revision);
    let mut survivor = members.swap_remove(at);
    survivor.stop(network);
    members.iter_mut().for_each(|member| member.stop(network));
    survivor.config.force_new_cluster = true;
    survivor
}

fn revision_of(member: &TestMember) -> i64 {
    let request = RangeRequest { key: "k0".into(), serializable: true, ..Default::default() };
    range(&member.port, request).unwrap().header.unwrap().revision
}

#[test]
fn a_forced_single_member_cluster_continues_and_can_be_extended() {
    let network = Network::default();
    let mut alone = survivor(&network);
    let id = alone.id;
    let cluster = alone.config.initial_cluster.clone();
    alone.restart(&network);
    alone.published();
    assert_eq!(alone.id, id, "it keeps its id");
    assert_eq!(get(&alone.port, "k4").as_deref(), Some("1"));
    assert_eq!(get(&alone.port, "unheard").as_deref(), Some("v"), "the others may have committed it");
    assert_eq!(alone.members(true).iter().map(|member| member.id).collect::<Vec<_>>(), [id.0]);
    put(&alone.port, "after", "1").unwrap();

    // Without the flag it remains a cluster of one, whatever the other flags say.
    alone.stop(&network);
    alone.config.force_new_cluster = false;
    assert_eq!(alone.config.initial_cluster, cluster);
    alone.restart(&network);
    alone.published();
    assert_eq!(alone.members(true).len(), 1);
    assert_eq!(get(&alone.port, "after").as_deref(), Some("1"));

    alone.add(&url("d"), true).unwrap();
    let mut fourth = join(&network, "d", &[&alone]);
    wait_for("the learner to be ready", || alone.promote(fourth.id).ok());
    fourth.published();
    assert_eq!(get(&fourth.port, "k4").as_deref(), Some("1"));
    put(&fourth.port, "both", "1").unwrap();
    assert_eq!(get(&alone.port, "both").as_deref(), Some("1"));
    fourth.stop(&network);
    alone.stop(&network);
}

/// Raft would refuse to remove the last voter, on this start and on every later start.
#[test]
fn a_learner_is_refused_and_can_still_start() {
    let network = Network::default();
    let mut voter = start_cluster(&network, &["a"]).remove(0);
    voter.add(&url("b"), true).unwrap();
    let mut learner = join(&network, "b", &[&voter]);
    learner.published();
    learner.stop(&network);
    let forced = node::Config { force_new_cluster: true, ..learner.config.clone() };
    let refused = node::start(forced, std::sync::Arc::new(learner.disk.clone())).unwrap_err().to_string();
    assert!(refused.contains("is a learner") && refused.contains("`mainstay recover plan "), "{refused}");
    learner.restart(&network);
    learner.published();
    assert_eq!(learner.members(false).len(), 2);
    learner.stop(&network);
    voter.stop(&network);
}

/// The changes are durable before the member runs, so a power loss right after the start is harmless.
#[test]
fn power_may_fail_at_any_time() {
    let network = Network::default();
    let mut alone = survivor(&network);
    for _ in 0..3 {
        alone.restart(&network);
        alone.kill(&network);
    }
    alone.config.force_new_cluster = false;
    alone.restart(&network);
    alone.published();
    assert_eq!(alone.members(true).len(), 1);
    assert_eq!(get(&alone.port, "k0").as_deref(), Some("1"));
    assert_eq!(get(&alone.port, "unheard").as_deref(), Some("v"));
    alone.stop(&network);
}
