//! The store keeps built-in kinds in protobuf, where an empty list is the same as none. A response shows what a later read will.

use kube_model::types::{Field, Kind, TYPES};
use serde_json::Value;

/// Removes each empty list and map in a value of this kind, or replaces the list by null if its field is always written.
pub(super) fn clear(kind: &Kind, value: &mut Value) {
    match (kind, value) {
        (Kind::Struct(id), Value::Object(members)) => {
            let fields = &TYPES.get(*id).flat;
            members.retain(|name, member| {
                let has_parts = member.is_array() || member.is_object();
                match has_parts.then(|| fields.get(name.as_str())).flatten() {
                    Some(field) if field.is_left_out(member) => return false,
                    Some(Field { kind: Kind::List(_), .. })
                        if member.as_array().is_some_and(Vec::is_empty) =>
                    {
                        *member = Value::Null;
                    }
                    Some(field) => clear(&field.kind, member),
                    None => {}
                }
                true
            });
        }
        (Kind::List(element), Value::Array(list)) => list.iter_mut().for_each(|value| clear(element, value)),
        _ => {}
    }
}
