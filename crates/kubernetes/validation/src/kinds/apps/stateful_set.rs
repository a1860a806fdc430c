//! Stateful sets.

use std::collections::BTreeSet;

use kube_model::api::{
    apps_v1::{StatefulSet, StatefulSetMut, StatefulSetSpec, StatefulSetUpdateStrategy},
    core_v1::PodTemplateSpecMut,
};

use super::rolling;
use crate::{
    kinds::core::{claim, internal, pod_template, workload},
    prelude::*,
};

pub(super) struct StatefulSets;

impl Strategy for StatefulSets {
    type Object<'a> = StatefulSet<'a>;
    type Mut<'a> = StatefulSetMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsLabel)
        .generation(&["spec"])
        .resets(&["status"])
        .standard_finalizers()
        .loose_prefix();

    fn defaults(mut set: StatefulSetMut<'_>) {
        let mut spec = set.spec();
        let mut strategy = spec.update_strategy();
        // `rollingUpdate` is defaulted only if the type is not set explicitly.
        if !strategy.r#type().is_set() {
            strategy.r#type().set("RollingUpdate");
            strategy.rolling_update().ensure();
        }
        if strategy.rolling_update().is_set() {
            strategy.rolling_update().partition().set_default(0);
            if strategy.read().r#type() == "RollingUpdate" && release::is_on("MaxUnavailableStatefulSet") {
                strategy.rolling_update().max_unavailable().set_default(1);
            }
        }
        for mut template in spec.volume_claim_templates() {
            template.api_version().set("v1");
            template.kind().set("PersistentVolumeClaim");
            claim::defaults(template);
        }
        pod_template::defaults(spec.template());
    }

    fn prepare_create(mut set: StatefulSetMut<'_>, _: &Context<'_>) {
        pod_template::prepare(set.spec().template(), None);
    }

    fn prepare_update(mut set: StatefulSetMut<'_>, old: StatefulSet<'_>, _: &Context<'_>) {
        pod_template::prepare(set.spec().template(), Some(old.spec().template()));
    }

    fn validate_create(set: StatefulSet<'_>, cx: &Context<'_>, e: &mut Errors) {
        let spec = set.spec();
        for template in spec.volume_claim_templates() {
            claim::spec(template.spec(), e);
        }
        e.check(spec.service_name()).optional().format(Format::DnsLabel);
        common(spec, cx, e);
    }

    fn validate_update(set: StatefulSet<'_>, old: StatefulSet<'_>, cx: &Context<'_>, e: &mut Errors) {
        let spec = set.spec();
        let old = old.spec();
        common(spec, cx, e);
        internal::immutable(e, spec.selector(), old.selector());
        internal::immutable(e, spec.volume_claim_templates(), old.volume_claim_templates());
        e.check(spec.service_name()).immutable(old.service_name());
        e.check(spec.pod_management_policy()).immutable(old.pod_management_policy());
    }

    fn warnings(set: StatefulSet<'_>, old: Option<StatefulSet<'_>>, _: &Context<'_>, w: &mut Warnings) {
        let spec = set.spec();
        if workload::is_new_generation(set.metadata(), old.map(|old| old.metadata())) {
            pod_template::warn(spec.template(), w);
        }
        for template in spec.volume_claim_templates() {
            claim::warn_of_fractions(template.spec().at(&template.field_path()), w);
        }
        if spec.revision_history_limit().get() < 0 {
            w.at(
                spec.revision_history_limit(),
                "a negative value retains all historical revisions; a value >= 0 is recommended",
            );
        }
    }
}

fn common(spec: StatefulSetSpec<'_>, cx: &Context<'_>, e: &mut Errors) {
    let policy = spec.pod_management_policy();
    e.check(policy)
        .that(policy.is_any(&["OrderedReady", "Parallel"]), "must be 'OrderedReady' or 'Parallel'");
    strategy(spec.update_strategy(), e);
    let retention = spec.persistent_volume_claim_retention_policy();
    e.check(retention.when_deleted()).one_of(&["Retain", "Delete"]);
    e.check(retention.when_scaled()).one_of(&["Retain", "Delete"]);
    workload::not_negative(&[spec.replicas(), spec.min_ready_seconds(), spec.ordinals().start()], e);
    let selector = spec.selector();
    e.check(selector)
        .required()
        .that(!selector::is_empty(selector), "empty selector is invalid for statefulset");
    if !workload::selector(selector, e) {
        return internal::invalid(e, selector, "");
    }
    workload::selects_template(selector, spec.template(), e);
    let mut tree = spec.template().json().clone();
    let path = spec.template().field_path();
    let mut template = PodTemplateSpecMut::of(&mut tree);
    complete_like_controller(template.reborrow(), spec);
    workload::lasting_template(template.read().at(&path), "StatefulSet", cx, e);
}

/// The controller sets each pod's host name, and adds a volume for each claim, replacing any volume of the same name.
fn complete_like_controller(mut template: PodTemplateSpecMut<'_>, set: StatefulSetSpec<'_>) {
    let mut pod = template.spec();
    pod.hostname().clear();
    pod.subdomain().clear();
    pod.volumes().clear();
    let mut names = BTreeSet::new();
    for name in set.volume_claim_templates().iter().map(|claim| claim.metadata().name().get()) {
        if names.insert(name) {
            let mut volume = pod.volumes().push();
            volume.name().set(name);
            volume.persistent_volume_claim().claim_name().set(name);
        }
    }
    for volume in set.template().spec().volumes().iter().filter(|volume| !names.contains(volume.name().get()))
    {
        pod.volumes().push_copy(volume);
    }
}

fn strategy(strategy: StatefulSetUpdateStrategy<'_>, e: &mut Errors) {
    let update = strategy.rolling_update();
    match strategy.r#type().get() {
        "OnDelete" if update.is_set() => {
            internal::invalid(e, update, "only allowed for updateStrategy 'RollingUpdate'");
        }
        "OnDelete" => {}
        "RollingUpdate" => {
            let unavailable = update.max_unavailable();
            e.check(update.partition()).not_negative();
            e.check(unavailable)
                .count_or_percent()
                .that(!rolling::is_zero(unavailable), "cannot be 0")
                .at_most_100_percent();
        }
        _ => internal::invalid(e, strategy, "must be 'RollingUpdate' or 'OnDelete'"),
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = StatefulSet<'a>;
    type Mut<'a> = StatefulSetMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    fn validate(set: StatefulSet<'_>, old: StatefulSet<'_>, _: &Context<'_>, e: &mut Errors) {
        let status = set.status();
        let all = status.replicas();
        let ready = status.ready_replicas();
        let available = status.available_replicas();
        let current = status.current_replicas();
        let updated = status.updated_replicas();
        workload::not_negative(&[all, ready, current, updated, available], e);
        workload::not_negative(&[status.observed_generation(), status.collision_count()], e);
        workload::parts_of(all, "status.replicas", &[ready, current, updated, available], e);
        workload::parts_of(ready, "status.readyReplicas", &[available], e);
        workload::collisions(status.collision_count(), old.status().collision_count(), e);
    }
}
