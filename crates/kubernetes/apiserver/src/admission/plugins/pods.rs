//! `Priority`, `DefaultTolerationSeconds` and `RuntimeClass`: set fields of new pods.

use serde_json::{Value, json};

use super::{Asked, Operation};
use crate::{
    object::{at, list, name, number, set, text},
    status::Result,
};

const SCHEDULING: &str = "scheduling.k8s.io";
/// How long a pod stays on a node that is not ready or not reachable.
const SECONDS: i64 = 300;

pub(super) fn prioritize(asked: &Asked<'_>, pod: &mut Value, _: Option<&Value>) -> Result<()> {
    if !asked.creates("", "pods") {
        return Ok(());
    }
    let class = match text(pod, "spec.priorityClassName") {
        "" => {
            let classes = asked.all(SCHEDULING, "priorityclasses", "").into_iter();
            let marked = classes.filter(|class| class["globalDefault"] == Value::Bool(true));
            marked.min_by_key(|class| number(class, "value"))
        }
        wanted => {
            let class = asked.one(SCHEDULING, "priorityclasses", "", wanted);
            let why = || asked.refusal(&format!("no PriorityClass with name {wanted} was found"));
            Some(class.ok_or_else(why)?)
        }
    };
    let class = class.as_ref();
    let value = class.and_then(|class| number(class, "value")).unwrap_or_default();
    let policy = class.map(|class| text(class, "preemptionPolicy")).filter(|policy| !policy.is_empty());
    let policy = policy.unwrap_or("PreemptLowerPriority");
    if let Some(given) = number(pod, "spec.priority").filter(|given| *given != value) {
        let why = format!(
            "the integer value of priority ({given}) must not be provided in pod spec; priority admission controller computed {value} from the given PriorityClass name"
        );
        return Err(asked.refusal(&why));
    }
    let given = text(pod, "spec.preemptionPolicy");
    if !given.is_empty() && given != policy {
        let why = format!(
            "the string value of PreemptionPolicy ({given}) must not be provided in pod spec; priority admission controller computed {policy} from the given PriorityClass name"
        );
        return Err(asked.refusal(&why));
    }
    if let Some(class) = class {
        set(pod, "spec.priorityClassName", name(class));
    }
    set(pod, "spec.priority", value);
    set(pod, "spec.preemptionPolicy", policy);
    Ok(())
}

/// Only one class can be the global default.
pub(super) fn check_classes(asked: &Asked<'_>, class: &Value, _: Option<&Value>) -> Result<()> {
    if !asked.is_for(SCHEDULING, "priorityclasses") || class["globalDefault"] != Value::Bool(true) {
        return Ok(());
    }
    let classes = asked.all(SCHEDULING, "priorityclasses", "");
    let other = classes
        .iter()
        .find(|other| other["globalDefault"] == Value::Bool(true) && name(other) != name(class));
    match other {
        Some(other) => Err(asked.refusal(&format!(
            "PriorityClass {} is already marked as default. Only one default can exist",
            name(other)
        ))),
        None => Ok(()),
    }
}

pub(super) fn tolerate(asked: &Asked<'_>, pod: &mut Value, _: Option<&Value>) -> Result<()> {
    if !asked.is_for("", "pods") || asked.operation == Operation::Delete {
        return Ok(());
    }
    let mut tolerations = list(pod, "spec.tolerations").to_vec();
    for key in ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"] {
        let is_tolerated = tolerations.iter().any(|own| {
            (text(own, "key").is_empty() || text(own, "key") == key)
                && matches!(text(own, "effect"), "" | "NoExecute")
        });
        if !is_tolerated {
            tolerations.push(
                json!({"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": SECONDS}),
            );
        }
    }
    set(pod, "spec.tolerations", tolerations);
    Ok(())
}

pub(super) fn run_in_class(asked: &Asked<'_>, pod: &mut Value, _: Option<&Value>) -> Result<()> {
    if !asked.creates("", "pods") {
        return Ok(());
    }
    let wanted = text(pod, "spec.runtimeClassName").to_owned();
    let overhead = at(pod, "spec.overhead").cloned();
    if wanted.is_empty() {
        let why = "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead";
        return if overhead.is_some() { Err(asked.refusal(why)) } else { Ok(()) };
    }
    let class = asked.one("node.k8s.io", "runtimeclasses", "", &wanted);
    let class =
        class.ok_or_else(|| asked.refusal(&format!("pod rejected: RuntimeClass {wanted:?} not found")))?;
    let own = at(&class, "overhead.podFixed").cloned();
    match (own, overhead) {
        (own, Some(given)) if own.as_ref() != Some(&given) => {
            let why = "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead";
            return Err(asked.refusal(why));
        }
        (Some(own), None) => set(pod, "spec.overhead", own),
        _ => {}
    }
    let mut selector = at(pod, "spec.nodeSelector").cloned().unwrap_or_else(|| json!({}));
    for (key, value) in at(&class, "scheduling.nodeSelector").and_then(Value::as_object).into_iter().flatten()
    {
        if selector.get(key).is_some_and(|given| given != value) {
            let why = format!(
                "pod rejected: conflict: runtimeClass.scheduling.nodeSelector[{key}] = {}; pod.spec.nodeSelector[{key}] = {}",
                value.as_str().unwrap_or_default(),
                selector[key].as_str().unwrap_or_default()
            );
            return Err(asked.refusal(&why));
        }
        selector[key] = value.clone();
    }
    if selector.as_object().is_some_and(|selector| !selector.is_empty()) {
        set(pod, "spec.nodeSelector", selector);
    }
    let mut tolerations = list(pod, "spec.tolerations").to_vec();
    for toleration in list(&class, "scheduling.tolerations") {
        if !tolerations.contains(toleration) {
            tolerations.push(toleration.clone());
        }
    }
    if !tolerations.is_empty() {
        set(pod, "spec.tolerations", tolerations);
    }
    Ok(())
}
