//! Lists the crates in the binary as an SBOM in CycloneDX 1.6 format.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::{Release, arch::Arch, output};

/// Returns the crates that are linked into `mainstay` for any of the architectures, as resolved by Cargo.
pub(crate) fn list(release: &Release, arches: &[Arch]) -> Result<Vec<u8>> {
    let metadata = metadata(&release.root, arches)?;
    let document = document(release, &metadata).context("cargo metadata has another form")?;
    Ok(serde_json::to_vec_pretty(&document)?)
}

pub(super) fn metadata(root: &Path, arches: &[Arch]) -> Result<Value> {
    let text = output(
        crate::cargo()
            .args(["metadata", "--locked", "--format-version", "1"])
            .args(arches.iter().flat_map(|arch| ["--filter-platform", arch.target()]))
            .current_dir(root),
    )?;
    Ok(serde_json::from_str(&text)?)
}

fn document(release: &Release, metadata: &Value) -> Option<Value> {
    let packages: BTreeMap<&str, &Value> = metadata["packages"]
        .as_array()?
        .iter()
        .filter_map(|package| Some((package["id"].as_str()?, package)))
        .collect();
    let nodes: BTreeMap<&str, &Value> = metadata["resolve"]["nodes"]
        .as_array()?
        .iter()
        .filter_map(|node| Some((node["id"].as_str()?, node)))
        .collect();
    let (root, _) = packages.iter().find(|(_, package)| package["name"] == "mainstay")?;

    let mut linked = BTreeSet::new();
    let mut next = vec![*root];
    while let Some(id) = next.pop() {
        if linked.insert(id) {
            next.extend(
                nodes.get(id)?["deps"]
                    .as_array()?
                    .iter()
                    .filter(|dep| is_linked(dep))
                    .filter_map(|dep| dep["pkg"].as_str()),
            );
        }
    }
    let components: Vec<Value> =
        linked.iter().filter(|id| *id != root).map(|id| component(packages[id])).collect();
    Some(json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": {
            "type": "application",
            "bom-ref": "mainstay",
            "name": "mainstay",
            "version": release.version,
        }},
        "components": components,
    }))
}

/// Whether a dependency is linked into the binary. Dependencies of tests and build scripts are not.
fn is_linked(dependency: &Value) -> bool {
    dependency["dep_kinds"].as_array().is_some_and(|kinds| kinds.iter().any(|kind| kind["kind"].is_null()))
}

fn component(package: &Value) -> Value {
    let name = &package["name"];
    let version = &package["version"];
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let id = format!("{}@{}", text(name), text(version));
    let mut component = json!({"type": "library", "bom-ref": id, "name": name, "version": version});
    // A package URL names a crate of the public registry. Ours are not there, and unrelated crates use the same names.
    if package["source"].is_string() {
        component["purl"] = json!(format!("pkg:cargo/{id}"));
        component["bom-ref"] = component["purl"].clone();
    }
    if let Some(license) = package["license"].as_str() {
        // Older crates use a slash for "or", which is invalid in SPDX expressions.
        component["licenses"] = json!([{"expression": license.replace('/', " OR ")}]);
    }
    component
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_crates_of_a_registry_have_a_package_url() {
        let of = |source: Value| component(&json!({"name": "config", "version": "0.1.0", "source": source}));
        let theirs = of(json!("registry+index"));
        let ours = of(Value::Null);
        assert_eq!(theirs["purl"], "pkg:cargo/config@0.1.0");
        assert!(!ours.to_string().contains("pkg:") && ours["bom-ref"] != theirs["bom-ref"], "{ours}");
    }
}
