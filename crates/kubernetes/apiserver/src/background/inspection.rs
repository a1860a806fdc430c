//! Looks for unreadable objects, failing webhooks and a lack of memory, and decides whether a new server may become ready.

use std::{sync::Arc, time::Duration};

use kube_model::catalog::{Encoding, Resource};

use crate::{engine::Engine, findings, memory::stored};

/// The time between two rounds, and the same while the server is not ready because of an object.
const PAUSE: Duration = Duration::from_secs(10);
const SHORT_PAUSE: Duration = Duration::from_secs(1);

/// Never returns.
pub(super) async fn run(engine: &Arc<Engine>) {
    loop {
        tokio::time::sleep(if engine.readiness.objects().is_ok() { PAUSE } else { SHORT_PAUSE }).await;
        let own = Arc::clone(engine);
        let job = async move || {
            inspect(&own);
            Ok(())
        };
        // A panic was already reported by its thread.
        let _ = engine.workers.run(0, job).await;
    }
}

pub(crate) fn inspect(engine: &Engine) {
    let served = engine.registry.served();
    // The start does not wait for custom resources. CRDs and API services are read anyway, in order to serve them.
    let is_due = |own: &&Resource| match own.definition {
        Some(_) => engine.readiness.has_begun(),
        None => own.storage.encoding == Encoding::Protobuf,
    };
    let found = engine.survey.update(&engine.cluster, served.preferred().map(|own| &**own).filter(is_due));
    let rules = engine.registry.unreadable().unwrap_or_default().check().and(engine.readiness.rules()).err();
    let built_in = found.iter().find(|own| own.is_built_in).map(|own| own.first.clone());
    engine.readiness.set_objects(built_in.or(rules.clone()));
    let all = found.into_iter().map(|own| own.first).chain(rules);
    let mut cases: Vec<String> =
        all.map(|first| format!("a resource cannot be listed because of {first}")).collect();
    cases.sort();
    cases.dedup();
    engine.findings.set(findings::UNREADABLE, cases);

    engine.findings.set(findings::WEBHOOK, engine.cluster.failing_webhooks.cases());
    engine.cluster.conversions.forget_outdated(&engine.store);

    let is_tight = engine.memory.limits.stored.is_some_and(|budget| stored::is_tight(&engine.store, budget));
    let what =
        "stored objects take over a quarter of the memory limit, so the largest namespaces may not grow";
    engine.findings.set(findings::MEMORY, Vec::from_iter(is_tight.then(|| what.to_owned())));
}
