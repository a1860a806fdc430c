//! The ports of a service.

use std::collections::{BTreeMap, BTreeSet};

use kube_model::api::core_v1::{ServiceSpec, ServiceSpecMut};

use super::types::{allocates_node_ports, has_health_check, node_ports};
use crate::prelude::*;

pub(super) fn validate_each(spec: ServiceSpec<'_>, e: &mut Errors) {
    let mut names = BTreeSet::new();
    for port in spec.ports() {
        let name = port.name();
        if name.is_set() || spec.ports().len() > 1 {
            e.check(name).required().format(Format::DnsLabel);
        }
        if name.is_set() && !names.insert(name.get()) {
            e.duplicate(name);
        }
        e.check(port.port()).port();
        e.check(port.protocol()).required().one_of(&["SCTP", "TCP", "UDP"]);
        e.check(port.target_port()).port_or_name();
        e.check(port.app_protocol()).format(Format::QualifiedName);
    }
}

/// A port number may occur only once per protocol. The same applies to node ports.
pub(super) fn validate_together(spec: ServiceSpec<'_>, e: &mut Errors) {
    let mut seen = BTreeSet::new();
    for port in spec.ports().iter().filter(|port| port.node_port().is_set()) {
        if spec.r#type() == "ClusterIP" {
            e.forbidden(port.node_port(), "may not be used when `type` is 'ClusterIP'");
        }
        if !seen.insert((port.protocol().get(), port.node_port().get())) {
            e.duplicate(port.node_port());
        }
    }
    seen.clear();
    for port in spec.ports() {
        let protocol = port.protocol().json();
        let number = port.port().get();
        if !seen.insert((port.protocol().get(), number)) {
            let key = format!(
                r#"{{"Name":"","Protocol":{protocol},"AppProtocol":null,"Port":{number},"TargetPort":0,"NodePort":0}}"#
            );
            e.duplicate_shown(port, &key, "");
        }
    }
}

/// An update that omits node ports keeps them. They are matched by port name.
pub(super) fn keep_allocated(mut spec: ServiceSpecMut<'_>, old: ServiceSpec<'_>) {
    if allocates_node_ports(old) && allocates_node_ports(spec.read()) {
        let named = node_ports(spec.read());
        let before: BTreeMap<&str, i64> =
            old.ports().iter().map(|port| (port.name().get(), port.node_port().get())).collect();
        for mut port in spec.ports() {
            if let Some(number) =
                before.get(port.read().name().get()).filter(|number| !named.contains(number))
            {
                port.node_port().set_default(*number);
            }
        }
    }
    if has_health_check(old) && has_health_check(spec.read()) {
        spec.health_check_node_port().set_default(old.health_check_node_port().get());
    }
}
