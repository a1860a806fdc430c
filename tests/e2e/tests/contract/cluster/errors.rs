//! Errors that need a follower, a learner, a lost leader or a lost quorum.

use e2e::{
    binary,
    client::Client,
    cluster::Cluster,
    server::{poll, run},
};
use proto::{
    etcdserverpb::{self as pb, MemberAddRequest, MoveLeaderRequest},
    health::{HealthCheckRequest, HealthCheckResponse, health_check_response::ServingStatus},
};

use crate::contract::{common::*, gaps::KNOWN_GAPS};

/// Maximum number of clusters to try until a membership change is lost along with the leader.
const ATTEMPTS: usize = 5;

e2e::cases! { KNOWN_GAPS;
    a_follower_cannot_hand_over => "errors" ["ErrGRPCNotLeader"];
    a_learner_serves_little => "errors" ["ErrGRPCNotSupportedForLearner"];
    changes_need_a_healthy_cluster => "errors" ["ErrGRPCUnhealthy"];
    the_first_start_is_not_repeated => "errors" ["member bootstrapped", "member count"];
    a_lost_leader => "errors" ["ErrGRPCLeaderChanged", "ErrGRPCTimeoutDueToLeaderFail"];
    a_lost_quorum => "errors" ["ErrGRPCNoLeader", "ErrGRPCTimeoutDueToConnectionLost"];
    a_transfer_to_a_stopped_member => "errors" ["errors.ErrTimeoutLeaderTransfer"];
}

fn a_follower_cannot_hand_over() {
    let cluster = Cluster::start(3, &[]);
    let (leader, others) = cluster.leader();
    let request = MoveLeaderRequest { target_id: cluster.id(others[1]) };
    let refused = cluster.members[others[0]].client().fails(request);
    assert_eq!(refused, promised("ErrGRPCNotLeader"));
    cluster.members[leader].client().ok(request);
    assert_eq!(cluster.leader().0, others[1]);
}

fn a_learner_serves_little() {
    let mut cluster = Cluster::start(1, &[]);
    cluster.join_learner();
    assert!(cluster.members[1].logs("ready to serve client requests"), "{}", cluster.members[1].log());
    put_ok(&cluster.members[0].client(), "k", "v");
    let learner = cluster.client_of(1);
    let refusal = promised("ErrGRPCNotSupportedForLearner");
    assert_eq!(learner.fails(put("k", "w")), refusal);
    assert_eq!(learner.fails(range("k")), refusal);
    assert_eq!(learner.fails(delete("k")), refusal);
    assert_eq!(learner.fails(txn(vec![range_op("k")])), refusal);
    assert_eq!(learner.fails(pb::LeaseGrantRequest { ttl: 10, id: 0 }), refusal);
    assert_eq!(learner.fails(pb::MemberListRequest { linearizable: true }), refusal);
    let mut stream = watch(&learner);
    stream.send(&create_request(create("k")));
    assert_eq!(stream.next().unwrap_err(), refusal);
    learner.ok(pb::StatusRequest {});
    let own = pb::RangeRequest { serializable: true, ..range("k") };
    let found = poll(|| Some(pairs(&learner.ok(own.clone()))).filter(|found| found == &["k=v"]));
    assert!(found.is_some(), "the learner receives no data");
}

fn changes_need_a_healthy_cluster() {
    let mut cluster = Cluster::start(3, &[]);
    let (leader, others) = cluster.leader();
    cluster.members[others[0]].kill();
    let request = MemberAddRequest { peer_ur_ls: vec!["http://127.0.0.1:4".into()], is_learner: false };
    let refused = cluster.members[leader].client().fails(request);
    assert_eq!(refused, promised("ErrGRPCUnhealthy"));
}

/// A member that has lost its data directory must not start again, whatever flags it has.
fn the_first_start_is_not_repeated() {
    let mut cluster = Cluster::start(3, &[]);
    let (leader, others) = cluster.leader();
    let lost = others[0];
    // Its name in the member list proves that it has started.
    let started = poll(|| {
        let members = cluster.members[leader].client().ok(pb::MemberListRequest::default()).members;
        members.iter().all(|member| !member.name.is_empty()).then_some(())
    });
    assert!(started.is_some(), "not all members have published their names");
    cluster.members[lost].kill();
    let peer = cluster.entries()[lost].split_once('=').unwrap().1.to_owned();
    let dir = tempfile::tempdir().unwrap();
    let data = format!("--data-dir={}", dir.path().display());
    let clients =
        ["--listen-client-urls=http://127.0.0.1:0", "--advertise-client-urls=http://127.0.0.1:2379"];
    let attempt = |flags: Vec<String>| {
        let mut all: Vec<&str> = flags.iter().map(String::as_str).collect();
        all.push(&data);
        all.extend(clients);
        run(&all, &[])
    };

    let again = attempt(cluster.flags_of(lost, &peer, "new"));
    assert_ne!(again.code, Some(0));
    let reason = promised("member bootstrapped").message.replace("member ID ", "");
    assert!(again.stderr.contains(&reason), "{}", again.stderr);

    let mut flags = cluster.flags_of(lost, &peer, "existing");
    let initial = flags.iter_mut().find(|flag| flag.starts_with("--initial-cluster=")).unwrap();
    initial.push_str(",m9=http://127.0.0.1:5");
    let more = attempt(flags);
    assert_ne!(more.code, Some(0));
    assert!(more.stderr.contains(&promised("member count").message), "{}", more.stderr);
    cluster.restart(lost);
}

