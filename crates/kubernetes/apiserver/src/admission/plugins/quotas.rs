//! `ResourceQuota`: limits the total usage of all objects in a namespace.
//!
//! The usage is computed again for each write that increases it. The quota is written with its new usage in the same transaction,
//! so if two servers write at the same time, one of them fails and computes the usage again.

use std::collections::BTreeMap;

use kube_storage::At;
use kube_storage::{Entry, Revision, Value as Bytes};
use serde_json::Value;
use tokio::sync::{Mutex, MutexGuard};

use super::{Asked, Operation};
use crate::{
    background,
    catalog::Resource,
    clock::Moment,
    codec,
    kinds::{has_own_resources, pod_totals, quality},
    object::{at, list, name, number, text},
    quantity::{billionths, written},
    shared::Shared,
    status::{Result, Status},
};

pub(super) const NAME: &str = "ResourceQuota";
const ONE: i128 = 1_000_000_000;
/// Resources that a quota can also limit by their plain name, without `count/`.
const PLAIN: [&str; 7] = [
    "configmaps",
    "persistentvolumeclaims",
    "pods",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "services",
];
/// Container resources whose requests can be limited without the prefix `requests.`.
const SHORT: [&str; 3] = ["cpu", "memory", "ephemeral-storage"];

/// The name by which a quota limits devices, after the name of their class.
const DEVICES: &str = ".deviceclass.resource.k8s.io/devices";
/// What a request for all devices counts as: the most that a claim can get.
const ALL_DEVICES: i64 = 32;

/// Quantities in billionths, by their names in quotas.
pub(crate) type Usage = BTreeMap<String, i128>;

/// The quotas that a write is charged to. They must be written with the object, in a transaction that fails if they have changed.
pub(crate) struct Charge<'a> {
    /// The keys of the quotas with the revisions that they had, and their new values.
    pub(crate) quotas: Vec<(String, Revision, Bytes)>,
    /// Held until the write is done: charged writes of this server would fail each other's transactions.
    _turn: MutexGuard<'a, ()>,
}

fn add(usage: &mut Usage, name: impl Into<String>, amount: i128) {
    *usage.entry(name.into()).or_default() += amount;
}

/// The usage of one object.
pub(crate) fn usage(resource: &Resource, object: &Value) -> Usage {
    let mut usage = Usage::new();
    let (group, plural) = (resource.group.as_str(), resource.plural.as_str());
    let full = if group.is_empty() { format!("count/{plural}") } else { format!("count/{plural}.{group}") };
    add(&mut usage, full, ONE);
    if (group, plural) == ("resource.k8s.io", "resourceclaims") {
        of_devices(object, &mut usage);
    }
    if !group.is_empty() {
        return usage;
    }
    let has_ended = plural == "pods"
        && (matches!(text(object, "status.phase"), "Succeeded" | "Failed") || is_overdue(object));
    if PLAIN.contains(&plural) && !has_ended {
        add(&mut usage, plural, ONE);
    }
    match plural {
        "pods" if !has_ended => of_pod(object, &mut usage),
        "services" => {
            let kind = text(object, "spec.type");
            add(&mut usage, "services.loadbalancers", if kind == "LoadBalancer" { ONE } else { 0 });
            let ports = list(object, "spec.ports").len() as i128;
            let has_ports = kind == "NodePort"
                || (kind == "LoadBalancer"
                    && object["spec"]["allocateLoadBalancerNodePorts"] != Value::Bool(false));
            add(&mut usage, "services.nodeports", if has_ports { ports * ONE } else { 0 });
        }
        "persistentvolumeclaims" => {
            let size = billionths(text(object, "spec.resources.requests.storage")).unwrap_or_default();
            add(&mut usage, "requests.storage", size);
            let class = text(object, "spec.storageClassName");
            if !class.is_empty() {
                let of_class = format!("{class}.storageclass.storage.k8s.io");
                add(&mut usage, format!("{of_class}/requests.storage"), size);
                add(&mut usage, format!("{of_class}/persistentvolumeclaims"), ONE);
            }
        }
        _ => {}
    }
    usage
}

