//! Where a backup is kept: a directory or a bucket.

#[cfg(feature = "object-stores")]
mod bucket;
mod directory;
pub(crate) mod errors;
pub(crate) mod packing;
mod scratch;
mod sharing;
mod spelling;

use std::{
    fmt, fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering},
        mpsc,
    },
    thread,
    time::Duration,
};

use directory::Directory;
pub use packing::Packing;
use scratch::Scratch;
use snapshots::{LocalFile, Stream};

use crate::{
    decide::{
        catalogue::View,
        names::{Form, Name},
        obstacle::{Cause, Obstacle, Operation},
        stamp::{Origin, Stamp},
    },
    error::{Error, Result},
};

/// An unfinished file that has not changed for this long was left by a process that was killed.
const LEFT: Duration = Duration::from_secs(3600);

/// Size of the pieces in which files are copied.
const COPY_BYTES: usize = 256 << 10;

/// Whether an unfinished file was abandoned. Files with a time in the future are kept, because the clock may have been set
/// back.
fn is_left(about: &fs::Metadata) -> bool {
    about.modified().ok().and_then(|at| at.elapsed().ok()).is_some_and(|age| age > LEFT)
}

/// Marks the error of a file outside the location, so that the location is not blamed for it.
fn elsewhere(error: io::Error) -> io::Error {
    io::Error::new(error.kind(), error)
}

/// Runs work that may hang on a thread of its own. `None` if it has not ended in time; it then goes on unobserved.
fn in_time<T: Send + 'static>(limit: Duration, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (ends, ended) = mpsc::channel();
    thread::Builder::new().name("backup-path".into()).spawn(move || drop(ends.send(work()))).ok()?;
    ended.recv_timeout(limit).ok()
}

/// An unfinished file. Unless it was stored, it is removed on drop, so that it does not waste space on a full disk.
pub(crate) struct Draft(pub(crate) LocalFile);

impl Drop for Draft {
    fn drop(&mut self) {
        // If the file was stored, it no longer exists.
        let _ = os::removal::remove_in_steps(&self.0.path);
    }
}

/// Changes when a file is written or replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileVersion {
    inode: u64,
    bytes: u64,
    changed: (i64, i64),
}

impl FileVersion {
    pub(crate) fn of(path: &Path) -> Option<FileVersion> {
        let about = path.metadata().ok()?;
        Some(FileVersion {
            inode: about.ino(),
            bytes: about.len(),
            changed: (about.ctime(), about.ctime_nsec()),
        })
    }
}

/// An object in a listing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listed {
    /// Its name in the store.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// A number that changes when the object is written again.
    pub version: u64,
}

/// A store for named objects. All calls block.
///
/// An object exists as a whole or not at all, even if the writer is killed, and survives a power loss. After an error,
/// the call may or may not have taken effect; retrying it is safe.
pub trait Store: Send + Sync {
    /// All objects.
    fn list(&self) -> io::Result<Vec<Listed>>;
    /// Reads a whole object.
    fn read(&self, name: &str) -> io::Result<Vec<u8>>;
    /// Copies an object to a new file.
    fn fetch(&self, name: &str, to: &LocalFile) -> io::Result<()>;
    /// Writes an object. Replaces an existing one.
    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()>;
    /// Writes an object. Fails with `AlreadyExists` if it exists with different contents.
    fn create(&self, name: &str, bytes: &[u8]) -> io::Result<()>;
    /// Moves a file from `draft` into the store, as an object.
    fn take(&self, name: &str, file: &LocalFile) -> io::Result<()>;
    /// Removes an object. Succeeds if it does not exist.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// An unused file that is later passed to `take`. Creates its directory if necessary.
    fn draft(&self) -> io::Result<LocalFile>;
    /// Removes the unfinished files of killed writers.
    fn tidy(&self) -> io::Result<()>;
    /// Lets the other users of a shared store read and replace what this user has stored privately.
    fn share(&self) {}
    /// Whether the last [`Store::share`] has found the objects open to a group that nobody may have chosen. Never blocks.
    fn is_loosely_shared(&self) -> bool {
        false
    }
    /// Milliseconds between two writes of changes. Stores with expensive writes use a longer interval.
    fn pace(&self) -> u64;
    /// The directory in which the objects are files, if there is one.
    fn directory(&self) -> Option<&Path> {
        None
    }
}

