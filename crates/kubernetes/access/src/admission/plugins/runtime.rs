//! `RuntimeClass`: gives a new pod the overhead and the scheduling constraints of its class.

use golang::quote;
use kube_json::{Map, Value};
use kube_model::{
    api::{
        core_v1::{Pod, PodMut, Toleration},
        node_v1::RuntimeClass,
    },
    status::Result,
    view::{View, ViewMut},
};

use super::tolerations::without_redundant;
use crate::{admission::attributes::Attributes, cluster::BuiltIn};

const MISMATCH: &str = "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead";
const UNDEFINED: &str = "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead";

/// The class of a pod. Null if it has none.
fn class_of(attributes: &Attributes<'_>, pod: Pod<'_>) -> Result<Value> {
    let Some(name) = pod.spec().runtime_class_name().opt() else { return Ok(Value::Null) };
    let class = BuiltIn("node.k8s.io", "runtimeclasses").one(attributes.cluster, "", name)?;
    class
        .ok_or_else(|| attributes.forbidden(&format!("pod rejected: RuntimeClass {} not found", quote(name))))
}

pub(super) fn mutate(attributes: &Attributes<'_>, pod: &mut Value, _: Option<&Value>) -> Result<()> {
    if !attributes.creates() {
        return Ok(());
    }
    let class = class_of(attributes, Pod::of(pod))?;
    let class = RuntimeClass::of(&class);
    let mut pod = PodMut::of(pod);
    let mut spec = pod.spec();
    if let Some(overhead) = class.overhead().given() {
        if spec.overhead().is_set() && !spec.read().overhead().same(overhead.pod_fixed()) {
            return Err(attributes.forbidden(MISMATCH));
        }
        spec.overhead().copy_from(overhead.pod_fixed());
    } else if spec.read().overhead().json().as_object().is_some_and(Map::is_empty) {
        // Reject an empty overhead here, because the validating phase would no longer see it.
        return Err(attributes.forbidden(UNDEFINED));
    }
    let Some(scheduling) = class.scheduling().given() else { return Ok(()) };
    for (key, value) in scheduling.node_selector() {
        if let Some(own) = spec.read().node_selector().get(key).opt().filter(|own| value != *own) {
            let why = format!(
                "conflict: runtimeClass.scheduling.nodeSelector[{key}] = {value}; pod.spec.nodeSelector[{key}] = {own}"
            );
            return Err(attributes.forbidden(&why));
        }
        spec.node_selector().insert(key, value.get());
    }
    let all: Vec<Toleration<'_>> = spec.read().tolerations().iter().chain(scheduling.tolerations()).collect();
    let needed = without_redundant(&all);
    spec.tolerations().set_json(needed.into());
    Ok(())
}

/// Checks the overhead after all mutations. The overhead counts against quotas, so a pod must not set its own.
pub(super) fn validate(attributes: &Attributes<'_>, pod: &Value, _: Option<&Value>) -> Result<()> {
    if !attributes.creates() {
        return Ok(());
    }
    let class = class_of(attributes, Pod::of(pod))?;
    let own = Pod::of(pod).spec().overhead();
    match RuntimeClass::of(&class).overhead().given() {
        Some(overhead) if !own.same(overhead.pod_fixed()) => Err(attributes.forbidden(MISMATCH)),
        None if own.is_set() => Err(attributes.forbidden(UNDEFINED)),
        _ => Ok(()),
    }
}
