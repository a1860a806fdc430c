//! `LimitRanger`: sets default resources of containers, and enforces the limits of a namespace for
//! containers, pods and volume claims.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::Asked;
use crate::{
    object::{at, list, set, text},
    quantity::{billionths, canonical, written},
    status::Result,
};

const NOTE: &str = "kubernetes.io/limit-ranger";

/// Quantities by resource name.
type Amounts = BTreeMap<String, String>;

fn amounts(holder: &Value, path: &str) -> Amounts {
    let own = at(holder, path).and_then(Value::as_object).into_iter().flatten();
    own.filter_map(|(name, value)| Some((name.clone(), canonical(value.as_str()?)?))).collect()
}

fn limits(asked: &Asked<'_>) -> Vec<Value> {
    let ranges = asked.all("", "limitranges", asked.namespace);
    ranges.iter().flat_map(|range| list(range, "spec.limits")).cloned().collect()
}

pub(super) fn mutate(asked: &Asked<'_>, pod: &mut Value, _: Option<&Value>) -> Result<()> {
    if asked.creates("", "pods") {
        fill_in(pod, &limits(asked));
    }
    Ok(())
}

fn fill_in(pod: &mut Value, limits: &[Value]) {
    let of_containers = || limits.iter().filter(|limit| limit["type"] == "Container");
    let (mut most, mut least) = (Amounts::new(), Amounts::new());
    for limit in of_containers() {
        most.extend(amounts(limit, "default"));
        least.extend(amounts(limit, "defaultRequest"));
    }
    let mut notes = Vec::new();
    for (kind, what) in [("containers", "container"), ("initContainers", "init container")] {
        let containers = pod["spec"].get_mut(kind).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            let name = text(container, "name").to_owned();
            // Requests default to the limits of the container.
            let mut requests = amounts(container, "resources.limits");
            requests.extend(amounts(container, "resources.requests"));
            for (part, own, usual) in
                [("requests", requests, &least), ("limits", amounts(container, "resources.limits"), &most)]
            {
                let missing: Vec<&String> = usual.keys().filter(|name| !own.contains_key(*name)).collect();
                if missing.is_empty() {
                    continue;
                }
                let names: Vec<&str> = missing.into_iter().map(String::as_str).collect();
                notes.push(format!("{} {} for {what} {name}", names.join(", "), part.trim_end_matches('s')));
                let mut all = usual.clone();
                all.extend(own);
                set(container, &format!("resources.{part}"), json!(all));
            }
        }
    }
    if !notes.is_empty() {
        let mut annotations = at(pod, "metadata.annotations").cloned().unwrap_or_else(|| json!({}));
        annotations[NOTE] = format!("LimitRanger plugin set: {}", notes.join("; ")).into();
        set(pod, "metadata.annotations", annotations);
    }
}

pub(super) fn validate(asked: &Asked<'_>, object: &Value, _: Option<&Value>) -> Result<()> {
    let wanted: Vec<(&str, Amounts, Amounts)> = if asked.creates("", "pods") || asked.resizes_pod() {
        of_pod(object)
    } else if asked.is_for("", "persistentvolumeclaims") {
        vec![("PersistentVolumeClaim", amounts(object, "spec.resources.requests"), Amounts::new())]
    } else {
        return Ok(());
    };
    let mut faults = Vec::new();
    for limit in limits(asked) {
        let kind = text(&limit, "type");
        for (_, requests, most) in wanted.iter().filter(|(own, ..)| *own == kind) {
            check(&limit, kind, requests, most, &mut faults);
        }
    }
    match &faults[..] {
        [] => Ok(()),
        [one] => Err(asked.refusal(one)),
        several => Err(asked.refusal(&format!("[{}]", several.join(", ")))),
    }
}

/// The requests and limits of each container, and of the whole pod.
fn of_pod(pod: &Value) -> Vec<(&'static str, Amounts, Amounts)> {
    let of = |kind: &str| {
        let containers = list(pod, &format!("spec.{kind}")).iter();
        containers
            .map(|container| {
                (amounts(container, "resources.requests"), amounts(container, "resources.limits"))
            })
            .collect::<Vec<_>>()
    };
    let (containers, first) = (of("containers"), of("initContainers"));
    // A resource has a total only if all containers specify it.
    let total = |part: fn(&(Amounts, Amounts)) -> &Amounts| {
        let mut total = Amounts::new();
        for name in containers.first().into_iter().flat_map(|one| part(one).keys()) {
            let own: Option<Vec<&String>> = containers.iter().map(|one| part(one).get(name)).collect();
            let Some(own) = own else { continue };
            let sum = own.iter().filter_map(|amount| billionths(amount)).sum();
            // Init containers run before the others, one at a time. They count only if one of them needs more
            // than the others together.
            let before =
                first.iter().filter_map(|one| billionths(part(one).get(name)?)).max().unwrap_or_default();
            total.insert(name.clone(), written(before.max(sum), own[0]));
        }
        total
    };
    let pod = ("Pod", total(|one| &one.0), total(|one| &one.1));
    containers.iter().chain(&first).map(|(a, b)| ("Container", a.clone(), b.clone())).chain([pod]).collect()
}

