//! Ingresses and network policies.

use serde_json::{Value, json};

use super::{Kind, containers::check_target, one_of};
use kube_model::{
    names,
    names::Format,
    object::{at, list, number, set, text},
    status::Cause,
};

const DIRECTIONS: [(&str, &str); 2] = [("ingress", "from"), ("egress", "to")];

pub(super) const POLICIES: Kind = Kind {
    prepare: |policy, _| {
        if list(policy, "spec.policyTypes").is_empty() {
            let out = !list(policy, "spec.egress").is_empty();
            let types = if out { json!(["Ingress", "Egress"]) } else { json!(["Ingress"]) };
            set(policy, "spec.policyTypes", types);
        }
    },
    check: |policy, _, causes| {
        for (direction, peers) in DIRECTIONS {
            for (index, rule) in list(policy, &format!("spec.{direction}")).iter().enumerate() {
                check_rule(rule, &format!("spec.{direction}[{index}]"), peers, causes);
            }
        }
        let known = ["Ingress", "Egress"];
        for (index, given) in list(policy, "spec.policyTypes").iter().enumerate() {
            if !known.iter().any(|known| given == known) {
                causes.push(Cause::unsupported(format!("spec.policyTypes[{index}]"), given, &known));
            }
        }
    },
    ..Kind::PLAIN
};

fn check_rule(rule: &Value, path: &str, peers: &str, causes: &mut Vec<Cause>) {
    for (index, port) in list(rule, "ports").iter().enumerate() {
        let path = format!("{path}.ports[{index}]");
        one_of(port, "protocol", &path, &["TCP", "UDP", "SCTP"], causes);
        if let Some(target) = at(port, "port") {
            check_target(target, &format!("{path}.port"), causes);
        }
        let (first, last) = (number(port, "port"), number(port, "endPort"));
        let why = match (first, last) {
            (_, None) => continue,
            (None, _) if at(port, "port").is_some() => "may not be specified when `port` is non-numeric",
            (None, _) => "may not be specified when `port` is not specified",
            (Some(first), Some(last)) if last < first => "must be greater than or equal to `port`",
            _ => continue,
        };
        causes.push(Cause::invalid(format!("{path}.endPort"), &port["endPort"], why));
    }
    for (index, peer) in list(rule, peers).iter().enumerate() {
        let path = format!("{path}.{peers}[{index}]");
        let given = ["podSelector", "namespaceSelector", "ipBlock"].map(|part| at(peer, part).is_some());
        match given {
            [false, false, false] => causes.push(Cause::required(path, "must specify a peer")),
            [false, false, true] | [_, _, false] => {}
            _ => causes.push(Cause::forbidden(path, "may not specify both ipBlock and another peer")),
        }
    }
}

pub(super) const INGRESSES: Kind = Kind {
    check: |ingress, _, causes| {
        let (rules, backend) = (list(ingress, "spec.rules"), at(ingress, "spec.defaultBackend"));
        if rules.is_empty() && backend.is_none() {
            let why = "either `defaultBackend` or `rules` must be specified";
            causes.push(Cause::invalid("spec", &Value::Null, why));
        }
        if let Some(backend) = backend {
            check_backend(backend, "spec.defaultBackend", causes);
        }
        for (index, rule) in rules.iter().enumerate() {
            let path = format!("spec.rules[{index}]");
            check_host(text(rule, "host"), &format!("{path}.host"), causes);
            let Some(http) = at(rule, "http") else { continue };
            let paths = list(http, "paths");
            if paths.is_empty() {
                causes.push(Cause::required(format!("{path}.http.paths"), ""));
            }
            for (index, way) in paths.iter().enumerate() {
                check_path(way, &format!("{path}.http.paths[{index}]"), causes);
            }
        }
    },
    ..Kind::PLAIN
};

fn check_host(host: &str, path: &str, causes: &mut Vec<Cause>) {
    if host.parse::<std::net::IpAddr>().is_ok() {
        causes.push(Cause::invalid(path, &host.into(), "must be a DNS name, not an IP address"));
    }
    let name = host.strip_prefix("*.").unwrap_or(host);
    let why = names::problem(Format::DnsSubdomain, name).filter(|_| !host.is_empty());
    causes.extend(why.map(|why| Cause::invalid(path, &host.into(), &why)));
}

