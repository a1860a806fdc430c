//! Finds where a request for a log, a terminal, a port or a proxy goes: to a kubelet, or to a pod.

use std::{net::IpAddr, sync::Arc};

use golang::quote;
use kube_access::{
    Cluster,
    outbound::{Client, Socket, Tls},
};
use kube_json::Value;
use kube_model::{
    api::{
        core_v1::{Node, Pod, Service},
        discovery_v1::EndpointSlice,
    },
    query,
    request::{Target, Verb},
    status::{Named, Result, Status},
    view::View,
};

use super::{Call, admission, kubelet_options};
use crate::proxy::{Backend, escaped};

const PASSED_ON: [&str; 5] = ["attach", "exec", "log", "portforward", "proxy"];
/// The label that assigns an endpoint slice to its service.
const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// Whether another server answers the request.
pub(crate) fn is_passed_on(target: &Target) -> bool {
    target.group.is_empty() && is_long_running(target)
}

/// Whether a request can stay open as long as the client wants. Aggregated servers use the same names for such
/// subresources.
pub(crate) fn is_long_running(target: &Target) -> bool {
    PASSED_ON.contains(&target.subresource.as_str())
}

/// Admits a request, and finds its server. `rest` is the path after `/proxy`, with the query. Returns `None` for a log
/// request if the pod has no node.
pub(crate) async fn backend(call: &Call<'_>, rest: &str) -> Result<Option<Backend>> {
    let subresource = call.target.subresource.as_str();
    // The backend would carry out the request.
    if subresource != "log" && call.query.has("dryRun") {
        return Err(Status::bad_request("dryRun is not supported"));
    }
    let options = kubelet_options::read(call.target, call.query)?;
    // A WebSocket begins with a GET, but read permission must not be enough to run commands.
    if call.target.verb == Verb::Get && !matches!(subresource, "log" | "proxy") {
        call.engine
            .access
            .authorizers
            .authorize(call.user, &Target { verb: Verb::Create, ..call.target.clone() })?;
    }
    // A policy must see the decoded path, which is how the backend will read it.
    admission::connect(call, &query::decode(rest.split('?').next().unwrap_or_default(), false)).await?;
    if subresource == "proxy" {
        return proxied(call, rest).await.map(Some);
    }
    let pod = call.read(&call.target.name).await?.ok_or_else(|| call.not_found())?;
    let pod = Pod::of(&pod);
    let path = kubelet_path(call, pod, &options)?;
    match pod.spec().node_name().opt() {
        Some(node) => {
            let (socket, tls) = kubelet(call, &read(call, "nodes", "", node).await?)?;
            Ok(Some(backend_at(call, socket, Some(tls), path)))
        }
        None if subresource == "log" => Ok(None),
        None => Err(Status::bad_request(format!("pod {} does not have a host assigned", call.target.name))),
    }
}

async fn read(call: &Call<'_>, plural: &str, namespace: &str, name: &str) -> Result<Value> {
    let catalog = call.engine.registry.catalog();
    let resource = catalog.resource("", "v1", plural).ok_or_else(Status::unknown_path)?;
    let found = call.engine.cluster.current(resource, namespace, name, &[]).await?;
    found.ok_or_else(|| Status::not_found(Named { group: "", kind: plural }, name))
}

fn kubelet_path(call: &Call<'_>, pod: Pod<'_>, options: &[(&str, String)]) -> Result<String> {
    let pod_path = format!("{}/{}", escaped(&call.target.namespace), escaped(&call.target.name));
    let path = match call.target.subresource.as_str() {
        "portforward" => format!("/portForward/{pod_path}"),
        "log" => format!("/containerLogs/{pod_path}/{}", container(call, pod)?),
        subresource => format!("/{subresource}/{pod_path}/{}", container(call, pod)?),
    };
    let options: Vec<String> =
        options.iter().map(|(name, value)| format!("{name}={}", escaped(value))).collect();
    Ok(if options.is_empty() { path } else { format!("{path}?{}", options.join("&")) })
}

