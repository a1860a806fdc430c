//! Tests of the client crate with a server: broken connections, expired tokens, and locks.

mod endpoints;
mod leaders;
mod renewal;

use std::time::Duration;

use client::{Client, Election, Error, Mutex, Observer, Session, Settings, Watches, prefix_end};
use e2e::{TIMEOUT, server::Server};
use proto::etcdserverpb as pb;
use tokio::{net::TcpSocket, time::timeout};

use crate::relay::Relay;

fn settings(endpoints: &[&str]) -> Settings {
    let endpoints = endpoints.iter().map(|endpoint| (*endpoint).to_owned()).collect();
    Settings { endpoints, request_timeout: Some(TIMEOUT), wait: true, ..Settings::default() }
}

async fn open(endpoint: &str) -> Client {
    Client::open(&settings(&[endpoint])).await.unwrap()
}

fn put(key: &str, value: &str) -> pb::PutRequest {
    pb::PutRequest { key: key.to_owned().into(), value: value.to_owned().into(), ..Default::default() }
}

fn key(key: &str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.to_owned().into(), ..Default::default() }
}

/// Runs a test with a server.
fn with_server<F: Future<Output = ()>>(flags: &[&str], test: impl FnOnce(String) -> F) {
    let server = Server::start(flags);
    run(test(server.address().to_string()));
}

/// Runs a test in the same kind of runtime as the tools use.
fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { timeout(TIMEOUT, test).await.unwrap() });
}

/// Enables authentication. Returns the settings with root's login.
async fn with_users(address: &str) -> Settings {
    let client = open(address).await;
    let root = "root".to_owned();
    let password = "p".to_owned();
    let user =
        pb::AuthUserAddRequest { name: root.clone(), password: password.clone(), ..Default::default() };
    client.user_add(user).await.unwrap();
    client.role_add(pb::AuthRoleAddRequest { name: root.clone() }).await.unwrap();
    let grant = pb::AuthUserGrantRoleRequest { user: root.clone(), role: root.clone() };
    client.user_grant_role(grant).await.unwrap();
    client.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    Settings { login: Some((root, password)), ..settings(&[address]) }
}

/// Disables and enables authentication, which invalidates all tokens.
async fn end_tokens(root: &Client, address: &str) {
    root.auth_disable(pb::AuthDisableRequest {}).await.unwrap();
    open(address).await.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
}

/// An address that refuses connections while the socket exists: the socket reserves the port.
fn refusing_address() -> (TcpSocket, String) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    (socket, address)
}

#[test]
fn the_next_endpoint_replaces_a_dead_one() {
    with_server(&[], async |address| {
        let (_socket, gone) = refusing_address();
        let client = Client::open(&settings(&[&gone, &address])).await.unwrap();
        client.put(put("a", "1")).await.unwrap();
        assert_eq!(client.range(key("a")).await.unwrap().count, 1);

        // Long enough for one attempt on a busy machine.
        let alone = Settings { request_timeout: Some(Duration::from_secs(1)), ..settings(&[&gone]) };
        let error = Client::open(&alone).await.unwrap().put(put("a", "1")).await.unwrap_err();
        let Error::TimeUp(Some(cause)) = &error else { panic!("{error:?}") };
        assert!(cause.contains(&gone) && cause.contains("refused"), "{cause}");

        let impatient = Settings { wait: false, ..alone };
        let error = Client::open(&impatient).await.unwrap().range(key("a")).await.unwrap_err();
        assert_eq!(error.status().unwrap().code(), client::Code::Unavailable, "{error:?}");
    });
}

#[test]
fn sockets_in_the_file_system_are_endpoints() {
    with_server(&[], async |address| {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("m1");
        let listener = tokio::net::UnixListener::bind(&path).unwrap();
        tokio::spawn(async move {
            let (mut client, _) = listener.accept().await.unwrap();
            let mut server = tokio::net::TcpStream::connect(&address).await.unwrap();
            tokio::io::copy_bidirectional(&mut client, &mut server).await
        });
        let client = open(&format!("unix://{}", path.display())).await;
        client.put(put("a", "1")).await.unwrap();
        assert_eq!(client.range(key("a")).await.unwrap().count, 1);
    });
}

