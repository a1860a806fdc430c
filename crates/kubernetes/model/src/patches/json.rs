//! JSON patches (RFC 6902), as Kubernetes applies them. Kubernetes accepts more than the RFC and the usual libraries
//! do: negative indexes count from the end of a list, and a missing field can be replaced, copied and tested as if it
//! were null.

use kube_json::Value;

use crate::object::{check_depth_at, check_paths_at, memory_of};

/// Maximum number of operations, as in Kubernetes.
pub const OPERATIONS_MAX: usize = 10_000;
/// Maximum number of bytes that `copy` and `move` may duplicate. Without it, a few operations could double an
/// object again and again.
const COPIED_MAX: usize = 3 << 20;
/// Maximum memory of the copies. A tree can be a hundred times as large as its text.
const COPIED_MEMORY_MAX: usize = 64 << 20;
/// Maximum number of list elements that all operations together may shift. Each insertion or removal shifts the
/// elements after it.
const SHIFTED_MAX: usize = 50_000_000;

/// The work that a patch may still do.
struct Budget {
    copied_bytes: usize,
    copied_memory: usize,
    shifted_elements: usize,
}

impl Budget {
    fn copy(&mut self, value: &Value) -> Result<(), String> {
        let rest = self.copied_bytes.checked_sub(value.to_string().len());
        self.copied_bytes = rest.ok_or_else(|| {
            format!("Unable to complete the copy: a patch may copy and move at most {COPIED_MAX} bytes")
        })?;
        Ok(())
    }

    fn allocate(&mut self, value: &Value) -> Result<(), String> {
        self.copied_memory = self.copied_memory.checked_sub(memory_of(value)).ok_or_else(|| {
            format!(
                "Unable to complete the copy: the copies of a patch may take at most {} MiB of memory",
                COPIED_MEMORY_MAX >> 20
            )
        })?;
        Ok(())
    }

    fn shift(&mut self, elements: usize) -> Result<(), String> {
        self.shifted_elements = self.shifted_elements.checked_sub(elements).ok_or_else(|| {
            format!("a patch may shift at most {SHIFTED_MAX} list elements: replace the whole list instead")
        })?;
        Ok(())
    }
}

/// The reason why a patch cannot be applied.
enum Fault {
    /// A `test` operation has failed.
    Test(String),
    Other(String),
}

impl From<String> for Fault {
    fn from(why: String) -> Fault {
        Fault::Other(why)
    }
}

impl From<&str> for Fault {
    fn from(why: &str) -> Fault {
        Fault::Other(why.to_owned())
    }
}

/// Applies a patch to an object.
///
/// # Errors
/// Describes the first operation that fails.
pub fn patch(object: &mut Value, operations: &Value) -> Result<(), String> {
    run(object, operations).map_err(|fault| match fault {
        Fault::Test(why) | Fault::Other(why) => why,
    })
}

/// Applies a patch. If a `test` operation fails, the object stays unchanged.
///
/// # Errors
/// Describes the first failing operation that is not a `test`.
pub fn patch_if(object: &mut Value, operations: &Value) -> Result<(), String> {
    let mut patched = object.clone();
    match run(&mut patched, operations) {
        Ok(()) => {
            *object = patched;
            Ok(())
        }
        Err(Fault::Test(_)) => Ok(()),
        Err(Fault::Other(why)) => Err(why),
    }
}

fn run(object: &mut Value, operations: &Value) -> Result<(), Fault> {
    let operations = operations.as_array().ok_or("a JSON patch is a list of operations")?;
    if operations.len() > OPERATIONS_MAX {
        return Err(format!(
            "The allowed maximum operations in a JSON patch is {OPERATIONS_MAX}, got {}",
            operations.len()
        )
        .into());
    }
    let mut budget =
        Budget { copied_bytes: COPIED_MAX, copied_memory: COPIED_MEMORY_MAX, shifted_elements: SHIFTED_MAX };
    operations.iter().try_for_each(|operation| apply(object, operation, &mut budget))
}

/// Checks that the object stays within its limits if it gets `value` at `path`.
fn check_limits(path: &str, value: &Value) -> Result<(), String> {
    let levels = path.matches('/').count();
    check_depth_at(levels, value)?;
    check_paths_at(path.len() - levels, value)
}

