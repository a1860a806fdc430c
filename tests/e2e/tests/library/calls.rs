//! Single calls: their results, and their behaviour when servers fail.

use std::time::{Duration, Instant};

use e2e::cluster::Cluster;
use mainstay_client::{Client, Compare, Error, Keys, Op, OpResult, Revision, Settings};
use sha2::{Digest, Sha256};
use tokio::net::TcpSocket;

use crate::{
    library::{
        connect, run,
        sessions::{enable_users, end_tokens},
        with_server,
    },
    relay::Relay,
};

#[test]
fn keys_are_written_on_condition() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        assert_eq!(client.get("a").await.unwrap(), None);
        let first = client.create("a", "1").await.unwrap();
        let Err(Error::Conflict { current: Some(found) }) = client.create("a", "2").await else {
            panic!("created twice")
        };
        assert_eq!((found.value.to_str(), found.mod_revision, found.version), (Ok("1"), first, 1));

        let second = client.update_if("a", first, "2").await.unwrap();
        assert!(second > first);
        let stale = client.update_if("a", first, "3").await;
        assert!(
            matches!(stale, Err(Error::Conflict { current: Some(found) }) if found.mod_revision == second)
        );
        assert!(matches!(client.delete_if("a", first).await, Err(Error::Conflict { current: Some(_) })));
        assert_eq!(client.delete_if("a", second).await.unwrap(), second.next());
        assert!(matches!(client.update_if("a", second, "3").await, Err(Error::Conflict { current: None })));

        let entry = client.get("a").at(first).await.unwrap().unwrap();
        assert_eq!((&entry.key, entry.create_revision), (&"a".into(), first));
        assert!(matches!(client.get("a").at(Revision(99)).await, Err(Error::Refused { .. })));
    });
}

#[test]
fn a_key_with_a_ttl_is_deleted() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        client.put("long", "1").ttl(Duration::from_secs(3600)).await.unwrap();
        let refused = client.create("long", "2").ttl(Duration::from_secs(1)).await;
        assert!(matches!(refused, Err(Error::Conflict { current: Some(found) }) if found.lease.is_some()));

        let written = client.put("short", "1").ttl(Duration::from_secs(1)).await.unwrap();
        let mut watch = client.watch("short").after(written, None).await.unwrap();
        let changes = watch.next().await.unwrap();
        assert!(matches!(changes.events[..], [mainstay_client::Event::Delete { .. }]), "{changes:?}");
        assert!(client.get("long").await.unwrap().is_some());
    });
}

#[test]
fn transactions_execute_one_branch() {
    with_server(&[], async |address| {
        let client = connect(&address).await.namespace("ns/");
        client.put("a", "1").await.unwrap();
        let move_a = || {
            client
                .txn()
                .when(Compare::value("a").equals("1"))
                .when(Compare::absent("b"))
                .then(Op::delete("a").with_previous())
                .then(Op::put("b", "1"))
                .otherwise(Op::get(Keys::all()))
        };
        let done = move_a().commit().await.unwrap();
        assert!(done.succeeded);
        let OpResult::Delete { deleted: 1, previous } = &done.results[0] else { panic!("{done:?}") };
        assert_eq!(previous[0].key, "a");

        let refused = move_a().commit().await.unwrap();
        let keys: Vec<_> = refused.entries().map(|entry| entry.key.to_string()).collect();
        assert_eq!((refused.succeeded, keys), (false, vec!["b".to_owned()]));
        // The keys are in the namespace only.
        let outside = connect(&address).await;
        assert_eq!(outside.get("ns/b").await.unwrap().unwrap().mod_revision, done.revision);
        assert_eq!(client.delete(Keys::all()).await.unwrap(), 1);
    });
}

