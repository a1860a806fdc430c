//! Creates the objects that every cluster has: namespaces, roles, priority classes, flow schemas, and the service
//! `kubernetes`.

use std::sync::Arc;

use kube_access::{Cluster, MASTERS, authorization::Aggregation, outbound::concurrently};
use kube_json::{Value, json};
use kube_model::user::User;
use kube_storage::{Outcome, Revision, Write};
use tokio::task::{JoinSet, yield_now};

use super::cleaning;
use crate::{
    aggregated::local,
    engine::{self, Call, Engine},
    flow_control,
};
use kube_model::{
    catalog::Resource,
    clock::Moment,
    codec::Body,
    object::{is_deleting, kind_of, list, meta},
    query::Query,
    release::Release,
    request::{Target, Verb},
    status::{Result, Status},
};

const NAMESPACES: [&str; 4] = ["default", "kube-system", "kube-public", "kube-node-lease"];
/// Priority classes: name, value and description.
const PRIORITIES: [(&str, i64, &str); 2] = [
    (
        "system-node-critical",
        2_000_001_000,
        "Used for system critical pods that must not be moved from their current node.",
    ),
    (
        "system-cluster-critical",
        2_000_000_000,
        "Used for system critical pods that must run in the cluster, but can be moved to another node if necessary.",
    ),
];
/// The owner of the fields of system objects.
pub(super) const MANAGER: &str = "kube-apiserver";
const RBAC: &str = "rbac.authorization.k8s.io";
const AUTO_UPDATE: &str = "rbac.authorization.kubernetes.io/autoupdate";
const NETWORKING: &str = "networking.k8s.io";

/// Maximum number of writes in one transaction. etcd's limit is a little higher.
const AT_ONCE: usize = 100;

/// Group, resource and content of an object.
type Wanted = (&'static str, &'static str, Value);

/// Creates the system objects that do not exist.
pub(super) async fn make(engine: &Arc<Engine>) -> Result<()> {
    let mut objects = namespaces();
    objects.extend(PRIORITIES.map(|(name, value, description)| {
        let class = json!({"metadata": {"name": name}, "value": value, "description": description});
        ("scheduling.k8s.io", "priorityclasses", class)
    }));
    for plural in [flow_control::LEVELS, flow_control::SCHEMAS] {
        objects.extend(flow_control::defaults(plural).map(|object| (flow_control::GROUP, plural, object)));
    }
    let mut plurals = Vec::new();
    let mut roles = Vec::new();
    for line in Release::current().default_rbac() {
        let mut object: Value = serde_json::from_str(line).map_err(Status::internal)?;
        plurals.push(plural(kind_of(&object)));
        roles.push(role(&mut object));
    }
    if engine.settings.controllers {
        // The aggregation controller would add these rules too, but only after the first requests have been served.
        Aggregation::fill_in(&mut roles);
    }
    objects.extend(plurals.into_iter().zip(roles).map(|(plural, role)| (RBAC, plural, role)));
    objects.extend(local::built_in(&engine.registry.served()).map(|own| (local::GROUP, local::PLURAL, own)));
    if engine.store.cache.any().is_empty() {
        make_together(engine, &objects).await?;
    } else {
        for (_, plural, object) in objects.iter().filter(|(group, ..)| *group == RBAC) {
            restore_rights(engine, plural, object).await?;
        }
    }
    let (namespaces, others) = objects.split_at(NAMESPACES.len());
    all(engine, namespaces).await?;
    all(engine, others).await?;
    // The service and the IP range are created concurrently, since the first request waits for both.
    let service = [("", "services", kubernetes(engine))];
    tokio::try_join!(all(engine, &service), range(engine)).map(drop)
}

/// Creates again those system objects that Kubernetes looks after at all times, and not only at its start.
pub(super) async fn restore(engine: &Arc<Engine>) -> Result<()> {
    let namespaces = all(engine, &namespaces()).await;
    namespaces.and(range(engine).await).and(all(engine, &[("", "services", kubernetes(engine))]).await)
}

