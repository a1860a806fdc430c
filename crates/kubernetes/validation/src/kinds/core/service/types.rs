//! The fields that each service type has, and the fields that are dropped when the type changes.

use std::collections::BTreeSet;

use kube_model::api::core_v1::{ServiceMut, ServiceSpec};

/// Whether the service is only another name for a host, without an address of its own.
pub fn is_external_name(spec: ServiceSpec<'_>) -> bool {
    spec.r#type() == "ExternalName"
}

pub(super) fn is_balanced(spec: ServiceSpec<'_>) -> bool {
    spec.r#type() == "LoadBalancer"
}

/// Whether the service wants no cluster IP.
pub fn is_headless(spec: ServiceSpec<'_>) -> bool {
    spec.cluster_ips().len() == 1 && spec.cluster_ips().first() == "None"
}

/// Whether clients outside of the cluster can reach the service.
pub(super) fn is_external(spec: ServiceSpec<'_>) -> bool {
    has_node_ports(spec) || (spec.r#type() == "ClusterIP" && spec.external_ips().is_set())
}

/// Whether the node ports that the service names are reserved for it.
pub fn has_node_ports(spec: ServiceSpec<'_>) -> bool {
    spec.r#type().is_any(&["NodePort", "LoadBalancer"])
}

/// Whether a port that names no node port gets one.
pub fn allocates_node_ports(spec: ServiceSpec<'_>) -> bool {
    has_node_ports(spec)
        && !(is_balanced(spec) && spec.allocate_load_balancer_node_ports().opt() == Some(false))
}

/// Whether the service has a node port on which its load balancer asks if a node has endpoints.
pub fn has_health_check(spec: ServiceSpec<'_>) -> bool {
    is_balanced(spec) && spec.external_traffic_policy() == "Local"
}

/// Removes the fields that the server filled in for the previous type, so that a client only needs to change `type`. A
/// field that the client also changed is kept, and then refused.
pub(super) fn drop_fields_of_former_type(mut service: ServiceMut<'_>, old: ServiceSpec<'_>) {
    let mut spec = service.spec();
    if !is_external_name(old) && is_external_name(spec.read()) {
        if spec.read().cluster_ip().same(old.cluster_ip())
            && spec.read().cluster_ips().same(old.cluster_ips())
        {
            spec.cluster_ip().clear();
            spec.cluster_ips().clear();
        }
        if spec.read().ip_families().same(old.ip_families()) {
            spec.ip_families().clear();
        }
        if spec.read().ip_family_policy().same(old.ip_family_policy()) {
            spec.ip_family_policy().clear();
        }
        if spec.read().internal_traffic_policy().same(old.internal_traffic_policy()) {
            spec.internal_traffic_policy().clear();
        }
    }
    if has_node_ports(old)
        && !has_node_ports(spec.read())
        && node_ports(spec.read()).is_subset(&node_ports(old))
    {
        spec.ports().into_iter().for_each(|mut port| port.node_port().clear());
    }
    let has_same_port = spec.read().health_check_node_port().same(old.health_check_node_port());
    if has_health_check(old) && !has_health_check(spec.read()) && has_same_port {
        spec.health_check_node_port().clear();
    }
    let has_same_policy = spec.read().external_traffic_policy().same(old.external_traffic_policy());
    if is_external(old) && !is_external(spec.read()) && has_same_policy {
        spec.external_traffic_policy().clear();
    }
    if is_balanced(spec.read()) {
        return;
    }
    if is_balanced(old) {
        if spec.read().allocate_load_balancer_node_ports().same(old.allocate_load_balancer_node_ports()) {
            spec.allocate_load_balancer_node_ports().clear();
        }
        if spec.read().load_balancer_class().same(old.load_balancer_class()) {
            spec.load_balancer_class().clear();
        }
    }
    // Otherwise clients would keep using the addresses of the former load balancer.
    service.status().load_balancer().ingress().clear();
}

/// The node ports of `ports`.
pub fn node_ports(spec: ServiceSpec<'_>) -> BTreeSet<i64> {
    spec.ports().iter().filter_map(|port| port.node_port().opt()).collect()
}
