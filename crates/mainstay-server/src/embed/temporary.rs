//! Temporary directories.

use std::{
    fs::DirBuilder,
    hash::{BuildHasher, RandomState},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};

/// Creates a directory in `parent` that only this user may enter. `purpose` becomes a part of its name.
///
/// # Errors
/// Fails if it cannot be created.
pub fn new_dir(parent: &Path, purpose: &str) -> Result<PathBuf> {
    // The name is random: another user could create a directory with a predictable name first, and a killed process
    // leaves its directory behind.
    let dir = parent.join(format!("mainstay-{purpose}-{:016x}", RandomState::new().hash_one(0_u8)));
    DirBuilder::new().mode(0o700).create(&dir).with_context(|| format!("creating {}", dir.display()))?;
    Ok(dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_was_left_is_no_obstacle() {
        let parent = tempfile::tempdir().unwrap();
        let left = new_dir(parent.path(), "x").unwrap();
        let new = new_dir(parent.path(), "x").unwrap();
        assert_ne!(left, new);
        assert!(left.is_dir() && new.is_dir());
    }
}
