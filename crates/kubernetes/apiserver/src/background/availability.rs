//! Asks each aggregated server for its resources, and reports in the `APIService` whether it answers.

use std::{sync::Arc, time::Duration};

use crypto::digest::{SHA256, digest};
use http::{HeaderMap, HeaderValue, header};
use kube_access::{MASTERS, outbound::concurrently};
use kube_json::Value;
use kube_model::{clock::Moment, openapi::v2::Foreign, user::User};
use kube_validation::kinds::Availability;
use os::IgnorePoison;
use telemetry::log;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    aggregated::{Documents, OldSchemas, Remote, known_availability, name_user, stored_availability},
    engine::{self, Engine},
};

/// The interval between checks: `PAUSE` when all servers respond, and `SHORT_PAUSE` when some do not.
const PAUSE: Duration = Duration::from_secs(10);
const SHORT_PAUSE: Duration = Duration::from_secs(2);
/// `/openapi/v2` is large, so it is read less often, as in Kubernetes.
const OLD_SCHEMAS_EVERY: Duration = Duration::from_secs(60);
const PASSED: &str = "Passed";
const ANSWER_TIME: Duration = Duration::from_secs(5);
const DOCUMENT_BYTES_MAX: usize = 4 << 20;

/// Never returns.
pub(super) async fn run(engine: &Arc<Engine>) {
    loop {
        let remotes = engine.aggregated.all();
        let checks = remotes
            .iter()
            .map(|((group, version), remote)| check(engine, remote, format!("apis/{group}/{version}")));
        let pause = if concurrently(checks).await.contains(&false) { SHORT_PAUSE } else { PAUSE };
        // Rate limit: two API servers that disagree would otherwise overwrite each other's condition in a tight loop.
        sleep(pause / 20).await;
        tokio::select! {
            () = engine.aggregated.changed.notified() => {}
            () = sleep(pause), if !remotes.is_empty() => {}
        }
    }
}

async fn check(engine: &Engine, remote: &Remote, path: String) -> bool {
    let (documents, availability) = match known_availability(&engine.cluster, &remote.object) {
        Some(availability) => (None, availability),
        None => match documents(engine, remote, &path).await {
            Ok(documents) => (
                Some(documents),
                Availability { is_available: true, reason: PASSED, message: "all checks passed".to_owned() },
            ),
            Err(why) => {
                let message = format!("failing or missing response from /{path}: {why}");
                (None, Availability { is_available: false, reason: "FailedDiscoveryCheck", message })
            }
        },
    };
    remote.learn(documents);
    let catalog = engine.registry.catalog();
    let reported = *remote.reported.lock().ignore_poison();
    let is_news = reported != availability.reason;
    // Other servers word the same verdict differently, so each reason is written only once. The result does not apply if
    // the spec has changed meanwhile.
    let changed = |old: &Value| {
        let is_due = is_news || stored_availability(old) != Some(availability.is_available);
        availability.applied_to(old, Moment::now()).filter(|_| is_due && old["spec"] == remote.object["spec"])
    };
    if let Some(resource) =
        changed(&remote.object).and(catalog.resource("apiregistration.k8s.io", "v1", "apiservices"))
        && let Err(status) = engine::write_status(engine, resource, remote.name(), changed).await
    {
        log!(Warn, "the status of an APIService has not been written yet", "error" => status.message);
    } else {
        *remote.reported.lock().ignore_poison() = availability.reason;
        if reported == PASSED && is_news {
            engine.cluster.metrics.api_outages.with(&[remote.name(), availability.reason]).inc();
        }
    }
    availability.is_available
}

async fn documents(engine: &Engine, remote: &Remote, path: &str) -> Result<Documents, String> {
    let resources = get(engine, remote, path).await?;
    let (index, old_schemas) =
        tokio::join!(get(engine, remote, "openapi/v3"), old_schemas(engine, remote, path));
    Ok(Documents { resources, schemas: index.unwrap_or_default()["paths"][path].clone(), old_schemas })
}

/// The last usable document stays if the next one is not.
async fn old_schemas(engine: &Engine, remote: &Remote, path: &str) -> Arc<OldSchemas> {
    let known = remote.documents().map(|documents| Arc::clone(&documents.old_schemas));
    if let Some(recent) = known.as_ref().filter(|known| known.asked.elapsed() < OLD_SCHEMAS_EVERY) {
        return Arc::clone(recent);
    }
    let read = get(engine, remote, "openapi/v2").await.and_then(|document| {
        let tag = golang::hex(digest(&SHA256, document.to_string().as_bytes()).as_ref());
        Ok((Arc::new(Foreign::of(&document, &format!("/{path}/"))?), tag))
    });
    let (parts, tag) = match (read, known) {
        (Ok(read), _) => read,
        (Err(_), Some(known)) => (Arc::clone(&known.parts), known.tag.clone()),
        (Err(why), None) => {
            log!(Warn, "/openapi/v2 lacks the schemas of an aggregated server", "name" => remote.name(), "error" => why);
            Default::default()
        }
    };
    Arc::new(OldSchemas { parts, tag, asked: Instant::now() })
}

async fn get(engine: &Engine, remote: &Remote, path: &str) -> Result<Value, String> {
    let mut headers = HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static("application/json"))]);
    name_user(
        &mut headers,
        &User {
            name: "system:kube-aggregator".to_owned(),
            groups: vec![MASTERS.to_owned()],
            ..User::default()
        },
    )?;
    let backend = remote.backend(&engine.cluster, format!("/{path}"))?;
    let bytes = timeout(ANSWER_TIME, backend.get(headers, DOCUMENT_BYTES_MAX))
        .await
        .map_err(|_| "context deadline exceeded")??;
    serde_json::from_slice(&bytes).map_err(|error| format!("the response is not JSON: {error}"))
}
