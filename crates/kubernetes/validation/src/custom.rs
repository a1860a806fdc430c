//! The strategy of custom resources, which comes from their definition.

use std::sync::Arc;

use kube_model::{
    api::meta_v1::{PartialObjectMetadata, PartialObjectMetadataMut},
    catalog::{Resource, ScalePaths},
    custom::Schema,
    object::{at, copy},
};
use serde_json::Value;

use crate::{prelude::*, strategy::Steps};

pub(crate) fn strategy(resource: &Resource, schema: &Arc<Schema>) -> Entry {
    let rules = Rules::named(Format::DnsSubdomain).conditional().generation(&[]);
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

/// Whether anything but the metadata differs. That raises the generation.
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
        // A schema has its own way to let old faults stay, and rules that compare with the old value.
        e.firm(|e| {
            self.schema
                .validator
                .validate(&self.schema.root, new, old)
                .into_iter()
                .for_each(|cause| e.push(cause));
            self.scale.iter().for_each(|paths| self.scale(paths, new, e));
        });
    }

    fn prepare(&self, new: &mut Value, old: Option<&Value>, _: &Context<'_>) {
        let Some(old) = old.filter(|_| self.is_status) else { return };
        let sent = std::mem::replace(new, old.clone());
        copy(&sent, new, "status");
        let (mut new, sent) =
            (PartialObjectMetadataMut::of(new), PartialObjectMetadata::of(&sent).metadata());
        new.metadata().managed_fields().copy_from(sent.managed_fields());
        new.metadata().resource_version().copy_from(sent.resource_version());
    }
}

impl Custom {
    /// Validates the fields that the subresource `scale` shows.
    fn scale(&self, paths: &ScalePaths, object: &Value, e: &mut Errors) {
        let counts = [&paths.wanted, &paths.there].into_iter().skip(self.is_status.into());
        for (path, value) in
            counts.filter_map(|path| Some((Path::new(format!(".{path}")), at(object, path)?)))
        {
            match value.as_i64() {
                None => {
                    e.invalid_value(&path, 0, format!("{path} accessor error: {}", mismatch(value, "int64")))
                }
                Some(..0) => e.invalid_value(path, value, "should be a non-negative integer"),
                Some(count) if count > i32::MAX.into() => {
                    e.invalid_value(path, value, format!("should be less than or equal to {}", i32::MAX));
                }
                Some(_) => {}
            }
        }
        if let Some(value) = at(object, &paths.selector).filter(|value| !value.is_string()) {
            let path = Path::new(format!(".{}", paths.selector));
            e.invalid_value(&path, "", format!("{path} accessor error: {}", mismatch(value, "string")));
        }
    }
}

fn mismatch(value: &Value, expected: &str) -> String {
    let (shown, found) = match value {
        Value::String(text) => (text.clone(), "string"),
        Value::Number(number) => (number.to_string(), if number.is_i64() { "int64" } else { "float64" }),
        Value::Bool(_) => (value.to_string(), "bool"),
        Value::Array(_) => (value.to_string(), "[]interface {}"),
        _ => (value.to_string(), "map[string]interface {}"),
    };
    format!("{shown} is of the type {found}, expected {expected}")
}
