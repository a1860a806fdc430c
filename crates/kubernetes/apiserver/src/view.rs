//! Other forms of objects: tables, and metadata only.

use std::borrow::Cow;

use kube_json::{Value, json};

use crate::{
    cells,
    media::{Form, Include, View},
};
use kube_model::{
    catalog::{Column, Resource, Schema},
    clock::Moment,
    codec::Projection,
    conversion::convert,
    jsonpath,
    release::binary_is_at_least,
};

/// The kind of an object in [`View::Metadata`].
pub(crate) const METADATA_KIND: &str = "PartialObjectMetadata";
/// The cells of its events are those of the core group.
const EVENTS: &str = "events.k8s.io";

/// Decodes as much of stored objects as a form shows.
pub(crate) fn projection(resource: &Resource, form: Form) -> Projection<'_> {
    let has_templates = matches!(resource.schema, Schema::BuiltIn(_)) && resource.group != EVENTS;
    let of_cells: Option<Vec<Vec<&str>>> = match form.view {
        View::Metadata => Some(Vec::new()),
        View::Table if has_templates && form.include != Include::Object => {
            columns(resource).map(|column| cells::paths(&column.cell)).collect()
        }
        View::Table | View::Whole | View::Discovery => None,
    };
    let paths = of_cells.map(|paths| paths.into_iter().flatten().chain(["metadata"]).collect());
    Projection::exact(resource, paths.unwrap_or_default())
}

/// Converts an object to the form that the client requests.
pub(crate) fn one(resource: &Resource, form: Form, object: Value, with_columns: bool) -> Value {
    match form.view {
        View::Whole | View::Discovery => object,
        View::Metadata => metadata(form, object),
        View::Table => {
            let version = object["metadata"].get("resourceVersion");
            let of_table = version.map_or_else(|| json!({}), |version| json!({ "resourceVersion": version }));
            let mut table = list(resource, form, vec![object], of_table);
            if !with_columns {
                table["columnDefinitions"] = Value::Null;
            }
            table
        }
    }
}

/// Converts a list to the form that the client requests.
pub(crate) fn list(resource: &Resource, form: Form, objects: Vec<Value>, of_list: Value) -> Value {
    let (kind, version, field) = match form.view {
        View::Table => ("Table", meta_version(form).to_owned(), "rows"),
        View::Metadata => ("PartialObjectMetadataList", meta_version(form).to_owned(), "items"),
        View::Whole | View::Discovery => (resource.list_kind.as_str(), resource.api_version(), "items"),
    };
    let mut list = json!({"kind": kind, "apiVersion": version, "metadata": of_list});
    list[field] = objects.into_iter().map(|object| item(resource, form, object)).collect();
    if form.view == View::Whole && resource.definition.is_some() && list["metadata"]["continue"].is_null() {
        list["metadata"]["continue"] = "".into();
    }
    if form.view == View::Table {
        let definition = |column: &Column| {
            json!({"name": column.name, "type": column.kind, "format": column.format,
                "description": column.description, "priority": column.priority})
        };
        list["columnDefinitions"] = columns(resource).map(definition).collect();
    }
    list
}

/// Converts an object to an item of a list, or to a row of a table.
pub(crate) fn item(resource: &Resource, form: Form, mut object: Value) -> Value {
    match form.view {
        View::Metadata => metadata(form, object),
        View::Table => {
            let now = Moment::now();
            let mut shown = Cow::Borrowed(&object);
            if resource.group == EVENTS {
                convert(&resource.kind, &resource.api_version(), "v1", shown.to_mut());
            }
            let cells: Value = columns(resource).map(|column| cell(resource, column, &shown, now)).collect();
            let object = match form.include {
                Include::None => Value::Null,
                Include::Metadata => metadata(form, object),
                Include::Object => object,
            };
            Value::from_iter([("cells", cells), ("object", object)])
        }
        View::Whole | View::Discovery => {
            // In a list of a built-in kind, the items have neither `kind` nor `apiVersion`.
            if let (Schema::BuiltIn(_), Value::Object(map)) = (&resource.schema, &mut object) {
                map.remove("kind");
                map.remove("apiVersion");
            }
            object
        }
    }
}

/// The columns of the release that is served.
fn columns(resource: &Resource) -> impl Iterator<Item = &Column> {
    resource.columns.iter().filter(|column| {
        match (resource.group.as_str(), resource.plural.as_str(), column.name.as_str()) {
            ("", "serviceaccounts", "Secrets") => !binary_is_at_least(35),
            ("apiextensions.k8s.io", _, name) => {
                matches!(name, "Name" | "Created At") || binary_is_at_least(37)
            }
            _ => true,
        }
    })
}

pub(crate) fn meta_version(form: Form) -> &'static str {
    if form.is_beta { "meta.k8s.io/v1beta1" } else { "meta.k8s.io/v1" }
}

fn metadata(form: Form, mut object: Value) -> Value {
    let metadata = object.get_mut("metadata").map_or_else(|| json!({}), Value::take);
    Value::from_iter([
        ("kind", METADATA_KIND.into()),
        ("apiVersion", meta_version(form).into()),
        ("metadata", metadata),
    ])
}

