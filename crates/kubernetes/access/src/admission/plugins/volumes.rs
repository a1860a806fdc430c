//! `StorageObjectInUseProtection` and `PersistentVolumeClaimResize`.

use kube_json::Value;
use kube_model::{
    api::{core_v1::PersistentVolumeClaim, meta_v1::PartialObjectMetadataMut, storage_v1::StorageClass},
    catalog::Resource,
    status::Result,
    view::{View, ViewMut},
};

use super::classes::STORAGE_CLASSES;
use crate::{admission::attributes::Attributes, cluster::BuiltIn, pods::storage_class};

pub(super) const PROTECTED: [BuiltIn; 3] = [
    BuiltIn::VOLUME_CLAIMS,
    BuiltIn("", "persistentvolumes"),
    BuiltIn("storage.k8s.io", "volumeattributesclasses"),
];
/// The finalizers of the resources above, in the same order.
const FINALIZERS: [&str; 3] =
    ["kubernetes.io/pvc-protection", "kubernetes.io/pv-protection", "kubernetes.io/vac-protection"];

/// The finalizer that protects the objects of a resource while they are in use.
pub fn protection_of(resource: &Resource) -> Option<&'static str> {
    PROTECTED.iter().position(|protected| protected.is(resource)).map(|index| FINALIZERS[index])
}

pub(super) fn protect(attributes: &Attributes<'_>, object: &mut Value, _: Option<&Value>) -> Result<()> {
    let Some(finalizer) = protection_of(attributes.resource).filter(|_| attributes.creates()) else {
        return Ok(());
    };
    let mut object = PartialObjectMetadataMut::of(object);
    if !object.read().metadata().finalizers().contains(finalizer) {
        object.metadata().finalizers().push_text(finalizer);
    }
    Ok(())
}

pub(super) fn check_size(attributes: &Attributes<'_>, claim: &Value, old: Option<&Value>) -> Result<()> {
    let Some(old) = old.filter(|_| attributes.subresource().is_empty()).map(PersistentVolumeClaim::of) else {
        return Ok(());
    };
    let claim = PersistentVolumeClaim::of(claim);
    let size = |claim: PersistentVolumeClaim<'_>| claim.spec().resources().requests().get("storage").get();
    if size(claim) <= size(old) {
        return Ok(());
    }
    if old.status().phase() != "Bound" {
        return Err(attributes.forbidden("Only bound persistent volume claims can be expanded"));
    }
    let class = STORAGE_CLASSES
        .one(attributes.cluster, "", storage_class(old))?
        .filter(|_| storage_class(claim) == storage_class(old));
    if class.is_some_and(|class| StorageClass::of(&class).allow_volume_expansion().get()) {
        Ok(())
    } else {
        Err(attributes.forbidden("only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize"))
    }
}
