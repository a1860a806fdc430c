//! Pods.

pub(super) mod binding;
mod container_status;
pub(super) mod ephemeral;
pub(super) mod eviction;
pub(super) mod resize;
pub(super) mod status;
pub(crate) mod update;

use kube_json::Value;
use kube_model::api::{
    core_v1::{
        AppArmorProfileMut, ContainerMut, Pod, PodAffinityMut, PodAffinityTermMut, PodMut, PodSpecMut,
    },
    meta_v1::LabelSelectorMut,
};

use super::{
    pod_resources,
    pod_spec::{
        self, all_containers,
        annotations::{self, APP_ARMOR, MIRROR},
        defaults::{drop_disabled, each_container},
    },
    workload,
};
use crate::prelude::*;

/// The field path for errors about the pod as a whole.
const WHOLE: &str = "[]";

pub(super) struct Pods;

impl Strategy for Pods {
    type Object<'a> = Pod<'a>;
    type Mut<'a> = PodMut<'a>;
    const RULES: Rules = workload::RULES.returned();

    fn defaults(mut pod: PodMut<'_>) {
        status::defaults(pod.status());
        let mut spec = pod.spec();
        pod_spec::defaults::fill_in(spec.reborrow());
        spec.enable_service_links().set_default(true);
        if spec.read().termination_grace_period_seconds().get() < 0 {
            spec.termination_grace_period_seconds().set(1);
        }
        request_limits(spec.reborrow());
        // Later releases wait for the containers that admission adds.
        if !release::is_on("PodLevelResourcesFixDefaulting") {
            pod_resources::complete(spec.reborrow());
        }
        if spec.read().host_network().get() {
            spec.containers().into_iter().for_each(use_host_ports);
            spec.init_containers().into_iter().for_each(use_host_ports);
        }
    }

    fn prepare_create(mut pod: PodMut<'_>, cx: &Context<'_>) {
        drop_disabled(pod.spec(), None);
        pod_resources::complete(pod.spec());
        select_by_own_labels(pod.reborrow());
        copy_app_armor_annotations(pod.reborrow());
        let quality = pod_resources::quality(pod.read().spec());
        let is_gated = pod.spec().scheduling_gates().is_set();
        let mut status = pod.status();
        status.phase().set("Pending");
        status.qos_class().set(quality);
        if is_gated {
            let mut condition = status.conditions().push();
            condition.r#type().set("PodScheduled");
            condition.status().set("False");
            condition.reason().set("SchedulingGated");
            condition.message().set("Scheduling is blocked due to non-empty scheduling gates");
            condition.last_transition_time().set(cx.now);
        }
    }

    fn prepare_update(mut pod: PodMut<'_>, old: Pod<'_>, _: &Context<'_>) {
        drop_disabled(pod.spec(), Some(old.spec()));
        // Older clients do not know this field, and leave it out.
        if !pod.read().spec().resources().is_set() && release::is_on("PodLevelResourcesFixDefaulting") {
            pod.spec().resources().copy_from(old.spec().resources());
        }
    }

    fn validate_create(pod: Pod<'_>, cx: &Context<'_>, e: &mut Errors) {
        let spec = pod.spec();
        validate(pod, cx, e);
        e.check(spec.ephemeral_containers()).forbidden("cannot be set on create");
        if spec.scheduling_gates().is_set() {
            e.check(spec.node_name()).forbidden("cannot be set until all schedulingGates have been cleared");
        }
        annotations::agree_with_fields(pod.metadata().annotations(), spec, e);
    }

    fn validate_update(pod: Pod<'_>, old: Pod<'_>, cx: &Context<'_>, e: &mut Errors) {
        validate(pod, cx, e);
        annotations::unchanged(pod.metadata().annotations(), old.metadata().annotations(), e);
        update::validate(pod.spec(), old.spec(), e);
    }

    fn warnings(pod: Pod<'_>, old: Option<Pod<'_>>, _: &Context<'_>, w: &mut Warnings) {
        if old.is_none() {
            workload::warn_of_name(pod.metadata(), "the Pod's hostname", w);
            pod_spec::warnings::warn(pod.metadata().annotations(), pod.spec(), true, w);
        }
    }

    fn grace_period(pod: Pod<'_>, asked: Option<i64>) -> Option<i64> {
        // No kubelet would confirm the termination of a pod that is not running.
        if !pod.spec().node_name().is_set() || pod.status().phase().is_any(&["Failed", "Succeeded"]) {
            return Some(0);
        }
        let seconds = asked.unwrap_or(pod.spec().termination_grace_period_seconds().get());
        Some(if seconds < 0 { 1 } else { seconds })
    }
}

