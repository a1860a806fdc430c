//! The client and its calls.

use std::sync::Arc;

use mainstay_client::raw::{
    self, BadEndpoint,
    Kind::{Read, Repeatable, Write},
};
use proto::etcdserverpb as pb;

use crate::{Error, Settings};

/// A client of a cluster. Clones share connections.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) raw: raw::Client,
    settings: Arc<Settings>,
}

/// Defines a unary method: path, request, reply, and class.
macro_rules! unary {
    ($($(#[$doc:meta])* $name:ident, $path:literal, $request:ident, $reply:ident, $class:ident;)*) => {$(
        $(#[$doc])*
        ///
        /// # Errors
        /// `Refused` and `TimeUp`.
        pub async fn $name(&self, request: pb::$request) -> Result<pb::$reply, Error> {
            self.call(concat!("/etcdserverpb.", $path), request, $class).await
        }
    )*};
}

impl Client {
    /// Prepares connections, and logs in if there is a user. Without a login, no connection is opened yet.
    ///
    /// # Errors
    /// Returns `Endpoint` or `Tls`. A failed login returns the same errors as any other call.
    pub async fn open(settings: &Settings) -> Result<Client, Error> {
        if let Some(raw) = settings.reused.find(settings) {
            return Ok(Client { raw, settings: Arc::new(settings.clone()) });
        }
        let raw = raw::Client::new(settings.to_raw()).map_err(|error| match error {
            BadEndpoint::Endpoint { endpoint, reason } => Error::Endpoint { endpoint, reason },
            BadEndpoint::Tls(text) => Error::Tls(text),
        })?;
        let client = Client { raw, settings: Arc::new(settings.clone()) };
        if settings.token.is_none() {
            let logged_in = tokio::time::timeout(settings.dial_timeout, client.raw.log_in()).await;
            logged_in.map_err(|_| Error::TimeUp(client.trouble()))??;
        }
        settings.reused.keep(settings, &client.raw);
        Ok(client)
    }

    /// The reason why calls are waiting: the last error of an endpoint, if none has answered since.
    pub fn trouble(&self) -> Option<String> {
        self.raw.trouble()
    }

    /// The token of the user, for example for [`Settings::token`]; `None` if authentication is disabled.
    pub fn token(&self) -> Option<String> {
        self.raw.token()
    }

    /// The settings of this client.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    unary! {
        /// Reads a range of keys.
        range, "KV/Range", RangeRequest, RangeResponse, Read;
        /// Writes a key.
        put, "KV/Put", PutRequest, PutResponse, Write;
        /// Deletes a range of keys.
        delete, "KV/DeleteRange", DeleteRangeRequest, DeleteRangeResponse, Write;
        /// Executes a transaction.
        txn, "KV/Txn", TxnRequest, TxnResponse, Write;
        /// Executes a transaction that may be repeated, because its comparisons prevent a second execution.
        txn_repeatable, "KV/Txn", TxnRequest, TxnResponse, Repeatable;
        /// Compacts the history.
        compact, "KV/Compact", CompactionRequest, CompactionResponse, Write;
        /// Creates a lease.
        lease_grant, "Lease/LeaseGrant", LeaseGrantRequest, LeaseGrantResponse, Repeatable;
        /// Revokes a lease and deletes its keys.
        lease_revoke, "Lease/LeaseRevoke", LeaseRevokeRequest, LeaseRevokeResponse, Repeatable;
        /// The remaining time of a lease.
        lease_time_to_live, "Lease/LeaseTimeToLive", LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, Read;
        /// Lists all leases.
        lease_leases, "Lease/LeaseLeases", LeaseLeasesRequest, LeaseLeasesResponse, Read;
        /// Adds a member.
        member_add, "Cluster/MemberAdd", MemberAddRequest, MemberAddResponse, Write;
        /// Removes a member.
        member_remove, "Cluster/MemberRemove", MemberRemoveRequest, MemberRemoveResponse, Write;
        /// Changes the peer URLs of a member.
        member_update, "Cluster/MemberUpdate", MemberUpdateRequest, MemberUpdateResponse, Write;
        /// Promotes a learner to a voter.
        member_promote, "Cluster/MemberPromote", MemberPromoteRequest, MemberPromoteResponse, Write;
        /// Lists all members.
        member_list, "Cluster/MemberList", MemberListRequest, MemberListResponse, Read;
        /// Lists or changes alarms.
        alarm, "Maintenance/Alarm", AlarmRequest, AlarmResponse, Read;
        /// The status of a member.
        status, "Maintenance/Status", StatusRequest, StatusResponse, Read;
        /// Defragments a member's database.
        defragment, "Maintenance/Defragment", DefragmentRequest, DefragmentResponse, Write;
        /// A hash of the keys of a member.
        hash_kv, "Maintenance/HashKV", HashKvRequest, HashKvResponse, Read;
        /// Transfers the leadership to another member.
        move_leader, "Maintenance/MoveLeader", MoveLeaderRequest, MoveLeaderResponse, Repeatable;
        /// Controls a downgrade of the cluster.
        downgrade, "Maintenance/Downgrade", DowngradeRequest, DowngradeResponse, Write;
        /// Enables authentication.
        auth_enable, "Auth/AuthEnable", AuthEnableRequest, AuthEnableResponse, Write;
        /// Disables authentication.
        auth_disable, "Auth/AuthDisable", AuthDisableRequest, AuthDisableResponse, Write;
        /// Whether authentication is enabled.
        auth_status, "Auth/AuthStatus", AuthStatusRequest, AuthStatusResponse, Read;
        /// Adds a user.
        user_add, "Auth/UserAdd", AuthUserAddRequest, AuthUserAddResponse, Write;
        /// The roles of a user.
        user_get, "Auth/UserGet", AuthUserGetRequest, AuthUserGetResponse, Read;
        /// Lists all users.
        user_list, "Auth/UserList", AuthUserListRequest, AuthUserListResponse, Read;
        /// Deletes a user.
        user_delete, "Auth/UserDelete", AuthUserDeleteRequest, AuthUserDeleteResponse, Write;
        /// Changes the password of a user.
        user_change_password, "Auth/UserChangePassword", AuthUserChangePasswordRequest, AuthUserChangePasswordResponse, Write;
        /// Grants a role to a user.
        user_grant_role, "Auth/UserGrantRole", AuthUserGrantRoleRequest, AuthUserGrantRoleResponse, Write;
        /// Revokes a role from a user.
        user_revoke_role, "Auth/UserRevokeRole", AuthUserRevokeRoleRequest, AuthUserRevokeRoleResponse, Write;
        /// Adds a role.
        role_add, "Auth/RoleAdd", AuthRoleAddRequest, AuthRoleAddResponse, Write;
        /// The permissions of a role.
        role_get, "Auth/RoleGet", AuthRoleGetRequest, AuthRoleGetResponse, Read;
        /// Lists all roles.
        role_list, "Auth/RoleList", AuthRoleListRequest, AuthRoleListResponse, Read;
        /// Deletes a role.
        role_delete, "Auth/RoleDelete", AuthRoleDeleteRequest, AuthRoleDeleteResponse, Write;
        /// Grants a permission to a role.
        role_grant_permission, "Auth/RoleGrantPermission", AuthRoleGrantPermissionRequest, AuthRoleGrantPermissionResponse, Write;
        /// Revokes a permission from a role.
        role_revoke_permission, "Auth/RoleRevokePermission", AuthRoleRevokePermissionRequest, AuthRoleRevokePermissionResponse, Write;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Reuse;

    /// Without a login, opening a client connects to nothing.
    #[tokio::test]
    async fn only_equal_settings_share_a_client_and_only_for_a_while() {
        let (reuse, plain) = (Reuse::default(), Settings::default());
        let settings = Settings { reused: reuse.handle(), ..plain.clone() };
        for opened in [&settings, &plain] {
            Client::open(opened).await.unwrap();
        }
        let is_kept = |settings: &Settings| settings.reused.find(settings).is_some();
        assert!(is_kept(&settings) && !is_kept(&plain) && !is_kept(&settings.only("127.0.0.1:1")));
        assert!(!is_kept(&Settings { token: Some("other".into()), ..settings.clone() }));
        drop(reuse);
        assert!(!is_kept(&settings));
    }
}
