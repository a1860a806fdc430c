//! The kinds of the group `autoscaling`.

use kube_model::served::Autoscaling;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Autoscaling) -> Entry {
    match served {
        Autoscaling::HorizontalPodAutoscaler => earlier::object(
            "autoscaling",
            "horizontalpodautoscalers",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]),
        ),
        Autoscaling::HorizontalPodAutoscalerStatus => {
            earlier::part("status", "autoscaling", "horizontalpodautoscalers", &["spec"])
        }
    }
}
