//! The table of all methods: path, kind, paths of the JSON gateway, handler (contract/grpc.tsv).

use crate::errors::Status;

/// The number of messages in each direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// One request, one reply.
    Unary,
    /// One request, a stream of replies.
    ServerStream,
    /// Streams both ways.
    BidiStream,
}

impl Kind {
    /// The value of the `grpc_type` metric label.
    pub fn label(self) -> &'static str {
        match self {
            Kind::Unary => "unary",
            Kind::ServerStream => "server_stream",
            Kind::BidiStream => "bidi_stream",
        }
    }
}

/// Passes all methods to a macro, one row each: name, service and method on the wire, kind, paths of the JSON
/// gateway below `/v3/`, and handler. A handler is one of
/// - `(pass METHOD)`: the method of [`crate::port::Port`] that answers it; `(pass METHOD, CHECK)` first
///   checks the request;
/// - `(auth CALL)`: the [`node::AuthCall`] that it becomes;
/// - `(run FUNCTION)`: a function of `service`;
/// - `(frequent)`: `service::dispatch` itself.
macro_rules! for_methods {
    ($callback:ident) => {
        $callback! {
            Range "etcdserverpb.KV" "Range" Unary ["kv/range"] (frequent);
            RangeStream "etcdserverpb.KV" "RangeStream" ServerStream [] (run range::range_stream);
            Put "etcdserverpb.KV" "Put" Unary ["kv/put"] (frequent);
            DeleteRange "etcdserverpb.KV" "DeleteRange" Unary ["kv/deleterange"]
                (run delete_range);
            Txn "etcdserverpb.KV" "Txn" Unary ["kv/txn"] (frequent);
            Compact "etcdserverpb.KV" "Compact" Unary ["kv/compaction"] (pass compact);
            Watch "etcdserverpb.Watch" "Watch" BidiStream ["watch"] (run watch::watch);
            LeaseGrant "etcdserverpb.Lease" "LeaseGrant" Unary ["lease/grant"] (pass lease_grant);
            LeaseRevoke "etcdserverpb.Lease" "LeaseRevoke" Unary ["lease/revoke" "kv/lease/revoke"]
                (pass lease_revoke);
            LeaseKeepAlive "etcdserverpb.Lease" "LeaseKeepAlive" BidiStream ["lease/keepalive"]
                (run lease::keep_alive);
            LeaseTimeToLive "etcdserverpb.Lease" "LeaseTimeToLive" Unary
                ["lease/timetolive" "kv/lease/timetolive"] (run lease::time_to_live);
            LeaseLeases "etcdserverpb.Lease" "LeaseLeases" Unary ["lease/leases" "kv/lease/leases"]
                (pass lease_leases);
            MemberAdd "etcdserverpb.Cluster" "MemberAdd" Unary ["cluster/member/add"]
                (pass member_add, validate::member_add);
            MemberRemove "etcdserverpb.Cluster" "MemberRemove" Unary ["cluster/member/remove"]
                (pass member_remove);
            MemberUpdate "etcdserverpb.Cluster" "MemberUpdate" Unary ["cluster/member/update"]
                (pass member_update, validate::member_update);
            MemberList "etcdserverpb.Cluster" "MemberList" Unary ["cluster/member/list"] (pass member_list);
            MemberPromote "etcdserverpb.Cluster" "MemberPromote" Unary ["cluster/member/promote"]
                (run member_promote);
            Alarm "etcdserverpb.Maintenance" "Alarm" Unary ["maintenance/alarm"]
                (pass alarm, validate::alarm);
            Status "etcdserverpb.Maintenance" "Status" Unary ["maintenance/status"] (pass status);
            Defragment "etcdserverpb.Maintenance" "Defragment" Unary ["maintenance/defragment"]
                (pass defragment);
            Hash "etcdserverpb.Maintenance" "Hash" Unary ["maintenance/hash"] (pass hash);
            HashKv "etcdserverpb.Maintenance" "HashKV" Unary ["maintenance/hashkv"] (pass hash_kv);
            Snapshot "etcdserverpb.Maintenance" "Snapshot" ServerStream ["maintenance/snapshot"]
                (run snapshot::snapshot);
            MoveLeader "etcdserverpb.Maintenance" "MoveLeader" Unary ["maintenance/transfer-leadership"]
                (pass move_leader);
            Downgrade "etcdserverpb.Maintenance" "Downgrade" Unary ["maintenance/downgrade"] (pass downgrade);
            AuthEnable "etcdserverpb.Auth" "AuthEnable" Unary ["auth/enable"] (auth Enable);
            AuthDisable "etcdserverpb.Auth" "AuthDisable" Unary ["auth/disable"] (auth Disable);
            AuthStatus "etcdserverpb.Auth" "AuthStatus" Unary ["auth/status"] (auth Status);
            Authenticate "etcdserverpb.Auth" "Authenticate" Unary ["auth/authenticate"]
                (run auth::authenticate);
            UserAdd "etcdserverpb.Auth" "UserAdd" Unary ["auth/user/add"] (run auth::user_add);
            UserGet "etcdserverpb.Auth" "UserGet" Unary ["auth/user/get"] (auth UserGet);
            UserList "etcdserverpb.Auth" "UserList" Unary ["auth/user/list"] (auth UserList);
            UserDelete "etcdserverpb.Auth" "UserDelete" Unary ["auth/user/delete"] (auth UserDelete);
            UserChangePassword "etcdserverpb.Auth" "UserChangePassword" Unary ["auth/user/changepw"]
                (run auth::user_change_password);
            UserGrantRole "etcdserverpb.Auth" "UserGrantRole" Unary ["auth/user/grant"] (auth UserGrantRole);
            UserRevokeRole "etcdserverpb.Auth" "UserRevokeRole" Unary ["auth/user/revoke"]
                (auth UserRevokeRole);
            RoleAdd "etcdserverpb.Auth" "RoleAdd" Unary ["auth/role/add"] (auth RoleAdd);
            RoleGet "etcdserverpb.Auth" "RoleGet" Unary ["auth/role/get"] (auth RoleGet);
            RoleList "etcdserverpb.Auth" "RoleList" Unary ["auth/role/list"] (auth RoleList);
            RoleDelete "etcdserverpb.Auth" "RoleDelete" Unary ["auth/role/delete"] (auth RoleDelete);
            RoleGrantPermission "etcdserverpb.Auth" "RoleGrantPermission" Unary ["auth/role/grant"]
                (auth RoleGrantPermission);
            RoleRevokePermission "etcdserverpb.Auth" "RoleRevokePermission" Unary ["auth/role/revoke"]
                (auth RoleRevokePermission);
            Lock "v3lockpb.Lock" "Lock" Unary ["lock/lock"] (run lock::lock);
            Unlock "v3lockpb.Lock" "Unlock" Unary ["lock/unlock"] (run lock::unlock);
            Campaign "v3electionpb.Election" "Campaign" Unary ["election/campaign"] (run election::campaign);
            Proclaim "v3electionpb.Election" "Proclaim" Unary ["election/proclaim"] (run election::proclaim);
            Leader "v3electionpb.Election" "Leader" Unary ["election/leader"] (run election::leader);
            Observe "v3electionpb.Election" "Observe" ServerStream ["election/observe"]
                (run election::observe);
            Resign "v3electionpb.Election" "Resign" Unary ["election/resign"] (run election::resign);
            HealthCheck "grpc.health.v1.Health" "Check" Unary [] (run health::check);
            HealthWatch "grpc.health.v1.Health" "Watch" ServerStream [] (run health::watch);
            HealthList "grpc.health.v1.Health" "List" Unary [] (run health::list);
        }
    };
}
pub(crate) use for_methods;

