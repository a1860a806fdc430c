//! Pods and pod templates.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{Kind, containers, resources};
use kube_model::{
    defaults::is_latest,
    names,
    names::Format,
    object::{at, list, set, text},
    status::Cause,
};

pub(super) const KIND: Kind = Kind { prepare, check, guard, ..Kind::PLAIN };

/// The prefix of the annotations that set the AppArmor profiles of containers.
pub const APP_ARMOR: &str = "container.apparmor.security.beta.kubernetes.io/";
/// The annotation of a pod that only shows what a kubelet runs on its own.
pub const MIRROR: &str = "kubernetes.io/config.mirror";

/// Fields of the spec that an update can change.
const CHANGEABLE: [&str; 4] =
    ["activeDeadlineSeconds", "terminationGracePeriodSeconds", "tolerations", "schedulingGates"];

/// Fields that an ephemeral container cannot have.
const NOT_EPHEMERAL: [&str; 9] = [
    "lifecycle",
    "livenessProbe",
    "ports",
    "readinessProbe",
    "resizePolicy",
    "resources",
    "restartPolicy",
    "restartPolicyRules",
    "startupProbe",
];

fn prepare(pod: &mut Value, old: Option<&Value>) {
    finish_spec(&mut pod["spec"]);
    request_limits(&mut pod["spec"]);
    if old.is_none() {
        set(pod, "status.phase", "Pending");
        let class = quality(pod);
        set(pod, "status.qosClass", class);
    }
}

/// A container with a limit requests as much, unless it says otherwise.
pub fn request_limits(spec: &mut Value) {
    for name in ["initContainers", "containers"] {
        for container in spec.get_mut(name).and_then(Value::as_array_mut).into_iter().flatten() {
            let amounts = |part: &str| at(container, part).and_then(Value::as_object).cloned();
            if let Some(mut requests) = amounts("resources.limits").filter(|limits| !limits.is_empty()) {
                requests.extend(amounts("resources.requests").unwrap_or_default());
                set(container, "resources.requests", requests);
            }
        }
    }
}

/// Defaults that depend on others.
pub(super) fn finish_spec(spec: &mut Value) {
    for name in ["initContainers", "containers"] {
        for container in spec.get_mut(name).and_then(Value::as_array_mut).into_iter().flatten() {
            let latest = is_latest(text(container, "image"));
            if text(container, "imagePullPolicy").is_empty() {
                set(container, "imagePullPolicy", if latest { "Always" } else { "IfNotPresent" });
            }
        }
    }
    if at(spec, "serviceAccountName").is_none()
        && let Some(account) = at(spec, "serviceAccount").cloned()
    {
        set(spec, "serviceAccountName", account);
    } else if let Some(account) = at(spec, "serviceAccountName").cloned() {
        set(spec, "serviceAccount", account);
    }
}

/// The quality-of-service class of a pod.
pub fn quality(pod: &Value) -> &'static str {
    if resources::has_own_resources(&pod["spec"]) {
        let (own, [requests, limits]) =
            (&pod["spec"]["resources"]["limits"], resources::pod_totals(&pod["spec"]));
        let is_fixed = |name: &str| own.get(name).is_some() && requests.get(name) == limits.get(name);
        return if is_fixed("cpu") && is_fixed("memory") { "Guaranteed" } else { "Burstable" };
    }
    let (mut any, mut all) = (false, true);
    for container in list(pod, "spec.containers").iter().chain(list(pod, "spec.initContainers")) {
        for resource in ["cpu", "memory"] {
            let amount = |part: &str| {
                at(container, &format!("resources.{part}")).and_then(|amounts| amounts.get(resource))
            };
            let (limit, request) = (amount("limits"), amount("requests"));
            any |= limit.is_some() || request.is_some();
            all &= limit.is_some() && limit == request;
        }
    }
    match (any, all) {
        (false, _) => "BestEffort",
        (true, true) => "Guaranteed",
        (true, false) => "Burstable",
    }
}

