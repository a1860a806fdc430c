//! Garbage collection: deletes objects whose owners (`ownerReferences`) are gone, and implements the three
//! propagation policies.

use kube_json::{Value, json};
use kube_model::api::meta_v1::OwnerReference;
use kube_storage::raw;

use super::{
    cleaning::{delete, patch},
    controllers::Next,
    key_resolver::ObjectRef,
    system::itself,
};
use crate::engine::{Call, Deletion, Engine, FOREGROUND, ORPHAN};
use kube_model::{
    catalog::split_api_version,
    codec,
    object::{is_deleting, meta},
    query::Query,
    request::{Target, Verb},
    status::{Result, Status},
};

/// The state of an owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    /// The owner exists, or its kind is unknown.
    There,
    Gone,
    /// The owner is deleted after its dependents.
    Waiting,
}

/// Information about an object that the controllers have collected from watch events.
#[derive(Debug, Default)]
pub(super) struct Known {
    /// The dependents, and whether the deletion of this object has to wait for them.
    pub(super) dependents: Vec<(ObjectRef, bool)>,
    /// The UIDs of owners whose deletion was seen.
    pub(super) gone: Vec<String>,
    /// Whether the object is being deleted and waits for its dependents. If so, all dependents created before the
    /// deletion are known.
    pub(super) ends: bool,
    /// The key of an unreadable object that may be a dependent of this object.
    pub(super) unreadable: Option<String>,
    /// The error for objects that may be dependents, and whose CRD cannot be read.
    pub(super) undefined: Option<Status>,
}

pub(super) fn has_finalizer(object: &Value, name: &str) -> bool {
    meta(object).finalizers().contains(name)
}

/// Examines an object that has owners, or that waits for its dependents.
pub(super) async fn examine(engine: &Engine, reference: &ObjectRef, known: &Known) -> Result<Next> {
    let dependents = &known.dependents;
    let Some(object) = read(engine, reference).await? else { return Ok(Next::Done) };
    if is_deleting(&object) {
        if !known.ends {
            // The controllers have not seen the deletion event yet, so the list of dependents may be incomplete. The
            // object is examined again when that event arrives.
            return Ok(Next::Done);
        }
        if has_finalizer(&object, ORPHAN) {
            check_dependents(known)?;
            for (dependent, _) in dependents {
                release(engine, dependent, meta(&object).uid().get()).await?;
            }
            finish(engine, reference, &object, ORPHAN).await?;
        } else if has_finalizer(&object, FOREGROUND) && !dependents.iter().any(|(_, blocks)| *blocks) {
            check_dependents(known)?;
            finish(engine, reference, &object, FOREGROUND).await?;
        }
        return Ok(Next::Done);
    }
    let owners = meta(&object).owner_references();
    let mut states = Vec::new();
    for owner in owners {
        states.push(state_of(engine, reference, owner, &known.gone).await?);
    }
    if owners.is_empty() || states.iter().all(|state| *state == Owner::There) {
        return Ok(Next::Done);
    }
    if states.contains(&Owner::There) {
        // One existing owner is enough to keep the object. References to the other owners are removed.
        let kept = owners.iter().zip(&states).filter(|(_, state)| **state == Owner::There);
        let kept: Vec<&Value> = kept.map(|(owner, _)| owner.json()).collect();
        change(engine, reference, &object, json!({ "ownerReferences": kept })).await?;
        return Ok(Next::Done);
    }
    let passes_on_wait = states.contains(&Owner::Waiting) && !dependents.is_empty();
    let blocks = owners.iter().any(|owner| owner.block_owner_deletion().get());
    if passes_on_wait && blocks && is_any_waiting(engine, dependents).await? {
        // The owners may form a cycle, in which all would wait forever. The change has this object examined again.
        let mut unblocked = object["metadata"]["ownerReferences"].clone();
        for owner in unblocked.as_array_mut().into_iter().flatten() {
            if owner["blockOwnerDeletion"] == true {
                owner["blockOwnerDeletion"] = false.into();
            }
        }
        change(engine, reference, &object, json!({ "ownerReferences": unblocked })).await?;
        return Ok(Next::Done);
    }
    let policy = if passes_on_wait {
        "Foreground"
    } else if has_finalizer(&object, ORPHAN) {
        "Orphan"
    } else if has_finalizer(&object, FOREGROUND) {
        "Foreground"
    } else {
        "Background"
    };
    // The object may have gained another owner since it was read. The deletion then fails.
    let deletion = Deletion::exact(meta(&object).uid().get(), policy).unchanged(&object);
    delete(engine, &reference.resource, &reference.namespace, &reference.name, &deletion).await?;
    Ok(Next::Done)
}