/// Whether the grace period of a deleted pod has passed. Such a pod no longer counts, since a lost node never
/// confirms the end of its pods.
fn is_overdue(pod: &Value) -> bool {
    let end = Moment::parse(text(pod, "metadata.deletionTimestamp"));
    let grace = number(pod, "metadata.deletionGracePeriodSeconds");
    end.zip(grace).is_some_and(|(end, grace)| end.seconds.saturating_add(grace) < Moment::now().seconds)
}

fn of_pod(pod: &Value, usage: &mut Usage) {
    let [requests, limits] = pod_totals(&pod["spec"]);
    for (name, amount) in requests {
        if SHORT.contains(&name.as_str()) || name.starts_with("hugepages-") {
            add(usage, name.clone(), amount);
        }
        add(usage, format!("requests.{name}"), amount);
    }
    limits.into_iter().for_each(|(name, amount)| add(usage, format!("limits.{name}"), amount));
}

/// The devices that a `ResourceClaim` can get, by their class. Of alternatives, the largest counts.
fn of_devices(claim: &Value, usage: &mut Usage) {
    for request in list(claim, "spec.devices.requests") {
        let mut most = Usage::new();
        for choice in list(request, "firstAvailable").iter().chain(at(request, "exactly")) {
            let count = if text(choice, "allocationMode") == "All" {
                ALL_DEVICES
            } else {
                number(choice, "count").unwrap_or(1)
            };
            let known = most.entry(format!("{}{DEVICES}", text(choice, "deviceClassName"))).or_default();
            *known = (i128::from(count) * ONE).max(*known);
        }
        most.into_iter().for_each(|(name, amount)| add(usage, name, amount));
    }
}

/// Whether a quota applies to an object. Quotas with scopes apply to some pods or volume claims only.
pub(crate) fn covers(quota: &Value, resource: &Resource, object: &Value) -> bool {
    let plural = if resource.group.is_empty() { resource.plural.as_str() } else { "" };
    let plain =
        list(quota, "spec.scopes").iter().filter_map(Value::as_str).map(|scope| (scope, "Exists", &[][..]));
    let terms = list(quota, "spec.scopeSelector.matchExpressions").iter();
    let terms = terms.map(|term| (text(term, "scopeName"), text(term, "operator"), list(term, "values")));
    plain.chain(terms).all(|(scope, operator, values)| match (plural, scope) {
        ("pods", _) => fits(object, scope, operator, values),
        ("persistentvolumeclaims", "VolumeAttributesClass") => {
            let paths = [
                "spec.volumeAttributesClassName",
                "status.currentVolumeAttributesClassName",
                "status.modifyVolumeStatus.targetVolumeAttributesClassName",
            ];
            let classes = paths.map(|path| text(object, path));
            let has_none = classes.iter().all(|class| class.is_empty());
            classes.iter().any(|class| (has_none || !class.is_empty()) && selects(class, operator, values))
        }
        _ => false,
    })
}

/// Whether a term of a scope selector matches the name of a class, which is empty if there is none.
fn selects(class: &str, operator: &str, values: &[Value]) -> bool {
    let is_in = values.iter().any(|value| value == class);
    match operator {
        "In" => is_in,
        "NotIn" => !is_in,
        "DoesNotExist" => class.is_empty(),
        _ => !class.is_empty(),
    }
}

fn fits(pod: &Value, scope: &str, operator: &str, values: &[Value]) -> bool {
    let ends = number(pod, "spec.activeDeadlineSeconds").is_some();
    match scope {
        "Terminating" => ends,
        "NotTerminating" => !ends,
        "BestEffort" => quality(pod) == "BestEffort",
        "NotBestEffort" => quality(pod) != "BestEffort",
        "PriorityClass" => selects(text(pod, "spec.priorityClassName"), operator, values),
        "CrossNamespacePodAffinity" => {
            let text = pod["spec"]["affinity"].to_string();
            text.contains("\"namespaces\":[\"") || text.contains("\"namespaceSelector\":{")
        }
        _ => false,
    }
}

