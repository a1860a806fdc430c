//! The store keeps built-in kinds in protobuf, where an empty list or a zero time is the same as an absent field. A
//! response must match what a later read returns.

use kube_json::Value;
use kube_model::{
    clock::Moment,
    types::{Field, Kind, TYPES},
};

/// Removes each empty list, empty map and zero time in a value of this kind. A field that is always serialized becomes
/// null instead.
pub(super) fn clear(kind: &Kind, value: &mut Value) {
    match (kind, value) {
        (Kind::Struct(id), Value::Object(members)) => {
            let fields = &TYPES.get(*id).flat;
            members.retain(|name, member| {
                if member.as_str().is_some_and(|text| {
                    text.starts_with("0001-") && Moment::parse(text) == Some(Moment::ZERO)
                }) && let Some(field) =
                    fields.get(name.as_str()).filter(|field| field.keeps_zero_time(*id))
                {
                    *member = Value::Null;
                    return !field.is_left_out(member);
                }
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
