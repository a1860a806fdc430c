//! Removes deleted volumes, volume claims and their classes when they are no longer in use.

use kube_access::admission::protection_of;
use serde_json::Value;

use super::{all_counted, controllers::Next, garbage, places::Place};
use crate::{
    object::{is_deleting, list, name, text},
    shared::Shared,
    status::Result,
};

/// The finalizer that protects an object of this resource while it is in use.
pub(super) fn finalizer_of(place: &Place) -> Option<&'static str> {
    protection_of(&place.resource)
}

pub(super) async fn examine(shared: &Shared, place: &Place) -> Result<Next> {
    let Some(finalizer) = finalizer_of(place) else { return Ok(Next::Done) };
    let Some(object) = garbage::read(shared, place).await? else { return Ok(Next::Done) };
    if is_deleting(&object) && garbage::has_finalizer(&object, finalizer) && !is_used(shared, place) {
        garbage::finish(shared, place, &object, finalizer).await?;
    }
    // The object is examined again when an object that uses it ends.
    Ok(Next::Done)
}

fn is_used(shared: &Shared, place: &Place) -> bool {
    let catalog = shared.catalog();
    // An object that cannot be decoded may also use it.
    let any = |plural: &str, namespace: &str, uses: &dyn Fn(&Value) -> bool| {
        catalog.resource("", "v1", plural).is_some_and(|resource| {
            let (objects, unreadable) = all_counted(shared, resource, namespace);
            unreadable > 0 || objects.iter().any(uses)
        })
    };
    let names = |object: &Value, path: &str| text(object, path) == place.name;
    match place.resource.plural.as_str() {
        "persistentvolumeclaims" => any("pods", &place.namespace, &|pod| {
            let volumes = list(pod, "spec.volumes");
            let has_ended = matches!(text(pod, "status.phase"), "Succeeded" | "Failed");
            // The claim of an ephemeral volume is named after its pod and the volume.
            let is_own = |volume: &Value| {
                volume.get("ephemeral").is_some()
                    && format!("{}-{}", name(pod), text(volume, "name")) == place.name
            };
            !has_ended
                && volumes
                    .iter()
                    .any(|volume| names(volume, "persistentVolumeClaim.claimName") || is_own(volume))
        }),
        "persistentvolumes" => any("persistentvolumeclaims", "", &|claim| names(claim, "spec.volumeName")),
        _ => {
            let of = |plural: &str| {
                any(plural, "", &|object| {
                    names(object, "spec.volumeAttributesClassName") && name(object) != place.name
                })
            };
            of("persistentvolumeclaims") || of("persistentvolumes")
        }
    }
}
