//! `PodTolerationRestriction` and `ExtendedResourceToleration`: which taints of nodes a pod tolerates.

use std::collections::BTreeSet;

use kube_json::{Value, json};
use kube_model::{
    api::core_v1::{Pod, PodMut, Toleration},
    names::Format,
    object::meta,
    status::{Result, Status},
    view::{View, ViewMut},
};

use crate::{
    admission::{attributes::Attributes, settings::read_tolerations},
    pods::is_best_effort,
};

const DEFAULTS: &str = "scheduler.alpha.kubernetes.io/defaultTolerations";
const ALLOWED: &str = "scheduler.alpha.kubernetes.io/tolerationsWhitelist";
const MEMORY_PRESSURE: &str = "node.kubernetes.io/memory-pressure";
/// Longer lists of tolerations are not deduplicated, because that takes quadratic time.
const COMPARED_MAX: usize = 500;

/// The tolerations in an annotation of the pod's namespace. `None` if there is no such annotation.
fn annotated(attributes: &Attributes<'_>, key: &'static str) -> Result<Option<Vec<Value>>> {
    let annotations = meta(attributes.namespace_object()?).annotations();
    match annotations.get(key).get() {
        "" => Ok(annotations.contains(key).then(Vec::new)),
        text => {
            let read = serde_json::from_str(text)
                .map_err(|why| why.to_string())
                .and_then(|all| read_tolerations(&all));
            read.map(Some).map_err(|why| {
                Status::unclassified(format!("the annotation {key} of the namespace is invalid: {why}"))
            })
        }
    }
}

fn of_any_value(key: &str) -> Value {
    json!({"key": key, "operator": "Exists", "effect": "NoSchedule"})
}

/// Adds the namespace's default tolerations to a new pod. A pod with requests may also go to a node that is low on memory.
pub(super) fn add_defaults(attributes: &Attributes<'_>, pod: &mut Value, old: Option<&Value>) -> Result<()> {
    if !attributes.subresource().is_empty() {
        return Ok(());
    }
    let mut added = match old {
        None => annotated(attributes, DEFAULTS)?
            .unwrap_or_else(|| attributes.settings.tolerations.defaults.clone()),
        Some(_) => Vec::new(),
    };
    let spec = Pod::of(pod).spec();
    if !Pod::of(pod)
        .status()
        .qos_class()
        .opt()
        .map_or_else(|| is_best_effort(spec), |class| class == "BestEffort")
    {
        added.push(of_any_value(MEMORY_PRESSURE));
    }
    if !added.is_empty() {
        let all: Vec<Toleration<'_>> =
            spec.tolerations().iter().chain(added.iter().map(Toleration::of)).collect();
        let needed = without_redundant(&all);
        PodMut::of(pod).spec().tolerations().set_json(needed.into());
    }
    restrict(attributes, pod, old)
}

pub(super) fn restrict(attributes: &Attributes<'_>, pod: &Value, _: Option<&Value>) -> Result<()> {
    let own = Pod::of(pod).spec().tolerations();
    if !attributes.subresource().is_empty() || own.is_empty() {
        return Ok(());
    }
    let of_namespace = annotated(attributes, ALLOWED)?;
    let (allowed, scope) = match &of_namespace {
        Some(allowed) => (allowed, "namespace"),
        None => (&attributes.settings.tolerations.allowed, "cluster"),
    };
    if allowed.is_empty()
        || own.iter().all(|own| allowed.iter().any(|wide| includes(Toleration::of(wide), own)))
    {
        return Ok(());
    }
    Err(Status::unclassified(format!(
        "pod tolerations (possibly merged with namespace default tolerations) conflict with its {scope} whitelist"
    )))
}

/// Lets a pod that requests a device run on nodes that are tainted with the device's name.
pub(super) fn add_for_devices(attributes: &Attributes<'_>, pod: &mut Value, _: Option<&Value>) -> Result<()> {
    if !attributes.subresource().is_empty() {
        return Ok(());
    }
    let spec = Pod::of(pod).spec();
    let containers = spec.containers().iter().chain(spec.init_containers());
    let mut missing: BTreeSet<&str> = containers
        .flat_map(|own| own.resources().requests().keys())
        .filter(|name| is_extended(name))
        .collect();
    for own in
        spec.tolerations().iter().filter(|own| own.operator() == "Exists" && own.effect() == "NoSchedule")
    {
        missing.remove(own.key().get());
    }
    let added: Vec<Value> = missing.into_iter().map(of_any_value).collect();
    for toleration in added {
        PodMut::of(pod).spec().tolerations().push().set_json(toleration);
    }
    Ok(())
}

/// Whether a resource is one that Kubernetes does not define.
fn is_extended(name: &str) -> bool {
    name.contains('/')
        && !name.contains("kubernetes.io/")
        && !name.starts_with("requests.")
        && Format::QualifiedName.fits(&format!("requests.{name}"))
}

/// Drops each toleration that is covered by another. Of equal tolerations, the first is kept.
pub(super) fn without_redundant(all: &[Toleration<'_>]) -> Vec<Value> {
    let is_redundant = |index: usize, own: Toleration<'_>| {
        let replaces = |(at, other): (usize, &Toleration<'_>)| {
            includes(*other, own) && (at < index || !includes(own, *other))
        };
        all.len() <= COMPARED_MAX && all.iter().enumerate().any(replaces)
    };
    all.iter()
        .enumerate()
        .filter(|(index, own)| !is_redundant(*index, **own))
        .map(|(_, own)| own.json().clone())
        .collect()
}

/// Whether `wide` tolerates every taint that `narrow` does, for at least as long. As in Kubernetes, a toleration without
/// an operator is included only in an equal one, or in one with `Exists`.
fn includes(wide: Toleration<'_>, narrow: Toleration<'_>) -> bool {
    let any_value = wide.operator() == "Exists";
    let seconds = |own: Toleration<'_>| own.toleration_seconds().opt().unwrap_or(i64::MAX);
    let is_equal = wide.operator() == narrow.operator()
        && wide.effect() == narrow.effect()
        && seconds(wide) == seconds(narrow);
    (wide.key() == narrow.key() || (wide.key().is_empty() && any_value))
        && (wide.effect().is_empty() || wide.effect() == narrow.effect())
        && (any_value || (wide.value() == narrow.value() && (is_equal || narrow.operator() == "Equal")))
        && seconds(wide) >= seconds(narrow)
}
