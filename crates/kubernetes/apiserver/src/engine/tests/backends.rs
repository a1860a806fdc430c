//! Where a request is passed on to. No test connects to that address.

use super::*;

const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices";

/// The host and port of the backend, or the code of the refusal.
async fn destination(api: &Api, uri: &str) -> std::result::Result<String, u16> {
    let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
    let query = Query::parse(query);
    let target = Target::read(&Method::GET, path, &query);
    let catalog = api.0.registry.catalog();
    let resource = catalog.resource("", "v1", &target.resource).unwrap();
    let user = User::default();
    let call = Call::new(&api.0, resource, &target, &query, &user, "test/1").unwrap();
    let found = Box::pin(backend(&call, "/")).await;
    found.map(|found| found.unwrap().authority()).map_err(|status| status.code)
}

async fn create_pod(api: &Api, namespace: &str, address: &str) {
    let pods = format!("/api/v1/namespaces/{namespace}/pods");
    api.ok("POST", &pods, &pod("p")).await;
    let status = json!({"status": {"podIP": address, "podIPs": [{"ip": address}]}});
    api.ok("MERGE", &format!("{pods}/p/status"), &status).await;
}

#[tokio::test]
async fn a_service_leads_only_to_ready_pods_of_its_namespace() {
    let api = Api::start().await;
    let other = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "other"}});
    api.ok("POST", "/api/v1/namespaces", &other).await;
    create_pod(&api, "default", "192.0.2.1").await;
    create_pod(&api, "other", "192.0.2.2").await;
    let endpoint = |address: &str, namespace: &str, is_ready: bool| {
        let target = json!({"kind": "Pod", "namespace": namespace, "name": "p"});
        json!({"addresses": [address], "targetRef": target, "conditions": {"ready": is_ready}})
    };
    let slice = |name: &str, endpoints: &[Value]| {
        json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
            "ports": [{"port": 8080}], "endpoints": endpoints,
        })
    };
    let wrong = [
        endpoint("192.0.2.2", "other", true),
        endpoint("192.0.2.2", "default", true),
        endpoint("192.0.2.1", "default", false),
    ];
    api.ok("POST", SLICES, &slice("wrong", &wrong)).await;
    api.ok("POST", SLICES, &slice("right", &[endpoint("192.0.2.1", "default", true)])).await;

    let proxy = |name: &str| format!("/api/v1/namespaces/default/services/{name}/proxy");
    let is_found = async || destination(&api, &proxy("right")).await == Ok("192.0.2.1:8080".to_owned());
    until("the cache has both slices", is_found).await;
    assert_eq!(destination(&api, &proxy("wrong")).await, Err(503));
}

#[tokio::test]
async fn a_dry_run_has_no_backend() {
    let api = Api::start().await;
    create_pod(&api, "default", "192.0.2.1").await;
    assert_eq!(destination(&api, &format!("{PODS}/p/proxy")).await, Ok("192.0.2.1:80".to_owned()));
    assert_eq!(destination(&api, &format!("{PODS}/p/proxy?dryRun=All")).await, Err(400));
}
