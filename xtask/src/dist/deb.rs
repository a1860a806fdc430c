//! Creates the Debian packages `mainstay` and `mainstay-etcd`. The second one replaces Debian's etcd
//! packages.
//!
//! The format is described in deb(5). It is an `ar` archive with three files: the version of the format, a
//! tar archive of control files, and a tar archive of the data.

use std::io::Write;

use anyhow::{Context, Result};

use super::{
    Release,
    archive::{Entry, Tree, gzip, tar},
    files::Files,
    layout,
};

/// Creates the package with the binary, its systemd unit, configuration, manual pages and completions.
pub(crate) fn mainstay(release: &Release, files: &Files) -> Result<Vec<u8>> {
    let data = layout::mainstay(release, files, "usr/share/zsh/vendor-completions")?;
    package(release, "mainstay", files.arch.name(), data, &[], Tree::new())
}

/// Creates the package that provides etcd's command and service names.
pub(crate) fn etcd(release: &Release) -> Result<Vec<u8>> {
    let files = [
        ("etcd.service", "usr/lib/systemd/system/etcd.service"),
        ("etcd.service", "usr/share/mainstay-etcd/etcd.service"),
        ("default", "etc/default/etcd"),
    ];
    let preinst = [
        b"#!/bin/sh\nset -e\n".to_vec(),
        release.read("packaging/unit-check")?,
        release.read("packaging/deb/mainstay-etcd/preinst")?,
    ];
    let scripts = Tree::from([("preinst".into(), Entry::File(0o755, preinst.concat()))]);
    package(release, "mainstay-etcd", "all", layout::etcd(), &files, scripts)
}

/// Adds the files in `packaging/deb/NAME` to the data, and packs everything with `scripts` and those in the
/// same directory.
fn package(
    release: &Release,
    name: &str,
    architecture: &str,
    mut data: Tree,
    files: &[(&str, &str)],
    mut scripts: Tree,
) -> Result<Vec<u8>> {
    let source = |file: &str| format!("packaging/deb/{name}/{file}");
    for (file, path) in files {
        data.insert((*path).into(), Entry::File(0o644, release.read(&source(file))?));
    }
    data.insert(format!("usr/share/doc/{name}/NOTICE"), Entry::File(0o644, release.read("NOTICE")?));
    data.insert(
        format!("usr/share/doc/{name}/copyright"),
        Entry::File(0o644, release.read("packaging/deb/copyright")?),
    );

    let installed: usize = data.values().map(size).sum();
    let control = release
        .fill(&source("control"))?
        .replace("@ARCHITECTURE@", architecture)
        .replace("@SIZE@", &installed.div_ceil(1024).to_string());
    let configuration: String =
        data.keys().filter(|path| path.starts_with("etc/")).map(|path| format!("/{path}\n")).collect();
    scripts.insert("control".into(), Entry::File(0o644, control.into_bytes()));
    scripts.insert("conffiles".into(), Entry::File(0o644, configuration.into_bytes()));
    for script in ["postinst", "prerm", "postrm"] {
        scripts.insert(script.into(), Entry::File(0o755, release.read(&source(script))?));
    }
    ar(
        release.time,
        &[
            ("debian-binary", b"2.0\n".to_vec()),
            ("control.tar.gz", gzip(&tar(&scripts, "", release.time)?)?),
            ("data.tar.gz", gzip(&tar(&data, "", release.time)?)?),
        ],
    )
}

fn size(entry: &Entry) -> usize {
    match entry {
        Entry::File(_, content) => content.len(),
        Entry::Folder(_) | Entry::Link(_) => 0,
    }
}

/// Creates an archive in the common `ar` format. Each file has a header of 60 bytes and starts at an even
/// offset.
fn ar(time: u64, members: &[(&str, Vec<u8>)]) -> Result<Vec<u8>> {
    let mut archive = b"!<arch>\n".to_vec();
    for (name, content) in members {
        writeln!(archive, "{name:<16}{time:<12}{:<6}{:<6}{:<8}{:<10}`", 0, 0, "100644", content.len())
            .context("memory takes all")?;
        archive.extend_from_slice(content);
        if content.len() % 2 == 1 {
            archive.push(b'\n');
        }
    }
    Ok(archive)
}
