//! The strategy of custom resources, which comes from their definition.

use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
};

use kube_json::Value;
use kube_model::{
    api::meta_v1::{PartialObjectMetadata, PartialObjectMetadataMut},
    catalog::{Resource, ScalePaths},
    custom::Schema,
    object::copy,
    status::quoted,
};

use crate::{metadata, prelude::*, strategy::Steps};

/// If an object has one of these errors, its CEL rules are not evaluated.
const UNREADABLE: [&str; 5] = [
    "FieldValueRequired",
    "FieldValueNotSupported",
    "FieldValueTooLong",
    "FieldValueTooMany",
    "FieldValueTypeInvalid",
];

pub(crate) fn strategy(resource: &Resource, schema: &Arc<Schema>) -> Entry {
    let rules = Rules::named(Format::DnsSubdomain).conditional().loose_updates().generation(&[]);
    let rules = if resource.subresource("status").is_some() { rules.resets(&["status"]) } else { rules };
    entry(resource, schema, rules, false)
}

pub(crate) fn status(resource: &Resource, schema: &Arc<Schema>) -> Entry {
    entry(resource, schema, Rules::unnamed().unowned(&["metadata", "spec"]), true)
}

fn entry(resource: &Resource, schema: &Arc<Schema>, rules: Rules, is_part: bool) -> Entry {
    let steps = Custom { schema: Arc::clone(schema), scale: resource.scale.clone(), is_status: is_part };
    Entry { type_name: "", rules, is_part, steps: Box::new(steps) }
}

/// Whether anything but the metadata differs, which increments the generation.
pub(crate) fn has_new_content(object: &Value, old: &Value) -> bool {
    let [now, before] = [object, old]
        .map(|tree| tree.as_object().into_iter().flatten().filter(|(name, _)| *name != "metadata"));
    !now.eq(before)
}

struct Custom {
    schema: Arc<Schema>,
    scale: Option<ScalePaths>,
    is_status: bool,
}

impl Steps for Custom {
    fn validate(&self, new: &Value, old: Option<&Value>, _: &Context<'_>, e: &mut Errors) {
        let Schema { root, validator, .. } = &*self.schema;
        // Schema validation has its own way of tolerating existing errors, and has rules that compare with the old
        // value.
        let mut causes = validator.values(root, new, old, self.is_status);
        if let Some(old) = old.filter(|_| !causes.is_empty()) {
            // An earlier release may have stored fields that a write now prunes. Their removal does not count as a
            // change.
            let mut shaped = old.clone();
            if self.schema.shape(&mut shaped, Some(old), &mut Vec::new()).is_ok() && shaped != *old {
                causes = validator.values(root, new, Some(&shaped), self.is_status);
            }
        }
        e.firm(|e| causes.into_iter().for_each(|cause| e.push(cause)));
        self.scale.iter().for_each(|paths| self.scale(paths, new, e));
        let is_faulty = e.has_any(&UNREADABLE);
        e.firm(|e| validator.rules(root, new, old, is_faulty).into_iter().for_each(|cause| e.push(cause)));
    }

    fn warnings(&self, new: &Value, old: Option<&Value>, _: &Context<'_>, w: &mut Warnings) {
        let finalizers = PartialObjectMetadata::of(new).metadata().finalizers();
        let known: HashSet<&str> = old
            .into_iter()
            .flat_map(|old| PartialObjectMetadata::of(old).metadata().finalizers().texts())
            .collect();
        let added =
            finalizers.iter().filter(|name| !known.contains(name.get()) && !metadata::is_qualified(*name));
        for name in added.map(Text::get).collect::<BTreeSet<_>>() {
            let advice = "prefer a domain-qualified finalizer name to avoid accidental conflicts with other finalizer writers";
            w.at(finalizers, format!("{}: {advice}", quoted(name)));
        }
    }

    fn prepare(&self, new: &mut Value, old: Option<&Value>, _: &Context<'_>) {
        let Some(old) = old.filter(|_| self.is_status) else { return };
        let sent = std::mem::replace(new, old.clone());
        copy(&sent, new, "status");
        let mut new = PartialObjectMetadataMut::of(new);
        let sent = PartialObjectMetadata::of(&sent).metadata();
        new.metadata().managed_fields().copy_from(sent.managed_fields());
        new.metadata().resource_version().copy_from(sent.resource_version());
    }
}

impl Custom {
    /// Validates the fields that the subresource `scale` shows.
    fn scale(&self, paths: &ScalePaths, object: &Value, e: &mut Errors) {
        for path in [&paths.wanted, &paths.there].into_iter().skip(self.is_status.into()) {
            let field = Path::new(format!(".{path}"));
            match typed_at(object, path, "int64", Value::as_i64) {
                Err(why) => e.invalid_value(field, 0, why),
                Ok(Some(count @ ..0)) => e.invalid_value(field, count, "should be a non-negative integer"),
                Ok(Some(count)) if count > i32::MAX.into() => {
                    e.invalid_value(field, count, format!("should be less than or equal to {}", i32::MAX));
                }
                Ok(_) => {}
            }
        }
        if let Err(why) = typed_at(object, &paths.selector, "string", Value::as_str) {
            e.invalid_value(Path::new(format!(".{}", paths.selector)), "", why);
        }
    }
}

/// The value at a path. `read` must accept the value, and each step on the path must be an object.
fn typed_at<'v, T>(
    object: &'v Value,
    path: &str,
    expected: &str,
    read: fn(&'v Value) -> Option<T>,
) -> Result<Option<T>, String> {
    let mut value = object;
    let mut way = String::new();
    for name in path.split('.') {
        way = format!("{way}.{name}");
        let fields = value.as_object().ok_or_else(|| mismatch(&way, value, "map[string]interface{}"))?;
        match fields.get(name) {
            None | Some(Value::Null) => return Ok(None),
            Some(inner) => value = inner,
        }
    }
    read(value).map(Some).ok_or_else(|| mismatch(&way, value, expected))
}

fn mismatch(path: &str, value: &Value, expected: &str) -> String {
    let (shown, found) = match value {
        Value::String(text) => (text.to_string(), "string"),
        Value::Number(number) => (number.to_string(), if number.is_i64() { "int64" } else { "float64" }),
        Value::Bool(_) => (value.to_string(), "bool"),
        Value::Array(_) => (value.to_string(), "[]interface {}"),
        _ => (value.to_string(), "map[string]interface {}"),
    };
    format!("{path} accessor error: {shown} is of the type {found}, expected {expected}")
}