fn check(limit: &Value, kind: &str, requests: &Amounts, most: &Amounts, faults: &mut Vec<String>) {
    let value = |amount: Option<&String>| amount.and_then(|amount| billionths(amount));
    for (name, bound) in amounts(limit, "min") {
        let (request, limit, enforced) = (requests.get(&name), most.get(&name), billionths(&bound));
        let begin = format!("minimum {name} usage per {kind} is {bound}");
        match request {
            None => faults.push(format!("{begin}.  No request is specified")),
            Some(request) if billionths(request) < enforced => {
                faults.push(format!("{begin}, but request is {request}"));
            }
            Some(_) => {
                let limit = limit.filter(|limit| billionths(limit) < enforced);
                faults.extend(limit.map(|limit| format!("{begin}, but limit is {limit}")));
            }
        }
    }
    for (name, bound) in amounts(limit, "max") {
        let (request, limit, enforced) = (requests.get(&name), most.get(&name), billionths(&bound));
        let begin = format!("maximum {name} usage per {kind} is {bound}");
        let is_claim = kind == "PersistentVolumeClaim";
        match limit {
            None if !is_claim => faults.push(format!("{begin}.  No limit is specified")),
            Some(limit) if billionths(limit) > enforced => {
                faults.push(format!("{begin}, but limit is {limit}"));
            }
            _ => {
                let request = request.filter(|request| billionths(request) > enforced);
                faults.extend(request.map(|request| format!("{begin}, but request is {request}")));
            }
        }
    }
    for (name, bound) in amounts(limit, "maxLimitRequestRatio") {
        let begin = format!("{name} max limit to request ratio per {kind} is {bound}");
        let (request, limit) = (value(requests.get(&name)), value(most.get(&name)));
        match (request.filter(|own| *own > 0), limit.filter(|own| *own > 0)) {
            (None, _) => faults.push(format!("{begin}, but no request is specified or request is 0")),
            (_, None) => faults.push(format!("{begin}, but no limit is specified or limit is 0")),
            (Some(request), Some(limit)) => {
                let ratio = limit as f64 / request as f64;
                if ratio > billionths(&bound).unwrap_or_default() as f64 / 1e9 {
                    faults.push(format!("{begin}, but provided ratio is {ratio:.6}"));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_requests_and_limits_are_filled_in() {
        let limit = json!({"type": "Container", "default": {"cpu": "1", "memory": "1Gi"}, "defaultRequest": {"cpu": "500m"}});
        let mut pod = json!({"spec": {"containers": [{"name": "a"}, {"name": "b", "resources": {"limits": {"cpu": "2"}}}]}});
        fill_in(&mut pod, &[limit]);
        let of = |at: usize| &pod["spec"]["containers"][at]["resources"];
        assert_eq!(*of(0), json!({"requests": {"cpu": "500m"}, "limits": {"cpu": "1", "memory": "1Gi"}}));
        assert_eq!(*of(1), json!({"limits": {"cpu": "2", "memory": "1Gi"}}));
        assert_eq!(
            pod["metadata"]["annotations"][NOTE],
            "LimitRanger plugin set: cpu request for container a; cpu, memory limit for container a; memory limit for container b"
        );
    }

    #[test]
    fn requests_outside_the_limits_are_refused() {
        let pod = json!({"spec": {"containers": [
            {"resources": {"requests": {"cpu": "200m"}, "limits": {"cpu": "2"}}}, {"resources": {"requests": {"cpu": "1"}, "limits": {"cpu": "1"}}}]}});
        let faults = |limit: Value| {
            let mut faults = Vec::new();
            let kind = text(&limit, "type").to_owned();
            for (_, requests, most) in of_pod(&pod).iter().filter(|(own, ..)| *own == kind) {
                check(&limit, &kind, requests, most, &mut faults);
            }
            faults
        };
        assert_eq!(
            faults(json!({"type": "Container", "min": {"cpu": "500m"}, "max": {"cpu": "1500m"}})),
            [
                "minimum cpu usage per Container is 500m, but request is 200m",
                "maximum cpu usage per Container is 1500m, but limit is 2"
            ]
        );
        assert_eq!(
            faults(json!({"type": "Pod", "max": {"cpu": "2"}})),
            ["maximum cpu usage per Pod is 2, but limit is 3"]
        );
        assert_eq!(faults(json!({"type": "Container", "maxLimitRequestRatio": {"cpu": "5"}})).len(), 1);
        assert!(
            faults(json!({"type": "Pod", "max": {"memory": "1Gi"}}))[0].ends_with("No limit is specified")
        );
    }
}
