//! `PodSecurity`: restricts the pods of a namespace to the security levels in its labels.

use std::collections::{BTreeMap, BTreeSet};

use kube_json::Value;
use kube_model::{
    api::{
        apps_v1::Deployment,
        batch_v1::CronJob,
        core_v1::{Namespace, Pod, PodTemplate, PodTemplateSpec},
    },
    status::{Cause, Result, Status},
    view::View,
};

use crate::{
    admission::attributes::Attributes,
    cluster::BuiltIn,
    pod_security::{Level, Standard, Version},
    pods::containers,
};

const TEMPLATES: BuiltIn = BuiltIn("", "podtemplates");
const CRON_JOBS: BuiltIn = BuiltIn("batch", "cronjobs");
/// Pods, and the resources with a pod template.
pub(super) const WITH_PODS: [BuiltIn; 9] = [
    BuiltIn::PODS,
    TEMPLATES,
    CRON_JOBS,
    BuiltIn("", "replicationcontrollers"),
    BuiltIn("batch", "jobs"),
    BuiltIn("apps", "deployments"),
    BuiltIn("apps", "replicasets"),
    BuiltIn("apps", "daemonsets"),
    BuiltIn("apps", "statefulsets"),
];

/// The prefix of the plugin's labels and audit annotations.
const PREFIX: &str = "pod-security.kubernetes.io/";
const MODES: [&str; 3] = ["enforce", "audit", "warn"];
/// Maximum number of existing pods that are checked when a namespace's standard changes, as in Kubernetes.
const PODS_MAX: usize = 3000;

/// The standards of a namespace: those in its labels, or else the server's defaults.
struct Labels {
    enforce: Standard,
    audit: Standard,
    warn: Standard,
    invalid: Vec<Cause>,
}

impl Labels {
    fn of(attributes: &Attributes<'_>, namespace: &Value) -> Labels {
        let all = Namespace::of(namespace).metadata().labels();
        let own: BTreeMap<&str, &str> =
            all.iter().filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?, value.get()))).collect();
        let label = |name: &str| own.get(name).copied();
        let mut invalid = Vec::new();
        let [enforce, audit, mut warn] = std::array::from_fn(|index| {
            let mode = MODES[index];
            let default = attributes.settings.security.defaults[index];
            let mut refuse = |name: &str, why: &str| {
                invalid.push(Cause::invalid(
                    format!("metadata.labels[{PREFIX}{name}]"),
                    &label(name).into(),
                    why,
                ));
            };
            let level = label(mode).map_or(Some(default.level), Level::parse).unwrap_or_else(|| {
                refuse(mode, "must be one of privileged, baseline, restricted");
                // An invalid label can be stored through a subresource. It must not lift the restrictions.
                if mode == "enforce" { Level::Restricted } else { Level::Privileged }
            });
            let name = format!("{mode}-version");
            let version = label(&name).map_or(Some(default.version), Version::parse).unwrap_or_else(|| {
                refuse(&name, "must be \"latest\" or \"v1.x\"");
                Version::Latest
            });
            Standard { level, version }
        });
        // `warn` defaults to the `enforce` level, so that the author of a deployment learns that its pods will be
        // refused.
        if label("warn").is_none()
            && label("enforce").and_then(Level::parse).is_some_and(|level| level > warn.level)
        {
            warn.level = enforce.level;
            if label("warn-version").is_none() {
                warn.version = enforce.version;
            }
        }
        Labels { enforce, audit, warn, invalid }
    }
}

/// Checks the labels of a namespace.
pub(super) fn check_namespace(
    attributes: &Attributes<'_>,
    namespace: &Value,
    old: Option<&Value>,
) -> Result<()> {
    if !attributes.subresource().is_empty() {
        return Ok(());
    }
    let now = Labels::of(attributes, namespace);
    let before = old.map(|old| Labels::of(attributes, old));
    if !now.invalid.is_empty() && before.as_ref().is_none_or(|before| before.invalid != now.invalid) {
        return Err(Status::invalid(attributes.resource.named_kind(), attributes.name, now.invalid));
    }
    let may_be_stricter = |before: Labels| {
        before.enforce.level < now.enforce.level || before.enforce.version != now.enforce.version
    };
    let affects_pods = now.enforce.level != Level::Privileged && before.is_some_and(may_be_stricter);
    if !attributes.settings.security.exempt_namespaces.contains(attributes.name) {
        return if affects_pods { warn_of_existing_pods(attributes, now.enforce) } else { Ok(()) };
    }
    if affects_pods || old.is_none() {
        warn_of_ignored_labels(attributes, namespace, [now.enforce, now.audit, now.warn]);
    }
    Ok(())
}

/// Tells the author of an exempt namespace that its labels restrict nothing.
fn warn_of_ignored_labels(attributes: &Attributes<'_>, namespace: &Value, standards: [Standard; 3]) {
    let effect = |standard: Standard| Some(standard).filter(|own| own.level != Level::Privileged);
    let standards = standards.map(effect);
    if standards == [None; 3] || standards == attributes.settings.security.defaults.map(effect) {
        return;
    }
    let labels = Namespace::of(namespace).metadata().labels();
    let is_labelled = |mode: &str| {
        ["", "-version"].iter().any(|suffix| labels.contains(&format!("{PREFIX}{mode}{suffix}")))
    };
    let labelled = MODES.into_iter().zip(standards).filter(|(mode, _)| is_labelled(mode));
    let policy: Vec<String> =
        labelled.filter_map(|(mode, standard)| Some(format!("{mode}={}", standard?))).collect();
    attributes.notes.warn(&format!(
        "namespace {:?} is exempt from Pod Security, and the policy ({}) will be ignored",
        attributes.name,
        policy.join(", ")
    ));
}

