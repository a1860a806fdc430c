//! Creations, updates and patches.

use super::*;

#[tokio::test]
async fn a_creation_sets_the_metadata_of_the_server() {
    let api = Api::start().await;
    let sent =
        with(map("a"), &json!({"metadata": {"uid": "mine", "deletionTimestamp": "2020-01-01T00:00:00Z"}}));
    api.ok("POST", &format!("{MAPS}?dryRun=All"), &sent).await;
    assert_eq!(api.get(&format!("{MAPS}/a")).await, Value::Null);
    let made = api.ok("POST", MAPS, &sent).await;
    assert_eq!(api.get(&format!("{MAPS}/a")).await, made);
    assert!(meta(&made).uid().get().len() == 36 && meta(&made).deletion_timestamp().is_nil(), "{made}");
    assert_eq!(managers(&made), ["test"]);
    let named = api.ok("POST", MAPS, &json!({"metadata": {"generateName": "b-"}})).await;
    assert_eq!(meta(&named).name().get().len(), 7);

    for (query, change, code, text) in [
        ("", json!({}), 409, "already exists"),
        ("dryRun=All", json!({}), 409, "already exists"),
        ("dryRun=x", json!({}), 422, "CreateOptions.meta.k8s.io \"\" is invalid: dryRun"),
        ("fieldValidation=x", json!({}), 422, "fieldValidation: Unsupported value"),
        ("fieldValidation=Strict", json!({"x": 1}), 400, "strict decoding error: unknown field \"x\""),
        ("", json!({"metadata": {"namespace": "other"}}), 400, "does not match the namespace"),
        ("", json!({"metadata": {"name": "c", "resourceVersion": "5"}}), 500, "should not be set"),
    ] {
        api.refused("POST", &format!("{MAPS}?{query}"), &with(map("a"), &change), code, text).await;
    }
    api.refused(
        "POST",
        "/api/v1/namespaces/none/configmaps",
        &map("a"),
        404,
        "namespaces \"none\" not found",
    )
    .await;
}

#[tokio::test]
async fn an_update_names_what_it_replaces() {
    let api = Api::start().await;
    let path = format!("{MAPS}/a");
    api.refused("PUT", &path, &map("a"), 404, "not found").await;
    let first = api.ok("POST", MAPS, &map("a")).await;
    assert_eq!(api.ok("PUT", &path, &map("a")).await, first, "an update without a change is not stored");
    let second = api
        .ok("PUT", &format!("{path}?fieldManager=two"), &with(first.clone(), &json!({"data": {"b": "2"}})))
        .await;
    assert_eq!(
        (managers(&second), &second["metadata"]["uid"]),
        (vec!["test", "two"], &first["metadata"]["uid"])
    );
    api.refused("PUT", &path, &first, 409, "has been modified").await;
    for (metadata, put, patched, text) in [
        (json!({"name": "b"}), 400, 400, "does not match the name on the URL"),
        (json!({"name": null}), 400, 400, "name must be provided"),
        (json!({"uid": "other"}), 409, 422, "other"),
        (json!({"resourceVersion": "1"}), 409, 409, "has been modified"),
        (json!({"deletionTimestamp": "2020-01-01T00:00:00Z"}), 422, 422, "field is immutable"),
    ] {
        let change = json!({"metadata": metadata});
        api.refused("PUT", &path, &with(map("a"), &change), put, text).await;
        api.refused("MERGE", &path, &change, patched, text).await;
    }

    let lease = json!({"metadata": {"name": "a"}});
    let path = "/apis/coordination.k8s.io/v1/namespaces/default/leases/a";
    api.refused(
        "PUT",
        path,
        &with(lease.clone(), &json!({"metadata": {"uid": "gone"}})),
        409,
        "Precondition failed",
    )
    .await;
    assert_eq!(api.ask("PUT", path, &lease).await.code, 201);
    api.refused("PUT", path, &lease, 422, "must be specified for an update").await;
}

