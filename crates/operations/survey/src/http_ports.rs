//! Finds the pages of etcd, and of releases before 1.1, if they are served apart from gRPC, with `--listen-client-http-urls`.

use std::collections::BTreeMap;

use client::{Endpoint, Settings, fetch};
use doctor::Metrics;
use routes::Route;

/// The addresses in `http_endpoints`, the value of that flag, by the id of the member whose metrics they serve.
/// Addresses that do not answer are left out.
pub async fn addresses(settings: &Settings, http_endpoints: &str, ids: &[u64]) -> BTreeMap<u64, String> {
    let mut found = BTreeMap::new();
    for address in http_endpoints
        .split(',')
        .map(|address| address.trim().trim_end_matches("/metrics"))
        .filter(|address| !address.is_empty())
    {
        let Ok(endpoint) = Endpoint::parse(address, settings.secure) else { continue };
        let Ok(page) = fetch(&endpoint, settings, Route::Metrics.path()).await else { continue };
        let metrics = Metrics::read(&page);
        let is_there =
            |id: &u64| metrics.labelled("etcd_server_id", "server_id", &format!("{id:x}")).is_some();
        if let Some(id) = ids.iter().copied().find(is_there) {
            found.insert(id, address.to_owned());
        }
    }
    found
}