fn namespaces() -> Vec<Wanted> {
    NAMESPACES.map(|name| ("", "namespaces", json!({"metadata": {"name": name}}))).into()
}

/// Adds the missing rules to a default role, or the missing subjects to a binding, unless the object's annotation
/// forbids that. The controllers of a newer Kubernetes need permissions that an older server did not grant.
async fn restore_rights(engine: &Engine, plural: &str, wanted: &Value) -> Result<()> {
    let catalog = engine.registry.catalog();
    let resource = catalog.resource(RBAC, "v1", plural).ok_or_else(Status::unknown_path)?;
    let namespace = meta(wanted).namespace().get();
    let name = meta(wanted).name().get();
    // An unreadable role must not fail the start: `/livez` would fail too, and the server is needed to delete the role.
    let Ok(Some(stored)) = engine.cluster.cached(resource, namespace, name) else { return Ok(()) };
    let field = if wanted.get("roleRef").is_some() { "subjects" } else { "rules" };
    let present = list(&stored, field);
    let missing = list(wanted, field)
        .iter()
        .filter(|own| !(present.contains(own) || field == "rules" && is_granted(own, present)));
    let all: Vec<&Value> = present.iter().chain(missing).collect();
    if all.len() == present.len()
        || meta(&stored).annotations().get(AUTO_UPDATE) == "false"
        || stored.get("aggregationRule").is_some()
        // The subjects must not be added if the binding now refers to a different role.
        || stored["roleRef"] != wanted["roleRef"]
    {
        return Ok(());
    }
    let patch = json!({"metadata": {"resourceVersion": meta(&stored).resource_version().get()}, field: all});
    let target = Target { namespace: namespace.to_owned(), ..cleaning::target(Verb::Patch, resource, name) };
    cleaning::change(engine, resource, &target, &patch).await
}

/// Whether other rules together grant all of a rule. An upgrade of kube-apiserver adds each new right as a rule of its own.
fn is_granted(rule: &Value, rules: &[Value]) -> bool {
    fn by(rule: &Value, fields: &[&str], candidates: Vec<&Value>) -> bool {
        let Some((field, others)) = fields.split_first() else { return !candidates.is_empty() };
        let those = |fits: &dyn Fn(&[Value]) -> bool| {
            by(rule, others, candidates.iter().copied().filter(|own| fits(list(own, field))).collect())
        };
        match list(rule, field) {
            [] => those(&<[Value]>::is_empty),
            wanted => wanted.iter().all(|word| {
                those(&|own| own.contains(word) || (own.is_empty() && *field == "resourceNames"))
            }),
        }
    }
    by(rule, &["apiGroups", "resources", "resourceNames", "nonResourceURLs", "verbs"], rules.iter().collect())
}

/// Keeps the object that describes the range of cluster IPs. One that contradicts the flag is left alone.
async fn range(engine: &Engine) -> Result<()> {
    let name = "kubernetes";
    let cidrs: Vec<String> = engine.settings.addresses.networks().iter().map(ToString::to_string).collect();
    let object = json!({"metadata": {"name": name}, "spec": {"cidrs": cidrs}});
    let catalog = engine.registry.catalog();
    let resource = catalog.resource(NETWORKING, "v1", "servicecidrs").ok_or_else(Status::unknown_path)?;
    match engine.cluster.cached(resource, "", name) {
        Ok(None) => create(engine, NETWORKING, "servicecidrs", object).await?,
        Ok(Some(stored)) => {
            let (own, wanted) = (list(&stored, "spec.cidrs"), list(&object, "spec.cidrs"));
            if own.len() < wanted.len() && wanted.starts_with(own) {
                // The cluster has gained its second IP family.
                return cleaning::change(
                    engine,
                    resource,
                    &cleaning::target(Verb::Patch, resource, name),
                    &object,
                )
                .await;
            }
            if own != wanted || is_deleting(&stored) || !list(&stored, "status.conditions").is_empty() {
                return Ok(());
            }
        }
        // The start must not fail, because the server is needed to delete an unreadable object.
        Err(_) => return Ok(()),
    }
    let target = Target { subresource: "status".to_owned(), ..cleaning::target(Verb::Patch, resource, name) };
    let condition = json!({
        "type": "Ready", "status": "True", "reason": "", "message": "Kubernetes default Service CIDR is ready",
        "lastTransitionTime": Moment::now().text(),
    });
    cleaning::change(engine, resource, &target, &json!({"status": {"conditions": [condition]}})).await
}

