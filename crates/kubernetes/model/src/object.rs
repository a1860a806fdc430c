//! Access to fields of JSON objects by paths such as `metadata.name`.

use kube_json::{Map, Value};

use crate::{
    api::meta_v1::{ObjectMeta, ObjectMetaMut, PartialObjectMetadata, PartialObjectMetadataMut},
    view::{View, ViewMut},
};

/// The metadata of an object of any kind.
pub fn meta(object: &Value) -> ObjectMeta<'_> {
    PartialObjectMetadata::of(object).metadata()
}

/// Like [`meta`], for changes.
pub fn meta_mut(object: &mut Value) -> ObjectMetaMut<'_> {
    ObjectMetaMut::of(map_of(object).entry("metadata").or_insert_with(|| Value::Object(Map::new())))
}

pub fn kind_of(object: &Value) -> &str {
    PartialObjectMetadata::of(object).kind().get()
}

pub fn api_version_of(object: &Value) -> &str {
    PartialObjectMetadata::of(object).api_version().get()
}

/// Sets the version and the kind of an object.
pub fn set_type(object: &mut Value, api_version: &str, kind: &str) {
    let mut object = PartialObjectMetadataMut::of(object);
    object.api_version().set(api_version);
    object.kind().set(kind);
}

/// The value at a path. Null counts as absent.
pub fn at<'a>(object: &'a Value, path: &str) -> Option<&'a Value> {
    path.split(['.']).try_fold(object, Value::get).filter(|value| !value.is_null())
}

/// The string at a path. Empty if there is none.
pub fn text<'a>(object: &'a Value, path: &str) -> &'a str {
    at(object, path).and_then(Value::as_str).unwrap_or_default()
}

pub fn number(object: &Value, path: &str) -> Option<i64> {
    at(object, path).and_then(Value::as_i64)
}

pub fn list<'a>(object: &'a Value, path: &str) -> &'a [Value] {
    at(object, path).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// The strings in the list at a path.
