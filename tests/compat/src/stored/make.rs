//! Creates the data of a release with the current binary.

use std::{fs, path::Path, process::Command};

use e2e::{
    client::Client,
    cluster::Cluster,
    server::{Server, run_command},
};
use proto::{
    authpb::{Permission, permission},
    etcdserverpb as pb,
};
use tempfile::TempDir;

use super::{Kind, facts};

/// The administrator, if authentication is enabled.
pub(super) const ROOT: &str = "root";
/// The password of all users.
pub(super) const PASSWORD: &str = "secret";
/// In seconds. Leases must not expire before any future release is tested.
pub(super) const TTL: i64 = 8_000_000_000;

/// Creates a directory that contains either `data` or `snapshot.db`, and returns it with the server's
/// description of the content.
pub(super) fn make(kind: Kind) -> (TempDir, String) {
    let dir = TempDir::new().expect("a directory");
    let data = dir.path().join("data");
    let start = |flags: &[&str]| Server::start_on(&data, flags).unwrap_or_else(|exit| panic!("{exit:?}"));
    let facts = match kind {
        Kind::Stopped => {
            let server = start(&[]);
            write(&server.client());
            stop(server)
        }
        Kind::Killed => {
            // Only the log contains the writes.
            let mut server = start(&["--backend-batch-interval=1h", "--backend-batch-limit=1000000"]);
            write(&server.client());
            let facts = facts(&server.client());
            server.kill();
            facts
        }
        Kind::Users => {
            let server = start(&["--bcrypt-cost=4"]);
            write(&server.client());
            compact(&server.client());
            people(&server.client());
            stop(server)
        }
        Kind::OfThree => of_three(&data),
        Kind::Snapshot => {
            let server = start(&[]);
            write(&server.client());
            compact(&server.client());
            save(&server, &dir.path().join("snapshot.db"));
            let facts = stop(server);
            fs::remove_dir_all(&data).expect("it is there");
            facts
        }
    };
    (dir, facts)
}

fn stop(server: Server) -> String {
    let facts = facts(&server.client());
    server.stop();
    facts
}

pub(super) fn put(key: &str, value: impl Into<Vec<u8>>, lease: i64) -> pb::PutRequest {
    let key = key.as_bytes().to_vec().into();
    let value = value.into().into();
    pb::PutRequest { key, value, lease, ..Default::default() }
}

/// Writes keys with a history, deleted keys, transactions, binary data, a value that needs many pages, and
/// leases.
pub(super) fn write(client: &Client) {
    for id in [7, 8] {
        client.ok(pb::LeaseGrantRequest { ttl: TTL + id, id });
    }
    for round in 0..5 {
        for key in 0..20 {
            client.ok(put(
                &format!("app/{key:02}"),
                format!("{round} of {key}"),
                if key < 3 { 7 } else { 0 },
            ));
        }
        client.ok(pb::DeleteRangeRequest {
            key: b"app/10".to_vec().into(),
            range_end: b"app/13".to_vec().into(),
            ..Default::default()
        });
    }
    client.ok(put("bytes", vec![0, 255, 10, 13], 8));
    client.ok(put("large", vec![b'x'; 100_000], 0));
    let operation =
        |key| pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put(key, "txn", 0))) };
    client.ok(pb::TxnRequest { success: vec![operation("one"), operation("two")], ..Default::default() });
}

fn compact(client: &Client) {
    client.ok(pb::CompactionRequest { revision: 60, physical: true });
}

/// Enables authentication, and raises an alarm.
fn people(client: &Client) {
    for role in [ROOT, "reader"] {
        client.ok(pb::AuthRoleAddRequest { name: role.into() });
    }
    let key = b"app/".to_vec().into();
    let range_end = b"app0".to_vec().into();
    let perm = Permission { perm_type: permission::Type::Read.into(), key, range_end };
    client.ok(pb::AuthRoleGrantPermissionRequest { name: "reader".into(), perm: Some(perm) });
    for (name, role) in [(ROOT, ROOT), ("ann", "reader")] {
        client.ok(pb::AuthUserAddRequest {
            name: name.into(),
            password: PASSWORD.into(),
            ..Default::default()
        });
        client.ok(pb::AuthUserGrantRoleRequest { user: name.into(), role: role.into() });
    }
    let member_id = client.ok(pb::StatusRequest {}).header.expect("replies have headers").member_id;
    client.ok(pb::AlarmRequest {
        action: pb::alarm_request::AlarmAction::Activate.into(),
        member_id,
        alarm: pb::AlarmType::Nospace.into(),
    });
    client.ok(pb::AuthEnableRequest {});
}

/// Moves the directory of the first of three members to `data`. Returns the description of its content.
fn of_three(data: &Path) -> String {
    let mut cluster = Cluster::start(3, &[]);
    write(&cluster.members[0].client());
    let facts = facts(&cluster.members[0].client());
    for member in &mut cluster.members {
        member.signal("TERM");
        member.wait();
    }
    fs::rename(cluster.members[0].data(), data).expect("both are temporary");
    facts
}

fn save(server: &Server, file: &Path) {
    let mut command = Command::new(e2e::binary::mainstay());
    command.args(["etcdctl", "--endpoints", &server.address().to_string(), "snapshot", "save"]).arg(file);
    let exit = run_command(&mut command);
    assert_eq!(exit.code, Some(0), "{exit:?}");
}