fn apply(object: &mut Value, operation: &Value, budget: &mut Budget) -> Result<(), Fault> {
    let text = |name: &str| operation.get(name).and_then(Value::as_str);
    let path = text("path").ok_or("an operation has no path")?;
    let from = || text("from").ok_or("an operation has no \"from\"");
    let value = &operation["value"];
    match text("op").unwrap_or_default() {
        "add" => add(object, path, value.clone(), budget)?,
        "remove" => drop(remove(object, path, budget)?),
        "replace" => {
            check_limits(path, value)?;
            *target_of(object, path)? = value.clone();
        }
        "move" => {
            let moved = remove(object, from()?, budget)?;
            budget.copy(&moved)?;
            add(object, path, moved, budget)?;
        }
        "copy" => {
            let copied = get(object, from()?)?;
            budget.copy(copied)?;
            budget.allocate(copied)?;
            let copied = copied.clone();
            add(object, path, copied, budget)?;
        }
        "test" if path.is_empty() && object == value => {}
        "test" if !path.is_empty() && get(object, path)? == value => {}
        "test" => return Err(Fault::Test(format!("testing value {path} failed: test failed"))),
        other => return Err(format!("Unexpected kind: {other}").into()),
    }
    Ok(())
}

fn missing(path: &str) -> String {
    format!("doc is missing path: {path}: missing value")
}

/// The position in a list of length `len`. Negative numbers count from the end.
fn index(name: &str, len: usize) -> Option<usize> {
    let at: isize = name.parse().ok()?;
    if at < 0 { len.checked_add_signed(at) } else { Some(at.unsigned_abs()).filter(|at| *at < len) }
}

/// The object or list that contains the value, and its key or index. Text before the first slash is ignored.
fn holder<'a>(object: &'a mut Value, path: &str) -> Result<(&'a mut Value, String), String> {
    let unescaped = |name: &str| name.replace("~1", "/").replace("~0", "~");
    let (way, last) = path.rsplit_once('/').ok_or_else(|| missing(path))?;
    let mut names = way.split('/').skip(1).map(unescaped);
    let last = unescaped(last);
    let holder = names.try_fold(object, |value, name| match value {
        Value::Array(list) => index(&name, list.len()).map(|at| &mut list[at]),
        value => value.get_mut(&name),
    });
    Ok((holder.ok_or_else(|| missing(path))?, last))
}

fn get<'a>(object: &'a mut Value, path: &str) -> Result<&'a Value, String> {
    let found = match holder(object, path)? {
        (Value::Object(map), name) => Some(map.get(&name).unwrap_or(&Value::Null)),
        (Value::Array(list), name) => index(&name, list.len()).map(|at| &list[at]),
        _ => None,
    };
    found.ok_or_else(|| missing(path))
}

/// The value that `replace` overwrites.
fn target_of<'a>(object: &'a mut Value, path: &str) -> Result<&'a mut Value, String> {
    if path.is_empty() {
        return Ok(object);
    }
    let found = match holder(object, path)? {
        (Value::Object(map), name) => Some(map.entry(name).or_insert(Value::Null)),
        (Value::Array(list), name) => index(&name, list.len()).map(|at| &mut list[at]),
        _ => None,
    };
    found.ok_or_else(|| missing(path))
}

fn add(object: &mut Value, path: &str, value: Value, budget: &mut Budget) -> Result<(), String> {
    check_limits(path, &value)?;
    match holder(object, path)? {
        (Value::Object(map), name) => drop(map.insert(name, value)),
        (Value::Array(list), name) if name == "-" => list.push(value),
        (Value::Array(list), name) => {
            let at = index(&name, list.len() + 1);
            let at = at.ok_or_else(|| format!("{name} is not an index in the list at {path}"))?;
            budget.shift(list.len() - at)?;
            list.insert(at, value);
        }
        _ => return Err(missing(path)),
    }
    Ok(())
}

