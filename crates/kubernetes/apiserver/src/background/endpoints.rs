//! Maintains the endpoints of the service `kubernetes`, through which programs in a cluster find its API servers. Each
//! server writes a key with a lease, so the other servers know which servers are running. kube-apiserver uses the same
//! keys.

use std::{collections::BTreeSet, net::IpAddr, sync::Arc, time::Duration};

use kube_access::Cluster;
use kube_json::{Value, json};
use kube_storage::{Write, raw};
use telemetry::log;
use tokio::time::{Instant, timeout_at};

use super::{cleaning, system};
use crate::{engine::Engine, media::Media};
use kube_model::{
    codec,
    object::{at, name},
    request::{Target, Verb},
    status::{Result, Status},
};

/// Prefix of the servers' keys. Each key ends with the server's address.
const KEYS: &str = "masterleases/";
/// How long the address of a crashed server stays in the endpoints.
const LIFE: Duration = Duration::from_secs(15);
/// The interval at which a server writes its key, as in Kubernetes.
const RENEWAL: Duration = Duration::from_secs(10);
/// The interval at which it compares the endpoints with the keys, and repeats a write that has failed.
const PAUSE: Duration = Duration::from_secs(2);

/// Never returns. Does nothing if other machines cannot reach this server's address.
pub(super) async fn run(engine: &Arc<Engine>) {
    let own = engine.settings.advertise_address.filter(|_| engine.settings.serving.writes_endpoints);
    if let Some(own) = own.filter(|own| !own.is_loopback() && !own.is_unspecified()) {
        let mut stopping = engine.readiness.stopping.subscribe();
        let mut due = Instant::now();
        // Servers with different ports would take turns for ever, so the port is set only once.
        let mut port = Some(system::port(engine));
        while !*stopping.borrow_and_update() {
            let begun = Instant::now();
            if begun >= due {
                report(announce(engine, own).await.map(|()| due = begun + RENEWAL));
            }
            report(show_all(engine, port).await.map(|()| port = None));
            // A shutdown interrupts only this wait, never a write.
            let _ = timeout_at(begun + PAUSE, stopping.changed()).await;
        }
        report(withdraw(engine, own).await);
    }
    std::future::pending::<()>().await;
}

/// Removes this server from the endpoints, so that clients need not wait for its lease to expire.
async fn withdraw(engine: &Arc<Engine>, own: IpAddr) -> Result<()> {
    let key = engine.store.own_key(&format!("{KEYS}{own}"));
    if let Some(entry) = engine.store.get(&key).await? {
        engine.store.delete_if(key, entry.mod_revision).await?;
    }
    show_all(engine, None).await
}

fn report(result: Result<()>) {
    if let Err(error) = result {
        log!(Warn, "the endpoints of the kubernetes service may be wrong", "error" => error.message);
    }
}

/// Writes the key of this server with a new lease, as kube-apiserver does.
async fn announce(engine: &Engine, own: IpAddr) -> Result<()> {
    let store = &engine.store;
    let address = own.to_string();
    let record = json!({"kind": "Endpoints", "apiVersion": "v1", "metadata": {}, "subsets": [{"addresses": [{"ip": address}]}]});
    let key = store.own_key(&format!("{KEYS}{address}"));
    let record = codec::write(Media::Protobuf, &record, false)?;
    let written = store.get(&key).await?.map(|entry| entry.mod_revision).unwrap_or_default();
    store
        .commit(Write { lease: Some(store.lease(LIFE).await?), ..Write::new((key, written), record) })
        .await?;
    Ok(())
}

/// Writes the endpoints for all servers that have a key. Without a `port`, they keep theirs.
async fn show_all(engine: &Arc<Engine>, port: Option<u16>) -> Result<()> {
    let prefix = engine.store.own_key(KEYS);
    let state = engine.store.cache.latest().await?;
    let keys = state.prefix(&prefix).map(|entry| entry.key.to_string());
    let servers: BTreeSet<String> =
        keys.filter_map(|key| Some(key.strip_prefix(&prefix)?.to_owned())).collect();
    let is_v6 = engine.settings.advertise_address.is_some_and(|own| own.is_ipv6());
    let port = port.or_else(|| stored_port(engine)).unwrap_or_else(|| system::port(engine));
    for (group, plural, object) in objects(&servers, port, is_v6) {
        show(engine, group, plural, object).await?;
    }
    Ok(())
}

fn stored_port(engine: &Engine) -> Option<u16> {
    let catalog = engine.registry.catalog();
    let stored =
        engine.cluster.cached(catalog.resource("", "v1", "endpoints")?, "default", "kubernetes").ok()??;
    stored.pointer("/subsets/0/ports/0/port")?.as_i64()?.try_into().ok()
}

/// The endpoints, as `Endpoints` and as `EndpointSlice`.
fn objects(servers: &BTreeSet<String>, port: u16, is_v6: bool) -> [(&'static str, &'static str, Value); 2] {
    let ports = json!([{"name": "https", "port": port, "protocol": "TCP"}]);
    let addresses: Vec<Value> = servers.iter().map(|ip| json!({ "ip": ip })).collect();
    let endpoints: Vec<Value> =
        servers.iter().map(|ip| json!({"addresses": [ip], "conditions": {"ready": true}})).collect();
    let subsets = (!servers.is_empty()).then(|| json!([{"addresses": addresses, "ports": ports}]));
    let metadata = |label: &str, value: &str| json!({"name": "kubernetes", "namespace": "default", "labels": {label: value}});
    [
        (
            "",
            "endpoints",
            json!({"metadata": metadata("endpointslice.kubernetes.io/skip-mirror", "true"), "subsets": subsets}),
        ),
        (
            "discovery.k8s.io",
            "endpointslices",
            json!({
                "metadata": metadata("kubernetes.io/service-name", "kubernetes"),
                "addressType": if is_v6 { "IPv6" } else { "IPv4" }, "endpoints": endpoints, "ports": ports,
            }),
        ),
    ]
}

/// Writes an object if it does not exist or differs.
async fn show(engine: &Arc<Engine>, group: &str, plural: &str, object: Value) -> Result<()> {
    let catalog = engine.registry.catalog();
    let resource = catalog.resource(group, "v1", plural).ok_or_else(Status::unknown_path)?;
    let key = engine.store.key(&resource.storage, "default", name(&object));
    let Some(entry) = engine.store.cache.any().get(&key).cloned() else {
        return system::create(engine, group, plural, object).await;
    };
    let now = codec::load(resource, raw(&entry))?;
    let parts = ["subsets", "endpoints", "ports"];
    if parts.iter().all(|part| at(&now, part) == at(&object, part)) {
        return Ok(());
    }
    let target =
        Target { namespace: "default".to_owned(), ..cleaning::target(Verb::Patch, resource, name(&object)) };
    cleaning::change(engine, resource, &target, &object).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_servers_are_shown() {
        let servers = BTreeSet::from(["192.0.2.1".to_owned(), "192.0.2.2".to_owned()]);
        let [(_, _, endpoints), (_, _, slice)] = objects(&servers, 6443, false);
        assert_eq!(endpoints["subsets"][0]["addresses"], json!([{"ip": "192.0.2.1"}, {"ip": "192.0.2.2"}]));
        assert_eq!(slice["endpoints"][1]["addresses"], json!(["192.0.2.2"]));
        assert_eq!((&slice["addressType"], &slice["ports"][0]["port"]), (&json!("IPv4"), &json!(6443)));
    }
}
