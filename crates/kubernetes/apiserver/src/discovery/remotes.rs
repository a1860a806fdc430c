//! Adds the groups of aggregated servers to the discovery documents, and orders all groups. kubectl takes a resource's
//! name from the first group that has it.

use std::{cmp::Reverse, collections::BTreeMap};

use kube_json::{Value, json};
use kube_model::{
    api::apiregistration_v1::APIService,
    catalog::by_age,
    object::{list, text},
    view::View,
};

use crate::aggregated::{Aggregated, Remote, local};

/// Calls `add` with the group and version of each remote.
fn each(aggregated: &Aggregated, mut add: impl FnMut(&str, &str, &Remote)) {
    aggregated.all().iter().for_each(|((group, version), remote)| add(group, version, remote));
}

/// Sorts groups and their versions by priority. A group has its name at `path`. `tie` orders groups of equal priority, by
/// their name and a version with that priority.
fn sort(aggregated: &Aggregated, groups: &mut Value, path: &str, tie: fn(&str, &str) -> String) {
    let remotes = aggregated.all();
    let priorities = |group: &str, entry: &Value| {
        let version = text(entry, "version");
        match remotes.get(&(group.to_owned(), version.to_owned())) {
            Some(remote) => {
                let spec = APIService::of(&remote.object).spec();
                [spec.group_priority_minimum().get(), spec.version_priority().get()]
            }
            None => local::priorities(group, version),
        }
    };
    let Some(groups) = groups.as_array_mut() else { return };
    for group in groups.iter_mut() {
        let name = text(group, path).to_owned();
        if let Some(versions) = group["versions"].as_array_mut() {
            versions.sort_by(|a, b| by_age(text(a, "version"), text(b, "version")));
            versions.sort_by_cached_key(|version| Reverse(priorities(&name, version)[1]));
        }
    }
    groups.sort_by_cached_key(|group| {
        let name = text(group, path);
        let rank = |own: &Value| (Reverse(priorities(name, own)[0]), tie(name, text(own, "version")));
        list(group, "versions").iter().map(rank).min()
    });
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
    });
    sort(aggregated, &mut document["groups"], "name", |group, version| format!("{version}.{group}"));
    for entry in document["groups"].as_array_mut().into_iter().flatten() {
        entry["preferredVersion"] = entry["versions"][0].clone();
    }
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
        let resources = remote.documents().and_then(|known| serde_json::from_slice(&known.resources).ok());
        *entry =
            json!({"version": version, "freshness": if resources.is_some() { "Current" } else { "Stale" }});
        if let Some(resources) = resources {
            entry["resources"] = resources;
        }
    });
    sort(aggregated, &mut document["items"], "metadata.name", |group, _| group.to_owned());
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

/// Converts an `APIResourceList`. A subresource may lack its resource, as each metric of prometheus-adapter does.
pub(crate) fn resources(document: &Value) -> Value {
    let (parts, wholes): (Vec<_>, Vec<_>) =
        list(document, "resources").iter().partition(|own| text(own, "name").contains('/'));
    let verbs = |own: &Value| if own["verbs"].is_array() { own["verbs"].clone() } else { Value::Null };
    let mut all: Vec<(Value, Vec<Value>)> = Vec::new();
    let mut places = BTreeMap::new();
    for own in wholes.into_iter().chain(parts) {
        let kind = |own: &Value| json!({"group": text(own, "group"), "version": text(own, "version"), "kind": text(own, "kind")});
        let (plural, part) = text(own, "name").split_once('/').unwrap_or((text(own, "name"), ""));
        let place = *places.entry(plural).or_insert_with(|| {
            let scope = if own["namespaced"] == true { "Namespaced" } else { "Cluster" };
            let whole = if part.is_empty() { own } else { &Value::Null };
            let mut entry = json!({"resource": plural, "scope": scope, "responseKind": kind(whole),
                "singularResource": text(whole, "singularName"), "verbs": verbs(whole)});
            for field in ["shortNames", "categories"].into_iter().filter(|field| whole[field].is_array()) {
                entry[field] = whole[field].clone();
            }
            all.push((entry, Vec::new()));
            all.len() - 1
        });
        if !part.is_empty() {
            all[place].1.push(json!({"subresource": part, "responseKind": kind(own), "verbs": verbs(own)}));
        }
    }
    let join = |(mut entry, parts): (Value, Vec<Value>)| {
        if !parts.is_empty() {
            entry["subresources"] = parts.into();
        }
        entry
    };
    all.into_iter().map(join).collect()
}