fn is_static(pod: Pod<'_>) -> bool {
    pod.metadata().annotations().contains(MIRROR)
}

/// The rules for every write of the spec. Templates are exempt from some of these rules, because admission can fill in
/// fields.
fn validate(pod: Pod<'_>, cx: &Context<'_>, e: &mut Errors) {
    let spec = pod.spec();
    annotations::validate(pod.metadata().annotations(), spec, e);
    pod_spec::validate(spec, pod.metadata().name().get(), cx, e);
    for image in all_containers(spec).map(|container| container.image()) {
        e.check(image)
            .that(image.get().trim() == image.get(), "must not have leading or trailing whitespace");
    }
    if !spec.service_account_name().is_set() {
        for source in spec.volumes().iter().flat_map(|volume| volume.projected().sources()) {
            e.check(source.service_account_token())
                .forbidden("must not be specified when serviceAccountName is not set");
        }
    }
    if is_static(pod) && spec.resource_claims().is_set() {
        e.forbidden(Path::new(WHOLE), "static pods do not support resource claims");
    }
}

/// A container's requests default to its limits.
fn request_limits(mut spec: PodSpecMut<'_>) {
    fn request(mut container: ContainerMut<'_>) {
        let limits = container.resources().limits().json().clone();
        for (name, limit) in Map::<Quantity<'_>>::of(&limits) {
            if !container.read().resources().requests().contains(name) {
                container.resources().requests().entry(name).copy_from(limit);
            }
        }
    }
    spec.containers().into_iter().for_each(request);
    spec.init_containers().into_iter().for_each(request);
}

fn use_host_ports(mut container: ContainerMut<'_>) {
    for mut port in container.ports() {
        let number = port.read().container_port().get();
        port.host_port().set_default(number);
    }
}

/// Adds the pod's values for `matchLabelKeys` and `mismatchLabelKeys` to the corresponding label selectors.
fn select_by_own_labels(mut pod: PodMut<'_>) {
    let labels = pod.metadata().labels().json().clone();
    let labels: Map<'_, Text<'_>> = Map::of(&labels);
    let add = |mut selector: LabelSelectorMut<'_>, keys: Value, operator: &str| {
        for key in List::<Text<'_>>::of(&keys).texts() {
            if let Some(value) = labels.get(key).opt().filter(|_| selector.is_set()) {
                let mut expression = selector.match_expressions().push();
                expression.key().set(key);
                expression.operator().set(operator);
                expression.values().push_text(value);
            }
        }
    };
    let to_term = |mut term: PodAffinityTermMut<'_>| {
        let matched = term.match_label_keys().json().clone();
        let mismatched = term.mismatch_label_keys().json().clone();
        add(term.label_selector(), matched, "In");
        add(term.label_selector(), mismatched, "NotIn");
    };
    let to_terms = |mut pods: PodAffinityMut<'_>| {
        pods.required_during_scheduling_ignored_during_execution().into_iter().for_each(to_term);
        for mut preferred in pods.preferred_during_scheduling_ignored_during_execution() {
            to_term(preferred.pod_affinity_term());
        }
    };
    let mut spec = pod.spec();
    to_terms(spec.affinity().pod_affinity());
    to_terms(spec.affinity().pod_anti_affinity().cast());
    for mut constraint in spec.topology_spread_constraints() {
        let keys = constraint.match_label_keys().json().clone();
        add(constraint.label_selector(), keys, "In");
    }
}

/// Gives each container the AppArmor profile from its annotation, unless the container already has a profile or the pod
/// has the same profile.
fn copy_app_armor_annotations(mut pod: PodMut<'_>) {
    let read = pod.read();
    if pod_spec::is_windows(read.spec())
        || !read.metadata().annotations().keys().any(|key| key.starts_with(APP_ARMOR))
    {
        return;
    }
    let before = pod.json().clone();
    let before = Pod::of(&before);
    each_container(pod.spec(), |mut container| {
        let key = format!("{APP_ARMOR}{}", container.read().name());
        let annotation = before.metadata().annotations().get(&key).get();
        if !annotations::is_same_profile(annotation, before.spec().security_context().app_armor_profile()) {
            set_profile(container.security_context().app_armor_profile(), annotation);
        }
    });
}

fn set_profile(mut field: AppArmorProfileMut<'_>, annotation: &str) {
    let Some((kind, name)) = annotations::profile(annotation).filter(|_| !field.is_set()) else { return };
    if name.is_none_or(|name| !name.is_empty() && name.trim() == name) {
        field.r#type().set(kind);
        name.into_iter().for_each(|name| field.localhost_profile().set(name));
    }
}
