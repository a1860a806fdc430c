//! The CPU, memory and other resources of a pod: their total, those of the pod as a whole, and resizing.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{containers::check_resources, pods::quality};
use kube_model::{
    object::{at, list, text},
    quantity::{billionths, written},
    status::Cause,
};

/// Quantities in billionths, by the name of their resource.
pub(crate) type Amounts = BTreeMap<String, i128>;

const PARTS: [&str; 2] = ["requests", "limits"];
const RESIZABLE: [&str; 2] = ["cpu", "memory"];

/// The quantities in the map at a path. Negative ones, which an earlier release could store, count as zero.
fn amounts(holder: &Value, path: &str) -> Amounts {
    let given = at(holder, path).and_then(Value::as_object).into_iter().flatten();
    given.filter_map(|(name, amount)| Some((name.clone(), billionths(amount.as_str()?)?.max(0)))).collect()
}

/// Whether the spec of a pod has resources for the pod as a whole.
pub fn has_own_resources(spec: &Value) -> bool {
    PARTS.iter().any(|part| !amounts(&spec["resources"], part).is_empty())
}

/// The most that the containers of a pod need at one time. `part` is `requests` or `limits`.
fn of_containers(spec: &Value, part: &str) -> Amounts {
    let of = |container: &Value| amounts(&container["resources"], part);
    let is_sidecar = |container: &&Value| text(container, "restartPolicy") == "Always";
    let mut total = Amounts::new();
    let sidecars = list(spec, "initContainers").iter().filter(is_sidecar);
    for (name, amount) in list(spec, "containers").iter().chain(sidecars).flat_map(of) {
        *total.entry(name).or_default() += amount;
    }
    // Init containers run one at a time before the other containers. Sidecars that have already started
    // run at the same time.
    let mut started = Amounts::new();
    for container in list(spec, "initContainers") {
        for (name, amount) in of(container) {
            if is_sidecar(&container) {
                *started.entry(name).or_default() += amount;
            } else {
                let together = amount + started.get(&name).copied().unwrap_or_default();
                let most = total.entry(name).or_default();
                *most = together.max(*most);
            }
        }
    }
    total
}

/// The requests and the limits of a pod, with its overhead.
pub fn pod_totals(spec: &Value) -> [Amounts; 2] {
    let [mut requests, mut limits] = PARTS.map(|part| of_containers(spec, part));
    for (name, amount) in amounts(spec, "resources.requests") {
        let most = requests.entry(name).or_default();
        *most = amount.max(*most);
    }
    for (name, amount) in amounts(spec, "resources.limits") {
        // A limit is the default of a request that neither the pod nor a container has.
        requests.entry(name.clone()).or_insert(amount);
        limits.insert(name, amount);
    }
    for (name, amount) in amounts(spec, "overhead") {
        *requests.entry(name.clone()).or_default() += amount;
        limits.entry(name).and_modify(|limit| *limit += amount);
    }
    [requests, limits]
}

/// Validates the resources of a pod as a whole: they must be enough for its containers.
pub(super) fn check_own(spec: &Value, path: &str, causes: &mut Vec<Cause>) {
    if !has_own_resources(spec) {
        return;
    }
    check_resources(spec, &format!("{path}.resources"), causes);
    let own = &spec["resources"];
    let (needed, limits) = (of_containers(spec, "requests"), amounts(own, "limits"));
    for (name, amount) in amounts(own, "requests") {
        if let Some(needed) = needed.get(&name).filter(|needed| **needed > amount) {
            let given = &own["requests"][&name];
            let needed = written(*needed, given.as_str().unwrap_or_default());
            let why = format!("must be greater than or equal to aggregate container requests of {needed}");
            causes.push(Cause::invalid(format!("{path}.resources.requests[{name}]"), given, &why));
        }
    }
    for (index, container) in list(spec, "containers").iter().enumerate() {
        for (name, amount) in amounts(container, "resources.limits") {
            if limits.get(&name).is_some_and(|most| amount > *most) {
                let most = own["limits"][&name].as_str().unwrap_or_default();
                let why = format!("must be less than or equal to pod limits of {most}");
                let given = &container["resources"]["limits"][&name];
                causes.push(Cause::invalid(
                    format!("{path}.containers[{index}][{name}].limits"),
                    given,
                    &why,
                ));
            }
        }
    }
}

/// Validates a write to the subresource `resize`.
pub(super) fn check_resize(pod: &Value, old: &Value, causes: &mut Vec<Cause>) {
    if pod["spec"] == old["spec"] {
        return;
    }
    for kind in ["containers", "initContainers"] {
        let pairs = list(&pod["spec"], kind).iter().zip(list(&old["spec"], kind)).enumerate();
        for (index, (container, before)) in pairs.filter(|(_, (container, before))| container != before) {
            let path = format!("spec.{kind}[{index}].resources");
            check_resources(container, &path, causes);
            for part in PARTS {
                let [mut now, mut before] = [container, before].map(|own| amounts(&own["resources"], part));
                // A quota demands these values only when a pod is created.
                if RESIZABLE.iter().any(|name| before.contains_key(*name) && !now.contains_key(*name)) {
                    causes.push(Cause::forbidden(
                        format!("{path}.{part}"),
                        &format!("resource {part} cannot be removed"),
                    ));
                }
                for amounts in [&mut now, &mut before] {
                    amounts.retain(|name, _| !RESIZABLE.contains(&name.as_str()));
                }
                if now != before {
                    causes.push(Cause::forbidden("spec", "only cpu and memory resources are mutable"));
                }
            }
        }
    }
    check_own(&pod["spec"], "spec", causes);
    if quality(pod) != quality(old) {
        causes.push(Cause::invalid(
            "spec",
            &quality(old).into(),
            "Pod QOS Class may not change as a result of resizing",
        ));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn cpu(requests: &str, limits: &str) -> Value {
        let part = |amount: &str| if amount.is_empty() { json!({}) } else { json!({"cpu": amount}) };
        json!({"requests": part(requests), "limits": part(limits)})
    }

    #[test]
    fn resources_of_the_whole_pod_count() {
        for (own, container, expected) in [
            (cpu("5", ""), cpu("1", "2"), [5, 2]),
            (cpu("", "4"), cpu("1", "2"), [1, 4]),
            (cpu("", "4"), cpu("", ""), [4, 4]),
            (cpu("", ""), cpu("-9", "-9"), [0, 0]),
        ] {
            let spec = json!({"resources": own, "containers": [{"resources": container}]});
            assert_eq!(pod_totals(&spec).map(|amounts| amounts["cpu"] / 1_000_000_000), expected, "{spec}");
        }
        let faults = |own: Value| {
            let mut causes = Vec::new();
            check_own(
                &json!({"resources": own, "containers": [{"resources": cpu("2", "3")}]}),
                "spec",
                &mut causes,
            );
            causes.into_iter().map(|cause| cause.field).collect::<Vec<_>>()
        };
        assert!(faults(cpu("2", "3")).is_empty());
        assert_eq!(faults(cpu("1", "2")), ["spec.resources.requests[cpu]", "spec.containers[0][cpu].limits"]);
    }
}
