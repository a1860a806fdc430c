//! Deletions.

use super::*;

const NONE: &Value = &Value::Null;

#[tokio::test]
async fn options_are_validated_and_preconditions_checked() {
    let api = Api::start().await;
    let path = format!("{MAPS}/a");
    let made = api.ok("POST", MAPS, &map("a")).await;
    for (options, code, text) in [
        (json!({"propagationPolicy": ""}), 422, "propagationPolicy: Unsupported value"),
        (json!({"propagationPolicy": "Orphan", "orphanDependents": true}), 422, "cannot be both set"),
        (json!({"dryRun": ["x"]}), 422, "dryRun: Unsupported value"),
        (json!({"gracePeriodSeconds": "x"}), 400, "cannot unmarshal string"),
        (json!({"preconditions": {"uid": "x"}}), 409, "on ConfigMap \"a\": the UID in the precondition (x)"),
        (json!({"preconditions": {"resourceVersion": "1"}}), 409, "might have been modified"),
    ] {
        api.refused("DELETE", &path, &options, code, text).await;
    }
    api.ok("DELETE", &path, &json!({"dryRun": ["All"]})).await;
    api.ok("DELETE", &format!("{path}?dryRun=All"), &json!({"propagationPolicy": "Orphan"})).await;
    assert_eq!(api.get(&path).await, made);
    let done = api.ok("DELETE", &path, &json!({"preconditions": {"uid": made["metadata"]["uid"]}})).await;
    assert_eq!((&done["details"]["uid"], api.get(&path).await), (&made["metadata"]["uid"], Value::Null));
    api.refused("DELETE", "/api/v1/namespaces/default", NONE, 403, "may not be deleted").await;
}

#[tokio::test]
async fn finalizers_keep_an_object_and_record_the_policy() {
    let api = Api::start().await;
    let path = format!("{MAPS}/a");
    api.ok("POST", MAPS, &with(map("a"), &json!({"metadata": {"finalizers": ["x.io/y"]}}))).await;
    for (query, code, finalizers) in [
        ("orphanDependents=false", 202, json!(["x.io/y"])),
        ("propagationPolicy=Orphan", 200, json!(["x.io/y", "orphan"])),
        ("propagationPolicy=Foreground", 200, json!(["x.io/y", "foregroundDeletion"])),
        ("", 200, json!(["x.io/y", "foregroundDeletion"])),
        ("propagationPolicy=Background", 200, json!(["x.io/y"])),
    ] {
        let reply = api.ask("DELETE", &format!("{path}?{query}"), NONE).await;
        assert_eq!((reply.code, &reply.body["metadata"]["finalizers"]), (code, &finalizers), "{query}");
    }
    api.refused("POST", MAPS, &map("a"), 409, "object is being deleted").await;
    api.refused("MERGE", &path, &json!({"metadata": {"finalizers": ["x.io/z"]}}), 422, "no new finalizers")
        .await;
    api.ok("MERGE", &path, &json!({"metadata": {"finalizers": null}})).await;
    assert_eq!(api.get(&path).await, Value::Null);
}

#[tokio::test]
async fn a_grace_period_can_only_become_shorter() {
    let api = Api::start().await;
    let path = format!("{PODS}/a");
    api.ok("POST", PODS, &with(pod("a"), &json!({"spec": {"nodeName": "n"}}))).await;
    for (asked, granted, stays) in
        [("30", 30, true), ("50", 30, true), ("10", 10, true), ("-1", 1, true), ("0", 0, false)]
    {
        let pod = api.ok("DELETE", &format!("{path}?gracePeriodSeconds={asked}"), NONE).await;
        assert_eq!(
            (meta(&pod).deletion_grace_period_seconds().opt(), meta(&pod).generation().get()),
            (Some(granted), 2)
        );
        assert_eq!(api.get(&path).await.is_object(), stays, "{asked}");
    }
    api.ok("POST", PODS, &pod("a")).await;
    api.refused("DELETE", &format!("{path}?resourceVersion=1"), NONE, 409, "precondition").await;
    assert!(meta(&api.ok("DELETE", &path, NONE).await).deletion_timestamp().is_set());
    assert_eq!(api.get(&path).await, Value::Null, "a pod without a node goes at once");
}

#[tokio::test]
async fn a_namespace_stays_until_it_is_finalized() {
    let api = Api::start().await;
    let path = "/api/v1/namespaces/a";
    api.ok("POST", "/api/v1/namespaces", &json!({"metadata": {"name": "a"}})).await;
    for (name, label) in [("x", "1"), ("y", "2")] {
        api.ok(
            "POST",
            &format!("{path}/configmaps"),
            &with(map(name), &json!({"metadata": {"labels": {"l": label}}})),
        )
        .await;
    }
    let marked = api.ok("DELETE", path, NONE).await;
    assert!(
        marked["status"]["phase"] == "Terminating" && meta(&marked).deletion_grace_period_seconds().is_nil()
    );
    assert_eq!(api.ok("DELETE", path, NONE).await, marked);
    api.refused("POST", &format!("{path}/configmaps"), &map("z"), 403, "being terminated").await;

    let deleted = api.ok("DELETE", &format!("{path}/configmaps?labelSelector=l%3D1"), NONE).await;
    assert_eq!(deleted["items"].as_array().unwrap().len(), 1);
    assert!(
        api.get(&format!("{path}/configmaps/x")).await.is_null()
            && api.get(&format!("{path}/configmaps/y")).await.is_object()
    );
    api.ok("PUT", &format!("{path}/finalize"), &json!({"metadata": {"name": "a"}})).await;
    assert_eq!(api.get(path).await, Value::Null);
}
