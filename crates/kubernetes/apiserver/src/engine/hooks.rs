//! Extra steps for writes of a few kinds, which need the store or the server's settings. All other per-kind rules are
//! in the strategies. The service allocators are in `addresses`.

use kube_access::admission::protection_of;
use kube_json::Value;
use kube_model::{
    api::core_v1::Namespace,
    catalog::Resource,
    clock::Moment,
    codec,
    object::{is_deleting, meta},
    status::{Cause, Named, Result, Status},
    view::View,
};
use kube_storage::{Entry, LeaseId, Revision, Seen, raw};

use super::{Call, commit::Reads, definitions};
use crate::{aggregated, memory::stored};

/// Namespaces that cannot be deleted.
const IMMORTAL: [&str; 3] = ["default", "kube-system", "kube-public"];
const DEFINITIONS: Named<'static> =
    Named { group: "apiextensions.k8s.io", kind: "customresourcedefinitions" };
const API_SERVICES: Named<'static> = Named { group: "apiregistration.k8s.io", kind: "apiservices" };
const PRIORITY_CLASSES: Named<'static> = Named { group: "scheduling.k8s.io", kind: "priorityclasses" };
const SYSTEM_CLASSES: [&str; 2] = ["system-cluster-critical", "system-node-critical"];

fn is(resource: &Resource, named: Named<'_>) -> bool {
    resource.group == named.group && resource.plural == named.kind
}

fn is_definitions(resource: &Resource) -> bool {
    is(resource, DEFINITIONS)
}

/// The namespace and the CRD of a new object, as they were seen.
#[derive(Default)]
pub(super) struct Containers {
    namespace: Option<Entry>,
    definition: Option<Seen>,
}

impl Containers {
    /// These must be unchanged when the object is written, so that no object outlives its namespace or CRD.
    pub(super) fn seen(&self) -> Vec<Seen> {
        let seen = |entry: &Entry| (String::from_utf8_lossy(&entry.key).into_owned(), entry.mod_revision);
        self.namespace.iter().map(seen).chain(self.definition.clone()).collect()
    }

    /// Whether the verdict of admission still holds. Policies, webhooks and Pod Security select by the namespace's labels.
    pub(super) fn admit_like(&self, earlier: &Containers, call: &Call<'_>) -> Result<bool> {
        let Some((now, before)) = self.namespace.as_ref().zip(earlier.namespace.as_ref()) else {
            return Ok(true);
        };
        let catalog = call.engine.registry.catalog();
        let namespaces = catalog.resource("", "v1", "namespaces").ok_or_else(Status::unknown_path)?;
        let labels = |entry| {
            codec::glance(namespaces, raw(entry), &["metadata"]).map(|own| meta(&own).labels().json().clone())
        };
        Ok(now.create_revision == before.create_revision && labels(now)? == labels(before)?)
    }
}

/// Refuses a new object whose namespace or definition does not exist or is being deleted.
pub(super) async fn check_container(call: &Call<'_>, object: &Value, reads: Reads) -> Result<Containers> {
    let name = meta(object).name().get();
    let namespace = namespace_is_open(call, name, reads).await?;
    Ok(Containers { namespace, definition: definition_is_open(call, name, reads).await? })
}

async fn namespace_is_open(call: &Call<'_>, name: &str, reads: Reads) -> Result<Option<Entry>> {
    let namespace = call.namespace();
    if namespace.is_empty() {
        return Ok(None);
    }
    let catalog = call.engine.registry.catalog();
    let store = &call.engine.store;
    let namespaces = catalog.resource("", "v1", "namespaces").ok_or_else(Status::unknown_path)?;
    let key = store.key(&namespaces.storage, "", namespace);
    let known = if reads == Reads::Cache { store.cache.any().get(&key).cloned() } else { None };
    let entry = match known {
        Some(entry) => entry,
        None => {
            let found = store.get(&key).await?;
            found.ok_or_else(|| Status::not_found(Named { group: "", kind: "namespaces" }, namespace))?
        }
    };
    let is_open =
        |state: &Value| !is_deleting(state) && Namespace::of(state).status().phase() != "Terminating";
    if call.open_namespace.get() == Some(&entry.mod_revision)
        || is_open(&*call.engine.cluster.namespaces.decode(namespaces, &entry)?)
    {
        call.open_namespace.get_or_init(|| entry.mod_revision);
        return Ok(Some(entry));
    }
    let why = format!("unable to create new content in namespace {namespace} because it is being terminated");
    let mut refusal = Status::forbidden(call.named(), name, &why);
    if let Some(details) = &mut refusal.details {
        details.causes = vec![Cause {
            reason: "NamespaceTerminating",
            field: "metadata.namespace".to_owned(),
            message: format!("namespace {namespace} is being terminated"),
        }];
    }
    Err(refusal)
}

