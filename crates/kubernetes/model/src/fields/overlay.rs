//! Merges a configuration into an object without tracking owners, for mutating admission policies.

use kube_json::Value;

use super::{merge::merge, node::Node};

/// Returns the object with the fields of the configuration.
///
/// # Errors
/// The paths of atomic parts. These can only be replaced as a whole, so fields missing in the configuration would be lost.
pub fn overlay(node: Node<'_>, object: Value, config: &Value) -> Result<Value, Vec<String>> {
    let mut atomic = Vec::new();
    find_atomic(node, config, "", &mut atomic);
    if atomic.is_empty() { Ok(merge(node, object, config)) } else { Err(atomic) }
}

fn find_atomic(node: Node<'_>, value: &Value, path: &str, found: &mut Vec<String>) {
    if (value.is_object() && !node.form().has_fields()) || (value.is_array() && !node.form().has_elements()) {
        found.push(path.to_owned());
    }
    match value {
        Value::Object(map) => {
            for (name, value) in map {
                find_atomic(node.field(name), value, &format!("{path}.{name}"), found);
            }
        }
        Value::Array(list) => {
            for (at, value) in list.iter().enumerate() {
                find_atomic(node.element(), value, &format!("{path}[{at}]"), found);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;
    use crate::types::{Kind, TYPES};

    #[test]
    fn atomic_parts_are_refused() {
        let kind = Kind::Struct(TYPES.named("core.v1.Pod").unwrap());
        let object = json!({"metadata": {"labels": {"a": "1"}}, "spec": {"containers": [{"name": "x", "image": "i"}]}});
        let config = json!({"metadata": {"labels": {"b": "2"}}, "spec": {"containers": [{"name": "y"}, {"name": "x", "tty": true}]}});
        let expected = json!({"metadata": {"labels": {"a": "1", "b": "2"}},
            "spec": {"containers": [{"name": "y"}, {"name": "x", "image": "i", "tty": true}]}});
        assert_eq!(overlay(Node::typed(&kind), object.clone(), &config), Ok(expected));
        let config = json!({"spec": {"containers": [{"name": "x", "args": ["-v"]}]}});
        let atomic = overlay(Node::typed(&kind), object, &config).unwrap_err();
        assert_eq!(atomic, [".spec.containers[0].args"]);
    }
}
