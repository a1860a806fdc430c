//! A restore that has replaced only `member/snap` and `member/wal`. With the same flags, the new log has the ids and the
//! first entries of the earlier one, so the side files of that log seem to prove damage.

use bolt::Db;
use telemetry::log;
use vfs::Disk;
use wal::{DamageCause, Record, WalError};

use crate::{boot_error::BootError, config::Config};

/// Removes the side files if `error` only shows that they belong to the log before a restore. Returns whether it did.
///
/// Damage is never taken for that: the database must be another than the one with the stored checksums, the log must
/// begin as a restore writes it, and it must have an intact record in place of the listed one, or nothing else at all.
///
/// # Errors
/// `Directory`.
pub(super) fn forget_earlier_log(
    config: &Config,
    disk: &dyn Disk,
    db: &Db,
    error: &WalError,
) -> Result<bool, BootError> {
    let WalError::Damaged { segment, offset, cause: DamageCause::SideFile(_), .. } = error else {
        return Ok(false);
    };
    if !db.has_unstored_checksums() {
        return Ok(false);
    }
    let (mut is_restored, mut is_unused, mut differs) = (false, false, false);
    let read = wal::scan(disk, &config.wal_dir(), None, |found| {
        // The first leader has term 2, so only a restore records a snapshot of term 1.
        is_unused = match &found.record {
            Record::Snapshot(snapshot) => snapshot.term == 1,
            Record::HardState(state) => is_unused && state.term == 1,
            Record::Entry(_) | Record::Metadata(..) | Record::Crc(_) | Record::Key(_) => false,
        };
        is_restored |= is_unused;
        differs |= found.offset == *offset && segment.ends_with(found.segment.file_name());
    });
    if !read.is_ok_and(|report| is_restored && (differs || is_unused && report.torn.is_none())) {
        return Ok(false);
    }
    let path = config.wal_side_dir();
    log!(Warn, "the log and the database were restored; removing the checksums of the earlier log", "path" => path.display().to_string());
    let removed = disk.remove_dir_all(&path).and_then(|()| disk.sync_dir(&config.side_dir()));
    removed.map(|()| true).map_err(|source| BootError::Directory { path, source })
}
