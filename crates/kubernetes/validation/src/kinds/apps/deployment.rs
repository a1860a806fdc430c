//! Deployments.

use kube_model::api::apps_v1::{Deployment, DeploymentMut, DeploymentStrategy};

use super::{replica_set, rolling};
use crate::{
    kinds::core::{internal, pod_template, workload},
    prelude::*,
};

/// Holds the field `spec.rollbackTo` of the versions before `apps/v1`.
const ROLLBACK: &str = "deprecated.deployment.rollback.to";

pub(super) struct Deployments;

impl Strategy for Deployments {
    type Object<'a> = Deployment<'a>;
    type Mut<'a> = DeploymentMut<'a>;
    const RULES: Rules = workload::RULES.generation(&["spec", "metadata.annotations"]).loose_prefix();

    fn defaults(mut deployment: DeploymentMut<'_>) {
        let mut spec = deployment.spec();
        let is_rolling = spec.read().strategy().r#type() == "RollingUpdate";
        if is_rolling || spec.strategy().rolling_update().is_set() {
            rolling::default_amount(
                spec.strategy().rolling_update().max_unavailable(),
                is_rolling,
                "25%".into(),
            );
            rolling::default_amount(spec.strategy().rolling_update().max_surge(), is_rolling, "25%".into());
        }
        pod_template::defaults(spec.template());
    }

    fn prepare_create(mut deployment: DeploymentMut<'_>, _: &Context<'_>) {
        pod_template::prepare(deployment.spec().template(), None);
    }

    fn prepare_update(mut deployment: DeploymentMut<'_>, old: Deployment<'_>, _: &Context<'_>) {
        pod_template::prepare(deployment.spec().template(), Some(old.spec().template()));
    }

    fn validate_create(deployment: Deployment<'_>, cx: &Context<'_>, e: &mut Errors) {
        let spec = deployment.spec();
        e.check(spec.replicas()).not_negative();
        replica_set::pods(spec.selector(), spec.template(), cx, e);
        strategy(spec.strategy(), e);
        workload::not_negative(&[spec.min_ready_seconds(), spec.revision_history_limit()], e);
        if let Some(revision) =
            deployment.metadata().annotations().get(ROLLBACK).given().filter(|text| !text.is_empty())
        {
            match revision.get().parse::<i64>() {
                Ok(0..) => {}
                Ok(number) => e.invalid_value(
                    Path::new("spec.rollback.version"),
                    number,
                    "must be greater than or equal to 0",
                ),
                Err(_) => e.invalid(revision, "must be an integer"),
            }
        }
        let deadline = spec.progress_deadline_seconds();
        e.check(deadline)
            .not_negative()
            .that(deadline.get() > spec.min_ready_seconds().get(), "must be greater than minReadySeconds");
    }

    fn validate_update(deployment: Deployment<'_>, old: Deployment<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(deployment, cx, e);
        internal::immutable(e, deployment.spec().selector(), old.spec().selector());
    }

    fn warnings(deployment: Deployment<'_>, old: Option<Deployment<'_>>, _: &Context<'_>, w: &mut Warnings) {
        workload::warn(deployment.metadata(), old.map(|old| old.metadata()), deployment.spec().template(), w);
    }
}

fn strategy(strategy: DeploymentStrategy<'_>, e: &mut Errors) {
    let update = strategy.rolling_update();
    match strategy.r#type().get() {
        "Recreate" => {
            e.check(update).forbidden("may not be specified when strategy `type` is 'Recreate'");
        }
        "RollingUpdate" => {
            let unavailable = update.max_unavailable();
            let surge = update.max_surge();
            e.check(unavailable).count_or_percent();
            e.check(surge).count_or_percent();
            let can_progress = !(rolling::is_zero(unavailable) && rolling::is_zero(surge));
            e.check(unavailable)
                .that(can_progress, "may not be 0 when `maxSurge` is 0")
                .at_most_100_percent();
        }
        _ => internal::unsupported(e, strategy, &["Recreate", "RollingUpdate"]),
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = Deployment<'a>;
    type Mut<'a> = DeploymentMut<'a>;
    const RESETS: &'static [&'static str] = &["spec", "metadata.labels"];

    fn validate(deployment: Deployment<'_>, old: Deployment<'_>, _: &Context<'_>, e: &mut Errors) {
        let status = deployment.status();
        let all = status.replicas();
        let ready = status.ready_replicas();
        let available = status.available_replicas();
        let updated = status.updated_replicas();
        let collisions = status.collision_count();
        workload::not_negative(&[status.observed_generation(), all, updated, ready, available], e);
        workload::not_negative(
            &[status.unavailable_replicas(), status.terminating_replicas(), collisions],
            e,
        );
        workload::parts_of(all, "status.replicas", &[updated, ready, available], e);
        workload::parts_of(ready, "readyReplicas", &[available], e);
        workload::collisions(collisions, old.status().collision_count(), e);
    }
}
