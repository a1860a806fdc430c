//! Packs the Helm chart into an archive for `helm install`.

use std::{fs, io, path::Path};

use anyhow::{Context, Result, ensure};

use super::{
    Release,
    archive::{Entry, Tree, gzip, tar},
};

/// Packs `packaging/chart` with the version of the release.
pub(crate) fn package(release: &Release) -> Result<Vec<u8>> {
    let mut tree = Tree::new();
    add(release, Path::new("packaging/chart"), "", &mut tree)?;
    let about = String::from_utf8(release.read("packaging/chart/Chart.yaml")?)?;
    // `appVersion` is the image tag.
    for line in [format!("version: {}", release.version), format!("appVersion: \"{}\"", release.version)] {
        ensure!(about.lines().any(|other| other == line), "packaging/chart/Chart.yaml lacks the line {line}");
    }
    gzip(&tar(&tree, "mainstay/", release.time)?)
}

pub(crate) fn file_name(version: &str) -> String {
    format!("mainstay-chart-{version}.tgz")
}

/// Returns the `Chart.yaml` of a packed chart as JSON.
pub(crate) fn about(packed: &[u8]) -> Result<Vec<u8>> {
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(packed));
    let file = archive.entries()?.flatten().find(|file| *file.path_bytes() == *b"mainstay/Chart.yaml");
    let text = io::read_to_string(file.context("the chart has no Chart.yaml")?)?;
    Ok(serde_json::to_vec(&serde_saphyr::from_str::<serde_json::Value>(&text)?)?)
}

fn add(release: &Release, folder: &Path, prefix: &str, tree: &mut Tree) -> Result<()> {
    for item in fs::read_dir(release.root.join(folder)).with_context(|| folder.display().to_string())? {
        let item = item?;
        let name = item.file_name().into_string().ok().context("files of the chart have names in UTF-8")?;
        let path = format!("{prefix}{name}");
        if item.file_type()?.is_dir() {
            add(release, &folder.join(&name), &format!("{path}/"), tree)?;
        } else {
            tree.insert(path, Entry::File(0o644, fs::read(item.path())?));
        }
    }
    Ok(())
}
