//! Serves the resources of CRDs and API services. Compiling a schema can take seconds, so this has its own thread.

use std::{collections::BTreeMap, sync::Arc};

use kube_access::{Lookup, Unreadable};
use kube_storage::{Entry, Revision, raw};
use telemetry::log;
use tokio::sync::watch;

use crate::{
    cluster::{read, unreadable},
    engine::Engine,
    followed::report,
    registry::UnreadableApis,
};
use kube_model::{
    catalog::{Catalog, Resource},
    codec,
    object::text,
};
use kube_validation::definitions;

pub(crate) const DEFINITIONS: (&str, &str) = ("apiextensions.k8s.io", "customresourcedefinitions");
pub(super) const SERVICES: (&str, &str) = ("apiregistration.k8s.io", "apiservices");

/// `changed` is the revision of the last change to a CRD or an API service. Returns when its sender is dropped.
pub(super) async fn run(engine: &Arc<Engine>, mut changed: watch::Receiver<Revision>) {
    let own = Arc::clone(engine);
    let job = async move || {
        let mut recoveries = own.registry.plugins.watch_recoveries();
        loop {
            // A refresh reads the newest state, which can include many of the changes that are reported later.
            let applied = own.store.cache.any().revision();
            refresh(&own);
            own.readiness.defined.send_replace(applied);
            let is_changed = async { changed.wait_for(|revision| *revision > applied).await.is_ok() };
            tokio::select! {
                is_changed = is_changed => if !is_changed { return Ok(()) },
                Ok(()) = recoveries.changed() => {}
            }
        }
    };
    // A panic was already reported by its thread.
    let _ = engine.workers.run_beside(job).await;
}

/// Serves the CRDs and API services that are in the cache.
pub(crate) fn refresh(engine: &Engine) {
    let catalog = engine.registry.catalog();
    let before = engine.registry.unreadable().unwrap_or_default();
    let mut known = by_definition(&catalog);
    let mut custom = Vec::new();
    let (group, plural) = DEFINITIONS;
    let definitions = each(engine, group, plural, &before.definitions, |resource, name, entry| {
        if let Some(same) = known.remove(&(name.to_owned(), entry.mod_revision.0)) {
            custom.extend(same);
            return Ok(());
        }
        let definition = codec::load(resource, raw(entry)).map_err(|why| unreadable(entry, &why.message))?;
        match definitions::resources(&definition) {
            Ok(resources) => custom.extend(resources),
            Err(why) => log!(Warn, "a CRD cannot be served", "error" => why),
        }
        Ok(())
    });
    let mut remote = Vec::new();
    let (group, plural) = SERVICES;
    let services = each(engine, group, plural, &before.services, |resource, _, entry| {
        let service = read(resource, entry)?;
        // No other server can take over a built-in API.
        if !engine.registry.is_built_in(text(&service, "spec.group"), text(&service, "spec.version")) {
            remote.push(service);
        }
        Ok(())
    });
    if engine.settings.past.is_none() {
        engine.aggregated.serve(
            remote,
            engine.settings.proxy_identity.as_ref(),
            &engine.access.outbound.egress.cluster,
        );
    }
    engine.registry.serve(custom, UnreadableApis { definitions, services });
}

/// Calls `visit` with the name and the entry of each object of a built-in resource. Returns the objects that it cannot
/// read, and logs those that are not in `reported`.
fn each(
    engine: &Engine,
    group: &str,
    plural: &str,
    reported: &BTreeMap<String, Unreadable>,
    mut visit: impl FnMut(&Resource, &str, &Entry) -> Lookup<()>,
) -> BTreeMap<String, Unreadable> {
    let catalog = engine.registry.catalog();
    let mut failed = BTreeMap::new();
    let Some(resource) = catalog.resource(group, "v1", plural) else { return failed };
    let prefix = engine.store.prefix_of(&resource.storage, "");
    for entry in engine.store.cache.any().prefix(&prefix) {
        let name = String::from_utf8_lossy(&entry.key[prefix.len()..]);
        if let Err(unreadable) = visit(resource, &name, entry) {
            if !reported.contains_key(&*name) {
                report(&unreadable);
            }
            failed.insert(name.into_owned(), unreadable);
        }
    }
    failed
}

/// The custom resources that are served now, keyed by the name and revision of their CRD. They are reused while the CRD
/// is unchanged, since compiling schemas is slow.
fn by_definition(catalog: &Catalog) -> BTreeMap<&(String, i64), Vec<Resource>> {
    let mut known: BTreeMap<_, Vec<Resource>> = BTreeMap::new();
    let versions = catalog.groups.iter().flat_map(|group| &group.versions);
    for resource in versions.flat_map(|version| &version.resources) {
        if let Some(definition) = &resource.definition {
            known.entry(definition).or_default().push(Resource::clone(resource));
        }
    }
    known
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn all_versions_of_a_definition_are_kept() {
        let definition = json!({
            "metadata": {"name": "tabs.example.com", "resourceVersion": "7"},
            "spec": {"group": "example.com", "scope": "Cluster", "names": {"plural": "tabs", "kind": "Tab"},
                "versions": [{"name": "v1", "served": true, "storage": true}, {"name": "v2", "served": true}]},
            "status": {"conditions": [{"type": "Established", "status": "True"}]},
        });
        let resources = definitions::resources(&definition).unwrap();
        let catalog = Catalog::with(&Catalog::built_in(), resources);
        let mut known = by_definition(&catalog);
        assert!(known.remove(&("tabs.example.com".to_owned(), 8)).is_none());
        let same = known.remove(&("tabs.example.com".to_owned(), 7)).unwrap();
        assert_eq!(same.iter().map(|resource| resource.version.as_str()).collect::<Vec<_>>(), ["v2", "v1"]);
        assert!(known.is_empty());
    }
}
