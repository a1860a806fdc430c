//! Checks that a schema is structural: it names the type of every field, outside of `allOf`, `anyOf`, `oneOf` and
//! `not`. Otherwise, unknown fields could not be removed from objects.

use std::collections::HashMap;

use kube_json::Value;

use super::{defaults, keywords, rules};
use crate::{
    prelude::*,
    schema::{Schema, children},
};

/// Maximum memory of the compiled regular expressions of a schema. A simple one takes 8 KiB.
const PATTERN_BYTES_MAX: usize = 128 << 20;
/// The keywords allowed at the root if there is a `status` subresource, whose schema must be usable on its own.
const BESIDE_STATUS: &str = "Description Type Format Title Maximum ExclusiveMaximum Minimum ExclusiveMinimum MaxLength MinLength Pattern MaxItems MinItems UniqueItems MultipleOf Required Items Properties ExternalDocs Example XPreserveUnknownFields XValidations";

/// Validates the schema of a version. Defaults and rules are only checked if the schema is structural.
pub(super) fn validate(root: Schema<'_>, has_status: bool, e: &mut Errors) {
    if !root.is_set() {
        return;
    }
    if has_status {
        beside_status(root, e);
    }
    e.check(root.nullable()).forbidden("nullable cannot be true at the root");
    let before = e.len();
    let is_supported = keywords::are_supported(root);
    if is_supported {
        let mut walk = Walk { found: Errors::default(), patterns: HashMap::new(), pattern_bytes: 0 };
        walk.schema(root, Subject::Root);
        combined(root).for_each(|part| is_covered(part, root, &mut walk.found));
        let mut found = walk.found.into_causes();
        found.sort_by_cached_key(|cause| format!("{}: {}", cause.field, cause.message));
        found.into_iter().for_each(|cause| e.push(cause));
    }
    if is_supported && e.len() == before {
        defaults::validate(root, e);
    }
    let is_sound = is_supported && e.len() == before;
    let faulty = keywords::validate(root, e);
    if is_sound {
        rules::validate(root, &faulty, e);
    } else if e.len() == before {
        e.invalid_value(root, "", "OpenAPIV3Schema 'schema' is not supported");
    }
}

fn beside_status(root: Schema<'_>, e: &mut Errors) {
    let is_allowed = |member: Node<'_>| {
        let name = member.field_name().replace("-kubernetes", "").replace('-', "");
        BESIDE_STATUS.split(' ').any(|allowed| allowed.eq_ignore_ascii_case(&name))
    };
    if !root.r#type().is_any(&["", "object"]) {
        e.invalid(root.r#type(), "only \"object\" is allowed as the type at the root of the schema if the status subresource is enabled");
    } else if !root.members().all(is_allowed) {
        e.invalid(root, format!("only [{BESIDE_STATUS}] fields are allowed at the root of the schema if the status subresource is enabled"));
    }
}

/// The schemas that only restrict the value of another schema.
fn combined(schema: Schema<'_>) -> impl Iterator<Item = Schema<'_>> {
    [schema.any_of(), schema.all_of(), schema.one_of()].into_iter().flatten().chain(schema.not().given())
}

struct Walk {
    found: Errors,
    /// Each pattern with its compile error, if any.
    patterns: HashMap<String, Option<String>>,
    /// The memory that these patterns take when compiled.
    pattern_bytes: usize,
}

/// What a schema describes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Root,
    Items,
    Fields,
}

impl Subject {
    fn missing_type(self) -> &'static str {
        match self {
            Subject::Root => "must not be empty at the root",
            Subject::Items => "must not be empty for specified array items",
            Subject::Fields => "must not be empty for specified object fields",
        }
    }
}

