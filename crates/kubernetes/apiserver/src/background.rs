//! Background tasks: they create the objects that every cluster has, and react to changes in the store.

mod aggregation;
mod announcements;
mod availability;
mod cleaning;
mod compaction;
mod controllers;
mod endpoints;
mod flows;
mod garbage;
mod legacy_tokens;
mod owners;
mod places;
mod protection;
mod quotas;
mod registration;
mod system;

use std::{
    collections::BTreeMap,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use kube_access::authorization::RbacKind;
use kube_storage::{Error, Event, Follower, Revision, raw};
use serde_json::Value;
use telemetry::log;

use self::places::{BUSY, HEARTBEATS};
use crate::{
    catalog::{Catalog, Resource},
    codec, definitions,
    engine::Engine,
    flow_control,
    object::text,
};

/// The pause between attempts to create the system objects.
const PAUSE: Duration = Duration::from_secs(1);
/// The shortest time between two updates of the node authorizer.
const INDEX_PAUSE: Duration = Duration::from_millis(10);

/// Runs all background tasks on other threads, until the connection to the store is lost.
pub(crate) async fn run(engine: &Arc<Engine>) {
    let own = Arc::clone(engine);
    let job = async move || {
        maintain(own).await;
        Ok(())
    };
    // A panic was already reported by its thread.
    let _ = engine.workers.run_beside(job).await;
}

/// Creates the system objects. Then watches the store until the connection is lost.
async fn maintain(engine: Arc<Engine>) {
    let (state, changes) = engine.store.cache.follow(&BUSY);
    let mut position = state.revision();
    drop(state);
    refresh(&engine, [true; 3]);
    let is_ready = begin(&engine, &mut position).await;
    // The controllers run on a separate thread, so that their work does not delay updates to RBAC roles and CRDs.
    let own = Arc::clone(&engine);
    let controllers = async move || {
        controllers::run(&own).await;
        Ok(())
    };
    // Creating the system objects may fail because of an admission policy or webhook. RBAC changes must take effect
    // during the retries, so that an administrator can remove that policy or webhook.
    let retry = async {
        let (mut is_ready, mut position) = (is_ready, position);
        while !is_ready {
            tokio::time::sleep(PAUSE).await;
            is_ready = begin(&engine, &mut position).await;
        }
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = retry => {}
        () = follow(&engine, changes, position) => {}
        _ = engine.workers.run(0, controllers) => {}
        () = compaction::run(&engine) => {}
        () = endpoints::run(&engine) => {}
        () = announcements::run(&engine) => {}
        () = availability::run(&engine) => {}
        () = registration::run(&engine) => {}
        () = legacy_tokens::run(&engine) => {}
        () = flows::run(&engine) => {}
        () = index_nodes(&engine) => {}
        () = loss_of_other_store(&engine) => {}
    }
}

/// Returns when the connection to a store in `--etcd-servers-overrides` is lost. Its stale cache would otherwise still
/// be served.
async fn loss_of_other_store(engine: &Engine) {
    while engine.store.all().count() > 1 {
        match engine.store.follow_changes(&BUSY).next().await {
            Ok(_) | Err(Error::Compacted { .. }) => tokio::time::sleep(PAUSE).await,
            Err(error) => {
                return log!(Error, "the connection to a store is lost", "error" => error.to_string());
            }
        }
    }
    std::future::pending::<()>().await;
}

/// Indexes pods and volumes for the node authorizer, on a dedicated thread. Returns when the connection to the store is
/// lost.
async fn index_nodes(engine: &Arc<Engine>) {
    if engine.access.authorizers.nodes.is_none() {
        return std::future::pending().await;
    }
    let own = Arc::clone(engine);
    let job = async move || loop {
        let mut changes = own.store.follow_changes(&HEARTBEATS);
        own.index_nodes();
        let indexed = Instant::now();
        match changes.next().await {
            // Blocks this thread instead of using an async timer, which would also wake the store's thread.
            Ok(_) | Err(Error::Compacted { .. }) => {
                thread::sleep(INDEX_PAUSE.saturating_sub(indexed.elapsed()));
            }
            Err(_) => return Ok(()),
        }
    };
    // A panic was already reported by its thread.
    let _ = engine.workers.run_beside(job).await;
}

/// Tries to create the system objects, and returns whether they exist. `position` is the revision up to which CRDs and
/// RBAC roles are in effect.
async fn begin(engine: &Arc<Engine>, position: &mut Revision) -> bool {
    if let Err(status) = system::make(engine).await {
        if engine.readiness.start_failure().as_ref() != Some(&status.message) {
            log!(Error, "cannot create the system objects", "error" => status.message.as_str());
        }
        engine.readiness.fail_start(status.message);
        return false;
    }
    // The roles that were just written must apply to the first request.
    if let Ok(state) = engine.store.cache.latest().await
        && state.revision() > *position
    {
        *position = state.revision();
        refresh(engine, [true; 3]);
    }
    engine.readiness.begin();
    true
}

/// Applies changes to CRDs, RBAC roles and flow schemas until the connection to the store is lost.
async fn follow(engine: &Engine, mut changes: Follower, position: Revision) {
    // For each element of `Affected`, the revision up to which changes have been applied.
    let mut applied = [position; 3];
    loop {
        match changes.next().await {
            Ok(events) => {
                let revision = events.last().map_or(position, |event| event.revision);
                let mut affected = concerns(engine, &events);
                // A refresh reads the newest state, which can include many of the changes that follow.
                let now = engine.store.cache.any().revision();
                for (is_affected, applied) in affected.iter_mut().zip(&mut applied) {
                    *is_affected &= revision > *applied;
                    if *is_affected {
                        *applied = now;
                    }
                }
                refresh(engine, affected);
                engine.readiness.enforce(revision);
                if events.iter().any(|event| event.object.is_none()) {
                    tidy_quotas(engine);
                }
            }
            Err(Error::Compacted { .. }) => {
                let state;
                (state, changes) = engine.store.cache.follow(&BUSY);
                let now = state.revision();
                refresh(engine, [true; 3]);
                applied = [now; 3];
                engine.readiness.enforce(now);
            }
            Err(error) => {
                return log!(Error, "the connection to the store is lost", "error" => error.to_string());
            }
        }
    }
}

fn tidy_quotas(engine: &Engine) {
    if let Some(quotas) = engine.registry.catalog().resource("", "v1", "resourcequotas") {
        engine.quotas.tidy(&engine.store.prefix_of(&quotas.storage, ""));
    }
}

/// Three flags: whether a change affects CRDs or API services, RBAC, and flow control.
type Affected = [bool; 3];

fn concerns(engine: &Engine, events: &[Arc<Event>]) -> Affected {
    let catalog = engine.registry.catalog();
    let prefix = |group: &str, plural: &str| {
        let resource = catalog.resource(group, "v1", plural)?;
        Some(engine.store.prefix_of(&resource.storage, ""))
    };
    let touches = |prefix: Option<String>| {
        prefix.is_some_and(|prefix| events.iter().any(|event| event.key.starts_with(prefix.as_bytes())))
    };
    let definitions = touches(prefix("apiextensions.k8s.io", "customresourcedefinitions"))
        || touches(prefix("apiregistration.k8s.io", "apiservices"));
    let rights = RbacKind::ALL.iter().any(|kind| touches(prefix(RbacKind::GROUP, kind.plural())));
    let flows =
        [flow_control::LEVELS, flow_control::SCHEMAS].map(|plural| prefix(flow_control::GROUP, plural));
    [definitions, rights, flows.into_iter().any(touches)]
}

/// All objects of a built-in resource, from the cache, without `managedFields`. Objects that cannot be decoded are logged and
/// skipped.
pub(crate) fn all(engine: &Engine, resource: &Resource, namespace: &str) -> Vec<Value> {
    summaries(engine, resource, namespace, |object| object).0
}

/// Like [`all`], but keeps only a summary of each object, since decoded objects are large. Also counts the objects that
/// cannot be decoded.
fn summaries<T>(
    engine: &Engine,
    resource: &Resource,
    namespace: &str,
    summary: impl Fn(Value) -> T,
) -> (Vec<T>, usize) {
    let prefix = engine.store.prefix_of(&resource.storage, namespace);
    let state = engine.store.cached(&prefix);
    let (mut objects, mut unreadable) = (Vec::new(), 0);
    for entry in state.prefix(&prefix) {
        match codec::glance(resource, raw(entry), &[]) {
            Ok(object) => objects.push(summary(object)),
            Err(status) => {
                unreadable += 1;
                log!(Warn, "skipping an object that cannot be read", "key" => entry.key.to_string(), "error" => status.message.as_str());
            }
        }
    }
    (objects, unreadable)
}

/// The custom resources of all CRDs. `resource` is the CRD resource itself.
fn custom(engine: &Engine, catalog: &Catalog, resource: &Resource) -> Vec<Resource> {
    let mut known = by_definition(catalog);
    let prefix = engine.store.prefix_of(&resource.storage, "");
    let mut custom = Vec::new();
    for entry in engine.store.cache.any().prefix(&prefix) {
        let name = String::from_utf8_lossy(&entry.key[prefix.len()..]).into_owned();
        if let Some(same) = known.remove(&(name, entry.mod_revision.0)) {
            custom.extend(same);
            continue;
        }
        let definition = codec::load(resource, raw(entry));
        match definition.map_err(|status| status.message).and_then(|own| definitions::resources(&own)) {
            Ok(resources) => custom.extend(resources),
            Err(why) => log!(Warn, "a CRD cannot be served", "error" => why),
        }
    }
    custom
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

fn refresh(engine: &Engine, [definitions, rights, flows]: Affected) {
    let catalog = engine.registry.catalog();
    if definitions
        && let Some(resource) = catalog.resource("apiextensions.k8s.io", "v1", "customresourcedefinitions")
    {
        engine.registry.serve(custom(engine, &catalog, resource));
    }
    if definitions && let Some(resource) = catalog.resource("apiregistration.k8s.io", "v1", "apiservices") {
        let mut services = all(engine, resource, "");
        // No other server can take over a built-in API.
        services
            .retain(|own| !engine.registry.is_built_in(text(own, "spec.group"), text(own, "spec.version")));
        engine.aggregated.serve(services, engine.settings.proxy_identity.as_ref());
    }
    if rights {
        engine.index_roles();
    }
    if flows {
        flows::refresh(engine);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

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
