//! Opens the stores at startup.

use std::time::{Duration, Instant};

use kube_storage::{Error, Options, Store};
use mainstay_client::Client;
use telemetry::log;

use crate::settings::Settings;
use kube_model::catalog::Catalog;

/// How long startup waits for an unreachable store, as in Kubernetes, and the pause between attempts.
const STORE_WAIT: Duration = Duration::from_secs(20);
const STORE_PAUSE: Duration = Duration::from_millis(100);
/// The paths of resources whose objects expire or are rewritten regularly, so that they need not be moved when their
/// store changes.
const SHORT_LIVED: [&str; 2] = ["events", "leases"];

/// Opens the store at `endpoints`, and the stores in `--etcd-servers-overrides`.
pub(super) async fn open(
    settings: &Settings,
    endpoints: &mainstay_client::Settings,
    options: &Options,
) -> Result<Store, Error> {
    if let Some(keys) = &settings.past {
        return Store::frozen(keys.clone(), options.clone()).await;
    }
    let main = open_store(endpoints, options).await?;
    let mut overrides = Vec::new();
    for own in settings.etcd_overrides.iter().filter(|own| own.servers != settings.etcd_servers) {
        let named =
            |why: String| Error::Other(format!("--etcd-servers-overrides, {}: {why}", own.servers.join(";")));
        let other = open_store(&settings.endpoints(&own.servers), options)
            .await
            .map_err(|error| named(error.to_string()))?;
        // Objects left behind in the main store would appear to be deleted, and controllers would act on that.
        for path in own.paths.iter().filter(|path| !SHORT_LIVED.contains(&path.as_str())) {
            let prefix = main.own_key(&format!("{path}/"));
            let has_objects = |store: &Store| store.cache.any().prefix(&prefix).next().is_some();
            if has_objects(&main) && !has_objects(&other) {
                return Err(named(format!(
                    "this store has no keys below {prefix}, but the main store does: move them to this store, or leave the override out"
                )));
            }
        }
        overrides.push((own.paths.clone(), other));
    }
    Ok(main.with_overrides(overrides))
}

/// The store paths of the resources whose cache `--watch-cache-sizes` turns off.
pub(super) fn uncached_paths(settings: &Settings, built_in: &Catalog) -> Vec<String> {
    let path = |name: &String| {
        let wanted = name.split_once('.').unwrap_or((name, ""));
        let resource = built_in.preferred().find(|own| (own.plural.as_str(), own.group.as_str()) == wanted);
        if resource.is_none() {
            log!(Warn, "unknown built-in resource in --watch-cache-sizes", "resource" => name.as_str());
        }
        resource.map(|resource| resource.storage.path.clone())
    };
    settings.uncached.iter().filter_map(path).collect()
}

/// The store paths of the resources with a brief history. A CRD can have a megabyte, and its creation is two writes.
pub(super) fn brief_paths() -> Vec<String> {
    vec!["apiextensions.k8s.io/customresourcedefinitions".to_owned()]
}

/// Opens the store, which may have been started at the same time as this server.
async fn open_store(endpoints: &mainstay_client::Settings, options: &Options) -> Result<Store, Error> {
    let begun = Instant::now();
    let mut is_logged = false;
    loop {
        let opened = async { Store::open(Client::connect(endpoints.clone()).await?, options.clone()).await };
        match opened.await {
            Err(Error::Unavailable { reason }) if begun.elapsed() < STORE_WAIT => {
                if !std::mem::replace(&mut is_logged, true) {
                    log!(Warn, "waiting for the store", "error" => reason);
                }
                tokio::time::sleep(STORE_PAUSE).await;
            }
            opened => return opened,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_definitions_have_a_brief_history() {
        let catalog = Catalog::built_in();
        let brief = catalog.preferred().filter(|resource| brief_paths().contains(&resource.storage.path));
        assert!(brief.map(|resource| resource.kind.as_str()).eq(["CustomResourceDefinition"]));
    }
}
