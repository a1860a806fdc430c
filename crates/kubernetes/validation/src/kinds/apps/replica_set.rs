//! Replica sets.

use kube_model::api::{
    apps_v1::{ReplicaSet, ReplicaSetMut},
    core_v1::PodTemplateSpec,
    meta_v1::LabelSelector,
};

use crate::{
    kinds::core::{internal, pod_template, workload},
    prelude::*,
};

pub(super) struct ReplicaSets;

impl Strategy for ReplicaSets {
    type Object<'a> = ReplicaSet<'a>;
    type Mut<'a> = ReplicaSetMut<'a>;
    const RULES: Rules = workload::RULES.loose_prefix();

    fn defaults(mut set: ReplicaSetMut<'_>) {
        pod_template::defaults(set.spec().template());
    }

    fn prepare_create(mut set: ReplicaSetMut<'_>, _: &Context<'_>) {
        pod_template::prepare(set.spec().template(), None);
    }

    fn prepare_update(mut set: ReplicaSetMut<'_>, old: ReplicaSet<'_>, _: &Context<'_>) {
        pod_template::prepare(set.spec().template(), Some(old.spec().template()));
    }

    fn validate_create(set: ReplicaSet<'_>, cx: &Context<'_>, e: &mut Errors) {
        let spec = set.spec();
        workload::not_negative(&[spec.replicas(), spec.min_ready_seconds()], e);
        pods(spec.selector(), spec.template(), cx, e);
    }

    fn validate_update(set: ReplicaSet<'_>, old: ReplicaSet<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(set, cx, e);
        internal::immutable(e, set.spec().selector(), old.spec().selector());
    }

    fn warnings(set: ReplicaSet<'_>, old: Option<ReplicaSet<'_>>, _: &Context<'_>, w: &mut Warnings) {
        workload::warn(set.metadata(), old.map(|old| old.metadata()), set.spec().template(), w);
    }
}

/// Validates the selector and the template of a replica set, or of a deployment that makes them.
pub(super) fn pods(
    selector: LabelSelector<'_>,
    template: PodTemplateSpec<'_>,
    cx: &Context<'_>,
    e: &mut Errors,
) {
    e.check(selector)
        .required()
        .that(!selector::is_empty(selector), "empty selector is invalid for deployment");
    if workload::selector(selector, e) {
        workload::selects_template(selector, template, e);
        workload::lasting_template(template, "ReplicaSet", cx, e);
    } else {
        internal::invalid(e, selector, "invalid label selector");
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = ReplicaSet<'a>;
    type Mut<'a> = ReplicaSetMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    fn validate(set: ReplicaSet<'_>, _: ReplicaSet<'_>, _: &Context<'_>, e: &mut Errors) {
        let status = set.status();
        let all = status.replicas();
        let ready = status.ready_replicas();
        let available = status.available_replicas();
        let labeled = status.fully_labeled_replicas();
        workload::not_negative(
            &[all, labeled, ready, available, status.observed_generation(), status.terminating_replicas()],
            e,
        );
        workload::parts_of(all, "status.replicas", &[labeled, ready, available], e);
        workload::parts_of(ready, "readyReplicas", &[available], e);
    }
}
