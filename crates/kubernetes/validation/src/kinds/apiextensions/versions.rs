//! The versions of a definition, with their subresources, columns and selectable fields.
//!
//! If a part is the same in all versions, Kubernetes reports its errors once, below `spec`.

use std::collections::HashSet;

use kube_model::api::apiextensions_v1::{
    CustomResourceColumnDefinition as Column, CustomResourceDefinitionSpec as Spec,
    CustomResourceDefinitionVersion as Version, CustomResourceSubresourceScale as Scale, SelectableField,
};

use super::{keywords, structure};
use crate::{
    definitions::can_be_scaled,
    prelude::*,
    schema::{Schema, Steps, field_at},
};

const WARNING_MAX: usize = 256;
const SELECTABLE_MAX: usize = 8;
const COLUMN_TYPES: [&str; 5] = ["boolean", "date", "integer", "number", "string"];
const COLUMN_FORMATS: [&str; 8] =
    ["byte", "date", "date-time", "double", "float", "int32", "int64", "password"];

/// Which parts are the same in all versions.
struct Shared {
    schema: bool,
    subresources: bool,
    columns: bool,
    selectable: bool,
}

impl Shared {
    fn of<'a>(spec: Spec<'a>) -> Shared {
        let is_same = |part: fn(Version<'a>) -> Node<'a>| {
            spec.versions().iter().all(|version| part(version).same(part(spec.versions().first())))
        };
        Shared {
            schema: is_same(|version| version.schema().node()),
            subresources: is_same(|version| version.subresources().node()),
            columns: is_same(|version| version.additional_printer_columns().node()),
            selectable: is_same(|version| version.selectable_fields().node()),
        }
    }
}

/// Validates a name, and reports all its problems in one error.
pub(super) fn label(name: Text<'_>, e: &mut Errors) {
    let problems = Format::Dns1035Label.problems(name.get());
    e.check(name).that(problems.is_empty(), problems.join(","));
}

/// Validates the versions, without the parts that all have in common. `old` is the stored definition of an update.
pub(super) fn validate_each(spec: Spec<'_>, old: Option<Spec<'_>>, e: &mut Errors) {
    let versions = spec.versions();
    let shared = Shared::of(spec);
    // Only a definition that was created as `v1beta1` can lack a schema.
    let had_schemas =
        old.is_none_or(|old| old.versions().iter().all(|old| old.schema().open_api_v3_schema().is_set()));
    for version in versions {
        let schema = version.schema().open_api_v3_schema();
        if had_schemas {
            e.check(schema).required();
        } else if version.served().get() && !schema.is_set() && !spec.preserve_unknown_fields().get() {
            e.firm(|e| e.required(schema, "because otherwise all fields are pruned"));
        }
    }
    if spec.preserve_unknown_fields().get() {
        let has_defaults =
            versions.iter().any(|version| keywords::has_defaults(version.schema().open_api_v3_schema()));
        e.check(spec.preserve_unknown_fields())
            .that(!has_defaults, "must be false in order to use defaults in the schema");
    }
    for version in versions {
        label(version.name(), e);
        deprecation(version, e);
        let schema = version.schema().open_api_v3_schema();
        if !shared.schema {
            validate_schema(schema, version.subresources().status().is_set(), spec, old, e);
        }
        if !shared.subresources {
            scale(version.subresources().scale(), e);
        }
        if !shared.columns {
            columns(version.additional_printer_columns(), e);
        }
        if !shared.selectable {
            let why = "may only be set when `version.schema.openAPIV3Schema` is not included";
            selectable(version.selectable_fields(), schema.given().filter(|_| !shared.schema).ok_or(why), e);
        }
    }
    let names: HashSet<&str> = versions.iter().map(|version| version.name().get()).collect();
    let stored = versions.iter().filter(|version| version.storage().get()).count();
    e.check(versions)
        .that(names.len() == versions.len(), "must contain unique version names")
        .that(stored == 1, "must have exactly one version marked as storage version");
    if let Some(first) = versions.first().name().given() {
        label(first.at(&Path::new("spec.version")), e);
    }
}

/// Validates the parts that all versions have in common.
pub(super) fn validate_shared(spec: Spec<'_>, old: Option<Spec<'_>>, e: &mut Errors) {
    let path = spec.field_path();
    let shared = Shared::of(spec);
    let first = spec.versions().first().at(&path);
    let schema_path = path.child("validation");
    let schema = first.schema().at(&schema_path).open_api_v3_schema();
    if shared.schema {
        let has_status = spec.versions().iter().any(|version| version.subresources().status().is_set());
        validate_schema(schema, has_status, spec, old, e);
    }
    if shared.subresources {
        scale(first.subresources().scale(), e);
    }
    if shared.columns {
        columns(first.additional_printer_columns(), e);
    }
    if shared.selectable {
        let why = "may only be set when validations.schema is included";
        selectable(first.selectable_fields(), schema.given().filter(|_| shared.schema).ok_or(why), e);
    }
}

