//! Stores the page checksums of a database that came from a leader, a restore or etcd, or whose side file is
//! damaged.
//!
//! Any commit stores them, but an idle or isolated member may not commit for a long time. A restart would then compute
//! them again, and accept pages that were damaged in the meantime.

use bolt::Db;
use state::State;
use vfs::Disk;

use crate::{boot_error::BootError, config::Config, file_size::FileSize};

/// The checksums take two copies of 4 bytes for each page, and a page has at least 1 KiB.
const FILE_BYTES_PER_CHECKSUM_BYTE: u64 = 100;
/// Space for headers and for the file system's own needs.
const MARGIN_BYTES: u64 = 1 << 20;

/// Does nothing if the disk is too full, because the member must still start. `state` reads from the file.
pub(super) fn store(
    config: &Config,
    disk: &dyn Disk,
    db: &mut Db,
    state: &mut State,
) -> Result<(), BootError> {
    let needed = FileSize::of(db).total / FILE_BYTES_PER_CHECKSUM_BYTE + MARGIN_BYTES;
    if !db.has_unstored_checksums() || disk.free_bytes(&config.data_dir).is_ok_and(|free| free < needed) {
        return Ok(());
    }
    db.force_commit().map_err(|source| BootError::backend(&config.db_path(), source))?;
    state.refreshed(db.snapshot());
    Ok(())
}
