//! `snapshot`: saves the database of a member to a file.

use std::{
    fs::{self, File, OpenOptions},
    io::Write,
    os::{
        fd::AsFd,
        unix::fs::{MetadataExt, OpenOptionsExt},
    },
    path::{Path, PathBuf},
    time::Instant,
};

use client::Client;
use cmdline::words::{to_bytes, to_os};
use telemetry::{log, log::size};

use crate::{
    connect::{Reach, explain_waiting, open, start_log},
    context::Context,
    fail::{BAD_ARGS, Done, Failed, INTERRUPTED, raw_text},
    flag,
    output::{eprint_text, say},
    text::took,
};

/// A snapshot consists of pages followed by a checksum. The pages' total size is a multiple of this value.
const SECTOR_BYTES: u64 = 512;
const CHECKSUM_BYTES: u64 = 32;

/// The destination of the client snapshot.
enum Destination {
    /// A regular file. It gets its final name when it is complete.
    File {
        /// The final name, with links resolved.
        path: PathBuf,
        /// The temporary name.
        part: PathBuf,
    },
    /// A pipe or a device, which is written directly.
    Through(PathBuf),
}

/// Maximum number of symbolic links that are followed.
const LINKS_MAX: usize = 40;

impl Destination {
    fn of(path: &str) -> Destination {
        let mut path = PathBuf::from(to_os(path));
        let special = fs::metadata(&path).is_ok_and(|there| !there.is_file() && !there.is_dir());
        // Names of open file descriptors, which may refer to a regular file.
        let open =
            ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"].iter().any(|open| path.starts_with(open));
        if special || open {
            return Destination::Through(path);
        }
        for _ in 0..LINKS_MAX {
            let Some(next) = fs::read_link(&path).ok().filter(|_| may_follow(&path)) else { break };
            path = path.parent().unwrap_or(Path::new("")).join(next);
        }
        let mut part = path.clone().into_os_string();
        part.push(".part");
        Destination::File { path, part: part.into() }
    }
}

/// Whether a symbolic link can be trusted. In a directory like /tmp, another user may have created it. The
/// kernel refuses to follow such links as well (`protected_symlinks`). If the link is not trusted, the
/// snapshot replaces it.
fn may_follow(link: &Path) -> bool {
    let (Ok(link), Ok(folder)) = (link.symlink_metadata(), folder_of(link).metadata()) else { return false };
    is_trusted(link.uid(), folder.uid(), folder.mode(), rustix::process::geteuid().as_raw())
}

