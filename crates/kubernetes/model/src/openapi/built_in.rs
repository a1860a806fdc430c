//! The schemas of built-in types, from the tables.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use kube_json::{Map, Value, json};

use super::{Dialect, KIND, descriptions, kind};
use crate::{
    tables::{self, Row, rows},
    types::{Field, Kind, TYPES, Type},
};

pub(super) const PATCH: &str = "meta.v1.Patch";

/// The information in the tables that [`TYPES`] does not include.
struct Facts {
    /// The type of each row of `fields.tsv`, as it is written there.
    kinds: Vec<&'static str>,
    /// The rows of `schemas.tsv`, by type and field.
    fields: BTreeMap<(&'static str, &'static str), Row>,
    unions: BTreeMap<&'static str, &'static str>,
    /// The rows of `kinds.tsv`, by type.
    kinds_by_type: BTreeMap<&'static str, Row>,
}

static FACTS: LazyLock<Facts> = LazyLock::new(|| Facts {
    kinds: rows(tables::FIELDS).map(|row| row.get(2)).collect(),
    fields: rows(tables::SCHEMAS).map(|row| ((row.get(0), row.get(1)), row)).collect(),
    unions: rows(tables::UNIONS).map(|row| (row.get(0), row.get(1))).collect(),
    kinds_by_type: rows(tables::KINDS).map(|row| (row.get(3), row)).collect(),
});

/// Returns references to built-in types, and later provides the schema of each referenced type.
pub(super) struct BuiltIn {
    pub(super) dialect: Dialect,
    /// The groups and versions under which the request option types are published as kinds.
    versions: BTreeSet<(String, String)>,
    referred: BTreeSet<&'static str>,
    pending: Vec<&'static str>,
}

impl BuiltIn {
    pub(super) fn new(dialect: Dialect) -> BuiltIn {
        let versions = BTreeSet::from([(String::new(), "v1".to_owned())]);
        BuiltIn { dialect, versions, referred: BTreeSet::new(), pending: Vec::new() }
    }

    /// Notes that the document has the built-in resources of a group and version.
    pub(super) fn serve(&mut self, group: &str, version: &str) {
        self.versions.insert((group.to_owned(), version.to_owned()));
    }

    /// A reference to a type such as `core.v1.Pod`.
    pub(super) fn reference(&mut self, name: &'static str) -> Value {
        if self.referred.insert(name) {
            self.pending.push(name);
        }
        self.dialect.reference(&public_name(name))
    }

    /// The public name and the schema of the next type that was referred to.
    pub(super) fn next_schema(&mut self) -> Option<(String, Value)> {
        let name = self.pending.pop()?;
        let schema = self.opaque(name).or_else(|| Some(self.structure(TYPES.get(TYPES.named(name)?))));
        Some((public_name(name), schema.unwrap_or_else(|| json!({"type": "object"}))))
    }

    /// The schema of a type with a custom JSON encoding.
    fn opaque(&self, name: &str) -> Option<Value> {
        Some(match (name, self.dialect) {
            ("api.resource.Quantity", Dialect::V2) => json!({"type": "string"}),
            ("api.resource.Quantity", Dialect::V3) => {
                json!({"oneOf": [{"type": "string"}, {"type": "number"}]})
            }
            ("util.intstr.IntOrString", Dialect::V2) => json!({"type": "string", "format": "int-or-string"}),
            ("util.intstr.IntOrString", Dialect::V3) => {
                json!({"oneOf": [{"type": "integer"}, {"type": "string"}], "format": "int-or-string"})
            }
            ("meta.v1.Time" | "meta.v1.MicroTime", _) => json!({"type": "string", "format": "date-time"}),
            _ if name == "apiextensions.v1.JSON" || name.contains(".JSONSchemaPropsOr") => json!({}),
            _ => return None,
        })
    }

