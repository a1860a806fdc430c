//! Converts the results of mutating admission policies to JSON.

use base64::{Engine, engine::general_purpose::STANDARD};
use kube_json::{Map as JsonMap, Number, Value};

use super::{
    meter::Effort,
    shown::shown,
    types::{OBJECT, PATCH},
    value::{Map, Val},
};

/// Maximum size of a result. A limit is needed because a small value can reference the same part many times.
const BYTES_MAX: usize = 3 << 20;

/// Converts a configuration, which must have the type `Object`.
///
/// # Errors
/// When the value has another type, or a part of it cannot be converted.
pub fn config(value: &Val<'_>) -> Result<Value, String> {
    match value {
        Val::Map(map) if map.name() == OBJECT => Writer { left: BYTES_MAX }.write(value, Some(OBJECT)),
        other => Err(format!("unsupported return type from ApplyConfiguration expression: {}", other.kind())),
    }
}

/// Converts a JSON patch, which must be a list of `JSONPatch`.
///
/// # Errors
/// When the value has another type, or a part of it cannot be converted.
pub fn operations(value: &Val<'_>) -> Result<Value, String> {
    let is_patch = |item: &Val<'_>| matches!(item, Val::Map(map) if map.name() == PATCH);
    match value {
        Val::List(list) if list.to_vec().iter().all(is_patch) => {
            Writer { left: BYTES_MAX }.write(value, None)
        }
        _ => Err("type mismatch: JSONPatchType.expression should evaluate to array of JSONPatch".to_owned()),
    }
}

struct Writer {
    /// Remaining bytes.
    left: usize,
}

impl Writer {
    /// `expected` is the type that a message must have here. It follows from the path of the field.
    fn write(&mut self, value: &Val<'_>, expected: Option<&str>) -> Result<Value, String> {
        let bytes = if matches!(value, Val::Text(_) | Val::Bytes(_)) { value.size() } else { 0 };
        self.left = self
            .left
            .checked_sub(bytes + 8)
            .ok_or_else(|| format!("a mutation may produce at most {BYTES_MAX} bytes"))?;
        Ok(match value {
            Val::Null => Value::Null,
            Val::Bool(flag) => Value::Bool(*flag),
            Val::Int(number) => (*number).into(),
            Val::Uint(number) => (*number).into(),
            Val::Double(number) => double(*number)?,
            Val::Text(text) => text.as_ref().into(),
            Val::Bytes(bytes) => STANDARD.encode(&**bytes).into(),
            Val::Time(_) | Val::Duration(_) => text_of(value).into(),
            Val::List(list) => {
                let items = list.to_vec().into_iter().map(|item| self.write(&item, expected));
                Value::Array(items.collect::<Result<_, _>>()?)
            }
            Val::Map(map) => self.map(map, expected)?,
            other => return Err(format!("a value of type {} cannot be converted to JSON", other.kind())),
        })
    }

    fn map(&mut self, map: &Map<'_>, expected: Option<&str>) -> Result<Value, String> {
        let name = map.name();
        if let Some(expected) = expected.filter(|expected| !name.is_empty() && name != *expected) {
            return Err(format!(
                "type mismatch: unexpected type name {name:?}, expected {expected:?}, which matches field name path from root Object type"
            ));
        }
        let mut fields = JsonMap::new();
        for (key, value) in map.entries(&Effort::default()) {
            let Some(key) = key.as_text() else {
                return Err(format!("map key {} is of type {}, not string", text_of(&key), key.kind()));
            };
            self.left = self.left.saturating_sub(key.len());
            // Maps have no type of their own, and JSON patch operations accept values of any type.
            let below = match name {
                "" => expected.map(str::to_owned),
                PATCH => None,
                name => Some(format!("{name}.{key}")),
            };
            fields.insert(key.to_owned(), self.write(&value, below.as_deref())?);
        }
        Ok(Value::Object(fields))
    }
}

/// The text of a value that has no parts.
fn text_of(value: &Val<'_>) -> String {
    shown(value, &Effort::default()).unwrap_or_default()
}

/// Whole numbers are written as integers, as Go does.
fn double(number: f64) -> Result<Value, String> {
    const EXACT: f64 = (1_u64 << 53) as f64;
    if number.fract() == 0.0 && number.abs() <= EXACT {
        return Ok((number as i64).into());
    }
    let number = Number::from_f64(number).ok_or_else(|| format!("{number} cannot be converted to JSON"))?;
    Ok(Value::Number(number))
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;
    use crate::{COST_MAX, MUTATING, Program};

    fn made(source: &str, kind: &str) -> Result<Value, String> {
        let program = Program::compile(source, &MUTATING, kind)?;
        let value = program.run(&[], &mut COST_MAX.clone()).map_err(|trouble| trouble.to_string())?;
        if kind == OBJECT { config(&value) } else { operations(&value) }
    }

    #[test]
    fn configurations() {
        let source = "Object{spec: Object.spec{replicas: 1 + 2, ?none: optional.none(), share: 2.0,
            containers: [Object.spec.containers{name: 'a', args: ['-g']}], labels: {'a/b': 'c'}}}";
        let expected = json!({"spec": {"replicas": 3, "share": 2, "containers": [{"name": "a", "args": ["-g"]}], "labels": {"a/b": "c"}}});
        assert_eq!(made(source, OBJECT), Ok(expected));
        for (source, why) in [
            (
                "Object{spec: Object.wrong{}}",
                "unexpected type name \"Object.wrong\", expected \"Object.spec\"",
            ),
            ("Object.spec{}", "must evaluate to Object"),
            ("{'a': 1}", "must evaluate to Object"),
            ("dyn({'a': 1})", "unsupported return type"),
            ("Invalid{}", "undeclared reference to 'Invalid'"),
            ("Object{a: {1: 2}}", "not string"),
            ("Object{a: int}", "cannot be converted to JSON"),
        ] {
            let error = made(source, OBJECT).unwrap_err();
            assert!(error.contains(why), "{source}: {error}");
        }
        let many =
            "Object{a: [0,1,2,3,4,5,6,7].map(a, [0,1,2,3,4,5,6,7].map(b, [0,1,2,3,4,5,6,7].map(c, 'LONG')))}";
        assert!(made(&many.replace("LONG", &"y".repeat(9000)), OBJECT).unwrap_err().contains("at most"));
    }

    #[test]
    fn patches() {
        let kind = "list(JSONPatch)";
        let source = "[JSONPatch{op: 'add', path: '/metadata/labels/' + jsonpatch.escapeKey('a/b~c'), value: Object.x{y: 1}}]";
        let expected = json!([{"op": "add", "path": "/metadata/labels/a~1b~0c", "value": {"y": 1}}]);
        assert_eq!(made(source, kind), Ok(expected));
        for (source, why) in [
            ("JSONPatch{op: 'test'}", "must evaluate to list(JSONPatch)"),
            ("dyn([1])", "array of JSONPatch"),
            ("[JSONPatch{op: 1}]", "expected type of field 'op' is 'string' but provided type is 'int'"),
            ("[JSONPatch{ops: ''}]", "undefined field 'ops'"),
        ] {
            let error = made(source, kind).unwrap_err();
            assert!(error.contains(why), "{source}: {error}");
        }
        // These types are unknown in other expressions.
        assert!(Program::compile("Object{}", &[], "").is_err());
        assert!(Program::compile("jsonpatch.escapeKey('a')", &[], "").is_err());
    }
}
