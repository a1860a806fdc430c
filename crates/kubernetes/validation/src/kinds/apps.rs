//! The kinds of the group `apps`.

mod controller_revision;
mod daemon_set;
mod deployment;
mod replica_set;
mod rolling;
mod stateful_set;

use kube_model::served::Apps;

use super::core::scale::Scales;
use crate::prelude::*;

pub(super) fn strategy(served: Apps) -> Entry {
    match served {
        Apps::ControllerRevision => object::<controller_revision::ControllerRevisions>(),
        Apps::DaemonSet => object::<daemon_set::DaemonSets>(),
        Apps::DaemonSetStatus => subresource::<daemon_set::Status>(),
        Apps::Deployment => object::<deployment::Deployments>(),
        Apps::DeploymentScale => object::<Scales>(),
        Apps::DeploymentStatus => subresource::<deployment::Status>(),
        Apps::ReplicaSet => object::<replica_set::ReplicaSets>(),
        Apps::ReplicaSetScale => object::<Scales>(),
        Apps::ReplicaSetStatus => subresource::<replica_set::Status>(),
        Apps::StatefulSet => object::<stateful_set::StatefulSets>(),
        Apps::StatefulSetScale => object::<Scales>(),
        Apps::StatefulSetStatus => subresource::<stateful_set::Status>(),
    }
}
