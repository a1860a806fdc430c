//! Adds the groups of aggregated servers to the discovery documents.

use std::cmp::Reverse;

use kube_json::{Value, json};
use kube_model::{
    api::apiregistration_v1::APIService,
    object::{list, text},
    view::View,
};

use crate::aggregated::{Aggregated, Remote};

/// Calls `add` with the group and version of each remote, highest priority first.
fn each(aggregated: &Aggregated, mut add: impl FnMut(&str, &str, &Remote)) {
    let all = aggregated.all();
    let mut sorted: Vec<_> = all.iter().collect();
    sorted.sort_by_key(|(_, remote)| {
        let spec = APIService::of(&remote.object).spec();
        Reverse((spec.group_priority_minimum().get(), spec.version_priority().get()))
    });
    sorted.into_iter().for_each(|((group, version), remote)| add(group, version, remote));
}

/// Finds the list element that has the value `wanted` at `path`, and appends one if there is none.
fn element<'a>(list: &'a mut Value, path: &str, wanted: &str) -> &'a mut Value {
    let mut elements = list.as_array_mut().map(std::mem::take).unwrap_or_default();
    let at = elements.iter().position(|own| text(own, path) == wanted).unwrap_or_else(|| {
        elements.push(path.rsplit('.').fold(wanted.into(), |inner: Value, key| json!({key: inner})));
        elements.len() - 1
    });
    *list = elements.into();
    &mut list[at]
}

/// For `/apis`.
pub(crate) fn add_groups(aggregated: &Aggregated, document: &mut Value) {
    each(aggregated, |group, version, _| {
        let entry = element(&mut document["groups"], "name", group);
        element(&mut entry["versions"], "version", version)["groupVersion"] =
            format!("{group}/{version}").into();
        entry["preferredVersion"] = entry["versions"][0].clone();
    });
}

/// Adds the remotes' resources to the aggregated form of `/apis`. A version with no discovery response is marked stale,
/// so that clients report an error instead of assuming that its resources are gone.
pub(crate) fn add_resources(aggregated: &Aggregated, document: &mut Value) {
    each(aggregated, |group, version, remote| {
        let entry = element(
            &mut element(&mut document["items"], "metadata.name", group)["versions"],
            "version",
            version,
        );
        *entry = match remote.documents() {
            Some(known) => {
                json!({"version": version, "freshness": "Current", "resources": resources(group, version, &known.resources)})
            }
            None => json!({"version": version, "freshness": "Stale"}),
        };
    });
}

/// For `/openapi/v3`.
pub(crate) fn add_schemas(aggregated: &Aggregated, index: &mut Value) {
    each(aggregated, |group, version, remote| {
        let Some(known) = remote.documents().filter(|known| !known.schemas.is_null()) else { return };
        // Only the hash is taken from the aggregated server, so that it cannot direct clients to another URL.
        let path = format!("apis/{group}/{version}");
        let query = text(&known.schemas, "serverRelativeURL").split_once('?').unwrap_or_default().1;
        index["paths"][&path] = json!({"serverRelativeURL": format!("/openapi/v3/{path}?{query}")});
    });
}

/// Converts an `APIResourceList`.
fn resources(group: &str, version: &str, document: &Value) -> Value {
    let mut all = json!([]);
    for own in list(document, "resources") {
        let or =
            |field: &str, default| Some(text(own, field)).filter(|text| !text.is_empty()).unwrap_or(default);
        let kind = json!({"group": or("group", group), "version": or("version", version), "kind": text(own, "kind")});
        let (plural, part) = text(own, "name").split_once('/').unwrap_or((text(own, "name"), ""));
        let mut entry = element(&mut all, "resource", plural);
        entry["scope"] = if own["namespaced"] == true { "Namespaced" } else { "Cluster" }.into();
        if part.is_empty() {
            entry["singularResource"] = text(own, "singularName").into();
            for field in ["shortNames", "categories"].into_iter().filter(|field| own[field].is_array()) {
                entry[field] = own[field].clone();
            }
        } else {
            entry = element(&mut entry["subresources"], "subresource", part);
        }
        (entry["responseKind"], entry["verbs"]) = (kind, list(own, "verbs").into());
    }
    all
}
