//! Strategic merge patches. Unlike JSON merge patches, they merge some lists by a key of their elements, and can have
//! directives:
//!
//! | directive | effect |
//! |---|---|
//! | `$patch: replace`, `$patch: delete` | replaces or empties an object; as an element, replaces the list or deletes an element |
//! | `$retainKeys: [..]` | removes the other fields of an object |
//! | `$deleteFromPrimitiveList/NAME: [..]` | removes values from a list |
//! | `$setElementOrder/NAME: [..]` | orders a merged list |

mod lists;

use std::collections::BTreeSet;

use golang::quote;
use kube_json::{Map, Value};

use self::lists::{List, elements};
use crate::{
    status::{Result, Status},
    types::{Kind, TYPES, TypeId},
};

const PATCH: &str = "$patch";
const RETAIN: &str = "$retainKeys";
const ORDER: &str = "$setElementOrder";
const DELETE: &str = "$deleteFromPrimitiveList";
/// Maximum number of elements in all lists that a patch merges. A list is counted each time it is merged: a patch can
/// name one element many times, and change the same long list in that element each time.
const MERGED_MAX: usize = 500_000;
/// This many bytes of element keys count as one more element.
const NAME_BYTES: usize = 256;

type Fields = Map;

/// Applies a patch to an object of a built-in type.
///
/// # Errors
/// For malformed directives, and for elements without their key. Kubernetes answers most of these with 500.
pub fn patch(id: TypeId, object: &mut Value, patch: &Value) -> Result<()> {
    match (object, patch) {
        (_, Value::Null) => Ok(()),
        (Value::Object(map), Value::Object(changes)) => {
            Merge { elements_left: MERGED_MAX }.object(&Kind::Struct(id), map, changes)
        }
        _ => Err(Status::bad_request(format!(
            "json: cannot unmarshal {} into Go value of type map[string]interface {{}}",
            kube_json::go::json_type(patch)
        ))),
    }
}

struct Merge {
    elements_left: usize,
}

/// How a field is patched.
#[derive(Clone, Copy)]
struct Field<'a> {
    kind: &'a Kind,
    /// `merge`, `replace` and `retainKeys`, with commas.
    strategy: &'a str,
    /// The field that identifies the elements of a list. Empty for a list of scalars.
    key: &'a str,
}

impl Merge {
    fn object(&mut self, kind: &Kind, map: &mut Fields, changes: &Fields) -> Result<()> {
        if let Some(directive) = changes.get(PATCH) {
            *map = match directive.as_str() {
                Some("replace") => changes.clone(),
                Some("delete") => Fields::new(),
                _ => return Err(unknown_directive(changes)),
            };
            map.remove(PATCH);
            return Ok(());
        }
        if let Some(kept) = changes.get(RETAIN) {
            retain(map, kept, changes)?;
        }
        // In the map's key order, directives come before field names.
        let mut ordered = BTreeSet::new();
        for (name, change) in changes.iter().filter(|(name, _)| *name != RETAIN) {
            if let Some(name) = argument(name, DELETE, "primitive list")? {
                self.delete_values(map, name, change)?;
            } else if let Some(name) = argument(name, ORDER, "setElementOrder list")? {
                self.ordered(kind, map, name, changes.get(name), elements(change)?)?;
                ordered.insert(name);
            } else if !ordered.contains(name.as_str()) {
                self.field(kind, map, name, change)?;
            }
        }
        Ok(())
    }

    fn field(&mut self, owner: &Kind, map: &mut Fields, name: &str, change: &Value) -> Result<()> {
        match (map.get_mut(name), change) {
            (Some(Value::Object(inner)), Value::Object(changes)) => match field_of(owner, name)? {
                field if field.strategy == "replace" => inner.clone_from(changes),
                field => self.object(field.kind, inner, changes)?,
            },
            (Some(Value::Array(list)), Value::Array(changes)) => match field_of(owner, name)? {
                field if field.strategy.contains("merge") => {
                    List::of(field, self).merge(list, changes, None)?;
                }
                _ => list.clone_from(changes),
            },
            _ => match without_directives(change) {
                Some(value) => drop(map.insert(name.to_owned(), value)),
                None => drop(map.remove(name)),
            },
        }
        Ok(())
    }