fn remove(object: &mut Value, path: &str, budget: &mut Budget) -> Result<Value, String> {
    let missing = || format!("remove operation does not apply: doc is missing key: {path}: missing value");
    match holder(object, path)? {
        (Value::Object(map), name) => map.remove(&name).ok_or_else(missing),
        (Value::Array(list), name) => {
            let at = index(&name, list.len()).ok_or_else(missing)?;
            budget.shift(list.len() - at)?;
            Ok(list.remove(at))
        }
        _ => Err(missing()),
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn operations() {
        let mut object = json!({"a": {"b/c": 1}, "l": [1, 2]});
        let operations = json!([
            {"op": "test", "path": "/a/b~1c", "value": 1},
            {"op": "replace", "path": "/a/b~1c", "value": 2},
            {"op": "add", "path": "/l/1", "value": 9},
            {"op": "add", "path": "/l/-", "value": 3},
            {"op": "remove", "path": "/l/0"},
            {"op": "move", "from": "/a", "path": "/m"},
            {"op": "copy", "from": "/l/0", "path": "/c"},
        ]);
        patch(&mut object, &operations).unwrap();
        assert_eq!(object, json!({"m": {"b/c": 2}, "l": [9, 2, 3], "c": 9}));
        for wrong in [
            json!({}),
            json!([{"op": "test", "path": "/c", "value": 1}]),
            json!([{"op": "remove", "path": "/none"}]),
            json!([{"op": "replace", "path": "/none/x", "value": 1}]),
            json!([{"op": "replace", "path": "/l/-", "value": 1}]),
            json!([{"op": "remove", "path": "/l/-4"}]),
            json!([{"op": "add", "path": "", "value": {}}]),
            json!([{"op": "add", "path": "/l/99", "value": 1}]),
            json!([{"op": "add", "path": "x", "value": 1}]),
            json!([{"op": "dance", "path": "/c"}]),
            json!([{"op": "add"}]),
        ] {
            assert!(patch(&mut object.clone(), &wrong).is_err(), "{wrong}");
        }
        let doubling = vec![json!({"op": "copy", "from": "/l", "path": "/l/-"}); 64];
        assert!(patch(&mut object.clone(), &doubling.into()).unwrap_err().contains("copy and move at most"));
    }

    #[test]
    fn kubernetes_accepts_more_than_the_rfc() {
        let mut object = json!({"l": [1, 2]});
        let operations = json!([
            {"op": "add", "path": "/l/-1", "value": 3},
            {"op": "remove", "path": "/l/-3"},
            {"op": "test", "path": "/a", "value": null},
            {"op": "replace", "path": "/a", "value": 1},
            {"op": "copy", "from": "/none", "path": "/b"},
        ]);
        patch(&mut object, &operations).unwrap();
        assert_eq!(object, json!({"l": [2, 3], "a": 1, "b": null}));
    }

    #[test]
    fn each_operation_keeps_the_object_within_its_limits() {
        let nested = |levels: usize| (0..levels).fold(json!(1), |value, _| json!([value]));
        let half = crate::object::DEPTH_MAX / 2;
        let object = json!({"x": nested(half), "y": nested(half), "z": nested(half + 1)});
        let inside = format!("/x{}", "/0".repeat(half - 1));
        for op in ["add", "replace", "copy", "move"] {
            // The limit applies to each operation, even though the later `remove` would bring the object back within
            // it.
            let run = |from: &str| {
                let first =
                    json!({"op": op, "path": inside, "from": format!("/{from}"), "value": object[from]});
                patch(&mut object.clone(), &json!([first, {"op": "remove", "path": "/x"}]))
            };
            assert_eq!(run("y"), Ok(()), "{op}");
            assert!(run("z").unwrap_err().contains("nested too deeply"), "{op}");
        }
        let named = |bytes: usize| json!([{"op": "add", "path": format!("/{}", "n".repeat(bytes)), "value": {"a": 1}}]);
        assert_eq!(patch(&mut json!({}), &named(crate::object::PATH_MAX - 1)), Ok(()));
        assert!(
            patch(&mut json!({}), &named(crate::object::PATH_MAX)).unwrap_err().contains("a nested field")
        );
    }

    #[test]
    fn shifting_long_lists_is_bounded() {
        let insert = |at: &str| {
            let operations = vec![json!({"op": "add", "path": format!("/{at}"), "value": 0}); 1000];
            patch(&mut vec![0; 100_000].into(), &operations.into())
        };
        assert_eq!((insert("-"), insert("99000")), (Ok(()), Ok(())));
        assert!(insert("0").unwrap_err().contains("replace the whole list"));
    }
}
