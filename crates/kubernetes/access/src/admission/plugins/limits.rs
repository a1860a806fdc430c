//! `LimitRanger`: sets default resources of containers, and enforces the limits of a namespace for
//! containers, pods and volume claims.

use std::collections::BTreeMap;

use kube_json::Value;
use kube_model::{
    api::core_v1::{ContainerMut, LimitRange, LimitRangeItem, PersistentVolumeClaim, Pod, PodMut},
    quantity::ONE,
    status::Result,
    view::{Map, Quantity, View, ViewMut},
};

use crate::{
    admission::attributes::Attributes,
    cluster::BuiltIn,
    pods::{Part, shown},
    words::listed,
};

const RANGES: BuiltIn = BuiltIn("", "limitranges");
const NOTE: &str = "kubernetes.io/limit-ranger";

/// Whether the write can set the resources of a pod.
fn sizes_pod(attributes: &Attributes<'_>) -> bool {
    BuiltIn::PODS.is(attributes.resource) && (attributes.creates() || attributes.subresource() == "resize")
}

pub(super) fn mutate(attributes: &Attributes<'_>, pod: &mut Value, _: Option<&Value>) -> Result<()> {
    if sizes_pod(attributes) {
        RANGES
            .all(attributes.cluster, attributes.namespace)?
            .iter()
            .for_each(|range| fill_in(pod, LimitRange::of(range)));
    }
    Ok(())
}

/// Default quantities, by the name of their resource.
type Defaults<'a> = BTreeMap<&'a str, &'a str>;

fn fill_in(pod: &mut Value, range: LimitRange<'_>) {
    let mut requests = Defaults::new();
    let mut limits = Defaults::new();
    for item in range.spec().limits().iter().filter(|item| item.r#type() == "Container") {
        requests.extend(item.default_request().iter().map(|(name, amount)| (name, amount.text())));
        limits.extend(item.default().iter().map(|(name, amount)| (name, amount.text())));
    }
    let mut pod = PodMut::of(pod);
    let mut notes = Vec::new();
    let mut fill = |mut container: ContainerMut<'_>, what: &str| {
        for (part, word, defaults) in
            [(Part::Requests, "request", &requests), (Part::Limits, "limit", &limits)]
        {
            let missing: Vec<&str> = defaults
                .keys()
                .copied()
                .filter(|name| !part.of(container.read().resources()).contains(name))
                .collect();
            for name in &missing {
                let mut resources = container.resources();
                let all = if part == Part::Requests { resources.requests() } else { resources.limits() };
                all.entry(name).set(defaults[name]);
            }
            if !missing.is_empty() {
                notes.push(format!("{} {word} for {what} {}", missing.join(", "), container.read().name()));
            }
        }
    };
    pod.spec().containers().into_iter().for_each(|container| fill(container, "container"));
    pod.spec().init_containers().into_iter().for_each(|container| fill(container, "init container"));
    if !notes.is_empty() {
        pod.metadata().annotations().insert(NOTE, &format!("LimitRanger plugin set: {}", notes.join("; ")));
    }
}

/// Quantities in billionths and as text, by the name of their resource.
type Amounts<'a> = BTreeMap<&'a str, (i128, String)>;

/// The resource requests and limits of a container, a pod or a volume claim.
struct Consumer<'a> {
    /// As in the `type` of a limit.
    kind: &'static str,
    requests: Amounts<'a>,
    /// `None` for a volume claim, whose limits mean nothing.
    limits: Option<Amounts<'a>>,
}

fn given<'a>(amounts: Map<'a, Quantity<'a>>) -> Amounts<'a> {
    amounts.iter().map(|(name, amount)| (name, (amount.get(), amount.text().to_owned()))).collect()
}