/// The faults of a stored schema did no harm while nothing was pruned. Once objects are pruned by it, they lose fields.
fn validate_schema(
    schema: Schema<'_>,
    has_status: bool,
    spec: Spec<'_>,
    old: Option<Spec<'_>>,
    e: &mut Errors,
) {
    let prunes = |spec: Spec<'_>| !spec.preserve_unknown_fields().get();
    if prunes(spec) && !old.is_none_or(prunes) {
        e.firm(|e| structure::validate(schema, has_status, e));
    } else {
        structure::validate(schema, has_status, e);
    }
}

fn deprecation(version: Version<'_>, e: &mut Errors) {
    let Some(warning) = version.deprecation_warning().given() else { return };
    if !e.check(warning).that(version.deprecated().get(), "can only be set for deprecated versions").ok() {
        return;
    }
    e.check(warning)
        .that(warning.get().len() <= WARNING_MAX, format!("must be <= {WARNING_MAX} characters long"))
        .that(!warning.is_empty(), "must not be an empty string");
    if let Some(at) =
        warning.get().find(|letter: char| letter.is_control() || (letter.is_whitespace() && letter != ' '))
    {
        e.invalid(
            warning,
            format!(
                "must only contain printable UTF-8 characters; non-printable character found at index {at}"
            ),
        );
    }
}

fn simple_path(path: Text<'_>, e: &mut Errors) -> bool {
    e.check(path)
        .required()
        .that(path.get().starts_with('.'), "must be a simple json path starting with .")
        .ok()
}

fn scale(scale: Scale<'_>, e: &mut Errors) {
    if !scale.is_set() {
        return;
    }
    let selector = Some(scale.label_selector_path()).filter(|path| !path.is_empty());
    let paths: [(_, &[&str], _); 3] = [
        (Some(scale.spec_replicas_path()), &[".spec."], ".spec"),
        (Some(scale.status_replicas_path()), &[".status."], ".status"),
        (selector, &[".spec.", ".status."], "either .spec or .status"),
    ];
    for (path, starts, location) in paths {
        if let Some(path) = path.filter(|path| simple_path(*path, e)) {
            let fits = starts.iter().any(|start| path.get().starts_with(start));
            e.check(path).that(fits, format!("should be a json path under {location}"));
        }
    }
    if !can_be_scaled(scale) {
        e.forbidden(scale.spec_replicas_path(), "has more levels than an object may have");
    }
}

fn columns<'a>(columns: List<'a, Column<'a>>, e: &mut Errors) {
    let types = format!("must be one of {}", COLUMN_TYPES.join(","));
    let formats = format!("must be one of {}", COLUMN_FORMATS.join(","));
    for column in columns {
        e.check(column.name()).required();
        e.check(column.r#type()).required_because(&types).that(column.r#type().is_any(&COLUMN_TYPES), &types);
        e.check(column.format()).optional().that(column.format().is_any(&COLUMN_FORMATS), &formats);
        simple_path(column.json_path().at(&column.field_path().child("JSONPath")), e);
    }
}

/// Kubernetes requires the selectable fields to be the same in all versions if and only if the schema is the same. If
/// that rule is broken, `schema` holds the error.
fn selectable<'a>(fields: List<'a, SelectableField<'a>>, schema: Result<Schema<'_>, &str>, e: &mut Errors) {
    let schema = match schema {
        _ if fields.is_empty() => return,
        Err(why) => return e.invalid_value(fields, "", why),
        Ok(schema) => schema,
    };
    let mut seen = HashSet::new();
    for path in fields.iter().map(SelectableField::json_path) {
        if !e.check(path).required().ok() {
            continue;
        }
        match field_at(schema, path.get(), Steps::Dots) {
            Err(why) => e.invalid(path, format!("is an invalid path: {why}")),
            Ok((field, shown)) => {
                let kinds = "must point to a field of type string, boolean or integer. Enum string fields and strings with formats are allowed.";
                e.check(path)
                    .that(
                        !format!("{shown}.").starts_with(".metadata."),
                        "must not point to fields in metadata",
                    )
                    .that(field.r#type().is_any(&["string", "boolean", "integer"]), kinds);
                if !seen.insert(shown) {
                    e.duplicate(path);
                }
            }
        }
    }
    if seen.len() > SELECTABLE_MAX {
        e.too_many(fields, seen.len(), SELECTABLE_MAX);
    }
}