/// Where the credentials for an object store may come from, besides environment variables and files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// Whether the metadata service of the cloud instance may be asked.
    pub instance_credentials: bool,
}

/// The key with which a cluster owns a location.
#[derive(Clone)]
pub(crate) struct SeenKey {
    pub(crate) key: String,
    pub(crate) secret: bytes::Bytes,
    pub(crate) cluster: types::ClusterId,
    /// The cluster's revision at that time.
    pub(crate) revision: i64,
}

impl std::fmt::Debug for SeenKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SeenKey").field("key", &self.key).finish_non_exhaustive()
    }
}

/// A location that can store backups.
#[derive(Clone)]
pub struct Target {
    url: String,
    store: Arc<dyn Store>,
    /// Number of running calls.
    calls: Arc<AtomicUsize>,
    packing: Arc<Packing>,
    /// For files that must not be stored in the target.
    scratch: Arc<Scratch>,
    /// The name of the etcd key that makes a cluster the owner. It is cached so that all attempts use the same name.
    pub(crate) claim: Arc<OnceLock<String>>,
    /// The owner's key as this process has last seen it in the cluster.
    pub(crate) seen_key: Arc<std::sync::Mutex<Option<SeenKey>>>,
    /// Which lineages readers of this target work with.
    pub(crate) view: View,
    /// The full backup that this process has just read back from the directory, as it was then.
    pub(crate) read_back: Arc<std::sync::Mutex<Option<FileVersion>>>,
    /// The origin with which new objects are stamped.
    pub(crate) origin: Option<Origin>,
    /// See [`Target::on_side`].
    pub(crate) side: Option<usize>,
    /// What is odd about the spelling of the path.
    slip: Option<String>,
    /// See [`Target::outside_of`].
    data_dir: Option<PathBuf>,
}

/// Why a directory is probably not the location that was meant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Doubt {
    /// The reason, with the likely spelling.
    pub reason: String,
    /// Whether the directory exists, so that an earlier release may have made a backup there.
    pub exists: bool,
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Target").field(&self.url).finish()
    }
}

/// Counts a call while it runs.
struct Call<'a>(&'a AtomicUsize);