fn check(pod: &Value, old: Option<&Value>, causes: &mut Vec<Cause>) {
    check_spec(&pod["spec"], "spec", causes);
    let Some(old) = old else {
        if !list(pod, "spec.ephemeralContainers").is_empty() {
            causes.push(Cause::forbidden("spec.ephemeralContainers", "cannot be set on create"));
        }
        return;
    };
    let comparable = |pod: &Value| {
        let mut spec = pod["spec"].clone();
        if let Value::Object(map) = &mut spec {
            map.retain(|name, _| !CHANGEABLE.contains(&name.as_str()));
            // Setting the node is also a change. A null value is the same as none.
            map.retain(|name, value| name != "nodeName" || !value.is_null());
        }
        for name in ["initContainers", "containers"] {
            for container in spec.get_mut(name).and_then(Value::as_array_mut).into_iter().flatten() {
                container["image"] = Value::Null;
            }
        }
        spec
    };
    if comparable(pod) != comparable(old) {
        let why = "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)";
        causes.push(Cause::forbidden("spec", why));
    }
}

fn guard(pod: &Value, old: &Value, subresource: &str, causes: &mut Vec<Cause>) {
    // Admission checks these annotations only when a pod is created.
    let (now, before) = (&pod["metadata"]["annotations"], &old["metadata"]["annotations"]);
    let keys: BTreeSet<&String> =
        [now, before].into_iter().filter_map(Value::as_object).flat_map(|map| map.keys()).collect();
    for key in keys.into_iter().filter(|key| now.get(key) != before.get(key)) {
        let what = match key.as_str() {
            MIRROR => "mirror pod annotation",
            key if key.starts_with(APP_ARMOR) => "AppArmor annotations",
            _ => continue,
        };
        let verb = if before.get(key).is_none() { "add" } else { "remove or update" };
        causes.push(Cause::forbidden(
            format!("metadata.annotations[{key}]"),
            &format!("may not {verb} {what}"),
        ));
    }
    match subresource {
        "ephemeralcontainers" => check_ephemeral(pod, old, causes),
        "resize" => resources::check_resize(pod, old, causes),
        _ => {}
    }
}

/// The containers of all three kinds in the spec of a pod.
pub fn all_containers(spec: &Value) -> impl Iterator<Item = &Value> {
    ["initContainers", "containers", "ephemeralContainers"].into_iter().flat_map(|kind| list(spec, kind))
}

/// Whether two specs have the same containers with the same privileges.
pub(super) fn runs_the_same(a: &Value, b: &Value) -> bool {
    all_containers(a).eq(all_containers(b)) && a["securityContext"] == b["securityContext"]
}

pub(super) fn check_unprivileged(spec: &Value, path: &str, causes: &mut Vec<Cause>) {
    for kind in ["containers", "initContainers", "ephemeralContainers"] {
        for (index, container) in list(spec, kind).iter().enumerate() {
            if container["securityContext"]["privileged"] == true {
                let field = format!("{path}.{kind}[{index}].securityContext.privileged");
                causes.push(Cause::forbidden(field, "disallowed by cluster policy"));
            }
        }
    }
    if all_containers(spec)
        .chain([spec])
        .any(|holder| holder["securityContext"]["windowsOptions"]["hostProcess"] == true)
    {
        causes.push(Cause::forbidden(path, "hostProcess containers are disallowed by cluster policy"));
    }
}

/// The types of a volume, such as `emptyDir`. A valid volume has at most one.
pub fn volume_sources(volume: &Value) -> impl Iterator<Item = &str> {
    let fields = volume.as_object().into_iter().flatten();
    fields.filter(|(name, source)| *name != "name" && !source.is_null()).map(|(name, _)| name.as_str())
}