pub fn texts(object: &Value, path: &str) -> Vec<String> {
    list(object, path).iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Sets the value at a path. Creates missing objects on the way.
pub fn set(object: &mut Value, path: &str, value: impl Into<Value>) {
    let (way, name) = path.rsplit_once('.').map_or(("", path), |(way, name)| (way, name));
    let parts = way.split('.').filter(|part| !part.is_empty());
    parts
        .fold(map_of(object), |map, part| map_of(map.entry(part).or_insert(Value::Null)))
        .insert(name.to_owned(), value.into());
}

/// Removes the value at a path, and returns it.
pub fn remove(object: &mut Value, path: &str) -> Option<Value> {
    let (way, name) = path.rsplit_once('.').map_or(("", path), |(way, name)| (way, name));
    let mut parts = way.split('.').filter(|part| !part.is_empty());
    let holder = parts.try_fold(object, |value, part| value.get_mut(part))?;
    holder.as_object_mut()?.remove(name)
}

/// Copies the value at a path from another object. If `from` has no such value, removes it from `to`.
pub fn copy(from: &Value, to: &mut Value, path: &str) {
    match at(from, path) {
        // Comparing is cheaper than copying, and few writes try to change what they may not.
        Some(value) if at(to, path) == Some(value) => {}
        Some(value) => set(to, path, value.clone()),
        None => drop(remove(to, path)),
    }
}

fn map_of(value: &mut Value) -> &mut Map {
    if !value.is_object() {
        *value = Value::Object(Map::new());
    }
    match value {
        Value::Object(map) => map,
        _ => unreachable!("the value was just made an object"),
    }
}

pub fn name(object: &Value) -> &str {
    text(object, "metadata.name")
}

pub fn namespace(object: &Value) -> &str {
    text(object, "metadata.namespace")
}

/// Maximum nesting depth of an object that is written. Validation and the field manager recurse with large frames.
pub const DEPTH_MAX: usize = 1000;
/// Maximum nesting depth of a stored object that can be read and deleted. It is the limit of Kubernetes.
pub const STORED_DEPTH_MAX: usize = 10_000;

/// The stack size that a thread needs to work on the deepest objects and expressions.
pub const STACK_BYTES: usize = 16 << 20;

/// Maximum total length of the field names that lead to a value, in bytes. Each field error and each managed field
/// gets its own copy of the path, so a long name could be copied a million times.
pub const PATH_MAX: usize = 16 << 10;

/// Whether the field names that lead to each value have at most `left` bytes in total.
fn has_short_paths(value: &Value, left: usize) -> bool {
    match value {
        Value::Object(map) => map.iter().all(|(name, value)| {
            left.checked_sub(name.len()).is_some_and(|left| has_short_paths(value, left))
        }),
        Value::Array(list) => list.iter().all(|value| has_short_paths(value, left)),
        _ => true,
    }
}

/// # Errors
/// When the object is nested so deeply that it could not be parsed again.
pub fn check_depth(object: &Value) -> Result<(), String> {
    check_depth_at(0, object)
}

/// Like [`check_depth`], for a value that is about to be put `above` levels deep into an object. The check has to come
/// first: a value that is too deep overflows the stack when it is copied, compared or dropped.
pub fn check_depth_at(above: usize, value: &Value) -> Result<(), String> {
    fn fits(value: &Value, levels: usize) -> bool {
        match value {
            Value::Object(map) if let Some(packed) = map.packed() => packed.depth() <= levels,
            Value::Object(map) => levels > 0 && map.values().all(|value| fits(value, levels - 1)),
            Value::Array(list) => levels > 0 && list.iter().all(|value| fits(value, levels - 1)),
            _ => true,
        }
    }
    if DEPTH_MAX.checked_sub(above).is_some_and(|levels| fits(value, levels)) {
        Ok(())
    } else {
        Err(format!("the object is nested too deeply: the limit is {DEPTH_MAX} levels"))
    }
}

/// Like [`check_depth_at`], for the length of paths. `above` is in bytes.
pub fn check_paths_at(above: usize, value: &Value) -> Result<(), String> {
    if PATH_MAX.checked_sub(above).is_some_and(|left| has_short_paths(value, left)) {
        Ok(())
    } else {
        Err(format!("the path of a nested field may have at most {PATH_MAX} bytes"))
    }
}

/// What a map is charged besides its members. Its list has spare room, and a step of a write may hold a second one.
pub const MAP_BYTES: usize = 600;

/// The approximate size of a value in memory, in bytes.
pub fn memory_of(value: &Value) -> usize {
    let inner: usize = match value {
        Value::String(text) => text.len(),
        Value::Array(list) => list.iter().map(memory_of).sum(),
        Value::Object(map) if !map.is_empty() => {
            MAP_BYTES + map.iter().map(|(name, value)| name.len() + memory_of(value)).sum::<usize>()
        }
        _ => 0,
    };
    size_of::<(String, Value)>() + inner
}

/// Whether the object is being deleted.
pub fn is_deleting(object: &Value) -> bool {
    at(object, "metadata.deletionTimestamp").is_some()
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn paths() {
        let mut object = json!({"a": {"b": "c", "n": null}});
        assert_eq!((text(&object, "a.b"), text(&object, "a.x")), ("c", ""));
        assert!(at(&object, "a.n").is_none());
        set(&mut object, "a.d.e", 5);
        set(&mut object, "f", "g");
        assert_eq!(number(&object, "a.d.e"), Some(5));
        assert_eq!(remove(&mut object, "a.b"), Some(json!("c")));
        assert_eq!(remove(&mut object, "x.y"), None);
        let other = json!({"f": "other"});
        copy(&other, &mut object, "f");
        copy(&other, &mut object, "a");
        assert_eq!(object, json!({"f": "other"}));
    }

    #[test]
    fn depth_is_bounded() {
        let nested = |levels: usize| (0..levels).fold(json!(1), |value, _| json!([value]));
        assert!(check_depth(&nested(DEPTH_MAX)).is_ok());
        assert!(check_depth(&nested(DEPTH_MAX + 1)).is_err());
        let object = json!({"ab": [{"cd": 1}]});
        assert!(has_short_paths(&object, 4) && !has_short_paths(&object, 3));
    }
}
