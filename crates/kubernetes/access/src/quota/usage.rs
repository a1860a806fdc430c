//! The usage of one object, keyed by quota resource name.

use std::collections::BTreeMap;

use kube_json::Value;
use kube_model::{
    api::{
        core_v1::{PersistentVolumeClaim, Pod, Service},
        resource_v1::ResourceClaim,
    },
    catalog::Resource,
    clock::Moment,
    quantity::ONE,
    view::View,
};

use crate::{cluster::BuiltIn, pods::Part};

/// Resources of the core group that a quota can also limit by their plain name, without `count/`.
const PLAIN: [&str; 7] = [
    "configmaps",
    "persistentvolumeclaims",
    "pods",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "services",
];
/// Container resources for which a quota also counts limits, and accepts `NAME` as short for `requests.NAME`.
const BASIC: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];
/// The suffix or prefix that goes with the name of a class.
const OF_STORAGE_CLASS: &str = ".storageclass.storage.k8s.io/";
const DEVICES: &str = ".deviceclass.resource.k8s.io/devices";
const DEVICES_AS_RESOURCE: &str = "requests.deviceclass.resource.kubernetes.io/";
/// The device count that is charged for a request for all devices: the maximum that a claim can get.
const ALL_DEVICES: i64 = 32;

/// Quantities in billionths, by their names in quotas.
pub type Usage = BTreeMap<String, i128>;

fn add(usage: &mut Usage, name: impl Into<String>, amount: i128) {
    *usage.entry(name.into()).or_default() += amount;
}

fn count_of(resource: &Resource) -> String {
    format!("count/{}", resource.named())
}

fn has_plain_name(resource: &Resource) -> bool {
    resource.group.is_empty() && PLAIN.contains(&resource.plural.as_str())
}

/// Whether objects of a resource can count towards the quota entry with this name.
pub fn counts(name: &str, resource: &Resource) -> bool {
    let is_amount = || {
        BASIC.contains(&name)
            || ["requests.", "limits.", "hugepages-"].iter().any(|start| name.starts_with(start))
    };
    (name.starts_with("count/") && name == count_of(resource))
        || (has_plain_name(resource) && name == resource.plural)
        || (BuiltIn::PODS.is(resource) && name != "requests.storage" && is_amount())
        || (BuiltIn::SERVICES.is(resource) && name.starts_with("services."))
        || (BuiltIn::VOLUME_CLAIMS.is(resource)
            && (name == "requests.storage" || name.contains(OF_STORAGE_CLASS)))
        || (BuiltIn::RESOURCE_CLAIMS.is(resource)
            && (name.ends_with(DEVICES) || name.starts_with(DEVICES_AS_RESOURCE)))
}

/// The usage of one object.
pub fn usage(resource: &Resource, object: &Value) -> Usage {
    let mut usage = Usage::from([(count_of(resource), ONE)]);
    if BuiltIn::PODS.is(resource) {
        of_pod(Pod::of(object), &mut usage);
        return usage;
    }
    if has_plain_name(resource) {
        add(&mut usage, &resource.plural, ONE);
    }
    if BuiltIn::SERVICES.is(resource) {
        of_service(Service::of(object), &mut usage);
    } else if BuiltIn::VOLUME_CLAIMS.is(resource) {
        of_volume_claim(PersistentVolumeClaim::of(object), &mut usage);
    } else if BuiltIn::RESOURCE_CLAIMS.is(resource) {
        of_devices(ResourceClaim::of(object), &mut usage);
    }
    usage
}

fn of_pod(pod: Pod<'_>, usage: &mut Usage) {
    // After its grace period a deleted pod no longer counts, since a lost node never confirms that its pods have
    // terminated.
    let end =
        pod.metadata().deletion_timestamp().opt().zip(pod.metadata().deletion_grace_period_seconds().opt());
    let is_overdue =
        end.is_some_and(|(end, grace)| end.seconds.saturating_add(grace) < Moment::now().seconds);
    if is_overdue || pod.status().phase().is_any(&["Succeeded", "Failed"]) {
        return;
    }
    add(usage, "pods", ONE);
    for (name, amount) in Part::Requests.total_with_overhead(pod.spec()) {
        if BASIC.contains(&name) || name.starts_with("hugepages-") {
            add(usage, name, amount);
        }
        add(usage, format!("requests.{name}"), amount);
    }
    for (name, amount) in Part::Limits.total_with_overhead(pod.spec()) {
        if BASIC.contains(&name) {
            add(usage, format!("limits.{name}"), amount);
        }
    }
}

