//! The store keeps built-in kinds in protobuf, where an empty list is the same as none. A response shows what a later read will.

use kube_model::types::{Kind, TYPES};
use serde_json::Value;

/// Replaces each empty list in a value of this kind by null.
pub(super) fn clear(kind: &Kind, value: &mut Value) {
    match (kind, value) {
        (Kind::Struct(id), Value::Object(members)) => {
            let fields = &TYPES.get(*id).flat;
            for (name, member) in
                members.iter_mut().filter(|(_, member)| member.is_array() || member.is_object())
            {
                match fields.get(name.as_str()).map(|field| &field.kind) {
                    Some(Kind::List(_)) if member.as_array().is_some_and(Vec::is_empty) => {
                        *member = Value::Null;
                    }
                    Some(kind) => clear(kind, member),
                    None => {}
                }
            }
        }
        (Kind::List(element), Value::Array(list)) => list.iter_mut().for_each(|value| clear(element, value)),
        _ => {}
    }
}
