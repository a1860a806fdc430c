//! The kinds of the group `rbac.authorization.k8s.io`.

use kube_model::served::Rbac;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Rbac) -> Entry {
    match served {
        Rbac::ClusterRoleBinding => earlier::object(
            "rbac.authorization.k8s.io",
            "clusterrolebindings",
            Rules::named(Format::PathSegment).upsert(),
        ),
        Rbac::ClusterRole => earlier::object(
            "rbac.authorization.k8s.io",
            "clusterroles",
            Rules::named(Format::PathSegment).upsert(),
        ),
        Rbac::RoleBinding => earlier::object(
            "rbac.authorization.k8s.io",
            "rolebindings",
            Rules::named(Format::PathSegment).upsert(),
        ),
        Rbac::Role => {
            earlier::object("rbac.authorization.k8s.io", "roles", Rules::named(Format::PathSegment).upsert())
        }
    }
}
