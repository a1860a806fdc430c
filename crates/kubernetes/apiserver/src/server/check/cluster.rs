//! Compares the settings with what the store says about the servers that have run on it.

use std::collections::BTreeSet;

use kube_access::Cluster;
use kube_json::Value;
use kube_model::{
    object::{kind_of, list, meta, name, text, texts},
    release::{self, Release},
};

use super::report::Report;
use crate::{
    aggregated::local,
    engine::{Engine, shared_addresses, stored_port_range},
    findings,
    memory::stored,
    settings::Program,
};

const SAME_FLAG: &str = "give the flag as the running server has it";
const NAME_RELEASE: &str = "set --kubernetes-version or MAINSTAY_KUBERNETES_VERSION to the server's version in `kubectl version`, also for the start";

pub(super) async fn check(engine: &Engine, report: &mut Report) {
    for store in engine.store.all() {
        if let Err(error) = store.cache.check_progress().await {
            report.problem(
                format!("lists would fail: {error}"),
                "connect directly to Mainstay, or to etcd 3.5.13 or newer",
            );
        }
    }
    if let Err(why) = engine.registry.plugins.check() {
        report.problem(format!("a KMS plugin fails: {why}"), "run the check where the plugin's socket is");
    }
    if check_release(engine, report) {
        check_versions(engine, report);
    }
    check_ranges(engine, report);
    // An unreadable service is reported with all other objects.
    for case in shared_addresses(engine).await.unwrap_or_default() {
        report.note(format!("{case}: {}", findings::SHARED_ADDRESS.advice));
    }
    if engine.memory.limits.stored.is_some_and(|budget| stored::is_tight(&engine.store, budget)) {
        let what = format!(
            "the objects take {} MiB, over a quarter of the memory limit",
            stored::used(&engine.store) >> 20
        );
        report.problem(what, findings::MEMORY.advice);
    }
}

/// The unreadable ones are reported with all other objects.
pub(super) fn readable(engine: &Engine, group: &str, plural: &str) -> Vec<Value> {
    let catalog = engine.registry.catalog();
    let resource = catalog.resource(group, "v1", plural).into_iter();
    resource.flat_map(|own| engine.cluster.cached_list(own, "", usize::MAX)).flatten().collect()
}

/// Each combination of resource and verb that a role grants.
fn rights(name: &str, role: &Value) -> Vec<String> {
    let mut all = Vec::new();
    for rule in list(role, "rules") {
        for resource in texts(rule, "resources") {
            all.extend(texts(rule, "verbs").iter().map(|verb| format!("{name} {verb} {resource}")));
        }
    }
    all
}

fn default_rights(release: &Release) -> BTreeSet<String> {
    let roles =
        release.default_rbac().into_iter().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    roles
        .filter(|role| kind_of(role) == "ClusterRole")
        .flat_map(|role| rights(text(&role, "name"), &role))
        .collect()
}

fn stored_rights(engine: &Engine) -> BTreeSet<String> {
    let roles = readable(engine, "rbac.authorization.k8s.io", "clusterroles");
    roles.iter().flat_map(|role| rights(name(role), role)).collect()
}

/// Why a server that stands in for kube-apiserver must not start without the name of its release. It would give an older
/// cluster the roles of the newest one, and they would stay after a rollback. So the store must be new, or have all that later
/// releases have added.
pub(crate) fn refuse_unnamed(engine: &Engine) -> Option<String> {
    if engine.settings.program != Program::Kubernetes || engine.settings.release.is_named {
        return None;
    }
    let stored = Some(stored_rights(engine)).filter(|stored| !stored.is_empty())?;
    let oldest = release::versions().find_map(|version| Release::of(version).ok())?;
    let added = &default_rights(Release::current()) - &default_rights(&oldest);
    let own = Release::current().minor();
    (!added.is_subset(&stored)).then(|| {
        format!("the cluster's release is not named, and its store lacks default roles of 1.{own}, which this server would add: {NAME_RELEASE}")
    })
}

/// No key names the release of a cluster, so the operator must. The default roles can refute a release that is too new:
/// most releases add rights to them. Gates withhold a few, so the majority counts. Returns whether the release is plausible.
fn check_release(engine: &Engine, report: &mut Report) -> bool {
    let own = Release::current().minor();
    if !engine.settings.release.is_named {
        report.problem(
            format!("the cluster's release is not named, so this server would be 1.{own}"),
            NAME_RELEASE,
        );
        return false;
    }
    let stored = stored_rights(engine);
    let releases = release::versions().filter_map(|version| Release::of(version).ok());
    let releases: Vec<Release> = releases.filter(|release| release.minor() <= own).collect();
    let has_not_run = |pair: &&[Release]| {
        let added = &default_rights(&pair[1]) - &default_rights(&pair[0]);
        !stored.is_empty() && 2 * added.intersection(&stored).count() < added.len()
    };
    let Some(pair) = releases.windows(2).find(has_not_run) else { return true };
    report.problem(
        format!(
            "this server would be 1.{own}, but the cluster lacks the default roles of 1.{}",
            pair[1].minor()
        ),
        NAME_RELEASE,
    );
    false
}

/// At its start, kube-apiserver registers exactly the versions that it serves.
fn check_versions(engine: &Engine, report: &mut Report) {
    let served = engine.registry.served();
    let registered = readable(engine, local::GROUP, local::PLURAL);
    for service in registered.iter().filter(|own| meta(own).labels().get(local::MANAGED) == "onstart") {
        let (group, version) = (text(service, "spec.group"), text(service, "spec.version"));
        if served.version(group, version).is_none() {
            let cure = "check --kubernetes-version. For an alpha or beta version, move its clients to a stable one, and restart kube-apiserver without it";
            report.problem(format!("the cluster serves {group}/{version}, and this server would not"), cure);
        }
    }
    for service in
        local::built_in(&served).filter(|own| registered.iter().all(|other| name(other) != name(own)))
    {
        let what = format!(
            "this server would serve {}, which the cluster does not, and perhaps cannot read",
            name(&service)
        );
        report.problem(
            what,
            format!(
                "upgrade the cluster to 1.{} first, or give its --runtime-config. If the APIService was deleted, restart kube-apiserver",
                Release::current().minor()
            ),
        );
    }
}

fn check_ranges(engine: &Engine, report: &mut Report) {
    let own: Vec<String> = engine.settings.addresses.networks().iter().map(ToString::to_string).collect();
    let ranges = readable(engine, "networking.k8s.io", "servicecidrs");
    let stored =
        ranges.iter().find(|range| name(range) == "kubernetes").map(|range| texts(range, "spec.cidrs"));
    if let Some(stored) = stored.filter(|stored| *stored != own) {
        report.problem(
            format!(
                "--service-cluster-ip-range is {}, but the cluster has {}",
                own.join(","),
                stored.join(",")
            ),
            SAME_FLAG,
        );
    }
    let own = engine.settings.node_ports;
    if let Some(stored) = stored_port_range(engine).filter(|stored| *stored != own) {
        report
            .problem(format!("--service-node-port-range is {own}, but the cluster has {stored}"), SAME_FLAG);
    }
}
