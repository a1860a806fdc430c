//! Daemon sets.

use kube_model::api::apps_v1::{DaemonSet, DaemonSetMut, DaemonSetUpdateStrategy};

use super::rolling;
use crate::{
    errors::TEMPLATE_GENERATION,
    kinds::core::{internal, pod_template, workload},
    prelude::*,
};

fn template_generation(set: DaemonSet<'_>) -> Option<i64> {
    set.metadata().annotations().get(TEMPLATE_GENERATION).opt().unwrap_or("0").parse().ok()
}

/// An existing annotation that is not a number is left unchanged, so that validation rejects it.
fn set_template_generation(mut set: DaemonSetMut<'_>, generation: i64) {
    if template_generation(set.read()).is_some() {
        set.metadata().annotations().insert(TEMPLATE_GENERATION, &generation.to_string());
    }
}

pub(super) struct DaemonSets;

impl Strategy for DaemonSets {
    type Object<'a> = DaemonSet<'a>;
    type Mut<'a> = DaemonSetMut<'a>;
    const RULES: Rules = workload::RULES.loose_prefix();

    fn defaults(mut set: DaemonSetMut<'_>) {
        // The annotation is always set, so that the writer's field manager owns it.
        if !set.read().metadata().annotations().contains(TEMPLATE_GENERATION) {
            set_template_generation(set.reborrow(), 0);
        }
        let mut spec = set.spec();
        let is_rolling = spec.read().update_strategy().r#type() == "RollingUpdate";
        if is_rolling || spec.update_strategy().rolling_update().is_set() {
            rolling::default_amount(
                spec.update_strategy().rolling_update().max_unavailable(),
                is_rolling,
                1.into(),
            );
            rolling::default_amount(
                spec.update_strategy().rolling_update().max_surge(),
                is_rolling,
                0.into(),
            );
        }
        pod_template::defaults(spec.template());
    }

    fn prepare_create(mut set: DaemonSetMut<'_>, _: &Context<'_>) {
        pod_template::prepare(set.spec().template(), None);
        let generation = template_generation(set.read()).unwrap_or_default();
        set_template_generation(set, generation.max(1));
    }

    fn prepare_update(mut set: DaemonSetMut<'_>, old: DaemonSet<'_>, _: &Context<'_>) {
        pod_template::prepare(set.spec().template(), Some(old.spec().template()));
        let is_changed = !set.read().spec().template().same(old.spec().template());
        let generation = template_generation(old).unwrap_or_default().saturating_add(is_changed.into());
        set_template_generation(set, generation);
    }

    fn validate_create(set: DaemonSet<'_>, cx: &Context<'_>, e: &mut Errors) {
        let spec = set.spec();
        let selector = set.spec().selector();
        if workload::selector(selector, e) {
            workload::selects_template(selector, spec.template(), e);
        }
        e.check(selector).that(!selector::is_empty(selector), "empty selector is invalid for daemonset");
        workload::lasting_template(spec.template(), "DaemonSet", cx, e);
        e.check(spec.min_ready_seconds()).not_negative();
        let annotation = set.metadata().annotations().get(TEMPLATE_GENERATION);
        e.check(annotation).that(template_generation(set).is_some(), "must be an integer");
        strategy(spec.update_strategy(), e);
        e.check(spec.revision_history_limit()).not_negative();
    }

    fn validate_update(set: DaemonSet<'_>, old: DaemonSet<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(set, cx, e);
        internal::immutable(e, set.spec().selector(), old.spec().selector());
    }

    fn warnings(set: DaemonSet<'_>, old: Option<DaemonSet<'_>>, _: &Context<'_>, w: &mut Warnings) {
        if old.is_none_or(|old| !set.spec().template().same(old.spec().template())) {
            pod_template::warn(set.spec().template(), w);
        }
    }
}

fn strategy(strategy: DaemonSetUpdateStrategy<'_>, e: &mut Errors) {
    match strategy.r#type().get() {
        "OnDelete" => return,
        "RollingUpdate" => {}
        _ => return internal::unsupported(e, strategy, &["RollingUpdate", "OnDelete"]),
    }
    let unavailable = strategy.rolling_update().max_unavailable();
    let surge = strategy.rolling_update().max_surge();
    e.check(unavailable).count_or_percent().at_most_100_percent();
    e.check(surge).count_or_percent().at_most_100_percent();
    match (rolling::is_zero(unavailable), rolling::is_zero(surge)) {
        (true, true) => e.required(unavailable, "cannot be 0 when maxSurge is 0"),
        (false, false) => e.invalid(surge, "may not be set when maxUnavailable is non-zero"),
        _ => {}
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = DaemonSet<'a>;
    type Mut<'a> = DaemonSetMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    fn prepare(set: DaemonSetMut<'_>, old: DaemonSet<'_>, _: &Context<'_>) {
        set_template_generation(set, template_generation(old).unwrap_or_default());
    }

    fn validate(set: DaemonSet<'_>, old: DaemonSet<'_>, _: &Context<'_>, e: &mut Errors) {
        let status = set.status();
        let counts = [
            status.current_number_scheduled(),
            status.number_misscheduled(),
            status.desired_number_scheduled(),
            status.number_ready(),
            status.observed_generation(),
            status.updated_number_scheduled(),
            status.number_available(),
            status.number_unavailable(),
            status.collision_count(),
        ];
        workload::not_negative(&counts, e);
        workload::collisions(status.collision_count(), old.status().collision_count(), e);
    }
}
