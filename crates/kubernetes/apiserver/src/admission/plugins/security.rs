//! `PodSecurity`: restricts the pods of a namespace to the security levels in its labels.

mod standards;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::Asked;
use crate::{
    codec,
    kinds::{all_containers, template_path},
    object::{at, name, text},
    status::{Cause, Result, Status},
};
use standards::{Level, Standard, Version};

pub(super) const NAME: &str = "PodSecurity";

const LABEL: &str = "pod-security.kubernetes.io/";
/// Maximum number of existing pods that are checked when a namespace gets another standard, as in Kubernetes.
const PODS_MAX: usize = 3000;

/// The standards in the labels of a namespace.
struct Labels {
    enforce: Standard,
    warn: Standard,
    invalid: Vec<Cause>,
}

impl Labels {
    fn of(namespace: &Value) -> Labels {
        let label = |name: &str| at(namespace, "metadata.labels")?.get(format!("{LABEL}{name}"))?.as_str();
        let mut invalid = Vec::new();
        let [enforce, _audit, mut warn] = ["enforce", "audit", "warn"].map(|mode| {
            let mut refuse = |name: &str, why: &str| {
                invalid.push(Cause::invalid(
                    format!("metadata.labels[{LABEL}{name}]"),
                    &label(name).into(),
                    why,
                ));
            };
            let level = label(mode).map_or(Some(Level::Privileged), Level::parse).unwrap_or_else(|| {
                refuse(mode, "must be one of privileged, baseline, restricted");
                // Such a label can be stored through a subresource. It must not lift the restrictions.
                if mode == "enforce" { Level::Restricted } else { Level::Privileged }
            });
            let name = format!("{mode}-version");
            let version = label(&name).map_or(Some(Version::Latest), Version::parse).unwrap_or_else(|| {
                refuse(&name, "must be \"latest\" or \"v1.x\"");
                Version::Latest
            });
            Standard { level, version }
        });
        // The author of a deployment would otherwise not learn that its pods will be refused.
        if label("warn").is_none() && label("enforce").and_then(Level::parse).is_some() {
            warn.level = enforce.level;
            if label("warn-version").is_none() {
                warn.version = enforce.version;
            }
        }
        Labels { enforce, warn, invalid }
    }
}

/// Checks the labels of a namespace.
pub(super) fn validate(asked: &Asked<'_>, namespace: &Value, old: Option<&Value>) -> Result<()> {
    if !asked.is_for("", "namespaces") {
        return Ok(());
    }
    let (now, before) = (Labels::of(namespace), old.map(Labels::of));
    if !now.invalid.is_empty() && before.as_ref().is_none_or(|before| before.invalid != now.invalid) {
        return Err(Status::invalid(asked.resource().named_kind(), asked.name, now.invalid));
    }
    let may_be_stricter = |before: Labels| {
        before.enforce.level < now.enforce.level || before.enforce.version != now.enforce.version
    };
    if now.enforce.level != Level::Privileged && before.is_some_and(may_be_stricter) {
        warn_of_existing_pods(asked, now.enforce)?;
    }
    Ok(())
}

fn warn_of_existing_pods(asked: &Asked<'_>, standard: Standard) -> Result<()> {
    let (store, catalog) = (&asked.call.shared.store, asked.call.shared.catalog());
    let resource = catalog.resource("", "v1", "pods").ok_or_else(Status::unknown_path)?;
    let (state, prefix) = (store.cache.any(), store.prefix_of(&resource.storage, asked.name));
    let total = state.prefix(&prefix).count();
    if total > PODS_MAX {
        asked.call.warn(&format!(
            "new PodSecurity enforce level only checked against the first {PODS_MAX} of {total} existing pods"
        ));
    }
    // For each combination of violations: the first pod, and the number of others.
    let mut groups: BTreeMap<String, (String, usize)> = BTreeMap::new();
    for entry in state.prefix(&prefix).take(PODS_MAX) {
        let Ok(pod) = codec::glance(resource, &entry.value, entry.mod_revision.0, &[]) else { continue };
        let titles: Vec<&str> = standard.violations(&pod).iter().map(|violation| violation.title).collect();
        if !titles.is_empty() {
            groups
                .entry(titles.join(", "))
                .and_modify(|(_, others)| *others += 1)
                .or_insert((name(&pod).to_owned(), 0));
        }
    }
    if !groups.is_empty() {
        asked.call.warn(&format!(
            "existing pods in namespace {:?} violate the new PodSecurity enforce level \"{standard}\"",
            asked.name
        ));
    }
    let lines = groups.into_iter().map(|(titles, (pod, others))| match others {
        0 => format!("{pod}: {titles}"),
        1 => format!("{pod} (and 1 other pod): {titles}"),
        _ => format!("{pod} (and {others} other pods): {titles}"),
    });
    lines.collect::<BTreeSet<String>>().iter().for_each(|line| asked.call.warn(line));
    Ok(())
}

/// Checks pods and pod templates against the standards of their namespace.
pub(super) async fn check_pods(asked: &Asked<'_>, object: &Value, old: Option<&Value>) -> Result<()> {
    let is_pod = asked.resource().group.is_empty() && asked.resource().plural == "pods";
    let pod = match (is_pod, asked.subresource()) {
        // A pod that is older than the labels can be changed, as long as it runs nothing new.
        (true, "" | "ephemeralcontainers") => {
            Some(object).filter(|pod| old.is_none_or(|old| images(old) != images(pod)))
        }
        (false, "") => template_path(asked.resource()).and_then(|path| at(object, path)),
        _ => None,
    };
    let Some(pod) = pod else { return Ok(()) };
    // Without the labels of its namespace, a pod would have no restrictions. It is therefore refused if the
    // namespace cannot be read.
    let labels = match asked.namespace_object().await {
        Err(status) if is_pod => return Err(status),
        namespace => Labels::of(namespace.unwrap_or(&Value::Null)),
    };
    // Templates only cause warnings. Their pods are checked when they are created.
    if is_pod && let Some(why) = labels.enforce.objection(pod) {
        return Err(asked.refusal(&format!("violates {why}")));
    }
    if let Some(why) = labels.warn.objection(pod) {
        asked.call.warn(&format!("would violate {why}"));
    }
    Ok(())
}

/// The names and images of a pod's containers.
fn images(pod: &Value) -> BTreeSet<(&str, &str)> {
    all_containers(&pod["spec"])
        .map(|container| (text(container, "name"), text(container, "image")))
        .collect()
}