/// Checks a write against the quotas. Other writes that have to be charged wait until the result is dropped.
pub(super) async fn charge<'s>(
    shared: &'s Shared,
    asked: &Asked<'_>,
    object: &Value,
    old: Option<&Value>,
) -> Result<Option<Charge<'s>>> {
    let is_counted = asked.subresource().is_empty() || asked.resizes_pod();
    if asked.operation == Operation::Delete || !asked.resource().namespaced || !is_counted {
        return Ok(None);
    }
    let quotas = asked.all("", "resourcequotas", asked.namespace);
    let mut concerned = Vec::new();
    for quota in quotas.iter().filter(|quota| covers(quota, asked.resource(), object)) {
        if let Some(missing) = missing(quota, asked, object) {
            return Err(asked.refusal(&format!("failed quota: {}: must specify {missing}", name(quota))));
        }
        // An update can move an object into the scope of a quota. All of its usage is then new there.
        let counted = old.filter(|old| covers(quota, asked.resource(), old));
        let before = counted.map(|old| usage(asked.resource(), old)).unwrap_or_default();
        let mut added = usage(asked.resource(), object);
        added.iter_mut().for_each(|(name, amount)| *amount -= before.get(name).copied().unwrap_or_default());
        added.retain(|_, amount| *amount > 0);
        if hard(quota).any(|(name, _)| added.contains_key(name)) {
            concerned.push((quota, added));
        }
    }
    // The lock is only taken if a quota limits what the write adds. Otherwise other writes would wait unnecessarily, perhaps
    // while a webhook converts this object.
    if concerned.is_empty() {
        return Ok(None);
    }
    let place =
        asked.namespace.bytes().fold(0_usize, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
    let turn = shared.quotas[place % TURNS].lock().await;
    let state = shared.store.state(At::Latest).await?;
    let prefix = shared.store.prefix_of(&asked.resource().storage, asked.namespace);
    // These parts are enough to compute the usage. The contents of secrets and configuration maps are not decoded.
    let glance = |entry: &Entry| {
        codec::glance(asked.resource(), &entry.value, entry.mod_revision.0, &["spec", "status"])
    };
    let others: Vec<Value> = state.prefix(&prefix).map(glance).collect::<Result<_>>()?;
    let catalog = shared.catalog();
    let resource = catalog.resource("", "v1", "resourcequotas").ok_or_else(Status::unknown_path)?;
    let mut charged = Vec::new();
    for (known, added) in concerned {
        let key = shared.store.key(&resource.storage, asked.namespace, name(known));
        // Reads the current value. The quota may have been deleted.
        let Some(entry) = state.get(&key) else { continue };
        let quota = codec::load(resource, &entry.value, entry.mod_revision.0)?;
        let used = total(&quota, asked.resource(), &others);
        let exceeded: Vec<(&str, &str)> = hard(&quota)
            .filter(|(name, most)| {
                let more = added.get(*name).copied().unwrap_or_default();
                let used = used.get(*name).copied().unwrap_or_default();
                more > 0 && used + more > billionths(most).unwrap_or_default()
            })
            .collect();
        if !exceeded.is_empty() {
            let shown = |amounts: &Usage| {
                let one = |(name, most): &(&str, &str)| {
                    format!("{name}={}", written(amounts.get(*name).copied().unwrap_or_default(), most))
                };
                exceeded.iter().map(one).collect::<Vec<_>>().join(",")
            };
            let most: Usage = exceeded
                .iter()
                .filter_map(|(name, most)| Some(((*name).to_owned(), billionths(most)?)))
                .collect();
            let why = format!(
                "exceeded quota: {}, requested: {}, used: {}, limited: {}",
                name(&quota),
                shown(&added),
                shown(&used),
                shown(&most)
            );
            return Err(asked.refusal(&why));
        }
        let value = codec::store(resource, &with_usage(&quota, &used, &added))?;
        charged.push((key, entry.mod_revision, value.into()));
    }
    Ok(Some(Charge { quotas: charged, _turn: turn }))
}

/// A quota whose status shows what is used after a write.
fn with_usage(quota: &Value, used: &Usage, added: &Usage) -> Value {
    let mut charged = quota.clone();
    for (name, most) in hard(quota) {
        if let Some(more) = added.get(name) {
            let used = used.get(name).copied().unwrap_or_default();
            charged["status"]["used"][name] = written(used + more, most).into();
        }
    }
    charged
}

