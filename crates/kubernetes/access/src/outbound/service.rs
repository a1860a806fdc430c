//! Finds the endpoints of a service in the cluster. This server may have no route to cluster IPs, so it
//! connects to the endpoints.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
};

use kube_model::{
    api::{
        core_v1::{Endpoints, Service},
        discovery_v1::EndpointSlice,
    },
    view::View,
    webhook::Wanted,
};
use os::IgnorePoison;

use super::client::Socket;
use crate::cluster::{BuiltIn, Cluster, Unreadable};

const SERVICE_NAME: &str = "kubernetes.io/service-name";
const SLICES: BuiltIn = BuiltIn("discovery.k8s.io", "endpointslices");
const ENDPOINTS: BuiltIn = BuiltIn("", "endpoints");

/// Why a service cannot be reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// The reason in the condition of an API service.
    pub reason: &'static str,
    /// The human-readable message.
    pub why: String,
}

impl From<Unreadable> for Missing {
    fn from(unreadable: Unreadable) -> Missing {
        Missing { reason: "ServiceAccessError", why: unreadable.to_string() }
    }
}

/// Keeps the results of [`find`], which decodes all slices of a namespace, until a service or its endpoints change.
#[derive(Debug, Default)]
pub(super) struct Known(Mutex<Found>);

#[derive(Debug, Default)]
struct Found {
    /// The result of [`last_changes`] for which the sockets hold.
    changes: [i64; 3],
    /// By namespace, name and port.
    sockets: BTreeMap<(String, String, u16), Vec<Socket>>,
}

fn last_changes(cluster: &dyn Cluster) -> [i64; 3] {
    [BuiltIn::SERVICES, SLICES, ENDPOINTS].map(|resource| resource.last_change(cluster))
}

fn key_of(wanted: &Wanted) -> (String, String, u16) {
    (wanted.namespace.clone(), wanted.name.clone(), wanted.port)
}

impl Known {
    fn found(&self) -> MutexGuard<'_, Found> {
        self.0.lock().ignore_poison()
    }

    pub(super) fn get(&self, cluster: &dyn Cluster, wanted: &Wanted) -> Option<Vec<Socket>> {
        let changes = last_changes(cluster);
        let found = self.found();
        found.sockets.get(&key_of(wanted)).filter(|_| found.changes == changes).cloned()
    }

    pub(super) fn find(&self, cluster: &dyn Cluster, wanted: &Wanted) -> Result<Vec<Socket>, Missing> {
        if let Some(sockets) = self.get(cluster, wanted) {
            return Ok(sockets);
        }
        // Read before the objects, so that a change in between outdates the result.
        let changes = last_changes(cluster);
        let sockets = find(cluster, wanted)?;
        let mut found = self.found();
        if found.changes != changes {
            *found = Found { changes, sockets: BTreeMap::new() };
        }
        found.sockets.insert(key_of(wanted), sockets.clone());
        Ok(sockets)
    }
}

/// The ready endpoints, at least one. Those of the service's second IP family count only if the first has none.
///
/// # Errors
/// When the service does not exist, cannot be read, or has no endpoints.
pub fn find(cluster: &dyn Cluster, wanted: &Wanted) -> Result<Vec<Socket>, Missing> {
    let Wanted { namespace, name, port, .. } = wanted;
    let service = BuiltIn::SERVICES
        .one(cluster, namespace, name)?
        .ok_or_else(|| Missing { reason: "ServiceNotFound", why: format!("service {name:?} not found") })?;
    let spec = Service::of(&service).spec();
    if spec.r#type() == "ExternalName" {
        return Ok(vec![Socket { host: spec.external_name().get().to_owned(), port: *port }]);
    }
    let own = spec.ports().iter().find(|own| own.port().get() == i64::from(*port));
    let port_name = own
        .ok_or_else(|| Missing {
            reason: "ServicePortError",
            why: format!("no service port {port} found for service {name:?}"),
        })?
        .name()
        .get();
    let stored = SLICES.each(cluster, namespace);
    // An unreadable slice may belong to another service, so it matters only if no endpoint is found.
    let slices = stored.iter().flatten().map(EndpointSlice::of);
    let slices = slices.filter(|slice| slice.metadata().labels().get(SERVICE_NAME) == name.as_str());
    let (first, second): (Vec<_>, Vec<_>) =
        slices.partition(|slice| spec.ip_families().texts().next() == Some(slice.address_type().get()));
    for family in [first, second] {
        let found: Vec<Socket> = family.into_iter().flat_map(|slice| of_slice(slice, port_name)).collect();
        if !found.is_empty() {
            return Ok(found);
        }
    }
    let endpoints = ENDPOINTS.one(cluster, namespace, name)?.unwrap_or_default();
    let mut found = Vec::new();
    for subset in Endpoints::of(&endpoints).subsets() {
        let port = subset.ports().iter().find(|port| port.name() == port_name);
        let Some(port) = port.and_then(|port| u16::try_from(port.port().get()).ok()) else { continue };
        let hosts = subset.addresses().iter().filter_map(|address| address.ip().opt());
        found.extend(hosts.map(|host| Socket { host: host.to_owned(), port }));
    }
    if !found.is_empty() {
        return Ok(found);
    }
    Err(match stored.iter().find_map(|slice| slice.as_ref().err()) {
        Some(unreadable) => unreadable.clone().into(),
        None => Missing {
            reason: "MissingEndpoints",
            why: format!("no endpoints available for service {name:?}"),
        },
    })
}