impl<'a> Call<'a> {
    fn new(calls: &'a AtomicUsize) -> Call<'a> {
        calls.fetch_add(1, Ordering::Relaxed);
        Call(calls)
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(feature = "object-stores")]
fn open_bucket(scheme: &str, name: &str, access: Access) -> std::result::Result<Target, String> {
    let Some(provider) = bucket::Provider::of(scheme) else {
        return Err(format!(
            "{scheme}:// is not supported; use a directory, such as /var/backups/etcd, s3://BUCKET/FOLDER, \
             az://CONTAINER/FOLDER or gs://BUCKET/FOLDER"
        ));
    };
    let (url, store) = bucket::Bucket::open(provider, name, access)?;
    Ok(Target::new(url, Arc::new(store)))
}

#[cfg(not(feature = "object-stores"))]
fn open_bucket(scheme: &str, _name: &str, _access: Access) -> std::result::Result<Target, String> {
    Err(format!(
        "{scheme}:// is not supported: {}",
        usertext::needs_feature("an object store", "object-stores")
    ))
}

impl Target {
    /// Opens a target from a path, `file://FOLDER`, `s3://BUCKET/FOLDER`, `az://CONTAINER/FOLDER`, or `gs://BUCKET/FOLDER`.
    ///
    /// # Errors
    /// `Misused` for any other URL, and for invalid settings of an object store.
    pub fn open(url: &str) -> Result<Target> {
        Target::open_with(url, Access::default())
    }

    /// Like [`Target::open`], with further sources of credentials.
    ///
    /// # Errors
    /// As [`Target::open`].
    pub fn open_with(url: &str, access: Access) -> Result<Target> {
        // Some tools accept an access key in front of the bucket name. The key must not appear in logs.
        let shown = match (url.split_once("://"), url.rsplit_once('@')) {
            (Some((scheme, _)), Some((_, address))) => format!("{scheme}://...@{address}"),
            _ => url.to_owned(),
        };
        // Azure's URLs may end with a token.
        let shown = match shown.split_once('?') {
            Some((address, _)) if address.contains("://") => format!("{address}?..."),
            _ => shown,
        };
        let misused =
            |reason: &str| Err(Error::Misused(format!("{shown:?} is not a valid backup location: {reason}")));
        let path = match url.split_once("://") {
            None if url.is_empty() => return misused("it is empty"),
            None => url,
            Some(("file", path)) if path.starts_with('/') => path,
            Some(("file", _)) => {
                return misused("the path after file:// must begin with a slash: file:///var/backups/etcd");
            }
            Some((scheme, name)) => {
                return open_bucket(scheme, name, access).or_else(|reason| misused(&reason));
            }
        };
        let slip = spelling::slip(path);
        let path = std::path::absolute(path).map_err(crate::error::file(Path::new(path)))?;
        // Removes a trailing slash: the name of the writers' lock depends on the path.
        let path: PathBuf = path.components().collect();
        Ok(Target {
            slip,
            ..Target::new(format!("file://{}", path.display()), Arc::new(Directory::new(path)))
        })
    }

    /// A target with a custom store.
    #[must_use]
    pub fn new(url: String, store: Arc<dyn Store>) -> Target {
        Target {
            url,
            store,
            calls: Arc::default(),
            packing: Arc::default(),
            scratch: Scratch::new().into(),
            claim: Arc::default(),
            seen_key: Arc::default(),
            view: View::default(),
            read_back: Arc::default(),
            origin: None,
            side: None,
            slip: None,
            data_dir: None,
        }
    }

    /// Restores one history of a lineage that holds several. They are counted from 1.
    #[must_use]
    pub fn on_side(self, side: Option<usize>) -> Target {
        Target { side, ..self }
    }

    /// The same target, whose readers see only the lineages of this cluster.
    #[must_use]
    pub fn of_cluster(&self, cluster: types::ClusterId) -> Target {
        self.viewed(View::Only(cluster))
    }

    /// The same target, whose readers see this lineage, and no unconfirmed cluster besides its own.
    #[must_use]
    pub fn around(&self, lineage: crate::Lineage) -> Target {
        self.viewed(View::Around(lineage))
    }

    pub(crate) fn viewed(&self, view: View) -> Target {
        Target { view, ..self.clone() }
    }

    /// The same target, with a [doubt](Target::doubt) if it is lost together with a member's data directory.
    #[must_use]
    pub fn outside_of(self, data_dir: &Path) -> Target {
        Target { data_dir: Some(data_dir.to_owned()), ..self }
    }

    /// Why this directory is probably not the location that was meant, with the likely spelling. Such a target works,
    /// because earlier releases accepted it, but its verdict is `misplaced`. Callers refuse it if it is new.
    ///
    /// This looks at the directory, so it blocks while a file server is away.
    #[must_use]
    pub fn doubt(&self) -> Option<Doubt> {
        const INSIDE: &str = "it is inside the data directory, and would be lost with it; use a directory on another disk or machine";
        let directory = self.directory()?;
        let is_inside = || self.data_dir.as_ref().is_some_and(|data| spelling::is_inside(directory, data));
        let reason = self.slip.clone().or_else(|| is_inside().then(|| INSIDE.to_owned()))?;
        Some(Doubt { reason, exists: directory.exists() })
    }

    /// Like [`Target::doubt`], but `None` if the directory does not answer within `limit`.
    #[must_use]
    pub fn doubt_within(&self, limit: Duration) -> Option<Doubt> {
        let target = self.clone();
        in_time(limit, move || target.doubt())?
    }

    /// Stands for the target in the names of etcd keys. It must be the same in all releases.
    #[must_use]
    pub fn id(&self) -> String {
        format!("{:08x}", crc32c::crc32c(self.url.as_bytes()))
    }

    /// The public keys that new objects are encrypted to, sorted.
    #[must_use]
    pub fn public_keys(&self) -> Vec<String> {
        self.packing.public_keys()
    }

    /// The name for messages.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// A copy of this target whose calls do not count towards the original's [`Target::is_busy`].
    pub(crate) fn apart(&self) -> Target {
        Target { calls: Arc::default(), ..self.clone() }
    }

    /// The path, if the target is a directory.
    #[must_use]
    pub fn directory(&self) -> Option<&Path> {
        self.store.directory()
    }

    pub(crate) fn stamp(&self, name: &Name) -> Stamp {
        Stamp::new(self.origin, name)
    }

    /// The error for an object that has changed since it was written.
    pub(crate) fn damaged(&self, name: &Name, reason: String) -> Error {
        Error::Object { url: self.url.clone(), name: name.to_string(), reason }
    }

    /// Whether any calls are running, including hung calls.
    pub(crate) fn is_busy(&self) -> bool {
        self.calls.load(Ordering::Relaxed) > 0
    }

    fn call<T>(
        &self,
        operation: Operation,
        what: &str,
        work: impl FnOnce(&dyn Store) -> io::Result<T>,
    ) -> Result<T> {
        let _call = Call::new(&self.calls);
        work(&*self.store).map_err(|error| self.failed(operation, what, &error))
    }

    /// The error for a failed operation of the store.
    pub(crate) fn failed(&self, operation: Operation, what: &str, error: &io::Error) -> Error {
        let url = self.url.clone();
        let action = what.to_owned();
        let mut reason = error.to_string();
        if error.kind() == io::ErrorKind::NotFound {
            return Error::Gone { url, action, reason };
        }
        let Some(directory) = self.directory() else {
            return Error::Target { url, action, reason, obstacle: errors::of_store(operation, error) };
        };
        let obstacle = errors::of_directory(operation, error);
        if obstacle.as_ref().is_some_and(|obstacle| obstacle.cause == Cause::PermissionDenied)
            && let Some(sharing::Sharing { group, .. }) = sharing::Sharing::of(directory)
        {
            let path = usertext::escape::shell_path(directory);
            reason += &format!(
                "; this user must be in the group {group}, and that needs access: chgrp -R {group} {path} && chmod -R g+rwX {path}"
            );
        }
        Error::Target { url, action, reason, obstacle }
    }

    /// The obstacle behind an error of a writer, which also writes its full backups to unfinished files of a directory.
    pub(crate) fn obstacle_to_writing(&self, error: &Error) -> Option<Obstacle> {
        match error {
            Error::File { path, source } if Path::new(path).starts_with(self.directory()?) => {
                errors::of_directory(Operation::Write, source)
            }
            other => other.obstacle().cloned(),
        }
    }

    pub(crate) fn list(&self) -> Result<Vec<Listed>> {
        self.call(Operation::List, "it cannot be listed", |store| store.list())
    }

    pub(crate) fn read(&self, name: &str) -> Result<Vec<u8>> {
        self.call(Operation::Read, &format!("{name} cannot be read"), |store| store.read(name))
    }

    /// Opens an object for reading. A remote object is first copied to a temporary file.
    pub(crate) fn open_object(&self, name: &str) -> Result<Stream> {
        let action = format!("{name} cannot be read");
        if let Some(directory) = self.directory() {
            return self.call(Operation::Read, &action, |_| {
                LocalFile::clear(directory.join(name)).in_background().open()
            });
        }
        let copy = self.scratch()?;
        self.fetch(name, &copy.0)?;
        copy.0.open().map_err(crate::error::file(&copy.0.path))
    }

    pub(crate) fn fetch(&self, name: &str, to: &LocalFile) -> Result<()> {
        let action = format!("{name} cannot be copied to {}", to.path.display());
        self.call(Operation::Read, &action, |store| store.fetch(name, to))
    }

    pub(crate) fn write(&self, name: &str, bytes: &[u8]) -> Result<()> {
        self.call(Operation::Write, &format!("{name} cannot be written"), |store| store.write(name, bytes))
    }

    /// Returns whether the object now exists with these contents.
    pub(crate) fn create(&self, name: &str, bytes: &[u8]) -> Result<bool> {
        self.call(Operation::Write, &format!("{name} cannot be written"), |store| {
            match store.create(name, bytes) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
                done => done.map(|()| true),
            }
        })
    }

    pub(crate) fn take(&self, name: &str, file: &LocalFile) -> Result<()> {
        self.call(Operation::Write, &format!("{name} cannot be written"), |store| store.take(name, file))
    }

    pub(crate) fn remove(&self, name: &str) -> Result<()> {
        self.call(Operation::Remove, &format!("{name} cannot be removed"), |store| store.remove(name))
    }

    pub(crate) fn draft(&self) -> Result<Draft> {
        self.call(Operation::Write, "cannot create a temporary file", |store| {
            store.draft().map(|file| Draft(file.in_background()))
        })
    }

    /// Like [`Target::draft`], but for the plaintext snapshot. If `form` is encrypted, the file is kept outside the
    /// target.
    pub(crate) fn plain_draft(&self, form: Form) -> Result<Draft> {
        if form.age { self.scratch() } else { self.draft() }
    }

    /// An unused, encrypted file outside the target, which may be read-only.
    pub(crate) fn scratch(&self) -> Result<Draft> {
        self.call(Operation::Write, "cannot create a temporary file", |_| {
            self.scratch.draft().map(|file| Draft(file.in_background()))
        })
    }

    pub(crate) fn tidy(&self) -> Result<()> {
        self.call(Operation::Remove, "unfinished files cannot be removed", |store| {
            if self.form().age {
                scratch::sweep().map_err(elsewhere)?;
            }
            store.tidy()
        })
    }

    /// Whether a group that nobody may have chosen can read the backup, as far as a running backup has seen. Never blocks.
    #[must_use]
    pub fn is_loosely_shared(&self) -> bool {
        self.store.is_loosely_shared()
    }

    /// See [`Store::share`].
    pub(crate) fn share(&self) {
        self.store.share();
    }

    pub(crate) fn pace(&self) -> u64 {
        self.store.pace()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encrypted_targets_contain_no_plain_drafts() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::open(dir.path().to_str().unwrap()).unwrap();
        let is_there = |age| {
            let draft = target.plain_draft(Form { gzip: false, age }).unwrap();
            draft.0.path.starts_with(dir.path())
        };
        assert!(is_there(false) && !is_there(true));
    }

    #[test]
    fn a_folder_has_one_name() {
        for text in ["/a/b", "/a/b/", "/a//b", "file:///a/b/"] {
            assert_eq!(Target::open(text).unwrap().url(), "file:///a/b", "{text}");
        }
        assert!(Target::open("ftp://a/b").unwrap_err().to_string().contains("not supported"));
        for text in ["az://c/a?sig=secret", "https://a.example/c?sig=secret"] {
            assert!(!Target::open(text).unwrap_err().to_string().contains("secret"));
        }
        assert!(Target::open("s3://").unwrap_err().to_string().contains("s3://BUCKET/FOLDER"));
        for text in ["s3://me:secret@b/a", "s3://me:secret/x@b/a", "https://me:secret@b/a"] {
            let error = Target::open(text).unwrap_err().to_string();
            assert!(error.contains("...@b/a") && !error.contains("secret"), "{error}");
        }
    }
}