#[test]
fn reads_are_repeated_and_writes_are_not() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let client = open(relay.address()).await;
        let direct = open(&address).await;
        client.put(put("a", "1")).await.unwrap();

        // The server executes the request, but its reply is lost with the connection.
        relay.lose_next_answer();
        let error = client.put(put("a", "2")).await.unwrap_err();
        assert_eq!(error.status().unwrap().code(), client::Code::Unavailable, "{error:?}");
        let kv = direct.range(key("a")).await.unwrap().kvs.remove(0);
        assert_eq!((kv.version, &kv.value[..]), (2, &b"2"[..]));

        // The lost connection has no further effect: the next write is sent immediately, and once.
        client.put(put("a", "3")).await.unwrap();
        relay.lose_next_answer();
        let kv = client.range(key("a")).await.unwrap().kvs.remove(0);
        assert_eq!((kv.version, &kv.value[..]), (3, &b"3"[..]));
        assert_eq!(relay.lost(), 2);
    });
}

#[test]
fn watches_resume_where_they_stopped() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let client = open(relay.address()).await;
        let direct = open(&address).await;
        let mut watches = Watches::new(&client, true);
        let range = |prefix: &str| pb::WatchCreateRequest {
            key: prefix.to_owned().into(),
            range_end: prefix_end(prefix.as_bytes()).into(),
            ..Default::default()
        };
        assert_eq!((watches.add(range("a")).await, watches.add(range("b")).await), (0, 1));
        watches.ask_progress().await.unwrap();
        let received = watches.next().await.unwrap();
        assert!(received.reply.events.is_empty() && received.watches == [0, 1], "{received:?}");

        let mut seen = Vec::new();
        for round in 0..4 {
            direct.put(put("a", &round.to_string())).await.unwrap();
            direct.put(put("b", &round.to_string())).await.unwrap();
            for _ in 0..2 {
                let received = watches.next().await.unwrap();
                let kv = received.reply.events[0].kv.clone().unwrap();
                seen.push((received.watches[0], String::from_utf8(kv.value.to_vec()).unwrap()));
                assert_eq!(received.reply.events.len(), 1);
            }
            // The connection breaks between two events, when both watches have received all events.
            relay.cut();
        }
        seen.sort();
        let expected: Vec<_> =
            (0..2).flat_map(|watch| (0..4).map(move |round| (watch, round.to_string()))).collect();
        assert_eq!(seen, expected);

        direct.compact(pb::CompactionRequest { revision: 5, physical: true }).await.unwrap();
        let old = watches.add(pb::WatchCreateRequest { start_revision: 2, ..range("a") }).await;
        let received = watches.next().await.unwrap();
        assert!(
            received.watches == [old] && received.reply.canceled && received.reply.compact_revision == 5,
            "{received:?}"
        );
        assert!(!watches.is_over());
    });
}

