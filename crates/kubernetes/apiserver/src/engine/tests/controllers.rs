//! What the controllers delete with a CRD or a namespace.

use super::*;

#[tokio::test]
async fn a_definition_takes_only_its_own_objects_along() {
    let api = Api::with_controllers().await;
    let gears = "/apis/example.com/v1/namespaces/default/gears";
    api.ok("POST", CRDS, &crd("gears", "example.com")).await;
    until("served", async || api.0.registry.catalog().group("example.com").is_some()).await;
    api.ok("POST", gears, &gear("a")).await;
    for (plural, group) in
        [("customresourcedefinitions", "apiextensions.k8s.io"), ("apiservices", "apiregistration.k8s.io")]
    {
        let cluster_scoped = with(crd(plural, group), &json!({"spec": {"scope": "Cluster"}}));
        api.ok("POST", CRDS, &cluster_scoped).await;
        assert_eq!(api.0.registry.catalog().version(group, "v1").unwrap().resources.len(), 1);
        let path = format!("{CRDS}/{plural}.{group}");
        api.ok("DELETE", &path, &Value::Null).await;
        until(&path, async || api.get(&path).await.is_null()).await;
    }

    // This CRD cannot get its own name, because `gears` uses it. Its status then claims the keys of `gears`.
    let names = json!({"spec": {"names": {"shortNames": ["cogs"]}}});
    api.ok("MERGE", &format!("{CRDS}/gears.example.com"), &names).await;
    api.ok("POST", CRDS, &with(crd("cogs", "example.com"), &json!({"spec": {"names": {"kind": "Cog"}}})))
        .await;
    let status = json!({"status": {
        "acceptedNames": {"plural": "gears", "kind": "Cog"}, "conditions": [{"type": "Established", "status": "True"}],
    }});
    let cogs = format!("{CRDS}/cogs.example.com");
    api.ok("MERGE", &format!("{cogs}/status"), &status).await;
    api.ok("DELETE", &cogs, &Value::Null).await;
    until(&cogs, async || api.get(&cogs).await.is_null()).await;

    let definition = api.get(&format!("{CRDS}/gears.example.com")).await;
    assert!(!definition.is_null() && !meta(&definition).deletion_timestamp().is_set());
    assert!(!api.get(&format!("{gears}/a")).await.is_null());
    assert!(!api.get("/apis/apiregistration.k8s.io/v1/apiservices/v1.apps").await.is_null());
}

#[tokio::test]
async fn a_namespace_keeps_its_other_objects_until_its_pods_are_gone() {
    let api = Api::with_controllers().await;
    let web = "/api/v1/namespaces/n/pods/web";
    let settings = "/api/v1/namespaces/n/configmaps/settings";
    api.ok("POST", "/api/v1/namespaces", &json!({"metadata": {"name": "n"}})).await;
    let held = with(pod("web"), &json!({"metadata": {"finalizers": ["example.com/hold"]}}));
    api.ok("POST", "/api/v1/namespaces/n/pods", &held).await;
    api.ok("POST", "/api/v1/namespaces/n/configmaps", &map("settings")).await;
    api.ok("DELETE", "/api/v1/namespaces/n", &Value::Null).await;
    until(web, async || meta(&api.get(web).await).deletion_timestamp().is_set()).await;
    // Config maps come before pods in the catalog.
    assert!(!api.get(settings).await.is_null());
    api.ok("MERGE", web, &json!({"metadata": {"finalizers": null}})).await;
    until(settings, async || api.get(settings).await.is_null()).await;
}