fn of_slice(slice: EndpointSlice<'_>, port_name: &str) -> Vec<Socket> {
    let port = slice.ports().iter().find(|port| port.name() == port_name);
    let Some(port) = port.and_then(|port| u16::try_from(port.port().opt()?).ok()) else { return Vec::new() };
    let ready =
        slice.endpoints().iter().filter(|endpoint| endpoint.conditions().ready().opt() != Some(false));
    ready
        .filter_map(|endpoint| Some(Socket { host: endpoint.addresses().texts().next()?.to_owned(), port }))
        .collect()
}

#[cfg(test)]
mod tests {
    use kube_json::json;
    use kube_model::webhook::Address;

    use super::*;
    use crate::testing::Objects;

    #[test]
    fn known_endpoints_follow_changes() {
        let wanted = Wanted { namespace: "n".into(), name: "s".into(), port: 443, path: String::new() };
        let objects = Objects::default();
        let point_to = |host: &str| {
            let spec = json!({"type": "ExternalName", "externalName": host});
            objects.put("services", json!({"metadata": {"name": "s", "namespace": "n"}, "spec": spec}));
        };
        let known = Known::default();
        assert!(known.find(&objects, &wanted).is_err());
        for host in ["first", "second"] {
            point_to(host);
            assert_eq!(known.get(&objects, &wanted), None);
            assert_eq!(known.find(&objects, &wanted).unwrap()[0].host, host);
            assert_eq!(known.get(&objects, &wanted).unwrap()[0].host, host);
        }
    }

    #[test]
    fn endpoints_of_a_service() {
        let config = json!({"service": {"name": "s", "namespace": "n"}});
        let Address::Service(wanted, _) = Address::read(&config) else { panic!("{config}") };
        let objects = Objects::default();
        let metadata = json!({"name": "s", "namespace": "n", "labels": {SERVICE_NAME: "s"}});
        objects.put("services", json!({ "metadata": metadata }));
        assert!(find(&objects, &wanted).unwrap_err().why.contains("no service port 443"));
        objects.put("services", json!({"metadata": metadata, "spec": {"ports": [{"name": "web", "port": 443, "targetPort": 8443}]}}));
        assert!(find(&objects, &wanted).unwrap_err().why.contains("no endpoints available"));
        let subset = json!({"addresses": [{"ip": "127.0.0.4"}], "ports": [{"name": "web", "port": 5}]});
        objects.put("endpoints", json!({"metadata": metadata, "subsets": [subset]}));
        let found = || find(&objects, &wanted).unwrap().iter().map(Socket::to_string).collect::<Vec<_>>();
        assert_eq!(found(), ["127.0.0.4:5"]);
        let endpoints = json!([{"addresses": ["127.0.0.2"], "conditions": {"ready": false}}, {"addresses": ["127.0.0.3"]}, {"addresses": ["127.0.0.5"]}]);
        objects.put(
            "endpointslices",
            json!({"metadata": metadata, "ports": [{"name": "web", "port": 8443}], "endpoints": endpoints}),
        );
        assert_eq!(found(), ["127.0.0.3:8443", "127.0.0.5:8443"]);
    }
}
