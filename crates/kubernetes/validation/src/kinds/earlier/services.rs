//! Services. `engine::addresses` allocates their addresses.

mod types;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Kind, containers::check_target, one_of};
use kube_model::{
    names,
    names::Format,
    object::{at, copy, list, number, set, text},
    status::Cause,
};

pub(super) const KIND: Kind = Kind { prepare, check, ..Kind::PLAIN };

fn prepare(service: &mut Value, old: Option<&Value>) {
    if let Some(old) = old {
        types::drop_others(service, old);
    }
    for port in service["spec"]["ports"].as_array_mut().into_iter().flatten() {
        // The target port defaults to the port of the service.
        let unset = at(port, "targetPort").is_none_or(|target| *target == json!(0) || *target == json!(""));
        if unset {
            let same = port["port"].clone();
            set(port, "targetPort", same);
        }
    }
    if let Some(old) = old
        && text(service, "spec.clusterIP").is_empty()
        && text(service, "spec.type") != "ExternalName"
    {
        copy(old, service, "spec.clusterIP");
        copy(old, service, "spec.clusterIPs");
    }
    if text(service, "spec.type") != "ExternalName" {
        let defaults = [("spec.ipFamilyPolicy", json!("SingleStack")), ("spec.ipFamilies", json!(["IPv4"]))];
        for (path, value) in defaults {
            if at(service, path).is_none() {
                set(service, path, value);
            }
        }
        if is_outside(service) && text(service, "spec.externalTrafficPolicy").is_empty() {
            set(service, "spec.externalTrafficPolicy", "Cluster");
        }
        if text(service, "spec.type") == "LoadBalancer"
            && at(service, "spec.allocateLoadBalancerNodePorts").is_none()
        {
            set(service, "spec.allocateLoadBalancerNodePorts", true);
        }
    }
}

/// Whether clients outside the cluster can reach the service.
fn is_outside(service: &Value) -> bool {
    match text(service, "spec.type") {
        "NodePort" | "LoadBalancer" => true,
        "ClusterIP" => !list(service, "spec.externalIPs").is_empty(),
        _ => false,
    }
}

fn check(service: &Value, old: Option<&Value>, causes: &mut Vec<Cause>) {
    let (ports, kind) = (list(service, "spec.ports"), text(service, "spec.type"));
    let address = text(service, "spec.clusterIP");
    if ports.is_empty() && address != "None" && kind != "ExternalName" {
        causes.push(Cause::required("spec.ports", ""));
    }
    if matches!(kind, "LoadBalancer" | "NodePort") && address == "None" {
        let why = format!("may not be set to 'None' for {kind} services");
        causes.push(Cause::invalid("spec.clusterIPs[0]", &address.into(), &why));
    }
    if kind == "ExternalName" {
        check_external_name(service, causes);
    }
    let mut names = BTreeSet::new();
    for (index, port) in ports.iter().enumerate() {
        check_port(port, &format!("spec.ports[{index}]"), ports.len() > 1, &mut names, causes);
    }
    one_of(&service["spec"], "sessionAffinity", "spec", &["ClientIP", "None"], causes);
    let before = old.map(|old| text(old, "spec.clusterIP")).filter(|address| !address.is_empty());
    if before.is_some_and(|before| kind != "ExternalName" && address != before) {
        causes.push(Cause::invalid("spec.clusterIPs[0]", &json!([address]), "may not change once set"));
    }
    one_of(
        &service["spec"],
        "type",
        "spec",
        &["ClusterIP", "ExternalName", "LoadBalancer", "NodePort"],
        causes,
    );
    let mut seen = BTreeSet::new();
    for (index, port) in ports.iter().enumerate() {
        if kind == "ClusterIP" && number(port, "nodePort").is_some_and(|port| port != 0) {
            let why = "may not be used when `type` is 'ClusterIP'";
            causes.push(Cause::forbidden(format!("spec.ports[{index}].nodePort"), why));
        }
        if !seen.insert((text(port, "protocol"), number(port, "port"))) {
            let value = json!({"protocol": port["protocol"], "port": port["port"]});
            causes.push(Cause::duplicate(format!("spec.ports[{index}]"), &value));
        }
    }
    let policy = text(service, "spec.externalTrafficPolicy");
    if is_outside(service) {
        one_of(&service["spec"], "externalTrafficPolicy", "spec", &["Cluster", "Local"], causes);
    } else if !policy.is_empty() {
        let why = "may only be set for externally-accessible services";
        causes.push(Cause::invalid("spec.externalTrafficPolicy", &policy.into(), why));
    }
    one_of(&service["spec"], "internalTrafficPolicy", "spec", &["Cluster", "Local"], causes);
}

