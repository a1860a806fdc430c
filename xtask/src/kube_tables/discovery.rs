//! The groups and resources that are served by default, from the release's discovery documents.

use std::path::Path;

use anyhow::Result;
use serde_json::Value;

use super::{items, read_json, row, text};

/// An API group with its stable versions, the preferred one first.
pub(super) struct Group {
    pub(super) name: String,
    pub(super) versions: Vec<String>,
}

/// The groups in the order of discovery. Alpha and beta versions are off by default.
pub(super) fn groups(kubernetes: &Path) -> Result<Vec<Group>> {
    let mut groups = vec![Group { name: String::new(), versions: vec!["v1".to_owned()] }];
    for group in items(&read_json(&kubernetes.join("api/discovery/apis.json"))?["groups"]) {
        let versions = items(&group["versions"]).iter().map(|version| text(&version["version"]));
        let stable = versions.filter(|version| !version.contains("alpha") && !version.contains("beta"));
        groups.push(Group {
            name: text(&group["name"]).to_owned(),
            versions: stable.map(str::to_owned).collect(),
        });
    }
    groups.retain(|group| !group.versions.is_empty());
    Ok(groups)
}

/// All groups and versions, sorted by name.
pub(super) fn group_versions(groups: &[Group]) -> Vec<(&str, &str)> {
    let mut all = Vec::new();
    for group in groups {
        all.extend(group.versions.iter().map(|version| (group.name.as_str(), version.as_str())));
    }
    all.sort_unstable();
    all
}

/// How the release's documents name a group and version: `apis__apps__v1`.
pub(super) fn file_stem(group: &str, version: &str) -> String {
    if group.is_empty() { format!("api__{version}") } else { format!("apis__{group}__{version}") }
}

pub(super) fn groups_table(groups: &[Group]) -> String {
    let rows = groups.iter().map(|group| row(&[&group.name, &group.versions.join(",")]));
    row(&["group", "versions"]) + &rows.collect::<String>()
}

pub(super) fn resources_table(kubernetes: &Path, groups: &[Group]) -> Result<String> {
    let mut table = "group\tversion\tresource\tkind\tsingular\tscope\tverbs\tshortNames\tcategories\tkindGroup\tkindVersion\n".to_owned();
    let joined = |list: &Value| items(list).iter().map(text).collect::<Vec<_>>().join(",");
    for (group, version) in group_versions(groups) {
        let document =
            read_json(&kubernetes.join(format!("api/discovery/{}.json", file_stem(group, version))))?;
        for resource in items(&document["resources"]) {
            table += &row(&[
                group,
                version,
                text(&resource["name"]),
                text(&resource["kind"]),
                text(&resource["singularName"]),
                if resource["namespaced"] == true { "namespaced" } else { "cluster" },
                &joined(&resource["verbs"]),
                &joined(&resource["shortNames"]),
                &joined(&resource["categories"]),
                text(&resource["group"]),
                text(&resource["version"]),
            ]);
        }
    }
    Ok(table)
}
