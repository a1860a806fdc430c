//! The kinds of the group `flowcontrol.apiserver.k8s.io`.

use kube_model::served::Flowcontrol;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Flowcontrol) -> Entry {
    match served {
        Flowcontrol::FlowSchema => earlier::object(
            "flowcontrol.apiserver.k8s.io",
            "flowschemas",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]),
        ),
        Flowcontrol::FlowSchemaStatus => {
            earlier::part("status", "flowcontrol.apiserver.k8s.io", "flowschemas", &["metadata", "spec"])
        }
        Flowcontrol::PriorityLevelConfiguration => earlier::object(
            "flowcontrol.apiserver.k8s.io",
            "prioritylevelconfigurations",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]),
        ),
        Flowcontrol::PriorityLevelConfigurationStatus => earlier::part(
            "status",
            "flowcontrol.apiserver.k8s.io",
            "prioritylevelconfigurations",
            &["spec", "metadata"],
        ),
    }
}
