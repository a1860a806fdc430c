//! One of three members has lost its log. It uses the other members to replace itself, and rejoins with a new id.

use std::fs;

use e2e::{
    client::Client,
    cluster::{Cluster, OWN_URL},
    server::poll,
};
use proto::etcdserverpb::{
    HashKvRequest, Member, MemberListRequest, PutRequest, RangeRequest, StatusRequest,
};

const KEYS: i64 = 100;

fn put(client: &Client, key: &str) {
    client.ok(PutRequest { key: key.to_string().into(), value: "v".into(), ..Default::default() });
}

fn count(client: &Client) -> i64 {
    let key = "key-".into();
    let range_end = "key.".into();
    let all = RangeRequest { key, range_end, serializable: true, count_only: true, ..Default::default() };
    client.call(all).map_or(-1, |reply| reply.count)
}

fn members(client: &Client) -> Vec<Member> {
    client.call(MemberListRequest { linearizable: true }).map_or_else(|_| Vec::new(), |list| list.members)
}

fn cluster() -> Cluster {
    // The lost member must reach the others, so each needs its own client URL: etcd's default is the same for
    // all.
    let listen = format!("--listen-client-urls={OWN_URL}");
    let advertise = format!("--advertise-client-urls={OWN_URL}");
    Cluster::start(3, &["--replace-lost-member", &listen, &advertise])
}

/// A disk may be mounted late. While the cluster has no quorum, no member is replaced, and the cluster needs
/// this log in order to regain its quorum.
#[test]
fn a_log_that_reappears_is_used() {
    let mut cluster = cluster();
    let (leader, others) = cluster.leader();
    let lost = others[0];
    let id = cluster.id(others[0]);
    put(&cluster.members[leader].client(), "key-before");
    others.iter().for_each(|&member| cluster.members[member].kill());
    let wal = cluster.members[lost].data().join("member/wal");
    fs::rename(&wal, wal.with_extension("away")).unwrap();
    cluster.launch_again(lost);
    let waits = |log: String| log.contains("cannot replace this member yet").then_some(());
    assert!(poll(|| waits(cluster.members[lost].log())).is_some(), "{}", cluster.members[lost].log());
    fs::rename(wal.with_extension("away"), &wal).unwrap();
    assert_eq!(cluster.members[lost].wait_ready(), None, "the member ended: {}", cluster.members[lost].log());
    assert_eq!(cluster.id(lost), id);
    put(&cluster.members[lost].client(), "key-after");
}

#[test]
fn a_member_without_its_log_is_replaced() {
    let mut cluster = cluster();
    let (leader, others) = cluster.leader();
    let lost = others[0];
    let client = cluster.members[leader].client();
    (0..KEYS).for_each(|n| put(&client, &format!("key-{n:04}")));
    let data = cluster.members[lost].data().to_owned();
    let mut ids = vec![cluster.id(lost)];
    for round in 1..=2 {
        cluster.members[lost].kill();
        match round {
            1 => fs::remove_dir_all(data.join("member/wal")).unwrap(),
            _ => fs::remove_dir_all(&data).unwrap(),
        }
        cluster.restart(lost);
        let whole = poll(|| {
            let members = members(&client);
            let votes = |member: &Member| !member.is_learner && !member.name.is_empty();
            (members.len() == 3 && members.iter().all(votes)).then_some(members)
        });
        let log = cluster.members[lost].log();
        let whole = whole.unwrap_or_else(|| panic!("the new member is no voter: {log}"));
        assert!(whole.iter().all(|member| !ids.contains(&member.id)), "an old id is still in use: {whole:?}");
        let own = cluster.members[lost].client();
        ids.push(cluster.id(lost));
        // The leader learns of the promotion before the member does.
        let status = || own.call(StatusRequest {}).ok();
        let votes = poll(|| status().filter(|status| !status.is_learner).map(drop));
        assert!(votes.is_some(), "the member does not learn that it is a voter: {log}");
        put(&own, &format!("key-by-itself-{round}"));
        assert!(
            poll(|| (count(&own) == KEYS + round).then_some(())).is_some(),
            "it has {} keys",
            count(&own)
        );
        let revision = own.ok(HashKvRequest::default()).hash_revision;
        let hash = |client: &Client| client.ok(HashKvRequest { revision }).hash;
        assert_eq!(hash(&own), hash(&client));
        assert_eq!(data.join("member.lost-1").exists(), round == 1, "what was left is kept");
        assert!(poll(|| (!data.join("replacing").exists()).then_some(())).is_some(), "{log}");
    }
}
