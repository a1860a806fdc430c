//! Cells of services, endpoints and ingresses.

use kube_json::Value;

use super::{Function, NONE, joined, shown};
use kube_model::object::{at, list, number, text};

/// Maximum number of endpoints that are shown. The rest are only counted.
const SHOWN_MAX: usize = 3;

pub(super) fn function(name: &str) -> Option<Function> {
    Some(match name {
        "serviceAddress" => |service, _| {
            let first = list(service, "spec.clusterIPs").first().map(shown);
            let address = first.unwrap_or_else(|| text(service, "spec.clusterIP").to_owned());
            if address.is_empty() { NONE.into() } else { address.into() }
        },
        "serviceExternal" => |service, _| service_external(service),
        "servicePorts" => |service, _| {
            let port = |port: &Value| {
                let number = number(port, "port").unwrap_or_default();
                let protocol = text(port, "protocol");
                match port["nodePort"].as_i64().filter(|port| *port > 0) {
                    Some(node) => format!("{number}:{node}/{protocol}"),
                    None => format!("{number}/{protocol}"),
                }
            };
            joined(list(service, "spec.ports").iter().map(port).collect())
        },
        "endpoints" => |endpoints, _| {
            let subsets = list(endpoints, "subsets").iter();
            let all = subsets.flat_map(|subset| {
                let addresses = list(subset, "addresses");
                let ports = list(subset, "ports");
                let with_port = addresses.iter().flat_map(move |address| {
                    ports.iter().map(|port| format!("{}:{}", text(address, "ip"), shown(&port["port"])))
                });
                let alone = addresses
                    .iter()
                    .filter(|_| ports.is_empty())
                    .map(|address| text(address, "ip").to_owned());
                with_port.chain(alone)
            });
            few(all.collect())
        },
        "sliceEndpoints" => |slice, _| {
            let endpoints = list(slice, "endpoints").iter();
            few(endpoints.flat_map(|endpoint| list(endpoint, "addresses")).map(shown).collect())
        },
        "slicePorts" => |slice, _| match list(slice, "ports") {
            [] => "<unset>".into(),
            ports => few(ports.iter().map(|port| at(port, "port").map_or("*".to_owned(), shown)).collect()),
        },
        "ingressHosts" => |ingress, _| {
            let hosts: Vec<String> = list(ingress, "spec.rules")
                .iter()
                .map(|rule| text(rule, "host").to_owned())
                .filter(|host| !host.is_empty())
                .collect();
            if hosts.is_empty() { "*".into() } else { few(hosts) }
        },
        "ingressAddress" => |ingress, _| addresses(ingress).join(",").into(),
        "ingressPorts" => {
            |ingress, _| if list(ingress, "spec.tls").is_empty() { "80".into() } else { "80, 443".into() }
        }
        "classParameters" => |class, _| {
            let Some(parameters) = at(class, "spec.parameters") else { return NONE.into() };
            let group = Some(text(parameters, "apiGroup")).filter(|group| !group.is_empty());
            let kind = text(parameters, "kind");
            format!(
                "{kind}{}/{}",
                group.map(|group| format!(".{group}")).unwrap_or_default(),
                text(parameters, "name")
            )
            .into()
        },
        "parentReference" => |address, _| {
            let part = |name| text(address, &format!("spec.parentRef.{name}"));
            let parts = [part("resource"), part("group"), part("namespace"), part("name")];
            let [resource, group, namespace, name] = parts;
            let resource = if group.is_empty() { resource.to_owned() } else { format!("{resource}.{group}") };
            let names = [resource.as_str(), namespace, name];
            names.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/").into()
        },
        _ => return None,
    })
}

fn few(mut texts: Vec<String>) -> Value {
    let more = texts.len().saturating_sub(SHOWN_MAX);
    texts.truncate(SHOWN_MAX);
    match (texts.is_empty(), more) {
        (true, _) => NONE.into(),
        (false, 0) => texts.join(",").into(),
        (false, more) => format!("{} + {more} more...", texts.join(",")).into(),
    }
}

/// The addresses that a load balancer has assigned.
fn addresses(object: &Value) -> Vec<String> {
    let entries = list(object, "status.loadBalancer.ingress").iter();
    let name = |entry: &Value| match text(entry, "ip") {
        "" => text(entry, "hostname").to_owned(),
        address => address.to_owned(),
    };
    entries.map(name).filter(|name| !name.is_empty()).collect()
}

fn service_external(service: &Value) -> Value {
    let given: Vec<String> = list(service, "spec.externalIPs").iter().map(shown).collect();
    match text(service, "spec.type") {
        "ExternalName" => text(service, "spec.externalName").into(),
        "LoadBalancer" => match [addresses(service), given].concat() {
            none if none.is_empty() => "<pending>".into(),
            all => all.join(",").into(),
        },
        _ => joined(given),
    }
}
