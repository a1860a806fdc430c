use std::collections::BTreeMap;

use bytes::Bytes;
use proto::membershippb;

use super::*;
use crate::{METHODS, PermissionCheck};

const CONTRACT: &str = include_str!("../../../../../contract/grpc.tsv");

fn keys(right: Right, key: &'static str, end: &'static str) -> Access {
    Access::Keys(right, KeyRange::new(key, end))
}

fn read(key: &'static str, end: &'static str) -> Access {
    keys(Right::Read, key, end)
}

fn write(key: &'static str, end: &'static str) -> Access {
    keys(Right::Write, key, end)
}

fn lease(right: Right, id: i64) -> Access {
    Access::LeaseKeys(right, WhichLeases::One(LeaseId(id)))
}

fn put(key: &'static str, lease: i64, prev_kv: bool) -> pb::PutRequest {
    pb::PutRequest { key: key.into(), lease, prev_kv, ..pb::PutRequest::default() }
}

fn delete(key: &'static str, end: &'static str, prev_kv: bool) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv }
}

fn range(key: &'static str, end: &'static str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.into(), range_end: end.into(), ..pb::RangeRequest::default() }
}

fn op(request: Op) -> pb::RequestOp {
    pb::RequestOp { request: Some(request) }
}

#[test]
fn puts_and_deletes() {
    assert_eq!(put("k", 0, false).accesses(), [write("k", "")]);
    assert_eq!(put("k", 7, true).accesses(), [write("k", ""), lease(Right::Write, 7), read("k", "")]);
    assert_eq!(delete("k", "m", false).accesses(), [write("k", "m")]);
    assert_eq!(delete("k", "\0", true).accesses(), [write("k", "\0"), read("k", "\0")]);
    assert_eq!(range("k", "m").accesses(), [read("k", "m")]);
}

#[test]
fn txns_count_both_branches_at_every_depth() {
    let compare = |key: &'static str, end: &'static str| pb::Compare {
        key: key.into(),
        range_end: end.into(),
        ..pb::Compare::default()
    };
    let inner = pb::TxnRequest {
        compare: vec![compare("c2", "c3")],
        success: vec![op(Op::RequestPut(put("s2", 9, true)))],
        failure: vec![op(Op::RequestDeleteRange(delete("f2", "f3", true)))],
    };
    let outer = pb::TxnRequest {
        compare: vec![compare("c1", "")],
        success: vec![op(Op::RequestRange(range("s1", ""))), pb::RequestOp { request: None }],
        failure: vec![op(Op::RequestTxn(inner)), op(Op::RequestPut(put("f1", 0, false)))],
    };
    let expected = [
        read("c1", ""),
        read("s1", ""),
        read("c2", "c3"),
        write("s2", ""),
        lease(Right::Write, 9),
        read("s2", ""),
        write("f2", "f3"),
        read("f2", "f3"),
        write("f1", ""),
    ];
    assert_eq!(outer.accesses(), expected);
    assert_eq!(Operation::from(outer).accesses(), expected);
}

#[test]
fn watches_are_judged_as_sent() {
    let watch = pb::WatchCreateRequest { range_end: Bytes::from_static(b"\0"), ..Default::default() };
    assert_eq!(watch.accesses(), [read("", "\0")]);
}

#[test]
fn every_user_can_read_alarms_and_only_root_can_change_them() {
    for (action, expected) in
        [(0, Access::Authenticated), (1, Access::Admin), (2, Access::Admin), (7, Access::Admin)]
    {
        let request = pb::AlarmRequest { action, ..pb::AlarmRequest::default() };
        assert_eq!(request.accesses(), [expected], "{action}");
    }
}

