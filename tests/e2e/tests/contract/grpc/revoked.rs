//! Permissions that are revoked while they are used.

use e2e::{binary::is_etcd, client::Client, server::Server};
use proto::{authpb::permission::Type, etcdserverpb as pb};

use super::{
    auth::{grant_permission, revoke_permission, revoke_role, server},
    login::{login, people},
};
use crate::contract::{common::*, gaps::KNOWN_GAPS};

e2e::cases! { KNOWN_GAPS;
    open_watches_can_continue => "grpc" [];
    open_watches_end => "grpc" [];
    a_large_range_ends => "grpc" [];
    chunks_of_a_range_end => "grpc" [];
}

/// The role through which ann may read; see [`people`].
const ROLE: &str = "ann-READ";

/// Two watchers of ann: 1 watches keys whose permission will be revoked, and 2 watches other keys.
fn watch_both(root: &Client, ann: &Client) -> WatchStream {
    root.ok(grant_permission(ROLE, Type::Read, "z", ""));
    let mut stream = watch(ann);
    create_ok(&mut stream, pb::WatchCreateRequest { watch_id: 1, range_end: text("m"), ..create("k") });
    create_ok(&mut stream, pb::WatchCreateRequest { watch_id: 2, ..create("z") });
    stream
}

/// That is what etcd does.
fn open_watches_can_continue() {
    let server = if is_etcd() {
        server()
    } else {
        Server::start(&["--bcrypt-cost=4", "--auth-end-revoked-watches=false"])
    };
    let client = server.client();
    let root = people(&client);
    root.ok(grant_permission(ROLE, Type::Read, "z", ""));
    let mut stream = watch_both(&root, &login(&client, "ann"));
    root.ok(revoke_permission(ROLE, "k", "m"));
    put_ok(&root, "k", "1");
    let event = stream.message();
    assert_eq!((event.watch_id, events(&event).len(), event.canceled), (1, 1, false), "{event:?}");
}

fn open_watches_end() {
    if is_etcd() {
        return;
    }
    let takes: [fn(&Client); 3] = [
        |root| {
            root.ok(revoke_permission(ROLE, "k", "m"));
        },
        |root| {
            // The permission that she keeps comes from another role.
            root.ok(super::auth::role_add("other"));
            root.ok(grant_permission("other", Type::Read, "z", ""));
            root.ok(super::auth::grant_role("ann", "other"));
            root.ok(revoke_role("ann", ROLE));
        },
        |root| {
            root.ok(super::auth::role_add("other"));
            root.ok(grant_permission("other", Type::Read, "z", ""));
            root.ok(super::auth::grant_role("ann", "other"));
            root.ok(pb::AuthRoleDeleteRequest { role: ROLE.into() });
        },
    ];
    for take in takes {
        let server = server();
        let client = server.client();
        let root = people(&client);
        let mut stream = watch_both(&root, &login(&client, "ann"));
        let mut all = watch(&root);
        create_ok(&mut all, pb::WatchCreateRequest { range_end: text("\0"), ..create("\0") });
        put_ok(&root, "k", "before");
        take(&root);
        for (key, value) in [("k", "behind"), ("z", "kept")] {
            put_ok(&root, key, value);
        }
        let before = stream.message();
        assert_eq!((before.watch_id, before.events.len(), before.canceled), (1, 1, false), "{before:?}");
        let end = stream.message();
        assert_eq!((end.watch_id, end.canceled, end.events.len()), (1, true, 0), "{end:?}");
        assert_eq!(end.cancel_reason, promised("watch perm").message);
        let kept = stream.message();
        assert_eq!((kept.watch_id, kept.events.len(), kept.canceled), (2, 1, false), "{kept:?}");
        // A new watcher is refused for the same reason.
        super::login::refused_watch(&login(&client, "ann"), create("k"), "watch perm");
        // Root receives all events.
        let mut seen = 0;
        while seen < 3 {
            seen += all.message().events.len();
        }
    }
}

/// Writes values of 4 KB each, which together are more than a range reads at a time. The first values fill the socket
/// buffers, so the server must wait before it reads the others.
fn put_rows(root: &Client) {
    const ROWS: usize = 6_000;
    let value = "v".repeat(4_000);
    for chunk in (0..ROWS).collect::<Vec<_>>().chunks(100) {
        root.ok(txn(chunk.iter().map(|n| put_op(&format!("k{n:05}"), &value)).collect()));
    }
}

fn rows() -> pb::RangeRequest {
    pb::RangeRequest { range_end: text("m"), ..range("k") }
}

/// etcd reads all rows before it answers, and refuses the request if permissions have changed meanwhile. Once it starts
/// sending, it sends everything. Mainstay reads rows as fast as the client does, and aborts when the permission is
/// revoked, so the end of the message is missing.
fn a_large_range_ends() {
    let server = server();
    let client = server.client();
    let root = people(&client);
    put_rows(&root);
    for taken in [false, true] {
        let ann = login(&client, "ann");
        let mut reading = ann.open::<pb::RangeRequest, pb::RangeResponse>("etcdserverpb.KV/Range");
        reading.send(&rows());
        reading.finish();
        reading.opened();
        if taken {
            root.ok(revoke_permission(ROLE, "k", "m"));
        } else {
            // This changes the auth revision too, but revokes nothing.
            root.ok(grant_permission(ROLE, Type::Read, "z", ""));
        }
        match reading.next() {
            Ok(reply) => {
                assert!(!taken || is_etcd(), "the whole list was sent");
                assert_eq!(reply.unwrap().kvs.len(), 6_000);
            }
            Err(status) => assert!(taken && status.message.contains("internal error"), "{status}"),
        }
    }
}

/// Permissions are checked for each chunk, and the stream ends with an error.
fn chunks_of_a_range_end() {
    let server = server();
    let client = server.client();
    let root = people(&client);
    put_rows(&root);
    let ann = login(&client, "ann");
    let mut reading = ann.open::<pb::RangeRequest, pb::RangeStreamResponse>("etcdserverpb.KV/RangeStream");
    reading.send(&rows());
    reading.finish();
    reading.opened();
    root.ok(revoke_permission(ROLE, "k", "m"));
    let refused = reading.rest().unwrap_err();
    let expected = ["ErrGRPCPermissionDenied", "ErrGRPCAuthOldRevision"].map(promised);
    assert!(expected.contains(&refused), "{refused}");
    // The next request fails too.
    assert!(expected.contains(&ann.fails(rows())));
}
