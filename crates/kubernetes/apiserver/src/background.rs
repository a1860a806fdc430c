//! Background tasks: they create the objects that every cluster has, and react to changes in the store.

mod aggregation;
mod announcements;
pub(crate) mod apis;
mod availability;
mod cleaning;
mod compaction;
mod controllers;
pub(crate) mod downloads;
mod endpoints;
mod flows;
mod garbage;
pub(crate) mod identity;
pub(crate) mod inspection;
mod key_resolver;
mod legacy_tokens;
mod owners;
mod protection;
mod quotas;
mod registration;
mod remains;
pub(crate) mod repairs;
mod rules;
mod system;

use std::{
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use kube_access::{Cluster, Lookup};
use kube_json::Value;
use kube_storage::Error;
use telemetry::log;

use self::{
    key_resolver::{BUSY, HEARTBEATS},
    rules::Rules,
};
use crate::{cluster::read, engine::Engine};
use kube_model::catalog::Resource;

/// The pause between attempts to create the system objects.
const PAUSE: Duration = Duration::from_secs(1);
/// The shortest time between two updates of the node authorizer.
const INDEX_PAUSE: Duration = Duration::from_millis(10);
/// The interval between searches for the objects that need a key which a KMS plugin has refused.
const REFUSALS_PAUSE: Duration = Duration::from_secs(5);

/// Runs all background tasks on other threads, until the connection to the store is lost.
pub(crate) async fn run(engine: &Arc<Engine>) {
    let own = Arc::clone(engine);
    let job = async move || {
        Box::pin(maintain(own)).await;
        Ok(())
    };
    // A panic was already reported by its thread.
    let _ = engine.workers.run_beside(job).await;
}

/// Watches the store until the connection is lost.
async fn maintain(engine: Arc<Engine>) {
    let mut rules = Rules::new(&engine);
    let apis_changed = rules.apis_changed.subscribe();
    // These tasks write objects, so they may have to compile and evaluate policies. A revocation must not wait for that.
    let own = Arc::clone(&engine);
    let others = async move || {
        Box::pin(start_and_control(&own)).await;
        Ok(())
    };
    tokio::select! {
        () = rules.follow() => {}
        () = apis::run(&engine, apis_changed) => {}
        () = engine.openapi.expire() => {}
        _ = engine.workers.run_beside(others) => {}
    }
}

/// Creates the system objects, and then runs the controllers.
async fn start_and_control(engine: &Arc<Engine>) {
    if engine.settings.past.is_some() {
        wait_for_definitions(engine).await;
        engine.readiness.begin();
        return std::future::pending().await;
    }
    let is_ready = Box::pin(begin(engine)).await;
    // The controllers run on a separate thread, so that their work does not delay the other tasks.
    let own = Arc::clone(engine);
    let controllers = async move || {
        Box::pin(controllers::run(&own)).await;
        Ok(())
    };
    // Creating the system objects may fail because of an admission policy or webhook. RBAC changes must take effect
    // during the retries, so that an administrator can remove that policy or webhook.
    let retry = async {
        let mut is_ready = is_ready;
        while !is_ready {
            tokio::time::sleep(PAUSE).await;
            is_ready = Box::pin(begin(engine)).await;
        }
        std::future::pending::<()>().await;
    };
    // Futures that write objects are boxed. They are large, and would be copied into the stack frame of each caller.
    tokio::select! {
        () = retry => {}
        _ = engine.workers.run(0, controllers) => {}
        () = compaction::run(engine) => {}
        () = Box::pin(endpoints::run(engine)) => {}
        () = Box::pin(announcements::run(engine)) => {}
        () = Box::pin(availability::run(engine)) => {}
        () = Box::pin(registration::run(engine)) => {}
        () = Box::pin(legacy_tokens::run(engine)) => {}
        () = Box::pin(flows::run(engine)) => {}
        () = Box::pin(identity::run(engine)) => {}
        () = Box::pin(repairs::run(engine)) => {}
        () = inspection::run(engine) => {}
        () = index_nodes(engine) => {}
        () = forget_refusals(engine) => {}
        () = loss_of_other_store(engine) => {}
    }
}

/// Never returns. A key that a KMS plugin has refused stops mattering once its objects are deleted.
async fn forget_refusals(engine: &Arc<Engine>) {
    while !engine.registry.plugins.is_empty() {
        tokio::time::sleep(REFUSALS_PAUSE).await;
        if engine.registry.plugins.has_refusals() {
            let own = Arc::clone(engine);
            let job = async move || {
                own.registry.plugins.forget_unused(&own.store);
                Ok(())
            };
            // A panic was already reported by its thread.
            let _ = engine.workers.run(0, job).await;
        }
    }
    std::future::pending::<()>().await;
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
    let mut recoveries = engine.registry.plugins.watch_recoveries();
    let job = async move || loop {
        let mut changes = own.store.follow_changes(&HEARTBEATS);
        own.index_nodes();
        let indexed = Instant::now();
        let changes = tokio::select! {
            changes = changes.next() => changes,
            Ok(()) = recoveries.changed() => continue,
        };
        match changes {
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

async fn wait_for_definitions(engine: &Engine) {
    let mut defined = engine.readiness.defined.subscribe();
    while engine.registry.unreadable().is_err() && defined.changed().await.is_ok() {}
}

/// Tries to create the system objects, and returns whether they exist.
async fn begin(engine: &Arc<Engine>) -> bool {
    wait_for_definitions(engine).await;
    if let Err(status) = system::make(engine).await {
        if engine.readiness.start_failure().as_ref() != Some(&status.message) {
            log!(Error, "cannot create the system objects", "error" => status.message.as_str());
        }
        engine.readiness.fail_start(status.message);
        return false;
    }
    // The roles and flow schemas that were just written must apply to the first request.
    if engine.store.cache.latest().await.is_ok() {
        engine.readiness.wait_for_rules(rules::last_change(engine)).await;
    }
    inspection::inspect(engine);
    engine.readiness.begin();
    true
}

/// All objects of a built-in resource, from the cache, without `managedFields`.
fn all(engine: &Engine, resource: &Resource, namespace: &str) -> Lookup<Vec<Value>> {
    engine.cluster.cached_list(resource, namespace, usize::MAX).into_iter().collect()
}

/// Like [`all`], but keeps only a summary of each object, since decoded objects are large. An unreadable object does
/// not hide the others.
fn summaries<T>(
    engine: &Engine,
    resource: &Resource,
    namespace: &str,
    summary: impl Fn(Value) -> T,
) -> Vec<Lookup<T>> {
    let prefix = engine.store.prefix_of(&resource.storage, namespace);
    let state = engine.store.cached(&prefix);
    state.prefix(&prefix).map(|entry| read(resource, entry).map(&summary)).collect()
}