fn has_exempt_class(attributes: &Attributes<'_>, pod: PodTemplateSpec<'_>) -> bool {
    attributes.settings.security.exempt_runtime_classes.contains(pod.spec().runtime_class_name().get())
}

fn warn_of_existing_pods(attributes: &Attributes<'_>, standard: Standard) -> Result<()> {
    let cluster = attributes.cluster;
    let notes = attributes.notes;
    let catalog = attributes.cluster.catalog();
    let resource = catalog.resource("", "v1", "pods").ok_or_else(Status::unknown_path)?;
    let total = cluster.versions(resource, attributes.name).len();
    if total > PODS_MAX {
        notes.warn(&format!(
            "new PodSecurity enforce level only checked against the first {PODS_MAX} of {total} existing pods"
        ));
    }
    // For each combination of violations: the first pod, and the number of other pods.
    let mut groups: BTreeMap<String, (String, usize)> = BTreeMap::new();
    let mut unreadable = 0;
    for pod in cluster.cached_list(resource, attributes.name, PODS_MAX) {
        // An unreadable pod must not prevent a stricter standard.
        let Ok(pod) = pod else {
            unreadable += 1;
            continue;
        };
        let pod = PodTemplateSpec::of(&pod);
        let titles: Vec<&str> = standard.violations(pod).iter().map(|violation| violation.title).collect();
        if !titles.is_empty() && !has_exempt_class(attributes, pod) {
            groups
                .entry(titles.join(", "))
                .and_modify(|(_, others)| *others += 1)
                .or_insert((pod.metadata().name().to_string(), 0));
        }
    }
    if unreadable > 0 {
        notes.warn(&format!(
            "new PodSecurity enforce level not checked against {unreadable} existing pods that cannot be read"
        ));
    }
    if !groups.is_empty() {
        notes.warn(&format!(
            "existing pods in namespace {:?} violate the new PodSecurity enforce level \"{standard}\"",
            attributes.name
        ));
    }
    let lines = groups.into_iter().map(|(titles, (pod, others))| match others {
        0 => format!("{pod}: {titles}"),
        1 => format!("{pod} (and 1 other pod): {titles}"),
        _ => format!("{pod} (and {others} other pods): {titles}"),
    });
    lines.collect::<BTreeSet<String>>().iter().for_each(|line| notes.warn(line));
    Ok(())
}

/// False for the writes that [`check_pod`] ignores, such as those of a status.
pub(super) fn may_see_pod(attributes: &Attributes<'_>) -> bool {
    matches!(attributes.subresource(), "" | "ephemeralcontainers")
}

/// Checks a pod or a template against the standards of its namespace.
pub(super) fn check_pod(attributes: &Attributes<'_>, object: &Value, old: Option<&Value>) -> Result<()> {
    let is_pod = BuiltIn::PODS.is(attributes.resource);
    let pod = match attributes.subresource() {
        // A pod that predates the labels can be updated, as long as it runs nothing new.
        "" | "ephemeralcontainers" if is_pod && old.is_none_or(|old| images(old) != images(object)) => {
            PodTemplateSpec::of(object)
        }
        "" if TEMPLATES.is(attributes.resource) => PodTemplate::of(object).template(),
        "" if CRON_JOBS.is(attributes.resource) => {
            CronJob::of(object).spec().job_template().spec().template()
        }
        // The other kinds have their template at the same path.
        "" if !is_pod => Deployment::of(object).spec().template(),
        _ => return Ok(()),
    };
    let annotate = |key: &str, value: &str| attributes.notes.annotate(&format!("{PREFIX}{key}"), value);
    let settings = &attributes.settings.security;
    let exemptions = [
        ("namespace", settings.exempt_namespaces.contains(attributes.namespace)),
        ("user", settings.exempt_users.contains(&attributes.user.name)),
        ("runtimeClass", has_exempt_class(attributes, pod)),
    ];
    if let Some((reason, _)) = exemptions.into_iter().find(|(_, applies)| *applies) {
        annotate("exempt", reason);
        return Ok(());
    }
    // Without the labels of its namespace, a pod would have no restrictions. It is therefore refused if the
    // namespace cannot be read.
    let labels = match attributes.namespace_object() {
        Err(status) if is_pod => return Err(status),
        namespace => Labels::of(attributes, namespace.unwrap_or(&Value::Null)),
    };
    if let Some(why) = labels.audit.objection(pod) {
        annotate("audit-violations", &format!("would violate {why}"));
    }
    // Templates only cause warnings. Their pods are checked when they are created.
    if is_pod {
        annotate("enforce-policy", &labels.enforce.to_string());
        if let Some(why) = labels.enforce.objection(pod) {
            return Err(attributes.forbidden(&format!("violates {why}")));
        }
    }
    if let Some(why) = labels.warn.objection(pod) {
        attributes.notes.warn(&format!("would violate {why}"));
    }
    Ok(())
}

/// The names and images of a pod's containers.
fn images(pod: &Value) -> BTreeSet<(&str, &str)> {
    containers(Pod::of(pod).spec())
        .map(|container| (container.name().get(), container.image().get()))
        .collect()
}