#[test]
fn a_write_is_repeated_only_if_its_result_can_be_determined() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let client = connect(relay.address()).await;
        let direct = connect(&address).await;
        let first = client.put("a", "1").await.unwrap();

        // The server executes the request, but its reply is lost with the connection.
        relay.lose_next_answer();
        let lost = client.put("a", "2").await;
        assert!(matches!(lost, Err(Error::OutcomeUnknown { .. })), "{lost:?}");
        let entry = direct.get("a").await.unwrap().unwrap();
        assert_eq!((entry.version, entry.value), (2, "2".into()));

        // The condition of this write fails. The reply is lost, so the client retries and learns of the conflict.
        relay.lose_next_answer();
        let refused = client.update_if("a", first, "3").await;
        assert!(matches!(refused, Err(Error::Conflict { .. })), "{refused:?}");
        // The condition of this write holds. After the lost reply, the client finds the key changed, but
        // cannot tell whether its own write changed it.
        relay.lose_next_answer();
        let written = client.update_if("a", entry.mod_revision, "3").await;
        assert!(matches!(written, Err(Error::OutcomeUnknown { .. })), "{written:?}");
        assert_eq!(direct.get("a").await.unwrap().unwrap().version, 3);

        // Another client deletes the new key. Retrying the lost request would create the key again.
        let mut watch = direct.watch("b").await.unwrap();
        relay.lose_next_answer();
        let deleted = async {
            watch.next().await.unwrap();
            direct.delete("b").await.unwrap()
        };
        let (created, deleted) = tokio::join!(client.create("b", "1"), deleted);
        assert!(matches!(created, Err(Error::OutcomeUnknown { .. })), "{created:?}");
        assert_eq!((deleted, direct.get("b").await.unwrap()), (1, None));

        relay.lose_next_answer();
        assert_eq!(client.get("a").await.unwrap().unwrap().version, 3);
        // After a lost connection, a write first asks for the leader. Without this put, the relay could drop that
        // answer instead of the transaction's.
        client.put("c", "1").await.unwrap();
        relay.lose_next_answer();
        assert_eq!(client.txn().then(Op::get("a")).commit().await.unwrap().entries().count(), 1);
        assert_eq!(relay.lost(), 6);
    });
}

#[test]
fn a_dead_endpoint_costs_time_once() {
    with_server(&[], async |address| {
        // The operating system accepts connections on this socket, but no program answers.
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        silent.set_nonblocking(true).unwrap();
        let tried = || std::iter::from_fn(|| silent.accept().ok()).count();
        let begun = Instant::now();
        let client = connect(&format!("{}, {address}", silent.local_addr().unwrap())).await;
        client.put("a", "1").await.unwrap();
        let first = begun.elapsed();
        assert!(first < Duration::from_secs(5), "{first:?}");
        assert_eq!(tried(), 1);
        for _ in 0..10 {
            client.get("a").await.unwrap();
        }
        assert_eq!(tried(), 0);
    });
}

#[test]
fn a_snapshot_is_a_file_with_its_hash() {
    with_server(&[], async |address| {
        let client = connect(&address).await;
        client.put("a", "kept").await.unwrap();
        let mut file = Vec::new();
        let mut snapshot = client.snapshot().await.unwrap();
        while let Some(piece) = snapshot.next().await.unwrap() {
            file.extend_from_slice(&piece);
        }
        let (data, hash) = file.split_at(file.len() - 32);
        assert_eq!(Sha256::digest(data).as_slice(), hash);
        assert!(data.windows(4).any(|bytes| bytes == b"kept"));
    });
}

#[test]
fn a_leader_that_dies_is_replaced() {
    a_leader_is_replaced("KILL");
}

/// The leader's connections stay open, but it stops answering.
#[test]
fn a_leader_that_falls_silent_is_replaced() {
    a_leader_is_replaced("STOP");
}

/// The client has no call in flight that could detect the freeze, and must not lose its write to the frozen member.
#[test]
fn a_member_that_froze_while_the_client_was_idle_gets_no_write() {
    let cluster = Cluster::start(3, &[]);
    let (leader, others) = cluster.leader();
    let endpoints = [others[0], leader].map(|member| cluster.members[member].address().to_string()).join(",");
    run(async {
        let client = connect(&endpoints).await.timeout(Duration::from_secs(60));
        cluster.members[others[0]].signal("STOP");
        // The idle time after which the client checks a member before using it.
        tokio::time::sleep(Duration::from_secs(3)).await;
        client.put("a", "1").await.unwrap();
        assert_eq!(client.get("a").await.unwrap().unwrap().version, 1);
    });
}

