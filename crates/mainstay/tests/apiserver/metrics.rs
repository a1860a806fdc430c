//! Compares the manual's list of metrics with the server.

use serde_json::json;

use super::Api;
use crate::reference::metrics::{Reference, scraped};

const REFERENCE: Reference = Reference {
    page: "docs/apiserver-metrics.md",
    sources: &["crates/kubernetes/apiserver/src", "crates/kubernetes/access/src"],
    groups: &[
        ("Requests", &["apiserver_"]),
        ("Priority and fairness", &["apiserver_flowcontrol_"]),
        ("Watches and the cache", &["apiserver_watch_", "apiserver_terminated_", "apiserver_longrunning_"]),
        ("Storage", &["etcd_", "apiserver_storage_", "apiserver_resource_"]),
        ("Admission", &["apiserver_admission_"]),
        ("Other servers", &["rest_client_", "aggregator_"]),
        ("Controllers", &["workqueue_"]),
        ("Health", &["kubernetes_", "mainstay_"]),
    ],
};

#[test]
fn the_reference_has_all_metrics() {
    let api = Api::start();
    api.create("/api/v1/namespaces", &json!({"metadata": {"name": "shop"}}));
    api.settle();
    let pages = ["/metrics", "/metrics/slis"].map(|path| api.get(path).1.as_str().unwrap().to_owned());
    let mut rows = scraped(&pages.concat());
    // The page of a member's metrics describes these.
    let shared = telemetry::metrics().described();
    rows.retain(|name, _| !name.starts_with("process_") && shared.iter().all(|metric| metric.name != name));
    REFERENCE.assert_current(rows);
}
