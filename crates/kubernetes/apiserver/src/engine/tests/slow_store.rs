//! Requests to a store that is slow, or does not answer.

use std::sync::atomic::{AtomicBool, Ordering};

use kube_access::outbound::concurrently;
use kube_storage::{Gate, Passage};

use super::*;

/// Lets other requests run after each read of a config map, and never answers once it is paused.
#[derive(Debug, Default)]
struct Slow {
    is_paused: AtomicBool,
}

impl Gate for Slow {
    fn hold(&self, value: &[u8]) -> Option<Passage> {
        if !value.windows(9).any(|word| word == b"ConfigMap") {
            return None;
        }
        Some(if self.is_paused.load(Ordering::Relaxed) {
            Box::pin(std::future::pending())
        } else {
            Box::pin(tokio::task::yield_now())
        })
    }
}

async fn start() -> (Api, Arc<Slow>) {
    let slow = Arc::new(Slow::default());
    let options = kube_storage::Options { gate: Some(Arc::clone(&slow) as _), ..Default::default() };
    let api = Api(crate::testing::engine_with(&[], options).await);
    api.ok("POST", MAPS, &map("a")).await;
    (api, slow)
}

#[tokio::test]
async fn patches_without_a_version_outlast_any_number_of_conflicts() {
    const CLIENTS: usize = 64;
    let (api, _) = start().await;
    let path = format!("{MAPS}/a");
    // All patches read the same version in each round, and only one of them wins.
    let patches: Vec<Value> =
        (0..CLIENTS).map(|client| json!({"data": {"a": format!("of {client}")}})).collect();
    let written = concurrently(patches.iter().map(|patch| api.ok("MERGE", &path, patch))).await;
    assert_eq!(written.len(), CLIENTS);
}

#[tokio::test]
async fn a_read_of_any_version_does_not_need_the_store() {
    let (api, slow) = start().await;
    let revision = api.0.store.cache.latest().await.unwrap().revision();
    slow.is_paused.store(true, Ordering::Relaxed);
    let code = async |uri: String| {
        let reply = timeout(Duration::from_millis(50), api.ask("GET", &uri, &Value::Null)).await;
        reply.ok().map(|reply| reply.code)
    };
    assert_eq!(code(format!("{MAPS}/a?resourceVersion=0")).await, Some(200));
    assert_eq!(code(format!("{MAPS}/a?resourceVersion={revision}")).await, Some(200));
    assert_eq!(code(format!("{MAPS}/b?resourceVersion=0")).await, Some(404));
    assert_eq!(code(format!("{MAPS}/a")).await, None);
}

#[tokio::test]
async fn a_patch_of_a_cached_object_does_not_read_the_store() {
    let (api, slow) = start().await;
    api.0.store.cache.latest().await.unwrap();
    slow.is_paused.store(true, Ordering::Relaxed);
    let patch = json!({"data": {"b": "new"}});
    let patched = timeout(Duration::from_secs(20), api.ok("MERGE", &format!("{MAPS}/a"), &patch)).await;
    assert_eq!(patched.unwrap()["data"]["b"], "new");
}

/// Stops the cache at the first value with the word `foreign`. Reads of the store go on.
#[derive(Debug, Default)]
struct StaleCache {
    is_stopped: AtomicBool,
}

impl Gate for StaleCache {
    fn hold(&self, value: &[u8]) -> Option<Passage> {
        // The cache is filled by a task, which asks again whenever it is interrupted. The test itself is no task.
        let stops = value.windows(7).any(|word| word == b"foreign") && tokio::task::try_id().is_some();
        self.is_stopped.fetch_or(stops, Ordering::Relaxed);
        stops.then(|| Box::pin(std::future::pending()) as Passage)
    }
}

