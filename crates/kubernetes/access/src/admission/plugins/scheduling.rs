//! `Priority` and `DefaultTolerationSeconds`: set the pod fields that control preemption and eviction.

use kube_json::{Value, json};
use kube_model::{
    api::{
        core_v1::{Pod, PodMut},
        scheduling_v1::PriorityClass,
    },
    status::Result,
    view::{View, ViewMut},
};

use super::nodes::NOT_READY;
use crate::{admission::attributes::Attributes, cluster::BuiltIn};

pub(in crate::admission) const CLASSES: BuiltIn = BuiltIn("scheduling.k8s.io", "priorityclasses");

pub(super) fn prioritize(attributes: &Attributes<'_>, pod: &mut Value, old: Option<&Value>) -> Result<()> {
    if CLASSES.is(attributes.resource) || !attributes.subresource().is_empty() {
        return Ok(());
    }
    let mut pod = PodMut::of(pod);
    let mut spec = pod.spec();
    // A client that replaces a pod with its own manifest omits the fields that admission set, so keep their old values.
    if let Some(old) = old.map(|old| Pod::of(old).spec()) {
        old.priority().opt().into_iter().for_each(|value| spec.priority().set_default(value));
        old.preemption_policy()
            .opt()
            .into_iter()
            .for_each(|policy| spec.preemption_policy().set_default(policy));
        return Ok(());
    }
    let class = match spec.read().priority_class_name().opt() {
        Some(name) => CLASSES
            .one(attributes.cluster, "", name)?
            .ok_or_else(|| attributes.forbidden(&format!("no PriorityClass with name {name} was found")))?,
        None => default_class(attributes)?.unwrap_or_default(),
    };
    let class = PriorityClass::of(&class);
    let value = class.value().get();
    let policy = class.preemption_policy().opt().unwrap_or("PreemptLowerPriority");
    let differs = |field: &str, given: String, computed: String| {
        Err(attributes.forbidden(&format!(
            "the {field} ({given}) must not be provided in pod spec; priority admission controller computed {computed} from the given PriorityClass name"
        )))
    };
    if let Some(given) = spec.read().priority().opt().filter(|given| *given != value) {
        return differs("integer value of priority", given.to_string(), value.to_string());
    }
    if let Some(given) = spec.read().preemption_policy().opt().filter(|given| *given != policy) {
        return differs("string value of PreemptionPolicy", given.to_owned(), policy.to_owned());
    }
    spec.priority_class_name().set(class.metadata().name().get());
    spec.priority().set(value);
    spec.preemption_policy().set(policy);
    Ok(())
}

/// Two servers may each have stored a default class. The lowest priority then wins.
fn default_class(attributes: &Attributes<'_>) -> Result<Option<Value>> {
    let classes = attributes.classes.get(attributes.cluster)?;
    let marked = classes.iter().filter(|class| PriorityClass::of(class).global_default().get());
    Ok(marked.min_by_key(|class| PriorityClass::of(class).value().get()).map(|class| Value::clone(class)))
}

/// Only one class can be the global default.
pub(super) fn check_class(attributes: &Attributes<'_>, class: &Value, old: Option<&Value>) -> Result<()> {
    if !CLASSES.is(attributes.resource) || !PriorityClass::of(class).global_default().get() {
        return Ok(());
    }
    let Some(other) = default_class(attributes)? else { return Ok(()) };
    match PriorityClass::of(&other).metadata().name().get() {
        name if old.is_some() && name == attributes.name => Ok(()),
        name => Err(attributes.forbidden(&format!(
            "PriorityClass {name} is already marked as default. Only one default can exist"
        ))),
    }
}

pub(super) fn tolerate(attributes: &Attributes<'_>, pod: &mut Value, _: Option<&Value>) -> Result<()> {
    if !attributes.subresource().is_empty() {
        return Ok(());
    }
    for (key, seconds) in
        [NOT_READY, "node.kubernetes.io/unreachable"].into_iter().zip(attributes.settings.toleration_seconds)
    {
        let mut tolerations = Pod::of(pod).spec().tolerations().iter();
        if !tolerations.any(|own| own.key().is_any(&["", key]) && own.effect().is_any(&["", "NoExecute"])) {
            let toleration = json!({"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds});
            PodMut::of(pod).spec().tolerations().push().set_json(toleration);
        }
    }
    Ok(())
}
