//! The files that Debian packages and RPMs install in the same places.

use anyhow::Result;

use super::{
    Release,
    archive::{Entry, Tree, gzip},
    files::{API_SERVER_LINK, Files, LINKS, page_of},
};

/// The binary, its systemd unit, configuration, manual pages and completions. Those for zsh go into the folder `zsh`.
pub(super) fn mainstay(release: &Release, files: &Files, zsh: &str) -> Result<Tree> {
    let mut data = Tree::new();
    data.insert("usr/bin/mainstay".into(), Entry::File(0o755, files.binary.clone()));
    // Not on the path, where packages of Kubernetes and etcd have these names. Envtest takes the directory as it is.
    for name in ["etcd", API_SERVER_LINK] {
        data.insert(format!("usr/lib/mainstay/{name}"), Entry::Link("../../bin/mainstay".into()));
    }
    for (name, page) in &files.manuals.pages {
        data.insert(format!("usr/share/man/man1/{name}.gz"), Entry::File(0o644, gzip(page)?));
    }
    for (shell, name, script) in &files.manuals.completions {
        // Debian's etcd packages contain no completions, so there is no conflict, whichever package provides
        // the commands.
        let folder = match *shell {
            "bash" => "usr/share/bash-completion/completions",
            "zsh" => zsh,
            _ => "usr/share/fish/vendor_completions.d",
        };
        data.insert(format!("{folder}/{name}"), Entry::File(0o644, script.clone()));
    }
    let texts = [
        ("mainstay.service", "usr/lib/systemd/system/mainstay.service"),
        ("default", "etc/default/mainstay"),
        ("etcd.conf.yml", "etc/mainstay/etcd.conf.yml"),
    ];
    for (file, path) in texts {
        data.insert(
            path.into(),
            Entry::File(0o644, release.read(&format!("packaging/deb/mainstay/{file}"))?),
        );
    }
    Ok(data)
}

/// The names of etcd's commands and manual pages.
pub(super) fn etcd() -> Tree {
    let mut data = Tree::new();
    for name in LINKS {
        data.insert(format!("usr/bin/{name}"), Entry::Link("mainstay".into()));
        data.insert(format!("usr/share/man/man1/{name}.1.gz"), Entry::Link(format!("{}.gz", page_of(name))));
    }
    data
}