fn volume_names(spec: &Value) -> BTreeSet<&str> {
    list(spec, "volumes").iter().map(|volume| text(volume, "name")).collect()
}

/// Validates the spec of a pod or a pod template.
pub(super) fn check_spec(spec: &Value, path: &str, causes: &mut Vec<Cause>) {
    if list(spec, "containers").is_empty() {
        causes.push(Cause::required(format!("{path}.containers"), ""));
    }
    for (index, volume) in list(spec, "volumes").iter().enumerate() {
        for source in volume_sources(volume).skip(1) {
            let why = "may not specify more than 1 volume type";
            causes.push(Cause::forbidden(format!("{path}.volumes[{index}].{source}"), why));
        }
    }
    let (volumes, mut names) = (volume_names(spec), BTreeSet::new());
    for kind in ["containers", "initContainers"] {
        for (index, container) in list(spec, kind).iter().enumerate() {
            let here = format!("{path}.{kind}[{index}]");
            check_container(&volumes, container, &here, &mut names, causes);
        }
    }
    resources::check_own(spec, path, causes);
    let policy = text(spec, "restartPolicy");
    if !matches!(policy, "Always" | "OnFailure" | "Never") {
        let known = ["Always", "OnFailure", "Never"];
        causes.push(Cause::unsupported(format!("{path}.restartPolicy"), &policy.into(), &known));
    }
}

/// Checks a container. `names` are those of the containers before it.
fn check_container<'c>(
    volumes: &BTreeSet<&str>,
    container: &'c Value,
    path: &str,
    names: &mut BTreeSet<&'c str>,
    causes: &mut Vec<Cause>,
) {
    let name = text(container, "name");
    match name {
        "" => causes.push(Cause::required(format!("{path}.name"), "")),
        _ if !names.insert(name) => causes.push(Cause::duplicate(format!("{path}.name"), &name.into())),
        _ => {
            if let Some(why) = names::problem(Format::DnsLabel, name) {
                causes.push(Cause::invalid(format!("{path}.name"), &name.into(), &why));
            }
        }
    }
    if text(container, "image").is_empty() {
        causes.push(Cause::required(format!("{path}.image"), ""));
    }
    containers::check(volumes, container, path, causes);
}

/// Validates a change of the ephemeral containers: they can be added, but not changed or removed.
fn check_ephemeral(pod: &Value, old: &Value, causes: &mut Vec<Cause>) {
    const PATH: &str = "spec.ephemeralContainers";
    let (now, before) = (list(pod, PATH), list(old, PATH));
    for container in before {
        let name = &container["name"];
        let mut given = now.iter().filter(|given| given["name"] == *name).peekable();
        let what = if given.peek().is_none() { "removed" } else { "changed" };
        if what == "removed" || given.any(|given| given != container) {
            let why = format!("existing ephemeral containers {name} may not be {what}");
            causes.push(Cause::forbidden(PATH, &why));
        }
    }
    let others = list(pod, "spec.containers").iter().chain(list(pod, "spec.initContainers"));
    let mut names: BTreeSet<&str> = others.map(|container| text(container, "name")).collect();
    let volumes = volume_names(&pod["spec"]);
    for (index, container) in now.iter().enumerate() {
        let here = format!("{PATH}[{index}]");
        check_container(&volumes, container, &here, &mut names, causes);
        let is_set = |part: &&str| match at(container, part) {
            Some(Value::Object(map)) => !map.is_empty(),
            Some(Value::Array(list)) => !list.is_empty(),
            value => value.is_some(),
        };
        // Containers that were stored by earlier releases can have these fields.
        let is_new = !before.contains(container);
        for part in NOT_EPHEMERAL.into_iter().filter(is_set).filter(|_| is_new) {
            let why = "cannot be set for an Ephemeral Container";
            causes.push(Cause::forbidden(format!("{here}.{part}"), why));
        }
    }
}

