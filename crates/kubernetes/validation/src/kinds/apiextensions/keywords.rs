//! The OpenAPI keywords that a schema may use, and Kubernetes' extensions to them.

use std::collections::HashSet;

use kube_json::Value;
use kube_model::status::quoted;

use super::rules;
use crate::{
    prelude::*,
    schema::{Schema, children, is_known_format},
};

const TYPES: [&str; 6] = ["array", "boolean", "integer", "number", "object", "string"];

/// The addresses of the schemas that have an error, or contain a schema with an error.
pub(super) type Faulty = HashSet<*const Value>;

/// The JSON Schema keywords that no schema may use.
fn unsupported(schema: Schema<'_>) -> [Node<'_>; 6] {
    [
        schema.id().node(),
        schema.additional_items(),
        schema.pattern_properties().node(),
        schema.definitions().node(),
        schema.dependencies().node(),
        schema.r#ref().node(),
    ]
}

/// The schemas nested in unsupported keywords. Errors in these schemas are reported too.
fn unsupported_children(schema: Schema<'_>) -> Vec<Schema<'_>> {
    let maps = [schema.definitions(), schema.dependencies().cast()];
    let tuple = schema.items().cast::<List<'_, Schema<'_>>>();
    let all = maps.into_iter().flatten().map(|(_, child)| child).chain(tuple);
    all.filter(|child| child.json().is_object()).map(View::cast).collect()
}

fn has_tuple(schema: Schema<'_>) -> bool {
    schema.items().json().is_array() && !schema.items().is_empty()
}

/// Whether a schema uses only keywords whose structure can be checked.
pub(super) fn are_supported(schema: Schema<'_>) -> bool {
    !unsupported(schema).iter().any(|word| word.is_set() && *word.json() != "")
        && !schema.schema().is_set()
        && !has_tuple(schema)
        && schema.x_kubernetes_preserve_unknown_fields().opt() != Some(false)
        && children(schema).into_iter().all(are_supported)
}

pub(super) fn has_defaults(schema: Schema<'_>) -> bool {
    schema.default().is_set() || children(schema).into_iter().any(has_defaults)
}

/// Adds the warnings about a schema and its subschemas.
pub(super) fn warn(schema: Schema<'_>, found: &mut Vec<String>) {
    if let Some(format) =
        schema.format().opt().filter(|format| !is_known_format(schema.r#type().get(), format))
    {
        found.push(format!("unrecognized format {}", quoted(format)));
    }
    let items = schema.item_schema().filter(|_| schema.x_kubernetes_list_type() == "set").map(Schema::r#type);
    if let Some(kind) = items.filter(|kind| kind.is_any(&["object", "array"])) {
        let why = "is not supported by server-side apply or CEL validation rules";
        found.push(format!("x-kubernetes-list-type: set for items of type \"{kind}\" {why}"));
    }
    children(schema).into_iter().for_each(|child| warn(child, found));
}

pub(super) fn validate(root: Schema<'_>, e: &mut Errors) -> Faulty {
    let mut faulty = Faulty::new();
    walk(root, Within { is_root: true, metadata: false, no_default: None }, &mut faulty, e);
    faulty
}

/// The position of a subschema within the whole schema.
#[derive(Clone, Copy)]
struct Within<'a> {
    is_root: bool,
    /// In the `apiVersion`, `kind` or `metadata` of an object.
    metadata: bool,
    /// Set if defaults are forbidden here. It holds the end of the error message for such a default.
    no_default: Option<&'a str>,
}

fn walk(schema: Schema<'_>, within: Within<'_>, faulty: &mut Faulty, e: &mut Errors) {
    let path = schema.field_path();
    let before = e.len();
    let schema = schema.at(&path);
    words(schema, within, e);
    let is_object = within.is_root || schema.x_kubernetes_embedded_resource().get();
    for child in children(schema).into_iter().chain(unsupported_children(schema)) {
        let is = |other: Schema<'_>| std::ptr::eq(child.json(), other.json());
        let own = ["apiVersion", "kind", "metadata"]
            .into_iter()
            .find(|name| is_object && is(schema.properties().get(name)));
        let top = own.filter(|_| within.is_root).map(|name| format!("in top-level {name}"));
        let in_map = (within.metadata && schema.value_schema().is_some_and(is))
            .then_some("inside additionalProperties applying to object metadata");
        let no_default = top.as_deref().or(in_map).or(within.no_default);
        walk(
            child,
            Within { is_root: false, metadata: within.metadata || own.is_some(), no_default },
            faulty,
            e,
        );
    }
    if let Some(kind) = schema.x_kubernetes_map_type().given() {
        needs(schema.r#type(), "object", "if x-kubernetes-map-type is specified", e);
        e.check(kind).one_of(&["atomic", "granular"]);
    }
    list(schema, e);
    schema.x_kubernetes_validations().iter().for_each(|rule| rules::validate_words(rule, schema, e));
    if e.len() > before {
        faulty.insert(schema.json());
    }
}

fn words(schema: Schema<'_>, within: Within<'_>, e: &mut Errors) {
    e.check(schema.r#type()).optional().one_of(&TYPES);
    if let Some(context) = within.no_default {
        e.check(schema.default()).forbidden(format!("must not be set {context}"));
    }
    for word in unsupported(schema).into_iter().filter(Node::is_set) {
        e.forbidden(word, format!("{} is not supported", word.field_name()));
    }
    if schema.r#type() == "null" {
        e.forbidden(schema.r#type(), "type cannot be set to null, use nullable as an alternative");
    }
    if has_tuple(schema) {
        e.forbidden(schema.items(), "items must be a schema object and not an array");
    }
    if within.metadata {
        e.check(schema.x_kubernetes_embedded_resource())
            .forbidden("must not be used inside of resource meta");
    }
    e.check(schema.unique_items())
        .forbidden("uniqueItems cannot be set to true since the runtime complexity becomes quadratic");
    if schema.properties().is_set() && *schema.additional_properties().json() != true {
        e.check(schema.additional_properties())
            .forbidden("additionalProperties and properties are mutual exclusive");
    }
    let preserves = schema.x_kubernetes_preserve_unknown_fields();
    e.check(preserves).that(preserves.get(), "must be true or undefined");
}

/// A keyword whose value is dictated by another keyword.
fn needs(word: Text<'_>, wanted: &str, because: &str, e: &mut Errors) {
    let why = format!("must be {wanted} {because}");
    e.check(word).required_because(&why).that(word == wanted, &why);
}

fn list(schema: Schema<'_>, e: &mut Errors) {
    let kind = schema.x_kubernetes_list_type();
    if kind.is_set() {
        needs(schema.r#type(), "array", "if x-kubernetes-list-type is specified", e);
    }
    if let Some(items) = schema.item_schema().filter(|_| kind == "set" && schema.r#type() == "array") {
        let why = "must be atomic as item of a list with x-kubernetes-list-type=set";
        let inner = items.x_kubernetes_list_type();
        match items.r#type().get() {
            "array" => drop(e.check(inner).that(inner == "atomic", why)),
            "object" if items.x_kubernetes_map_type() != "atomic" => {
                e.invalid_value(items.x_kubernetes_map_type(), inner, why);
            }
            _ => {}
        }
    }
    e.check(kind).one_of(&["atomic", "set", "map"]);
    if schema.x_kubernetes_list_map_keys().is_set() {
        needs(kind, "map", "if x-kubernetes-list-map-keys is non-empty", e);
    }
    if kind == "map" {
        keys(schema, e);
    }
    if let Some(items) = schema.item_schema().filter(|_| kind.is_any(&["set", "map"])) {
        e.check(items.nullable())
            .forbidden(format!("cannot be nullable when x-kubernetes-list-type is {kind}"));
    }
}

fn keys(list: Schema<'_>, e: &mut Errors) {
    let keys = list.x_kubernetes_list_map_keys();
    e.check(keys).required_because("must not be empty if x-kubernetes-list-type is map");
    let Some(items) = list.item_schema() else {
        e.check(list.items())
            .required_because("must have a schema if x-kubernetes-list-type is map")
            .that(false, "must only have a single schema if x-kubernetes-list-type is map");
        return;
    };
    let kind = items.r#type();
    let because = "if parent array's x-kubernetes-list-type is map";
    e.check(kind).that(kind == "object", format!("must be object {because}"));
    let mut seen = HashSet::new();
    let required = items.required().texts().collect::<HashSet<_>>();
    for key in keys.texts() {
        let field = items.properties().get(key);
        if kind == "object" {
            if field.r#type().is_any(&["array", "object"]) {
                e.invalid_value(field.r#type(), kind, format!("must be a scalar type {because}"));
            }
            e.check(keys)
                .that(field.is_set(), "entries must all be names of item properties")
                .that(seen.insert(key), "must not contain duplicate entries");
        }
        let is_key = "this property is in x-kubernetes-list-map-keys, so it";
        if field.is_set() && !required.contains(key) {
            e.check(field.default())
                .required_because(format!("{is_key} must have a default or be a required property"));
        }
        e.check(field.nullable()).forbidden(format!("{is_key} cannot be nullable"));
    }
}
