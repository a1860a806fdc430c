//! Creates archives in memory: tar, gzip, and the tarball of a release.

use std::io::Write;

use anyhow::Result;
use flate2::{Compression, GzBuilder};
use tar::{Builder, EntryType, Header};

use super::{Release, files::Files};

/// An entry of an archive.
pub(crate) enum Entry {
    /// A directory with its mode.
    Folder(u32),
    /// A file with its mode.
    File(u32, Vec<u8>),
    /// A symbolic link to this path.
    Link(String),
}

/// Entries by path, without a leading slash. Missing parent directories are added automatically.
pub(crate) type Tree = std::collections::BTreeMap<String, Entry>;

/// Creates a tar archive. All names start with `prefix`.
pub(crate) fn tar(tree: &Tree, prefix: &str, time: u64) -> Result<Vec<u8>> {
    let mut builder = Builder::new(Vec::new());
    let mut folders = std::collections::BTreeSet::new();
    for (path, entry) in tree {
        for (end, _) in path.match_indices('/') {
            let above = &path[..end];
            if !tree.contains_key(above) && folders.insert(above) {
                append(&mut builder, &format!("{prefix}{above}"), &Entry::Folder(0o755), time)?;
            }
        }
        append(&mut builder, &format!("{prefix}{path}"), entry, time)?;
    }
    Ok(builder.into_inner()?)
}

fn append(builder: &mut Builder<Vec<u8>>, path: &str, entry: &Entry, time: u64) -> Result<()> {
    let mut header = Header::new_gnu();
    header.set_mtime(time);
    header.set_uid(0);
    header.set_gid(0);
    header.set_username("root")?;
    header.set_groupname("root")?;
    header.set_size(0);
    match entry {
        Entry::Folder(mode) => {
            header.set_entry_type(EntryType::Directory);
            header.set_mode(*mode);
            builder.append_data(&mut header, format!("{path}/"), std::io::empty())?;
        }
        Entry::File(mode, content) => {
            header.set_mode(*mode);
            header.set_size(content.len() as u64);
            builder.append_data(&mut header, path, content.as_slice())?;
        }
        Entry::Link(to) => {
            header.set_entry_type(EntryType::Symlink);
            header.set_mode(0o777);
            builder.append_link(&mut header, path, to)?;
        }
    }
    Ok(())
}

/// Compresses data. The header contains neither a name nor a time.
pub(crate) fn gzip(content: &[u8]) -> Result<Vec<u8>> {
    let mut encoder = GzBuilder::new().write(Vec::new(), Compression::best());
    encoder.write_all(content)?;
    Ok(encoder.finish()?)
}

/// The archive for hosts without a package manager: users unpack it anywhere and start `etcd` there.
pub(crate) fn tarball(release: &Release, files: &Files) -> Result<Vec<u8>> {
    let mut tree = Tree::new();
    tree.insert("mainstay".into(), Entry::File(0o755, files.binary.clone()));
    tree.insert(super::files::API_SERVER_LINK.into(), Entry::Link("mainstay".into()));
    for name in super::files::LINKS {
        tree.insert(name.into(), Entry::Link("mainstay".into()));
        tree.insert(format!("man/man1/{name}.1"), Entry::Link(super::files::page_of(name)));
    }
    for (name, content) in &files.manuals.pages {
        tree.insert(format!("man/man1/{name}"), Entry::File(0o644, content.clone()));
    }
    for (shell, name, script) in &files.manuals.completions {
        tree.insert(format!("completions/{shell}/{name}"), Entry::File(0o644, script.clone()));
    }
    for name in ["LICENSE", "NOTICE", "README.md"] {
        tree.insert(name.into(), Entry::File(0o644, release.read(name)?));
    }
    for name in ["etcd.conf.yml", "mainstay.service"] {
        tree.insert(
            name.into(),
            Entry::File(0o644, release.read(&format!("packaging/deb/mainstay/{name}"))?),
        );
    }
    gzip(&tar(&tree, &format!("mainstay-{}-linux-{}/", release.version, files.arch), release.time)?)
}
