//! JSON merge patches (RFC 7386). Null removes a field. The `json-patch` crate would add two dependencies for just this
//! function. It is of no use for JSON patches, which it applies differently from Kubernetes (see `json`).

use kube_json::{Map, Value};

pub fn patch(object: &mut Value, patch: &Value) {
    let changes = match patch {
        Value::Object(changes) => changes,
        // Unlike the RFC, Kubernetes also drops the null fields of the objects in a list.
        Value::Array(elements) => {
            let mut list = vec![Value::Null; elements.len()];
            list.iter_mut().zip(elements).for_each(|(element, given)| self::patch(element, given));
            *object = list.into();
            return;
        }
        _ => {
            *object = patch.clone();
            return;
        }
    };
    if !object.is_object() {
        *object = Value::Object(Map::new());
    }
    let Value::Object(map) = object else { return };
    for (name, change) in changes {
        match change {
            Value::Null => drop(map.remove(name)),
            change => self::patch(map.entry(name.clone()).or_insert(Value::Null), change),
        }
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    #[test]
    fn null_removes_a_field() {
        let mut object = json!({"a": {"b": 1, "c": 2}, "l": [1, 2], "x": 5});
        super::patch(
            &mut object,
            &json!({"a": {"b": null, "d": {"e": null, "f": 3}}, "l": [3, null, {"g": null}], "x": null}),
        );
        assert_eq!(object, json!({"a": {"c": 2, "d": {"f": 3}}, "l": [3, null, {}]}));
    }
}
