//! Log lines about applied entries. The texts are etcd's, because operators and their tools search for them.

use proto::{
    Operation,
    etcdserverpb::{AlarmRequest, InternalRaftRequest, alarm_request::AlarmAction},
};
use telemetry::log;
use types::{MemberId, raft::Entry};

use super::local::Local;

/// Logs an applied entry if operators are interested in it.
pub(super) fn log_applied(operation: &str, entry: &Entry) {
    // Only the few kinds of entries that are logged are decoded again.
    if operation != "Alarm" && !operation.starts_with("Auth") {
        return;
    }
    let entry = proto::decode::<InternalRaftRequest>(entry.data.clone()).ok();
    match entry.and_then(Operation::of) {
        Some(Operation::Alarm(alarm)) => log_alarm(&alarm),
        Some(operation) => log_users(&operation),
        None => {}
    }
}

fn log_alarm(request: &AlarmRequest) {
    let alarm = request.alarm().as_str_name();
    let from = MemberId(request.member_id).to_string();
    match request.action() {
        AlarmAction::Get => {}
        AlarmAction::Activate => log!(Warn, "alarm raised", "alarm" => alarm, "from" => from),
        AlarmAction::Deactivate => log!(Warn, "alarm disarmed", "alarm" => alarm, "from" => from),
    }
}

/// Logs changes of users and roles, without passwords.
fn log_users(operation: &Operation) {
    match operation {
        Operation::AuthEnable(_) => log!(Info, "enabled authentication"),
        Operation::AuthDisable(_) => log!(Info, "disabled authentication"),
        Operation::AuthUserAdd(user) => log!(Info, "added a user", "user-name" => user.name.as_str()),
        Operation::AuthUserDelete(user) => log!(Info, "deleted a user", "user-name" => user.name.as_str()),
        Operation::AuthUserChangePassword(user) => {
            log!(Info, "changed a password of a user", "user-name" => user.name.as_str());
        }
        Operation::AuthUserGrantRole(grant) => log!(Info, "granted a role to a user",
            "user-name" => grant.user.as_str(), "added-role-name" => grant.role.as_str()),
        Operation::AuthUserRevokeRole(revoke) => log!(Info, "revoked a role from a user",
            "user-name" => revoke.name.as_str(), "revoked-role-name" => revoke.role.as_str()),
        Operation::AuthRoleAdd(role) => log!(Info, "created a role", "role-name" => role.name.as_str()),
        Operation::AuthRoleDelete(role) => log!(Info, "deleted a role", "role-name" => role.role.as_str()),
        Operation::AuthRoleGrantPermission(grant) => {
            let permission = grant.perm.clone().unwrap_or_default();
            log!(Info, "granted/updated a permission to a user",
                "user-name" => grant.name.as_str(),
                "permission-name" => permission.perm_type().as_str_name(),
                "key" => String::from_utf8_lossy(&permission.key),
                "range-end" => String::from_utf8_lossy(&permission.range_end));
        }
        Operation::AuthRoleRevokePermission(revoke) => log!(Info, "revoked a permission on range",
            "role-name" => revoke.role.as_str(),
            "key" => String::from_utf8_lossy(&revoke.key),
            "range-end" => String::from_utf8_lossy(&revoke.range_end)),
        _ => {}
    }
}

/// Logs that an entry has changed the cluster version.
pub(super) fn log_cluster_version(version: &str, local: &Local) {
    let cluster = local.cluster_id.to_string();
    let member = local.member_id.to_string();
    let before = local.summary.cluster_version();
    match before.as_deref().and_then(|text| text.strip_suffix(".0")) {
        None => log!(Info, "set initial cluster version",
            "cluster-id" => cluster, "local-member-id" => member, "cluster-version" => version),
        Some(before) => log!(Info, "updated cluster version",
            "cluster-id" => cluster, "local-member-id" => member, "from" => before, "to" => version),
    }
    log!(Info, "enabled capabilities for version", "cluster-version" => version);
}
