//! Tests of the guards that etcd's advisories are about. `contract/advisories-etcd.tsv` lists all of them.

use std::{
    io::{ErrorKind, Write},
    net::TcpStream,
};

use e2e::client::{Client, Status};
use proto::{authpb::permission::Type, etcdserverpb as pb};

use super::{
    auth::server,
    login::{login, people, permit, refused_watch},
};
use crate::contract::{common::*, gaps::KNOWN_GAPS};

e2e::cases! { KNOWN_GAPS;
    nested_transactions => "grpc" [];
    methods_without_a_check => "grpc" [];
    previous_values_and_leases_in_transactions => "grpc" [];
    watches_from_a_key_on => "grpc" [];
    key_names_of_leases => "grpc" [];
    names_of_the_gateway => "grpc" [];
    headers_without_an_end => "grpc" [];
}

fn denied() -> Status {
    promised("ErrGRPCPermissionDenied")
}

fn fails_alike(client: &Client, requests: Vec<pb::TxnRequest>) {
    for request in requests {
        assert_eq!(client.fails(request.clone()), denied(), "{request:?}");
    }
}

/// CVE-2026-33343: operations and compares of nested transactions, in either branch, at any depth.
fn nested_transactions() {
    let server = server();
    let client = server.client();
    let root = people(&client);
    put_ok(&root, "secret", "v");
    let mallory = login(&client, "eve");
    let compare = pb::Compare {
        result: pb::compare::CompareResult::Equal.into(),
        target: pb::compare::CompareTarget::Value.into(),
        key: text("secret"),
        target_union: Some(pb::compare::TargetUnion::Value(text("v"))),
        ..Default::default()
    };
    for op in [range_op("secret"), put_op("secret", "w"), delete_op("secret")] {
        let inner = txn(vec![op.clone()]);
        let other_branch = pb::TxnRequest { failure: vec![op], ..Default::default() };
        fails_alike(
            &mallory,
            vec![
                inner.clone(),
                txn(vec![txn_op(inner.clone())]),
                txn(vec![txn_op(other_branch.clone())]),
                pb::TxnRequest { failure: vec![txn_op(inner.clone())], ..Default::default() },
                txn(vec![txn_op(txn(vec![txn_op(txn(vec![txn_op(inner)]))]))]),
                other_branch,
            ],
        );
    }
    let comparing = pb::TxnRequest { compare: vec![compare], ..Default::default() };
    fails_alike(&mallory, vec![comparing.clone(), txn(vec![txn_op(comparing)])]);
    assert_eq!(get(&root, "secret").as_deref(), Some("v"));
}

/// CVE-2026-33413: members, alarms, leases and compaction.
fn methods_without_a_check() {
    let server = server();
    let client = server.client();
    let root = people(&client);
    put_ok(&root, "k", "v");
    let lease = grant(&root, 600);
    root.ok(pb::PutRequest { lease, ..put("secret", "v") });
    let no_user = promised("ErrGRPCUserEmpty");
    let alarm = |action: i32| pb::AlarmRequest { action, member_id: 1, alarm: 1 };
    assert_eq!(client.fails(pb::MemberListRequest { linearizable: false }), no_user);
    assert_eq!(client.fails(pb::MemberListRequest { linearizable: true }), no_user);
    for action in 0..3 {
        assert_eq!(client.fails(alarm(action)), no_user, "{action}");
    }
    assert_eq!(client.fails(pb::LeaseGrantRequest { ttl: 10, id: 0 }), no_user);
    assert_eq!(client.fails(pb::LeaseRevokeRequest { id: lease }), no_user);
    assert_eq!(client.fails(pb::LeaseTimeToLiveRequest { id: lease, keys: false }), no_user);
    assert_eq!(client.fails(pb::LeaseLeasesRequest {}), no_user);
    assert_eq!(renew(&client, lease).unwrap_err(), no_user);
    assert_eq!(client.fails(compact(1)), no_user);
    let eve = login(&client, "eve");
    eve.ok(pb::MemberListRequest { linearizable: true });
    eve.ok(alarm(0));
    for action in 1..3 {
        assert_eq!(eve.fails(alarm(action)), denied(), "{action}");
    }
    assert_eq!(eve.fails(compact(1)), denied());
    assert_eq!(eve.fails(pb::LeaseRevokeRequest { id: lease }), denied());
    assert_eq!(eve.fails(pb::LeaseLeasesRequest {}), denied());
    assert_eq!(renew(&eve, lease).unwrap_err(), denied());
    assert_eq!(eve.fails(pb::DefragmentRequest {}), denied());
    assert_eq!(eve.fails(pb::HashRequest {}), denied());
    assert_eq!(eve.fails(pb::HashKvRequest { revision: 0 }), denied());
    assert_eq!(eve.fails(pb::MoveLeaderRequest { target_id: 1 }), denied());
    assert_eq!(eve.fails(pb::MemberRemoveRequest { id: 1 }), denied());
    let mut snapshot =
        eve.open::<pb::SnapshotRequest, pb::SnapshotResponse>("etcdserverpb.Maintenance/Snapshot");
    snapshot.send(&pb::SnapshotRequest {});
    assert_eq!(snapshot.next().unwrap_err(), denied());
    assert_eq!(get(&root, "secret").as_deref(), Some("v"));
}