/// Creates the objects in an empty store in a few large transactions. A transaction fails if another server has created
/// one of the objects in it; the objects are then created one by one.
async fn make_together(engine: &Engine, objects: &[Wanted]) -> Result<()> {
    let catalog = engine.registry.catalog();
    let user = itself();
    let query = Query::default();
    let mut commits = JoinSet::new();
    for part in objects.chunks(AT_ONCE) {
        let mut also = Vec::new();
        for (group, plural, object) in part {
            let resource = catalog.resource(group, "v1", plural).ok_or_else(Status::unknown_path)?;
            let (target, body) = creation(resource, object.clone());
            let call = Call::new(engine, resource, &target, &query, &user, MANAGER)?;
            let (key, bytes) = engine::prepared(&call, body)?;
            also.push((key, bytes.into()));
        }
        let Some((key, value)) = also.pop() else { continue };
        let others = also.iter().map(|(key, _): &(String, _)| (key.clone(), Revision(0))).collect();
        let store = engine.store.clone();
        let write = Write { seen: (key, Revision(0)), value, lease: None, others, also };
        // The next batch is prepared while this one is being written.
        commits.spawn(async move { store.commit(write).await });
        yield_now().await;
    }
    while let Some(done) = commits.join_next().await {
        if let Outcome::Written(revision) = done.map_err(Status::internal)?? {
            // Waits until the cache contains the objects, so that they are not created again.
            engine.store.cache.at_least(revision).await?;
        }
    }
    Ok(())
}

fn plural(kind: &str) -> &'static str {
    match kind {
        "ClusterRole" => "clusterroles",
        "Role" => "roles",
        "ClusterRoleBinding" => "clusterrolebindings",
        _ => "rolebindings",
    }
}

/// Converts a row of [`Release::default_rbac`] to an object.
fn role(row: &mut Value) -> Value {
    let Value::Object(map) = row else { return Value::Null };
    map.remove("kind");
    let mut metadata = json!({
        "annotations": {AUTO_UPDATE: "true"},
        "labels": {"kubernetes.io/bootstrapping": "rbac-defaults"},
    });
    for part in ["name", "namespace", "labels"] {
        if let Some(value) = map.remove(part) {
            metadata[part] = value;
        }
    }
    if let Some(role) = map.remove("role") {
        // Bindings to cluster roles contain only the name of the role.
        let role = if role.is_string() {
            json!({"apiGroup": RBAC, "kind": "ClusterRole", "name": role})
        } else {
            role
        };
        map.insert("roleRef".to_owned(), role);
    }
    map.insert("metadata".to_owned(), metadata);
    row.take()
}

/// The port that this server listens on.
pub(super) fn port(engine: &Engine) -> u16 {
    engine.address.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or(6443)
}

/// The service `kubernetes`, through which programs in the cluster find this server.
fn kubernetes(engine: &Engine) -> Value {
    let port = port(engine);
    let node_port = engine.settings.serving.node_port;
    let kind = if node_port == 0 { "ClusterIP" } else { "NodePort" };
    json!({
        "metadata": {"name": "kubernetes", "namespace": "default", "labels": {"component": "apiserver", "provider": "kubernetes"}},
        "spec": {"type": kind, "clusterIP": engine.settings.addresses.first().to_string(), "ports": [{"name": "https", "protocol": "TCP", "port": 443, "targetPort": port, "nodePort": node_port}]},
    })
}

async fn all(engine: &Arc<Engine>, objects: &[Wanted]) -> Result<()> {
    let missing = objects.iter().filter(|(group, plural, object)| !is_there(engine, group, plural, object));
    let creations = missing.map(|(group, plural, object)| create(engine, group, plural, object.clone()));
    concurrently(creations).await.into_iter().collect()
}

