//! Sets the default values of built-in kinds, which are listed in `data/defaults.tsv`.

pub mod on_read;

use kube_json::{Map, Value};

use crate::{
    object,
    types::{Field, Kind, TYPES, Type, TypeId},
};

/// Sets default values in all parts of an object that exist.
pub fn fill_in(id: TypeId, object: &mut Value) {
    if let Value::Object(map) = object {
        let ty = TYPES.get(id);
        structure(ty, map);
        if ty.name == "core.v1.Namespace" {
            label_namespace(object);
        }
    }
}

/// Puts the name of a namespace into its labels. Selectors of policies and webhooks rely on this label, so no write may
/// set another value.
pub fn label_namespace(namespace: &mut Value) {
    const LABEL: &str = "kubernetes.io/metadata.name";
    let name = object::name(namespace);
    let labels = &namespace["metadata"]["labels"];
    if !name.is_empty() && labels[LABEL] != name {
        let mut labels = labels.as_object().cloned().unwrap_or_default();
        labels.insert(LABEL, name.into());
        object::set(namespace, "metadata.labels", labels);
    }
}

fn structure(ty: &'static Type, map: &mut Map) {
    for field in &ty.defaulted {
        if let Some(default) = field.default
            && is_unset(field, map.get(field.name))
            && applies(ty, field, map)
            && !field.is_left_out(default)
        {
            map.insert(field.name, default.clone());
        }
    }
    for field in &ty.above_defaults {
        if let Some(value) = map.get_mut(field.name) {
            within(&field.kind, value);
        }
    }
}

fn within(kind: &Kind, value: &mut Value) {
    match (kind, value) {
        (Kind::Struct(id), Value::Object(map)) => structure(TYPES.get(*id), map),
        (Kind::List(element), Value::Array(list)) => {
            list.iter_mut().for_each(|value| within(element, value));
        }
        (Kind::Map(element), Value::Object(map)) => {
            map.values_mut().for_each(|value| within(element, value));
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

/// Whether a default applies. Some defaults depend on other fields of the same object. Fields are defaulted in name
/// order, so `type` may still be empty here, which stands for its default value.
fn applies(ty: &Type, field: &Field, map: &Map) -> bool {
    let text = |name: &str| map.get(name).and_then(Value::as_str).unwrap_or_default();
    match (ty.name, field.name) {
        ("resource.v1.ExactDeviceRequest" | "resource.v1.DeviceSubRequest", "count") => {
            text("allocationMode") == "ExactCount"
        }
        ("core.v1.ServiceSpec", "internalTrafficPolicy") => text("type") != "ExternalName",
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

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
        let pod = &spec["template"]["spec"];
        assert_eq!((&pod["restartPolicy"], &pod["securityContext"]), (&json!("Always"), &json!({})));
        let kept =
            filled("apps", "Deployment", json!({"spec": {"replicas": 0, "strategy": {"type": "Recreate"}}}));
        assert_eq!(
            (&kept["spec"]["replicas"], &kept["spec"]["strategy"]),
            (&json!(0), &json!({"type": "Recreate"}))
        );
    }

    #[test]
    fn some_defaults_depend_on_others() {
        let service =
            filled("", "Service", json!({"spec": {"type": "ExternalName", "ports": [{"port": 1}]}}));
        assert!(service["spec"].get("internalTrafficPolicy").is_none());
        assert_eq!(service["spec"]["ports"][0]["protocol"], "TCP");
    }
}
