//! The kinds of the group `apps`.

use kube_model::served::Apps;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Apps) -> Entry {
    match served {
        Apps::ControllerRevision => {
            earlier::object("apps", "controllerrevisions", Rules::named(Format::DnsSubdomain))
        }
        Apps::DaemonSet => earlier::object(
            "apps",
            "daemonsets",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]),
        ),
        Apps::DaemonSetStatus => earlier::part("status", "apps", "daemonsets", &["spec"]),
        Apps::Deployment => earlier::object(
            "apps",
            "deployments",
            Rules::named(Format::DnsSubdomain)
                .generation(&["spec", "metadata.annotations"])
                .resets(&["status"]),
        ),
        Apps::DeploymentScale => earlier::request(),
        Apps::DeploymentStatus => {
            earlier::part("status", "apps", "deployments", &["spec", "metadata.labels"])
        }
        Apps::ReplicaSet => earlier::object(
            "apps",
            "replicasets",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]),
        ),
        Apps::ReplicaSetScale => earlier::request(),
        Apps::ReplicaSetStatus => earlier::part("status", "apps", "replicasets", &["spec"]),
        Apps::StatefulSet => earlier::object(
            "apps",
            "statefulsets",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]),
        ),
        Apps::StatefulSetScale => earlier::request(),
        Apps::StatefulSetStatus => earlier::part("status", "apps", "statefulsets", &["spec"]),
    }
}
