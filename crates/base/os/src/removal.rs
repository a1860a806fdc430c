//! Removes large files without delaying the other users of their disk.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::Path,
};

use rustix::fs::{Mode, OFlags};

/// How much of a removed file is freed at a time. A file system frees a whole file in one commit of its journal, for
/// which every sync has to wait: seconds for 20 GB, if the disk is told of each freed block.
const STEP_BYTES: u64 = 8 << 20;

/// Like [`fs::remove_file`], but frees the space of a large file step by step. A file that has another name, or that a
/// process has open, stays whole.
///
/// # Errors
/// Fails if the name cannot be removed.
pub fn remove_in_steps(path: &Path) -> io::Result<()> {
    let is_large = fs::symlink_metadata(path).is_ok_and(|about| about.is_file() && about.len() > STEP_BYTES);
    let flags = OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = is_large.then(|| rustix::fs::open(path, flags, Mode::empty()).ok()).flatten();
    fs::remove_file(path)?;
    if let Some(file) = file {
        // If this fails, closing the file frees the rest.
        let _ = free(&file.into());
    }
    Ok(())
}

fn free(file: &File) -> io::Result<()> {
    let about = file.metadata()?;
    if about.nlink() > 0 || !is_only_user(file) {
        return Ok(());
    }
    let mut len = about.len();
    while len > STEP_BYTES {
        len -= STEP_BYTES;
        file.set_len(len)?;
        file.sync_data()?;
    }
    Ok(())
}

/// Linux grants a write lease only on a file that nobody else has open.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "neither rustix nor nix has leases")]
fn is_only_user(file: &File) -> bool {
    use std::os::fd::AsRawFd;

    use nix::libc::{F_SETLEASE, F_UNLCK, F_WRLCK, c_int, fcntl};

    // SAFETY: the descriptor is open, and the call takes only numbers.
    let set_lease = |kind: c_int| unsafe { fcntl(file.as_raw_fd(), F_SETLEASE, kind) } == 0;
    // The lease is returned at once, because the kernel signals its holder when somebody opens the file.
    set_lease(F_WRLCK) && set_lease(F_UNLCK)
}

#[cfg(not(target_os = "linux"))]
fn is_only_user(_: &File) -> bool {
    false
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_that_nobody_else_needs_is_shortened() {
        const LEN: u64 = 3 * STEP_BYTES;
        let dir = tempfile::tempdir().unwrap();
        let [path, other] = ["file", "other"].map(|name| dir.path().join(name));
        let create = || File::create(&path).unwrap().set_len(LEN).unwrap();

        create();
        // Such a descriptor shows the length, and does not count as a user.
        let witness = File::from(rustix::fs::open(&path, OFlags::PATH, Mode::empty()).unwrap());
        remove_in_steps(&path).unwrap();
        assert_eq!((witness.metadata().unwrap().len(), path.exists()), (STEP_BYTES, false));

        create();
        let reader = File::open(&path).unwrap();
        remove_in_steps(&path).unwrap();
        assert_eq!((reader.metadata().unwrap().len(), path.exists()), (LEN, false));

        create();
        fs::hard_link(&path, &other).unwrap();
        remove_in_steps(&path).unwrap();
        std::os::unix::fs::symlink(&other, &path).unwrap();
        remove_in_steps(&path).unwrap();
        assert_eq!(other.metadata().unwrap().len(), LEN);
        assert_eq!(remove_in_steps(&path).unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
