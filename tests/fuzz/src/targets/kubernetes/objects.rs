//! Objects of all kinds, mutated as JSON trees. Byte-level mutations would rarely get past the decoder.

use std::{fs, sync::LazyLock};

use kube_json::{Value, json};
use kube_model::{
    catalog::{Catalog, Resource, split_api_version},
    codec,
    object::{api_version_of, kind_of, meta_mut},
    yaml,
};

use crate::input::Input;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../interop/judge/examples");
/// Maximum number of changes to one object. Each can double the size of a part of it.
const CHANGES_MAX: usize = 4;

pub(super) static CATALOG: LazyLock<Catalog> = LazyLock::new(Catalog::built_in);

/// The valid objects used to compare the server with kube-apiserver.
pub(super) static EXAMPLES: LazyLock<Vec<(&'static Resource, Value)>> = LazyLock::new(|| {
    let groups = fs::read_dir(FOLDER).unwrap().map(|group| group.unwrap().path());
    let mut files: Vec<_> =
        groups.flat_map(|group| fs::read_dir(group).unwrap()).map(|file| file.unwrap().path()).collect();
    files.sort();
    let mut examples = Vec::new();
    for file in files {
        for document in fs::read_to_string(file).unwrap().split("\n---") {
            let object = yaml::read_body(document.as_bytes()).unwrap().value;
            let Some(resource) = resource_of(&object) else { continue };
            let mut object = codec::shaped(resource, object, &mut Vec::new()).unwrap();
            meta_mut(&mut object).name().set_default("a");
            examples.push((resource, object));
        }
    }
    examples
});

pub(super) fn resource_of(object: &Value) -> Option<&'static Resource> {
    let (group, version) = split_api_version(api_version_of(object));
    let mut resources = CATALOG.version(group, version)?.resources.iter();
    resources.find(|resource| resource.kind == kind_of(object)).map(AsRef::as_ref)
}

/// The example that the first two bytes choose.
pub(super) fn example(input: &mut Input<'_>) -> &'static (&'static Resource, Value) {
    &EXAMPLES[usize::from(u16::from_le_bytes([input.byte(), input.byte()])) % EXAMPLES.len()]
}

/// For every `step`-th example, an input that selects that example and continues with arbitrary bytes.
pub(super) fn seeds(step: usize) -> Vec<Vec<u8>> {
    let seed = |index: usize| {
        let mut random = crate::mutate::Random::new(index as u64);
        let rest = (0..62).map(move |_| random.below(256) as u8);
        (index as u16).to_le_bytes().into_iter().chain(rest).collect()
    };
    (0..EXAMPLES.len()).step_by(step).map(seed).collect()
}

/// A copy of an object with a few changes. Most changes preserve the value's type.
pub(super) fn changed(object: &Value, input: &mut Input<'_>) -> Value {
    let mut object = object.clone();
    for _ in 0..input.choice(CHANGES_MAX + 1) {
        let path = pointer(&object, input);
        let other = object.pointer(&pointer(&object, input)).cloned().unwrap_or_default();
        let Some(value) = object.pointer_mut(&path).filter(|_| !path.is_empty()) else { continue };
        match (input.choice(8), value) {
            (0, value) => *value = Value::Null,
            (1, value) if input.flag() && input.flag() => *value = other,
            (1..=3, Value::Array(list)) => list.extend(list.first().cloned()),
            (_, Value::Array(list)) => drop(list.pop()),
            (1..=3, Value::Object(map)) => {
                let value = map.values().next().cloned().unwrap_or(other);
                map.insert(text(input), value);
            }
            (_, Value::Object(map)) => *map = kube_json::Map::new(),
            (1..=3, Value::String(own)) => {
                own.insert_str(own.floor_char_boundary(input.choice(32)), &text(input));
            }
            (_, value @ Value::String(_)) => *value = text(input).into(),
            (_, Value::Bool(flag)) => *flag = !*flag,
            (_, value) => {
                *value = [0, -1, 1, 101, 65536, i32::MAX.into(), i32::MIN.into(), i64::MAX, i64::MIN]
                    [input.choice(9)]
                .into();
            }
        }
    }
    object
}

/// A JSON pointer to a part of a value.
pub(super) fn pointer(mut value: &Value, input: &mut Input<'_>) -> String {
    let mut path = String::new();
    loop {
        let choice = usize::from(input.byte());
        let next = match value {
            _ if choice % 8 == 0 && !path.is_empty() => None,
            // Most objects have their content after `apiVersion`, `kind` and `metadata`.
            Value::Object(map) if path.is_empty() && choice % 4 != 0 && map.contains_key("spec") => {
                map.get("spec").map(|spec| ("spec".to_owned(), spec))
            }
            Value::Object(map) => {
                map.iter().nth(choice / 8 % map.len().max(1)).map(|(name, value)| (name.to_string(), value))
            }
            Value::Array(list) => list
                .iter()
                .enumerate()
                .nth(choice / 8 % list.len().max(1))
                .map(|(at, value)| (at.to_string(), value)),
            _ => None,
        };
        let Some((name, inner)) = next else { return path };
        path = format!("{path}/{}", name.replace('~', "~0").replace('/', "~1"));
        value = inner;
    }
}

/// A string that is an edge case for some rule, or a string from the input.
pub(super) fn text(input: &mut Input<'_>) -> String {
    const TEXTS: [&str; 20] = [
        "",
        "/",
        "..",
        "-",
        "*",
        "é",
        "%",
        "0",
        "-1",
        "101%",
        "9223372036854775807",
        "9Ei",
        "1e18",
        "::",
        "0.0.0.0/0",
        "::/129",
        "*/0 * * * *",
        "99999999999999999999",
        "a.b/c",
        "\0",
    ];
    match input.choice(TEXTS.len() + 4) {
        at if at < TEXTS.len() => TEXTS[at].to_owned(),
        at if at == TEXTS.len() => "é".repeat(input.choice(256)),
        _ => {
            let len = input.choice(16);
            String::from_utf8_lossy(input.take(len)).into_owned()
        }
    }
}

/// Generates a value from a schema. The input decides how closely the value conforms.
pub(super) fn of_schema(schema: &Value, input: &mut Input<'_>) -> Value {
    match schema["type"].as_str() {
        Some("object") => {
            let properties = schema["properties"]
                .as_object()
                .into_iter()
                .flatten()
                .map(|(name, inner)| (name.as_str(), inner));
            let all = properties.chain(schema.get("additionalProperties").map(|inner| ("a", inner)));
            all.filter_map(
                |(name, inner)| {
                    if input.choice(8) < 7 { Some((name, of_schema(inner, input))) } else { None }
                },
            )
            .collect()
        }
        Some("array") => (0..=input.choice(2)).map(|_| of_schema(&schema["items"], input)).collect(),
        Some("integer" | "number") => input.signed().into(),
        Some("boolean") => input.flag().into(),
        _ if schema["enum"].is_array() => schema["enum"][0].clone(),
        _ => json!(text(input)),
    }
}
