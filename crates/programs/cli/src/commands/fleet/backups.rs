//! Inspects the backups of a cluster: a Mainstay backup, or a directory with snapshot files.

use std::{
    fs::{self, File},
    io::{self, Read},
    path::Path,
    sync::{Arc, Mutex},
    time::{Duration, SystemTime},
};

use backup::{Coverage, Depth, Inspector, Target};
use tokio::{task::spawn_blocking, time::timeout};

/// Timeout for an inspection.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The first bytes of compressed or encrypted files, which may hold a snapshot: gzip, zstd, xz, bzip2, zip, age, openssl and
/// armoured age or OpenPGP.
const PACKED: [&[u8]; 9] = [
    b"\x1f\x8b",
    b"\x28\xb5\x2f\xfd",
    b"\xfd7zXZ\0",
    b"BZh",
    b"PK\x03\x04",
    b"age-encryption.org",
    b"Salted__",
    b"-----BEGIN AGE",
    b"-----BEGIN PGP MESSAGE",
];
/// Offsets in the first page of a database (docs/format/bolt.md).
const MAGIC_AT: usize = 16;
const PAGE_SIZE_AT: usize = 24;
const PAGES_AT: usize = 56;
const MAGIC: u32 = 0xED0C_DAED;
/// The position and the text of the signature of a tar archive.
const TAR: (usize, &[u8]) = (257, b"ustar");

/// Where the backups of a cluster are.
#[derive(Clone, Debug)]
pub(super) struct Backups {
    target: Target,
    /// Caches its results, so that each refresh of the page reads only new objects.
    inspector: Arc<Mutex<Inspector>>,
}

/// The result of an inspection.
pub(super) enum Found {
    /// A Mainstay backup, or a bucket.
    Backup(Box<Coverage>),
    /// A directory without a Mainstay backup, and when its newest snapshot file was written.
    Snapshots(io::Result<Option<SystemTime>>),
}

impl Backups {
    /// `full_age_max` is the maximum age of the newest full backup, if there are only full backups.
    pub(super) fn new(target: Target, full_age_max: Option<Duration>) -> Backups {
        let millis = full_age_max.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
        Backups { inspector: Arc::new(Mutex::new(Inspector::new(&target).allowing(millis))), target }
    }

    pub(super) async fn look(&self) -> Found {
        let backups = self.clone();
        in_time(TIMEOUT, move || backups.read()).await.unwrap_or_else(|error| Found::Snapshots(Err(error)))
    }

    fn read(&self) -> io::Result<Found> {
        // If the last inspection still hangs, starting another would only block one more thread.
        let mut inspector = self.inspector.try_lock().map_err(|_| io::ErrorKind::TimedOut)?;
        let found = inspector.answer(Depth::Newest, None, backup::clock());
        let is_ours = found.archive.as_ref().is_none_or(backup::Archive::has_objects);
        Ok(match self.target.directory() {
            Some(directory) if !is_ours => Found::Snapshots(newest(directory, true)),
            _ => Found::Backup(Box::new(found.coverage)),
        })
    }
}

/// Reads files on a dedicated thread. A network file system may never answer, and the other clusters must not
/// wait for it.
async fn in_time<T: Send + 'static>(
    time_limit: Duration,
    read: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    match timeout(time_limit, spawn_blocking(read)).await {
        Ok(done) => done.map_err(io::Error::other)?,
        Err(_) => Err(io::ErrorKind::TimedOut.into()),
    }
}

/// The modification time of the newest snapshot in a directory. If `descends` is set, its direct subdirectories are
/// searched too.
fn newest(directory: &Path, descends: bool) -> io::Result<Option<SystemTime>> {
    let mut found = None;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let path = entry.path();
        // Tools give such names to files that they are still writing.
        let is_unfinished = entry.file_name().as_encoded_bytes().starts_with(b".")
            || path.extension().is_some_and(|end| end == "part" || end == "tmp");
        let written = fs::metadata(&path).and_then(|about| {
            let time = about.modified()?;
            if about.is_dir() && descends && !is_unfinished && entry.file_name() != "lost+found" {
                return newest(&path, false);
            }
            let counts =
                about.is_file() && !is_unfinished && Some(time) > found && is_snapshot(&path, about.len())?;
            Ok(counts.then_some(time))
        });
        match written {
            // Old backups may be deleted at any time.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            written => found = found.max(written?),
        }
    }
    Ok(found)
}

/// Whether a file may be a snapshot: it is compressed, encrypted or archived, or it begins like a database and is at
/// least as long as its first page says.
fn is_snapshot(path: &Path, bytes: u64) -> io::Result<bool> {
    let mut head = Vec::new();
    File::open(path)?.take(512).read_to_end(&mut head)?;
    let is_tar = head.get(TAR.0..).is_some_and(|rest| rest.starts_with(TAR.1));
    // Binary OpenPGP files have no magic number.
    let is_pgp = path.extension().is_some_and(|end| end == "gpg") && !head.is_empty();
    let word = |at: usize| Some(u32::from_le_bytes(*head.get(at..)?.first_chunk()?));
    let size = word(PAGE_SIZE_AT).zip(word(PAGES_AT)).map(|(page, pages)| u64::from(page) * u64::from(pages));
    let is_database = word(MAGIC_AT) == Some(MAGIC) && size.is_some_and(|size| size <= bytes);
    Ok(is_database || is_tar || is_pgp || PACKED.iter().any(|beginning| head.starts_with(beginning)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a test that cannot go on should panic")]

    use super::*;

    #[test]
    fn a_folder_that_does_not_answer_is_not_waited_for() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let (answers, answer) = std::sync::mpsc::channel::<()>();
        let read = move || answer.recv().map_err(io::Error::other);
        let refused = runtime.block_on(in_time(Duration::from_millis(1), read)).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::TimedOut);
        drop(answers);
        assert_eq!(runtime.block_on(in_time(TIMEOUT, || Ok(7))).unwrap(), 7);
    }

    #[test]
    fn only_whole_snapshots_count_and_may_be_in_a_directory_of_their_own() {
        let dir = tempfile::tempdir().unwrap();
        let monday = dir.path().join("monday");
        fs::create_dir(&monday).unwrap();
        assert_eq!(newest(dir.path(), true).unwrap(), None, "an empty directory is no backup");
        let mut database = vec![0; 4 * 4096];
        for (at, number) in [(MAGIC_AT, MAGIC), (PAGE_SIZE_AT, 4096), (PAGES_AT, 4)] {
            database[at..at + 4].copy_from_slice(&number.to_le_bytes());
        }
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        for (name, bytes, seconds, counted) in [
            ("README", &b"the backups of the shop"[..], 1, None),
            ("old.db.gz", b"\x1f\x8b...", 2, Some(2)),
            ("monday/snapshot.db", &database, 3, Some(3)),
            ("empty.db", b"", 4, Some(3)),
            ("cut.db", &database[..5000], 5, Some(3)),
            ("new.db.part", &database, 6, Some(3)),
        ] {
            fs::write(dir.path().join(name), bytes).unwrap();
            File::options()
                .write(true)
                .open(dir.path().join(name))
                .unwrap()
                .set_modified(at(seconds))
                .unwrap();
            assert_eq!(newest(dir.path(), true).unwrap(), counted.map(at), "{name}");
        }
    }
}
