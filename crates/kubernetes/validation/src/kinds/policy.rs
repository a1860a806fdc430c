//! The kinds of the group `policy`.

use kube_model::served::Policy;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Policy) -> Entry {
    match served {
        Policy::PodDisruptionBudget => earlier::object(
            "policy",
            "poddisruptionbudgets",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]).conditional(),
        ),
        Policy::PodDisruptionBudgetStatus => {
            earlier::part("status", "policy", "poddisruptionbudgets", &["spec"])
        }
    }
}
