//! `AlwaysPullImages`: a pod cannot use an image that is on its node only because another pod had the login for it.

use std::collections::BTreeSet;

use kube_json::Value;
use kube_model::{
    api::core_v1::{Pod, PodMut},
    status::{Cause, Result, Status},
    view::{View, ViewMut},
};

use crate::{admission::attributes::Attributes, pods::containers, words::listed};

const ALWAYS: &str = "Always";

/// A pod that is older than the plugin can be updated, as long as it gets no new image.
fn applies(attributes: &Attributes<'_>, pod: &Value, old: Option<&Value>) -> bool {
    fn images(pod: &Value) -> BTreeSet<&str> {
        containers(Pod::of(pod).spec()).map(|container| container.image().get()).collect()
    }
    attributes.subresource().is_empty() && old.is_none_or(|old| !images(pod).is_subset(&images(old)))
}

pub(super) fn mutate(attributes: &Attributes<'_>, pod: &mut Value, old: Option<&Value>) -> Result<()> {
    if !applies(attributes, pod, old) {
        return Ok(());
    }
    let mut pod = PodMut::of(pod);
    let mut spec = pod.spec();
    for index in 0..spec.read().init_containers().len() {
        if let Some(mut container) = spec.init_containers().get(index) {
            container.image_pull_policy().set(ALWAYS);
        }
    }
    for index in 0..spec.read().containers().len() {
        if let Some(mut container) = spec.containers().get(index) {
            container.image_pull_policy().set(ALWAYS);
        }
    }
    for index in 0..spec.read().ephemeral_containers().len() {
        if let Some(mut container) = spec.ephemeral_containers().get(index) {
            container.image_pull_policy().set(ALWAYS);
        }
    }
    for index in 0..spec.read().volumes().len() {
        if let Some(mut volume) = spec.volumes().get(index).filter(|volume| volume.read().image().is_set()) {
            volume.image().pull_policy().set(ALWAYS);
        }
    }
    Ok(())
}

/// A webhook or a policy may have changed the pod since.
pub(super) fn validate(attributes: &Attributes<'_>, pod: &Value, old: Option<&Value>) -> Result<()> {
    if !applies(attributes, pod, old) {
        return Ok(());
    }
    let spec = Pod::of(pod).spec();
    let of_volumes =
        spec.volumes().iter().filter_map(|volume| volume.image().given()).map(|image| image.pull_policy());
    let policies = containers(spec).map(|container| container.image_pull_policy()).chain(of_volumes);
    let refusals = policies.filter(|policy| *policy != ALWAYS).map(|policy| {
        let cause = Cause::unsupported(policy.field_path(), &policy.get().into(), &[ALWAYS]);
        attributes.forbidden(&Cause::joined(&[cause])).message
    });
    let refusals: Vec<String> = refusals.collect();
    if refusals.is_empty() { Ok(()) } else { Err(Status::unclassified(listed(&refusals))) }
}
