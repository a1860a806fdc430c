//! A kubeconfig on disk: what counts as one, its lock, and its replacement.

use std::{
    fs::{self, OpenOptions, Permissions},
    io::{self, ErrorKind, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown},
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use kube_json::{Value, json};
use kube_model::yaml;

use super::{CURRENT, LISTS};
use crate::files::{self, FileError};

/// The widest mode of a file with the administrator's key.
const SECRET: u32 = 0o600;
const FILE_BYTES_MAX: u64 = 16 << 20;
/// Maximum number of symbolic links in a row, as in Linux.
const LINKS_MAX: usize = 40;
const LOCK_TIMEOUT: Duration = Duration::from_secs(20);
const LOCK_PAUSE: Duration = Duration::from_millis(10);
/// Programs hold the lock for milliseconds. One of this age was left by a crash, which must not keep a server down.
const LOCK_AGE_MAX: Duration = Duration::from_secs(60);
/// The fields by which a file without a `kind` is recognized.
const FIELDS: [&str; 7] =
    ["apiVersion", "clusters", "contexts", CURRENT, "extensions", "preferences", "users"];

/// The syntax of a file, which it keeps.
#[derive(Clone, Copy)]
pub(super) enum Syntax {
    Yaml,
    Json,
}

/// Reads a kubeconfig. A missing or empty file has no entries.
pub(super) fn read(path: &Path) -> Result<(Value, Syntax), FileError> {
    let refused = |why: &str| {
        let what =
            format!("it cannot be used as a kubeconfig, and was left as it is: {why}. Name another file");
        FileError::new(path, what)
    };
    match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok((json!({}), Syntax::Yaml)),
        Err(error) => return Err(FileError::new(path, error)),
        Ok(found) if !found.is_file() => return Err(refused("it is not a regular file")),
        Ok(found) if found.len() > FILE_BYTES_MAX => return Err(refused("it is too large")),
        Ok(_) => {}
    }
    let text = files::text(path)?;
    let config = match documents(&text) {
        0 => json!({}),
        1 => yaml::read(text.as_bytes()).map_err(|why| refused(&why))?,
        _ => return Err(refused("it has a second document, which kubectl would not read")),
    };
    check(&config).map_err(|why| refused(&why))?;
    Ok((config, if text.trim_start().starts_with('{') { Syntax::Json } else { Syntax::Yaml }))
}

/// The number of documents that have content. In YAML, a marker at the start of a line is never part of a value.
fn documents(text: &str) -> usize {
    let mut count = 0;
    let mut is_counted = false;
    for mut line in text.lines() {
        let rest = line.strip_prefix("---").or_else(|| line.strip_prefix("..."));
        if let Some(rest) = rest.filter(|rest| rest.is_empty() || rest.starts_with([' ', '\t'])) {
            is_counted = false;
            line = rest;
        }
        if !is_counted && !line.trim().is_empty() && !line.trim_start().starts_with(['#', '%']) {
            is_counted = true;
            count += 1;
        }
    }
    count
}

fn check(config: &Value) -> Result<(), String> {
    let fields = config.as_object().ok_or("it is not a map")?;
    if config["kind"].is_null() {
        if let Some(name) = fields.keys().find(|name| !FIELDS.contains(&name.as_str())) {
            return Err(format!("it has no kind, and the field {:?}", name.as_str()));
        }
    } else if config["kind"] != "Config" {
        return Err(format!("its kind is {}", config["kind"]));
    }
    if !config["apiVersion"].is_null() && config["apiVersion"] != "v1" {
        return Err(format!("its apiVersion is {}", config["apiVersion"]));
    }
    let is_named = |item: &Value| item["name"].is_string();
    let is_valid =
        |list: &Value| list.is_null() || list.as_array().is_some_and(|all| all.iter().all(is_named));
    match LISTS.iter().find(|list| !is_valid(&config[**list])) {
        Some(list) => Err(format!("`{list}` is not a list of entries with names")),
        None => Ok(()),
    }
}

/// A kubeconfig that neither kubectl nor another server changes until this is dropped.
pub(super) struct Locked {
    /// The file itself, not a link to it.
    path: PathBuf,
    locks: Vec<PathBuf>,
}

impl Locked {
    pub(super) fn open(given: &Path) -> Result<Locked, FileError> {
        let failed = |error: io::Error| FileError::new(given, error);
        let mut locked = Locked { path: follow(given).map_err(failed)?, locks: Vec::new() };
        if let Some(dir) = locked.path.parent().filter(|dir| !dir.as_os_str().is_empty()) {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(failed)?;
        }
        // kubectl locks the name that it was given, which may be either.
        let mut names = vec![with_suffix(&locked.path, ".lock"), with_suffix(given, ".lock")];
        names.dedup();
        for name in names {
            lock(&name).map_err(|error| FileError::new(&name, error))?;
            locked.locks.push(name);
        }
        Ok(locked)
    }

    /// Replaces the file atomically. It keeps its owner, and only the owner may read it.
    pub(super) fn replace(&self, text: &str) -> Result<(), FileError> {
        let part = with_suffix(&self.path, ".mainstay-part");
        let written = || {
            // It may be left from a crash.
            let _ = fs::remove_file(&part);
            let mut file = OpenOptions::new().write(true).create_new(true).mode(SECRET).open(&part)?;
            if let Ok(old) = fs::metadata(&self.path) {
                if old.uid() != file.metadata()?.uid() {
                    fchown(&file, Some(old.uid()), None)?;
                }
                // Only members may give a file to a group, and the group has no rights to this one.
                let _ = fchown(&file, None, Some(old.gid()));
                file.set_permissions(Permissions::from_mode(old.mode() & SECRET))?;
            }
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&part, &self.path)
        };
        written().map_err(|error| {
            let _ = fs::remove_file(&part);
            FileError::new(&self.path, error)
        })
    }
}

impl Drop for Locked {
    fn drop(&mut self) {
        for lock in &self.locks {
            // The next writer names a lock that is left.
            let _ = fs::remove_file(lock);
        }
    }
}

/// Follows symbolic links, also to a file that does not exist yet.
fn follow(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_owned();
    for _ in 0..LINKS_MAX {
        let Ok(target) = fs::read_link(&path) else { return Ok(path) };
        path.pop();
        path.push(target);
    }
    Err(io::Error::other("too many levels of symbolic links"))
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Takes a lock as kubectl does: by creating an empty file that does not exist.
fn lock(path: &Path) -> io::Result<()> {
    let begun = Instant::now();
    while begun.elapsed() < LOCK_TIMEOUT {
        match OpenOptions::new().write(true).create_new(true).mode(SECRET).open(path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            created => return created.map(drop),
        }
        let found = fs::symlink_metadata(path).ok().filter(|found| found.len() == 0);
        let age = found.and_then(|found| found.modified().ok()?.elapsed().ok());
        if age.is_none_or(|age| age < LOCK_AGE_MAX) || fs::remove_file(path).is_err() {
            thread::sleep(LOCK_PAUSE);
        }
    }
    Err(io::Error::other("another program has locked the kubeconfig; remove this file if none is writing it"))
}