pub(super) fn check_mounts(volumes: &BTreeSet<&str>, container: &Value, path: &str, causes: &mut Vec<Cause>) {
    for (index, mount) in list(container, "volumeMounts").iter().enumerate() {
        let name = &mount["name"];
        if !volumes.contains(text(mount, "name")) {
            let message = format!("Not found: {name}");
            causes.push(Cause {
                reason: "FieldValueNotFound",
                field: format!("{path}.volumeMounts[{index}].name"),
                message,
            });
        }
        if text(mount, "mountPath").is_empty() {
            causes.push(Cause::required(format!("{path}.volumeMounts[{index}].mountPath"), ""));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fields(pod: &Value, old: Option<&Value>) -> Vec<String> {
        let mut causes = Vec::new();
        check(pod, old, &mut causes);
        causes.into_iter().map(|cause| cause.field).collect()
    }

    #[test]
    fn pods_are_validated() {
        let mut pod = json!({"spec": {"restartPolicy": "Always", "containers": [{"name": "c", "image": "i", "resources": {"limits": {"cpu": "1"}}}]}});
        prepare(&mut pod, None);
        assert_eq!(pod["spec"]["containers"][0]["resources"]["requests"], json!({"cpu": "1"}));
        assert_eq!(pod["status"], json!({"phase": "Pending", "qosClass": "Burstable"}));
        assert!(fields(&pod, None).is_empty());
        assert_eq!(
            fields(&json!({"spec": {"restartPolicy": "x"}}), None),
            ["spec.containers", "spec.restartPolicy"]
        );

        let mut debugged = pod.clone();
        debugged["spec"]["ephemeralContainers"] = json!([{"name": "d", "image": "i"}]);
        assert_eq!(fields(&debugged, None), ["spec.ephemeralContainers"]);
        assert!(fields(&debugged, Some(&debugged)).is_empty());

        let mut other = pod.clone();
        other["spec"]["containers"][0]["image"] = "j".into();
        assert!(fields(&other, Some(&pod)).is_empty());
        other["spec"]["hostNetwork"] = true.into();
        assert_eq!(fields(&other, Some(&pod)), ["spec"]);
    }

    #[test]
    fn ephemeral_containers_can_only_be_added() {
        let pod = |containers: Value| json!({"spec": {"ephemeralContainers": containers}});
        let old = pod(json!([{"name": "a", "image": "i"}, {"name": "b", "image": "i"}]));
        let faults = |containers: Value| {
            let mut causes = Vec::new();
            check_ephemeral(&pod(containers), &old, &mut causes);
            causes.into_iter().map(|cause| cause.message).collect::<Vec<_>>()
        };
        let (a, b, c) = (
            json!({"name": "a", "image": "i"}),
            json!({"name": "b", "image": "i"}),
            json!({"name": "c", "image": "i"}),
        );
        assert!(faults(json!([c, b, a])).is_empty());
        assert_eq!(
            faults(json!([{"name": "a", "image": "j"}])),
            [
                "Forbidden: existing ephemeral containers \"a\" may not be changed",
                "Forbidden: existing ephemeral containers \"b\" may not be removed",
            ]
        );
    }

    #[test]
    fn ephemeral_containers_are_validated() {
        let pod =
            |added: Value| json!({"spec": {"containers": [{"name": "c"}], "ephemeralContainers": [added]}});
        let faults = |added: Value| {
            let mut causes = Vec::new();
            check_ephemeral(&pod(added), &json!({}), &mut causes);
            causes.into_iter().map(|cause| cause.field).collect::<Vec<_>>()
        };
        assert!(faults(json!({"name": "d", "image": "i", "resources": {}, "ports": []})).is_empty());
        let wrong = json!({"name": "c", "resources": {"limits": {"cpu": "1"}}});
        let fields = ["name", "image", "resources"].map(|part| format!("spec.ephemeralContainers[0].{part}"));
        assert_eq!(faults(wrong), fields);
    }
}