    fn structure(&mut self, ty: &'static Type) -> Value {
        let mut schema = json!({"type": "object"});
        let mut properties = Map::new();
        let mut required = Vec::new();
        for field in ty.flat.values() {
            let name = &field.name;
            let facts = FACTS.fields.get(&(ty.name, *name));
            let mut property = self.property(field, facts);
            if let Some(text) = descriptions::of_metadata(name).filter(|_| ty.name == "meta.v1.ObjectMeta") {
                property["description"] = text.into();
            }
            if let Some(text) = descriptions::published(ty.name, name) {
                property["description"] = text;
            }
            properties.insert((*name).to_owned(), property);
            required.extend(facts.filter(|facts| !facts.get(2).is_empty()).map(|_| *name));
        }
        if let Some(text) = descriptions::published(ty.name, "") {
            schema["description"] = text;
        }
        if !properties.is_empty() {
            schema["properties"] = properties.into();
        }
        if !required.is_empty() {
            schema["required"] = required.into();
        }
        if ty.atomic {
            schema["x-kubernetes-map-type"] = "atomic".into();
        }
        if let Some(unions) = FACTS.unions.get(ty.name).and_then(|text| parsed(text)) {
            schema["x-kubernetes-unions"] = unions;
        }
        if let Some(kinds) = self.kinds(ty) {
            schema[KIND] = kinds;
        }
        schema
    }

    fn kinds(&self, ty: &Type) -> Option<Value> {
        let name = ty.short_name();
        match ty.name {
            "meta.v1.DeleteOptions" | "meta.v1.WatchEvent" => {
                Some(self.versions.iter().map(|(group, version)| kind(group, version, name)).collect())
            }
            "meta.v1.APIResourceList" => Some(json!([kind("", "v1", name)])),
            _ => FACTS.kinds_by_type.get(ty.name).map(|row| json!([kind(row.get(0), row.get(1), name)])),
        }
    }

    fn property(&mut self, field: &Field, facts: Option<&Row>) -> Value {
        let fact = |column| facts.map_or("", |row| row.get(column));
        let schema = self.schema(FACTS.kinds[usize::from(field.row)], parsed(fact(5)));
        let mut schema = self.dialect.property(schema);
        let merging = field.merging;
        for (name, value) in [
            ("x-kubernetes-patch-strategy", merging.strategy),
            ("x-kubernetes-patch-merge-key", merging.key),
            (
                "x-kubernetes-list-type",
                if matches!(field.kind, Kind::List(_) | Kind::Bytes) { merging.list_type } else { "" },
            ),
            ("x-kubernetes-map-type", fact(4)),
        ] {
            if !value.is_empty() {
                schema[name] = value.into();
            }
        }
        if !merging.list_keys.is_empty() {
            schema["x-kubernetes-list-map-keys"] = json!(merging.list_keys);
        }
        if let (Dialect::V3, Some(default)) = (self.dialect, parsed(fact(3))) {
            schema["default"] = default;
        }
        schema
    }

    /// The schema of a type as `fields.tsv` writes it. `choices` are the allowed values of its strings.
    fn schema(&mut self, name: &'static str, choices: Option<Value>) -> Value {
        let name = name.trim_start_matches('?');
        if let Some(element) = name.strip_prefix("[]") {
            return json!({"type": "array", "items": self.schema(element, choices)});
        }
        if let Some(element) = name.strip_prefix("map[string]") {
            return json!({"type": "object", "additionalProperties": self.schema(element, choices)});
        }
        match (name, choices) {
            ("string", Some(choices)) => json!({"type": "string", "enum": choices}),
            ("string", None) => json!({"type": "string"}),
            ("int32" | "int64", _) => json!({"type": "integer", "format": name}),
            ("bool", _) => json!({"type": "boolean"}),
            ("float64", _) => json!({"type": "number", "format": "double"}),
            ("bytes", _) => json!({"type": "string", "format": "byte"}),
            _ => self.reference(name),
        }
    }
}

fn parsed(cell: &str) -> Option<Value> {
    serde_json::from_str(cell).ok()
}

/// The public name of a type, such as `io.k8s.api.apps.v1.Deployment`.
fn public_name(name: &str) -> String {
    let package = match name.split('.').next().unwrap_or_default() {
        "meta" => "io.k8s.apimachinery.pkg.apis",
        "api" | "runtime" | "util" => "io.k8s.apimachinery.pkg",
        "apiextensions" => "io.k8s.apiextensions-apiserver.pkg.apis",
        "apiregistration" => "io.k8s.kube-aggregator.pkg.apis",
        _ => "io.k8s.api",
    };
    format!("{package}.{name}")
}
