//! The `Lease` in `kube-system` by which each API server says that it runs, and the removal of those of stopped servers.

use std::time::Duration;

use crypto::digest::{SHA256, digest};
use data_encoding::BASE32_NOPAD;
use kube_access::Cluster;
use kube_json::{Value, json};
use kube_model::{
    clock::Moment,
    names::Format,
    object::{meta, name, number, text},
    random::new_uid,
    request::{Target, Verb},
    status::{Result, Status},
};
use telemetry::log;

use super::{cleaning, system};
use crate::engine::{Deletion, Engine};

const GROUP: &str = "coordination.k8s.io";
const NAMESPACE: &str = "kube-system";
const LABEL: &str = "apiserver.kubernetes.io/identity";
const COMPONENT: &str = "kube-apiserver";
/// How often the lease is renewed, and how long it lasts, as in Kubernetes.
const PAUSE: Duration = Duration::from_secs(10);
const LIFE_SECONDS: i64 = 3600;

/// Never returns. A server that has its store to itself needs no lease, and leaves an idle disk alone.
pub(super) async fn run(engine: &Engine) {
    if engine.settings.data_dir.is_some() {
        return std::future::pending().await;
    }
    let host = os::net::host_name();
    let process = new_uid().unwrap_or_default();
    loop {
        if let Err(status) = renew(engine, &host, &process).await.and(collect(engine).await) {
            log!(Warn, "cannot maintain the leases of API servers", "error" => status.message);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// kube-apiserver on the same host has the same name, so each takes over the lease of the other.
fn lease_name(host: &str) -> String {
    let parts = [host, COMPONENT].map(|part| [&(part.len() as u16).to_be_bytes(), part.as_bytes()].concat());
    format!(
        "apiserver-{}",
        BASE32_NOPAD.encode(&digest(&SHA256, &parts.concat()).as_ref()[..16]).to_lowercase()
    )
}

async fn renew(engine: &Engine, host: &str, process: &str) -> Result<()> {
    let catalog = engine.registry.catalog();
    let resource = catalog.resource(GROUP, "v1", "leases").ok_or_else(Status::unknown_path)?;
    let name = lease_name(host);
    let host = if Format::LabelValue.fits(host) { host } else { "" };
    let lease = json!({
        "metadata": {"name": name.as_str(), "namespace": NAMESPACE, "labels": {LABEL: COMPONENT, "kubernetes.io/hostname": host}},
        "spec": {"holderIdentity": format!("{name}_{process}"), "leaseDurationSeconds": LIFE_SECONDS, "renewTime": Moment::now().micro_text()},
    });
    if engine.cluster.cached(resource, NAMESPACE, &name)?.is_none() {
        return system::create(engine, GROUP, "leases", lease).await;
    }
    let target = Target { namespace: NAMESPACE.to_owned(), ..cleaning::target(Verb::Patch, resource, &name) };
    cleaning::change(engine, resource, &target, &lease).await
}

pub(crate) async fn collect(engine: &Engine) -> Result<()> {
    let catalog = engine.registry.catalog();
    let resource = catalog.resource(GROUP, "v1", "leases").ok_or_else(Status::unknown_path)?;
    // An unreadable lease is left alone.
    let leases = engine.cluster.cached_list(resource, NAMESPACE, usize::MAX).into_iter().flatten();
    for lease in leases.filter(|own| meta(own).labels().get(LABEL) == COMPONENT && has_expired(own)) {
        let deletion = Deletion::exact(meta(&lease).uid().get(), "Background").unchanged(&lease);
        cleaning::delete(engine, resource, NAMESPACE, name(&lease), &deletion).await?;
    }
    Ok(())
}

fn has_expired(lease: &Value) -> bool {
    let life = Moment::parse(text(lease, "spec.renewTime")).zip(number(lease, "spec.leaseDurationSeconds"));
    life.is_none_or(|(renewed, seconds)| renewed.seconds + seconds < Moment::now().seconds)
}
