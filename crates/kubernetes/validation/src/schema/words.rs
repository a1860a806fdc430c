//! Helpers that interpret the keywords of a schema: its subschemas, field paths and list keys.

use std::{borrow::Cow, collections::BTreeMap};

use kube_json::{Map, Value};
use kube_model::api::apiextensions_v1::JSONSchemaPropsMut;

use super::Schema;
use crate::prelude::*;

/// The schemas directly within a schema.
pub(crate) fn children(schema: Schema<'_>) -> Vec<Schema<'_>> {
    let properties = schema.properties().iter().map(|(_, property)| property);
    let combined = [schema.all_of(), schema.one_of(), schema.any_of()].into_iter().flatten();
    let single = [schema.not().given(), schema.item_schema()].into_iter().flatten();
    schema.value_schema().into_iter().chain(properties).chain(combined).chain(single).collect()
}

/// The schema of `self` in a rule. At the root, it has the fields that all objects have.
pub(crate) fn of_self(schema: Schema<'_>, is_root: bool) -> Cow<'_, Value> {
    if !is_root && !schema.x_kubernetes_embedded_resource().get() {
        return Cow::Borrowed(schema.json());
    }
    let mut whole = schema.json().clone();
    let mut view = JSONSchemaPropsMut::of(&mut whole);
    for name in ["apiVersion", "kind"] {
        view.properties().entry(name).r#type().set("string");
    }
    let mut metadata = view.properties().entry("metadata");
    metadata.r#type().set("object");
    for name in ["name", "generateName"] {
        metadata.properties().entry(name).r#type().set("string");
    }
    Cow::Owned(whole)
}

/// How a path may name a field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Steps {
    /// `.a.b`
    Dots,
    /// Also `.a['b']`.
    DotsAndBrackets,
}

/// The schema at a path such as `.a['b']`, and the path as it appears in error messages.
///
/// # Errors
/// When the path is invalid, or the schema has no such field.
pub(crate) fn field_at<'a>(
    schema: Schema<'a>,
    path: &str,
    steps: Steps,
) -> Result<(Schema<'a>, String), String> {
    let mut rest = path;
    let mut schema = schema;
    let mut shown = String::new();
    while !rest.is_empty() {
        let (name, behind) =
            match rest.split_at(rest.find(['.', '[', ']']).map_or(rest.len(), |at| at.max(1))) {
                _ if rest == "." => return Err("unexpected end of JSON path".to_owned()),
                _ if rest.starts_with('.') => {
                    let (name, behind) =
                        rest[1..].split_at(rest[1..].find(['.', '[', ']']).unwrap_or(rest.len() - 1));
                    (name.to_owned(), behind)
                }
                ("[", _) if steps == Steps::Dots => return Err("array notation is not allowed".to_owned()),
                ("[", quoted) => unquoted(quoted).ok_or("expected single quoted string")?,
                (other, _) => return Err(format!("expected [ or . but got: {other}")),
            };
        let property = schema.properties().json().get(&name).map(Schema::of);
        shown += &if property.is_some() { format!(".{name}") } else { format!("[{name}]") };
        let others = schema.value_schema().filter(|_| schema.properties().is_empty());
        schema = property.or(others).ok_or("does not refer to a valid field")?;
        rest = behind;
    }
    Ok((schema, shown))
}

/// Reads `'name']`, and returns the name and what follows.
fn unquoted(text: &str) -> Option<(String, &str)> {
    let mut letters = text.strip_prefix('\'')?.chars();
    let mut name = String::new();
    loop {
        match letters.next()? {
            '\'' => return Some((name, letters.as_str().strip_prefix(']')?)),
            '\\' => name.push(letters.next().filter(|letter| matches!(letter, '\'' | '\\'))?),
            letter => name.push(letter),
        }
    }
}

/// The fields that identify an element of a list of type `map`.
pub(super) fn keys_of(list: Schema<'_>, item: &Value) -> Value {
    let keys = list.x_kubernetes_list_map_keys().texts();
    keys.filter_map(|key| Some((key.to_owned(), item.get(key)?.clone()))).collect::<Map>().into()
}

/// Finds the old element that a list element replaces. Elements can only be matched in lists of
/// type `map`.
pub(super) struct OldElements<'s, 'v>(Schema<'s>, BTreeMap<String, &'v Value>);

impl<'s, 'v> OldElements<'s, 'v> {
    pub(super) fn new(list: Schema<'s>, old: Option<&'v Value>) -> OldElements<'s, 'v> {
        let old = old.filter(|_| list.x_kubernetes_list_type() == "map").and_then(Value::as_array);
        OldElements(
            list,
            old.into_iter().flatten().map(|item| (keys_of(list, item).to_string(), item)).collect(),
        )
    }

    pub(super) fn of(&self, item: &Value) -> Option<&'v Value> {
        if self.1.is_empty() { None } else { self.1.get(&keys_of(self.0, item).to_string()).copied() }
    }
}