async fn definition_is_open(call: &Call<'_>, object: &str, reads: Reads) -> Result<Option<Seen>> {
    let Some((name, revision)) = &call.resource.definition else { return Ok(None) };
    let why = "create not allowed while custom resource definition is terminating";
    let refusal = || Status::forbidden(call.named(), object, why);
    if !call.resource.verbs.contains(&"create") {
        return Err(refusal());
    }
    let catalog = call.engine.registry.catalog();
    let definitions =
        catalog.resource(DEFINITIONS.group, "v1", DEFINITIONS.kind).ok_or_else(Status::unknown_path)?;
    let key = call.engine.store.key(&definitions.storage, "", name);
    if reads == Reads::Cache {
        return Ok(Some((key, Revision(*revision))));
    }
    let entry = call.engine.store.get(&key).await?.ok_or_else(Status::unknown_path)?;
    if is_deleting(&codec::glance(definitions, raw(&entry), &["metadata"])?) {
        return Err(refusal());
    }
    Ok(Some((key, entry.mod_revision)))
}

/// Completes a stored write with the status that a Kubernetes controller would write a moment later.
pub(super) async fn after_write(call: &Call<'_>, object: &Value) {
    let engine = call.engine;
    let resource = call.resource;
    let name = meta(object).name().get();
    if is_definitions(resource) {
        report(Box::pin(definitions::establish(engine, resource, name)).await);
        report(Box::pin(definitions::establish_waiting(engine, resource, name)).await);
    } else if is(resource, API_SERVICES) && call.target.subresource.is_empty() {
        report(Box::pin(report_availability(call, object)).await);
    }
}

/// Keeps a namespace while it has objects whose CRD cannot be read. Discovery does not show their resource, so the
/// controller manager considers the namespace empty.
pub(super) fn check_removal(call: &Call<'_>, old: &Value) -> Result<()> {
    if call.is_of_namespaces() { call.engine.cluster.check_catalog(meta(old).name().get()) } else { Ok(()) }
}

/// Releases the names of a removed definition to other definitions.
pub(super) async fn after_removal(call: &Call<'_>, old: &Value) {
    if is_definitions(call.resource) {
        report(
            Box::pin(definitions::establish_waiting(call.engine, call.resource, meta(old).name().get()))
                .await,
        );
    }
}

/// Only logs the error: the request itself has succeeded, and a controller or the next write retries.
fn report(written: Result<()>) {
    if let Err(status) = written {
        telemetry::log!(Warn, "the status of a CRD or APIService has not been written yet", "error" => status.message);
    }
}

/// Reports what can be determined without calling the service. `background::availability` does the rest.
async fn report_availability(call: &Call<'_>, object: &Value) -> Result<()> {
    let Some(availability) = aggregated::known_availability(&call.engine.cluster, object) else {
        return Ok(());
    };
    let changed = |old: &Value| availability.applied_to(old, Moment::now());
    definitions::write_status(call.engine, call.resource, meta(object).name().get(), changed).await
}

/// Refuses a client's write for which the cache has no room. What keeps nodes and the control plane alive is exempt.
pub(super) fn check_room(call: &Call<'_>, name: &str, len: usize) -> Result<()> {
    let is_vital = matches!(call.namespace(), "kube-system" | "kube-node-lease")
        || is(call.resource, Named { group: "", kind: "nodes" });
    match call.engine.memory.limits.stored {
        Some(budget) if call.memory.is_some() && !is_vital => {
            stored::check(&call.engine.store, budget, &call.key(name), len)
                .map_err(|why| Status::forbidden(call.named(), name, &why))
        }
        _ => Ok(()),
    }
}

/// The lease that is attached to an object on each write. Only events have a lease.
pub(super) async fn lease(call: &Call<'_>) -> Result<Option<LeaseId>> {
    let is_event = call.resource.storage.path == "events";
    Ok(if is_event { Some(call.store().shared_lease(call.engine.settings.event_ttl).await?) } else { None })
}

/// Refuses to delete objects that the server depends on.
pub(super) fn check_deletion(call: &Call<'_>, name: &str) -> Result<()> {
    let why = match name {
        _ if call.is_of_namespaces() && IMMORTAL.contains(&name) => "this namespace may not be deleted",
        _ if is(call.resource, PRIORITY_CLASSES) && SYSTEM_CLASSES.contains(&name) => {
            "this is a system priority class and cannot be deleted"
        }
        _ => return Ok(()),
    };
    Err(Status::forbidden(call.named(), name, why))
}

/// Whether the first delete request for an object applies a propagation policy. It does not for a CRD, whose custom
/// resources are deleted first.
pub(super) fn takes_policy(call: &Call<'_>) -> bool {
    !is_definitions(call.resource)
}

/// The finalizer that protects a volume in use. Volumes get it when they are created, but clients that replace the object
/// may drop it.
pub(super) fn protection(call: &Call<'_>) -> Option<&'static str> {
    let settings = &call.engine.settings;
    // If this server's controllers are disabled, the controller manager restores the finalizer.
    let is_off =
        !settings.controllers || settings.plugins_off.iter().any(|off| off == "StorageObjectInUseProtection");
    protection_of(call.resource).filter(|_| !is_off)
}
