//! Tests lists, watches and metrics, and the store's suite on a cluster.

#[path = "../../../kubernetes/storage/src/suite.rs"]
mod suite;

use std::io::{BufRead, BufReader};

use serde_json::{Value, json};

use crate::apiserver::{Api, until};

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const SECRETS: &str = "/api/v1/namespaces/default/secrets";

fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object["metadata"][field].as_str().unwrap_or_default()
}

/// The events of a watch, each as its type and the name of its object.
fn watch(api: &Api, path: &str, query: &str) -> impl Iterator<Item = String> + use<> {
    let stream = api.send(true, "GET", &format!("{path}?watch=true&{query}"), "", "");
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    let events = lines.filter_map(|line| serde_json::from_str::<Value>(&line).ok()).filter(Value::is_object);
    events.map(|event| format!("{} {}", event["type"].as_str().unwrap(), text(&event["object"], "name")))
}

/// The value of a series; 0 if it does not exist.
fn metric(api: &Api, series: &str) -> u64 {
    let (_, page) = api.get("/metrics");
    let value = page.as_str().unwrap().lines().find_map(|line| line.strip_prefix(series));
    value.map_or(0, |value| value.trim().parse().unwrap())
}

#[test]
fn a_cluster_passes_the_suite_of_stores() {
    let api = Api::start();
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let client = mainstay_client::Client::connect(format!("unix://{}", api.store().display())).await;
        suite::run(&kube_storage::Store::open(client.unwrap(), suite::options()).await.unwrap()).await;
    });
}