macro_rules! methods {
    ($($variant:ident $service:literal $method:literal $kind:ident [$($route:literal)*] $handler:tt;)*) => {
        /// A method of the API. `as usize` is its index in [`Method::ALL`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[expect(missing_docs, reason = "named like the methods")]
        pub enum Method {
            $($variant,)*
        }

        impl Method {
            /// Every method, in index order.
            pub const ALL: &'static [Method] = &[$(Method::$variant,)*];

            /// The full name of the service, as in the metric label `grpc_service`.
            pub fn service(self) -> &'static str {
                match self { $(Method::$variant => $service,)* }
            }

            /// The name of the method, as in the metric label `grpc_method`.
            pub fn name(self) -> &'static str {
                match self { $(Method::$variant => $method,)* }
            }

            /// Its kind.
            pub fn kind(self) -> Kind {
                match self { $(Method::$variant => Kind::$kind,)* }
            }

            /// The method of a request path.
            ///
            /// # Errors
            /// Returns the status for an unknown path.
            pub fn of_path(path: &str) -> Result<Method, Status> {
                match path {
                    $(concat!("/", $service, "/", $method) => Ok(Method::$variant),)*
                    _ => Err(unknown(path)),
                }
            }

            /// Its paths in the JSON gateway, below `/v3/`.
            pub(crate) fn routes(self) -> &'static [&'static str] {
                match self { $(Method::$variant => &[$($route),*],)* }
            }
        }
    };
}

