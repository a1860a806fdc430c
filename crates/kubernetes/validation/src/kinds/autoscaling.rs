//! The kinds of the group `autoscaling`.

mod autoscaler;
mod metrics;

use kube_model::served::Autoscaling;

use crate::prelude::*;

pub(super) fn strategy(served: Autoscaling) -> Entry {
    match served {
        Autoscaling::HorizontalPodAutoscaler => object::<autoscaler::Autoscalers>(),
        Autoscaling::HorizontalPodAutoscalerStatus => subresource::<autoscaler::Status>(),
    }
}
