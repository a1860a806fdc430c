//! Validates the containers of a pod, except for their names and images.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{
    one_of,
    pods::check_mounts,
    strategies::{NEGATIVE, not_negative},
};
use kube_model::{
    names,
    object::{at, list, number, text},
    quantity::billionths,
    status::Cause,
};

const PROTOCOLS: [&str; 3] = ["SCTP", "TCP", "UDP"];
const NOT_A_PORT: &str = "must be between 1 and 65535, inclusive";
const PORT_NAME_MAX: usize = 15;
/// Sources for the value of an environment variable.
const SOURCES: [&str; 5] = ["fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef"];
/// Types of probes.
const HANDLERS: [&str; 4] = ["exec", "httpGet", "tcpSocket", "grpc"];
/// Resources for which a limit can be higher than the request.
const SHARED: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];

/// Validates a container. `volumes` are the names of the pod's volumes.
pub(super) fn check(volumes: &BTreeSet<&str>, container: &Value, path: &str, causes: &mut Vec<Cause>) {
    let mut names = BTreeSet::new();
    for (index, port) in list(container, "ports").iter().enumerate() {
        check_port(port, &format!("{path}.ports[{index}]"), &mut names, causes);
    }
    for (index, variable) in list(container, "env").iter().enumerate() {
        check_variable(variable, &format!("{path}.env[{index}]"), causes);
    }
    check_mounts(volumes, container, path, causes);
    one_of(container, "imagePullPolicy", path, &["Always", "IfNotPresent", "Never"], causes);
    check_resources(container, &format!("{path}.resources"), causes);
    for part in ["livenessProbe", "readinessProbe", "startupProbe"] {
        if let Some(probe) = at(container, part).filter(|probe| !probe.is_null()) {
            check_probe(probe, &format!("{path}.{part}"), causes);
        }
    }
}

fn is_port(port: i64) -> bool {
    (1..=65535).contains(&port)
}

/// Describes what is wrong with the name of a port.
fn port_name(name: &str) -> Vec<String> {
    let inner = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let rules = [
        (name.len() <= PORT_NAME_MAX, "must be no more than 15 characters"),
        (
            !name.is_empty() && name.bytes().all(inner),
            "must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)",
        ),
        (name.bytes().any(|byte| byte.is_ascii_lowercase()), "must contain at least one letter (a-z)"),
        (!name.contains("--"), "must not contain consecutive hyphens"),
        (!name.starts_with('-') && !name.ends_with('-'), "must not begin or end with a hyphen"),
    ];
    rules.into_iter().filter(|(fits, _)| !fits).map(|(_, why)| why.to_owned()).collect()
}

/// Validates a port that is specified by its number or name.
pub(super) fn check_target(port: &Value, path: &str, causes: &mut Vec<Cause>) {
    match port {
        Value::String(name) => {
            causes.extend(port_name(name).iter().map(|why| Cause::invalid(path, port, why)));
        }
        _ if port.as_i64().is_some_and(is_port) => {}
        _ => causes.push(Cause::invalid(path, &json!(port.as_i64().unwrap_or_default()), NOT_A_PORT)),
    }
}

fn check_port<'c>(port: &'c Value, path: &str, names: &mut BTreeSet<&'c str>, causes: &mut Vec<Cause>) {
    let name = text(port, "name");
    let problems = if name.is_empty() { Vec::new() } else { port_name(name) };
    let is_good = problems.is_empty();
    causes.extend(problems.iter().map(|why| Cause::invalid(format!("{path}.name"), &name.into(), why)));
    if is_good && !name.is_empty() && !names.insert(name) {
        causes.push(Cause::duplicate(format!("{path}.name"), &name.into()));
    }
    for part in ["containerPort", "hostPort"] {
        let path = format!("{path}.{part}");
        match number(port, part).unwrap_or_default() {
            0 if part == "containerPort" => causes.push(Cause::required(path, "")),
            0 => {}
            port if !is_port(port) => causes.push(Cause::invalid(path, &port.into(), NOT_A_PORT)),
            _ => {}
        }
    }
    one_of(port, "protocol", path, &PROTOCOLS, causes);
}

fn check_variable(variable: &Value, path: &str, causes: &mut Vec<Cause>) {
    let name = text(variable, "name");
    if name.is_empty() {
        causes.push(Cause::required(format!("{path}.name"), ""));
    } else if !name.bytes().all(|byte| matches!(byte, b' '..=b'~') && byte != b'=') {
        let why = "a valid environment variable name must consist only of printable ASCII characters other than '='";
        causes.push(Cause::invalid(format!("{path}.name"), &name.into(), why));
    }
    let Some(source) = at(variable, "valueFrom").filter(|source| !source.is_null()) else { return };
    let given = SOURCES.iter().filter(|part| at(source, part).is_some()).count();
    let why = match given {
        0 => {
            "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`"
        }
        _ if !text(variable, "value").is_empty() => "may not be specified when `value` is not empty",
        1 => return,
        _ => "may not have more than one field specified at a time",
    };
    causes.push(Cause::invalid(format!("{path}.valueFrom"), &"".into(), why));
}

