//! The allocators of services.

use super::*;

const SERVICES: &str = "/api/v1/namespaces/default/services";
const NETWORKING: &str = "/apis/networking.k8s.io/v1";

fn service(name: &str, spec: &Value) -> Value {
    let object = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"ports": [{"port": 80}]}});
    with(object, &json!({ "spec": spec }))
}

fn networking(kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "networking.k8s.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

#[tokio::test]
async fn a_service_that_a_status_update_creates_must_be_valid_as_it_is_sent() {
    let api = Api(crate::testing::engine(&[]).await);
    let status = format!("{SERVICES}/a/status");
    api.refused("PUT", &status, &service("a", &json!({"clusterIP": "None"})), 422, "spec.clusterIPs").await;
    assert!(api.get(&format!("{SERVICES}/a")).await.is_null());
    api.ok("PUT", &status, &service("a", &json!({"clusterIP": "None", "clusterIPs": ["None"]}))).await;
}

#[tokio::test]
async fn an_address_has_one_holder() {
    // Besides the service `kubernetes`, this network has room for 10.0.0.2.
    let api = Api(crate::testing::engine(&["--service-cluster-ip-range=10.0.0.0/30"]).await);
    let any = json!({});
    let named = json!({"clusterIP": "10.0.0.2"});
    assert_eq!(
        api.ok("POST", SERVICES, &service("a", &any)).await["spec"]["clusterIPs"],
        json!(["10.0.0.2"])
    );
    api.refused("POST", SERVICES, &service("b", &named), 422, "already allocated").await;
    api.refused("POST", SERVICES, &service("b", &any), 500, "range is full").await;
    api.refused("POST", SERVICES, &service("b", &json!({"clusterIP": "10.1.0.2"})), 422, "current range")
        .await;
    api.refused("POST", SERVICES, &service("b", &json!({"ipFamilies": ["IPv6"]})), 422, "not configured")
        .await;

    let more = networking("ServiceCIDR", "more", &json!({"cidrs": ["10.1.0.0/29"]}));
    api.ok("POST", &format!("{NETWORKING}/servicecidrs"), &more).await;
    let reserved =
        networking("IPAddress", "10.1.0.2", &json!({"parentRef": {"resource": "nodes", "name": "n"}}));
    api.ok("POST", &format!("{NETWORKING}/ipaddresses"), &reserved).await;
    assert_eq!(api.ok("POST", SERVICES, &service("b", &any)).await["spec"]["clusterIP"], "10.1.0.3");

    let alias = json!({"spec": {"type": "ExternalName", "externalName": "example.com"}});
    api.ok("MERGE", &format!("{SERVICES}/a"), &alias).await;
    api.ok("POST", SERVICES, &service("c", &named)).await;
}

#[tokio::test]
async fn a_service_gains_and_releases_its_second_family() {
    let api = Api(crate::testing::engine(&["--service-cluster-ip-range=10.0.0.0/24,fd00::/120"]).await);
    api.ok("POST", SERVICES, &service("a", &json!({"ipFamilies": ["IPv6"]}))).await;
    let path = format!("{SERVICES}/a");
    let record = format!("{NETWORKING}/ipaddresses/10.0.0.16");
    let policy = |policy: &str| json!({"spec": {"ipFamilyPolicy": policy}});
    let both = api.ok("MERGE", &path, &policy("RequireDualStack")).await;
    assert_eq!(both["spec"]["clusterIPs"], json!(["fd00::10", "10.0.0.16"]));
    assert_eq!(api.get(&record).await["spec"]["parentRef"]["name"], "a");
    let shorter = json!({"spec": {"clusterIPs": ["fd00::10"]}});
    api.refused("MERGE", &path, &shorter, 422, "must be 'SingleStack' to release the secondary cluster IP")
        .await;
    let one = api.ok("MERGE", &path, &policy("SingleStack")).await;
    assert_eq!(
        (&one["spec"]["clusterIPs"], &one["spec"]["ipFamilies"]),
        (&json!(["fd00::10"]), &json!(["IPv6"]))
    );
    assert_eq!(api.get(&record).await, Value::Null);
}

#[tokio::test]
async fn a_node_port_has_one_holder() {
    let api = Api(crate::testing::engine(&["--service-node-port-range=30000-30001"]).await);
    let dns = json!([{"name": "a", "port": 53}, {"name": "b", "port": 53, "protocol": "UDP"}]);
    let balanced =
        service("a", &json!({"type": "LoadBalancer", "externalTrafficPolicy": "Local", "ports": dns}));
    let ports = |service: Value| {
        let spec = &service["spec"];
        json!([spec["healthCheckNodePort"], spec["ports"][0]["nodePort"], spec["ports"][1]["nodePort"]])
    };
    assert_eq!(ports(api.ok("POST", SERVICES, &balanced).await), json!([30000, 30001, 30001]));
    let path = format!("{SERVICES}/a");
    assert_eq!(ports(api.ok("PUT", &path, &balanced).await), json!([30000, 30001, 30001]));

    let asking =
        |port: u16| service("b", &json!({"type": "NodePort", "ports": [{"port": 80, "nodePort": port}]}));
    api.refused("POST", SERVICES, &asking(30000), 422, "Service \"b\" is invalid: spec.ports[0].nodePort")
        .await;
    api.refused("POST", SERVICES, &asking(80), 422, "not in the valid range").await;
    api.refused("POST", SERVICES, &asking(0), 500, "range is full").await;
    api.ok("MERGE", &path, &json!({"spec": {"externalTrafficPolicy": "Cluster"}})).await;
    api.ok("POST", SERVICES, &asking(30000)).await;
}