#[test]
fn lease_calls() {
    let ttl = |keys| pb::LeaseTimeToLiveRequest { id: 3, keys }.accesses();
    assert_eq!(ttl(false), [Access::Authenticated]);
    assert_eq!(ttl(true), [Access::Authenticated, lease(Right::Read, 3)]);
    let keep_alive = pb::LeaseKeepAliveRequest { id: 3 }.accesses();
    assert_eq!(keep_alive, [Access::User, lease(Right::Write, 3)]);
    let all = Access::LeaseKeys(Right::Read, WhichLeases::All);
    assert_eq!(pb::LeaseLeasesRequest {}.accesses(), [Access::Authenticated, all]);
}

fn entry<R: Into<Operation>>(request: R) -> Vec<Access> {
    request.into().accesses()
}

/// Entries that the server proposes itself have no credentials, so they need no permissions.
#[test]
fn internal_entries_need_no_permission() {
    for needs in [
        entry(pb::CompactionRequest::default()),
        entry(pb::LeaseGrantRequest::default()),
        entry(pb::LeaseCheckpointRequest::default()),
        entry(pb::AlarmRequest { action: 1, ..Default::default() }),
        entry(pb::AuthStatusRequest::default()),
        entry(pb::InternalAuthenticateRequest::default()),
        entry(membershippb::ClusterVersionSetRequest::default()),
        entry(membershippb::ClusterMemberAttrSetRequest::default()),
        entry(membershippb::DowngradeInfoSetRequest::default()),
        entry(pb::DowngradeVersionTestRequest::default()),
    ] {
        assert_eq!(needs, []);
    }
}

/// The permissions that each method checks first (`.0`) and when it is executed (`.1`), for an empty request.
fn needs_by_method() -> BTreeMap<&'static str, (Vec<Access>, Vec<Access>)> {
    let first = |request: &dyn Guarded| (request.accesses(), Vec::new());
    let executed = |needs: Vec<Access>| (Vec::new(), needs);
    let revoke = entry(pb::LeaseRevokeRequest::default());
    BTreeMap::from([
        ("KV/Range", executed(pb::RangeRequest::default().accesses())),
        ("KV/RangeStream", executed(pb::RangeRequest::default().accesses())),
        ("KV/Put", executed(entry(pb::PutRequest::default()))),
        ("KV/DeleteRange", executed(entry(pb::DeleteRangeRequest::default()))),
        ("KV/Txn", executed(entry(pb::TxnRequest::default()))),
        ("KV/Compact", first(&pb::CompactionRequest::default())),
        ("Watch/Watch", executed(pb::WatchCreateRequest::default().accesses())),
        ("Lease/LeaseGrant", first(&pb::LeaseGrantRequest::default())),
        ("Lease/LeaseRevoke", (pb::LeaseRevokeRequest::default().accesses(), revoke)),
        ("Lease/LeaseKeepAlive", first(&pb::LeaseKeepAliveRequest::default())),
        ("Lease/LeaseTimeToLive", first(&pb::LeaseTimeToLiveRequest::default())),
        ("Lease/LeaseLeases", first(&pb::LeaseLeasesRequest::default())),
        ("Cluster/MemberAdd", first(&pb::MemberAddRequest::default())),
        ("Cluster/MemberRemove", first(&pb::MemberRemoveRequest::default())),
        ("Cluster/MemberUpdate", first(&pb::MemberUpdateRequest::default())),
        ("Cluster/MemberList", first(&pb::MemberListRequest::default())),
        ("Cluster/MemberPromote", first(&pb::MemberPromoteRequest::default())),
        ("Maintenance/Alarm", first(&pb::AlarmRequest::default())),
        ("Maintenance/Status", first(&pb::StatusRequest::default())),
        ("Maintenance/Defragment", first(&pb::DefragmentRequest::default())),
        ("Maintenance/Hash", first(&pb::HashRequest::default())),
        ("Maintenance/HashKV", first(&pb::HashKvRequest::default())),
        ("Maintenance/Snapshot", first(&pb::SnapshotRequest::default())),
        ("Maintenance/MoveLeader", first(&pb::MoveLeaderRequest::default())),
        ("Maintenance/Downgrade", first(&pb::DowngradeRequest::default())),
        ("Auth/AuthEnable", executed(entry(pb::AuthEnableRequest::default()))),
        ("Auth/AuthDisable", executed(entry(pb::AuthDisableRequest::default()))),
        ("Auth/UserAdd", executed(entry(pb::AuthUserAddRequest::default()))),
        ("Auth/UserGet", executed(entry(pb::AuthUserGetRequest::default()))),
        ("Auth/UserList", executed(entry(pb::AuthUserListRequest::default()))),
        ("Auth/UserDelete", executed(entry(pb::AuthUserDeleteRequest::default()))),
        ("Auth/UserChangePassword", executed(entry(pb::AuthUserChangePasswordRequest::default()))),
        ("Auth/UserGrantRole", executed(entry(pb::AuthUserGrantRoleRequest::default()))),
        ("Auth/UserRevokeRole", executed(entry(pb::AuthUserRevokeRoleRequest::default()))),
        ("Auth/RoleAdd", executed(entry(pb::AuthRoleAddRequest::default()))),
        ("Auth/RoleGet", executed(entry(pb::AuthRoleGetRequest::default()))),
        ("Auth/RoleList", executed(entry(pb::AuthRoleListRequest::default()))),
        ("Auth/RoleDelete", executed(entry(pb::AuthRoleDeleteRequest::default()))),
        ("Auth/RoleGrantPermission", executed(entry(pb::AuthRoleGrantPermissionRequest::default()))),
        ("Auth/RoleRevokePermission", executed(entry(pb::AuthRoleRevokePermissionRequest::default()))),
    ])
}

