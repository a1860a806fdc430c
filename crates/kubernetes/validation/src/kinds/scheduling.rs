//! The kinds of the group `scheduling.k8s.io`.

mod priority_class;

use kube_model::served::Scheduling;

use crate::prelude::*;

pub(super) fn strategy(served: Scheduling) -> Entry {
    match served {
        Scheduling::PriorityClass => object::<priority_class::PriorityClasses>(),
    }
}
