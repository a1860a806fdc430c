//! The operation in an entry of the raft log.
//!
//! On the wire, an entry has an optional field for each operation. It is converted to an [`Operation`] once,
//! so that the compiler reports each incomplete `match`.

use bytes::{BufMut, Bytes};
use prost::Message;

use crate::{etcdserverpb as pb, etcdserverpb::InternalRaftRequest, membershippb};

macro_rules! operations {
    ($($variant:ident($field:ident = $number:literal: $request:ty);)*) => {
        /// A replicated operation. The names equal the labels in etcd's metrics.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Operation {
            $($variant($request),)*
        }

        impl Operation {
            /// The operation of an entry; `None` if etcd 3.7 does not know it.
            pub fn of(entry: InternalRaftRequest) -> Option<Operation> {
                // All fields are listed, so that a new field fails to compile until it has an operation.
                let InternalRaftRequest { header: _, id: _, $($field,)* } = entry;
                $(if let Some(request) = $field {
                    return Some(Operation::$variant(request));
                })*
                None
            }

            /// The length of an entry with this operation and without a header.
            pub fn encoded_len(&self) -> usize {
                match self {
                    $(Operation::$variant(request) => prost::encoding::message::encoded_len($number, request),)*
                }
            }

            /// Writes an entry with this operation. The header is omitted, and may be appended later. This is faster
            /// than encoding an `InternalRaftRequest`, which checks each of its fields.
            pub fn encode(&self, out: &mut impl BufMut) {
                match self {
                    $(Operation::$variant(request) => prost::encoding::message::encode($number, request, out),)*
                }
            }

            /// Reads the field `number` of an entry; `None` if it is not an operation, or not valid.
            pub(crate) fn decode_field(number: u32, value: Bytes) -> Option<Operation> {
                match number {
                    $($number => <$request>::decode(value).ok().map(Operation::$variant),)*
                    _ => None,
                }
            }

            /// One of each kind.
            #[cfg(test)]
            pub(crate) fn all() -> Vec<Operation> {
                vec![$(Operation::$variant(<$request>::default()),)*]
            }

            /// The value of the `type` and `op` labels in etcd's metrics.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Operation::$variant(_) => stringify!($variant),)*
                }
            }
        }

        impl From<Operation> for InternalRaftRequest {
            /// Creates an entry without a header.
            fn from(operation: Operation) -> InternalRaftRequest {
                let mut entry = InternalRaftRequest::default();
                match operation {
                    $(Operation::$variant(request) => entry.$field = Some(request),)*
                }
                entry
            }
        }

        $(impl From<$request> for Operation {
            fn from(request: $request) -> Operation {
                Operation::$variant(request)
            }
        })*
    };
}

// Frequent operations come first. The numbers are the field numbers.
operations! {
    Put(put = 4: pb::PutRequest);
    Txn(txn = 6: pb::TxnRequest);
    DeleteRange(delete_range = 5: pb::DeleteRangeRequest);
    LeaseGrant(lease_grant = 8: pb::LeaseGrantRequest);
    LeaseRevoke(lease_revoke = 9: pb::LeaseRevokeRequest);
    LeaseCheckpoint(lease_checkpoint = 11: pb::LeaseCheckpointRequest);
    Compaction(compaction = 7: pb::CompactionRequest);
    Range(range = 3: pb::RangeRequest);
    Alarm(alarm = 10: pb::AlarmRequest);
    Authenticate(authenticate = 1012: pb::InternalAuthenticateRequest);
    AuthEnable(auth_enable = 1000: pb::AuthEnableRequest);
    AuthDisable(auth_disable = 1011: pb::AuthDisableRequest);
    AuthStatus(auth_status = 1013: pb::AuthStatusRequest);
    AuthUserAdd(auth_user_add = 1100: pb::AuthUserAddRequest);
    AuthUserDelete(auth_user_delete = 1101: pb::AuthUserDeleteRequest);
    AuthUserGet(auth_user_get = 1102: pb::AuthUserGetRequest);
    AuthUserChangePassword(auth_user_change_password = 1103: pb::AuthUserChangePasswordRequest);
    AuthUserGrantRole(auth_user_grant_role = 1104: pb::AuthUserGrantRoleRequest);
    AuthUserRevokeRole(auth_user_revoke_role = 1105: pb::AuthUserRevokeRoleRequest);
    AuthUserList(auth_user_list = 1106: pb::AuthUserListRequest);
    AuthRoleList(auth_role_list = 1107: pb::AuthRoleListRequest);
    AuthRoleAdd(auth_role_add = 1200: pb::AuthRoleAddRequest);
    AuthRoleDelete(auth_role_delete = 1201: pb::AuthRoleDeleteRequest);
    AuthRoleGet(auth_role_get = 1202: pb::AuthRoleGetRequest);
    AuthRoleGrantPermission(auth_role_grant_permission = 1203: pb::AuthRoleGrantPermissionRequest);
    AuthRoleRevokePermission(auth_role_revoke_permission = 1204: pb::AuthRoleRevokePermissionRequest);
    ClusterVersionSet(cluster_version_set = 1300: membershippb::ClusterVersionSetRequest);
    ClusterMemberAttrSet(cluster_member_attr_set = 1301: membershippb::ClusterMemberAttrSetRequest);
    DowngradeInfoSet(downgrade_info_set = 1302: membershippb::DowngradeInfoSetRequest);
    DowngradeVersionTest(downgrade_version_test = 9900: pb::DowngradeVersionTestRequest);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_those_of_the_fields() {
        for operation in Operation::all() {
            let whole = InternalRaftRequest::from(operation.clone()).encode_to_vec();
            let mut entry = Vec::new();
            operation.encode(&mut entry);
            assert_eq!((&entry, entry.len()), (&whole, operation.encoded_len()), "{operation:?}");
            let whole = whole.into();
            let content = crate::EntryContent::decode(&whole).unwrap();
            assert_eq!(content.operation.map(Operation::from), Some(operation));
        }
    }

    #[test]
    fn operations_round_trip_through_entries() {
        let put = pb::PutRequest { key: "k".into(), ..pb::PutRequest::default() };
        let operations = [
            Operation::from(put),
            pb::LeaseRevokeRequest { id: 7 }.into(),
            membershippb::DowngradeInfoSetRequest { enabled: true, ver: "3.6.0".into() }.into(),
        ];
        for operation in operations {
            assert_eq!(Operation::of(operation.clone().into()), Some(operation));
        }
        assert_eq!(Operation::of(InternalRaftRequest { id: 5, ..Default::default() }), None);
        assert_eq!(Operation::from(pb::AuthEnableRequest {}).name(), "AuthEnable");
    }
}
