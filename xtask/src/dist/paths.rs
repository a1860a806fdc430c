//! Gives the directories of this machine fixed names in the binary, where messages of panics and assertions have paths.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use serde_json::Value;

use super::{arch::Arch, parts, rustc};

/// Returns each directory as `PATH=NAME`. Both compilers use the last one that matches, so a directory comes before
/// those that it contains.
pub(super) fn renamed(root: &Path, arch: Arch) -> Result<Vec<String>> {
    let mut names = of_cargo(&parts::metadata(root, &[arch])?).context("cargo metadata has another form")?;
    // If the sources of the standard library are installed, rustc uses their paths in generic functions.
    if let Some(commit) = rustc(&["-vV"])?.lines().find_map(|line| line.strip_prefix("commit-hash: ")) {
        let sources = Path::new(&rustc(&["--print", "sysroot"])?).join("lib/rustlib/src/rust");
        names.insert(sources, format!("/rustc/{commit}"));
    }
    Ok(names.iter().map(|(path, name)| format!("{}={name}", path.display())).collect())
}

fn of_cargo(metadata: &Value) -> Option<BTreeMap<PathBuf, String>> {
    let mut names = BTreeMap::new();
    names.insert(metadata["workspace_root"].as_str()?.into(), "mainstay".to_owned());
    // Build scripts write sources there, and it may be outside of the repository.
    names.insert(metadata["build_directory"].as_str()?.into(), "mainstay/target".to_owned());
    for package in metadata["packages"].as_array()?.iter().filter(|package| package["source"].is_string()) {
        // The name of this directory depends on the mirror that the crates come from.
        let crates = Path::new(package["manifest_path"].as_str()?).ancestors().nth(2)?;
        names.insert(crates.to_owned(), "cargo".to_owned());
    }
    Some(names)
}
