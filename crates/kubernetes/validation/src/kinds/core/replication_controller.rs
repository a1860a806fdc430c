//! Replication controllers.

use kube_model::api::core_v1::{ReplicationController, ReplicationControllerMut};

use super::{pod_template, workload};
use crate::prelude::*;

pub(super) struct ReplicationControllers;

impl Strategy for ReplicationControllers {
    type Object<'a> = ReplicationController<'a>;
    type Mut<'a> = ReplicationControllerMut<'a>;
    const RULES: Rules = workload::RULES.orphans().any_prefix();

    fn defaults(mut controller: ReplicationControllerMut<'_>) {
        let labels = controller.read().spec().template().metadata().labels().json().clone();
        if !controller.spec().selector().is_set() {
            controller.spec().selector().set_json(labels.clone());
        }
        if !controller.metadata().labels().is_set() {
            controller.metadata().labels().set_json(labels);
        }
        pod_template::defaults(controller.spec().template());
    }

    fn prepare_create(mut controller: ReplicationControllerMut<'_>, _: &Context<'_>) {
        pod_template::prepare(controller.spec().template(), None);
    }

    fn prepare_update(
        mut controller: ReplicationControllerMut<'_>,
        old: ReplicationController<'_>,
        _: &Context<'_>,
    ) {
        pod_template::prepare(controller.spec().template(), Some(old.spec().template()));
    }

    fn validate_create(controller: ReplicationController<'_>, cx: &Context<'_>, e: &mut Errors) {
        let spec = controller.spec();
        let template = controller.spec().template();
        e.check(spec.selector()).required();
        if e.check(template).required().ok() {
            let labels = template.metadata().labels();
            let is_selected =
                spec.selector().iter().all(|(key, value)| labels.get(key).opt() == Some(value.get()));
            e.check(labels).that(is_selected, workload::NOT_SELECTED);
            workload::lasting_template(template, "ReplicationController", cx, e);
        }
        workload::not_negative(&[spec.replicas(), spec.min_ready_seconds()], e);
    }

    fn validate_update(
        new: ReplicationController<'_>,
        _: ReplicationController<'_>,
        cx: &Context<'_>,
        e: &mut Errors,
    ) {
        Self::validate_create(new, cx, e);
    }

    fn warnings(
        new: ReplicationController<'_>,
        old: Option<ReplicationController<'_>>,
        _: &Context<'_>,
        w: &mut Warnings,
    ) {
        // On an update, Kubernetes warns about the old template, not the new one.
        let template = old.map_or(new.spec().template(), |old| old.spec().template());
        workload::warn(new.metadata(), old.map(|old| old.metadata()), template, w);
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = ReplicationController<'a>;
    type Mut<'a> = ReplicationControllerMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    fn validate(
        new: ReplicationController<'_>,
        _: ReplicationController<'_>,
        _: &Context<'_>,
        e: &mut Errors,
    ) {
        let status = new.status();
        let all = status.replicas();
        let ready = status.ready_replicas();
        let available = status.available_replicas();
        let labeled = status.fully_labeled_replicas();
        workload::not_negative(&[all, labeled, ready, available, status.observed_generation()], e);
        workload::parts_of(all, "status.replicas", &[labeled, ready, available], e);
        workload::parts_of(ready, "readyReplicas", &[available], e);
    }
}
