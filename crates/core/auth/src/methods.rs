//! All methods, and where their permissions are checked.

/// Where the permissions of a method are checked. Methods that are missing from [`METHODS`] are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PermissionCheck {
    /// There is no check.
    Open,
    /// Before the execution, with [`crate::Auth::authorize`] on the request.
    First,
    /// During execution, with [`crate::Auth::authorize`] on the request or the entry. Reads are checked on this member,
    /// and writes are checked when the entry is applied.
    Executed,
    /// Both: credentials before the execution, and keys when the entry is applied.
    FirstAndExecuted,
    /// In the requests that the method makes for the client.
    Inner,
}

/// All methods as `service/method` (contract/grpc.tsv).
pub const METHODS: [(&str, PermissionCheck); 52] = [
    ("etcdserverpb.KV/Range", PermissionCheck::Executed),
    ("etcdserverpb.KV/RangeStream", PermissionCheck::Executed),
    ("etcdserverpb.KV/Put", PermissionCheck::Executed),
    ("etcdserverpb.KV/DeleteRange", PermissionCheck::Executed),
    ("etcdserverpb.KV/Txn", PermissionCheck::Executed),
    ("etcdserverpb.KV/Compact", PermissionCheck::First),
    ("etcdserverpb.Watch/Watch", PermissionCheck::Executed),
    ("etcdserverpb.Lease/LeaseGrant", PermissionCheck::First),
    ("etcdserverpb.Lease/LeaseRevoke", PermissionCheck::FirstAndExecuted),
    ("etcdserverpb.Lease/LeaseKeepAlive", PermissionCheck::First),
    ("etcdserverpb.Lease/LeaseTimeToLive", PermissionCheck::First),
    ("etcdserverpb.Lease/LeaseLeases", PermissionCheck::First),
    ("etcdserverpb.Cluster/MemberAdd", PermissionCheck::First),
    ("etcdserverpb.Cluster/MemberRemove", PermissionCheck::First),
    ("etcdserverpb.Cluster/MemberUpdate", PermissionCheck::First),
    ("etcdserverpb.Cluster/MemberList", PermissionCheck::First),
    ("etcdserverpb.Cluster/MemberPromote", PermissionCheck::First),
    ("etcdserverpb.Maintenance/Alarm", PermissionCheck::First),
    ("etcdserverpb.Maintenance/Status", PermissionCheck::First),
    ("etcdserverpb.Maintenance/Defragment", PermissionCheck::First),
    ("etcdserverpb.Maintenance/Hash", PermissionCheck::First),
    ("etcdserverpb.Maintenance/HashKV", PermissionCheck::First),
    ("etcdserverpb.Maintenance/Snapshot", PermissionCheck::First),
    ("etcdserverpb.Maintenance/MoveLeader", PermissionCheck::First),
    ("etcdserverpb.Maintenance/Downgrade", PermissionCheck::First),
    ("etcdserverpb.Auth/AuthEnable", PermissionCheck::Executed),
    ("etcdserverpb.Auth/AuthDisable", PermissionCheck::Executed),
    ("etcdserverpb.Auth/AuthStatus", PermissionCheck::Open),
    ("etcdserverpb.Auth/Authenticate", PermissionCheck::Open),
    ("etcdserverpb.Auth/UserAdd", PermissionCheck::Executed),
    ("etcdserverpb.Auth/UserGet", PermissionCheck::Executed),
    ("etcdserverpb.Auth/UserList", PermissionCheck::Executed),
    ("etcdserverpb.Auth/UserDelete", PermissionCheck::Executed),
    ("etcdserverpb.Auth/UserChangePassword", PermissionCheck::Executed),
    ("etcdserverpb.Auth/UserGrantRole", PermissionCheck::Executed),
    ("etcdserverpb.Auth/UserRevokeRole", PermissionCheck::Executed),
    ("etcdserverpb.Auth/RoleAdd", PermissionCheck::Executed),
    ("etcdserverpb.Auth/RoleGet", PermissionCheck::Executed),
    ("etcdserverpb.Auth/RoleList", PermissionCheck::Executed),
    ("etcdserverpb.Auth/RoleDelete", PermissionCheck::Executed),
    ("etcdserverpb.Auth/RoleGrantPermission", PermissionCheck::Executed),
    ("etcdserverpb.Auth/RoleRevokePermission", PermissionCheck::Executed),
    ("v3lockpb.Lock/Lock", PermissionCheck::Inner),
    ("v3lockpb.Lock/Unlock", PermissionCheck::Inner),
    ("v3electionpb.Election/Campaign", PermissionCheck::Inner),
    ("v3electionpb.Election/Proclaim", PermissionCheck::Inner),
    ("v3electionpb.Election/Leader", PermissionCheck::Inner),
    ("v3electionpb.Election/Observe", PermissionCheck::Inner),
    ("v3electionpb.Election/Resign", PermissionCheck::Inner),
    ("grpc.health.v1.Health/Check", PermissionCheck::Open),
    ("grpc.health.v1.Health/Watch", PermissionCheck::Open),
    ("grpc.health.v1.Health/List", PermissionCheck::Open),
];

/// Where the permissions of `service/method` are checked; `None` for an unknown method, which must be
/// refused.
pub fn permission_check(method: &str) -> Option<PermissionCheck> {
    METHODS.iter().find(|(name, _)| *name == method).map(|&(_, check)| check)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTRACT: &str = include_str!("../../../../contract/grpc.tsv");

    /// The checks that are possible for an authorization class in the contract.
    fn allowed(service: &str, class: &str) -> &'static [PermissionCheck] {
        match (service, class) {
            (_, "none") => &[PermissionCheck::Open],
            ("v3lockpb.Lock" | "v3electionpb.Election", _) => &[PermissionCheck::Inner],
            ("etcdserverpb.Auth", _) => &[PermissionCheck::Executed],
            (_, "read" | "write" | "read+write") => &[PermissionCheck::Executed],
            (_, "authenticated+write") => &[PermissionCheck::First, PermissionCheck::FirstAndExecuted],
            (_, "admin" | "authenticated" | "authenticated(+read)") => &[PermissionCheck::First],
            (_, "authenticated+read" | "authenticated|admin") => &[PermissionCheck::First],
            _ => &[],
        }
    }

    #[test]
    fn the_methods_match_the_contract() {
        let mut lines = CONTRACT.lines();
        let header: Vec<&str> = lines.next().unwrap().split('\t').collect();
        assert_eq!((header[0], header[1], header[8]), ("service", "method", "auth_class"));
        let mut count = 0;
        for line in lines.filter(|line| !line.trim().is_empty()) {
            let columns: Vec<&str> = line.split('\t').collect();
            let name = format!("{}/{}", columns[0], columns[1]);
            let check = permission_check(&name).unwrap_or_else(|| panic!("{name} has no check"));
            assert!(allowed(columns[0], columns[8]).contains(&check), "{name}: {check:?} for {}", columns[8]);
            count += 1;
        }
        assert_eq!(count, METHODS.len());
        assert_eq!(super::permission_check("etcdserverpb.KV/Unknown"), None);
    }
}
