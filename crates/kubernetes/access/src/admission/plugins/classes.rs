//! `DefaultStorageClass` and `DefaultIngressClass`: set the default class on new objects that name no class. An empty
//! name counts as set: it requests no class.

use std::cmp::Reverse;

use kube_json::Value;
use kube_model::{
    api::{
        core_v1::{PersistentVolumeClaim, PersistentVolumeClaimMut},
        meta_v1::PartialObjectMetadata,
        networking_v1::{Ingress, IngressMut},
    },
    status::Result,
    view::{View, ViewMut},
};

use crate::{
    admission::attributes::Attributes,
    cluster::{BuiltIn, Cluster, Lookup},
    pods::STORAGE_CLASS,
};

pub(super) const STORAGE_CLASSES: BuiltIn = BuiltIn("storage.k8s.io", "storageclasses");

pub(super) fn of_storage(attributes: &Attributes<'_>, object: &mut Value, _: Option<&Value>) -> Result<()> {
    const MARKS: [&str; 2] =
        ["storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class"];
    let claim = PersistentVolumeClaim::of(object);
    let has_class =
        claim.spec().storage_class_name().is_set() || claim.metadata().annotations().contains(STORAGE_CLASS);
    if attributes.creates()
        && !has_class
        && let Some(name) = default_class(attributes.cluster, STORAGE_CLASSES, &MARKS)?
    {
        PersistentVolumeClaimMut::of(object).spec().storage_class_name().set(&name);
    }
    Ok(())
}

pub(super) fn of_ingress(attributes: &Attributes<'_>, object: &mut Value, _: Option<&Value>) -> Result<()> {
    const MARKS: [&str; 1] = ["ingressclass.kubernetes.io/is-default-class"];
    let ingress = Ingress::of(object);
    let classes = BuiltIn("networking.k8s.io", "ingressclasses");
    let has_class = ingress.spec().ingress_class_name().is_set()
        || ingress.metadata().annotations().contains("kubernetes.io/ingress.class");
    if attributes.creates()
        && !has_class
        && let Some(name) = default_class(attributes.cluster, classes, &MARKS)?
    {
        IngressMut::of(object).spec().ingress_class_name().set(&name);
    }
    Ok(())
}

/// The name of the class that has one of the annotations. If several do, the newest wins; ties go to the first by name.
fn default_class(cluster: &dyn Cluster, classes: BuiltIn, marks: &[&'static str]) -> Lookup<Option<String>> {
    let classes = classes.all(cluster, "")?;
    let all = classes.iter().map(|class| PartialObjectMetadata::of(class).metadata());
    let marked = all.filter(|class| marks.iter().any(|mark| class.annotations().get(mark) == "true"));
    Ok(marked
        .min_by_key(|class| (Reverse(class.creation_timestamp().opt()), class.name().get()))
        .map(|class| class.name().to_string()))
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;
    use crate::testing::Objects;

    #[test]
    fn the_newest_default_class_is_used() {
        let objects = Objects::default();
        for (name, month, mark) in [("a", 1, "true"), ("b", 2, "true"), ("c", 2, "true"), ("d", 3, "false")] {
            let time = format!("2026-0{month}-01T00:00:00Z");
            objects.put(
                "storageclasses",
                json!({"metadata": {"name": name, "creationTimestamp": time, "annotations": {"m": mark}}}),
            );
        }
        assert_eq!(default_class(&objects, STORAGE_CLASSES, &["m"]).unwrap().unwrap(), "b");
        assert_eq!(default_class(&objects, STORAGE_CLASSES, &["other"]), Ok(None));
    }
}
