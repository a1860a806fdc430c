//! `--runtime-config`: the built-in APIs that are turned off, beside those that the release does not have yet.

use std::collections::BTreeMap;

use golang::parse_bool;

use kube_model::{catalog::Catalog, release::Release, tables};

/// Whether APIs are on, by keys such as `api/all`, `batch/v1` and `batch/v1/jobs`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuntimeConfig(BTreeMap<String, bool>);

/// The keys that apply to a resource, the most specific one first. All built-in versions here are stable.
fn keys(version: &str, plural: &str) -> [String; 4] {
    [format!("{version}/{plural}"), version.to_owned(), "api/ga".to_owned(), "api/all".to_owned()]
}

impl RuntimeConfig {
    /// Parses `KEY=BOOLEAN` and `KEY`. Entries about APIs that are never served are added to `ignored`.
    pub(crate) fn parse(entries: &[String], ignored: &mut Vec<String>) -> Result<RuntimeConfig, String> {
        if entries.is_empty() {
            return Ok(RuntimeConfig::default());
        }
        let mut config = BTreeMap::new();
        // The catalog cannot be used before the release is selected.
        let resources = tables::rows(tables::RESOURCES).filter(|row| !row.get(2).contains('/'));
        let keys_of = |row: tables::Row| {
            keys(format!("{}/{}", row.get(0), row.get(1)).trim_start_matches('/'), row.get(2))
        };
        let known: Vec<String> = resources.flat_map(keys_of).collect();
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

    /// The keys that turn on alpha or beta APIs.
    pub(crate) fn unserved(&self) -> impl Iterator<Item = &str> {
        let is_off = |key: &str| self.0.get(key) == Some(&false);
        let is_unstable = move |key: &&str| {
            key.contains("alpha")
                || key.contains("beta")
                || (*key == "api/all" && !(is_off("api/alpha") && is_off("api/beta")))
        };
        self.0.iter().filter(|(_, is_on)| **is_on).map(|(key, _)| key.as_str()).filter(is_unstable)
    }

    /// Whether [`RuntimeConfig::filter`] keeps everything.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty() && Release::current().later_resources().is_empty()
    }

    /// The built-in resources that clients may use.
    pub(crate) fn filter(&self, built_in: &Catalog) -> Catalog {
        let mut catalog = built_in.clone();
        if self.is_empty() {
            return catalog;
        }
        let later = Release::current().later_resources();
        catalog.change(|resource| {
            let version = resource.api_version();
            let plural = resource.plural.clone();
            resource
                .subresources
                .retain(|part| !later.contains(&(&version, &format!("{plural}/{}", part.name))));
        });
        for group in &mut catalog.groups {
            for version in &mut group.versions {
                version.resources.retain(|resource| {
                    let version = resource.api_version();
                    let plural = &resource.plural;
                    let is_off =
                        keys(&version, plural).iter().find_map(|key| self.0.get(key)) == Some(&false);
                    !is_off && !later.contains(&(&version, plural))
                });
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
