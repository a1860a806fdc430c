//! Removes deleted volumes, volume claims and their classes when they are no longer in use.

use kube_access::admission::protection_of;
use kube_json::Value;
use kube_model::{
    api::core_v1::{PersistentVolume, PersistentVolumeClaim, Pod, Volume},
    view::View,
};

use super::{controllers::Next, garbage, key_resolver::ObjectRef, summaries};
use crate::engine::Engine;
use kube_model::{object::is_deleting, status::Result};

/// The finalizer that protects an object of this resource while it is in use.
pub(super) fn finalizer_of(reference: &ObjectRef) -> Option<&'static str> {
    protection_of(&reference.resource)
}

pub(super) async fn examine(engine: &Engine, reference: &ObjectRef) -> Result<Next> {
    let Some(finalizer) = finalizer_of(reference) else { return Ok(Next::Done) };
    let Some(object) = garbage::read(engine, reference).await? else { return Ok(Next::Done) };
    if is_deleting(&object) && garbage::has_finalizer(&object, finalizer) && !is_used(engine, reference) {
        garbage::finish(engine, reference, &object, finalizer).await?;
    }
    // The object is examined again when an object that uses it terminates.
    Ok(Next::Done)
}

fn is_used(engine: &Engine, reference: &ObjectRef) -> bool {
    let catalog = engine.registry.catalog();
    // An object that cannot be decoded counts as a possible user.
    let any = |plural: &str, namespace: &str, uses: &dyn Fn(&Value) -> bool| {
        catalog.resource("", "v1", plural).is_some_and(|resource| {
            summaries(engine, resource, namespace, |object| uses(&object))
                .iter()
                .any(|uses| *uses != Ok(false))
        })
    };
    let name = reference.name.as_str();
    let claims = |uses: &dyn Fn(PersistentVolumeClaim<'_>) -> bool| {
        any("persistentvolumeclaims", "", &|claim| uses(PersistentVolumeClaim::of(claim)))
    };
    match reference.resource.plural.as_str() {
        "persistentvolumeclaims" => any("pods", &reference.namespace, &|pod| {
            let pod = Pod::of(pod);
            // The claim of an ephemeral volume is named after its pod and the volume.
            let uses = |volume: Volume<'_>| {
                volume.persistent_volume_claim().claim_name() == name
                    || (volume.ephemeral().is_set()
                        && format!("{}-{}", pod.metadata().name(), volume.name()) == name)
            };
            !has_ended(pod) && pod.spec().volumes().iter().any(uses)
        }),
        "persistentvolumes" => claims(&|claim| claim.spec().volume_name() == name),
        _ => {
            claims(&|claim| claim.spec().volume_attributes_class_name() == name)
                || any("persistentvolumes", "", &|volume| {
                    PersistentVolume::of(volume).spec().volume_attributes_class_name() == name
                })
        }
    }
}

pub(super) fn has_ended(pod: Pod<'_>) -> bool {
    pod.status().phase().is_any(&["Succeeded", "Failed"])
}
