//! `ResourceQuota`: computes the usage of objects, and checks whether a quota has room for a write.
//!
//! The server keeps the totals, and stores the updated quota in the same transaction as the write.

mod scopes;
mod usage;

use kube_json::Value;
use kube_model::{
    api::core_v1::{Pod, ResourceQuota},
    catalog::Resource,
    view::View,
};

pub use scopes::covers;
pub use usage::{Usage, counts, usage};

use crate::{
    cluster::BuiltIn,
    pods::{self, Part},
};

/// The name of the admission plugin.
pub const PLUGIN: &str = "ResourceQuota";

/// The resource names that a quota limits, each with its limit.
pub fn hard(quota: &Value) -> impl Iterator<Item = (&str, &str)> {
    ResourceQuota::of(quota).spec().hard().iter().map(|(name, max)| (name, max.text()))
}

/// Formats the usage of a quota resource.
pub fn shown(name: &str, amount: i128) -> String {
    pods::shown(name, amount)
}

/// Whether writes to a subresource can change the usage. The empty name is the object itself.
pub fn is_charged(resource: &Resource, subresource: &str) -> bool {
    resource.namespaced && (subresource.is_empty() || (BuiltIn::PODS.is(resource) && subresource == "resize"))
}

/// The usage that a write adds to the resources that a quota limits. `old` is the object being replaced.
///
/// # Errors
/// Says why the quota rejects the object regardless of current usage.
pub fn requested(
    quota: &Value,
    resource: &Resource,
    object: &Value,
    old: Option<&Value>,
) -> Result<Usage, String> {
    // As in Kubernetes, a quota does not apply to resource claims if it limits devices only through `requests.*`
    // entries.
    let is_of_pods = || {
        BuiltIn::RESOURCE_CLAIMS.is(resource)
            && !hard(quota).any(|(name, _)| counts(name, resource) && !name.starts_with("requests."))
    };
    if !covers(quota, resource, object) || is_of_pods() {
        return Ok(Usage::new());
    }
    // An update can move an object into the scope of a quota. The object's whole usage is then charged to that quota.
    let old = old.filter(|old| covers(quota, resource, old));
    let mut added = usage(resource, object);
    let before = old.map(|old| usage(resource, old)).unwrap_or_default();
    if BuiltIn::PODS.is(resource) && (old.is_none() || added != before) {
        check_specified(ResourceQuota::of(quota), Pod::of(object))?;
    }
    let hard = ResourceQuota::of(quota).spec().hard();
    added.retain(|name, amount| {
        *amount -= before.get(name).copied().unwrap_or_default();
        *amount > 0 && hard.contains(name)
    });
    Ok(added)
}

/// Checks that a quota has room for what is requested.
///
/// # Errors
/// Which limits would be exceeded.
pub fn check(quota: &Value, used: &Usage, requested: &Usage) -> Result<(), String> {
    let quota = ResourceQuota::of(quota);
    let of = |usage: &Usage, name: &str| usage.get(name).copied().unwrap_or_default();
    let is_exceeded =
        |name: &str, max: i128| of(requested, name) > 0 && of(used, name) + of(requested, name) > max;
    let exceeded: Vec<_> =
        quota.spec().hard().iter().filter(|(name, max)| is_exceeded(name, max.get())).collect();
    if exceeded.is_empty() {
        return Ok(());
    }
    let [requested, used, limited] = [Some(requested), Some(used), None].map(|usage| {
        let all = exceeded.iter().map(|(name, max)| match usage {
            Some(usage) => format!("{name}={}", shown(name, of(usage, name))),
            None => format!("{name}={}", max.text()),
        });
        all.collect::<Vec<_>>().join(",")
    });
    Err(format!(
        "exceeded quota: {}, requested: {requested}, used: {used}, limited: {limited}",
        quota.metadata().name()
    ))
}

/// If a quota limits CPU or memory, each container must specify it, unless the pod has pod-level resources.
fn check_specified(quota: ResourceQuota<'_>, pod: Pod<'_>) -> Result<(), String> {
    let spec = pod.spec();
    if !spec.resources().requests().is_empty() || !spec.resources().limits().is_empty() {
        return Ok(());
    }
    let mut faults = Vec::new();
    for limited in quota.spec().hard().keys() {
        let (part, resource) = match limited.split_once('.').unwrap_or(("requests", limited)) {
            ("requests", resource @ ("cpu" | "memory")) => (Part::Requests, resource),
            ("limits", resource @ ("cpu" | "memory")) => (Part::Limits, resource),
            _ => continue,
        };
        let lacking = spec
            .containers()
            .iter()
            .chain(spec.init_containers())
            .filter(|own| !part.of(own.resources()).contains(resource));
        let mut names: Vec<&str> = lacking.map(|container| container.name().get()).collect();
        names.sort_unstable();
        if !names.is_empty() {
            faults.push(format!("{limited} for: {}", names.join(",")));
        }
    }
    if faults.is_empty() {
        Ok(())
    } else {
        Err(format!("failed quota: {}: must specify {}", quota.metadata().name(), faults.join("; ")))
    }
}
