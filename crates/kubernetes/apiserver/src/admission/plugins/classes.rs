//! `DefaultStorageClass` and `DefaultIngressClass`: set the default class in objects without a class.

use serde_json::Value;

use super::Asked;
use crate::{
    object::{at, name, set, text},
    status::Result,
};

pub(super) fn of_storage(asked: &Asked<'_>, claim: &mut Value, _: Option<&Value>) -> Result<()> {
    if asked.creates("", "persistentvolumeclaims") {
        let marks = [
            "storageclass.kubernetes.io/is-default-class",
            "storageclass.beta.kubernetes.io/is-default-class",
        ];
        let classes = || asked.all("storage.k8s.io", "storageclasses", "");
        fill_in(claim, "spec.storageClassName", "volume.beta.kubernetes.io/storage-class", &marks, classes);
    }
    Ok(())
}

pub(super) fn of_ingresses(asked: &Asked<'_>, ingress: &mut Value, _: Option<&Value>) -> Result<()> {
    if asked.creates("networking.k8s.io", "ingresses") {
        let marks = ["ingressclass.kubernetes.io/is-default-class"];
        let classes = || asked.all("networking.k8s.io", "ingressclasses", "");
        fill_in(ingress, "spec.ingressClassName", "kubernetes.io/ingress.class", &marks, classes);
    }
    Ok(())
}

fn annotation<'v>(object: &'v Value, name: &str) -> Option<&'v Value> {
    at(object, "metadata.annotations").and_then(|annotations| annotations.get(name))
}

/// Sets the default class if the object has none. An empty name counts as set: it requests no class.
fn fill_in(
    object: &mut Value,
    path: &str,
    old_way: &str,
    marks: &[&str],
    classes: impl FnOnce() -> Vec<Value>,
) {
    if at(object, path).is_some() || annotation(object, old_way).is_some() {
        return;
    }
    let marked =
        |class: &Value| marks.iter().any(|mark| annotation(class, mark).is_some_and(|value| value == "true"));
    let mut classes: Vec<Value> = classes().into_iter().filter(marked).collect();
    // If several classes are marked as default, the newest one applies, then the first one by name.
    classes.sort_by(|a, b| {
        let age = text(b, "metadata.creationTimestamp").cmp(text(a, "metadata.creationTimestamp"));
        age.then_with(|| name(a).cmp(name(b)))
    });
    if let Some(class) = classes.first() {
        set(object, path, name(class));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_newest_default_class_is_used() {
        let class = |name: &str, time: &str, mark: &str| json!({"metadata": {"name": name, "creationTimestamp": time, "annotations": {"m": mark}}});
        let classes = || {
            vec![
                class("a", "2026-01-01T00:00:00Z", "true"),
                class("b", "2026-02-01T00:00:00Z", "true"),
                class("c", "2026-03-01T00:00:00Z", "false"),
            ]
        };
        let filled = |mut object: Value| {
            fill_in(&mut object, "spec.class", "old", &["m"], classes);
            object["spec"]["class"].clone()
        };
        assert_eq!(filled(json!({"spec": {}})), "b");
        assert_eq!(filled(json!({"spec": {"class": ""}})), "");
        assert_eq!(filled(json!({"metadata": {"annotations": {"old": "x"}}, "spec": {}})), Value::Null);
    }
}