impl Walk {
    fn schema(&mut self, schema: Schema<'_>, subject: Subject) {
        let path = schema.field_path();
        let schema = schema.at(&path);
        let e = &mut self.found;
        let kind = schema.r#type();
        let is_root = subject == Subject::Root;
        let embedded = schema.x_kubernetes_embedded_resource();
        let preserves = schema.x_kubernetes_preserve_unknown_fields();
        if kind == "array" && schema.item_schema().is_none() {
            e.required(schema.items(), "must be specified");
        }
        if schema.x_kubernetes_int_or_string().get() {
            for switch in [embedded, preserves] {
                e.check(switch).that(!switch.get(), "must be false if x-kubernetes-int-or-string is true");
            }
        }
        if embedded.get() {
            let why = "must be object if x-kubernetes-embedded-resource is true";
            e.check(kind).required_because(why).that(kind == "object", why);
            e.check(schema.additional_properties())
                .forbidden("must not be used if x-kubernetes-embedded-resource is set");
            if !preserves.get() {
                let why = "must not be empty if x-kubernetes-embedded-resource is true without x-kubernetes-preserve-unknown-fields";
                e.check(schema.properties()).required_because(why);
            }
        } else if !preserves.get() && !schema.x_kubernetes_int_or_string().get() {
            e.check(kind).required_because(subject.missing_type());
        }
        if is_root {
            e.check(kind).optional().that(kind == "object", "must be object at the root");
            e.check(schema.additional_properties()).forbidden("must not be used at the root");
            root_metadata(schema.properties().get("metadata"), e);
        }
        for (name, wanted) in [("apiVersion", "string"), ("kind", "string"), ("metadata", "object")] {
            if let Some(field) = schema.properties().get(name).given().filter(|_| is_root || embedded.get()) {
                e.check(field.r#type()).that(field.r#type() == wanted, format!("must be {wanted}"));
            }
        }
        self.pattern(schema.pattern());
        let unions = [schema.any_of(), schema.all_of().first().any_of()]
            .into_iter()
            .filter(|union| is_int_or_string(union.json()));
        let exempt: Vec<_> = unions.flatten().collect();
        combined(schema).for_each(|part| self.restriction(part, &exempt));
        schema.item_schema().into_iter().for_each(|items| self.schema(items, Subject::Items));
        for field in schema.properties().iter().map(|(_, field)| field).chain(schema.value_schema()) {
            self.schema(field, Subject::Fields);
        }
    }

    /// Validates a restriction: a schema inside `allOf`, `anyOf`, `oneOf` or `not`. It may constrain a value, but must
    /// not set its type, description and the like.
    fn restriction(&mut self, schema: Schema<'_>, exempt: &[Schema<'_>]) {
        if exempt.iter().any(|other| std::ptr::eq(other.json(), schema.json())) {
            return;
        }
        let path = schema.field_path();
        let schema = schema.at(&path);
        let empty = [schema.r#type(), schema.title(), schema.description()].map(View::node);
        let lists = [schema.x_kubernetes_list_map_keys().node(), schema.x_kubernetes_validations().node()];
        let switches = [
            schema.nullable(),
            schema.x_kubernetes_preserve_unknown_fields(),
            schema.x_kubernetes_embedded_resource(),
            schema.x_kubernetes_int_or_string(),
        ];
        let others = Some(schema.additional_properties()).filter(|others| *others.json() != false);
        let undefined =
            [schema.default(), schema.x_kubernetes_list_type().node(), schema.x_kubernetes_map_type().node()];
        let words = empty.into_iter().chain(lists).map(|word| (word, "empty"));
        let words = words.chain(switches.map(|word| (word.node(), "false")));
        for (word, wanted) in words.chain(undefined.into_iter().chain(others).map(|word| (word, "undefined")))
        {
            if word.is_set() {
                self.found.forbidden(word, format!("must be {wanted} to be structural"));
            }
        }
        self.found
            .check(schema.properties().get("metadata"))
            .forbidden("must not be specified in a nested context");
        self.pattern(schema.pattern());
        let inner = children(schema).into_iter().skip(schema.value_schema().iter().count());
        inner.for_each(|child| self.restriction(child, exempt));
    }

    fn pattern(&mut self, pattern: Text<'_>) {
        if !pattern.is_set() || self.pattern_bytes > PATTERN_BYTES_MAX {
            return;
        }
        let problem = self.patterns.entry(pattern.to_string()).or_insert_with(|| {
            kube_cel::checked(pattern.get()).map(|compiled| self.pattern_bytes += compiled.bytes()).err()
        });
        if let Some(why) = problem {
            self.found.invalid(pattern, format!("must be a valid regular expression, but isn't: {why}"));
        }
        if self.pattern_bytes > PATTERN_BYTES_MAX {
            let why = format!(
                "the regular expressions of a schema may take at most {} MiB when compiled: use lower repetition counts",
                PATTERN_BYTES_MAX >> 20
            );
            self.found.forbidden(pattern, why);
        }
    }
}

/// In an object's metadata, only `name` and `generateName` can be restricted.
fn root_metadata(metadata: Schema<'_>, e: &mut Errors) {
    let known =
        [metadata.r#type().field_name(), metadata.default().field_name(), metadata.properties().field_name()];
    if !metadata.members().all(|member| known.contains(&member.field_name()))
        || !metadata.properties().keys().all(|name| matches!(name, "name" | "generateName"))
    {
        e.forbidden(metadata, "must not specify anything other than name and generateName, but metadata is implicitly specified");
    }
}

/// Checks that a restriction of the root only refers to fields that `schema` has.
fn is_covered(restriction: Schema<'_>, schema: Schema<'_>, e: &mut Errors) {
    let paths = [restriction, schema].map(|schema| schema.field_path());
    let restriction = restriction.at(&paths[0]);
    let schema = schema.at(&paths[1]);
    if !schema.json().is_object() {
        return e.required(schema, format!("because it is defined in {}", paths[0]));
    }
    combined(restriction).for_each(|part| is_covered(part, schema, e));
    restriction.item_schema().into_iter().for_each(|items| is_covered(items, schema.items().cast(), e));
    for (name, field) in restriction.properties() {
        is_covered(field, schema.field_schema(name).unwrap_or(schema.properties().get(name)), e);
    }
}

/// Whether an `anyOf` is how OpenAPI says "a number or a string". Examples and links do not count.
fn is_int_or_string(union: &Value) -> bool {
    let is_only = |part: &Value, kind: &str| {
        let mut words = part.as_object().into_iter().flat_map(|part| part.keys());
        part["type"] == kind && words.all(|word| matches!(word.as_str(), "type" | "example" | "externalDocs"))
    };
    matches!(union.as_array().map(Vec::as_slice), Some([first, second]) if is_only(first, "integer") && is_only(second, "string"))
}
