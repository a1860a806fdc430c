//! Changes of a service's type.

use serde_json::{Value, json};

use super::is_outside;
use kube_model::object::{at, list, remove, set, text};

/// Types of services, and the fields of `spec` that only these types have.
const OF_TYPES: [(&[&str], &[&str]); 2] = [
    (
        &["ClusterIP", "NodePort", "LoadBalancer"],
        &["clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"],
    ),
    (&["LoadBalancer"], &["allocateLoadBalancerNodePorts", "loadBalancerClass"]),
];

/// If the type of the service changes, removes the fields that only the old type has. Fields that the client has
/// changed stay, and are then refused.
pub(super) fn drop_others(service: &mut Value, old: &Value) {
    if is_outside(old) && !is_outside(service) {
        drop_same(service, old, "spec.externalTrafficPolicy");
    }
    let kind = text(service, "spec.type").to_owned();
    if kind == text(old, "spec.type") {
        return;
    }
    for (_, parts) in OF_TYPES.iter().filter(|(kinds, _)| !kinds.contains(&kind.as_str())) {
        parts.iter().for_each(|part| drop_same(service, old, &format!("spec.{part}")));
    }
    if kind != "LoadBalancer" {
        // Clients would still use the addresses of the old load balancer.
        set(service, "status.loadBalancer", json!({}));
    }
    if !matches!(kind.as_str(), "NodePort" | "LoadBalancer") {
        let before: Vec<&Value> = list(old, "spec.ports").iter().map(|port| &port["nodePort"]).collect();
        for port in service["spec"]["ports"].as_array_mut().into_iter().flatten() {
            if before.contains(&&port["nodePort"]) {
                remove(port, "nodePort");
            }
        }
    }
}

fn drop_same(service: &mut Value, old: &Value, path: &str) {
    if at(service, path) == at(old, path) {
        remove(service, path);
    }
}

#[cfg(test)]
mod tests {
    use super::{super::prepare, *};

    #[test]
    fn a_new_type_drops_fields_of_the_old_one() {
        let old = json!({"spec": {"type": "NodePort", "clusterIP": "10.0.0.5", "clusterIPs": ["10.0.0.5"],
            "externalTrafficPolicy": "Cluster", "ports": [{"port": 80, "targetPort": 80, "nodePort": 30080}]}});
        let changed = |kind: &str| {
            let mut service = old.clone();
            service["spec"]["type"] = kind.into();
            prepare(&mut service, Some(&old));
            service["spec"].take()
        };
        let inner = changed("ClusterIP");
        assert_eq!(inner["ports"], json!([{"port": 80, "targetPort": 80}]));
        assert_eq!(
            (&inner["clusterIP"], &inner["externalTrafficPolicy"]),
            (&json!("10.0.0.5"), &Value::Null)
        );
        assert!(changed("ExternalName").get("clusterIP").is_none());
        assert_eq!(changed("LoadBalancer")["ports"], old["spec"]["ports"]);
    }

    #[test]
    fn addresses_of_a_former_load_balancer_are_dropped() {
        let status = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}});
        let old = json!({"spec": {"type": "LoadBalancer"}, "status": status});
        let mut service = old.clone();
        prepare(&mut service, Some(&old));
        assert_eq!(service["status"], status);
        service["spec"]["type"] = "ClusterIP".into();
        prepare(&mut service, Some(&old));
        assert_eq!(service["status"], json!({"loadBalancer": {}}));
    }

    #[test]
    fn services_with_external_addresses_have_a_traffic_policy() {
        let mut old = json!({"spec": {"type": "ClusterIP", "externalIPs": ["192.0.2.1"]}});
        prepare(&mut old, None);
        assert_eq!(old["spec"]["externalTrafficPolicy"], "Cluster");
        let mut service = old.clone();
        remove(&mut service, "spec.externalIPs");
        prepare(&mut service, Some(&old));
        assert!(service["spec"].get("externalTrafficPolicy").is_none());
    }
}
