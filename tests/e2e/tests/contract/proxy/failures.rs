//! `etcd grpc-proxy start` when members refuse calls or hang, and when clients give up.

use std::time::Duration;

use e2e::server::{Server, poll, poll_for};
use proto::{
    etcdserverpb as pb,
    v3lockpb::{LockRequest, LockResponse},
};

use super::grpc::{before, start};
use crate::contract::{
    common::*,
    gaps::KNOWN_GAPS,
    grpc::{auth, login::login},
};

e2e::cases! { KNOWN_GAPS;
    renewals_leave_a_member_that_hangs => "flags" [];
    a_lock_call_that_is_given_up_clears_the_cache => "flags" [];
    ordering_works_with_users => "flags" [];
    writes_wait_for_owners_with_the_callers_token => "flags" [];
}

/// Two separate clusters with the same lease stand in for two members of one cluster. This takes 10 s.
fn renewals_leave_a_member_that_hangs() {
    let servers = [Server::start(&[]), Server::start(&[])];
    for server in &servers {
        server.client().ok(pb::LeaseGrantRequest { ttl: 600, id: 7 });
    }
    let proxy = start(&[&format!("--endpoints={},{}", servers[0].address(), servers[1].address())]);
    let client = proxy.client();
    let mut stream = client
        .open::<pb::LeaseKeepAliveRequest, pb::LeaseKeepAliveResponse>("etcdserverpb.Lease/LeaseKeepAlive");
    let mut renew = || {
        stream.send(&pb::LeaseKeepAliveRequest { id: 7 });
        stream.message().ttl
    };
    assert_eq!(renew(), 600);
    let streams = [
        ("grpc_type", "bidi_stream"),
        ("grpc_service", "etcdserverpb.Lease"),
        ("grpc_method", "LeaseKeepAlive"),
    ];
    let has_stream =
        |server: &&Server| server.metrics().find("grpc_server_started_total", &streams) == Some(1.0);
    servers.iter().find(has_stream).expect("one of them was asked").signal("STOP");
    assert_eq!(renew(), 600);
}

fn a_lock_call_that_is_given_up_clears_the_cache() {
    let server = Server::start(&[]);
    let proxy = before(&server, &[]);
    let client = proxy.client();
    let cached = || client.ok(pb::RangeRequest { serializable: true, ..range("k") }).kvs[0].value.clone();
    put_ok(&client, "k", "1");
    assert_eq!(cached(), "1");
    // The proxy does not see this write.
    put_ok(&server.client(), "k", "2");
    assert_eq!(cached(), "1");
    let lock = || LockRequest { name: text("l"), lease: 0 };
    server.client().ok(lock());
    let other = proxy.client();
    let mut waiting = other.open::<LockRequest, LockResponse>("v3lockpb.Lock/Lock");
    waiting.send(&lock());
    waiting.finish();
    assert!(poll(|| (other.ok(prefix("l/")).count == 2).then_some(())).is_some(), "it waits in the queue");
    drop((waiting, other));
    // The entry would expire after 10 s.
    let cleared = poll_for(Duration::from_secs(5), || (cached() == "2").then_some(()));
    assert!(cleared.is_some());
}

fn ordering_works_with_users() {
    let server = auth::server();
    auth::enable(&server.client());
    // The proxy's own first read is refused.
    let proxy = before(&server, &["--experimental-serializable-ordering"]);
    put_ok(&login(&proxy.client(), "root"), "k", "v");
}

/// The test acts as the proxy that owns the key.
fn writes_wait_for_owners_with_the_callers_token() {
    let server = auth::server();
    auth::enable(&server.client());
    let root = login(&server.client(), "root");
    put_ok(&root, "own/k", "");
    let proxy = before(&server, &["--experimental-leasing-prefix=own/"]);
    std::thread::scope(|scope| {
        let write = scope.spawn(|| put_ok(&login(&proxy.client(), "root"), "k", "v"));
        let asked = poll(|| (get(&root, "own/k").as_deref() == Some("REVOKE")).then_some(()));
        assert!(asked.is_some(), "the owner is asked to release the key");
        root.ok(delete("own/k"));
        write.join().unwrap();
    });
    assert_eq!(get(&root, "k").as_deref(), Some("v"));
}
