//! Keeps etcd and earlier releases away from an encrypted log.
//!
//! Earlier releases would mistake its records for damage, and `--replace-lost-member` would then set the
//! directory aside and start with an empty one. A directory with the name of a segment stops them with an I/O
//! error instead.

use std::path::Path;

use vfs::Disk;

use crate::error::{Context, WalError};

/// The name of that directory.
pub(crate) const GUARD: &str = "ffffffffffffffff-ffffffffffffffff.wal";
/// The content of a file in the guard directory. The file exists because some tools do not copy empty directories.
const README: &str = "This data directory is encrypted (format 2). This directory keeps programs that cannot read it from \
starting.\n`mainstay encryption disable` converts it to etcd's format.\n";

/// Durably creates the guard in the log's directory `dir` if it is `wanted`, and otherwise removes it.
///
/// # Errors
/// `Io`.
pub fn set_guard(disk: &dyn Disk, dir: &Path, wanted: bool) -> Result<(), WalError> {
    let guard = dir.join(GUARD);
    let readme = guard.join("README");
    if wanted && !disk.exists(&readme).doing("look for", &readme)? {
        vfs::replace_file(disk, &readme, README.as_bytes()).doing("write", &readme)?;
    } else if !wanted && disk.exists(&guard).doing("look for", &guard)? {
        disk.remove_dir_all(&guard).doing("remove", &guard)?;
    } else {
        return Ok(());
    }
    disk.sync_dir(dir).doing("sync", dir)
}