#[tokio::test]
async fn concurrent_patches_are_all_applied() {
    let api = Api::start().await;
    let path = format!("{MAPS}/a");
    api.ok("POST", MAPS, &map("a")).await;
    let changes = [
        json!({"data": {"b": "2"}}),
        json!({"data": {"c": "3"}}),
        json!([{"op": "remove", "path": "/data/a"}]),
    ];
    tokio::join!(
        api.ok("MERGE", &path, &changes[0]),
        api.ok("STRATEGIC", &path, &changes[1]),
        api.ok("JSON", &path, &changes[2])
    );
    assert_eq!(api.get(&path).await["data"], json!({"b": "2", "c": "3"}));

    let twice = json!(r#"{"x": 1, "x": 2}"#);
    assert_eq!(
        api.ask("MERGE", &path, &twice).await.warnings,
        ["duplicate field \"x\"", "unknown field \"x\""]
    );
    api.refused("MERGE", &format!("{path}?fieldValidation=Strict"), &twice, 422, "strict decoding error")
        .await;
    api.refused("MERGE", &format!("{path}?force=true"), &json!({}), 422, "force: Forbidden").await;
    api.refused("MERGE", &path, &json!({"kind": "Pod"}), 422, "unknown conversion").await;
    api.refused("MERGE", &path, &json!({"apiVersion": null}), 400, "undeterminable").await;
    api.refused("STRATEGIC", &path, &json!({"data": []}), 422, "cannot restore map from slice").await;
    api.refused("JSON", &path, &json!([{"op": "replace", "path": "", "value": 1}]), 422, "not an object")
        .await;
}

#[tokio::test]
async fn owners_are_recorded_before_the_server_adds_its_fields() {
    let api = Api::start().await;
    let made = api.ok("POST", PODS, &pod("a")).await;
    let owned = meta(&made).managed_fields().first().fields_v1().json();
    assert!(made["spec"]["tolerations"].is_array() && owned["f:spec"]["f:tolerations"].is_null(), "{made}");
    assert!(owned["f:spec"]["f:dnsPolicy"].is_object() && owned["f:status"].is_null(), "{owned}");
    let status = with(pod("a"), &json!({"spec": null, "status": {"phase": "Running"}}));
    let running = api.ok("APPLY", &format!("{PODS}/a/status?fieldManager=kubelet"), &status).await;
    assert_eq!(
        (&running["status"]["phase"], managers(&running)),
        (&json!("Running"), vec!["kubelet", "test"])
    );
}

#[tokio::test]
async fn an_apply_reads_yaml_and_is_stored_once() {
    let api = Api::start().await;
    let path = format!("{MAPS}/a?fieldManager=one");
    let bare = json!("{apiVersion: v1, kind: ConfigMap, metadata: {name: a},}");
    let made = api.ask("APPLY", &path, &bare).await;
    assert_eq!((made.code, managers(&made.body).len()), (201, 0));
    assert_eq!(api.ok("APPLY", &path, &bare).await, made.body);

    let twice = json!("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata: {a: x, a: z}");
    let text = "line 4: key \"a\" already set in map";
    api.refused("APPLY", &format!("{path}&fieldValidation=Strict"), &twice, 400, text).await;
    let warned = api.ask("APPLY", &path, &twice).await;
    assert_eq!((&warned.body["data"]["a"], &warned.warnings[..]), (&json!("z"), &[text.to_owned()][..]));

    api.refused("APPLY", &format!("{MAPS}/a"), &map("a"), 422, "fieldManager: Required value").await;
    api.refused(
        "APPLY",
        &format!("{MAPS}/a?fieldManager=two"),
        &map("a"),
        409,
        "conflict with \"one\": .data.a",
    )
    .await;
    assert_eq!(
        managers(&api.ok("APPLY", &format!("{MAPS}/a?fieldManager=two&force=true"), &map("a")).await),
        ["two"]
    );
    let gone = with(map("b"), &json!({"metadata": {"uid": "gone"}}));
    api.refused("APPLY", &format!("{MAPS}/b?fieldManager=one"), &gone, 409, "uid mismatch").await;
}

/// Stalls the cache permanently at the next change with this value.
#[derive(Debug, Default)]
struct Barrier(tokio::sync::watch::Sender<Option<Vec<u8>>>);

impl kube_storage::Gate for Barrier {
    fn hold(&self, value: &[u8]) -> Option<kube_storage::Passage> {
        let is_it = self.0.send_if_modified(|wanted| wanted.take_if(|wanted| wanted == value).is_some());
        is_it.then(|| Box::pin(std::future::pending()) as _)
    }
}

#[tokio::test]
async fn an_update_of_a_version_that_only_the_cache_has_is_a_conflict() {
    let barrier = Arc::new(Barrier::default());
    let options = kube_storage::Options { gate: Some(Arc::clone(&barrier) as _), ..Default::default() };
    let api = Api(crate::testing::engine_with(&[], options).await);
    let store = &api.0.store;
    let old = api.ok("POST", MAPS, &map("m")).await;
    let key = store.own_key("configmaps/default/m");
    let entry = store.cache.latest().await.unwrap().get(&key).unwrap().clone();
    barrier.0.send_replace(Some(entry.value.to_vec()));
    store.update_if(key.clone(), entry.mod_revision, entry.value).await.unwrap();
    barrier.0.subscribe().wait_for(Option::is_none).await.unwrap();
    for change in [json!({}), json!({"data": {"a": "2"}}), json!({"data": {"not valid": "2"}})] {
        api.refused("PUT", &format!("{MAPS}/m"), &with(old.clone(), &change), 409, "has been modified").await;
    }
    assert_eq!(store.cache.any().get(&key).unwrap().mod_revision, entry.mod_revision);
}
