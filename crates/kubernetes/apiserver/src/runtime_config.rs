//! `--runtime-config`: the built-in APIs that are turned off.

use std::collections::BTreeMap;

use golang::parse_bool;

use kube_model::catalog::{Catalog, Resource};

/// Whether APIs are on, by keys such as `api/all`, `batch/v1` and `batch/v1/jobs`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuntimeConfig(BTreeMap<String, bool>);

/// The keys that apply to a resource, the most specific one first. All built-in versions here are stable.
fn keys(resource: &Resource) -> [String; 4] {
    let version = resource.api_version();
    [format!("{version}/{}", resource.plural), version, "api/ga".to_owned(), "api/all".to_owned()]
}

impl RuntimeConfig {
    /// Parses `KEY=BOOLEAN` and `KEY`. Entries about APIs that are never served are added to `ignored`.
    pub(crate) fn parse(entries: &[String], ignored: &mut Vec<String>) -> Result<RuntimeConfig, String> {
        if entries.is_empty() {
            return Ok(RuntimeConfig::default());
        }
        let mut config = BTreeMap::new();
        let catalog = Catalog::built_in();
        let versions = catalog.groups.iter().flat_map(|group| &group.versions);
        let known: Vec<String> =
            versions.flat_map(|version| &version.resources).flat_map(|resource| keys(resource)).collect();
        for entry in entries {
            let (key, value) = entry.split_once('=').unwrap_or((entry, ""));
            let is_on = if value.is_empty() { Some(true) } else { parse_bool(value.trim()) };
            let is_on = is_on
                .ok_or_else(|| format!("--runtime-config: {key} must be true or false, not {value:?}"))?;
            // The core group has several spellings.
            let key = match key.trim().trim_matches('/') {
                "api/v1" | "api/legacy" => "v1",
                key => key,
            };
            if !known.iter().any(|known| known == key) {
                ignored.push(format!("runtime-config={entry}"));
            }
            config.insert(key.to_owned(), is_on);
        }
        Ok(RuntimeConfig(config))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The built-in resources that clients may use.
    pub(crate) fn filter(&self, built_in: &Catalog) -> Catalog {
        let mut catalog = built_in.clone();
        if self.is_empty() {
            return catalog;
        }
        for group in &mut catalog.groups {
            for version in &mut group.versions {
                version
                    .resources
                    .retain(|resource| keys(resource).iter().find_map(|key| self.0.get(key)) != Some(&false));
            }
            group.versions.retain(|version| !version.resources.is_empty());
        }
        catalog.groups.retain(|group| !group.versions.is_empty());
        catalog
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_specific_key_decides() {
        for (entries, expected) in [
            ("api/alpha=false", [true, true, true]),
            ("batch/v1=false", [false, false, true]),
            ("batch/v1/jobs=false,api/v1=false", [false, true, false]),
            ("api/all=false,batch/v1", [true, true, false]),
            ("api/ga=false,api/all=true,v1/pods=true", [false, false, true]),
        ] {
            let list: Vec<String> = entries.split(',').map(str::to_owned).collect();
            let catalog = RuntimeConfig::parse(&list, &mut Vec::new()).unwrap().filter(&Catalog::built_in());
            let served = [("batch", "jobs"), ("batch", "cronjobs"), ("", "pods")]
                .map(|(group, plural)| catalog.resource(group, "v1", plural).is_some());
            assert_eq!(served, expected, "{entries}");
        }
    }
}
