//! The subresource `resize`, through which the CPU and memory of a running pod are changed.

use kube_model::api::core_v1::{Container, ContainerMut, Pod, PodMut, PodSpec, ResourceRequirements};

use super::{WHOLE, is_static};
use crate::{
    kinds::core::{
        pod_resources::{self, quality},
        pod_spec::{is_sidecar, is_windows},
        resources::{CPU_AND_MEMORY, ResourceList},
    },
    prelude::*,
};

const POD_LEVEL_GATE: &str = "InPlacePodLevelResourcesVerticalScaling";

pub(crate) struct Resize;

impl Subresource for Resize {
    type Object<'a> = Pod<'a>;
    type Mut<'a> = PodMut<'a>;
    const RESETS: &'static [&'static str] = &["metadata", "status"];
    const UNOWNED: &'static [&'static str] = &[];
    const COUNTS_GENERATION: bool = true;

    fn prepare(mut pod: PodMut<'_>, old: Pod<'_>, _: &Context<'_>) {
        let sent = pod.spec().take();
        let sent = PodSpec::of(&sent);
        let mut spec = pod.spec();
        let old = old.spec();
        if sent.containers().len() != old.containers().len()
            || sent.init_containers().len() != old.init_containers().len()
        {
            // The sent spec is kept, so that validation refuses it and reports all of its errors.
            return spec.copy_from(sent);
        }
        spec.copy_from(old);
        take_resources(spec.containers(), sent.containers());
        take_resources(spec.init_containers(), sent.init_containers());
        if sent.resources().is_set() && release::is_on(POD_LEVEL_GATE) {
            spec.resources().copy_from(sent.resources());
        }
        pod_resources::complete(spec);
    }

    fn validate(pod: Pod<'_>, old: Pod<'_>, cx: &Context<'_>, e: &mut Errors) {
        let spec = pod.spec();
        let before = old.spec();
        if is_static(old) || is_windows(before) {
            let what = if is_static(old) { "static" } else { "windows" };
            return e.firm(|e| e.forbidden(Path::new(WHOLE), format!("{what} pods cannot be resized")));
        }
        super::validate(pod, cx, e);
        let pod_level = before.resources();
        if !release::is_on(POD_LEVEL_GATE) && pod_level.requests().len() + pod_level.limits().len() > 0 {
            let why = format!(
                "resize of pods with pod-level resources is forbidden when {POD_LEVEL_GATE}Enabled feature gate is disabled"
            );
            return e.firm(|e| e.forbidden(Path::new(WHOLE), why));
        }
        // A pod stored by an earlier release may have a different QoS class than its spec implies.
        if quality(spec) != quality(before) {
            e.invalid_value(spec, quality(before), "Pod QOS Class may not change as a result of resizing");
        }
        // A kubelet that can resize reports the resources of each running container.
        let running =
            old.status().container_statuses().iter().find(|status| status.state().running().is_set());
        if running.is_some_and(|status| !status.resources().is_set()) {
            e.firm(|e| e.forbidden(spec, "Pod running on node without support for resize"));
        }
        none_removed(spec.resources(), before.resources(), "pod-level ", e);
        if !only_resized(spec.resources(), before.resources()) {
            e.forbidden(spec, "only cpu and memory resources are mutable at pod-level");
        }
        let are_same = [
            same_names(spec.containers(), before.containers(), e),
            same_names(spec.init_containers(), before.init_containers(), e),
        ];
        if are_same == [true; 2] {
            containers(spec, before, e);
        }
    }
}

/// Copies only the resources into the stored containers. A renamed container is copied whole, so that it is refused.
fn take_resources(stored: ListMut<'_, ContainerMut<'_>>, sent: List<'_, Container<'_>>) {
    for (mut stored, sent) in stored.into_iter().zip(sent) {
        if !stored.read().name().same(sent.name()) {
            stored.copy_from(sent);
        }
        stored.resources().copy_from(sent.resources());
        stored.resize_policy().copy_from(sent.resize_policy());
    }
}

fn same_names(containers: List<'_, Container<'_>>, old: List<'_, Container<'_>>, e: &mut Errors) -> bool {
    let before = e.len();
    let what = containers.field_name();
    if containers.len() != old.len() {
        e.forbidden(containers, format!("{what} may not be added or removed on resize"));
        return false;
    }
    for (container, _) in containers.iter().zip(old).filter(|(now, old)| !now.name().same(old.name())) {
        e.forbidden(container.name(), format!("{what} may not be renamed or reordered on resize"));
    }
    e.len() == before
}

fn containers(spec: PodSpec<'_>, old: PodSpec<'_>, e: &mut Errors) {
    // Earlier releases refuse each resize of a pod in which a resizable container has claims.
    let mut resizable =
        old.containers().iter().chain(old.init_containers().iter().filter(|own| is_sidecar(*own)));
    if !release::binary_is_at_least(37) && resizable.any(|own| !own.resources().claims().is_empty()) {
        return e.firm(|e| e.forbidden(spec, "only cpu and memory resources are mutable"));
    }
    let is_allowed = |now: Container<'_>, old: Container<'_>| {
        now.resize_policy().same(old.resize_policy()) && only_resized(now.resources(), old.resources())
    };
    for (container, old) in spec.init_containers().iter().zip(old.init_containers()) {
        if !is_sidecar(old) && !release::is_on("InPlacePodVerticalScalingInitContainers") {
            if !container.same(old) {
                e.forbidden(spec, "resources for non-sidecar init containers are immutable");
            }
            continue;
        }
        none_removed(container.resources(), old.resources(), "", e);
        if !is_allowed(container, old) {
            e.forbidden(
                container,
                "only cpu and memory resources for init or sidecar containers are mutable",
            );
        }
    }
    let pairs = || spec.containers().iter().zip(old.containers());
    pairs().for_each(|(container, old)| none_removed(container.resources(), old.resources(), "", e));
    if !pairs().all(|(container, old)| is_allowed(container, old)) {
        e.forbidden(spec, "only cpu and memory resources are mutable");
    }
}

fn none_removed(
    resources: ResourceRequirements<'_>,
    old: ResourceRequirements<'_>,
    level: &str,
    e: &mut Errors,
) {
    for (now, old) in [(resources.requests(), old.requests()), (resources.limits(), old.limits())] {
        if old.keys().any(|name| !now.contains(name)) {
            e.forbidden(now, format!("{level}resource {} cannot be removed", now.field_name()));
        }
    }
}

fn only_resized(resources: ResourceRequirements<'_>, old: ResourceRequirements<'_>) -> bool {
    fn fixed<'a>(list: ResourceList<'a>) -> impl Iterator<Item = (&'a str, i128)> {
        list.iter()
            .filter(|(name, _)| !CPU_AND_MEMORY.contains(name))
            .map(|(name, amount)| (name, amount.get()))
    }
    fixed(resources.requests()).eq(fixed(old.requests()))
        && fixed(resources.limits()).eq(fixed(old.limits()))
        && resources.claims().same(old.claims())
}
