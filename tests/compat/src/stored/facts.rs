//! Describes the whole content of a server as lines of text.

use e2e::client::Client;
use proto::{etcdserverpb as pb, mvccpb::KeyValue};

/// Maximum number of compared hashes. They are distributed over the whole history.
const HASHES_MAX: i64 = 8;
/// Maximum number of bytes of a value that are shown.
const SHOWN_BYTES_MAX: usize = 40;

/// Returns everything that a restart must preserve: revisions, hashes, keys, leases, users, roles, and
/// alarms.
pub fn facts(client: &Client) -> String {
    let client = &log_in(client);
    let mut facts = Vec::new();
    let all =
        client.ok(pb::RangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..Default::default() });
    let newest = all.header.expect("replies have headers").revision;
    facts.push(format!("revision {newest}"));
    hashes(client, newest, &mut facts);
    facts.extend(all.kvs.iter().map(key));
    leases(client, &mut facts);
    people(client, &mut facts);
    let alarms = client.ok(pb::AlarmRequest::default()).alarms;
    facts.extend(alarms.iter().map(|alarm| format!("alarm {}", alarm.alarm().as_str_name())));
    facts.iter().map(|fact| format!("{fact}\n")).collect()
}

/// Describes a key.
pub(super) fn key(kv: &KeyValue) -> String {
    format!(
        "key {} created {} modified {} version {} lease {} value {}",
        kv.key.escape_ascii(),
        kv.create_revision,
        kv.mod_revision,
        kv.version,
        kv.lease,
        shown(&kv.value)
    )
}

/// Logs in as root if authentication is enabled.
fn log_in(client: &Client) -> Client {
    let root =
        pb::AuthenticateRequest { name: super::make::ROOT.into(), password: super::make::PASSWORD.into() };
    match client.call(root) {
        Ok(reply) => client.with("token", reply.token.as_bytes()),
        Err(refused) if refused.message == "etcdserver: authentication is not enabled" => client.clone(),
        Err(other) => panic!("root cannot log in: {other}"),
    }
}

fn hashes(client: &Client, newest: i64, facts: &mut Vec<String>) {
    let compacted = client.ok(pb::HashKvRequest { revision: 0 }).compact_revision;
    facts.push(format!("compacted {compacted}"));
    // At the compacted revision, the hash changes with a restart, as in etcd.
    let oldest = compacted.max(0) + 1;
    let step = ((newest - oldest) / HASHES_MAX).max(1);
    for revision in (oldest..newest).step_by(step as usize).chain([newest]) {
        let hash = client.ok(pb::HashKvRequest { revision }).hash;
        facts.push(format!("hash at {revision} {hash}"));
    }
}

fn leases(client: &Client, facts: &mut Vec<String>) {
    let mut ids: Vec<i64> =
        client.ok(pb::LeaseLeasesRequest {}).leases.iter().map(|lease| lease.id).collect();
    ids.sort_unstable();
    for id in ids {
        let lease = client.ok(pb::LeaseTimeToLiveRequest { id, keys: true });
        let mut keys: Vec<String> = lease.keys.iter().map(|key| key.escape_ascii().to_string()).collect();
        keys.sort_unstable();
        assert!(lease.ttl > 0, "lease {id} is over");
        facts.push(format!("lease {id} of {} keys {}", lease.granted_ttl, keys.join(" ")));
    }
}

fn people(client: &Client, facts: &mut Vec<String>) {
    let auth = client.ok(pb::AuthStatusRequest {});
    facts.push(format!("auth {} revision {}", auth.enabled, auth.auth_revision));
    for name in client.ok(pb::AuthUserListRequest {}).users {
        let roles = client.ok(pb::AuthUserGetRequest { name: name.clone() }).roles;
        facts.push(format!("user {name} roles {}", roles.join(" ")));
    }
    for role in client.ok(pb::AuthRoleListRequest {}).roles {
        for perm in client.ok(pb::AuthRoleGetRequest { role: role.clone() }).perm {
            let kind = perm.perm_type().as_str_name();
            facts.push(format!(
                "role {role} {kind} {} {}",
                perm.key.escape_ascii(),
                perm.range_end.escape_ascii()
            ));
        }
    }
}

/// Shortens long values. The hashes cover their whole content.
fn shown(value: &[u8]) -> String {
    match value.get(..SHOWN_BYTES_MAX) {
        Some(start) => format!("{}... of {}", start.escape_ascii(), value.len()),
        None => value.escape_ascii().to_string(),
    }
}