#[test]
fn a_quiet_watch_survives_a_compaction() {
    with_server(&["--watch-progress-notify-interval=100ms"], async |address| {
        let relay = Relay::to(&address).await;
        let client = open(relay.address()).await;
        let direct = open(&address).await;
        let mut watches = Watches::new(&client, true);
        let of = |key: &'static str, progress_notify: bool| {
            let key = key.into();
            pb::WatchCreateRequest { key, progress_notify, ..Default::default() }
        };
        let quiet = watches.add(of("a", false)).await;
        let other = watches.add(of("b", true)).await;
        // Both watches exist before the first write.
        assert_eq!(watches.next().await.unwrap().watches, [other]);
        let mut revision = 0;
        for _ in 0..3 {
            revision = direct.put(put("c", "1")).await.unwrap().header.unwrap().revision;
        }
        // The server reports the progress of both watches together, but only one has requested it.
        let mut notified = 0;
        while notified < 2 {
            let next = watches.next().await.unwrap();
            assert_eq!(next.watches, [other]);
            notified += u32::from(next.reply.header.unwrap().revision >= revision);
        }
        direct.compact(pb::CompactionRequest { revision, physical: true }).await.unwrap();
        relay.cut();
        direct.put(put("a", "1")).await.unwrap();
        loop {
            let next = watches.next().await.unwrap();
            assert!(!next.reply.canceled, "{next:?}");
            if next.watches == [quiet] {
                break;
            }
        }
    });
}

#[test]
fn locks_are_granted_in_order() {
    with_server(&[], async |address| {
        let client = open(&address).await;
        let first = Session::open(&client, 60).await.unwrap();
        let second = Session::open(&client, 60).await.unwrap();
        let held = Mutex::lock(&first, "m").await.unwrap();
        assert_eq!(held.key(), format!("m/{:x}", first.lease()).as_bytes());
        let mut waiting = Box::pin(Mutex::lock(&second, "m"));
        // The waiter is in the queue before the lock is released.
        let in_queue = async {
            let all = pb::RangeRequest { range_end: prefix_end(b"m/").into(), ..key("m/") };
            while client.range(all.clone()).await.unwrap().count < 2 {}
        };
        tokio::select! {
            _ = &mut waiting => panic!("two hold the lock"),
            () = in_queue => {}
        }
        held.unlock().await.unwrap();
        let held = waiting.await.unwrap();
        assert_eq!(held.key(), format!("m/{:x}", second.lease()).as_bytes());

        // Closing a session releases its locks.
        second.close().await.unwrap();
        assert_eq!(client.range(key("m/")).await.unwrap().count, 0);
        Mutex::lock(&first, "m").await.unwrap();
    });
}

#[test]
fn leaders_are_elected_in_order_and_observed() {
    with_server(&[], async |address| {
        let client = open(&address).await;
        let a = Session::open(&client, 60).await.unwrap();
        let b = Session::open(&client, 60).await.unwrap();
        let mut observer = Observer::new(&client, "e");
        let value = |reply: pb::RangeResponse| String::from_utf8(reply.kvs[0].value.to_vec()).unwrap();
        let leader = Election::campaign(&a, "e", "a").await.unwrap();
        leader.win().await.unwrap();
        assert_eq!(value(observer.next().await.unwrap()), "a");
        leader.proclaim("a2").await.unwrap();
        assert_eq!(value(observer.next().await.unwrap()), "a2");

        let next = Election::campaign(&b, "e", "b").await.unwrap();
        let (won, resigned) = tokio::join!(next.win(), leader.resign());
        won.and(resigned).unwrap();
        assert_eq!(value(observer.next().await.unwrap()), "b");
        assert!(matches!(leader.proclaim("late").await, Err(Error::Lost(_))));
    });
}

/// If its key is deleted, a lock is lost and another client can take it, even though the session is still alive.
#[test]
fn locks_and_leaderships_end_with_their_keys() {
    with_server(&[], async |address| {
        let client = open(&address).await;
        let session = Session::open(&client, 60).await.unwrap();
        let lock = Mutex::lock(&session, "m").await.unwrap();
        let leader = Election::campaign(&session, "e", "a").await.unwrap();
        leader.win().await.unwrap();
        assert!(timeout(Duration::from_millis(50), lock.lost()).await.is_err());
        for key in [lock.key(), leader.key()] {
            let delete = pb::DeleteRangeRequest { key: key.to_vec().into(), ..Default::default() };
            assert_eq!(client.delete(delete).await.unwrap().deleted, 1);
        }
        lock.lost().await;
        leader.lost().await;
    });
}

