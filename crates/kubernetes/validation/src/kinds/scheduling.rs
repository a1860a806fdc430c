//! The kinds of the group `scheduling.k8s.io`.

use kube_model::served::Scheduling;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Scheduling) -> Entry {
    match served {
        Scheduling::PriorityClass => earlier::object(
            "scheduling.k8s.io",
            "priorityclasses",
            Rules::named(Format::DnsSubdomain).generation(&[]),
        ),
    }
}
