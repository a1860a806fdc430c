//! The kinds of the group `coordination.k8s.io`.

mod lease;

use kube_model::served::Coordination;

use crate::prelude::*;

pub(super) fn strategy(served: Coordination) -> Entry {
    match served {
        Coordination::Lease => object::<lease::Leases>(),
    }
}
