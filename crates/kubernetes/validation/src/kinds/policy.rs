//! The kinds of the group `policy`.

mod budget;

use kube_model::served::Policy;

use crate::prelude::*;

pub(super) fn strategy(served: Policy) -> Entry {
    match served {
        Policy::PodDisruptionBudget => object::<budget::Budgets>(),
        Policy::PodDisruptionBudgetStatus => subresource::<budget::Status>(),
    }
}
