//! Sets the default values of built-in kinds, which are listed in `data/defaults.tsv`.

use serde_json::{Map, Value};

use crate::{
    object,
    types::{Field, Kind, TYPES, Type, TypeId},
};

/// Sets default values in all parts of an object that exist.
pub fn fill_in(id: TypeId, object: &mut Value) {
    if let Value::Object(map) = object {
        let ty = TYPES.get(id);
        structure(ty, map, ty.name);
        if ty.name == "core.v1.Namespace" {
            label_namespace(object);
        }
    }
}

/// Puts the name of a namespace into its labels. Selectors of policies and webhooks rely on this label, so no write may
/// set another value.
pub fn label_namespace(namespace: &mut Value) {
    let name = object::name(namespace).to_owned();
    if !name.is_empty() {
        let mut labels =
            object::at(namespace, "metadata.labels").and_then(Value::as_object).cloned().unwrap_or_default();
        labels.insert("kubernetes.io/metadata.name".to_owned(), name.into());
        object::set(namespace, "metadata.labels", labels);
    }
}

/// `root` is the type of the whole object.
fn structure(ty: &'static Type, map: &mut Map<String, Value>, root: &str) {
    for field in ty.flat.values() {
        if let Some(default) = &field.default
            && is_for(ty.name, field.name, root)
            && is_unset(field, map.get(field.name))
            && applies(ty, field, map)
            && !field.is_left_out(default)
        {
            map.insert(field.name.to_owned(), default.clone());
        }
    }
    for (name, value) in map {
        if let Some(field) = ty.flat.get(name.as_str()) {
            within(&field.kind, value, root);
        }
    }
}

/// Some defaults are those of an object, and not of the templates for it.
fn is_for(ty: &str, field: &str, root: &str) -> bool {
    match (ty, field) {
        ("batch.v1.JobSpec", _) => root == "batch.v1.Job",
        ("core.v1.PodSpec", "enableServiceLinks") => root == "core.v1.Pod",
        _ => true,
    }
}

fn within(kind: &Kind, value: &mut Value, root: &str) {
    match (kind, value) {
        (Kind::Struct(id), Value::Object(map)) => structure(TYPES.get(*id), map, root),
        (Kind::List(element), Value::Array(list)) => {
            list.iter_mut().for_each(|value| within(element, value, root));
        }
        (Kind::Map(element), Value::Object(map)) => {
            map.values_mut().for_each(|value| within(element, value, root));
        }
        _ => {}
    }
}

fn is_unset(field: &Field, value: Option<&Value>) -> bool {
    match value {
        None | Some(Value::Null) => true,
        Some(Value::String(text)) => text.is_empty() && !field.pointer,
        Some(Value::Number(number)) => !field.pointer && number.as_i64() == Some(0),
        Some(Value::Array(list)) => list.is_empty(),
        Some(_) => false,
    }
}

/// Whether a default applies. Some defaults depend on other fields of the same object. Fields are filled in
/// by name, so `type` can still be empty, which means its default.
fn applies(ty: &Type, field: &Field, map: &Map<String, Value>) -> bool {
    let text = |name: &str| map.get(name).and_then(Value::as_str).unwrap_or_default();
    match (ty.name, field.name) {
        (
            "apps.v1.DeploymentStrategy"
            | "apps.v1.DaemonSetUpdateStrategy"
            | "apps.v1.StatefulSetUpdateStrategy",
            "rollingUpdate",
        ) => {
            matches!(text("type"), "" | "RollingUpdate")
        }
        ("resource.v1.ExactDeviceRequest" | "resource.v1.DeviceSubRequest", "count") => {
            text("allocationMode") == "ExactCount"
        }
        ("batch.v1.JobSpec", "completions") => map.get("parallelism").is_none_or(Value::is_null),
        ("core.v1.ServiceSpec", "internalTrafficPolicy") => text("type") != "ExternalName",
        (
            "core.v1.Container" | "core.v1.EphemeralContainerCommon" | "core.v1.EphemeralContainer",
            "imagePullPolicy",
        ) => !is_latest(text("image")),
        _ => true,
    }
}

/// Whether the image has the tag `latest`, or none. Such an image is always pulled.
pub fn is_latest(image: &str) -> bool {
    let name = image.rsplit('/').next().unwrap_or(image);
    !name.contains('@') && name.split_once(':').is_none_or(|(_, tag)| tag == "latest")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::typed::{self, Unknown};

    fn filled(group: &str, kind: &str, object: Value) -> Value {
        let id = TYPES.of_kind(group, "v1", kind).unwrap();
        let mut object = typed::read(id, object, &mut Unknown::new()).unwrap();
        fill_in(id, &mut object);
        object
    }

    #[test]
    fn missing_fields_get_their_defaults() {
        let object = filled(
            "apps",
            "Deployment",
            json!({"spec": {"template": {"spec": {"containers": [{"name": "c", "image": "i:1"}]}}}}),
        );
        let spec = &object["spec"];
        assert_eq!(spec["replicas"], 1);
        assert_eq!(
            spec["strategy"],
            json!({"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": "25%", "maxSurge": "25%"}})
        );
        let pod = &spec["template"]["spec"];
        assert_eq!((&pod["restartPolicy"], &pod["securityContext"]), (&json!("Always"), &json!({})));
        assert_eq!(pod["containers"][0]["imagePullPolicy"], "IfNotPresent");
        assert!(pod.get("enableServiceLinks").is_none());
        let kept =
            filled("apps", "Deployment", json!({"spec": {"replicas": 0, "strategy": {"type": "Recreate"}}}));
        assert_eq!(
            (&kept["spec"]["replicas"], &kept["spec"]["strategy"]),
            (&json!(0), &json!({"type": "Recreate"}))
        );
    }

    #[test]
    fn some_defaults_depend_on_others() {
        let job = |spec: Value| filled("batch", "Job", json!({ "spec": spec }))["spec"].clone();
        assert_eq!(job(json!({}))["completions"], 1);
        assert!(job(json!({"parallelism": 2})).get("completions").is_none());
        let cron = filled("batch", "CronJob", json!({"spec": {"jobTemplate": {"spec": {}}}}));
        assert!(cron["spec"]["jobTemplate"]["spec"].get("completions").is_none());
        let service =
            filled("", "Service", json!({"spec": {"type": "ExternalName", "ports": [{"port": 1}]}}));
        assert!(service["spec"].get("internalTrafficPolicy").is_none());
        assert_eq!(service["spec"]["ports"][0]["protocol"], "TCP");
        assert!(
            is_latest("a/b") && is_latest("a:5/b:latest") && !is_latest("b:1") && !is_latest("b@sha256:1")
        );
    }
}
