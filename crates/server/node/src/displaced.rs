//! Compares the files that a running member has open with those that its next start would find.

use std::path::{Path, PathBuf};

use vfs::{Disk, RealDisk};
use wal::SegmentName;

/// The database, or a segment of the log that a start needs, if another program has deleted or replaced it.
pub fn displaced_file(snap_dir: &Path, wal_dir: &Path) -> Option<PathBuf> {
    let database = vfs::displaced_files(&snap_dir.join("db")).pop();
    let mut segments = vfs::displaced_files(wal_dir).into_iter();
    database.or_else(|| {
        segments.find(|path| {
            let name = path.file_name().and_then(|name| SegmentName::parse(name.to_str()?));
            name.is_some_and(|name| {
                first_needed(snap_dir, wal_dir).is_none_or(|first| name.sequence >= first)
            })
        })
    })
}

/// The sequence number of the segment in which a start would begin; `None` if all are needed, or that is not known.
fn first_needed(snap_dir: &Path, wal_dir: &Path) -> Option<u64> {
    let start = wal::snap::list(&RealDisk, snap_dir).ok()?.first()?.index;
    let segments =
        RealDisk.list(wal_dir).ok()?.into_iter().filter_map(|entry| SegmentName::parse(&entry.name));
    segments.filter(|name| name.index <= start).map(|name| name.sequence).max()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use vfs::{LockKind, OpenMode};

    use super::*;

    #[test]
    fn a_segment_before_the_newest_snapshot_is_not_needed() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let paths =
            [0, 1, 2].map(|sequence| dir.join(SegmentName { sequence, index: sequence * 100 }.file_name()));
        let files = paths.each_ref().map(|path| RealDisk.open(path, OpenMode::Create).unwrap());
        assert!(files.iter().all(|file| file.try_lock(LockKind::Flock).unwrap()));
        fs::remove_file(&paths[0]).unwrap();
        assert_eq!(displaced_file(dir, dir).as_ref(), Some(&paths[0]));
        fs::write(dir.join(wal::snap::SnapName { term: 2, index: 150 }.file_name()), "").unwrap();
        assert_eq!(displaced_file(dir, dir), None);
        fs::remove_file(&paths[2]).unwrap();
        assert_eq!(displaced_file(dir, dir).as_ref(), Some(&paths[2]));
    }
}
