//! Checks that the defaults in a schema are values that it allows.

use kube_json::{Value, json};
use kube_model::custom::prune_sent;

use crate::{
    prelude::*,
    schema::{Compiled, Schema},
};

pub(super) fn validate(root: Schema<'_>, e: &mut Errors) {
    if super::keywords::has_defaults(root)
        && let Ok(compiled) = Compiled::new(root)
    {
        walk(&mut Defaults { compiled, budget: kube_cel::COST_MAX }, root, Position::Root, e);
    }
}

struct Defaults {
    compiled: Compiled,
    /// The remaining cost budget for rules.
    budget: u64,
}

impl Defaults {
    fn faults(&mut self, schema: Schema<'_>, value: &Value, is_root: bool) -> Vec<Cause> {
        self.compiled.of_default(schema, value, is_root, &mut self.budget)
    }
}

#[derive(Clone, Copy)]
enum Position<'a> {
    Root,
    /// In the `apiVersion`, `kind` or `metadata` of an object. The slice is the path to that position, where `None`
    /// stands for a list element.
    Metadata(&'a [Option<&'a str>]),
    Other,
}

fn walk(defaults: &mut Defaults, schema: Schema<'_>, position: Position<'_>, e: &mut Errors) {
    let path = schema.field_path();
    let schema = schema.at(&path);
    if schema.default().is_set() {
        default(defaults, schema, position, e);
    }
    let is_object = matches!(position, Position::Root) || schema.x_kubernetes_embedded_resource().get();
    let fields = schema.properties().iter().map(|(name, field)| (Some(name), field));
    for (name, child) in schema.item_schema().map(|items| (None, items)).into_iter().chain(fields) {
        match (position, name) {
            (_, Some("apiVersion" | "kind" | "metadata")) if is_object => {
                walk(defaults, child, Position::Metadata(&[name]), e);
            }
            (Position::Metadata(way), _) => {
                walk(defaults, child, Position::Metadata(&[way, &[name]].concat()), e);
            }
            _ => walk(defaults, child, Position::Other, e),
        }
    }
}

fn default(defaults: &mut Defaults, schema: Schema<'_>, position: Position<'_>, e: &mut Errors) {
    let default = schema.default();
    let is_root = matches!(position, Position::Root);
    if let Position::Metadata(way) = position {
        if let Some(why) = metadata_problem(defaults, default.json(), way) {
            return e.invalid(default, format!("must result in valid metadata: {why}"));
        }
    } else {
        let mut unknown = Vec::new();
        if let Err(why) = prune_sent(schema.json(), &mut default.json().clone(), is_root, &mut unknown) {
            let (field, message) = why.split_once(": ").unwrap_or(("", &why));
            let field = default.field_path().child(field).into();
            return e.push(Cause { reason: "FieldValueInvalid", field, message: message.to_owned() });
        }
        // Unknown fields in metadata are allowed, since they are pruned when the default is applied.
        let is_known = |path: &String| format!(".{path}").contains(".metadata.");
        e.check(default).that(unknown.iter().all(is_known), "must not have unknown fields");
    }
    for cause in defaults.faults(schema, default.json(), is_root) {
        let field = if cause.field == "<nil>" {
            default.field_path()
        } else {
            default.field_path().child(&cause.field)
        };
        e.push(Cause { field: field.into(), ..cause });
    }
}

/// Why an object that contains only this value is invalid.
fn metadata_problem(defaults: &mut Defaults, value: &Value, way: &[Option<&str>]) -> Option<String> {
    let wrap = |inner, step: &Option<&str>| match step {
        Some(name) => Value::Object([((*name).to_owned(), inner)].into_iter().collect()),
        None => Value::Array(vec![inner]),
    };
    let mut object = way.iter().rev().fold(value.clone(), wrap);
    for (name, any) in [("apiVersion", "validation/v1"), ("kind", "Validation")] {
        object.as_object_mut()?.entry(name).or_insert(any.into());
    }
    let schema = json!({"x-kubernetes-embedded-resource": true});
    prune_sent(&schema, &mut object, false, &mut Vec::new()).err().or_else(|| {
        let causes = defaults.faults(View::of(&schema), &object, false);
        let texts: Vec<String> =
            causes.iter().map(|cause| format!("{}: {}", cause.field, cause.message)).collect();
        match &texts[..] {
            [] => None,
            [one] => Some(one.clone()),
            several => Some(format!("[{}]", several.join(", "))),
        }
    })
}