fn cell(resource: &Resource, column: &Column, object: &Value, now: Moment) -> Value {
    if matches!(resource.schema, Schema::BuiltIn(_)) {
        return cells::cell(&column.cell, object, now);
    }
    let Some(found) = jsonpath::find(object, &column.cell) else { return Value::Null };
    match (column.kind.as_str(), found) {
        ("string", Value::Null) => "<no value>".into(),
        ("string", nested @ (Value::Array(_) | Value::Object(_))) => kube_json::go::json(&nested).into(),
        ("string", scalar) => kube_json::go::plain(&scalar).into(),
        ("integer", Value::Number(number)) => {
            number.as_i64().or_else(|| number.as_f64().map(|fraction| fraction as i64)).into()
        }
        ("number", number @ Value::Number(_)) => number,
        ("boolean", truth @ Value::Bool(_)) => truth,
        ("date", Value::String(text)) if matches!(text.as_str(), "" | "null") => "<unknown>".into(),
        ("date", Value::String(text)) => match Moment::parse(&text) {
            Some(moment) => cells::duration(now.seconds - moment.seconds).into(),
            None => "<invalid>".into(),
        },
        _ => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube_model::{
        catalog::Catalog,
        codec::{self, Raw},
        object::{at, set, text},
        protobuf::encode,
        types::{Kind, TYPES},
    };

    /// A value with all its fields, down to some depth.
    fn filled(kind: &Kind, name: &str, depth: usize) -> Value {
        match kind {
            Kind::Text => name.into(),
            Kind::Int32 | Kind::Int64 | Kind::IntOrString => name.len().into(),
            Kind::Bool => true.into(),
            Kind::Quantity => "2".into(),
            Kind::Time => "2001-01-01T00:00:00Z".into(),
            Kind::Embedded => json!({"f:a": {}}),
            Kind::List(element) => json!([filled(element, name, depth)]),
            Kind::Map(element) => json!({"storage": filled(element, name, depth)}),
            Kind::Struct(id) if depth > 0 => {
                let fields = TYPES.get(*id).fields.iter().filter(|field| !field.inline);
                fields.map(|field| (field.name, filled(&field.kind, field.name, depth - 1))).collect()
            }
            Kind::Struct(_) => json!({}),
            _ => Value::Null,
        }
    }

    #[test]
    fn a_part_of_an_object_is_shown_as_the_whole() {
        let catalog = Catalog::built_in();
        let partial = TYPES.named("meta.v1.PartialObjectMetadata").unwrap();
        let mut copied = Vec::new();
        for resource in catalog.groups.iter().flat_map(|group| &group.versions).flat_map(|own| &own.resources)
        {
            let Schema::BuiltIn(id) = resource.schema else { continue };
            let mut object = filled(&Kind::Struct(id), "", 6);
            set(&mut object, "kind", resource.kind.as_str());
            set(&mut object, "apiVersion", resource.api_version());
            if resource.kind == "Pod" {
                object["spec"]["initContainers"][0]["restartPolicy"] = "Always".into();
                object["status"]["conditions"][0] = json!({"type": "conditionType", "status": "True"});
            }
            // The release that is served does not store all resources.
            let Ok(bytes) = codec::store(resource, "", &object) else { continue };
            let raw = Raw::bare(&bytes, 7);
            let whole = codec::load(resource, raw).unwrap();
            for (view, include) in [
                (View::Metadata, Include::None),
                (View::Table, Include::Metadata),
                (View::Table, Include::Object),
            ] {
                let form = Form { view, include, ..Form::default() };
                let part = projection(resource, form).read(raw).unwrap();
                if resource.kind == "Pod" {
                    assert_eq!(at(&part, "spec.volumes").is_some(), include == Include::Object);
                }
                let shown = |object| one(resource, form, object, true).to_string();
                assert_eq!(shown(part), shown(whole.clone()), "{}", resource.kind);
            }
            if let Some(message) = codec::metadata_message(resource, raw) {
                assert_eq!(message, encode(partial, &whole), "{}", resource.kind);
                copied.push(resource.kind.as_str());
            }
        }
        assert!(["Pod", "Secret", "Deployment"].iter().all(|kind| copied.contains(kind)), "{copied:?}");
    }

    #[test]
    fn metadata_keeps_the_defaults_that_come_from_other_fields() {
        let catalog = Catalog::built_in();
        let jobs = catalog.resource("batch", "v1", "jobs").unwrap();
        let job =
            json!({"metadata": {"name": "a"}, "spec": {"template": {"metadata": {"labels": {"a": "b"}}}}});
        let bytes = codec::store(jobs, "", &job).unwrap();
        let raw = Raw::bare(&bytes, 7);
        assert_eq!(codec::metadata_message(jobs, raw), None);
        let part = projection(jobs, Form { view: View::Metadata, ..Form::default() }).read(raw).unwrap();
        assert_eq!(text(&part, "metadata.labels.a"), "b");
    }

    #[test]
    fn tables() {
        let catalog = Catalog::built_in();
        let maps = catalog.resource("", "v1", "configmaps").unwrap();
        let object = json!({"kind": "ConfigMap", "apiVersion": "v1", "metadata": {"name": "a", "resourceVersion": "7"}, "data": {"x": "y"}});
        let form = Form { view: View::Table, ..Form::default() };
        let later =
            one(maps, Form { include: Include::Object, is_beta: true, ..form }, object.clone(), false);
        assert_eq!(
            (&later["rows"][0]["object"], text(&later, "apiVersion")),
            (&object, "meta.k8s.io/v1beta1")
        );
        assert_eq!(later.get("columnDefinitions"), Some(&Value::Null));
        let table = one(maps, form, object.clone(), true);
        assert_eq!(table["rows"][0]["cells"], json!(["a", 1, "<unknown>"]));
        assert_eq!(table["rows"][0]["object"]["kind"], "PartialObjectMetadata");
        assert_eq!(
            (&table["metadata"]["resourceVersion"], table["columnDefinitions"].as_array().unwrap().len()),
            (&json!("7"), 3)
        );
        let whole = list(maps, Form::default(), vec![object], json!({"resourceVersion": "9"}));
        assert_eq!((&whole["kind"], text(&whole, "apiVersion")), (&json!("ConfigMapList"), "v1"));
        assert!(at(&whole["items"][0], "kind").is_none());
    }
}
