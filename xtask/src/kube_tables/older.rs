//! How the older releases that can be served differ from the newest: their gates, resources, fields and roles.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use anyhow::{Context, Result};
use serde_json::Value;

use super::{
    OPENAPI,
    discovery::{Group, file_stem, group_versions},
    items, read, read_json, roles, row, text, type_name,
    types::Types,
};

const GATES: &str = "test/compatibility_lifecycle/reference/versioned_feature_list.yaml";

/// The source of a release of Kubernetes.
pub(super) struct Release {
    minor: u32,
    directory: PathBuf,
}

impl Release {
    pub(super) fn new(version: &str, directory: PathBuf) -> Result<Release> {
        Ok(Release { minor: minor(version).with_context(|| format!("{version} is no version"))?, directory })
    }

    /// Each gate's default, with `!` if it is locked.
    fn gates(&self) -> Result<BTreeMap<String, String>> {
        let file = self.directory.join(GATES);
        let list: Value =
            serde_saphyr::from_str(&read(&file)?).with_context(|| format!("parsing {}", file.display()))?;
        let has_begun = |stage: &&Value| minor(text(&stage["version"])) <= Some(self.minor);
        let state = |gate: &Value| {
            let stage = items(&gate["versionedSpecs"]).iter().rfind(has_begun)?;
            let default = if stage["default"] == true { "on" } else { "off" };
            let lock = if stage["lockToDefault"] == true { "!" } else { "" };
            Some((text(&gate["name"]).to_owned(), format!("{default}{lock}")))
        };
        Ok(items(&list).iter().filter_map(state).collect())
    }

    /// Resources and subresources, such as `apps/v1/deployments/scale`.
    fn resources(&self, groups: &[Group]) -> Result<BTreeSet<[String; 2]>> {
        let mut all = BTreeSet::new();
        for (group, version) in group_versions(groups) {
            let file = self.directory.join(format!("api/discovery/{}.json", file_stem(group, version)));
            if file.exists() {
                let owner = format!("{group}/{version}").trim_start_matches('/').to_owned();
                let document = read_json(&file)?;
                let names = items(&document["resources"]).iter().map(|resource| text(&resource["name"]));
                all.extend(names.map(|name| [owner.clone(), name.to_owned()]));
            }
        }
        Ok(all)
    }

    /// The fields of the newest types that this release's types lack.
    fn missing_fields(&self, types: &Types) -> Result<BTreeSet<[String; 2]>> {
        let document = read_json(&self.directory.join(OPENAPI))?;
        let mut missing = BTreeSet::new();
        for (definition, schema) in document["definitions"].as_object().into_iter().flatten() {
            let fields = types.json_fields(type_name(definition)).into_iter();
            missing.extend(fields.filter(|[_, name]| schema["properties"].get(name).is_none()));
        }
        Ok(missing)
    }
}

fn minor(version: &str) -> Option<u32> {
    version.split('.').nth(1)?.parse().ok()
}

/// Returns `gates.tsv`. `releases` are in ascending order, here and below.
pub(super) fn gates_table(releases: &[Release]) -> Result<String> {
    let columns = releases.iter().map(Release::gates).collect::<Result<Vec<_>>>()?;
    let headings: Vec<String> = releases.iter().map(|release| format!("1.{}", release.minor)).collect();
    let mut table = row(&["gate", &headings.join("\t")]);
    for name in columns.iter().flat_map(BTreeMap::keys).collect::<BTreeSet<_>>() {
        let states: Vec<&str> =
            columns.iter().map(|gates| gates.get(name).map_or("-", String::as_str)).collect();
        table += &row(&[name, &states.join("\t")]);
    }
    Ok(table)
}

/// Returns `arrivals.tsv`.
pub(super) fn arrivals_table(releases: &[Release], groups: &[Group], types: &Types) -> Result<String> {
    let (newest, older) = releases.split_last().context("there is no release")?;
    let resources = newest.resources(groups)?;
    let unpublished = newest.missing_fields(types)?;
    let mut arrivals = BTreeMap::new();
    for release in older {
        let own = release.resources(groups)?;
        let fields = release.missing_fields(types)?;
        let missing = resources.difference(&own).chain(fields.difference(&unpublished));
        arrivals.extend(missing.map(|key| (key.clone(), release.minor + 1)));
    }
    let rows = arrivals.iter().map(|([owner, name], minor)| row(&[owner, name, &minor.to_string()]));
    Ok(row(&["version or type", "resource or field", "since"]) + &rows.collect::<String>())
}

/// Returns `older-rbac.tsv`. `newest` is the text of `default-rbac.jsonl`.
pub(super) fn roles_table(older: &[Release], newest: &str) -> Result<String> {
    let mut changes: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for release in older {
        let own = roles::lines(&release.directory)?;
        let absent = (1..).zip(newest.lines()).filter(|(_, line)| !own.lines().any(|own| own == *line));
        let added = own.lines().filter(|line| !newest.lines().any(|newest| newest == *line));
        for change in absent.map(|(number, _): (u32, _)| number.to_string()).chain(added.map(str::to_owned)) {
            changes.entry(change).or_default().push(release.minor.to_string());
        }
    }
    let rows = changes.iter().map(|(change, minors)| row(&[&minors.join(","), change]));
    Ok(row(&["releases", "number of a line that they lack, or a line of their own"])
        + &rows.collect::<String>())
}