fn renew(client: &Client, id: i64) -> Result<i64, Status> {
    let mut stream = client
        .open::<pb::LeaseKeepAliveRequest, pb::LeaseKeepAliveResponse>("etcdserverpb.Lease/LeaseKeepAlive");
    stream.send(&pb::LeaseKeepAliveRequest { id });
    stream.next().map(|reply| reply.map_or(-1, |reply| reply.ttl))
}

/// CVE-2026-44283: a put in a transaction needs the same permissions as a single put.
fn previous_values_and_leases_in_transactions() {
    let server = server();
    let client = server.client();
    let root = people(&client);
    put_ok(&root, "k", "hidden");
    let bob = login(&client, "bob");
    let put_with = |put: pb::PutRequest| {
        let op = pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) };
        vec![
            txn(vec![op.clone()]),
            txn(vec![txn_op(txn(vec![op.clone()]))]),
            pb::TxnRequest { failure: vec![op], ..Default::default() },
        ]
    };
    fails_alike(&bob, put_with(pb::PutRequest { prev_kv: true, ..put("k", "w") }));
    let lease = grant(&root, 600);
    root.ok(pb::PutRequest { lease, ..put("secret", "v") });
    assert_eq!(bob.fails(pb::PutRequest { lease, ..put("k", "w") }), denied());
    fails_alike(&bob, put_with(pb::PutRequest { lease, ..put("k", "w") }));
    let op = |delete| pb::RequestOp { request: Some(pb::request_op::Request::RequestDeleteRange(delete)) };
    fails_alike(&bob, vec![txn(vec![op(pb::DeleteRangeRequest { prev_kv: true, ..delete("k") })])]);
    assert_eq!(get(&root, "k").as_deref(), Some("hidden"));
}

/// GHSA-xg4h-6gfc-h4m8: permission for one key does not include all keys after it.
fn watches_from_a_key_on() {
    let server = server();
    let client = server.client();
    let root = people(&client);
    permit(&root, "eve", Type::Read, "one", "");
    let eve = login(&client, "eve");
    create_ok(&mut watch(&eve), create("one"));
    for (key, end) in [("one", "\0"), ("", "\0"), ("\0", "\0"), ("", ""), ("one", "onf"), ("one", "one\0\0")]
    {
        let create = pb::WatchCreateRequest { range_end: text(end), ..create(key) };
        refused_watch(&eve, create, "watch perm");
        let request = pb::RangeRequest { range_end: text(end), ..range(key) };
        if !key.is_empty() {
            assert_eq!(eve.fails(request), denied(), "{key:?} {end:?}");
        }
    }
}

/// CVE-2023-32082: the keys of a lease are visible only to users who may read them.
fn key_names_of_leases() {
    let server = server();
    let client = server.client();
    let root = people(&client);
    let lease = grant(&root, 600);
    root.ok(pb::PutRequest { lease, ..put("k", "v") });
    let ask = |keys| pb::LeaseTimeToLiveRequest { id: lease, keys };
    let ann = login(&client, "ann");
    let eve = login(&client, "eve");
    assert_eq!(ann.ok(ask(true)).keys, ["k"]);
    assert_eq!(eve.fails(ask(true)), denied());
    assert_eq!(eve.ok(ask(false)).granted_ttl, 600);
    root.ok(pb::PutRequest { lease, ..put("secret", "v") });
    assert_eq!(ann.fails(ask(true)), denied(), "the list is refused as a whole");
    assert_eq!(root.ok(ask(true)).keys.len(), 2);
}

/// CVE-2018-16886: a call that claims to come from the gateway gets no permissions. `rpc`'s TLS tests check that the
/// certificate of such a call is ignored.
fn names_of_the_gateway() {
    let server = server();
    let client = server.client();
    people(&client);
    let gateway = client.with("grpcgateway-accept", b"application/json");
    assert_eq!(gateway.fails(range("k")), promised("ErrGRPCUserEmpty"));
    assert_eq!(gateway.fails(pb::AuthUserListRequest {}), promised("ErrGRPCUserEmpty"));
}

/// CVE-2023-45288: a header block that goes on and on ends its connection.
fn headers_without_an_end() {
    const HEADERS: u8 = 1;
    const CONTINUATION: u8 = 9;
    // On stream 1, without the flag that ends the block. Each byte is the field `:method: GET`.
    let frame = |kind: u8| [&[0, 0x40, 0, kind, 0, 0, 0, 0, 1][..], &[0x82; 0x4000]].concat();
    let server = server();
    let mut socket = TcpStream::connect(server.address()).unwrap();
    socket.set_write_timeout(Some(e2e::TIMEOUT)).unwrap();
    socket.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").unwrap();
    socket.write_all(&frame(HEADERS)).unwrap();
    // 64 MiB, which is more than the buffers of the sockets hold.
    let more = frame(CONTINUATION);
    let error = (0..4096).find_map(|_| socket.write_all(&more).err()).expect("the server has read it all");
    assert!(matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset), "{error}");
    put_ok(&server.client(), "k", "v");
}
