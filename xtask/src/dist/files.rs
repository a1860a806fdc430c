//! Files that several kinds of packages contain: the binary, and the documentation that it generates.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context, Result};

use super::{Release, arch::Arch, completion, printed};

/// The names under which the binary works like etcd and its tools.
pub(crate) const LINKS: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];

/// The name under which the binary works like the API server of Kubernetes.
pub(crate) const API_SERVER_LINK: &str = "kube-apiserver";

/// The file name of the manual page for one of [`LINKS`]. A link shares the page of the corresponding `mainstay`
/// command.
pub(crate) fn page_of(link: &str) -> String {
    if link == "etcd" { "mainstay-server.1".into() } else { format!("mainstay-{link}.1") }
}

/// The contents of the packages for one architecture.
pub(crate) struct Files {
    pub(crate) arch: Arch,
    pub(crate) binary: Vec<u8>,
    pub(crate) manuals: Manuals,
}

/// Man pages and completions, which are the same for all architectures.
#[derive(Clone)]
pub(crate) struct Manuals {
    /// Manual pages of section 1, by file name.
    pub(crate) pages: BTreeMap<String, Vec<u8>>,
    /// For each script: the shell, the file name that the shell expects, and the content.
    pub(crate) completions: Vec<(&'static str, String, Vec<u8>)>,
}

impl Manuals {
    pub(crate) fn printed_by(binary: &Path) -> Result<Manuals> {
        let folder = tempfile::tempdir()?;
        let path = folder.path().to_str().context("the temporary folder has a name in UTF-8")?;
        printed(binary, &["man", path])?;
        let mut pages = BTreeMap::new();
        for page in fs::read_dir(folder.path())? {
            let page = page?;
            pages.insert(page.file_name().to_string_lossy().into_owned(), fs::read(page.path())?);
        }
        let mut completions = Vec::new();
        for shell in completion::SHELLS {
            let mainstay = printed(binary, &["completion", shell.name])?;
            let etcdctl = printed(binary, &["etcdctl", "completion", shell.name])?;
            let etcdutl = printed(binary, &["etcdutl", "completion", shell.name])?;
            let scripts = [
                ("mainstay", mainstay),
                ("etcdctl", etcdctl),
                ("etcdutl", etcdutl),
                ("etcd", (shell.etcd)()),
            ];
            for (command, script) in scripts {
                completions.push((shell.name, (shell.file)(command), script.into_bytes()));
            }
        }
        Ok(Manuals { pages, completions })
    }
}

impl Release {
    /// Reads a file of the repository.
    pub(crate) fn read(&self, path: &str) -> Result<Vec<u8>> {
        let path = self.root.join(path);
        fs::read(&path).with_context(|| path.display().to_string())
    }

    /// Reads a text file of the repository, and replaces the placeholders `@VERSION@` and `@ETCD@`.
    pub(crate) fn fill(&self, path: &str) -> Result<String> {
        let text = String::from_utf8(self.read(path)?)?;
        Ok(text.replace("@VERSION@", &self.version).replace("@ETCD@", &self.etcd))
    }
}
