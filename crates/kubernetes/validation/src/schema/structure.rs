//! Checks that a schema specifies the types of all its fields. Otherwise, unknown fields could not be removed from objects.

use serde_json::Value;

use super::flag;
use kube_model::{
    object::{at, text},
    status::Cause,
};

const TYPES: [&str; 6] = ["array", "boolean", "integer", "number", "object", "string"];

/// Validates the types of a schema below its root.
pub(super) fn check(schema: &Value, path: &str, causes: &mut Vec<Cause>) {
    let named = at(schema, "properties").and_then(Value::as_object).into_iter().flatten();
    for (name, child) in named {
        check_type(child, &format!("{path}.properties[{name}]"), "object fields", causes);
    }
    if let Some(child) = schema.get("additionalProperties").filter(|child| child.is_object()) {
        check_type(child, &format!("{path}.additionalProperties"), "object fields", causes);
    }
    match schema.get("items") {
        Some(child) => check_type(child, &format!("{path}.items"), "array items", causes),
        None if text(schema, "type") == "array" => {
            causes.push(Cause::required(format!("{path}.items"), "must be specified"));
        }
        None => {}
    }
}

fn check_type(schema: &Value, path: &str, what: &str, causes: &mut Vec<Cause>) {
    check(schema, path, causes);
    let is_free =
        flag(schema, "x-kubernetes-int-or-string") || flag(schema, "x-kubernetes-preserve-unknown-fields");
    match text(schema, "type") {
        "" if is_free => {}
        "" => {
            let why = format!("must not be empty for specified {what}");
            causes.push(Cause::required(format!("{path}.type"), &why));
        }
        known if TYPES.contains(&known) => {}
        other => causes.push(Cause::unsupported(format!("{path}.type"), &other.into(), &TYPES)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn everything_has_a_type() {
        let schema = json!({"type": "object", "properties": {
            "any": {"x-kubernetes-preserve-unknown-fields": true},
            "list": {"type": "array"},
            "map": {"type": "object", "additionalProperties": {"type": "text"}},
            "nothing": {},
            "port": {"x-kubernetes-int-or-string": true, "anyOf": [{"type": "integer"}, {"type": "string"}]},
            "texts": {"type": "array", "items": {}},
        }});
        let mut causes = Vec::new();
        check(&schema, "s", &mut causes);
        assert_eq!(
            causes.iter().map(|cause| cause.field.as_str()).collect::<Vec<_>>(),
            [
                "s.properties[list].items",
                "s.properties[map].additionalProperties.type",
                "s.properties[nothing].type",
                "s.properties[texts].items.type"
            ]
        );
    }
}
