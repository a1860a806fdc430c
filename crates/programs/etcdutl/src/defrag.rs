//! `defrag`: rewrites a database file to reclaim free space.
//!
//! The rows are written to a new file, which then replaces the old file. If the process dies at any point, one of
//! the two files is complete.

use std::{
    fs, io,
    os::unix::fs::{MetadataExt, fchown},
    path::Path,
    sync::Arc,
    time::Instant,
};

use bolt::{BoltError, Db, Element, Options};
use golang::path_error;
use rustix::fs::{Mode, OFlags};
use snapshots::{
    Failure, Key, LocalFile,
    dbfile::{self, For, LockTimeout, text_of},
    logs::Log,
    progress::Progress,
};
use vfs::Disk;

/// Servers remove files with this name when they start.
const BUILDING: &str = "tmp.defrag.db";
/// Bytes of rows written per commit.
const COMMIT_BYTES: u64 = 16 << 20;

/// Defragments the database of a data directory that is not in use.
///
/// # Errors
/// With etcdutl's message. The file is then unchanged.
pub(crate) fn defrag(
    data_dir: &str,
    lock_timeout: LockTimeout,
    key: Key<'_>,
    log: Log,
) -> Result<(), Failure> {
    let path = dbfile::db_path(data_dir);
    let done = dbfile::check_there(&path)
        .and_then(|()| crate::data_dir::for_writing(&crate::data_dir::member(data_dir.as_ref(), None), key))
        .and_then(|disk| replace(disk, &path, lock_timeout, log));
    done.map_err(|error| Failure::new(format!("Failed to defragment etcd data[{data_dir}] ({error})")))
}

fn replace(disk: Arc<dyn Disk>, path: &Path, lock_timeout: LockTimeout, log: Log) -> Result<(), Failure> {
    let begun = Instant::now();
    let failed = |e: BoltError| Failure::new(text_of(&e));
    let old = dbfile::open(&LocalFile::on(Arc::clone(&disk), path), For::Writing, lock_timeout)?;
    let size = old.size();
    let in_use = old.size_in_use();
    log_begin(path, size, in_use, log);
    let dir = path.parent().unwrap_or(Path::new("."));
    let building = dir.join(BUILDING);
    let gone = |e: io::Error| Failure::new(path_error("remove", &building, &e));
    if disk.exists(&building).map_err(gone)? {
        disk.remove_file(&building).map_err(gone)?;
    }
    let page_size = old.snapshot().page_size() as usize;
    let built = fill(&disk, &old, &building, page_size);
    let (new_size, new_in_use) = match built {
        Ok(sizes) => sizes,
        Err(error) => {
            // The incomplete file is useless. The first error is more important than an error here.
            let _ = disk.remove_file(&building);
            return Err(failed(error));
        }
    };
    // Only root can change the owner. Other users can only defragment their own files, so the error is ignored.
    let _ = keep_owner(path, &building);
    forget_sums(&*disk, path)?;
    let renamed = disk.rename(&building, path).and_then(|()| disk.sync_dir(dir));
    renamed.map_err(|e| Failure::new(path_error("rename", path, &e)))?;
    drop(old);
    let diff = |new: u64, old: u64| i128::from(new) - i128::from(old);
    // Files are shorter than 2^63 bytes.
    let number = |value: i128| serde_json::Value::from(value as i64);
    log.info(
        "finished defragmenting directory",
        &[
            ("path", path.display().to_string().into()),
            ("current-db-size-bytes-diff", number(diff(new_size, size))),
            ("current-db-size-bytes", new_size.into()),
            ("current-db-size", telemetry::log::size(new_size).into()),
            ("current-db-size-in-use-bytes-diff", number(diff(new_in_use, in_use))),
            ("current-db-size-in-use-bytes", new_in_use.into()),
            ("current-db-size-in-use", telemetry::log::size(new_in_use).into()),
            ("took", telemetry::log::duration(begun.elapsed()).into()),
        ],
    );
    Ok(())
}

fn log_begin(path: &Path, size: u64, in_use: u64, log: Log) {
    log.info(
        "defragmenting",
        &[
            ("path", path.display().to_string().into()),
            ("current-db-size-bytes", size.into()),
            ("current-db-size", telemetry::log::size(size).into()),
            ("current-db-size-in-use-bytes", in_use.into()),
            ("current-db-size-in-use", telemetry::log::size(in_use).into()),
        ],
    );
}

/// Writes all rows of `old` to a new file at `path`. Returns the size of the file, and how many bytes of it
/// are in use.
fn fill(disk: &Arc<dyn Disk>, old: &Db, path: &Path, page_size: usize) -> Result<(u64, u64), BoltError> {
    let options = Options { page_size, ..Options::default() };
    let mut new = Db::open(Arc::clone(disk), path, options)?;
    let mut progress = Progress::new("defragmenting", old.size_in_use());
    let mut waiting = 0;
    let mut copied = 0;
    let mut buckets = old.snapshot().top().elements();
    while let Some(element) = buckets.next()? {
        let (name, bucket) = match element {
            Element::Bucket(name, bucket) => (name, bucket),
            Element::Key(name, _) => return Err(not_etcds(&name)),
        };
        new.create_bucket_named(&name)?;
        let mut rows = bucket.elements();
        while let Some(row) = rows.next()? {
            let (key, value) = match row {
                Element::Key(key, value) => (key, value),
                Element::Bucket(key, _) => return Err(not_etcds(&key)),
            };
            waiting += (key.len() + value.len()) as u64;
            // The bytes are copied, since a slice would keep the whole page in memory until the commit.
            let key = bytes::Bytes::copy_from_slice(&key);
            let value = bytes::Bytes::copy_from_slice(&value);
            new.change(&name, key, Some(value))?;
            if waiting >= COMMIT_BYTES {
                new.commit()?;
                copied += std::mem::take(&mut waiting);
                progress.moved_to(copied);
            }
        }
    }
    new.commit()?;
    // Commits leave free pages behind. Shrink the file in steps to remove them.
    loop {
        let step = new.shrink_step(1024)?;
        if step.done {
            break;
        }
        new.commit()?;
    }
    Ok((new.size(), new.size_in_use()))
}

fn not_etcds(name: &[u8]) -> BoltError {
    BoltError::Incompatible { name: String::from_utf8_lossy(name).into_owned() }
}

/// Copies the old file's ownership to the new file. Otherwise, a member could not open its database after root has
/// defragmented it.
fn keep_owner(old: &Path, new: &Path) -> io::Result<()> {
    let about = fs::metadata(old)?;
    // Do not follow symlinks: the directory's owner could replace the new file with a symlink to another user's file.
    let file = rustix::fs::open(new, OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?;
    fchown(file, Some(about.uid()), Some(about.gid()))
}

/// Removes the checksums of the old file, which would make the new file look damaged. The member creates new checksums
/// when it starts.
fn forget_sums(disk: &dyn Disk, db: &Path) -> Result<(), Failure> {
    let Some(dir) = dbfile::side_dir(db) else { return Ok(()) };
    let sums = dir.join(bolt::SUMS_FILE_NAME);
    let removed = disk.remove_file(&sums).and_then(|()| disk.sync_dir(&dir));
    removed.map_err(|e| Failure::new(path_error("remove", &sums, &e)))
}