fn is_there(engine: &Engine, group: &str, plural: &str, object: &Value) -> bool {
    let catalog = engine.registry.catalog();
    let Some(resource) = catalog.resource(group, "v1", plural) else { return false };
    let namespace = meta(object).namespace().get();
    let name = meta(object).name().get();
    engine.store.cache.any().get(engine.store.key(&resource.storage, namespace, name)).is_some()
}

/// Creates an object if it does not exist.
pub(super) async fn create(engine: &Engine, group: &str, plural: &str, object: Value) -> Result<()> {
    let catalog = engine.registry.catalog();
    let resource = catalog.resource(group, "v1", plural).ok_or_else(Status::unknown_path)?;
    let (target, body) = creation(resource, object);
    let user = itself();
    let query = Query::default();
    let call = Call::new(engine, resource, &target, &query, &user, MANAGER)?;
    match engine::create(&call, body).await {
        Err(status) if !status.is_already_exists() => Err(status),
        _ => Ok(()),
    }
}

/// The target and body of the internal request that creates an object.
fn creation(resource: &Resource, mut object: Value) -> (Target, Body) {
    let target = Target {
        verb: Verb::Create,
        is_resource: true,
        group: resource.group.clone(),
        version: resource.version.clone(),
        namespace: meta(&object).namespace().get().to_owned(),
        resource: resource.plural.clone(),
        ..Target::default()
    };
    object["kind"] = resource.kind.as_str().into();
    object["apiVersion"] = resource.api_version().into();
    (target, Body::from(object))
}

/// Creates the default service account of a namespace.
pub(super) async fn account(engine: &Engine, namespace: &str) -> Result<()> {
    let object = json!({"metadata": {"name": "default", "namespace": namespace}});
    if is_there(engine, "", "serviceaccounts", &object) {
        return Ok(());
    }
    match create(engine, "", "serviceaccounts", object).await {
        // The namespace has been deleted in the meantime.
        Err(status) if matches!(status.code, 403 | 404) => Ok(()),
        created => created,
    }
}

/// The user for this server's own requests.
pub(super) fn itself() -> User {
    User { name: "system:apiserver".to_owned(), groups: vec![MASTERS.to_owned()], ..User::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_start_restores_default_rights_unless_the_annotation_forbids_it() {
        let engine = crate::testing::engine(&[]).await;
        let catalog = engine.registry.catalog();
        let resources = ["clusterroles", "roles", "clusterrolebindings", "rolebindings"]
            .map(|plural| catalog.resource(RBAC, "v1", plural).unwrap());
        let before = resources.map(|own| engine.cluster.last_change(own));
        make(&engine).await.unwrap();
        assert_eq!(resources.map(|own| engine.cluster.last_change(own)), before);

        for (resource, field) in [(resources[0], "rules"), (resources[2], "subjects")] {
            for (annotation, expected) in [("false", 0), ("true", 1)] {
                let target = cleaning::target(Verb::Patch, resource, "system:discovery");
                let patch = json!({"metadata": {"annotations": {AUTO_UPDATE: annotation}}, field: null});
                cleaning::change(&engine, resource, &target, &patch).await.unwrap();
                engine.store.cache.latest().await.unwrap();
                make(&engine).await.unwrap();
                let stored = engine.cluster.current(resource, "", &target.name, &[]).await.unwrap().unwrap();
                assert_eq!(list(&stored, field).len(), expected, "{field}, {annotation}");
            }
        }
    }

    #[test]
    fn default_roles_are_objects() {
        let rows: Vec<Value> = Release::current()
            .default_rbac()
            .into_iter()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        assert!(rows.len() > 100);
        for mut row in rows {
            let kind = kind_of(&row).to_owned();
            let object = role(&mut row);
            assert!(!meta(&object).name().get().is_empty(), "{object}");
            assert_eq!(kind.ends_with("Binding"), object.get("roleRef").is_some(), "{object}");
        }
    }
}