#[test]
fn an_observer_survives_a_compaction() {
    with_server(&[], async |address| {
        let client = open(&address).await;
        let session = Session::open(&client, 60).await.unwrap();
        let leader = Election::campaign(&session, "e", "a").await.unwrap();
        let mut observer = Observer::new(&client, "e");
        assert_eq!(observer.next().await.unwrap().kvs[0].value, "a");
        // Compact the revision at which the observer would resume.
        let mut revision = 0;
        for _ in 0..3 {
            revision = client.put(put("b", "1")).await.unwrap().header.unwrap().revision;
        }
        client.compact(pb::CompactionRequest { revision, physical: true }).await.unwrap();
        leader.proclaim("a2").await.unwrap();
        assert_eq!(observer.next().await.unwrap().kvs[0].value, "a2");
    });
}

#[test]
fn a_session_reports_the_loss_of_its_lease() {
    with_server(&[], async |address| {
        let relay = Relay::to(&address).await;
        let client = open(relay.address()).await;
        let direct = open(&address).await;
        let session = Session::open(&client, 1).await.unwrap();
        let id = session.lease();
        // The lease survives broken connections, for longer than its TTL.
        for _ in 0..3 {
            relay.cut();
            let first =
                direct.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: false }).await.unwrap();
            assert!(first.ttl >= 0, "{first:?}");
            let renewed = direct.keep_alive_once(id).await.unwrap();
            assert_eq!(renewed.id, id);
        }
        direct.lease_revoke(pb::LeaseRevokeRequest { id }).await.unwrap();
        session.expired().await;
        let error = direct.keep_alive_once(id).await.unwrap_err();
        assert!(error.is("etcdserver: requested lease not found"), "{error:?}");
    });
}

#[test]
fn tokens_are_renewed() {
    with_server(&["--bcrypt-cost=4"], async |address| {
        let login = with_users(&address).await;
        let one = Client::open(&login).await.unwrap();
        let two = Client::open(&login).await.unwrap();
        one.put(put("a", "1")).await.unwrap();
        end_tokens(&two, &address).await;
        one.put(put("a", "2")).await.unwrap();
        assert_eq!(one.range(key("a")).await.unwrap().kvs[0].version, 2);
        // Other clients may continue to use the token until it expires.
        let shared = Settings { login: None, token: one.token(), ..login.clone() };
        assert!(shared.token.is_some());
        assert_eq!(Client::open(&shared).await.unwrap().range(key("a")).await.unwrap().count, 1);

        let wrong = Settings { login: Some(("root".to_owned(), "x".to_owned())), ..login.clone() };
        let error = Client::open(&wrong).await.unwrap_err();
        assert!(error.is("etcdserver: authentication failed, invalid user ID or password"), "{error:?}");
        let foreign = Settings { login: None, token: Some("nonsense".to_owned()), ..login };
        let error = Client::open(&foreign).await.unwrap().range(key("a")).await.unwrap_err();
        assert!(error.is("etcdserver: invalid auth token"), "{error:?}");
    });
}

#[test]
fn message_sizes_are_limited_in_both_directions() {
    with_server(&[], async |address| {
        let client = open(&address).await;
        client.put(put("a", &"x".repeat(1000))).await.unwrap();
        let small = Settings { request_bytes_max: 100, reply_bytes_max: 100, ..settings(&[&address]) };
        let client = Client::open(&small).await.unwrap();
        for (error, text) in [
            (
                client.put(put("a", &"x".repeat(1000))).await.unwrap_err(),
                "trying to send message larger than max (",
            ),
            (client.range(key("a")).await.unwrap_err(), "grpc: received message larger than max ("),
        ] {
            let status = error.status().unwrap();
            assert_eq!(status.code(), client::Code::ResourceExhausted);
            assert!(
                status.message().starts_with(text) && status.message().ends_with(" vs. 100)"),
                "{status:?}"
            );
        }
    });
}