/// The leader stops answering without closing its connections. etcd fails a pending read when a new leader is
/// elected, and loses a write that was sent to the old leader. This server retries both with the new leader
/// (contract/deviations.tsv), but not a membership change, whose result is then unknown.
fn a_lost_leader() {
    // On a slow machine the change may reach the next leader and succeed.
    let lost = (0..ATTEMPTS).any(|_| {
        let cluster = Cluster::start(3, &[]);
        let (leader, others) = cluster.leader();
        let writer = cluster.members[others[0]].address();
        let reader = cluster.members[others[1]].address();
        let members = Client::connect(writer).ok(pb::MemberListRequest::default()).members;
        let update = pb::MemberUpdateRequest { id: members[0].id, peer_ur_ls: members[0].peer_ur_ls.clone() };
        cluster.members[leader].signal("STOP");
        let (write, change, read) = std::thread::scope(|scope| {
            let write = scope.spawn(|| Client::connect(writer).call(put("k", "v")));
            let change = scope.spawn(|| Client::connect(writer).call(update));
            let read = Client::connect(reader).call(range("k"));
            (write.join().unwrap(), change.join().unwrap(), read)
        });
        match read {
            Ok(_) => assert!(!binary::is_etcd(), "etcd does not ask the next leader"),
            Err(status) => assert_eq!((status, binary::is_etcd()), (promised("ErrGRPCLeaderChanged"), true)),
        }
        cluster.members[leader].signal("CONT");
        if !binary::is_etcd() {
            assert!(write.is_ok(), "{write:?}");
            // The old leader receives the first attempt when it resumes.
            put_ok(&cluster.members[leader].client(), "other", "v");
            assert_eq!(Client::connect(reader).ok(range("k")).kvs[0].version, 1);
        }
        change.is_err_and(|status| {
            assert_eq!(status, promised("ErrGRPCTimeoutDueToLeaderFail"));
            true
        })
    });
    assert!(lost, "no change was lost with its leader");
}

/// A leader that loses its quorum. Calls time out as at etcd, but this server also says that it cannot serve.
fn a_lost_quorum() {
    let mut cluster = Cluster::start(3, &[]);
    let (leader, others) = cluster.leader();
    let client = cluster.members[leader].client();
    let mut health = client.open::<HealthCheckRequest, HealthCheckResponse>("grpc.health.v1.Health/Watch");
    health.send(&HealthCheckRequest::default());
    health.finish();
    assert_eq!(health.message().status(), ServingStatus::Serving);
    others.iter().for_each(|other| cluster.members[*other].signal("STOP"));
    let first = client.fails(put("k", "v"));
    assert_eq!(client.with("hasleader", b"true").fails(range("k")), promised("ErrGRPCNoLeader"));
    let own = pb::RangeRequest { serializable: true, ..range("k") };
    assert_eq!(client.ok(own).kvs, []);
    // The member was still the leader when it got the first write, unless the machine is very slow.
    let timeouts = ["ErrGRPCTimeout", "ErrGRPCTimeoutDueToConnectionLost", "context.DeadlineExceeded"];
    assert!(timeouts.map(promised).contains(&first), "{first:?}");
    assert_eq!(client.fails(range("k")), promised("ErrGRPCTimeout"));
    assert_eq!(client.fails(put("k", "v")), promised("context.DeadlineExceeded"));
    if binary::is_etcd() {
        return;
    }
    assert_eq!(client.with("hasleader", b"recent").fails(put("k", "v")), promised("ErrGRPCNoLeader"));
    assert_eq!(health.message().status(), ServingStatus::NotServing);
    assert_eq!(client.ok(HealthCheckRequest::default()).status(), ServingStatus::NotServing);
    let ready = cluster.members[leader].get("/readyz");
    assert!(ready.text().contains("linearizable_read failed: etcdserver: no leader"), "{}", ready.text());
    assert_eq!(cluster.members[leader].get("/livez").text(), "ok\n");

    others.iter().for_each(|other| cluster.members[*other].kill());
    cluster.restart(others[0]);
    assert_eq!(health.message().status(), ServingStatus::Serving);
    put_ok(&client, "k", "v");
}

/// etcd has no timeout of its own here: it waits as long as the caller does.
fn a_transfer_to_a_stopped_member() {
    if binary::is_etcd() {
        return;
    }
    let cluster = Cluster::start(3, &[]);
    let (leader, others) = cluster.leader();
    let request = MoveLeaderRequest { target_id: cluster.id(others[0]) };
    cluster.members[others[0]].signal("STOP");
    let refused = cluster.members[leader].client().fails(request);
    assert_eq!(refused, promised("errors.ErrTimeoutLeaderTransfer"));
    cluster.members[others[0]].signal("CONT");
}