fn a_leader_is_replaced(signal: &str) {
    let cluster = Cluster::start(3, &[]);
    let (leader, others) = cluster.leader();
    let order = [leader, others[0], others[1]];
    let endpoints = order.map(|member| cluster.members[member].address().to_string()).join(",");
    run(async {
        let client = connect(&endpoints).await;
        let session = client.session(Duration::from_secs(10)).await.unwrap();
        let lock = session.lock("m").await.unwrap();
        let mut watch = client.watch("a").await.unwrap();
        let mut written = Vec::new();
        for round in 0..20 {
            if round == 5 {
                cluster.members[leader].signal(signal);
            }
            match client.put("a", round.to_string()).await {
                Ok(revision) => written.push((revision, round.to_string())),
                Err(Error::OutcomeUnknown { .. }) => {}
                Err(error) => panic!("{error:?}"),
            }
        }
        // At most one write is lost: the one that was sent to the leader. No write is sent to a member that
        // does not yet know that the leader is gone.
        assert!(written.len() >= 19, "{written:?}");
        // Each acknowledged write appears once, in order.
        let mut seen = Vec::new();
        while seen.last() != written.last() {
            let changes = watch.next().await.unwrap();
            let value = changes.events[0].entry().unwrap().value.to_string();
            if written.contains(&(changes.revision, value.clone())) {
                seen.push((changes.revision, value));
            }
        }
        assert_eq!(seen, written);
        let fenced = client.txn().when(lock.fence()).then(Op::put("b", "1")).commit().await.unwrap();
        assert!(fenced.succeeded && !session.is_lost());
    });
}

#[test]
fn unreachable_servers_are_reported_with_the_reason() {
    run(async {
        // The socket reserves its port and refuses connections, because it does not listen.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let gone = socket.local_addr().unwrap().to_string();
        let error = Client::connect(&gone).await.unwrap_err();
        let text = error.to_string();
        assert!(matches!(error, Error::Unavailable { .. }), "{error:?}");
        assert!(text.contains(&gone) && text.contains("refused"), "{text}");
        for settings in ["", "nonsense", "http://a:99999"] {
            assert!(matches!(Client::connect(settings).await, Err(Error::Settings(_))), "{settings}");
        }
    });
}

#[test]
fn a_restarted_server_is_used_again() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let client = connect(relay.address()).await;
        for round in 1..=3 {
            client.put("a", "1").await.unwrap();
            relay.cut();
            assert_eq!(client.get("a").await.unwrap().unwrap().version, round);
        }
    });
}

#[test]
fn tokens_are_renewed() {
    with_server(&["--bcrypt-cost=4"], async |address| {
        enable_users(&address, "root", "p");
        let login = |password: &str| Client::connect(Settings::new([&address]).login("root", password));
        let client = login("p").await.unwrap();
        client.put("a", "1").await.unwrap();
        let mut watch = client.watch("a").await.unwrap();
        end_tokens(&address, "root", "p");
        client.put("a", "2").await.unwrap();
        assert_eq!(watch.next().await.unwrap().events[0].entry().unwrap().value, "2");
        // A watch is the first call that needs a new token. It must be open before the next write.
        end_tokens(&address, "root", "p");
        let mut late = client.watch("a").await.unwrap();
        client.put("a", "3").await.unwrap();
        assert_eq!(late.next().await.unwrap().events[0].entry().unwrap().value, "3");
        assert!(matches!(login("x").await, Err(Error::Unauthenticated { .. })));
        let anonymous = connect(&address).await;
        assert!(matches!(anonymous.get("a").await, Err(Error::Unauthenticated { .. })));
    });
}