pub(crate) fn hard(quota: &Value) -> impl Iterator<Item = (&str, &str)> {
    let own = at(quota, "spec.hard").and_then(Value::as_object).into_iter().flatten();
    own.filter_map(|(name, most)| Some((name.as_str(), most.as_str()?)))
}

/// The total usage of objects that a quota applies to.
pub(crate) fn total(quota: &Value, resource: &Resource, objects: &[Value]) -> Usage {
    let mut total = Usage::new();
    for object in objects.iter().filter(|object| covers(quota, resource, object)) {
        usage(resource, object).into_iter().for_each(|(name, amount)| add(&mut total, name, amount));
    }
    total
}

/// If a quota limits a container resource, each container must specify it, unless the pod has resources as a whole. Returns a description of what is
/// missing.
fn missing(quota: &Value, asked: &Asked<'_>, pod: &Value) -> Option<String> {
    if !asked.creates("", "pods") || has_own_resources(&pod["spec"]) {
        return None;
    }
    let mut faults = Vec::new();
    for (limited, _) in hard(quota) {
        let (part, resource) = match limited.split_once('.') {
            Some((part @ ("requests" | "limits"), resource)) if SHORT.contains(&resource) => (part, resource),
            None if SHORT.contains(&limited) => ("requests", limited),
            _ => continue,
        };
        let lacks = |container: &&Value| {
            let own = at(container, &format!("resources.{part}"));
            own.is_none_or(|own| own.get(resource).is_none())
        };
        let all = list(pod, "spec.containers").iter().chain(list(pod, "spec.initContainers"));
        let names: Vec<&str> = all.filter(lacks).map(|container| text(container, "name")).collect();
        if !names.is_empty() {
            faults.push(format!("{limited} for: {}", names.join(",")));
        }
    }
    (!faults.is_empty()).then(|| faults.join("; "))
}

const TURNS: usize = 32;
/// Locks for charged writes. Each namespace uses one of them, and several namespaces can share one.
pub(crate) type Turns = [Mutex<()>; TURNS];