#[tokio::test]
async fn a_stale_cache_decides_no_patch() {
    let test = |value: &str| json!([{"op": "test", "path": "/data/a", "value": value}]);
    for (method, query, patch, expected) in [
        ("MERGE", "", json!({"data": {"b": "new"}}), Some(json!({"a": "foreign", "b": "new"}))),
        ("MERGE", "?dryRun=All", json!({"data": {"b": "new"}}), Some(json!({"a": "foreign", "b": "new"}))),
        // For the cached object, the first changes nothing, the second fails, and the third succeeds.
        ("MERGE", "", json!({"data": {"a": "cached"}}), Some(json!({"a": "cached"}))),
        ("JSON", "", test("foreign"), Some(json!({"a": "foreign"}))),
        ("JSON", "", test("cached"), None),
    ] {
        let gate = Arc::new(StaleCache::default());
        let options = kube_storage::Options { gate: Some(Arc::clone(&gate) as _), ..Default::default() };
        let api = Api(crate::testing::engine_with(&[], options).await);
        let mut object =
            api.ok("POST", MAPS, &json!({"metadata": {"name": "a"}, "data": {"a": "cached"}})).await;
        let revision = revision_of(&object).unwrap().unwrap();
        api.0.store.cache.at_least(revision).await.unwrap();
        object["data"]["a"] = "foreign".into();
        let other_server = api.0.store.reopen().await.unwrap();
        other_server
            .update_if(other_server.own_key("configmaps/default/a"), revision, object.to_vec())
            .await
            .unwrap();
        until("the cache stops", async || gate.is_stopped.load(Ordering::Relaxed)).await;

        let reply = api.ask(method, &format!("{MAPS}/a{query}"), &patch).await;
        assert_eq!(reply.body.get("data"), expected.as_ref(), "{patch}: {reply:?}");
        if query.is_empty()
            && let Some(expected) = expected
        {
            assert_eq!(api.get(&format!("{MAPS}/a")).await["data"], expected);
        }
    }
}

/// A server with this flag, and the pod `foreign`, which is stored but not cached.
async fn with_uncached_pod(flag: &str) -> (Api, Value) {
    let gate = Arc::new(StaleCache::default());
    let options = kube_storage::Options { gate: Some(Arc::clone(&gate) as _), ..Default::default() };
    let api = Api(crate::testing::engine_with(
        &["--disable-admission-plugins=ServiceAccount", flag],
        options,
    )
    .await);
    let other_server = api.0.store.reopen().await.unwrap();
    let stored = api.ok("POST", &format!("{PODS}?dryRun=All"), &pod("foreign")).await;
    let key = other_server.own_key("pods/default/foreign");
    other_server.update_if(key.clone(), Revision(0), stored.to_vec()).await.unwrap();
    until("the cache stops", async || gate.is_stopped.load(Ordering::Relaxed)).await;
    assert!(matches!(api.0.store.likely(&key), kube_storage::Likely::Absent));
    (api, stored)
}

#[tokio::test]
async fn a_stale_cache_does_not_turn_an_apply_into_a_creation() {
    let (api, stored) = with_uncached_pod("--authorization-mode=AlwaysAllow").await;
    // Without containers, it would be an invalid new pod.
    let mut labelled = with(pod("foreign"), &json!({"metadata": {"labels": {"a": "b"}}}));
    let whole = labelled.clone();
    labelled.as_object_mut().unwrap().remove("spec");
    let path = format!("{PODS}/foreign?fieldManager=m");
    for (query, config) in [("&dryRun=All", &labelled), ("&dryRun=All", &whole), ("", &whole)] {
        let reply = api.ask("APPLY", &format!("{path}{query}"), config).await;
        assert_eq!(
            (reply.code, &reply.body["metadata"]["uid"]),
            (200, &stored["metadata"]["uid"]),
            "{reply:?}"
        );
    }

    let path = format!("{PODS}/new?fieldManager=m");
    labelled["metadata"]["name"] = "new".into();
    api.refused("APPLY", &path, &labelled, 422, "spec.containers").await;
    assert_eq!(api.ask("APPLY", &path, &pod("new")).await.code, 201);
}

#[tokio::test]
async fn a_user_who_may_not_create_can_apply_an_uncached_object() {
    // The handler has authorized the patch. The engine asks only for the creation.
    let (api, stored) = with_uncached_pod("--authorization-mode=AlwaysDeny").await;
    let applied = api.ok("APPLY", &format!("{PODS}/foreign?fieldManager=m"), &pod("foreign")).await;
    assert_eq!(applied["metadata"]["uid"], stored["metadata"]["uid"]);
    api.refused("APPLY", &format!("{PODS}/new?fieldManager=m"), &pod("new"), 403, "forbidden").await;
}