fn of_service(service: Service<'_>, usage: &mut Usage) {
    let spec = service.spec();
    let is_balancer = spec.r#type() == "LoadBalancer";
    if is_balancer {
        add(usage, "services.loadbalancers", ONE);
    }
    if is_balancer || spec.r#type() == "NodePort" {
        let allocates = !is_balancer || spec.allocate_load_balancer_node_ports().opt() != Some(false);
        let ports = spec.ports().iter().filter(|port| allocates || port.node_port().is_set());
        add(usage, "services.nodeports", ports.map(|_| ONE).sum());
    }
}

fn of_volume_claim(claim: PersistentVolumeClaim<'_>, usage: &mut Usage) {
    // A volume that has grown keeps its size, even if less is requested later.
    let sizes = [claim.spec().resources().requests(), claim.status().allocated_resources()]
        .map(|own| own.get("storage").get());
    let size = (sizes[0].max(sizes[1]).max(0) + ONE - 1) / ONE * ONE;
    add(usage, "requests.storage", size);
    let class = crate::pods::storage_class(claim);
    if !class.is_empty() {
        add(usage, format!("{class}{OF_STORAGE_CLASS}requests.storage"), size);
        add(usage, format!("{class}{OF_STORAGE_CLASS}persistentvolumeclaims"), ONE);
    }
}

/// Counts the devices that a claim can get, per class. If a request lists alternatives, the largest one in each class
/// counts.
fn of_devices(claim: ResourceClaim<'_>, usage: &mut Usage) {
    for request in claim.spec().devices().requests() {
        let exactly = request
            .exactly()
            .given()
            .map(|own| (own.device_class_name(), own.allocation_mode(), own.count()));
        let choices = request
            .first_available()
            .iter()
            .map(|own| (own.device_class_name(), own.allocation_mode(), own.count()));
        let mut max = BTreeMap::<&str, i64>::new();
        for (class, mode, count) in choices.chain(exactly) {
            let known = max.entry(class.get()).or_default();
            *known = (*known).max(if mode == "All" { ALL_DEVICES } else { count.opt().unwrap_or(1) });
        }
        for (class, count) in max {
            add(usage, format!("{class}{DEVICES}"), i128::from(count) * ONE);
            add(usage, format!("{DEVICES_AS_RESOURCE}{class}"), i128::from(count) * ONE);
        }
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;
    use crate::testing::resource;

    fn used(group: &str, plural: &str, object: &Value) -> String {
        let usage = usage(resource(group, plural), object);
        assert!(
            usage
                .keys()
                .all(|name| counts(name, resource(group, plural)) && !counts(name, resource("", "secrets"))),
            "{usage:?}"
        );
        usage
            .iter()
            .map(|(name, amount)| format!("{name}={}", crate::pods::shown(name, *amount)))
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[test]
    fn pods_count_until_they_end() {
        let mut pod = json!({"spec": {"containers": [{"resources": {"requests": {"cpu": "500m"}, "limits": {"memory": "1Gi", "a.b/gpu": "1"}}}]}});
        assert_eq!(
            used("", "pods", &pod),
            "count/pods=1 cpu=500m limits.memory=1Gi pods=1 requests.cpu=500m"
        );
        pod["status"] = json!({"phase": "Succeeded"});
        assert_eq!(used("", "pods", &pod), "count/pods=1");
        pod["status"]["phase"] = "Running".into();
        pod["metadata"] =
            json!({"deletionTimestamp": "2020-01-01T00:00:00Z", "deletionGracePeriodSeconds": 30});
        assert_eq!(used("", "pods", &pod), "count/pods=1");
    }

    #[test]
    fn ports_volumes_and_devices_are_counted() {
        let service = json!({"spec": {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": false, "ports": [{}, {"nodePort": 30000}]}});
        assert_eq!(
            used("", "services", &service),
            "count/services=1 services=1 services.loadbalancers=1 services.nodeports=1"
        );
        let claim =
            json!({"spec": {"storageClassName": "fast", "resources": {"requests": {"storage": "2G"}}}});
        assert!(
            used("", "persistentvolumeclaims", &claim)
                .contains(" fast.storageclass.storage.k8s.io/requests.storage=2G ")
        );
        let gold = |count: i64| json!({"deviceClassName": "gold", "count": count});
        let requests = json!([{"exactly": gold(2)}, {"firstAvailable": [gold(1), gold(3), {"deviceClassName": "tin", "allocationMode": "All"}]}]);
        let devices =
            used("resource.k8s.io", "resourceclaims", &json!({"spec": {"devices": {"requests": requests}}}));
        assert!(
            devices.contains(&format!("gold{DEVICES}=5")) && devices.contains(&format!("tin{DEVICES}=32")),
            "{devices}"
        );
    }
}