/// The permissions for an authorization class in the contract, for an empty request.
fn class(name: &str) -> Vec<Access> {
    match name {
        "read" => vec![read("", "")],
        "write" => vec![write("", "")],
        "admin" => vec![Access::Admin],
        "admin|self" => vec![Access::AdminOrSelf(String::new())],
        "admin|holder" => vec![Access::AdminOrHolder(String::new())],
        // An empty transaction needs no permission. An empty alarm request lists the alarms.
        "read+write" => vec![],
        "authenticated" | "authenticated(+read)" | "authenticated|admin" => vec![Access::Authenticated],
        "authenticated+write" => vec![Access::Authenticated, lease(Right::Write, 0)],
        "authenticated+read" => {
            vec![Access::Authenticated, Access::LeaseKeys(Right::Read, WhichLeases::All)]
        }
        other => panic!("unknown class {other}"),
    }
}

#[test]
fn guarded_methods_need_the_permissions_of_the_contract() {
    let needs = needs_by_method();
    let checks: BTreeMap<&str, PermissionCheck> = METHODS.into_iter().collect();
    let mut checked = 0;
    for line in CONTRACT.lines().skip(1) {
        let columns: Vec<&str> = line.split('\t').collect();
        let check = checks[format!("{}/{}", columns[0], columns[1]).as_str()];
        if matches!(check, PermissionCheck::Open | PermissionCheck::Inner) {
            continue;
        }
        let name = format!("{}/{}", columns[0].rsplit('.').next().unwrap(), columns[1]);
        let (first, executed) = needs.get(name.as_str()).unwrap_or_else(|| panic!("{name} is not judged"));
        let mut expected = class(columns[8]);
        // The rule "7.10 users" of deviations.tsv.
        if ["LeaseGrant", "LeaseRevoke", "LeaseKeepAlive"].contains(&columns[1]) {
            expected[0] = Access::User;
        }
        assert_eq!([&first[..], executed].concat(), expected, "{name}");
        assert_eq!(first.is_empty(), check == PermissionCheck::Executed, "{name}");
        assert_eq!(!executed.is_empty(), check != PermissionCheck::First && name != "KV/Txn", "{name}");
        checked += 1;
    }
    assert_eq!(checked, needs.len());
}

#[test]
fn locks_and_elections_need_no_permission_of_their_own() {
    assert_eq!(v3lockpb::LockRequest::default().accesses(), []);
    assert_eq!(v3electionpb::LeaderRequest::default().accesses(), []);
}
