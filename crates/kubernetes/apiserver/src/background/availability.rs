//! Probes each aggregated server, and reports in the `APIService` whether it answers. kube-apiserver obeys that condition
//! too, so it depends on nothing that kube-apiserver's probe ignores: not on the body, nor on the certificate.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use kube_access::outbound::{Socket, concurrently};
use kube_json::Value;
use kube_model::clock::Moment;
use kube_validation::kinds::Availability;
use telemetry::log;
use tokio::time::{sleep, timeout};

use super::downloads;
use crate::{
    aggregated::{Remote, known_availability, own_headers, stored_availability},
    engine::{self, Engine},
    proxy::Backend,
};

/// The interval between checks: `PAUSE` when all servers respond, and `SHORT_PAUSE` when some do not.
const PAUSE: Duration = Duration::from_secs(10);
const SHORT_PAUSE: Duration = Duration::from_secs(2);
const PASSED: &str = "Passed";
const ANSWER_TIME: Duration = Duration::from_secs(5);
/// The endpoints of a server are divided among this many probes. As in Kubernetes, one success is enough.
const PROBES_MAX: usize = 5;

/// Never returns.
pub(super) async fn run(engine: &Arc<Engine>) {
    loop {
        let remotes = engine.aggregated.all();
        let mut servers: BTreeMap<_, Vec<&Remote>> = BTreeMap::new();
        for remote in remotes.values() {
            let spec = &remote.object["spec"];
            let server = ["service", "caBundle", "insecureSkipTLSVerify"].map(|field| spec[field].to_vec());
            servers.entry(server).or_default().push(remote);
        }
        let checks = servers.values().map(|remotes| check(engine, remotes));
        let pause = if concurrently(checks).await.contains(&false) { SHORT_PAUSE } else { PAUSE };
        // Rate limit: two API servers that disagree would otherwise overwrite each other's condition in a tight loop.
        sleep(pause / 20).await;
        tokio::select! {
            () = engine.aggregated.changed.notified() => {}
            () = sleep(pause), if !remotes.is_empty() => {}
        }
    }
}

/// Checks the remotes of one server, and returns whether all are available.
async fn check(engine: &Engine, remotes: &[&Remote]) -> bool {
    let verdicts = concurrently(remotes.iter().map(|remote| probe(engine, remote))).await;
    let mut available = Vec::new();
    for (remote, verdict) in remotes.iter().zip(&verdicts) {
        match verdict {
            Some(Availability { is_available: true, .. }) => available.push(*remote),
            _ => remote.known().documents = None,
        }
    }
    // A client that has waited for the condition expects the resources in discovery.
    downloads::refresh(engine, &available).await;
    for (remote, verdict) in remotes.iter().zip(&verdicts) {
        if let Some(availability) = verdict {
            report(engine, remote, availability).await;
        }
    }
    available.len() == remotes.len()
}

/// `None` if the probe fails for a reason that kube-apiserver may not have.
async fn probe(engine: &Engine, remote: &Remote) -> Option<Availability> {
    if let Some(availability) = known_availability(&engine.cluster, &remote.object) {
        return Some(availability);
    }
    let sockets = remote.sockets(&engine.cluster).ok()?;
    remote.log_outcome("a probe", remote.prober.as_ref().err());
    let client = remote.prober.as_ref().ok()?;
    let ask = |sockets: &[Socket]| {
        let backend = Backend {
            sockets: sockets.to_vec(),
            client: client.clone(),
            path: remote.path(),
            is_shared: true,
        };
        async move {
            let response = timeout(ANSWER_TIME, backend.get(own_headers()?)).await;
            response.map_err(|_| "context deadline exceeded".to_owned())?.map(drop)
        }
    };
    let results = concurrently(sockets.chunks(sockets.len().div_ceil(PROBES_MAX)).map(ask)).await;
    let Some(Err(why)) = results.into_iter().reduce(Result::or) else {
        return Some(Availability {
            is_available: true,
            reason: PASSED,
            message: "all checks passed".to_owned(),
        });
    };
    let is_ours = timeout(ANSWER_TIME, client.is_incompatible(sockets.first()?)).await == Ok(true);
    remote.log_outcome("a handshake", is_ours.then_some(&why));
    let message = format!("failing or missing response from {}: {why}", remote.path());
    (!is_ours).then_some(Availability { is_available: false, reason: "FailedDiscoveryCheck", message })
}

async fn report(engine: &Engine, remote: &Remote, availability: &Availability) {
    let catalog = engine.registry.catalog();
    let reported = remote.known().reported;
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
        remote.known().reported = availability.reason;
        if reported == PASSED && is_news {
            engine.cluster.metrics.api_outages.with(&[remote.name(), availability.reason]).inc();
        }
    }
}
