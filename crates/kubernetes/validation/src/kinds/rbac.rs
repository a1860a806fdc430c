//! The kinds of the group `rbac.authorization.k8s.io`.

mod binding;
mod role;

use kube_model::served::Rbac;

use crate::prelude::*;

pub(super) fn strategy(served: Rbac) -> Entry {
    match served {
        Rbac::ClusterRole => object::<role::ClusterRoles>(),
        Rbac::ClusterRoleBinding => object::<binding::ClusterRoleBindings>(),
        Rbac::Role => object::<role::Roles>(),
        Rbac::RoleBinding => object::<binding::RoleBindings>(),
    }
}