/// Whether an object is deleted after its dependents.
fn is_waiting(object: &Value) -> bool {
    is_deleting(object) && has_finalizer(object, FOREGROUND)
}

async fn is_any_waiting(engine: &Engine, dependents: &[(ObjectRef, bool)]) -> Result<bool> {
    for (dependent, _) in dependents {
        if read(engine, dependent).await?.is_some_and(|object| is_waiting(&object)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Fails if an object may have dependents that are unknown because they cannot be read. If it were removed now, they
/// would not be waited for, and those that should be orphaned would be deleted as soon as they are readable again.
fn check_dependents(known: &Known) -> Result<()> {
    if let Some(key) = &known.unreadable {
        return Err(Status::internal(format!(
            "{key} cannot be read, and may be a dependent that must be orphaned or deleted first"
        )));
    }
    known.undefined.clone().map_or(Ok(()), Err)
}

pub(super) async fn read(engine: &Engine, reference: &ObjectRef) -> Result<Option<Value>> {
    let key = engine.store.key(&reference.resource.storage, &reference.namespace, &reference.name);
    let entry = engine.store.get(key).await?;
    entry.map(|entry| codec::load(&reference.resource, raw(&entry))).transpose()
}

async fn state_of(
    engine: &Engine,
    reference: &ObjectRef,
    owner: OwnerReference<'_>,
    gone: &[String],
) -> Result<Owner> {
    // Check observed deletions first: if the owner's CRD was deleted too, the owner can no longer be looked up.
    if gone.iter().any(|uid| uid == owner.uid().get()) {
        return Ok(Owner::Gone);
    }
    let catalog = engine.registry.catalog();
    let (group, version) = split_api_version(owner.api_version().get());
    let resources = catalog.version(group, version).map(|version| &version.resources[..]).unwrap_or_default();
    let resource = resources.iter().find(|resource| resource.kind == owner.kind().get());
    // The object is kept if the owner's kind is unknown, or if that kind is namespaced and the object is not.
    let Some(resource) = resource.filter(|owner| !owner.namespaced || reference.resource.namespaced) else {
        return Ok(Owner::There);
    };
    let namespace = if resource.namespaced { reference.namespace.clone() } else { String::new() };
    let owned_by = ObjectRef { resource: resource.clone(), namespace, name: owner.name().get().to_owned() };
    Ok(match read(engine, &owned_by).await? {
        Some(object) if meta(&object).uid().get() != owner.uid().get() => Owner::Gone,
        Some(object) if is_waiting(&object) => Owner::Waiting,
        Some(_) => Owner::There,
        None => Owner::Gone,
    })
}

/// Removes the reference to one owner.
async fn release(engine: &Engine, reference: &ObjectRef, uid: &str) -> Result<()> {
    let Some(object) = read(engine, reference).await? else { return Ok(()) };
    let owners = meta(&object).owner_references();
    let kept: Vec<&Value> =
        owners.iter().filter(|owner| owner.uid() != uid).map(|owner| owner.json()).collect();
    if kept.len() == owners.len() {
        return Ok(());
    }
    change(engine, reference, &object, json!({ "ownerReferences": kept })).await
}

pub(super) async fn finish(
    engine: &Engine,
    reference: &ObjectRef,
    object: &Value,
    finalizer: &str,
) -> Result<()> {
    let finalizers = meta(object).finalizers().texts().filter(|own| *own != finalizer);
    change(engine, reference, object, json!({"finalizers": finalizers.collect::<Vec<_>>()})).await
}

/// Changes the metadata of an object if it is unchanged since it was read.
async fn change(engine: &Engine, reference: &ObjectRef, object: &Value, mut metadata: Value) -> Result<()> {
    metadata["uid"] = meta(object).uid().get().into();
    metadata["resourceVersion"] = meta(object).resource_version().get().into();
    let target = Target {
        namespace: reference.namespace.clone(),
        ..super::cleaning::target(Verb::Patch, &reference.resource, &reference.name)
    };
    let user = itself();
    let query = Query::default();
    let call = Call::new(engine, &reference.resource, &target, &query, &user, "kube-controller-manager")?;
    patch(&call, &json!({ "metadata": metadata })).await
}
