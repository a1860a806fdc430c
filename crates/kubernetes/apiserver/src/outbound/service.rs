//! Finds an endpoint of a service in the cluster. This server may have no route to cluster IPs, so it
//! connects to an endpoint directly.

use serde_json::Value;

use kube_model::webhook::Wanted;

use crate::{
    admission::one,
    background,
    object::{at, list, number, text},
    shared::Shared,
};

const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// The host and port of an endpoint.
///
/// # Errors
/// When the service does not exist, or has no endpoints.
pub(super) fn find(shared: &Shared, wanted: &Wanted) -> Result<(String, u16), String> {
    let named = |plural: &str| one(shared, "", plural, &wanted.namespace, &wanted.name);
    let service = named("services").ok_or_else(|| format!("service {:?} not found", wanted.name))?;
    if text(&service, "spec.type") == "ExternalName" {
        return Ok((text(&service, "spec.externalName").to_owned(), wanted.port));
    }
    let catalog = shared.catalog();
    let slices = catalog.resource("discovery.k8s.io", "v1", "endpointslices");
    let slices = slices.map(|slices| background::all(shared, slices, &wanted.namespace)).unwrap_or_default();
    endpoint(&service, wanted, &slices, || named("endpoints"))
}

fn endpoint(
    service: &Value,
    wanted: &Wanted,
    slices: &[Value],
    endpoints: impl FnOnce() -> Option<Value>,
) -> Result<(String, u16), String> {
    let port = list(service, "spec.ports").iter().find(|port| port["port"] == wanted.port);
    let port =
        port.ok_or_else(|| format!("no service port {} found for service {:?}", wanted.port, wanted.name))?;
    let port_name = text(port, "name");
    let port_of = |ports: &[Value]| {
        let port = ports.iter().find(|port| text(port, "name") == port_name)?;
        u16::try_from(number(port, "port")?).ok()
    };
    let of_slices = slices
        .iter()
        .filter(|slice| {
            at(slice, "metadata.labels").is_some_and(|labels| labels[SERVICE_NAME] == *wanted.name)
        })
        .find_map(|slice| {
            let ready = list(slice, "endpoints")
                .iter()
                .find(|endpoint| at(endpoint, "conditions.ready") != Some(&Value::Bool(false)))?;
            Some((list(ready, "addresses").first()?.as_str()?.to_owned(), port_of(list(slice, "ports"))?))
        });
    let of_endpoints = || {
        let own = endpoints()?;
        list(&own, "subsets").iter().find_map(|subset| {
            let address = text(list(subset, "addresses").first()?, "ip").to_owned();
            Some((address, port_of(list(subset, "ports"))?))
        })
    };
    of_slices
        .or_else(of_endpoints)
        .ok_or_else(|| format!("no endpoints available for service {:?}", wanted.name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{super::Address, *};

    #[test]
    fn endpoints_of_a_service() {
        let config = json!({"service": {"name": "s", "namespace": "n"}});
        let Address::Service(wanted, _) = Address::read(&config) else { panic!("{config}") };
        let service = json!({"metadata": {"name": "s"}, "spec": {"ports": [{"name": "web", "port": 443, "targetPort": 8443}]}});
        let slice = json!({"metadata": {"labels": {SERVICE_NAME: "s"}}, "ports": [{"name": "web", "port": 8443}],
            "endpoints": [{"addresses": ["127.0.0.2"], "conditions": {"ready": false}}, {"addresses": ["127.0.0.3"]}]});
        assert_eq!(endpoint(&service, &wanted, &[slice], || None), Ok(("127.0.0.3".to_owned(), 8443)));
        let old = json!({"metadata": {"name": "s"}, "subsets": [{"addresses": [{"ip": "127.0.0.4"}], "ports": [{"name": "web", "port": 5}]}]});
        assert_eq!(endpoint(&service, &wanted, &[], || Some(old)), Ok(("127.0.0.4".to_owned(), 5)));
        assert!(endpoint(&service, &wanted, &[], || None).unwrap_err().contains("no endpoints available"));
        assert!(endpoint(&json!({}), &wanted, &[], || None).unwrap_err().contains("no service port 443"));
    }
}
