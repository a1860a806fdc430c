//! Horizontal pod autoscalers.

use kube_model::api::autoscaling_v2::{
    HPAScalingRules, HPAScalingRulesMut, HorizontalPodAutoscaler as Autoscaler,
    HorizontalPodAutoscalerMut as AutoscalerMut,
};
use kube_model::conversion::AUTOSCALER_ANNOTATIONS;

use super::metrics;
use crate::{kinds::core::workload, prelude::*};

const TOLERANCES: [&str; 2] = [
    "autoscaling.alpha.kubernetes.io/scale-up-tolerance",
    "autoscaling.alpha.kubernetes.io/scale-down-tolerance",
];
const WINDOW_SECS_MAX: i64 = 3600;
const PERIOD_SECS_MAX: i64 = 1800;
const DEFAULT_PERIOD_SECS: i64 = 15;

pub(super) struct Autoscalers;

impl Strategy for Autoscalers {
    type Object<'a> = Autoscaler<'a>;
    type Mut<'a> = AutoscalerMut<'a>;
    const RULES: Rules = workload::RULES.loose_prefix();

    fn defaults(mut autoscaler: AutoscalerMut<'_>) {
        // The annotations only carry the fields that `autoscaling/v1` lacks.
        for key in AUTOSCALER_ANNOTATIONS.into_iter().chain(TOLERANCES) {
            autoscaler.metadata().annotations().remove(key);
        }
        let mut spec = autoscaler.spec();
        let mut behavior = spec.behavior();
        if behavior.is_set() {
            // The stabilization window for scaling down gets no default, because it is a setting of the controller.
            behavior.scale_up().stabilization_window_seconds().set_default(0);
            default_rules(behavior.scale_up(), &[("Pods", 4), ("Percent", 100)]);
            default_rules(behavior.scale_down(), &[("Percent", 100)]);
        }
    }

    fn validate_create(autoscaler: Autoscaler<'_>, _: &Context<'_>, e: &mut Errors) {
        let spec = autoscaler.spec();
        let min = spec.min_replicas();
        let max = spec.max_replicas();
        let target = spec.scale_target_ref();
        e.check(max).that(
            min.opt().is_none_or(|min| min <= max.get()),
            "must be greater than or equal to `minReplicas`",
        );
        if metrics::reference(target, e) && target.kind() != "ReplicationController" {
            let has_group =
                target.api_version().get().split_once('/').is_some_and(|(group, _)| !group.is_empty());
            e.check(target.api_version()).that(has_group, "apiVersion must specify API group");
        }
        for metric in spec.metrics() {
            metrics::validate(metric, e);
        }
        if min.opt() == Some(0)
            && !spec.metrics().iter().any(|metric| metric.r#type().is_any(&["Object", "External"]))
        {
            e.forbidden(
                spec.metrics(),
                "must specify at least one Object or External metric to support scaling to zero replicas",
            );
        }
        for direction in [spec.behavior().scale_up(), spec.behavior().scale_down()]
            .into_iter()
            .filter(|rules| rules.is_set())
        {
            rules(direction, e);
        }
        if release::is_on("HPAScaleToZero") {
            e.check(min).not_negative();
        } else {
            e.check(min).at_least(1);
        }
        e.check(max).required().at_least(1);
    }

    fn validate_update(autoscaler: Autoscaler<'_>, _: Autoscaler<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(autoscaler, cx, e);
    }
}

fn default_rules(mut rules: HPAScalingRulesMut<'_>, policies: &[(&str, i64)]) {
    rules.select_policy().set_default("Max");
    if rules.policies().json().is_null() {
        for (kind, value) in policies {
            let mut policy = rules.policies().push();
            policy.r#type().set(kind);
            policy.value().set(*value);
            policy.period_seconds().set(DEFAULT_PERIOD_SECS);
        }
    }
}

fn rules(rules: HPAScalingRules<'_>, e: &mut Errors) {
    let window = rules.stabilization_window_seconds();
    e.check(window).that(window.get() >= 0, "must be greater than or equal to zero").at_most(WINDOW_SECS_MAX);
    e.check(rules.select_policy()).one_of(&["Disabled", "Max", "Min"]);
    e.check(rules.policies()).required_because("must specify at least one Policy");
    for policy in rules.policies() {
        e.check(policy.r#type()).one_of(&["Percent", "Pods"]);
        e.check(policy.value()).positive();
        e.check(policy.period_seconds()).positive().at_most(PERIOD_SECS_MAX);
    }
    e.check(rules.tolerance()).not_negative();
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = Autoscaler<'a>;
    type Mut<'a> = AutoscalerMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    fn validate(autoscaler: Autoscaler<'_>, _: Autoscaler<'_>, _: &Context<'_>, e: &mut Errors) {
        workload::not_negative(
            &[autoscaler.status().current_replicas(), autoscaler.status().desired_replicas()],
            e,
        );
    }
}