/// The name of the container that a request is about, escaped.
fn container(call: &Call<'_>, pod: Pod<'_>) -> Result<String> {
    let spec = pod.spec();
    let name = pod.metadata().name();
    let names = spec.init_containers().iter().chain(spec.containers()).map(|own| own.name().get());
    let names: Vec<&str> =
        names.chain(spec.ephemeral_containers().iter().map(|own| own.name().get())).collect();
    match call.query.get("container") {
        Some(wanted) if names.contains(&wanted) => Ok(escaped(wanted)),
        Some(wanted) => Err(Status::bad_request(format!("container {wanted} is not valid for pod {name}"))),
        None if spec.containers().len() == 1 => Ok(escaped(spec.containers().first().name().get())),
        None => Err(Status::bad_request(format!(
            "a container name must be specified for pod {name}, choose one of: [{}]",
            names.join(" ")
        ))),
    }
}

fn backend_at(call: &Call<'_>, socket: Socket, tls: Option<Tls>, path: String) -> Backend {
    let client = Client::new(call.engine.access.outbound.egress.cluster.clone(), tls);
    Backend { sockets: vec![socket], client, path, is_shared: false }
}

fn kubelet(call: &Call<'_>, node: &Value) -> Result<(Socket, Tls)> {
    let settings = &call.engine.settings.kubelets;
    let configs = &call.engine.backends;
    let status = Node::of(node).status();
    let address = settings
        .address_types
        .iter()
        .find_map(|kind| status.addresses().iter().find(|own| own.r#type() == kind.as_str()));
    let host = address.map(|own| own.address().to_string()).ok_or_else(|| {
        let known: Vec<String> =
            status.addresses().iter().map(|own| format!("{{{} {}}}", own.r#type(), own.address())).collect();
        Status::unclassified(format!("no preferred addresses found; known addresses: [{}]", known.join(" ")))
    })?;
    let port = u16::try_from(status.daemon_endpoints().kubelet_endpoint().port().get())
        .ok()
        .filter(|port| *port > 0);
    let is_unchecked = call.target.subresource == "log" && call.query.flag("insecureSkipTLSVerifyBackend");
    let config = if is_unchecked { &configs.unchecked_kubelets } else { &configs.kubelets };
    let tls = Tls { config: Arc::clone(config), name: host.clone() };
    Ok((Socket { host, port: port.unwrap_or(settings.port) }, tls))
}

/// The name in the path is `[SCHEME:]NAME[:PORT]`.
async fn proxied(call: &Call<'_>, rest: &str) -> Result<Backend> {
    let plural = call.resource.plural.as_str();
    let id = &call.target.name;
    let invalid = || Status::bad_request(format!("invalid {} request {}", call.resource.singular, quote(id)));
    let (scheme, name, port) = match id.split(':').collect::<Vec<_>>()[..] {
        [name] if !name.is_empty() => ("", name, ""),
        [name, port] if !name.is_empty() => ("", name, port),
        [scheme @ ("" | "http" | "https"), name, port] if !name.is_empty() => (scheme, name, port),
        _ => return Err(invalid()),
    };
    let path = if rest.starts_with('/') { rest.to_owned() } else { format!("/{rest}") };
    let number = || port.parse::<u16>().map_err(|_| invalid());
    let (host, port) = match plural {
        "nodes" => {
            let (kubelet, tls) = kubelet(call, &read(call, plural, "", name).await?)?;
            // Behind a proxy, only the proxy can resolve a name.
            let is_remote_name = !call.engine.access.outbound.egress.cluster.is_direct()
                && kubelet.host.parse::<IpAddr>().is_err()
                && kubelet.host != "localhost";
            let host = if is_remote_name { kubelet.host } else { allowed(&kubelet.host).await? };
            if port.is_empty() || number()? == kubelet.port {
                return Ok(backend_at(call, Socket { host, port: kubelet.port }, Some(tls), path));
            }
            (host, number()?)
        }
        "pods" => {
            let pod = read(call, plural, call.namespace(), name).await?;
            let pod = Pod::of(&pod);
            let first = pod.spec().containers().iter().flat_map(|own| own.ports()).next();
            let first = first.and_then(|own| u16::try_from(own.container_port().get()).ok());
            let port = if port.is_empty() {
                first.unwrap_or(if scheme == "https" { 443 } else { 80 })
            } else {
                number()?
            };
            (allowed_address(pod.status().pod_ip().get().parse().ok())?, port)
        }
        _ => endpoint(call, name, port).await?,
    };
    // This server sends no client certificate to pods, and does not verify their certificates.
    let tls = (scheme == "https")
        .then(|| Tls { config: Arc::clone(&call.engine.backends.pods), name: host.clone() });
    Ok(backend_at(call, Socket { host, port }, tls, path))
}

/// An endpoint must be the address of a pod in the service's namespace. Otherwise, write access to endpoints would give
/// access to any host on this server's networks, and to the pods of other namespaces.
async fn endpoint(call: &Call<'_>, service: &str, port: &str) -> Result<(String, u16)> {
    let namespace = call.namespace();
    let port_name = port_name(call, service, port).await?;
    let catalog = call.engine.registry.catalog();
    let resource =
        catalog.resource("discovery.k8s.io", "v1", "endpointslices").ok_or_else(Status::unknown_path)?;
    let stored = call.engine.cluster.cached_list(resource, namespace, usize::MAX);
    let mut slices: Vec<_> = stored.iter().flatten().map(EndpointSlice::of).collect();
    slices.retain(|slice| slice.metadata().labels().get(SERVICE_NAME) == service);
    let families = call.engine.settings.addresses.families();
    slices.sort_by_key(|slice| families.first() != Some(&slice.address_type().get()));
    for slice in slices {
        let port = slice.ports().iter().find(|own| own.name() == port_name.as_str());
        let Some(port) = port.and_then(|own| u16::try_from(own.port().opt()?).ok()) else { continue };
        for endpoint in slice.endpoints() {
            let target = endpoint.target_ref();
            if endpoint.conditions().ready().opt() == Some(false) || target.namespace() != namespace {
                continue;
            }
            let address = endpoint.addresses().first().get();
            let is_its = |pod: Value| Pod::of(&pod).status().pod_ips().iter().any(|own| own.ip() == address);
            if read(call, "pods", namespace, target.name().get()).await.is_ok_and(is_its) {
                return Ok((allowed_address(address.parse().ok())?, port));
            }
        }
    }
    Err(Status::unavailable(format!("no endpoints available for service {}", quote(service))))
}

/// The name of a service's port, which a request gives by its name or its number.
async fn port_name(call: &Call<'_>, service: &str, port: &str) -> Result<String> {
    let Ok(number) = port.parse::<i64>() else { return Ok(port.to_owned()) };
    let object = read(call, "services", call.namespace(), service).await?;
    let found = Service::of(&object).spec().ports().iter().find(|own| own.port().get() == number);
    found.map(|own| own.name().get().to_owned()).ok_or_else(|| {
        Status::unavailable(format!("no service port {number} found for service {}", quote(service)))
    })
}

/// Resolves a host. The connection uses this address, so that a second DNS lookup cannot redirect it.
async fn allowed(host: &str) -> Result<String> {
    let found = tokio::net::lookup_host((host, 0))
        .await
        .map_err(|error| Status::bad_request(format!("lookup {host}: {error}")))?;
    let all = found.map(|own| allowed_address(Some(own.ip()))).collect::<Result<Vec<_>>>()?;
    all.into_iter().next().map_or_else(|| allowed_address(None), Ok)
}

/// A proxy must not lead to the server's own machine, or to the metadata service of a cloud.
fn allowed_address(address: Option<IpAddr>) -> Result<String> {
    let is_global = |address: &IpAddr| {
        let is_of_link = match address {
            IpAddr::V4(address) => address.is_link_local() || address.is_broadcast(),
            IpAddr::V6(address) => address.is_unicast_link_local(),
        };
        !(is_of_link || address.is_loopback() || address.is_multicast() || address.is_unspecified())
    };
    let address = address.map(|own| own.to_canonical()).filter(is_global);
    address.map(|own| own.to_string()).ok_or_else(|| Status::bad_request("address not allowed"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxies_reach_only_global_addresses() {
        for text in [
            "",
            "127.0.0.1",
            "::1",
            "::ffff:127.0.0.2",
            "0.0.0.0",
            "::",
            "169.254.1.1",
            "fe80::1",
            "224.0.0.1",
            "255.255.255.255",
        ] {
            assert!(allowed_address(text.parse().ok()).is_err(), "{text}");
        }
        for text in ["192.0.2.1", "2001:db8::1"] {
            assert_eq!(allowed_address(text.parse().ok()).unwrap(), text);
        }
    }
}
