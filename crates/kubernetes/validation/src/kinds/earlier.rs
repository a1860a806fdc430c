//! Rules of built-in kinds that the tables cannot describe. Each kind has a function that prepares an object
//! for a write, and one that validates it.

mod adapter;
mod containers;
mod disks;
mod jobs;
mod limits;
mod pods;
mod resources;
mod schedule;
mod small;
mod strategies;
mod workloads;

use serde_json::Value;

use kube_model::{catalog::Resource, status::Cause, user::User};

pub(super) use adapter::{object, part, request};
pub use pods::{APP_ARMOR, MIRROR, all_containers, quality, request_limits, volume_sources};
pub use resources::{has_own_resources, pod_totals};

/// The rules of a kind. `old` is the object that is replaced; `None` for a new one.
#[derive(Clone, Copy)]
struct Kind {
    prepare: fn(object: &mut Value, old: Option<&Value>),
    check: fn(object: &Value, old: Option<&Value>, causes: &mut Vec<Cause>),
    /// Records the user who creates the object, for kinds that need it.
    sign: fn(object: &mut Value, user: &User),
    /// Validates every update, also one of the metadata alone or through a subresource.
    guard: fn(object: &Value, old: &Value, subresource: &str, causes: &mut Vec<Cause>),
}

impl Kind {
    const PLAIN: Kind =
        Kind { prepare: |_, _| {}, check: |_, _, _| {}, sign: |_, _| {}, guard: |_, _, _, _| {} };
}

/// The rules of a resource.
fn of(group: &str, plural: &str) -> Kind {
    match (group, plural) {
        ("", "pods") => pods::KIND,
        ("", "persistentvolumes") => disks::VOLUMES,
        ("", "persistentvolumeclaims") => disks::CLAIMS,
        ("autoscaling", _) => limits::AUTOSCALERS,
        ("policy", "poddisruptionbudgets") => limits::BUDGETS,
        ("scheduling.k8s.io", "priorityclasses") => limits::PRIORITY_CLASSES,
        ("storage.k8s.io", "storageclasses") => small::STORAGE_CLASSES,
        ("", "podtemplates") => workloads::POD_TEMPLATES,
        ("apps", "deployments") => workloads::DEPLOYMENTS,
        ("apps", "replicasets") => workloads::REPLICA_SETS,
        ("apps", "daemonsets") => workloads::DAEMON_SETS,
        ("apps", "statefulsets") => workloads::STATEFUL_SETS,
        ("", "replicationcontrollers") => workloads::REPLICATION_CONTROLLERS,
        ("batch", "jobs") => jobs::JOBS,
        ("batch", "cronjobs") => jobs::CRON_JOBS,
        _ => Kind::PLAIN,
    }
}

/// The path of the pod template in the objects of a resource, if they have one.
pub fn template_path(resource: &Resource) -> Option<&'static str> {
    template_of(&resource.group, &resource.plural)
}

fn template_of(group: &str, plural: &str) -> Option<&'static str> {
    match (group, plural) {
        ("", "podtemplates") => Some("template"),
        ("", "replicationcontrollers")
        | ("batch", "jobs")
        | ("apps", "deployments" | "replicasets" | "daemonsets" | "statefulsets") => Some("spec.template"),
        ("batch", "cronjobs") => Some("spec.jobTemplate.spec.template"),
        _ => None,
    }
}

/// Refuses privileged containers in a pod or its template. One that is already stored can be scaled and deleted.
fn check_unprivileged(
    (group, plural): (&str, &str),
    object: &Value,
    old: Option<&Value>,
    causes: &mut Vec<Cause>,
) {
    let path = match template_of(group, plural) {
        Some(template) => format!("{template}.spec"),
        None if (group, plural) == ("", "pods") => "spec".to_owned(),
        None => return,
    };
    if let Some(spec) = kube_model::object::at(object, &path)
        && old.is_none_or(|old| {
            kube_model::object::at(old, &path).is_none_or(|old| !pods::runs_the_same(old, spec))
        })
    {
        pods::check_unprivileged(spec, &path, causes);
    }
}

/// Checks that a field, if it is set, has one of the known values.
fn one_of(holder: &Value, part: &str, path: &str, known: &[&str], causes: &mut Vec<Cause>) {
    let wrong =
        kube_model::object::at(holder, part).filter(|value| !known.iter().any(|known| *value == known));
    causes.extend(wrong.map(|value| Cause::unsupported(format!("{path}.{part}"), value, known)));
}

/// Checks that an update does not change a field.
fn fixed(object: &Value, old: Option<&Value>, path: &str, causes: &mut Vec<Cause>) {
    let Some(old) = old else { return };
    let (now, before) = (kube_model::object::at(object, path), kube_model::object::at(old, path));
    if now != before {
        causes.push(Cause::invalid(path, now.unwrap_or(&Value::Null), "field is immutable"));
    }
}