    /// Patches a list for which the patch has an order.
    fn ordered(
        &mut self,
        owner: &Kind,
        map: &mut Fields,
        name: &str,
        change: Option<&Value>,
        order: &[Value],
    ) -> Result<()> {
        let changes = change.map(elements).transpose()?;
        let field = field_of(owner, name)?;
        let mut list = List::of(field, self);
        list.check_order(changes.unwrap_or_default(), order)?;
        match (map.get_mut(name), changes) {
            (Some(Value::Array(old)), _) if field.strategy.contains("merge") => {
                list.merge(old, changes.unwrap_or_default(), Some(order))?;
            }
            (Some(old), _) if !old.is_array() => drop(elements(old)?),
            (_, Some(changes)) => {
                map.insert(name.to_owned(), changes.iter().filter_map(without_directives).collect());
            }
            (Some(Value::Array(old)), None) => list.reorder(old, order)?,
            (_, None) => {}
        }
        Ok(())
    }

    fn delete_values(&mut self, map: &mut Fields, name: &str, values: &Value) -> Result<()> {
        match (map.get_mut(name), values) {
            (Some(Value::Array(list)), Value::Array(values)) => {
                self.spend(
                    list.iter().map(|value| 1 + value.as_str().map_or(0, str::len) / NAME_BYTES).sum(),
                )?;
                let gone: BTreeSet<String> = values.iter().map(Value::to_string).collect();
                list.retain(|value| value.is_object() || !gone.contains(&value.to_string()));
            }
            (_, Value::Null) => drop(map.remove(name)),
            _ => {}
        }
        Ok(())
    }

    fn spend(&mut self, elements: usize) -> Result<()> {
        let why = "the lists of the patch are too long to be merged: replace them instead";
        self.elements_left =
            self.elements_left.checked_sub(elements).ok_or_else(|| Status::bad_request(why))?;
        Ok(())
    }
}

/// The field that a directive such as `$setElementOrder/ports` is about.
fn argument<'a>(name: &'a str, directive: &str, what: &str) -> Result<Option<&'a str>> {
    let malformed = || Status::bad_request(format!("invalid patch format of {what}"));
    name.strip_prefix(directive).map(|rest| rest.strip_prefix('/').ok_or_else(malformed)).transpose()
}

/// Applies `$retainKeys`, which must name all fields that the patch sets.
fn retain(map: &mut Fields, kept: &Value, changes: &Fields) -> Result<()> {
    let malformed = || Status::bad_request("invalid patch format of retainKeys");
    let kept: BTreeSet<&str> =
        kept.as_array().ok_or_else(malformed)?.iter().filter_map(Value::as_str).collect();
    let is_directive =
        |name: &str| [RETAIN, ORDER, DELETE].iter().any(|directive| name.starts_with(directive));
    if changes
        .iter()
        .any(|(name, value)| !value.is_null() && !is_directive(name) && !kept.contains(name.as_str()))
    {
        return Err(malformed());
    }
    map.retain(|name, _| kept.contains(name.as_str()));
    Ok(())
}

fn field_of<'a>(owner: &'a Kind, name: &str) -> Result<Field<'a>> {
    let type_name = match owner {
        Kind::Map(element) => return Ok(Field { kind: element, strategy: "", key: "" }),
        Kind::Struct(id) => match TYPES.get(*id).flat.get(name) {
            Some(field) => {
                return Ok(Field {
                    kind: &field.kind,
                    strategy: field.merging.strategy,
                    key: field.merging.key,
                });
            }
            None => TYPES.get(*id).short_name(),
        },
        _ => "RawExtension",
    };
    Err(Status::unclassified(format!(
        "unable to find api field in struct {type_name} for the json field {}",
        quote(name)
    )))
}

/// A value of the patch that has nothing to be merged with. Its nulls are dropped, and so are objects with `$patch`.
fn without_directives(value: &Value) -> Option<Value> {
    match value {
        Value::Null => None,
        Value::Object(map) if map.contains_key(PATCH) => None,
        Value::Object(map) => {
            let fields =
                map.iter().filter_map(|(name, value)| Some((name.clone(), without_directives(value)?)));
            Some(Value::Object(fields.collect()))
        }
        Value::Array(list) => {
            let kept = |element: &Value| {
                if element.is_null() { Some(Value::Null) } else { without_directives(element) }
            };
            Some(list.iter().filter_map(kept).collect())
        }
        scalar => Some(scalar.clone()),
    }
}

fn unknown_directive(changes: &Fields) -> Status {
    let changes = Value::Object(changes.clone());
    let word = match &changes[PATCH] {
        Value::String(word) => word.to_string(),
        other => format!("%!s({}={})", kube_json::go::type_name(other), kube_json::go::plain(other)),
    };
    Status::unclassified(format!("unknown patch type: {word} in map: {}", kube_json::go::plain(&changes)))
}

#[cfg(test)]
mod tests;