/// Validates the `resources` of a container, or of a pod as a whole.
pub(super) fn check_resources(container: &Value, path: &str, causes: &mut Vec<Cause>) {
    let amounts = |part: &str| at(container, &format!("resources.{part}")).and_then(Value::as_object);
    let limits = amounts("limits");
    for part in ["limits", "requests"] {
        for (name, value) in amounts(part).into_iter().flatten() {
            let here = format!("{path}.{part}[{name}]");
            check_resource_name(name, &here, causes);
            let amount = value.as_str().and_then(billionths).unwrap_or_default();
            if amount < 0 {
                causes.push(Cause::invalid(here, value, NEGATIVE));
            }
            if part == "limits" {
                continue;
            }
            let is_shared = SHARED.contains(&name.as_str());
            let limit = limits.and_then(|limits| limits.get(name)).and_then(Value::as_str);
            let Some((limit, most)) = limit.and_then(|limit| Some((limit, billionths(limit)?))) else {
                if !is_shared {
                    let why = "Limit must be set for non overcommitable resources";
                    causes.push(Cause::required(format!("{path}.limits"), why));
                }
                continue;
            };
            let relation = match is_shared {
                false if amount != most => "equal to",
                true if amount > most => "less than or equal to",
                _ => continue,
            };
            let why = format!("must be {relation} {name} limit of {limit}");
            causes.push(Cause::invalid(format!("{path}.requests"), value, &why));
        }
    }
}

fn check_resource_name(name: &str, path: &str, causes: &mut Vec<Cause>) {
    if let Some(why) = names::problem(names::Format::QualifiedName, name) {
        causes.push(Cause::invalid(path, &name.into(), &why));
    } else if !name.contains('/') && !SHARED.contains(&name) && !name.starts_with("hugepages-") {
        for why in [
            "must be a standard resource type or fully qualified",
            "must be a standard resource for containers",
        ] {
            causes.push(Cause::invalid(path, &name.into(), why));
        }
    }
}

fn check_probe(probe: &Value, path: &str, causes: &mut Vec<Cause>) {
    let mut handlers = HANDLERS.into_iter().filter_map(|name| Some((name, at(probe, name)?)));
    match handlers.next() {
        None => causes.push(Cause::required(path, "must specify a handler type")),
        Some(("exec", exec)) if list(exec, "command").is_empty() => {
            causes.push(Cause::required(format!("{path}.exec.command"), ""));
        }
        Some(("exec", _)) => {}
        Some((name, handler)) => check_target(&handler["port"], &format!("{path}.{name}.port"), causes),
    }
    for (name, _) in handlers {
        causes.push(Cause::forbidden(format!("{path}.{name}"), "may not specify more than 1 handler type"));
    }
    let counts =
        ["initialDelaySeconds", "timeoutSeconds", "periodSeconds", "successThreshold", "failureThreshold"];
    not_negative(probe, path, &counts, causes);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(container: &Value) -> Vec<String> {
        let mut causes = Vec::new();
        check(&BTreeSet::new(), container, "c", &mut causes);
        causes.into_iter().map(|cause| format!("{}: {}", cause.field, cause.message)).collect()
    }

    #[test]
    fn containers_are_validated() {
        let good = json!({
            "ports": [{"name": "web", "containerPort": 80, "protocol": "TCP"}],
            "env": [{"name": "A b"}, {"name": "B", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
            "resources": {"requests": {"cpu": "100m"}, "limits": {"cpu": "1", "example.com/card": "1"}},
            "livenessProbe": {"httpGet": {"port": "web"}},
        });
        assert!(faults(&good).is_empty());
        let wrong = json!({
            "ports": [{"name": "8080", "containerPort": 70000, "protocol": "tcp"}, {"hostPort": -1}],
            "env": [{"name": "a=b"}, {"valueFrom": {}}],
            "imagePullPolicy": "Sometimes",
            "readinessProbe": {"periodSeconds": -1, "exec": {"command": ["a"]}, "tcpSocket": {"port": 1}},
        });
        assert_eq!(
            faults(&wrong),
            [
                "c.ports[0].name: Invalid value: \"8080\": must contain at least one letter (a-z)",
                "c.ports[0].containerPort: Invalid value: 70000: must be between 1 and 65535, inclusive",
                "c.ports[0].protocol: Unsupported value: \"tcp\": supported values: \"SCTP\", \"TCP\", \"UDP\"",
                "c.ports[1].containerPort: Required value",
                "c.ports[1].hostPort: Invalid value: -1: must be between 1 and 65535, inclusive",
                "c.env[0].name: Invalid value: \"a=b\": a valid environment variable name must consist only of printable ASCII characters other than '='",
                "c.env[1].name: Required value",
                "c.env[1].valueFrom: Invalid value: \"\": must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`",
                "c.imagePullPolicy: Unsupported value: \"Sometimes\": supported values: \"Always\", \"IfNotPresent\", \"Never\"",
                "c.readinessProbe.tcpSocket: Forbidden: may not specify more than 1 handler type",
                "c.readinessProbe.periodSeconds: Invalid value: -1: must be greater than or equal to 0",
            ]
        );
    }

    #[test]
    fn requests_fit_their_limits() {
        let resources =
            |requests: Value, limits: Value| json!({"resources": {"requests": requests, "limits": limits}});
        assert_eq!(
            faults(&resources(json!({"cpu": "2"}), json!({"cpu": "1500m"}))),
            ["c.resources.requests: Invalid value: \"2\": must be less than or equal to cpu limit of 1500m"]
        );
        assert_eq!(
            faults(&resources(json!({"example.com/card": "1"}), json!({}))),
            ["c.resources.limits: Required value: Limit must be set for non overcommitable resources"]
        );
        assert_eq!(faults(&resources(json!({}), json!({"cards": "-1"}))).len(), 3);
    }
}