fn is_trusted(owner: u32, folder_owner: u32, folder_mode: u32, user: u32) -> bool {
    /// The sticky bit, and write permission for all users.
    const SHARED: u32 = 0o1002;
    folder_mode & SHARED != SHARED || owner == user || owner == folder_owner
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

pub(crate) async fn save(mut context: Context) -> Done {
    let path = context.one("snapshot save expects one argument <filename>")?.to_owned();
    let destination = Destination::of(&path);
    let reach = context.reach().await?;
    start_log();
    let limit = context.flags.changed(flag::COMMAND_TIMEOUT).then(|| context.command_timeout());
    let saving = save_to(&reach, &destination);
    let saved = match limit {
        None => saving.await,
        Some(limit) => match tokio::time::timeout(limit, saving).await {
            Ok(saved) => saved,
            Err(_) => Err(Failed::error("context deadline exceeded")),
        },
    };
    if let Destination::File { part, .. } = &destination {
        // This fails if the file already has its final name.
        let _ = fs::remove_file(part);
    }
    let version = saved.map_err(|failed| match failed.code {
        BAD_ARGS => failed,
        _ => failed.with_code(INTERRUPTED),
    })?;
    let mut text = format!("Snapshot saved at {path}\n");
    if !version.is_empty() {
        text.push_str(&format!("Server version {version}\n"));
    }
    match destination {
        Destination::File { .. } => say(to_bytes(&text)),
        // The snapshot may have been written to standard output, so nothing else is printed there.
        Destination::Through(_) => {
            eprint_text(&text);
            Ok(())
        }
    }
}

/// The warning that etcdctl has printed since version 3.5.
fn deprecated(command: &str) {
    eprint_text(&format!("Deprecated: Use `etcdutl snapshot {command}` instead.\n\n"));
}

pub(crate) async fn status(context: Context) -> Done {
    deprecated("status");
    let lock_timeout = Some(std::time::Duration::from_secs(10));
    let text = snapshot_commands::snapshot_status(
        context.flags.get(flag::WRITE_OUT),
        lock_timeout,
        None,
        &context.args,
    )
    .map_err(failed)?;
    say(text)
}

pub(crate) async fn restore(context: Context) -> Done {
    deprecated("restore");
    snapshot_commands::snapshot_restore(&context.flags, &context.args).map_err(failed)
}

fn failed(failure: snapshots::Failure) -> Failed {
    Failed::new(failure.code as u8, failure)
}

async fn save_to(reach: &Reach, destination: &Destination) -> Result<String, Failed> {
    let endpoints = &reach.settings.endpoints;
    let [endpoint] = endpoints.as_slice() else {
        let given = endpoints.join(" ");
        let text = format!("snapshot must be requested to one selected node, not multiple [{given}]");
        return Err(Failed::error(text));
    };
    let client = open(&reach.settings).await?;
    explain_waiting(&client);
    let (shown, opened) = match destination {
        Destination::File { part, .. } => {
            let mut options = OpenOptions::new();
            (part.display(), options.write(true).create(true).truncate(true).mode(0o600).open(part))
        }
        Destination::Through(path) => (path.display(), open_through(path)),
    };
    let mut file = opened.map_err(|error| {
        Failed::error(format!("could not open {shown} (open {shown}: {})", reason(&error)))
    })?;
    if let Destination::File { .. } = destination {
        log!(Info, "created temporary db file", "path" => shown.to_string());
    }
    let start = Instant::now();
    log!(Info, "fetching snapshot", "endpoint" => endpoint.clone());
    let (bytes, version) = fetch(&client, &mut file).await?;
    if bytes % SECTOR_BYTES != CHECKSUM_BYTES {
        return Err(Failed::error(format!("sha256 checksum not found [bytes: {bytes}]")));
    }
    if let Destination::File { .. } = destination {
        file.sync_all().map_err(|error| Failed::error(format!("could not fsync snapshot: {error}")))?;
    }
    log!(Info, "fetched snapshot", "endpoint" => endpoint.clone(), "size" => size(bytes),
        "took" => took(start), "etcd-version" => version.clone());
    if let Destination::File { path, part } = destination {
        fs::rename(part, path).and_then(|()| sync_parent(path)).map_err(|error| {
            let reason = if path.is_dir() { "file exists".to_owned() } else { reason(&error) };
            let part = part.display();
            let path = path.display();
            Failed::error(format!("could not rename {part} to {path} (rename {part} {path}: {reason})"))
        })?;
        log!(Info, "saved", "path" => path.display().to_string());
    }
    Ok(version)
}

/// Opens an existing file without truncating it. `/dev/stdout` may be a file that other programs also write
/// to.
fn open_through(path: &Path) -> std::io::Result<File> {
    let number = ["/dev/fd", "/proc/self/fd"].iter().find_map(|folder| path.strip_prefix(folder).ok());
    let number = number.and_then(Path::to_str);
    // Reuse the existing descriptors instead of reopening the file, so that later writes are appended after the
    // snapshot.
    if path == Path::new("/dev/stdout") || number == Some("1") {
        return Ok(std::io::stdout().as_fd().try_clone_to_owned()?.into());
    }
    if path == Path::new("/dev/stderr") || number == Some("2") {
        return Ok(std::io::stderr().as_fd().try_clone_to_owned()?.into());
    }
    OpenOptions::new().append(true).open(path)
}

/// Writes a member's database to the file, and returns its size and the version that wrote it.
async fn fetch(client: &Client, file: &mut File) -> Result<(u64, String), Failed> {
    let raw = |error: client::Error| Failed::error(raw_text(&error));
    let mut pieces = client.snapshot().await.map_err(raw)?;
    let mut bytes = 0;
    let mut version = String::new();
    loop {
        let piece = match pieces.next().await {
            Ok(Some(piece)) => piece,
            Ok(None) => return Ok((bytes, version)),
            Err(error) if bytes == 0 => return Err(raw(error)),
            Err(error) => {
                return Err(Failed::error(format!("could not write snapshot: {}", raw_text(&error))));
            }
        };
        if bytes == 0 {
            version = piece.version;
        }
        file.write_all(&piece.blob)
            .map_err(|error| Failed::error(format!("could not write snapshot: {error}")))?;
        bytes += piece.blob.len() as u64;
    }
}

/// Syncs the parent directory to make the new name durable.
fn sync_parent(path: &Path) -> std::io::Result<()> {
    File::open(folder_of(path))?.sync_all()
}

fn reason(error: &std::io::Error) -> String {
    match error.kind() {
        std::io::ErrorKind::NotFound => "no such file or directory".to_owned(),
        std::io::ErrorKind::PermissionDenied => "permission denied".to_owned(),
        std::io::ErrorKind::IsADirectory => "is a directory".to_owned(),
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_of_other_users_in_shared_folders_are_not_followed() {
        let root = 0;
        let me = 1000;
        let other = 1001;
        assert!(!is_trusted(other, root, 0o41777, me));
        for (owner, folder_owner, mode) in [(me, root, 0o41777), (root, root, 0o41777), (other, me, 0o40755)]
        {
            assert!(is_trusted(owner, folder_owner, mode, me), "{owner} {folder_owner} {mode:o}");
        }
    }

    #[test]
    fn open_files_are_not_truncated() {
        use std::os::fd::AsRawFd;

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        fs::write(&path, "before ").unwrap();
        let held = OpenOptions::new().append(true).open(&path).unwrap();
        for (folder, text) in [("/dev/fd", "one "), ("/proc/self/fd", "two")] {
            let name = format!("{folder}/{}", held.as_raw_fd());
            let Destination::Through(name) = Destination::of(&name) else { panic!("{name} is open") };
            open_through(&name).unwrap().write_all(text.as_bytes()).unwrap();
        }
        assert_eq!(fs::read_to_string(&path).unwrap(), "before one two");
    }

    #[test]
    fn links_are_followed_and_devices_written_through() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("db");
        let link = dir.path().join("latest");
        std::os::unix::fs::symlink("db", &link).unwrap();
        for exists in [false, true] {
            let Destination::File { path, part } = Destination::of(link.to_str().unwrap()) else {
                panic!("not a file")
            };
            assert_eq!((path, part), (file.clone(), dir.path().join("db.part")), "{exists}");
            fs::write(&file, "").unwrap();
        }
        let socket = dir.path().join("socket");
        let _listener = std::os::unix::net::UnixListener::bind(&socket).unwrap();
        for through in [Path::new("/dev/stdout"), &socket] {
            assert!(
                matches!(Destination::of(through.to_str().unwrap()), Destination::Through(_)),
                "{}",
                through.display()
            );
        }
    }
}
