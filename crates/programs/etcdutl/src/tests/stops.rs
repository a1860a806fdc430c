//! Tests interrupted restores. Each restore is either stopped just before one of its disk writes, or fails because the
//! snapshot file changes.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use node::BootError;
use vfs::{DirEntry, Disk, File, OpenMode, RealDisk};

use super::*;

/// A disk that works until a simulated kill of the process.
struct Stopping {
    /// Number of changes that were made or attempted.
    changes: AtomicUsize,
    /// Index of the first change that fails, starting with 0.
    stop: usize,
}

impl Stopping {
    fn change<T>(&self, make: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        if self.changes.fetch_add(1, Ordering::Relaxed) < self.stop {
            make()
        } else {
            Err(io::Error::other("stopped"))
        }
    }
}

impl Disk for Stopping {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        match mode {
            OpenMode::Read | OpenMode::ReadWrite => RealDisk.open(path, mode),
            OpenMode::Create | OpenMode::CreateNew => self.change(|| RealDisk.open(path, mode)),
        }
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        RealDisk.exists(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        RealDisk.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.change(|| RealDisk.create_dir_all(dir))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change(|| RealDisk.rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.change(|| RealDisk.remove_file(path))
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.change(|| RealDisk.remove_dir_all(dir))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        RealDisk.sync_dir(dir)
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        RealDisk.free_bytes(path)
    }
}

/// Restores until change number `stop`. Returns whether the restore is complete.
fn restore_until(restore: &Restore, stop: usize) -> bool {
    let disk: Arc<dyn Disk> = Arc::new(Stopping { changes: AtomicUsize::new(0), stop });
    let members = restore.members(Log::Silent).unwrap();
    restore.check_targets().unwrap();
    let snapshot = LocalFile::clear(&restore.snapshot);
    let checked = build::Database::Copied(restore.check_snapshot(&snapshot).unwrap());
    build::build(restore, &members, checked, &disk, Log::Silent).is_ok()
}

/// Stops a restore before each of its disk changes in turn. With `is_there`, the data directory already exists and is
/// empty, like a mount point.
fn stop_everywhere(is_there: bool, wal_dir: &str) {
    let bench = Bench::new();
    let mut undone = 0;
    let mut refused = 0;
    for stop in 0.. {
        let target = format!("{stop}/data");
        let mut restore = bench.restore("s.db", &target);
        if !wal_dir.is_empty() {
            restore.wal_dir = bench.text(&format!("{stop}/{wal_dir}"));
        }
        if is_there {
            fs::create_dir_all(&restore.data_dir).unwrap();
        }
        if restore_until(&restore, stop) {
            break;
        }
        let data_dir = bench.path(&target);
        let log = PathBuf::from(restore.wal_dir());
        if log.exists() {
            refused += 1;
            let config = crate::data_dir::member(&data_dir, Some(&log));
            // The first attempt to start also writes files.
            for _ in 0..2 {
                let started = node::start(config.clone(), dbfile::disk());
                assert!(matches!(started, Err(BootError::Database(_))), "stopped at {stop}: {started:?}");
            }
        } else {
            undone += 1;
            let seen = if is_there { data_dir.join("member") } else { data_dir.clone() };
            assert!(!seen.exists(), "stopped at {stop}: it looks like a member's");
        }
        restore.run(None, Log::Silent).unwrap_or_else(|error| panic!("stopped at {stop}: {error}"));
        assert!(!log.join("restore.tmp").exists() && data_dir.join("member/snap/db").exists());
        assert!(restore.run(None, Log::Silent).is_err(), "a finished restore is replaced");
    }
    assert!(undone > 3 && refused > 1, "{undone} stops before the log, {refused} behind it");
}

#[test]
fn an_interrupted_restore_starts_no_server_and_can_be_repeated() {
    stop_everywhere(false, "");
    stop_everywhere(true, "");
    stop_everywhere(false, "log");
    stop_everywhere(true, "data/log");
}

#[test]
fn a_repeated_restore_does_not_take_the_log_of_another_member() {
    let bench = Bench::new();
    let other = Restore { wal_dir: bench.text("log"), ..bench.restore("s.db", "other") };
    other.run(None, Log::Silent).unwrap();
    let interrupted = bench.restore("s.db", "data");
    (0..).find(|stop| !restore_until(&interrupted, *stop) && bench.path("data").exists());
    let refused = Restore { wal_dir: other.wal_dir, ..interrupted }.run(None, Log::Silent).unwrap_err();
    assert!(refused.text.starts_with("wal-dir "), "{refused}");
}

#[test]
fn only_the_checked_snapshot_is_restored() {
    let bench = Bench::new();
    let restore = bench.restore("s.db", "r");
    let members = restore.members(Log::Silent).unwrap();
    let snapshot = LocalFile::clear(&restore.snapshot);
    let checked = build::Database::Copied(restore.check_snapshot(&snapshot).unwrap());
    let mut bytes = fs::read(&restore.snapshot).unwrap();
    let value = bytes.windows(100).position(|bytes| bytes == [b'v'; 100]).unwrap();
    bytes[value] = b'w';
    fs::write(&restore.snapshot, bytes).unwrap();
    let error = build::build(&restore, &members, checked, &dbfile::disk(), Log::Silent).unwrap_err();
    assert!(error.text.contains("is not what was checked"), "{error}");
    assert!(!bench.path("r/member/snap/db").exists());
}
