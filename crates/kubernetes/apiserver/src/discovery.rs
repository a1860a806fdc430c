//! Discovery: the groups, versions and resources that are served.

pub(crate) mod remotes;

use base64::{Engine, engine::general_purpose::STANDARD};
use kube_json::{Value, json};

use kube_model::catalog::{Catalog, Encoding, Group, Resource, Subresource, Version, api_version};

/// `/api`. `address` is this server's address.
pub(crate) fn core_versions(address: &str) -> Value {
    json!({
        "kind": "APIVersions", "versions": ["v1"],
        "serverAddressByClientCIDRs": [{"clientCIDR": "0.0.0.0/0", "serverAddress": address}],
    })
}

/// `/apis`.
pub(crate) fn groups(catalog: &Catalog) -> Value {
    let named = catalog.groups.iter().filter(|group| !group.name.is_empty());
    json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": named.map(group_entry).collect::<Vec<_>>()})
}

/// `/apis/apps`, from the document of `/apis`.
pub(crate) fn group(groups: &Value, name: &str) -> Option<Value> {
    let mut entry = groups["groups"].as_array()?.iter().find(|own| own["name"] == name)?.clone();
    entry["kind"] = "APIGroup".into();
    entry["apiVersion"] = "v1".into();
    Some(entry)
}

fn group_entry(group: &Group) -> Value {
    let version = |version: &Version| json!({"groupVersion": api_version(&group.name, &version.name), "version": version.name});
    let versions: Vec<Value> = group.versions.iter().map(version).collect();
    json!({"name": group.name, "preferredVersion": versions.first(), "versions": versions})
}

/// `/apis/apps/v1`, and `/api/v1`.
pub(crate) fn resources(group: &str, version: &Version) -> Value {
    let mut list = Vec::new();
    for resource in &version.resources {
        if !resource.verbs.is_empty() {
            list.push(resource_entry(resource));
        }
        list.extend(resource.subresources.iter().map(|subresource| subresource_entry(resource, subresource)));
    }
    let mut json = json!({
        "kind": "APIResourceList", "groupVersion": api_version(group, &version.name), "resources": list,
    });
    if !group.is_empty() {
        json["apiVersion"] = "v1".into();
    }
    json
}

fn resource_entry(resource: &Resource) -> Value {
    let mut entry = json!({
        "name": resource.plural, "singularName": resource.singular, "namespaced": resource.namespaced,
        "kind": resource.kind, "verbs": resource.verbs,
    });
    if !resource.short_names.is_empty() {
        entry["shortNames"] = json!(resource.short_names);
    }
    if !resource.categories.is_empty() {
        entry["categories"] = json!(resource.categories);
    }
    if resource.storage.encoding != Encoding::Nowhere {
        entry["storageVersionHash"] = storage_hash(resource).into();
    }
    entry
}

fn subresource_entry(resource: &Resource, subresource: &Subresource) -> Value {
    let mut entry = json!({
        "name": format!("{}/{}", resource.plural, subresource.name), "singularName": "",
        "namespaced": resource.namespaced, "kind": subresource.kind, "verbs": subresource.verbs,
    });
    for (key, value) in [("group", &subresource.group), ("version", &subresource.version)] {
        if !value.is_empty() {
            entry[key] = value.as_str().into();
        }
    }
    entry
}

/// The hash changes when the storage version changes. Clients use it to detect that.
fn storage_hash(resource: &Resource) -> String {
    let text = format!("{}/{}/{}", resource.storage.group, resource.storage.version, resource.kind);
    let digest = crypto::digest::digest(&crypto::digest::SHA256, text.as_bytes());
    STANDARD.encode(&digest.as_ref()[..8])
}

/// The aggregated form of discovery: `/apis` for named groups, `/api` for the core group.
pub(crate) fn aggregated(catalog: &Catalog, core: bool) -> Value {
    let groups = catalog.groups.iter().filter(|group| group.name.is_empty() == core);
    let items: Vec<Value> = groups.map(aggregated_group).collect();
    json!({"kind": "APIGroupDiscoveryList", "apiVersion": "apidiscovery.k8s.io/v2", "metadata": {}, "items": items})
}

fn aggregated_group(group: &Group) -> Value {
    let version = |version: &Version| {
        let resources: Vec<Value> =
            version.resources.iter().map(|resource| aggregated_resource(resource)).collect();
        json!({"version": version.name, "resources": resources, "freshness": "Current"})
    };
    let metadata = if group.name.is_empty() { json!({}) } else { json!({"name": group.name}) };
    json!({"metadata": metadata, "versions": group.versions.iter().map(version).collect::<Vec<_>>()})
}

fn aggregated_resource(resource: &Resource) -> Value {
    let kind =
        |group: &str, version: &str, kind: &str| json!({"group": group, "version": version, "kind": kind});
    let mut entry = json!({
        "resource": resource.plural, "responseKind": kind("", "", &resource.kind),
        "scope": if resource.namespaced { "Namespaced" } else { "Cluster" },
        "singularResource": resource.singular, "verbs": resource.verbs,
    });
    if !resource.short_names.is_empty() {
        entry["shortNames"] = json!(resource.short_names);
    }
    if !resource.categories.is_empty() {
        entry["categories"] = json!(resource.categories);
    }
    if !resource.subresources.is_empty() {
        let one = |sub: &Subresource| json!({"subresource": sub.name, "verbs": sub.verbs, "responseKind": kind(&sub.group, &sub.version, &sub.kind)});
        entry["subresources"] = resource.subresources.iter().map(one).collect();
    }
    entry
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_discovery() {
        let catalog = Catalog::built_in();
        let all = groups(&catalog);
        assert_eq!(all["groups"][0]["name"], "apiregistration.k8s.io");
        let scaling = group(&all, "autoscaling").unwrap();
        assert_eq!(scaling["preferredVersion"], json!({"groupVersion": "autoscaling/v2", "version": "v2"}));

        let hashes = |group: &str, version: &str| {
            let list = resources(group, catalog.version(group, version).unwrap());
            let entries = list["resources"].as_array().unwrap().clone();
            entries
                .into_iter()
                .map(|entry| {
                    (entry["name"].as_str().unwrap().to_owned(), entry["storageVersionHash"].clone())
                })
                .collect::<Vec<_>>()
        };
        let core = hashes("", "v1");
        for (name, hash) in
            [("pods", "xPOwRZ+Yhw8="), ("events", "r2yiGXH7wu8="), ("namespaces", "Q3oi5N2YM8M=")]
        {
            assert!(core.contains(&(name.to_owned(), hash.into())), "{name}");
        }
        assert_eq!(hashes("autoscaling", "v1")[0].1, "qwQve8ut294=");
        assert_eq!(core.iter().find(|(name, _)| name == "bindings").unwrap().1, Value::Null);
    }

    #[test]
    fn aggregated_discovery() {
        let catalog = Catalog::built_in();
        let all = aggregated(&catalog, false);
        assert_eq!(all["items"].as_array().unwrap().len(), catalog.groups.len() - 1);
        let apps =
            all["items"].as_array().unwrap().iter().find(|item| item["metadata"]["name"] == "apps").unwrap();
        let deployments = &apps["versions"][0]["resources"][2];
        assert_eq!(deployments["resource"], "deployments");
        assert_eq!(
            deployments["subresources"][0],
            json!({"subresource": "scale", "verbs": ["get", "patch", "update"],
                "responseKind": {"group": "autoscaling", "version": "v1", "kind": "Scale"}})
        );
        assert_eq!(aggregated(&catalog, true)["items"][0]["metadata"], json!({}));
    }
}
