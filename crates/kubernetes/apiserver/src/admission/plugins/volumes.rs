//! `StorageObjectInUseProtection` and `PersistentVolumeClaimResize`.

use serde_json::Value;

use super::{Asked, Operation};
use crate::{
    object::{list, set, text},
    quantity::billionths,
    status::Result,
};

/// Finalizers that protect objects while they are in use.
pub(crate) const FINALIZERS: [(&str, &str, &str); 3] = [
    ("", "persistentvolumeclaims", "kubernetes.io/pvc-protection"),
    ("", "persistentvolumes", "kubernetes.io/pv-protection"),
    ("storage.k8s.io", "volumeattributesclasses", "kubernetes.io/vac-protection"),
];

pub(super) fn protect(asked: &Asked<'_>, object: &mut Value, _: Option<&Value>) -> Result<()> {
    let finalizer = FINALIZERS.into_iter().find(|(group, plural, _)| asked.creates(group, plural));
    let Some((_, _, finalizer)) = finalizer else { return Ok(()) };
    let mut finalizers = list(object, "metadata.finalizers").to_vec();
    if !finalizers.iter().any(|own| own == finalizer) {
        finalizers.push(finalizer.into());
        set(object, "metadata.finalizers", finalizers);
    }
    Ok(())
}

pub(super) fn check_size(asked: &Asked<'_>, claim: &Value, old: Option<&Value>) -> Result<()> {
    let old =
        old.filter(|_| asked.operation == Operation::Update && asked.is_for("", "persistentvolumeclaims"));
    let Some(old) = old else { return Ok(()) };
    let size = |claim: &Value| billionths(text(claim, "spec.resources.requests.storage")).unwrap_or_default();
    if size(claim) <= size(old) {
        return Ok(());
    }
    if text(old, "status.phase") != "Bound" {
        return Err(asked.refusal("Only bound persistent volume claims can be expanded"));
    }
    let class = text(old, "spec.storageClassName");
    let class = asked.one("storage.k8s.io", "storageclasses", "", class);
    if class.is_some_and(|class| class["allowVolumeExpansion"] == Value::Bool(true)) {
        return Ok(());
    }
    Err(asked.refusal("only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize"))
}
