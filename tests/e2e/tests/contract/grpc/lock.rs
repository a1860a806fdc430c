//! The Lock service.

use e2e::{
    binary::is_etcd,
    client::{Client, Status, Stream},
    server::{Server, poll},
};
use proto::{
    etcdserverpb::{LeaseRevokeRequest, LeaseTimeToLiveRequest, PutRequest},
    v3lockpb::{LockRequest, LockResponse, UnlockRequest},
};

use crate::contract::{common::*, gaps::KNOWN_GAPS, grpc::auth};

e2e::cases! { KNOWN_GAPS;
    locks_are_granted_in_order => "grpc" ["v3lockpb.Lock/Lock", "v3lockpb.Lock/Unlock"];
    a_lock_without_a_lease_gets_one => "grpc" ["v3lockpb.Lock/Lock"];
    cancelled_waiters_leave_no_keys => "grpc" ["v3lockpb.Lock/Lock"];
    a_lost_lease_hands_the_lock_over => "grpc" ["v3lockpb.Lock/Lock"];
    a_lost_key_is_reported => "errors" ["concurrency.ErrSessionExpired"];
    errors_keep_their_texts => "grpc" ["v3lockpb.Lock/Lock", "v3lockpb.Lock/Unlock"];
    callers_without_permission_are_refused => "grpc" ["v3lockpb.Lock/Lock", "v3lockpb.Lock/Unlock"];
}

pub(crate) type Waiting = Stream<LockRequest, LockResponse>;

/// Errors of the service's own requests reach the client without their code (12.4).
pub(crate) fn unknown(symbol: &str) -> Status {
    Status { code: code::UNKNOWN, ..promised(symbol) }
}

pub(crate) fn lock(name: &str, lease: i64) -> LockRequest {
    LockRequest { name: text(name), lease }
}

pub(crate) fn unlock(key: &str) -> UnlockRequest {
    UnlockRequest { key: text(key) }
}

/// Whether a call has exceeded its deadline. etcd resets the stream (9.13).
pub(crate) fn is_out_of_time(status: &Status) -> bool {
    *status == promised("context.DeadlineExceeded")
        || (is_etcd() && status.message.starts_with("transport: "))
}

/// Waits until `count` keys start with `start`, and returns them in order.
pub(crate) fn keys_once(client: &Client, start: &str, count: usize) -> Vec<String> {
    poll(|| {
        let reply = client.ok(prefix(start));
        let keys = reply.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key).into_owned());
        (reply.kvs.len() == count).then(|| keys.collect())
    })
    .unwrap_or_else(|| panic!("expected {count} keys below {start}"))
}

/// Starts to wait for a lock. The client's key is in the queue when this returns.
fn wait(client: &Client, name: &str, lease: i64, in_line: usize) -> Waiting {
    let mut stream = client.open("v3lockpb.Lock/Lock");
    stream.send(&lock(name, lease));
    stream.finish();
    keys_once(client, &format!("{name}/"), in_line);
    stream
}

/// See contract/semantics.md, sections 12.1 and 12.2.
fn locks_are_granted_in_order() {
    let server = Server::start(&[]);
    let client = server.client();
    for id in [26, 7, -5] {
        client.ok(proto::etcdserverpb::LeaseGrantRequest { ttl: 100, id });
    }
    let first = client.ok(lock("l", 26));
    assert_eq!((&first.key[..], revision(&first.header)), (&b"l/1a"[..], 2));
    assert_eq!(client.ok(lock("l", 26)), first, "the owner gets it again");
    let held = client.ok(range("l/1a")).kvs.remove(0);
    assert_eq!((held.lease, &held.value[..]), (26, &b""[..]));
    // Waiters are ordered by revision, not by key: `-5` sorts before `7`, but gets the lock later.
    let mut second = wait(&client, "l", 7, 2);
    let mut third = wait(&client, "l", -5, 3);
    assert_eq!(revision(&client.ok(unlock("l/1a")).header), 5);
    let reply = second.message();
    assert_eq!((&reply.key[..], revision(&reply.header)), (&b"l/7"[..], 5));
    assert_eq!(keys_once(&client, "l/", 2), ["l/-5", "l/7"]);
    client.ok(unlock("l/7"));
    assert_eq!(&third.message().key[..], b"l/-5");
    assert_eq!(revision(&client.ok(unlock("l/absent")).header), 6, "a missing key is fine");
    // Every earlier key counts, whoever wrote it. Later keys do not.
    put_ok(&client, "m/by hand", "");
    let mut behind = wait(&client, "m", 7, 2);
    put_ok(&client, "m/a", "");
    client.ok(delete("m/by hand"));
    assert_eq!(&behind.message().key[..], b"m/7");
    let odd = client.ok(LockRequest { name: b"\xff\0".to_vec().into(), lease: 7 });
    assert_eq!(&odd.key[..], b"\xff\0/7");
}