fn check_external_name(service: &Value, causes: &mut Vec<Cause>) {
    for part in ["clusterIPs", "ipFamilies", "ipFamilyPolicy"] {
        let path = format!("spec.{part}");
        if at(service, &path).is_some_and(|value| !value.is_null() && *value != json!([])) {
            causes.push(Cause::forbidden(path, "may not be set for ExternalName services"));
        }
    }
    let name = text(service, "spec.externalName");
    match name.strip_suffix('.').unwrap_or(name) {
        "" => causes.push(Cause::required("spec.externalName", "")),
        name => {
            let why = names::problem(Format::DnsSubdomain, name);
            causes.extend(why.map(|why| Cause::invalid("spec.externalName", &name.into(), &why)));
        }
    }
}

/// Validates a port. `is_named` is true if there are several ports, which then need names. `names` are the names of the
/// previous ports.
fn check_port<'a>(
    port: &'a Value,
    path: &str,
    is_named: bool,
    names: &mut BTreeSet<&'a str>,
    causes: &mut Vec<Cause>,
) {
    match text(port, "name") {
        "" if is_named => causes.push(Cause::required(format!("{path}.name"), "")),
        "" => {}
        name => {
            let why = names::problem(Format::DnsLabel, name);
            causes.extend(why.map(|why| Cause::invalid(format!("{path}.name"), &name.into(), &why)));
            if !names.insert(name) {
                causes.push(Cause::duplicate(format!("{path}.name"), &name.into()));
            }
        }
    }
    let number = number(port, "port").unwrap_or_default();
    check_target(&number.into(), &format!("{path}.port"), causes);
    one_of(port, "protocol", path, &["SCTP", "TCP", "UDP"], causes);
    if let Some(target) = at(port, "targetPort") {
        check_target(target, &format!("{path}.targetPort"), causes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_are_validated() {
        let fields = |spec: Value| {
            let mut causes = Vec::new();
            check(&json!({ "spec": spec }), None, &mut causes);
            causes.into_iter().map(|cause| cause.field).collect::<Vec<_>>()
        };
        let port = json!({"port": 80, "protocol": "TCP", "targetPort": "web"});
        assert!(fields(json!({"type": "ClusterIP", "ports": [port]})).is_empty());
        assert!(fields(json!({"type": "ExternalName", "externalName": "far.example."})).is_empty());
        assert_eq!(fields(json!({"type": "ClusterIP"})), ["spec.ports"]);
        assert_eq!(
            fields(
                json!({"type": "x", "sessionAffinity": "x", "ports": [{"port": 0, "targetPort": 70000, "protocol": "x"}]})
            ),
            [
                "spec.ports[0].port",
                "spec.ports[0].protocol",
                "spec.ports[0].targetPort",
                "spec.sessionAffinity",
                "spec.type"
            ]
        );
        assert_eq!(
            fields(json!({"type": "ClusterIP", "externalTrafficPolicy": "Local", "ports": [
                {"name": "a", "port": 80, "nodePort": 30000}, {"name": "a", "port": 80}]})),
            ["spec.ports[1].name", "spec.ports[0].nodePort", "spec.ports[1]", "spec.externalTrafficPolicy"]
        );
        assert_eq!(
            fields(json!({"type": "ExternalName", "clusterIPs": ["10.0.0.1"]})),
            ["spec.clusterIPs", "spec.externalName"]
        );
    }
}