pub(super) fn validate(attributes: &Attributes<'_>, object: &Value, old: Option<&Value>) -> Result<()> {
    let is_claim = BuiltIn::VOLUME_CLAIMS.is(attributes.resource) && attributes.subresource().is_empty();
    // A LimitRange created later must not block the removal of a claim's finalizers.
    let is_ending = old.is_some_and(|old| Pod::of(old).metadata().deletion_timestamp().is_set());
    if is_ending || !(is_claim || sizes_pod(attributes)) {
        return Ok(());
    }
    for range in RANGES.all(attributes.cluster, attributes.namespace)? {
        let consumers =
            if is_claim { of_claim(PersistentVolumeClaim::of(object)) } else { of_pod(Pod::of(object)) };
        let mut faults = Vec::new();
        for item in LimitRange::of(&range).spec().limits() {
            consumers
                .iter()
                .filter(|own| item.r#type() == own.kind)
                .for_each(|own| own.check(item, &mut faults));
        }
        if !faults.is_empty() {
            return Err(attributes.forbidden(&listed(&faults)));
        }
    }
    Ok(())
}

fn of_claim(claim: PersistentVolumeClaim<'_>) -> Vec<Consumer<'_>> {
    vec![Consumer {
        kind: "PersistentVolumeClaim",
        requests: given(claim.spec().resources().requests()),
        limits: None,
    }]
}

fn of_pod(pod: Pod<'_>) -> Vec<Consumer<'_>> {
    let all = pod
        .spec()
        .containers()
        .iter()
        .chain(pod.spec().init_containers())
        .map(|container| container.resources());
    let containers = all.map(|own| Consumer {
        kind: "Container",
        requests: given(own.requests()),
        limits: Some(given(own.limits())),
    });
    let total = |part: Part| {
        part.total(pod.spec())
            .into_iter()
            .map(|(name, amount)| (name, (amount, shown(name, amount))))
            .collect()
    };
    containers
        .chain([Consumer { kind: "Pod", requests: total(Part::Requests), limits: Some(total(Part::Limits)) }])
        .collect()
}

impl Consumer<'_> {
    fn check(&self, item: LimitRangeItem<'_>, faults: &mut Vec<String>) {
        let kind = self.kind;
        let of =
            |name: &str| (self.requests.get(name), self.limits.as_ref().and_then(|limits| limits.get(name)));
        for (name, min) in item.min() {
            let rule = format!("minimum {name} usage per {kind} is {}", min.text());
            match of(name) {
                (None, _) => faults.push(format!("{rule}.  No request is specified")),
                (Some((request, text)), _) if *request < min.get() => {
                    faults.push(format!("{rule}, but request is {text}"));
                }
                (_, Some((limit, text))) if *limit < min.get() => {
                    faults.push(format!("{rule}, but limit is {text}"));
                }
                _ => {}
            }
        }
        for (name, max) in item.max() {
            let rule = format!("maximum {name} usage per {kind} is {}", max.text());
            match of(name) {
                (_, None) if self.limits.is_some() => faults.push(format!("{rule}.  No limit is specified")),
                (None, None) => faults.push(format!("{rule}.  No request is specified")),
                (_, Some((limit, text))) if *limit > max.get() => {
                    faults.push(format!("{rule}, but limit is {text}"));
                }
                (Some((request, text)), _) if *request > max.get() => {
                    faults.push(format!("{rule}, but request is {text}"));
                }
                _ => {}
            }
        }
        for (name, max) in item.max_limit_request_ratio().iter().filter(|_| self.limits.is_some()) {
            let rule = format!("{name} max limit to request ratio per {kind} is {}", max.text());
            match <[_; 2]>::from(of(name)).map(|own| own.map_or(0, |(amount, _)| *amount)) {
                [0, _] => faults.push(format!("{rule}, but no request is specified or request is 0")),
                [_, 0] => faults.push(format!("{rule}, but no limit is specified or limit is 0")),
                [request, limit] if limit.saturating_mul(ONE) > request.saturating_mul(max.get()) => {
                    faults
                        .push(format!("{rule}, but provided ratio is {:.6}", limit as f64 / request as f64));
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn missing_requests_and_limits_are_filled_in() {
        let item = json!({"type": "Container", "default": {"cpu": "1", "memory": "1Gi"}, "defaultRequest": {"cpu": "500m"}});
        let own = json!({"limits": {"cpu": "2"}, "requests": {"cpu": "2"}});
        let mut pod = json!({"spec": {"containers": [{"name": "a"}, {"name": "b", "resources": own}]}});
        fill_in(&mut pod, LimitRange::of(&json!({"spec": {"limits": [item]}})));
        let of = |at: usize| &pod["spec"]["containers"][at]["resources"];
        assert_eq!(*of(0), json!({"requests": {"cpu": "500m"}, "limits": {"cpu": "1", "memory": "1Gi"}}));
        assert_eq!(*of(1), json!({"requests": {"cpu": "2"}, "limits": {"cpu": "2", "memory": "1Gi"}}));
        assert_eq!(
            pod["metadata"]["annotations"][NOTE],
            "LimitRanger plugin set: cpu request for container a; cpu, memory limit for container a; memory limit for container b"
        );
    }

    #[test]
    fn requests_outside_the_limits_are_refused() {
        let container = |request: &str, limit: &str| json!({"resources": {"requests": {"cpu": request}, "limits": {"cpu": limit}}});
        let pod = json!({"spec": {"containers": [container("200m", "2"), container("1", "1")]}});
        let faults = |item: Value| {
            let item = LimitRangeItem::of(&item);
            let mut faults = Vec::new();
            of_pod(Pod::of(&pod))
                .iter()
                .filter(|own| item.r#type() == own.kind)
                .for_each(|own| own.check(item, &mut faults));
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