for_methods!(methods);

impl Method {
    /// Whether a call may change anything that its caller could observe. A login only creates a token, and a renewal
    /// may be repeated at any time.
    pub(crate) fn writes(self) -> bool {
        use Method as M;
        match self {
            M::Put
            | M::DeleteRange
            | M::Txn
            | M::Compact
            | M::LeaseGrant
            | M::LeaseRevoke
            | M::MemberAdd
            | M::MemberRemove
            | M::MemberUpdate
            | M::MemberPromote
            | M::Alarm
            | M::Defragment
            | M::MoveLeader
            | M::Downgrade
            | M::AuthEnable
            | M::AuthDisable
            | M::UserAdd
            | M::UserDelete
            | M::UserChangePassword
            | M::UserGrantRole
            | M::UserRevokeRole
            | M::RoleAdd
            | M::RoleDelete
            | M::RoleGrantPermission
            | M::RoleRevokePermission
            | M::Lock
            | M::Unlock
            | M::Campaign
            | M::Proclaim
            | M::Resign => true,
            M::Range
            | M::RangeStream
            | M::Watch
            | M::LeaseKeepAlive
            | M::LeaseTimeToLive
            | M::LeaseLeases
            | M::MemberList
            | M::Status
            | M::Hash
            | M::HashKv
            | M::Snapshot
            | M::AuthStatus
            | M::Authenticate
            | M::UserGet
            | M::UserList
            | M::RoleGet
            | M::RoleList
            | M::Leader
            | M::Observe
            | M::HealthCheck
            | M::HealthWatch
            | M::HealthList => false,
        }
    }
}

fn unknown(path: &str) -> Status {
    let Some((service, method)) = path.strip_prefix('/').and_then(|rest| rest.rsplit_once('/')) else {
        return Status::malformed_method(path);
    };
    if Method::ALL.iter().any(|known| known.service() == service) {
        Status::unknown_method(method, service)
    } else {
        Status::unknown_service(service)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn methods_match_the_contract() {
        let contract = include_str!("../../../../contract/grpc.tsv");
        let mut rows: Vec<_> = contract
            .lines()
            .skip(1)
            .map(|line| line.split('\t').collect::<Vec<_>>())
            .map(|columns| (columns[0].to_owned(), columns[1].to_owned(), columns[4].replace('-', "_")))
            .collect();
        let mut ours: Vec<_> = Method::ALL
            .iter()
            .map(|m| (m.service().to_owned(), m.name().to_owned(), m.kind().label().to_owned()))
            .collect();
        rows.sort();
        ours.sort();
        assert_eq!(ours, rows);
    }

    #[test]
    fn paths_lead_to_methods() {
        for (index, &method) in Method::ALL.iter().enumerate() {
            assert_eq!(method as usize, index);
            assert_eq!(Method::of_path(&format!("/{}/{}", method.service(), method.name())), Ok(method));
        }
        let cases = [
            ("/etcdserverpb.KV/Get", "unknown method Get for service etcdserverpb.KV"),
            ("/etcdserverpb.Nope/Get", "unknown service etcdserverpb.Nope"),
            ("/a/b/c", "unknown service a/b"),
            ("/nothing", "malformed method name: \"/nothing\""),
        ];
        for (path, text) in cases {
            assert_eq!(Method::of_path(path).unwrap_err().message, text);
        }
    }
}
