//! Keeps an `APIService` for each version of a group that CRDs define.

use std::{collections::BTreeMap, time::Duration};

use kube_access::Cluster;
use kube_json::Value;
use kube_model::object::{meta, name, text};
use telemetry::log;

use super::{cleaning, system};
use crate::{
    aggregated::local::{self, GROUP, MANAGED, PLURAL},
    engine::{Deletion, Engine},
};
use kube_model::{
    request::Verb,
    status::{Result, Status},
};

/// The pause after a failure.
const PAUSE: Duration = Duration::from_secs(5);

/// Never returns.
pub(super) async fn run(engine: &Engine) {
    loop {
        engine.registry.changed.notified().await;
        while let Err(status) = follow_definitions(engine).await {
            log!(Warn, "the API services of CRDs are not up to date", "error" => status.message);
            tokio::time::sleep(PAUSE).await;
        }
    }
}

async fn follow_definitions(engine: &Engine) -> Result<()> {
    // An unreadable CRD is missing from the catalog, but still needs its API service.
    let apis = engine.registry.unreadable()?;
    let is_unknown = |group: &str| {
        apis.definitions.keys().any(|name| name.split_once('.').is_some_and(|(_, own)| own == group))
    };
    let catalog = engine.registry.catalog();
    let resource = catalog.resource(GROUP, "v1", PLURAL).ok_or_else(Status::unknown_path)?;
    let versions =
        catalog.groups.iter().flat_map(|group| group.versions.iter().map(|own| (&group.name, &own.name)));
    let mut missing: BTreeMap<String, Value> = versions
        .filter(|(group, version)| !engine.registry.is_built_in(group, version))
        .map(|(group, version)| local::custom(group, version))
        .map(|object| (name(&object).to_owned(), object))
        .collect();
    // A rejected write must not block the others.
    let mut result = Ok(());
    // An unreadable API service is left alone, and its creation below finds that it exists.
    for stored in engine.cluster.cached_list(resource, "", usize::MAX).into_iter().flatten() {
        let wanted = missing.remove(name(&stored));
        if meta(&stored).labels().get(MANAGED) != "true" {
            continue;
        }
        if let Some(mut wanted) = wanted {
            if wanted["spec"] != stored["spec"] {
                for field in ["service", "caBundle", "insecureSkipTLSVerify"] {
                    wanted["spec"][field] = Value::Null;
                }
                wanted["metadata"]["resourceVersion"] = stored["metadata"]["resourceVersion"].clone();
                let target = cleaning::target(Verb::Patch, resource, name(&stored));
                result = result.and(cleaning::change(engine, resource, &target, &wanted).await);
            }
        } else if !is_unknown(text(&stored, "spec.group")) {
            let deletion = Deletion::exact(meta(&stored).uid().get(), "Background");
            result = result.and(cleaning::delete(engine, resource, "", name(&stored), &deletion).await);
        }
    }
    for object in missing.into_values() {
        result = result.and(system::create(engine, GROUP, PLURAL, object).await);
    }
    result
}