/// contract/semantics.md 12.1: the automatically granted lease is not renewed.
fn a_lock_without_a_lease_gets_one() {
    let server = Server::shared();
    let client = server.client();
    for name in ["lock/free", ""] {
        let reply = client.ok(lock(name, 0));
        let key = String::from_utf8(reply.key.to_vec()).unwrap();
        let lease = i64::from_str_radix(key.strip_prefix(&format!("{name}/")).unwrap(), 16).unwrap();
        let left = client.ok(LeaseTimeToLiveRequest { id: lease, keys: true });
        assert_eq!((left.granted_ttl, &left.keys[0]), (60, &reply.key));
        client.ok(unlock(&key));
    }
}

/// See contract/semantics.md, section 12.2.
fn cancelled_waiters_leave_no_keys() {
    let server = Server::start(&[]);
    let client = server.client();
    let [a, b, c] = [grant(&client, 100), grant(&client, 100), grant(&client, 100)];
    client.ok(lock("l", a));
    let hurried = client.with("grpc-timeout", b"50m");
    assert!(is_out_of_time(&hurried.fails(lock("l", b))));
    keys_once(&client, "l/", 1);
    drop(wait(&client, "l", b, 2));
    keys_once(&client, "l/", 1);
    // If one of the waiters leaves, those after it still wait for the owner.
    let second = wait(&client, "l", b, 2);
    let mut third = wait(&client, "l", c, 3);
    drop(second);
    let left = keys_once(&client, "l/", 2);
    client.ok(unlock(&format!("l/{a:x}")));
    assert_eq!(third.message().key, format!("l/{c:x}"));
    assert!(left.contains(&format!("l/{c:x}")));
}

fn a_lost_lease_hands_the_lock_over() {
    let server = Server::start(&["--heartbeat-interval=10", "--election-timeout=50"]);
    let client = server.client();
    let [short, revoked, last] = [grant(&client, 1), grant(&client, 100), grant(&client, 100)];
    client.ok(lock("l", short));
    let mut second = wait(&client, "l", revoked, 2);
    let mut third = wait(&client, "l", last, 3);
    assert_eq!(second.message().key, format!("l/{revoked:x}"), "after expiry");
    client.ok(LeaseRevokeRequest { id: revoked });
    assert_eq!(third.message().key, format!("l/{last:x}"));
}

/// contract/semantics.md 12.1: a waiter's key is checked for existence only when the waiter's turn comes.
fn a_lost_key_is_reported() {
    let server = Server::start(&[]);
    let client = server.client();
    let [a, b, c] = [grant(&client, 100), grant(&client, 100), grant(&client, 100)];
    client.ok(lock("l", a));
    let mut waits = wait(&client, "l", b, 2);
    client.ok(LeaseRevokeRequest { id: b });
    client.ok(unlock(&format!("l/{a:x}")));
    assert_eq!(waits.next(), Err(promised("concurrency.ErrSessionExpired")));
    // If the waiter's key is deleted and recreated, Mainstay still treats it as lost, but etcd does not
    // (contract/deviations.tsv).
    if is_etcd() {
        return;
    }
    client.ok(lock("l", a));
    let mut waits = wait(&client, "l", c, 2);
    client.ok(unlock(&format!("l/{c:x}")));
    client.ok(PutRequest { lease: c, ..put(&format!("l/{c:x}"), "") });
    client.ok(unlock(&format!("l/{a:x}")));
    assert_eq!(waits.next(), Err(promised("concurrency.ErrSessionExpired")));
}

/// See contract/semantics.md, section 12.4.
fn errors_keep_their_texts() {
    let server = Server::start(&["--max-txn-ops=2"]);
    let client = server.client();
    for lease in [999, -1] {
        assert_eq!(client.fails(lock("l", lease)), unknown("ErrGRPCLeaseNotFound"));
    }
    let long = "x".repeat(1_600_000);
    let lease = grant(&client, 100);
    assert_eq!(client.fails(lock(&long, lease)), unknown("ErrGRPCRequestTooLarge"));
    assert_eq!(client.fails(unlock("")), unknown("ErrGRPCEmptyKey"));
    let small = Server::start(&["--max-txn-ops=1"]);
    assert_eq!(small.client().fails(lock("l", 0)), unknown("ErrGRPCTooManyOps"));
}

/// With auth enabled, the service's own requests need the permissions of the caller.
fn callers_without_permission_are_refused() {
    let server = auth::server();
    let client = server.client();
    let lease = grant(&client, 100);
    auth::enable(&client);
    let no_user = unknown("ErrGRPCUserEmpty");
    for lease in [lease, 0] {
        assert_eq!(client.fails(lock("l", lease)), no_user);
    }
    assert_eq!(client.fails(unlock("l/1")), no_user);
    let stranger = client.with("token", b"abc.1");
    assert_eq!(stranger.fails(lock("l", lease)), unknown("ErrGRPCInvalidAuthToken"));
    assert_eq!(stranger.fails(unlock("l/1")), unknown("ErrGRPCInvalidAuthToken"));
}
