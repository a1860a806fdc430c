//! Pod disruption budgets.

use kube_model::api::policy_v1::{PodDisruptionBudget as Budget, PodDisruptionBudgetMut as BudgetMut};

use crate::{
    kinds::core::{internal, workload},
    prelude::*,
};

pub(super) struct Budgets;

impl Strategy for Budgets {
    type Object<'a> = Budget<'a>;
    type Mut<'a> = BudgetMut<'a>;
    const RULES: Rules =
        Rules::named(Format::PathSegment).generation(&["spec"]).resets(&["status"]).conditional();

    fn validate_create(budget: Budget<'_>, _: &Context<'_>, e: &mut Errors) {
        let spec = budget.spec();
        if spec.min_available().is_set() && spec.max_unavailable().is_set() {
            internal::invalid(e, spec, "minAvailable and maxUnavailable cannot be both set");
        }
        e.check(spec.min_available()).count_or_percent().at_most_100_percent();
        e.check(spec.max_unavailable()).count_or_percent().at_most_100_percent();
        e.label_selector(spec.selector());
        e.check(spec.unhealthy_pod_eviction_policy()).one_of(&["AlwaysAllow", "IfHealthyBudget"]);
    }

    fn validate_update(budget: Budget<'_>, _: Budget<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(budget, cx, e);
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = Budget<'a>;
    type Mut<'a> = BudgetMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    fn validate(budget: Budget<'_>, _: Budget<'_>, _: &Context<'_>, e: &mut Errors) {
        let status = budget.status();
        e.conditions(status.conditions());
        workload::not_negative(
            &[
                status.disruptions_allowed(),
                status.current_healthy(),
                status.desired_healthy(),
                status.expected_pods(),
            ],
            e,
        );
    }
}
