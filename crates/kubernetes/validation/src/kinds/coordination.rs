//! The kinds of the group `coordination.k8s.io`.

use kube_model::served::Coordination;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Coordination) -> Entry {
    match served {
        Coordination::Lease => earlier::object(
            "coordination.k8s.io",
            "leases",
            Rules::named(Format::DnsSubdomain).conditional().upsert(),
        ),
    }
}
