//! The archive and the index with which controller-runtime's `setup-envtest` installs Mainstay.

use anyhow::Result;
use serde_json::json;
use sha2::{Digest, Sha512};

use super::{
    Release,
    archive::{Entry, Tree, gzip, tar},
    files::{API_SERVER_LINK, Files},
    hex,
};
use crate::kube_tables::DATA;

/// Returns an archive for each architecture, and their index. One archive serves all versions of Kubernetes.
pub(super) fn files(release: &Release, all: &[Files]) -> Result<Vec<(String, Vec<u8>)>> {
    let versions = release.fill(&format!("{DATA}/older-releases.txt"))?
        + &release.fill(&format!("{DATA}/release.txt"))?;
    let mut index = json!({});
    let mut written = Vec::new();
    for Files { arch, binary, .. } in all {
        let mut tree = Tree::from([("mainstay".to_owned(), Entry::File(0o755, binary.clone()))]);
        for name in ["etcd", API_SERVER_LINK] {
            tree.insert(name.to_owned(), Entry::File(0o755, release.read("packaging/envtest")?));
        }
        let archive = gzip(&tar(&tree, "controller-tools/envtest/", release.time)?)?;
        let name = format!("mainstay-{}-linux-{arch}.envtest.tgz", release.version);
        let entry =
            json!({"hash": hex(&Sha512::digest(&archive)), "selfLink": format!("{}/{name}", release.url)});
        for version in versions.lines() {
            index["releases"][version][format!("envtest-{version}-linux-{arch}.tar.gz")] = entry.clone();
        }
        written.push((name, archive));
    }
    written.push(("envtest-releases.yaml".to_owned(), format!("{index:#}\n").into_bytes()));
    Ok(written)
}