/// The total usage for the status of a quota.
pub(crate) fn used(shared: &Shared, quota: &Value, namespace: &str) -> Vec<(String, String)> {
    let catalog = shared.catalog();
    let mut all = Usage::new();
    for resource in catalog.preferred().filter(|resource| resource.namespaced) {
        // Only resources that the quota limits are read.
        let counts = hard(quota).any(|(name, _)| {
            let plain = name.strip_prefix("count/").unwrap_or(name);
            let of_group = plain
                .split_once('.')
                .is_some_and(|(plural, group)| plural == resource.plural && group == resource.group);
            let is_core = resource.group.is_empty();
            of_group
                || (name.ends_with(DEVICES) && resource.plural == "resourceclaims")
                || (is_core
                    && (plain.starts_with(&resource.plural)
                        || matches!(resource.plural.as_str(), "pods" | "persistentvolumeclaims")))
        });
        if counts {
            let objects = background::all(shared, resource, namespace);
            total(quota, resource, &objects)
                .into_iter()
                .for_each(|(name, amount)| add(&mut all, name, amount));
        }
    }
    let shown = |(name, most): (&str, &str)| {
        let amount = all.get(name).copied().unwrap_or_default();
        (name.to_owned(), written(amount, most))
    };
    hard(quota).map(shown).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::catalog::Catalog;

    #[test]
    fn objects_are_counted() {
        let catalog = Catalog::built_in();
        let count = |plural: &str, object: Value| {
            let usage = usage(catalog.resource("", "v1", plural).unwrap(), &object);
            usage
                .into_iter()
                .filter(|(_, amount)| *amount > 0)
                .map(|(name, amount)| (name, amount / 1_000_000))
                .collect::<Vec<_>>()
        };
        let pod = json!({"spec": {"containers": [{"resources": {"requests": {"cpu": "500m"}}}, {"resources": {"requests": {"cpu": "1"}}}],
            "initContainers": [{"resources": {"requests": {"cpu": "1200m"}}}]}});
        let expected = [("count/pods", 1000), ("cpu", 1500), ("pods", 1000), ("requests.cpu", 1500)];
        assert_eq!(count("pods", pod.clone()), expected.map(|(name, amount)| (name.to_owned(), amount)));
        let mut ended = pod;
        ended["status"] = json!({"phase": "Succeeded"});
        assert_eq!(count("pods", ended.clone()).len(), 1);
        ended["status"]["phase"] = "Running".into();
        ended["metadata"] =
            json!({"deletionTimestamp": "2020-01-01T00:00:00Z", "deletionGracePeriodSeconds": 30});
        assert_eq!(count("pods", ended).len(), 1);
        let one = |policy: &str| json!({"restartPolicy": policy, "resources": {"requests": {"cpu": "1"}}});
        let sidecar = json!({"spec": {"containers": [{}], "initContainers": [one("Always"), one("")]}});
        assert!(count("pods", sidecar).contains(&("cpu".to_owned(), 2000)));
        let service = json!({"spec": {"type": "NodePort", "ports": [{}, {}]}});
        assert!(count("services", service).contains(&("services.nodeports".to_owned(), 2000)));
        let claim =
            json!({"spec": {"storageClassName": "fast", "resources": {"requests": {"storage": "1Gi"}}}});
        assert_eq!(count("persistentvolumeclaims", claim).len(), 5);
    }

    #[test]
    fn quotas_show_what_was_charged() {
        let quota = json!({"spec": {"hard": {"pods": "5", "requests.cpu": "2", "secrets": "1"}}, "status": {"used": {"secrets": "1"}}});
        let amounts = |pods: i128, cpu: i128| {
            Usage::from([("pods".to_owned(), pods * ONE), ("requests.cpu".to_owned(), cpu * ONE / 10)])
        };
        let charged = with_usage(&quota, &amounts(2, 10), &amounts(1, 5));
        assert_eq!(charged["status"]["used"], json!({"pods": "3", "requests.cpu": "1500m", "secrets": "1"}));
    }

    #[test]
    fn scopes_restrict_quotas_to_some_pods() {
        let catalog = Catalog::built_in();
        let (pods, maps) =
            (catalog.resource("", "v1", "pods").unwrap(), catalog.resource("", "v1", "configmaps").unwrap());
        let quota = |scope: &str| json!({"spec": {"scopes": [scope]}});
        let pod =
            json!({"spec": {"activeDeadlineSeconds": 5, "priorityClassName": "high", "containers": [{}]}});
        for (scope, covered) in [
            ("Terminating", true),
            ("NotTerminating", false),
            ("BestEffort", true),
            ("NotBestEffort", false),
            ("PriorityClass", true),
        ] {
            assert_eq!(covers(&quota(scope), pods, &pod), covered, "{scope}");
        }
        assert!(!covers(&quota("BestEffort"), maps, &json!({})) && covers(&json!({}), maps, &json!({})));
        let low = json!({"spec": {"scopeSelector": {"matchExpressions": [{"scopeName": "PriorityClass", "operator": "In", "values": ["low"]}]}}});
        assert!(!covers(&low, pods, &pod));
    }

    #[test]
    fn devices_and_classes_of_volumes_are_counted() {
        let catalog = Catalog::built_in();
        let gold = |count: i64| json!({"deviceClassName": "gold", "count": count});
        let requests = json!([{"exactly": gold(2)}, {"firstAvailable": [gold(1), gold(3), {"deviceClassName": "tin", "allocationMode": "All"}]}]);
        let claims = catalog.resource("resource.k8s.io", "v1", "resourceclaims").unwrap();
        let used = usage(claims, &json!({"spec": {"devices": {"requests": requests}}}));
        assert_eq!(["gold", "tin"].map(|class| used[&format!("{class}{DEVICES}")] / ONE), [5, 32]);

        let claims = catalog.resource("", "v1", "persistentvolumeclaims").unwrap();
        let term = json!({"scopeName": "VolumeAttributesClass", "operator": "In", "values": ["fast"]});
        let quota = json!({"spec": {"scopeSelector": {"matchExpressions": [term]}}});
        let covered = ["fast", "slow", ""]
            .map(|class| covers(&quota, claims, &json!({"spec": {"volumeAttributesClassName": class}})));
        assert_eq!(covered, [true, false, false]);
    }
}