fn check_path(way: &Value, path: &str, causes: &mut Vec<Cause>) {
    let (kind, given) = (text(way, "pathType"), text(way, "path"));
    if kind.is_empty() {
        return causes.push(Cause::required(format!("{path}.pathType"), "pathType must be specified"));
    }
    one_of(way, "pathType", path, &["Exact", "ImplementationSpecific", "Prefix"], causes);
    let may_be_missing = given.is_empty() && kind == "ImplementationSpecific";
    if !given.starts_with('/') && !may_be_missing {
        causes.push(Cause::invalid(format!("{path}.path"), &given.into(), "must be an absolute path"));
    }
    check_backend(&way["backend"], &format!("{path}.backend"), causes);
}

fn check_backend(backend: &Value, path: &str, causes: &mut Vec<Cause>) {
    let none = json!("");
    let service = match (at(backend, "service"), at(backend, "resource")) {
        (Some(_), Some(_)) => {
            return causes.push(Cause::invalid(path, &none, "cannot set both resource and service backends"));
        }
        (None, None) => {
            return causes.push(Cause::invalid(path, &none, "resource or service backend is required"));
        }
        (None, Some(_)) => return,
        (Some(service), None) => service,
    };
    match text(service, "name") {
        "" => causes.push(Cause::required(format!("{path}.service.name"), "")),
        name => {
            let why = names::problem(Format::DnsLabel, name);
            causes.extend(why.map(|why| Cause::invalid(format!("{path}.service.name"), &name.into(), &why)));
        }
    }
    let port = number(service, "port.number").filter(|port| *port != 0);
    match (text(service, "port.name"), port) {
        ("", None) => causes.push(Cause::required(path, "port name or number is required")),
        ("", Some(port)) => check_target(&port.into(), &format!("{path}.service.port.number"), causes),
        (name, None) => check_target(&name.into(), &format!("{path}.service.port.name"), causes),
        _ => causes.push(Cause::invalid(path, &none, "cannot set both port name & port number")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(kind: Kind, spec: Value) -> Vec<String> {
        let mut causes = Vec::new();
        (kind.check)(&json!({ "spec": spec }), None, &mut causes);
        causes.into_iter().map(|cause| cause.field).collect()
    }

    #[test]
    fn policies_are_validated() {
        let good = json!({"policyTypes": ["Egress"], "egress": [{"ports": [{"port": 80, "endPort": 90}], "to": [{"podSelector": {}}]}]});
        assert!(fields(POLICIES, good).is_empty());
        let wrong = json!({"policyTypes": ["x"], "ingress": [{"ports": [{"port": 0, "endPort": -1}], "from": [{}, {"ipBlock": {}, "podSelector": {}}]}]});
        assert_eq!(
            fields(POLICIES, wrong),
            [
                "spec.ingress[0].ports[0].port",
                "spec.ingress[0].ports[0].endPort",
                "spec.ingress[0].from[0]",
                "spec.ingress[0].from[1]",
                "spec.policyTypes[0]"
            ]
        );
    }

    #[test]
    fn ingresses_are_validated() {
        let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
        let rule = |host: &str, path: &str, backend: &Value| {
            let way = json!({"path": path, "pathType": "Prefix", "backend": backend});
            json!({"rules": [{"host": host, "http": {"paths": [way]}}]})
        };
        assert!(fields(INGRESSES, rule("*.a.example", "/", &backend)).is_empty());
        assert!(fields(INGRESSES, json!({ "defaultBackend": backend })).is_empty());
        assert_eq!(fields(INGRESSES, json!({})), ["spec"]);
        assert_eq!(
            fields(INGRESSES, rule("A", "x", &json!({"service": {"name": "web"}}))),
            ["spec.rules[0].host", "spec.rules[0].http.paths[0].path", "spec.rules[0].http.paths[0].backend"]
        );
    }
}
