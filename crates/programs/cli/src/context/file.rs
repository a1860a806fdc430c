//! The user's file of contexts.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use advice::{advice, mainstay};
use cmdline::value_of;

use crate::{
    clusters::{Entry, List},
    fail::{Done, Failed},
    output,
};

const VARIABLE: &str = "MAINSTAY_CONTEXT_FILE";

/// Where the file is.
#[derive(Clone, Debug, Default)]
pub(crate) struct ContextFile(Option<PathBuf>);

impl ContextFile {
    pub(crate) fn locate(variables: &[(String, String)]) -> ContextFile {
        let path = |name| value_of(variables, name).map(PathBuf::from);
        let folder = path("XDG_CONFIG_HOME").filter(|folder| folder.is_absolute());
        let folder = folder.or_else(|| Some(path("HOME")?.join(".config")));
        let file = path(VARIABLE).or_else(|| Some(folder?.join("mainstay/contexts.yaml")));
        ContextFile(file.and_then(|file| std::path::absolute(file).ok()))
    }

    /// `None` also if the directory is closed to this user, as under `sudo -u`.
    pub(crate) fn existing(&self) -> Option<&Path> {
        self.0.as_deref().filter(|path| path.symlink_metadata().is_ok())
    }

    pub(crate) fn path(&self) -> Done<&Path> {
        self.0.as_deref().ok_or_else(|| Failed::misused(format!("neither HOME nor {VARIABLE} is set")))
    }

    /// Empty if there is no file.
    pub(crate) fn read(&self) -> Done<List> {
        let Some(path) = self.existing() else { return Ok(List::default()) };
        List::read(path).map_err(|why| {
            Failed::misused(format!("{}: {why}", path.display()))
                .next("correct the file; with --endpoints it is not read")
        })
    }

    /// Changes the file atomically. Other commands that change it wait.
    pub(crate) fn change(&self, edit: impl FnOnce(&mut List) -> Done) -> Done {
        let path = self.path()?;
        let folder = path.parent().unwrap_or(path);
        let failed = |error: io::Error| {
            Failed::new(format!("not done: {} cannot be written: {error}", path.display()))
        };
        DirBuilder::new().recursive(true).mode(0o700).create(folder).map_err(failed)?;
        let lock = File::open(folder).map_err(failed)?;
        lock.lock().map_err(failed)?;
        let before = self.read()?;
        let mut after = before.clone();
        edit(&mut after)?;
        if after == before {
            return Ok(());
        }
        let old = self.existing().map(fs::read).transpose().map_err(failed)?.unwrap_or_default();
        let is_right = |text: &String| List::parse(text.as_bytes(), folder).is_ok_and(|list| list == after);
        let is_edited = !old.is_empty() && old != before.text().as_bytes();
        let patched = is_edited.then(|| patched(&old, &before, &after)).filter(is_right);
        if is_edited && patched.is_none() {
            let copy = path.with_added_extension("old");
            replace(&copy, &old).map_err(failed)?;
            output::eprint_text(&format!("Note: comments and layout are kept only in {}\n", copy.display()));
        }
        let text = patched.or_else(|| Some(after.text()).filter(is_right));
        let text =
            text.ok_or_else(|| Failed::new("not done: the file would not be read back as it was meant"))?;
        // The file may be a link into a repository of dotfiles.
        replace(&fs::canonicalize(path).unwrap_or_else(|_| path.to_owned()), text.as_bytes()).map_err(failed)
    }
}

/// The user's own text with another `current`, and with the new entries. The caller checks the result.
fn patched(old: &[u8], before: &List, after: &List) -> String {
    let old = String::from_utf8_lossy(&usertext::encoding::to_utf8(old)).into_owned();
    let mut text = String::new();
    for line in old.lines().filter(|line| !line.starts_with("current:")) {
        text.extend(line.starts_with("clusters:").then(|| after.current_line()));
        text.extend([line, "\n"]);
    }
    let indent =
        old.lines().find_map(|line| line.split_once("- ").filter(|(head, _)| head.trim().is_empty()));
    let added: String = after.entries.iter().skip(before.entries.len()).map(Entry::text).collect();
    text.extend(added.lines().flat_map(|line| [indent.map_or("", |(head, _)| head), line, "\n"]));
    text
}

fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let new = path.with_added_extension(std::process::id().to_string());
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&new)?;
    let written =
        file.write_all(content).and_then(|()| file.sync_all()).and_then(|()| fs::rename(&new, path));
    written.inspect_err(|_| drop(fs::remove_file(&new)))
}

/// The context with this name.
pub(crate) fn named<'a>(list: &'a List, name: &str) -> Done<&'a Entry> {
    list.find(name).ok_or_else(|| {
        let names: Vec<&str> = list.entries.iter().map(|entry| entry.name.as_str()).collect();
        let next = match names.len() {
            0 => mainstay!("context add NAME --endpoints HOST").into(),
            1..=10 => advice!("one of {}", names.join(", ")),
            _ => mainstay!("context list").into(),
        };
        Failed::misused(format!("there is no context {name:?}")).next(next)
    })
}