#[test]
fn lists_and_watches_are_the_same_with_and_without_the_cache() {
    let api = Api::with(&[], &["--watch-cache-sizes=secrets#0,configmaps#5"]);
    for path in [MAPS, SECRETS] {
        // The large object is handled by worker threads.
        for (name, bytes) in [("a", 1), ("b", 100_000), ("c", 1)] {
            let metadata =
                json!({"name": name, "labels": {"in": "yes"}, "annotations": {"x": "x".repeat(bytes)}});
            api.create(path, &json!({ "metadata": metadata }));
        }
        let (_, first) = api.get(&format!("{path}?limit=1"));
        let (_, all) = api.get(path);
        assert_eq!(all["items"].as_array().unwrap().len(), 3);
        let selected = "labelSelector=in%3Dyes";
        let mut initial = watch(&api, path, &format!("{selected}&allowWatchBookmarks=true"));
        assert!(initial.by_ref().take(4).eq(["ADDED a", "ADDED b", "ADDED c", "BOOKMARK "]));

        for value in ["no", "never", "yes"] {
            api.merge(&format!("{path}/b"), &json!({"metadata": {"labels": {"in": value}}}));
        }
        api.admin_asks("DELETE", &format!("{path}/c"), "json", &Value::Null);
        let resumed =
            watch(&api, path, &format!("{selected}&resourceVersion={}", text(&all, "resourceVersion")));
        for events in [initial, resumed] {
            assert!(events.take(3).eq(["DELETED b", "ADDED b", "DELETED c"]));
        }
        // Later pages show the same state as the first page.
        let (_, rest) = api.get(&format!("{path}?limit=2&continue={}", text(&first, "continue")));
        assert_eq!(
            (rest["items"].as_array().unwrap()[..].to_vec(), text(&rest, "continue")),
            (all["items"].as_array().unwrap()[1..].to_vec(), "")
        );
    }
    let lists = |resource: &str| {
        metric(
            &api,
            &format!(r#"etcd_requests_total{{group="",operation="listWithCount",resource="{resource}"}}"#),
        )
    };
    assert_eq!((lists("configmaps"), lists("secrets")), (0, 5));
}

#[test]
fn an_expired_list_can_continue_in_the_current_state() {
    let mut api = Api::start();
    for name in ["a", "b"] {
        api.create(MAPS, &json!({"metadata": {"name": name}}));
    }
    let (_, first) = api.get(&format!("{MAPS}?limit=1"));
    assert_eq!(first["metadata"]["remainingItemCount"], 1);
    let last = api.create(MAPS, &json!({"metadata": {"name": "c"}}));
    let next = format!("{MAPS}?continue={}", text(&first, "continue"));
    api.restart();
    assert!(api.get(&next).1["items"].as_array().unwrap().iter().map(|item| text(item, "name")).eq(["b"]));
    api.etcdctl(&["compact", text(&last, "resourceVersion")]);
    api.restart();
    let (code, status) = api.get(&next);
    assert_eq!((code, &status["reason"]), (410, &json!("Expired")));
    let (_, rest) = api.get(&format!("{MAPS}?continue={}", text(&status, "continue")));
    assert!(rest["items"].as_array().unwrap().iter().map(|item| text(item, "name")).eq(["b", "c"]));
}

#[test]
fn a_watch_does_not_prune_by_an_old_schema() {
    const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    const TABS: &str = "/apis/example.com/v1/tabs";
    let api = Api::start();
    let versions = |fields: Value| json!([{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object", "properties": fields}}}]);
    let spec = json!({"group": "example.com", "scope": "Cluster", "names": {"plural": "tabs", "kind": "Tab"}, "versions": versions(json!({"old": {"type": "string"}}))});
    api.create(DEFINITIONS, &json!({"metadata": {"name": "tabs.example.com"}, "spec": spec}));
    let tab = |name: &str| json!({"apiVersion": "example.com/v1", "kind": "Tab", "metadata": {"name": name}, "old": "x"});
    let first = until(|| Some(api.post(TABS, &tab("a"))).filter(|(code, _)| *code == 201)).1;
    let mut events = watch(&api, TABS, "");
    assert_eq!(events.next().unwrap(), "ADDED a");
    let change = json!({"spec": {"versions": versions(json!({"new": {"type": "string", "default": "y"}}))}});
    assert_eq!(api.merge(&format!("{DEFINITIONS}/tabs.example.com"), &change).0, 200);
    // A list must apply the new schema to a stored object, rather than copy it unchanged.
    let listed = until(|| Some(api.get(TABS).1["items"][0].clone()).filter(|tab| tab["new"] == "y"));
    assert_eq!((listed.get("old"), &listed), (None, &api.get(&format!("{TABS}/a")).1));
    let second = api.create(TABS, &tab("b"));
    assert_eq!((events.next(), &api.get(TABS).1["items"][1]), (None, &second));
    assert_eq!(
        watch(&api, TABS, &format!("resourceVersion={}", text(&first, "resourceVersion"))).next().unwrap(),
        "ADDED b"
    );
}

#[test]
fn metrics_count_requests_and_need_a_right() {
    let api = Api::start();
    assert_eq!(api.ask(false, "GET", "/metrics", "Authorization: Bearer jane-token\r\n", "").0, 403);
    // The server creates two config maps in `kube-system` after its start.
    let creations =
        r#"etcd_request_duration_seconds_count{group="",operation="create",resource="configmaps"}"#;
    until(|| (metric(&api, creations) == 2).then_some(()));
    let mut events = watch(&api, MAPS, "");
    let map = json!({"metadata": {"name": "a"}});
    assert_eq!(
        [api.post(MAPS, &map).0, api.post(MAPS, &map).0, api.get("/api/v1/unheard").0],
        [201, 409, 404]
    );
    assert_eq!(events.next().unwrap(), "ADDED a");
    let labels = |scope: &str, verb: &str| {
        format!(r#"group="",resource="configmaps",scope="{scope}",subresource="",verb="{verb}",version="v1""#)
    };
    let post = labels("resource", "POST");
    let watches = labels("namespace", "WATCH");
    let open = format!(r#"apiserver_longrunning_requests{{component="apiserver",{watches}}}"#);
    for (series, expected) in [
        (&*format!(r#"apiserver_request_total{{code="409",component="apiserver",dry_run="",{post}}}"#), 1),
        (
            &format!(
                r#"apiserver_request_duration_seconds_bucket{{component="apiserver",dry_run="",{post},le="60"}}"#
            ),
            2,
        ),
        (creations, 2 + 2),
        (r#"apiserver_watch_cache_events_received_total{group="",resource="configmaps"}"#, 2 + 1),
        (r#"apiserver_watch_events_total{group="",resource="configmaps",version="v1"}"#, 1),
        (r#"apiserver_resource_objects{group="",resource="configmaps"}"#, 2 + 1),
        (&open, 1),
    ] {
        assert_eq!(metric(&api, series), expected, "{series}");
    }
    assert!(!api.get("/metrics").1.as_str().unwrap().contains("unheard"));
    drop(events);
    until(|| (metric(&api, &open) == 0).then_some(()));
}
