//! Creates the directories of a member, and makes their entries durable.

use std::path::Path;

use vfs::Disk;

use crate::{Config, boot_error::BootError};

/// Creates the directories, lets `fill` open or create the files in them, and syncs their entries.
///
/// If a first start fails here, everything it created is removed. After a failed sync, a directory entry stays
/// visible, but no later sync makes it durable. The next start would rely on that entry, and a power loss would
/// then lose the member's log.
pub(super) fn prepare<T>(
    config: &Config,
    disk: &dyn Disk,
    fill: impl FnOnce() -> Result<T, BootError>,
) -> Result<T, BootError> {
    let member = config.member_dir();
    let new =
        [config.data_dir.as_path(), &member].into_iter().find(|path| matches!(disk.exists(path), Ok(false)));
    // No cleanup if this fails: the cause may be a symlink to a missing volume, which must not be removed.
    create(config, disk)?;
    let prepared = fill().and_then(|filled| sync(config, disk).map(|()| filled));
    // Another process may have started at the same time. The files then belong to that process.
    if let (Some(new), Err(error)) = (new, &prepared)
        && !error.is_locked()
        && matches!(wal::exists(disk, &config.wal_dir()), Ok(false))
    {
        // The first error is the one to report.
        let _ = disk.remove_dir_all(new);
    }
    prepared
}

fn create(config: &Config, disk: &dyn Disk) -> Result<(), BootError> {
    for path in [config.snap_dir(), config.side_dir()] {
        disk.create_dir_all(&path).map_err(|source| BootError::Directory { path, source })?;
    }
    Ok(())
}

/// Without this, a power loss could remove the whole directory,
/// including synced files in it.
fn sync(config: &Config, disk: &dyn Disk) -> Result<(), BootError> {
    let failed = |path: &Path| {
        let path = path.to_owned();
        |source| BootError::Directory { path, source }
    };
    let member = config.member_dir();
    for path in [config.data_dir.as_path(), &member, &config.snap_dir(), &config.side_dir()] {
        disk.sync_dir(path).map_err(failed(path))?;
    }
    match config.data_dir.parent().filter(|path| !path.as_os_str().is_empty()) {
        Some(parent) => vfs::sync_dir_above(disk, parent).map_err(failed(parent)),
        None => Ok(()),
    }
}
