//! Server-side apply. This module decodes the applied configuration and the merged result; the field manager does the
//! merging.

use kube_json::{Map, Value};
use kube_model::{
    catalog::{Schema, split_api_version},
    codec::{BodyKind, Validation},
    fields::FieldManager,
    json,
    object::meta,
    status::{Result, Status},
    typed::Source,
    yaml,
};

use super::Call;

/// Decodes a configuration. No defaults are applied, since the field manager would then own the defaulted fields.
pub(super) fn read(call: &Call<'_>, bytes: &[u8]) -> Result<Value> {
    // Most clients send JSON, which is also valid YAML but is faster to parse as JSON.
    let as_json = json::is_valid(bytes)
        .then(|| json::read(bytes).ok())
        .flatten()
        .filter(|read| read.duplicates.is_empty());
    let read = as_json.map_or_else(|| yaml::read_body(bytes), Ok);
    let mut read = read.map_err(|why| {
        Status::bad_request(format!("error decoding patch: error converting YAML to JSON: {why}"))
    })?;
    kube_model::object::check_depth(&read.value).map_err(Status::bad_request)?;
    match call.validation {
        Validation::Strict if !read.duplicates.is_empty() => {
            return Err(Status::bad_request(format!(
                "error strict decoding patch: error converting YAML to JSON: yaml: unmarshal errors:\n  {}",
                read.duplicates.join("\n  ")
            )));
        }
        Validation::Warn => read.duplicates.iter().for_each(|warning| call.warn(warning)),
        Validation::Strict | Validation::Ignore => {}
    }
    json::normalize_numbers(&mut read.value);
    match read.value {
        Value::Null => Ok(Value::Object(Map::new())),
        config @ Value::Object(_) => Ok(config),
        other => Err(Status::bad_request(format!(
            "error decoding patch: error unmarshaling JSON: while decoding JSON: json: cannot unmarshal {} into Go value of type map[string]interface {{}}",
            kube_json::go::json_type(&other)
        ))),
    }
}

/// The object that results from a configuration, with its owners and defaults.
pub(super) async fn applied(
    call: &Call<'_>,
    manager: &FieldManager<'_>,
    old: Option<&Value>,
    config: &Value,
) -> Result<Value> {
    let merged = manager.apply(old, config, call.query.flag("force")).await?;
    let kind = BodyKind { stored: old, ..BodyKind::of(call.resource, &call.target.subresource) };
    let nulls = if matches!(kind.schema, Schema::Custom(_)) { nulls_of(&merged) } else { None };
    let mut object = kind.shaped(Source::Tree, merged, &mut Vec::new()).map_err(|why| {
        let (group, version) = split_api_version(&kind.api_version);
        let namespace = meta(config).namespace();
        let name = meta(config).name();
        let kind = format!("{group}/{version}, Kind={}", kind.kind);
        Status::unclassified(format!(
            "failed to convert new object ({namespace}/{name}; {kind}) to proper version: unable to convert unstructured object to {kind}: {why}"
        ))
    })?;
    if let Some(Value::Object(mut nulls)) = nulls {
        nulls.remove("metadata");
        restore_nulls(&mut object, nulls.into());
    }
    call.strategy()?.default(&mut object);
    Ok(object)
}

/// The null fields of a value, and the objects and lists that contain them.
fn nulls_of(value: &Value) -> Option<Value> {
    let found: Map = match value {
        Value::Null => return Some(Value::Null),
        Value::Object(map) => {
            map.iter().filter_map(|(name, value)| Some((name.clone(), nulls_of(value)?))).collect()
        }
        Value::Array(list) => list
            .iter()
            .enumerate()
            .filter_map(|(at, value)| Some((at.to_string(), nulls_of(value)?)))
            .collect(),
        _ => return None,
    };
    (!found.is_empty()).then_some(Value::Object(found))
}

/// Other writes of a custom resource drop nulls that the schema does not allow. An apply restores them, so that
/// validation refuses them.
fn restore_nulls(value: &mut Value, nulls: Value) {
    let Value::Object(nulls) = nulls else { return };
    for (name, below) in nulls {
        let slot = match &mut *value {
            Value::Object(map) if below.is_null() => Some(map.entry(name).or_insert(Value::Null)),
            Value::Array(list) => name.parse().ok().and_then(|at: usize| list.get_mut(at)),
            value => value.get_mut(&name),
        };
        if let Some(slot) = slot {
            restore_nulls(slot, below);
        }
    }
}
