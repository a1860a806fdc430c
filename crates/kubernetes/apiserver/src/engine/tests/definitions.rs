//! The statuses that the server itself writes for definitions and API services.

use super::*;

const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const API_SERVICES: &str = "/apis/apiregistration.k8s.io/v1/apiservices";

fn definition(plural: &str, kind: &str) -> Value {
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}});
    json!({"metadata": {"name": format!("{plural}.example.com")}, "spec": {"group": "example.com", "scope": "Cluster",
        "names": {"plural": plural, "kind": kind, "shortNames": ["short"]}, "versions": [version]}})
}

fn conditions(object: &Value) -> Vec<String> {
    let all = object["status"]["conditions"].as_array().unwrap().iter();
    all.map(|own| ["status", "reason"].map(|name| own[name].as_str().unwrap()).join(" ")).collect()
}

#[tokio::test]
async fn a_definition_waits_for_names_that_another_has() {
    let api = Api::start().await;
    let is_served = || api.0.registry.catalog().resource("example.com", "v1", "cogs").is_some();
    let gears = format!("{DEFINITIONS}/gears.example.com");
    let cogs = format!("{DEFINITIONS}/cogs.example.com");
    api.ok("POST", DEFINITIONS, &definition("gears", "Gear")).await;
    api.ok("POST", DEFINITIONS, &definition("cogs", "Cog")).await;
    assert_eq!(conditions(&api.get(&cogs).await), ["False ShortNamesConflict", "False NotAccepted"]);
    assert!(!is_served());

    api.ok("MERGE", &gears, &json!({"spec": {"names": {"shortNames": null}}})).await;
    assert_eq!(conditions(&api.get(&cogs).await), ["True NoConflicts", "True InitialNamesAccepted"]);
    assert!(is_served());

    // An established definition that asks for a name in use stays established, but without that name. It gets the name
    // once the other definition is gone.
    api.ok("MERGE", &gears, &json!({"spec": {"names": {"shortNames": ["short"]}}})).await;
    assert_eq!(conditions(&api.get(&gears).await), ["False ShortNamesConflict", "True InitialNamesAccepted"]);
    assert!(api.0.registry.catalog().resource("example.com", "v1", "gears").unwrap().short_names.is_empty());
    api.ok("DELETE", &cogs, &Value::Null).await;
    let accepted = async {
        while conditions(&api.get(&gears).await)[0] != "True NoConflicts" {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(WRITE_TIME, accepted).await.unwrap();
}

#[tokio::test]
async fn an_api_service_without_a_server_is_not_available() {
    let api = Api::start().await;
    let path = format!("{API_SERVICES}/v1.example.com");
    let spec =
        json!({"group": "example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1});
    api.ok("POST", API_SERVICES, &json!({"metadata": {"name": "v1.example.com"}, "spec": spec})).await;
    api.ok(
        "POST",
        "/api/v1/namespaces/default/services",
        &json!({"metadata": {"name": "web"}, "spec": {"clusterIP": "None"}}),
    )
    .await;
    for (service, expected) in [
        (json!({"namespace": "default", "name": "absent"}), "False ServiceNotFound"),
        (json!({"name": "web"}), "False ServicePortError"),
        (Value::Null, "True Local"),
    ] {
        api.ok("MERGE", &path, &json!({"spec": {"service": service}})).await;
        assert_eq!(conditions(&api.get(&path).await), [expected]);
    }
}
