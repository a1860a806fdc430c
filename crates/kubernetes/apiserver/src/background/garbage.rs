//! Garbage collection: deletes objects whose owners (`ownerReferences`) are gone, and implements the three
//! propagation policies.

use serde_json::{Value, json};

use super::{
    cleaning::{delete, patch},
    controllers::Next,
    places::Place,
    system::itself,
};
use crate::{
    catalog::split_api_version,
    codec,
    engine::{Call, Deletion, FOREGROUND, ORPHAN},
    object::{is_deleting, list, text},
    query::Query,
    request::{Target, Verb},
    shared::Shared,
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

/// What the controllers know about an object from the changes of the store.
#[derive(Debug, Default)]
pub(super) struct Known {
    /// The dependents, and whether the deletion of this object has to wait for them.
    pub(super) dependents: Vec<(Place, bool)>,
    /// The UIDs of owners whose deletion was seen.
    pub(super) gone: Vec<String>,
    /// Whether the object waits for its dependents. All dependents from before its deletion are then known.
    pub(super) ends: bool,
    /// The key of an object that may belong to it, but cannot be read.
    pub(super) unreadable: Option<String>,
}

pub(super) fn has_finalizer(object: &Value, name: &str) -> bool {
    list(object, "metadata.finalizers").iter().any(|finalizer| finalizer == name)
}

/// Examines an object that has owners, or that waits for its dependents.
pub(super) async fn examine(shared: &Shared, place: &Place, known: &Known) -> Result<Next> {
    let dependents = &known.dependents;
    let Some(object) = read(shared, place).await? else { return Ok(Next::Done) };
    if is_deleting(&object) {
        if !known.ends {
            // The deletion has not been processed here, so dependents may be missing. Processing it examines
            // the object again.
            return Ok(Next::Done);
        }
        if has_finalizer(&object, ORPHAN) {
            if let Some(key) = &known.unreadable {
                // The unreadable object may be a dependent. If this owner were deleted first, the dependent would be deleted
                // as soon as it is readable again.
                return Err(Status::internal(format!(
                    "{key} cannot be read, and may have to be orphaned first"
                )));
            }
            for (dependent, _) in dependents {
                release(shared, dependent, text(&object, "metadata.uid")).await?;
            }
            finish(shared, place, &object, ORPHAN).await?;
        } else if has_finalizer(&object, FOREGROUND) && !dependents.iter().any(|(_, blocks)| *blocks) {
            finish(shared, place, &object, FOREGROUND).await?;
        }
        return Ok(Next::Done);
    }
    let owners = list(&object, "metadata.ownerReferences");
    let mut states = Vec::new();
    for owner in owners {
        states.push(state_of(shared, place, owner, &known.gone).await?);
    }
    if owners.is_empty() || states.iter().all(|state| *state == Owner::There) {
        return Ok(Next::Done);
    }
    if states.contains(&Owner::There) {
        // One existing owner is enough to keep the object. References to the others are removed.
        let kept = owners.iter().zip(&states).filter(|(_, state)| **state == Owner::There);
        let kept: Vec<&Value> = kept.map(|(owner, _)| owner).collect();
        change(shared, place, &object, json!({ "ownerReferences": kept })).await?;
        return Ok(Next::Done);
    }
    let policy = if has_finalizer(&object, ORPHAN) {
        "Orphan"
    } else if has_finalizer(&object, FOREGROUND)
        || (states.contains(&Owner::Waiting) && !dependents.is_empty())
    {
        "Foreground"
    } else {
        "Background"
    };
    // The object may have got another owner since it was read. The deletion then fails.
    let deletion = Deletion::exact(text(&object, "metadata.uid"), policy).unchanged(&object);
    delete(shared, &place.resource, &place.namespace, &place.name, &deletion).await?;
    Ok(Next::Done)
}

pub(super) async fn read(shared: &Shared, place: &Place) -> Result<Option<Value>> {
    let key = shared.store.key(&place.resource.storage, &place.namespace, &place.name);
    let entry = shared.store.get(key).await?;
    entry.map(|entry| codec::load(&place.resource, &entry.value, entry.mod_revision.0)).transpose()
}

async fn state_of(shared: &Shared, place: &Place, owner: &Value, gone: &[String]) -> Result<Owner> {
    // The definition of a custom resource may also have been deleted, so the owner could not be looked up.
    if gone.iter().any(|uid| uid == text(owner, "uid")) {
        return Ok(Owner::Gone);
    }
    let catalog = shared.catalog();
    let (group, version) = split_api_version(text(owner, "apiVersion"));
    let resources = catalog.version(group, version).map(|version| &version.resources[..]).unwrap_or_default();
    let resource = resources.iter().find(|resource| resource.kind == text(owner, "kind"));
    // The object is kept if an owner is of an unknown kind, or of one that cannot own the object.
    let Some(resource) = resource.filter(|owner| !owner.namespaced || place.resource.namespaced) else {
        return Ok(Owner::There);
    };
    let namespace = if resource.namespaced { place.namespace.clone() } else { String::new() };
    let owned_by = Place { resource: resource.clone(), namespace, name: text(owner, "name").to_owned() };
    Ok(match read(shared, &owned_by).await? {
        Some(object) if text(&object, "metadata.uid") != text(owner, "uid") => Owner::Gone,
        Some(object) if is_deleting(&object) && has_finalizer(&object, FOREGROUND) => Owner::Waiting,
        Some(_) => Owner::There,
        None => Owner::Gone,
    })
}

/// Removes the reference to one owner.
async fn release(shared: &Shared, place: &Place, uid: &str) -> Result<()> {
    let Some(object) = read(shared, place).await? else { return Ok(()) };
    let owners = list(&object, "metadata.ownerReferences");
    let kept: Vec<&Value> = owners.iter().filter(|owner| text(owner, "uid") != uid).collect();
    if kept.len() == owners.len() {
        return Ok(());
    }
    change(shared, place, &object, json!({ "ownerReferences": kept })).await
}

pub(super) async fn finish(shared: &Shared, place: &Place, object: &Value, finalizer: &str) -> Result<()> {
    let finalizers = list(object, "metadata.finalizers").iter().filter(|own| *own != finalizer);
    change(shared, place, object, json!({"finalizers": finalizers.collect::<Vec<_>>()})).await
}

/// Changes the metadata of an object if it is unchanged since it was read.
async fn change(shared: &Shared, place: &Place, object: &Value, mut metadata: Value) -> Result<()> {
    for part in ["uid", "resourceVersion"] {
        metadata[part] = object["metadata"][part].clone();
    }
    let target = Target {
        namespace: place.namespace.clone(),
        ..super::cleaning::target(Verb::Patch, &place.resource, &place.name)
    };
    let (user, query) = (itself(), Query::default());
    let call = Call::new(shared, &place.resource, &target, &query, &user, "kube-controller-manager")?;
    patch(&call, &json!({ "metadata": metadata })).await
}
